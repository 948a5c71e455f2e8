package delta

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
)

// field is a column, or a part of one.
type field struct {
	Name     string                     `json:"name"`
	Type     json.RawMessage            `json:"type"`
	Nullable bool                       `json:"nullable"`
	Metadata map[string]json.RawMessage `json:"metadata"` // such as its comment
}

// compound is the parts of a type.
type compound struct {
	Fields  []field         `json:"fields"`
	Element json.RawMessage `json:"elementType"`
	Value   json.RawMessage `json:"valueType"`

	ElementCanBeNull bool `json:"containsNull"`
	ValueCanBeNull   bool `json:"valueContainsNull"`
}

func partsOf(t json.RawMessage) compound {
	c := compound{ElementCanBeNull: true, ValueCanBeNull: true}
	_ = json.Unmarshal(t, &c) // a primitive type has none
	return c
}

// Required returns the paths of the columns and their parts that are NOT NULL. The part of a list is called
// element, and that of a map value. Commit keeps them so; its caller must add no file with nulls there.
func (s *State) Required() [][]string {
	if s.metadata == nil {
		return nil
	}
	return required(json.RawMessage(s.metadata.Schema), nil)
}

func required(t json.RawMessage, at []string) (paths [][]string) {
	if len(t) == 0 || t[0] == '"' {
		return nil
	}
	c := partsOf(t)
	for _, f := range append(c.Fields, field{"element", c.Element, c.ElementCanBeNull, nil}, field{"value", c.Value, c.ValueCanBeNull, nil}) {
		path := append(slices.Clip(at), f.Name)
		if !f.Nullable {
			paths = append(paths, path)
		}
		paths = append(paths, required(f.Type, path)...)
	}
	return paths
}

// HasColumns reports whether the table has exactly these columns and types, which another program may have changed.
func (s *State) HasColumns(columns *arrow.Schema) bool {
	var has, want any
	hasErr := json.Unmarshal([]byte(s.SchemaJSON()), &has)
	wantErr := json.Unmarshal([]byte(schemaString(columns, s.SchemaJSON())), &want)
	return hasErr == nil && wantErr == nil && reflect.DeepEqual(has, want)
}

// schemaString returns the columns of Arrow as Delta has them. They keep the metadata and the NOT NULL that
// they have in the schema was.
func schemaString(s *arrow.Schema, was string) string {
	return string(typeOf(arrow.StructOf(s.Fields()...), partsOf(json.RawMessage(was))))
}

func typeOf(t arrow.DataType, was compound) json.RawMessage {
	var value any
	switch t := t.(type) {
	case *arrow.StructType:
		value = map[string]any{"type": "struct", "fields": fieldsOf(t, was)}
	case *arrow.ListType:
		value = map[string]any{"type": "array", "elementType": typeOf(t.Elem(), partsOf(was.Element)), "containsNull": was.ElementCanBeNull}
	case *arrow.MapType:
		value = map[string]any{
			"type": "map", "keyType": typeOf(t.KeyType(), compound{}), "valueType": typeOf(t.ItemType(), partsOf(was.Value)), "valueContainsNull": was.ValueCanBeNull,
		}
	case *arrow.Decimal128Type:
		value = fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	default:
		value = typeNames[t.ID()]
		if isZoneless(t) {
			value = "timestamp_ntz"
		}
	}
	text, err := json.Marshal(value)
	if err != nil {
		panic(err) // it has only texts, and JSON that was read
	}
	return text
}

func isZoneless(t arrow.DataType) bool {
	timestamp, ok := t.(*arrow.TimestampType)
	return ok && timestamp.TimeZone == ""
}

// hasZoneless reports whether a column, or a part of one, is a timestamp without a zone.
func hasZoneless(columns []arrow.Field) bool {
	return slices.ContainsFunc(columns, func(f arrow.Field) bool {
		nested, isNested := f.Type.(arrow.NestedType)
		return isZoneless(f.Type) || isNested && hasZoneless(nested.Fields())
	})
}

func fieldsOf(t *arrow.StructType, was compound) []field {
	old := make(map[string]field)
	for _, f := range was.Fields {
		old[f.Name] = f
	}
	fields := []field{}
	for _, f := range t.Fields() {
		metadata := old[f.Name].Metadata
		if metadata == nil {
			metadata = map[string]json.RawMessage{}
		}
		known, isKnown := old[f.Name]
		fields = append(fields, field{f.Name, typeOf(f.Type, partsOf(known.Type)), known.Nullable || !isKnown, metadata})
	}
	return fields
}

var typeNames = map[arrow.Type]string{
	arrow.INT32: "integer", arrow.INT64: "long", arrow.FLOAT32: "float", arrow.FLOAT64: "double", arrow.BOOL: "boolean",
	arrow.STRING: "string", arrow.BINARY: "binary", arrow.TIMESTAMP: "timestamp", arrow.DATE32: "date",
}
