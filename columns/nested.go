package columns

import (
	"bytes"
	"math"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// partType returns the type of a part of a nested column.
func partType(t declared.Type) Type {
	switch first, _ := startOf(t); {
	case first == Int53:
		return Long
	case first == None, t.Kind == declared.Decimal && !isFixed(t):
		return String
	default:
		return first
	}
}

// keyOf returns the type of the keys of a map. They are the names of an object.
func keyOf(t declared.Type) declared.Type {
	if key := t.Fields[0].Type; len(key.Fields) == 0 {
		return key
	}
	return declared.Type{Kind: declared.String}
}

// nestedType returns the type of a nested column, or of a part of one, in Arrow.
func nestedType(t declared.Type) arrow.DataType {
	switch part := partType(t); {
	case part != Nested:
		return part.arrowType(t.Kind)
	case t.Kind == declared.List:
		return arrow.ListOfField(arrow.Field{Name: "element", Type: nestedType(t.Fields[0].Type), Nullable: true})
	case t.Kind == declared.Map:
		return arrow.MapOf(nestedType(keyOf(t)), nestedType(t.Fields[1].Type))
	}
	var fields []arrow.Field
	taken := make(nameSet)
	for _, f := range t.Fields {
		name := freeName(f.Name, taken.has)
		taken.add(name)
		fields = append(fields, arrow.Field{Name: name, Type: nestedType(f.Type), Nullable: true})
	}
	return arrow.StructOf(fields...)
}

// maxValues is how many values one value of a nested column can have inside. Each takes about 300 bytes on
// its way to a file, and as few as two in JSON. So a larger one stays JSON, in _rest.
const maxValues = 500_000

// reuse empties a buffer. It lets go of a large one, which each column could otherwise keep.
func reuse[T any](buffer *[]T) {
	if *buffer = (*buffer)[:0]; cap(*buffer) > 8192 {
		*buffer = nil
	}
}

// adder returns the adder of a nested column.
func (p *part) adder() adder {
	return func(f *field) bool { return p.addWhole(f, math.MaxInt) }
}

// addWhole adds a value to the vector of a part, and reports whether it fits. A value that does not fit must leave nothing behind, so it is
// read as a list of at most so many steps, which are done only if it fits. A struct fits also if some of its members do not.
func (p *part) addWhole(f *field, mostSteps int) bool {
	defer reuse(p.steps)
	if !p.add(f) || len(*p.steps) > mostSteps {
		return false
	}
	for i := range *p.steps {
		step := &(*p.steps)[i]
		step.to.add(&step.value)
	}
	return true
}

type step struct {
	to *vector
	value
}

// part is a nested column, or a part of one.
type part struct {
	declared.Type
	to    *vector
	steps *[]step
	read  reader // nil: it has parts
	gatherers
	count int // of its parts, and all parts of those

	parts  []*part
	byName map[string]int // of a struct
	filled []bool

	row     *splitter
	scanner jsonscan.Lenient
	inner   field // the key, member or element that is being added
}

func newPart(t declared.Type, to *vector, steps *[]step, row *splitter) *part {
	p := &part{Type: t, to: to, steps: steps, row: row}
	p.scanner.MaxMembers = maxValues
	if to.parts == nil {
		p.read = spelledReader(partType(t), t.Kind, &row.room)
		p.gatherers = gatherersOf(Column{Type: partType(t), IsGiven: true}, t.Kind)
		return p
	}
	p.byName, p.filled = make(map[string]int), make([]bool, len(t.Fields))
	for i, f := range t.Fields {
		if i == 0 && t.Kind == declared.Map {
			f.Type = keyOf(t)
		}
		p.parts, p.byName[f.Name] = append(p.parts, newPart(f.Type, to.parts[i], steps, row)), i
		p.count += 1 + p.parts[i].count
	}
	return p
}

// add adds the steps for a value, and reports whether it fits.
func (p *part) add(f *field) bool {
	if len(*p.steps) > maxValues {
		return false
	}
	*p.steps = append(*p.steps, step{p.to, value{isNull: f.typ == None}})
	if f.typ == None {
		return true
	}
	if p.read != nil {
		v := &(*p.steps)[len(*p.steps)-1].value
		return p.read(f, v) || readCut(partType(p.Type), p.Kind, f, v)
	}
	defer reuse(&p.scanner.Members)
	if bytes.HasPrefix(f.json, []byte("[")) {
		return p.Kind == declared.List && eachElement(&p.scanner, f.json, func(json []byte) bool { return p.addElement(f, json) }) ||
			p.Kind == declared.Map && eachElement(&p.scanner, f.json, func(json []byte) bool { return p.addPair(f, json) })
	}
	if _, err := p.scanner.Value(f.json); err != nil || f.json[0] != '{' {
		return false
	}
	return p.Kind == declared.Map && p.addEntries(f) || p.Kind == declared.Struct && p.addMembers(f)
}

// eachElement reports whether add has taken all elements of a JSON list.
func eachElement(scanner *jsonscan.Lenient, list []byte, add func(json []byte) bool) bool {
	for rest := trimSpace(list[1:]); rest[0] != ']'; {
		n, err := scanner.Value(rest)
		if err != nil || !add(rest[:n]) {
			return false
		}
		if rest = trimSpace(rest[n:]); rest[0] == ',' {
			rest = trimSpace(rest[1:])
		}
	}
	return true
}

func (p *part) addEntries(object *field) bool {
	for _, m := range p.scanner.Members {
		p.inner = textField(nil, p.row.unquote(object.json[m.NameFrom:m.NameTo]))
		if !p.addKey() || !p.addElement(object, m.Value(object.json)) {
			return false
		}
	}
	return true
}

// addPair adds [key, value], as Kafka Connect writes an entry of a map whose keys are no texts.
func (p *part) addPair(of *field, pair []byte) bool {
	count := 0
	return pair[0] == '[' && eachElement(&p.scanner, pair, func(json []byte) bool {
		if count++; count > 1 {
			return p.addElement(of, json)
		}
		p.row.set(&p.inner, nil, json)
		return p.addKey()
	}) && count == 2
}

// addKey adds p.inner as a key of a map.
func (p *part) addKey() bool {
	return p.parts[0].add(&p.inner) && !p.inner.isCut && !(*p.steps)[len(*p.steps)-1].isNull
}

// addElement adds a value of a list or map.
func (p *part) addElement(of *field, json []byte) bool {
	p.row.set(&p.inner, nil, json)
	p.inner.isBase64 = of.isBase64
	fits := p.parts[len(p.parts)-1].add(&p.inner)
	of.isCut = of.isCut || p.inner.isCut
	return fits
}

func (p *part) addMembers(object *field) bool {
	clear(p.filled)
	for _, m := range p.scanner.Members {
		f, before := &p.inner, len(*p.steps)
		if p.row.set(f, p.row.unquote(object.json[m.NameFrom:m.NameTo]), m.Value(object.json)); f.typ == None {
			continue
		}
		i, ok := p.byName[string(f.name)]
		if !ok {
			i, ok = p.byName[string(bytes.TrimSuffix(f.name, []byte(jsonvalue.BinarySuffix)))]
			ok, f.isBase64 = ok && hasBytes(p.parts[i].Type), true
		}
		if !ok {
			i = respelledField(p.Type, f.name, object.json, p.scanner.Members)
			ok, f.isBase64 = i >= 0, false
		}
		switch {
		case ok && !p.filled[i] && p.parts[i].add(f):
			p.filled[i], object.isCut = true, object.isCut || f.isCut
		case len(*p.steps) > maxValues:
			return false
		default:
			*p.steps, object.isCut = (*p.steps)[:before], true
		}
	}
	for i, isFilled := range p.filled {
		if !isFilled {
			*p.steps = append(*p.steps, step{p.parts[i].to, value{isNull: true}})
		}
	}
	return true
}
