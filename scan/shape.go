package scan

import (
	"cmp"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
)

// shape describes what a Go type, or a list of chosen columns, takes from a value.
type shape struct {
	kind    reflect.Kind // Struct, Slice or Map; Invalid for a leaf
	fields  []*field     // of a struct
	element *shape       // of a slice, array or map

	seen map[string][]*field // the names that the topic has in the place of a struct, with their fields

	hasScalars bool // of a row: some values are no objects
}

// field is a chosen column, or a field of a Go struct.
type field struct {
	columns.Choice
	isOptional bool
	isFound    bool
	isFormer   bool // only rows that do not count have it
	hasBytes   bool // its column may also take the member NAME_base64

	// Only of Go structs.
	index    []int
	shape    *shape
	isNested bool
	encoding textEncoding
}

func (s *shape) named(name string) *field {
	if i := slices.IndexFunc(s.fields, func(f *field) bool { return f.Name == name }); i >= 0 {
		return s.fields[i]
	}
	return nil
}

// choices returns the columns for the fields of a row.
func (s *shape) choices(table *columns.Schema) (list []columns.Choice) {
	for _, f := range s.fields {
		c := f.Choice
		switch {
		case f.shape == nil || !table.IsMetadata(c.Name):
		case c.Name != keyColumn:
			c.Type = columns.None
		case c.Type == String: // a Go string holds any bytes
			c.Type = Binary
		}
		list = append(list, c)
	}
	return list
}

const keyColumn, restColumn, eventColumn = "_key", "_rest", "_event_time"

var (
	timeType        = reflect.TypeFor[time.Time]()
	jsonUnmarshaler = reflect.TypeFor[json.Unmarshaler]()
	textUnmarshaler = reflect.TypeFor[encoding.TextUnmarshaler]()
)

// rowShape returns the shape of the struct that rows are read into.
func rowShape(t reflect.Type) (*shape, error) {
	if t.Kind() != reflect.Struct {
		return nil, fmt.Errorf("rows are read into structs, and %s is none", t)
	}
	row := &shape{kind: reflect.Struct}
	all := shapes{open: make(map[reflect.Type]*shape)}
	err := all.addFields(row, t, nil)
	if errors.Is(err, errTooManyShapes) {
		return nil, fmt.Errorf("%s: %w", t, errTooManyShapes) // the path to the last one is of no interest
	}
	if err != nil {
		return nil, err
	}
	if row.named(restColumn) != nil {
		return nil, fmt.Errorf("%s: only batches have the column %s; a field of type any takes values of any type", t, restColumn)
	}
	return row, nil
}

// shapes makes the shapes of a row. A type gets a new shape wherever it is used, since the topic can have different
// fields there.
type shapes struct {
	open  map[reflect.Type]*shape // those that are being made, so that types can be recursive
	count int
}

// Types that refer to each other, as the models of an ORM do, have exponentially many paths.
const maxShapes = 100_000

var errTooManyShapes = fmt.Errorf(`it has more than %d nested fields; tag those that the topic lacks with ledgerfold:"-"`, maxShapes)

func (all *shapes) of(t reflect.Type) (s *shape, err error) {
	t = valueType(t)
	if all.open[t] != nil {
		return all.open[t], nil
	}
	all.count++
	if all.count > maxShapes {
		return nil, errTooManyShapes
	}
	s = new(shape)
	all.open[t] = s
	defer delete(all.open, t)
	switch kind := t.Kind(); {
	case decodesItself(t), scalarType(t) != columns.None, kind == reflect.Interface && t.NumMethod() == 0:
	case kind == reflect.Struct:
		s.kind = kind
		err = all.addFields(s, t, nil)
		for _, f := range s.fields {
			f.isNested = true
		}
	case kind == reflect.Slice, kind == reflect.Array:
		s.kind = reflect.Slice
		s.element, err = all.of(t.Elem())
	case kind == reflect.Map && (decodesItself(t.Key()) || scalarType(t.Key()) != columns.None):
		s.kind = kind
		s.element, err = all.of(t.Elem())
	default:
		err = fmt.Errorf("no value can be read into %s", t)
	}
	return s, err
}

// addFields adds the fields of a struct, which is embedded at an index if that is not nil.
func (all *shapes) addFields(to *shape, t reflect.Type, index []int) error {
	for f := range t.Fields() {
		if err := all.addField(to, f, append(slices.Clip(index), f.Index...)); err != nil {
			return fmt.Errorf("field %s of %s: %w", f.Name, t, err)
		}
	}
	if index == nil && len(to.fields) == 0 {
		return fmt.Errorf("%s has no exported field", t)
	}
	return nil
}

func (all *shapes) addField(to *shape, from reflect.StructField, index []int) (err error) {
	tag, hasTag := from.Tag.Lookup("ledgerfold")
	name, optionList, _ := strings.Cut(tag, ",")
	isSkipped := name == "-"
	if name == "" {
		name, _, _ = strings.Cut(from.Tag.Get("json"), ",")
		isSkipped = from.Tag.Get("json") == "-"
	}
	options := strings.FieldsFunc(optionList, func(r rune) bool { return r == ',' })
	unknown := slices.IndexFunc(options, func(o string) bool { return o != "optional" && o != "text" && o != "base64" })
	t := valueType(from.Type)
	isEmbedded := from.Anonymous && name == "" && t.Kind() == reflect.Struct && !decodesItself(t)
	switch {
	case isSkipped:
		return nil
	case unknown >= 0:
		return fmt.Errorf("its tag has the unknown option %q; want optional, text or base64", options[unknown])
	case isEmbedded && t != from.Type:
		return errors.New("embed the struct itself instead of a pointer, or name it in a tag")
	case isEmbedded:
		return all.addFields(to, t, index)
	case !from.IsExported() && (hasTag || name != ""):
		return errors.New("it has a tag, but is not exported")
	case !from.IsExported():
		return nil
	}
	f := &field{Choice: choiceOf(t), isOptional: slices.Contains(options, "optional"), index: index}
	if f.encoding, err = encodingOf(from, options); err != nil {
		return err
	}
	f.Name, f.IsLoose = cmp.Or(name, from.Name), name == ""
	if to.named(f.Name) != nil {
		return fmt.Errorf("another field also has the name %q", f.Name)
	}
	to.fields = append(to.fields, f)
	f.shape, err = all.of(t)
	return err
}

// choiceOf says how the column for a Go type is built. The usual types come from typed arrays, and the others from JSON.
func choiceOf(t reflect.Type) columns.Choice {
	switch scalar := scalarType(t); {
	case t != timeType && decodesItself(t):
		return columns.Choice{Type: String, Form: columns.VerbatimJSON}
	case scalar == columns.None, scalar == unsigned, scalar == columns.Float:
		return columns.Choice{Type: String, Form: columns.EqualJSON}
	default:
		return columns.Choice{Type: scalar}
	}
}

// unsigned holds each uint64.
var unsigned = Decimal(20, 0)

// scalarType returns the type as which a Go type is read, or None.
func scalarType(t reflect.Type) Type {
	switch t.Kind() {
	case reflect.Bool:
		return Boolean
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64, reflect.Uint8, reflect.Uint16, reflect.Uint32:
		return Long
	case reflect.Uint, reflect.Uint64:
		return unsigned
	case reflect.Float32:
		return columns.Float
	case reflect.Float64:
		return Double
	case reflect.String:
		return String
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return Binary
		}
	}
	return columns.None
}

func decodesItself(t reflect.Type) bool {
	return reflect.PointerTo(t).Implements(jsonUnmarshaler) || reflect.PointerTo(t).Implements(textUnmarshaler)
}

// isSQLNull reports whether a type is like sql.NullString or sql.Null: a value, and then Valid.
func isSQLNull(t reflect.Type) bool {
	return t.Kind() == reflect.Struct && t.PkgPath() == "database/sql" && strings.HasPrefix(t.Name(), "Null")
}

// valueType returns the type inside the wrappers that stand for null.
func valueType(t reflect.Type) reflect.Type {
	switch {
	case t.Kind() == reflect.Pointer:
		return valueType(t.Elem())
	case isSQLNull(t):
		return valueType(t.Field(0).Type)
	}
	return t
}

// present marks the wrappers of valueType as not null, and returns the value inside them.
func present(v reflect.Value) reflect.Value {
	switch {
	case v.Kind() == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		return present(v.Elem())
	case v.Kind() == reflect.Struct && isSQLNull(v.Type()):
		v.Field(1).SetBool(true)
		return present(v.Field(0))
	}
	return v
}
