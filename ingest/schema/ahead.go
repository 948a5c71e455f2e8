package schema

import (
	"cmp"
	"errors"
	"slices"
)

// Ahead returns a Reader for another goroutine, which decodes messages before it is their turn. It asks no registry,
// and makes at most maxBytes of JSON. Its values are those of r, and so are its keys if r Agrees. Its errors
// mean only that r must decode the message.
func (r *Reader) Ahead(maxBytes int64) Reader {
	ahead := Reader{Decoder: r.Decoder, Style: r.Style, isAhead: true}
	ahead.Style.MaxBytes = min(cmp.Or(r.Style.MaxBytes, maxBytes), maxBytes)
	return ahead
}

var errNotAhead = errors.New("it cannot be decoded ahead of its turn")

// Agrees reports whether Key would now return what a Reader of Ahead has made of a key, and learn nothing from it.
func (r *Reader) Agrees(key, header []byte) bool {
	switch id, _, _ := readID(key); {
	case r.Decoder.file != nil:
		return true
	case header == nil && id.number == 0:
		return r.hasBinaryKeys || !isBinary(key)
	case header == nil && isDoubtful(key, id):
		return r.hasOtherKeys && !r.hasBinaryKeys && r.Earlier == nil
	}
	return r.hasOtherKeys
}

// Selection names the members of values that Reader.Select decodes.
type Selection struct {
	Paths  [][]string // must not change; none is the beginning of another one
	Values [][]byte   // the JSON at each path in the last value, or nil

	plans map[*avroType][]selected
}

// selected says what becomes of a field.
type selected struct {
	path   int        // its index, or -1
	record *avroType  // if paths go through it
	inner  []selected // for the fields of that
}

// Select is Value for a record of Avro of which only some members are needed. It checks the others without making
// their JSON, and returns no Decoded.JSON. It reports false for all other values, and for wrong ones.
func (r *Reader) Select(data []byte, s *Selection) (Decoded, bool) {
	d := r.Decoder.file
	if id, rest, _ := readID(data); d == nil && id.number > 0 {
		d, _ = r.schema(id)
		data = rest
	}
	avro, ok := d.(*avroDecoder)
	if !ok || r.Style.BytesByContent { // then names depend on values
		return Decoded{}, false
	}
	if s.plans == nil {
		s.plans, s.Values = make(map[*avroType][]selected), make([][]byte, len(s.Paths))
	}
	plan, ok := s.plans[avro.root]
	if !ok {
		plan = s.plan(avro.root, nil)
		s.plans[avro.root] = plan
	}
	clear(s.Values)
	r.value = newWriter(r.Style, r.value.out)
	in := avroReader{writer: &r.value, data: data}
	in.selected(avro.root, plan, s.Values)
	return Decoded{Types: avro.typesIn(r.Style), IsRevised: in.isRevised}, plan != nil && len(in.data) == 0 && in.fits(0)
}

// plan returns what becomes of the fields of a type at a path, or nil if a path goes through what is no record.
func (s *Selection) plan(t *avroType, outer []string) []selected {
	if t.kind != "record" || t.logical != "" {
		return nil
	}
	plan := make([]selected, len(t.fields))
	for i, f := range t.fields {
		path := append(slices.Clip(outer), f.name)
		at := slices.IndexFunc(s.Paths, func(p []string) bool { return slices.Equal(p[:min(len(p), len(path))], path) })
		switch plan[i].path = -1; {
		case at < 0, f.isBytes: // which has another name
		case len(s.Paths[at]) == len(path):
			plan[i].path = at
		default:
			plan[i].record = f.typ.nonNull()
			if plan[i].inner = s.plan(plan[i].record, path); plan[i].inner == nil {
				return nil
			}
		}
	}
	return plan
}

// selected reads a record by its plan.
func (r *avroReader) selected(t *avroType, plan []selected, values [][]byte) {
	r.open('{')
	r.passNames(t)
	for i := range plan {
		typ, path := r.chosen(t.fields[i].typ), plan[i].path
		switch {
		case path >= 0:
			from := len(r.out)
			r.value(typ)
			values[path] = r.out[from:]
		case typ.scalar == avroNull:
		case typ == plan[i].record:
			r.selected(typ, plan[i].inner, values)
		default:
			r.skip(typ)
		}
	}
	r.close('}')
}

// passNames begins a record whose names are not written. What is left out counts against MaxBytes with the most that it can be, so no value
// passes that Value refuses.
func (r *avroReader) passNames(t *avroType) {
	const longestNumber = 64 // or time, with punctuation
	r.MaxBytes -= int64(t.nameBytes + longestNumber*len(t.fields))
	r.isRevised = r.isRevised || t.hasBytes
}

// chosen returns the type of a field's value, which is a branch if the field is a union.
func (r *avroReader) chosen(t *avroType) *avroType {
	if t.branches == nil {
		return t
	}
	return r.chosenBranch(t)
}

func (r *avroReader) chosenBranch(t *avroType) *avroType {
	if i, ok := r.index(len(t.branches)); ok {
		return t.branches[i]
	}
	return t
}

// skip checks a value. It writes only those of rare types.
func (r *avroReader) skip(t *avroType) {
	switch {
	case t.scalar == avroNull:
	case t.scalar == avroLong:
		r.long()
	case t.scalar == avroString:
		r.MaxBytes -= int64(escapedBytes * len(r.sized()))
	case t.kind == "int":
		r.int()
	case t.kind == "double":
		r.take(8)
	case t.kind == "record" && t.logical == "":
		r.open('{')
		r.passNames(t)
		for i := 0; i < len(t.fields) && r.fits(0); i++ {
			r.skip(r.chosen(t.fields[i].typ))
		}
		r.close('}')
	default:
		r.value(t)
	}
}
