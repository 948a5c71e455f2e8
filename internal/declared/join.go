package declared

import (
	"iter"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// Equal reports whether two types are the same.
func (t Type) Equal(u Type) bool {
	return t.Kind == u.Kind && t.Precision == u.Precision && t.Scale == u.Scale && slices.Equal(t.Distinct, u.Distinct) &&
		slices.EqualFunc(t.Fields, u.Fields, func(f, g Field) bool { return f.Name == g.Name && f.IsEmpty == g.IsEmpty && f.Type.Equal(g.Type) })
}

// Join returns a type for the values of t and of u, as when a source changes its schema. Fields of t
// come first. Any says nothing, and gives way. Types that have nothing in common make a String.
func (t Type) Join(u Type) Type {
	if t.Kind > u.Kind {
		t, u = u, t
	}
	isWhole := t.Kind == Int || t.Kind == Long
	switch {
	case t.Kind == Struct && u.Kind == Struct:
		distinct := slices.Compact(slices.Sorted(slices.Values(slices.Concat(t.Distinct, u.Distinct))))
		return Type{Kind: Struct, Fields: joinFields(t.Fields, u.Fields), Distinct: distinct}
	case t.Kind == Decimal && u.Kind == Decimal && t.Precision > 0 && u.Precision > 0:
		scale := max(t.Scale, u.Scale)
		return Type{Kind: Decimal, Precision: max(t.Precision-t.Scale, u.Precision-u.Scale) + scale, Scale: scale}
	case t.Kind == u.Kind && len(t.Fields) == len(u.Fields):
		joined := Type{Kind: t.Kind}
		for i, f := range t.Fields {
			joined.Fields = append(joined.Fields, Field{Type: f.Type.Join(u.Fields[i].Type)})
		}
		return joined
	case t.Kind == Cell && u.Kind <= Long: // cells are inferred as these
		return t
	case t.Kind == Any, t.Kind == Cell && len(u.Fields) == 0 && u.Kind != Base64, isWhole && u.Kind == Long, t.Kind == String && u.Kind == Binary:
		return u
	case isWhole && u.Kind == Decimal:
		return u.Join(Type{Kind: Decimal, Precision: 19})
	case t.Kind >= Int && u.Kind <= Decimal:
		return Type{Kind: Double}
	case t.Kind == Date && IsTimestamp(u.Kind):
		return u
	case t.Kind == Timestamp && u.Kind == LocalTimestamp:
		return t
	}
	return Type{Kind: String}
}

// joinFields joins fields by their names. A field that has only changed its spelling keeps the earlier one.
func joinFields(old, now []Field) []Field {
	all, isNamed := slices.Clone(old), make(map[string]bool)
	for _, f := range now {
		isNamed[f.Name] = true
	}
	places, unnamed := make(map[string]int), make(map[string]int)
	for i, f := range old {
		places[f.Name] = i
		if !isNamed[f.Name] {
			unnamed[colname.Key(f.Name)] = i
		}
	}
	for _, f := range now {
		i, ok := places[f.Name]
		if !ok {
			key := colname.Key(f.Name)
			i, ok = unnamed[key]
			delete(unnamed, key) // a second spelling in the same row is another field
		}
		if ok {
			f.Name = all[i].Name
			all[i] = all[i].join(f)
		} else {
			all = append(all, f)
		}
	}
	return all
}

// join joins a field with a later one of the same name.
func (f Field) join(g Field) Field {
	switch {
	case f.IsEmpty && (!g.IsEmpty || f.Type.Kind <= Cell):
		return g
	case g.IsEmpty && (!f.IsEmpty || f.Type.Kind != g.Type.Kind):
		return f
	}
	return Field{f.Name, f.Type.Join(g.Type), f.IsEmpty}
}

// Emptied returns the type of a row with fields that are all empty. The caller owns its Fields.
func (t Type) Emptied() Type {
	t.Fields = slices.Clone(t.Fields)
	for i := range t.Fields {
		t.Fields[i].IsEmpty = true
	}
	return t
}

// Conflicts yields the fields of two rows that have nothing in common, and that were no String in the first.
func (t Type) Conflicts(u Type) iter.Seq2[Field, Field] {
	return func(yield func(was, now Field) bool) {
		for _, was := range t.Fields {
			i := slices.IndexFunc(u.Fields, func(f Field) bool { return f.Name == was.Name })
			if i < 0 {
				i = slices.IndexFunc(u.Fields, func(f Field) bool { return colname.Same(f.Name, was.Name) && !t.has(f.Name) })
			}
			if i < 0 || was.IsEmpty || was.Type.Kind == String || was.Type.Kind <= Cell && u.Fields[i].Type.Kind == String {
				continue
			}
			if was.join(u.Fields[i]).Type.Kind == String && !yield(was, u.Fields[i]) {
				return
			}
		}
	}
}

func (t Type) has(name string) bool {
	return slices.ContainsFunc(t.Fields, func(f Field) bool { return f.Name == name })
}

// What a topic keeps of the type of its rows.
const (
	maxFields = 1000 // of a row
	maxParts  = 2000 // inside of these fields, together
	maxDepth  = 16
)

// Bounded returns the type of a row in a size that a manifest and a table can have. Further fields are
// left out, and a part that is too large or too deep is a String, which holds its JSON.
func (t Type) Bounded() Type {
	t.Fields = t.Fields[:min(len(t.Fields), maxFields)]
	t.Distinct = t.Distinct[:min(len(t.Distinct), maxFields)]
	parts := len(t.Fields) + maxParts
	return t.bounded(0, &parts)
}

func (t Type) bounded(depth int, parts *int) Type {
	if len(t.Fields) > *parts || len(t.Fields) > 0 && depth > maxDepth {
		return Type{Kind: String}
	}
	*parts -= len(t.Fields)
	t.Fields = slices.Clone(t.Fields)
	for i, f := range t.Fields {
		t.Fields[i].Type = f.Type.bounded(depth+1, parts)
	}
	return t
}

var kindNames = []string{
	Any: "any", Cell: "cell", Boolean: "boolean", Int: "int", Long: "long", Float: "float", Double: "double", Decimal: "decimal",
	String: "string", Binary: "binary", Date: "date", Time: "time", Timestamp: "timestamp", LocalTimestamp: "local_timestamp",
	Struct: "struct", List: "list", Map: "map", Base64: "base64", Zoneless: "zoneless",
}

func (k Kind) String() string { return kindNames[k] }

// MarshalText returns the name under which a kind is stored.
func (k Kind) MarshalText() ([]byte, error) { return []byte(kindNames[k]), nil }

// UnmarshalText reads a name. One of a later release is Any.
func (k *Kind) UnmarshalText(text []byte) error {
	*k = Kind(max(0, slices.Index(kindNames, string(text))))
	return nil
}
