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
	if r.Decoder.file != nil {
		return true
	}
	switch KindOfKey(key, header) {
	case textKey:
		return true
	case binaryKey:
		return r.hasBinaryKeys
	case doubtfulKey:
		return r.hasOtherKeys && !r.hasBinaryKeys && r.Earlier == nil
	}
	return r.hasOtherKeys
}

// KeyKind is all of a key that Reader.Agrees depends on. It is for the packages of this module.
type KeyKind uint8

const (
	framedKey KeyKind = iota
	doubtfulKey
	textKey
	binaryKey
)

// KindOfKey returns the kind of a key with a KeyHeader, which may be nil.
func KindOfKey(key, header []byte) KeyKind {
	switch id, _, _ := readID(key); {
	case header != nil:
		return framedKey
	case id.number == 0 && isBinary(key):
		return binaryKey
	case id.number == 0:
		return textKey
	case isDoubtful(key, id):
		return doubtfulKey
	}
	return framedKey
}

// Selection names the members of values that Reader.Select decodes.
type Selection struct {
	Paths  [][]string // must not change; none is the beginning of another one
	Values [][]byte   // the JSON at each path in the last value, or nil

	// The last SignedPaths of the paths get no JSON. Values of one schema with the same Signature have the same at all of them.
	// The NumberPaths before those get none either. They must be null or missing, which Numbers has as -1, or natural numbers. These fields
	// are for the packages of this module.
	NumberPaths, SignedPaths int
	Numbers                  []int64 // by path
	Signature                []byte

	plans map[*avroType][]selected
	last  struct {
		root *avroType
		plan []selected
	}
}

// use says what becomes of a field.
type use uint8

const (
	skipped use = iota
	asJSON
	asNumber
	signed
	entered // paths go through it
)

func (s *Selection) useOf(path int) use {
	switch {
	case path >= len(s.Paths)-s.SignedPaths:
		return signed
	case path >= len(s.Paths)-s.SignedPaths-s.NumberPaths:
		return asNumber
	}
	return asJSON
}

// selected is the plan for a field.
type selected struct {
	typ    *avroType
	use    use
	path   int        // its index
	record *avroType  // if it is entered
	inner  []selected // for the fields of that

	// The forms of the first branches of a union, or else the form of the type. They spare each value a walk through the types.
	forms    [4]wireForm
	branches uint8 // how many of the forms are those of branches
}

// wireForm is how a value is passed over.
type wireForm uint8

const (
	otherForm wireForm = iota
	nullForm
	longForm
	timeForm // a long
	stringForm
)

func formOf(t *avroType) wireForm {
	switch {
	case t.scalar == avroNull:
		return nullForm
	case t.scalar == avroLong && t.time.append != nil:
		return timeForm
	case t.scalar == avroLong:
		return longForm
	case t.scalar == avroString:
		return stringForm
	}
	return otherForm
}

func (field *selected) setType(t *avroType) {
	field.typ, field.forms[0] = t, formOf(t)
	field.branches = uint8(min(len(t.branches), len(field.forms)))
	for i, branch := range t.branches[:field.branches] {
		field.forms[i] = formOf(branch)
	}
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
	plan := s.planOf(avro.root)
	clear(s.Values)
	for i := range s.Numbers {
		s.Numbers[i] = -1
	}
	s.Signature = s.Signature[:0]
	r.value.reset(&r.Style)
	in := avroReader{writer: &r.value, data: data}
	in.selected(avro.root, plan, s)
	return Decoded{Types: avro.typesIn(&r.Style), IsRevised: in.isRevised}, plan != nil && len(in.data) == 0 && in.fits(0)
}

// planOf returns the plan for the values of a schema, or nil.
func (s *Selection) planOf(root *avroType) []selected {
	if s.last.root == root {
		return s.last.plan
	}
	if s.plans == nil {
		s.plans, s.Values, s.Numbers = make(map[*avroType][]selected), make([][]byte, len(s.Paths)), make([]int64, len(s.Paths)-s.SignedPaths)
	}
	plan, ok := s.plans[root]
	if !ok {
		plan = s.plan(root, nil)
		s.plans[root] = plan
	}
	s.last.root, s.last.plan = root, plan
	return plan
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
		plan[i].setType(f.typ)
		switch {
		case at < 0, f.isBytes: // which has another name
		case len(s.Paths[at]) == len(path):
			plan[i].path, plan[i].use = at, s.useOf(at)
		default:
			plan[i].record, plan[i].use = f.typ.nonNull(), entered
			if plan[i].inner = s.plan(plan[i].record, path); plan[i].inner == nil {
				return nil
			}
		}
	}
	return plan
}

// selected reads a record by its plan. Most fields of an envelope are longs and short strings, so the loop reads those by itself.
func (r *avroReader) selected(t *avroType, plan []selected, s *Selection) {
	r.open('{')
	r.passNames(t)
	data, textBytes := r.data, 0
	for i := range plan {
		field, begin := &plan[i], data
		form := field.forms[0]
		if field.branches > 0 {
			form = otherForm
			if len(data) > 0 && data[0]&1 == 0 && data[0]>>1 < field.branches {
				form, data = field.forms[data[0]>>1&3], data[1:]
			}
		}
		switch {
		case field.use == asJSON, field.use == entered:
			r.data = begin
			r.selectedField(field, s)
			data = r.data
		case form == nullForm:
		case form == longForm, form == timeForm:
			n, length := varint(data)
			if length <= 0 || (field.use == asNumber && (n < 0 || form == timeForm)) {
				r.fail("a number is unusual")
				return
			}
			if field.use == asNumber {
				s.Numbers[field.path] = n
			}
			data = data[length:]
		case field.use == asNumber:
			r.fail("a number is of another type")
			return
		case form == stringForm && len(data) > 0 && data[0]&0x81 == 0 && int(data[0]>>1) < len(data):
			textBytes += int(data[0] >> 1)
			data = data[1+data[0]>>1:]
		default:
			r.data = begin
			r.skip(r.chosen(field.typ))
			data = r.data
		}
		if field.use == signed {
			s.Signature = append(s.Signature, begin[:len(begin)-len(data)]...)
		}
	}
	r.data = data
	r.MaxBytes -= int64(escapedBytes * textBytes)
	r.close('}')
}

// selectedField reads a field that becomes JSON, or that paths go through.
func (r *avroReader) selectedField(field *selected, s *Selection) {
	switch typ := r.chosen(field.typ); {
	case field.use == asJSON:
		from := len(r.out)
		r.value(typ)
		s.Values[field.path] = r.out[from:]
	case typ == field.record:
		s.Signature = append(s.Signature, '{')
		r.selected(typ, field.inner, s)
	default:
		s.Signature = append(s.Signature, 'n')
		r.skip(typ)
	}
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
