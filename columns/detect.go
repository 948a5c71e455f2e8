package columns

import (
	"bytes"
	"slices"
	"unicode"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// With detection, inferred columns of JSON can also be dates, timestamps, lists and structs. Like all inferred types,
// these only widen: a struct gains fields, a date becomes a timestamp, and types that have nothing in common
// become a string, which holds any JSON. The same rules apply at each level of a nested value, so every value fits.
//
// A detected list or struct is described by a declared.Type, so that nested.go builds it like a declared one.

// Limits of detected types. Objects whose names are data, such as ids, would otherwise get a field for each name.
// A value beyond a limit makes a string of its object or list.
const (
	maxDetectedFields = 200  // of one struct
	maxDetectedParts  = 2000 // of all columns together
	maxDetectedDepth  = 8
	maxDetectedName   = 255 // bytes
)

// WithDetection returns s with detection of dates, timestamps, lists and structs turned on or off. If that is
// a change, the columns that were inferred from JSON keep their names and places, and are inferred again.
func (s *Schema) WithDetection(detects bool) Schema {
	if detects == s.detects {
		return s.Clone()
	}
	all := s.WithoutTypes(func(field string) bool { return s.origins[s.byMember[field]].hint.Kind == declared.Any })
	all.detects = detects
	return all
}

// Detects reports whether s infers dates, timestamps, lists and structs from JSON.
func (s *Schema) Detects() bool { return s.detects }

// isDetected reports whether detection decides the type of column i.
func (s *Schema) isDetected(i int) bool {
	c, o := &s.columns[i], &s.origins[i]
	return s.detects && !c.IsGiven && !o.isFixed && o.hint.Kind == declared.Any && c.Name != keyColumn
}

// structure returns the parts of column i, whether declared or detected. It is the zero Type unless the column is Nested.
func (s *Schema) structure(i int) declared.Type {
	switch o := &s.origins[i]; {
	case s.columns[i].Type != Nested:
		return declared.Type{}
	case o.hint.Kind == declared.Any:
		return o.detected
	default:
		return o.hint
	}
}

// include widens column i so that it also holds the values of a type. structure is that of a Nested type.
// It reports whether the column has changed.
func (s *Schema) include(i int, t Type, structure declared.Type) bool {
	c, o := &s.columns[i], &s.origins[i]
	was, hadStructure := c.Type, s.structure(i)
	c.Type = wider(was, t)
	if c.Type != Nested || o.hint.Kind != declared.Any {
		return c.Type != was
	}
	o.detected = joinDetected(hadStructure, structure)
	if was == Nested && o.detected.Equal(hadStructure) {
		return false
	}
	if o.detected.Kind == declared.String || s.detectedParts() > maxDetectedParts {
		c.Type = String
	}
	return true
}

func (s *Schema) detectedParts() (n int) {
	for i := range s.columns {
		if s.origins[i].hint.Kind == declared.Any {
			n += countParts(s.structure(i))
		}
	}
	return n
}

func countParts(t declared.Type) int {
	n := len(t.Fields)
	for _, f := range t.Fields {
		n += countParts(f.Type)
	}
	return n
}

// detectedType returns the lowest type of a field under detection. A string never becomes a number or a boolean, since JSON
// tells these apart.
func detectedType(f *field) Type {
	switch {
	case f.json == nil:
		return f.typ
	case f.json[0] == '{', f.json[0] == '[':
		return Nested
	case f.json[0] == '"':
		return timeType(f)
	}
	return f.typ
}

// leafKinds has the kind that stands for each type inside a detected structure.
var leafKinds = [...]declared.Kind{
	None: declared.Any, Int53: declared.Int, Long: declared.Long, Double: declared.Double, Boolean: declared.Boolean,
	String: declared.String, Date: declared.Date, Timestamp: declared.Timestamp,
}

// joinDetected returns the lowest structure that holds the values of t and u. The fields of t come first.
func joinDetected(t, u declared.Type) declared.Type {
	switch {
	case t.Kind == declared.Any:
		return u
	case u.Kind == declared.Any:
		return t
	case t.Kind != u.Kind:
		return joinLeaves(t.Kind, u.Kind)
	}
	t.Fields = slices.Clone(t.Fields)
	for _, f := range u.Fields { // the element of a list is a field without a name
		if i := fieldIndex(t, []byte(f.Name), 0); i >= 0 {
			t.Fields[i].Type = joinDetected(t.Fields[i].Type, f.Type)
		} else {
			t.Fields = append(t.Fields, f)
		}
	}
	if len(t.Fields) > maxDetectedFields {
		return jsonText
	}
	return t
}

// jsonText is the part that holds any value.
var jsonText = declared.Type{Kind: declared.String}

func joinLeaves(a, b declared.Kind) declared.Type {
	t, u := slices.Index(leafKinds[:], a), slices.Index(leafKinds[:], b)
	if t < 0 || u < 0 {
		return jsonText
	}
	return declared.Type{Kind: leafKinds[wider(Type(t), Type(u))]}
}

// fieldIndex returns the index of a field of a struct, or -1. It looks at the likely index first.
func fieldIndex(t declared.Type, name []byte, likely int) int {
	if likely < len(t.Fields) && t.Fields[likely].Name == string(name) {
		return likely
	}
	return slices.IndexFunc(t.Fields, func(f declared.Field) bool { return f.Name == string(name) })
}

// detector finds the structure of JSON values. It allocates only for a value that needs a wider one.
type detector struct {
	scanners [maxDetectedDepth]jsonscan.Lenient
	leaves   splitter
}

// widen returns the lowest structure that holds a valid JSON value and all values of t, and whether it differs from t.
func (d *detector) widen(t declared.Type, json []byte, depth int) (_ declared.Type, isWider bool) {
	isList, isObject := json[0] == '[', json[0] == '{'
	switch {
	case t.Kind == declared.String, json[0] == 'n':
		return t, false
	case !isList && !isObject:
		var f field
		d.leaves.room, d.leaves.hasEscapes = d.leaves.room[:0], true
		d.leaves.set(&f, nil, json)
		joined := joinLeaves(t.Kind, leafKinds[detectedType(&f)])
		return joined, joined.Kind != t.Kind
	case depth == maxDetectedDepth:
	case isList && (t.Kind == declared.List || t.Kind == declared.Any):
		return d.widenList(t, json, depth)
	case isObject && (t.Kind == declared.Struct || t.Kind == declared.Any):
		return d.widenStruct(t, json, depth)
	}
	return jsonText, true
}

func (d *detector) widenList(t declared.Type, list []byte, depth int) (_ declared.Type, isWider bool) {
	var element declared.Type
	if t.Kind == declared.List {
		element = t.Fields[0].Type
	}
	isRead := eachElement(&d.scanners[depth], list, func(json []byte) bool {
		if wide, ok := d.widen(element, json, depth+1); ok {
			element, isWider = wide, true
		}
		return true
	})
	switch {
	case !isRead:
		return jsonText, true
	case t.Kind == declared.List && !isWider:
		return t, false
	}
	return declared.Type{Kind: declared.List, Fields: []declared.Field{{Type: element}}}, true
}

func (d *detector) widenStruct(t declared.Type, object []byte, depth int) (_ declared.Type, isWider bool) {
	scanner := &d.scanners[depth]
	if _, err := scanner.Value(object); err != nil {
		return jsonText, true // it has too many members
	}
	isWider = t.Kind != declared.Struct
	t.Kind = declared.Struct
	var room []byte
	for n, m := range scanner.Members {
		name := jsonscan.Unquote(&room, object[m.NameFrom:m.NameTo])
		i := fieldIndex(t, name, n)
		if i < 0 {
			i = respelledField(t, name, object, scanner.Members)
		}
		var known declared.Type
		if i >= 0 {
			known = t.Fields[i].Type
		}
		wide, ok := d.widen(known, m.Value(object), depth+1)
		if !ok {
			continue
		}
		if !isWider {
			t.Fields = slices.Clone(t.Fields) // other schemas share them
		}
		isWider = true
		switch {
		case i >= 0:
			t.Fields[i].Type = wide
		case len(t.Fields) == maxDetectedFields, len(name) > maxDetectedName, isData(name):
			return jsonText, true
		default:
			t.Fields = append(t.Fields, declared.Field{Name: string(name), Type: wide})
		}
	}
	return t, isWider
}

// isData reports whether the name of a member looks like the key of a map: a number, a date, an id or an address. As the name
// of a field it would stay in the table's schema, even after its row was erased.
func isData(name []byte) bool {
	const leastDigits = 6 // names such as sales_2026 and iso27001 have fewer
	digits := 0
	for _, c := range name {
		if '0' <= c && c <= '9' {
			digits++
		}
	}
	isAddress := bytes.IndexByte(name, '@') > 0 // names such as @type begin with it
	return isAddress || digits >= leastDigits || digits > 0 && !bytes.ContainsFunc(name, unicode.IsLetter)
}

// needs returns the type and the structure that detected column i of a schema needs for a field, and whether the column holds the field as it is.
func (d *detector) needs(s *Schema, i int, f *field) (t Type, structure declared.Type, holds bool) {
	has := s.columns[i].Type
	t = wider(has, detectedType(f))
	if t != Nested {
		return t, structure, t == has
	}
	structure, isWider := d.widen(s.structure(i), f.json, 0)
	return t, structure, !isWider
}
