package segments

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Layout says how a segment stores the values of its messages. Readers get the same messages from both layouts.
type Layout string

const (
	// LayoutRows stores each value as it is, in the column "value".
	LayoutRows Layout = ""

	// LayoutColumns stores the members of JSON objects in typed columns, such as "value.amount". Other values stay whole.
	LayoutColumns Layout = "columns"
)

// MetadataLayout is the key of a segment's schema metadata that has its Layout. LayoutRows has none.
const MetadataLayout = "ledgerfold.layout"

// A segment with LayoutColumns begins with the columns of LayoutRows, so both share the code for headers and properties:
//
//	ledger ... ordering_key, whole_value, properties, [event_nanos], value_shapes, value.id, value.amount, ...
//
// The column of whole values has another name, so that a script which expects all values there fails, and does not read nulls.
const (
	wholeColumnName  = "whole_value"
	shapesColumnName = "value_shapes" // the first row of a record batch has the shapes of all its rows; see package shred
	fieldPrefix      = "value."

	// metadataKind is a key of a field's metadata. It marks texts that are JSON.
	metadataKind, kindJSON = "ledgerfold.kind", "json"
)

var shapesField = arrow.Field{Name: shapesColumnName, Type: arrow.BinaryTypes.Binary, Nullable: true}

// columnsSchema returns the schema of a segment with LayoutColumns, from the one that it would have with LayoutRows.
func columnsSchema(rows *arrow.Schema, fields []*storedField) *arrow.Schema {
	list := append(rows.Fields(), shapesField)
	list[columnValue].Name = wholeColumnName
	for i, name := range fieldNames(fields) {
		f := arrow.Field{Name: name, Type: arrowType(fields[i].typ), Nullable: true}
		if fields[i].Kind == shred.JSON {
			f.Metadata = arrow.NewMetadata([]string{metadataKind}, []string{kindJSON})
		}
		list = append(list, f)
	}
	metadata := arrow.NewMetadata(append(rows.Metadata().Keys(), MetadataLayout), append(rows.Metadata().Values(), string(LayoutColumns)))
	return arrow.NewSchema(list, &metadata)
}

// fieldNames returns distinct names for the columns of fields. If a member has leaves of several kinds, the most common kind gets
// its name, and the others have their kind behind it.
func fieldNames(fields []*storedField) []string {
	kinds := [...]string{shred.Number: "number", shred.Text: "string", shred.Bool: "boolean", shred.JSON: "json"}
	order := make([]int, len(fields))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return fields[b].leaves - fields[a].leaves })
	names, isTaken := make([]string, len(fields)), make(map[string]bool)
	for _, i := range order {
		name := fieldPrefix + strings.Join(fields[i].Path, ".")
		if isTaken[name] {
			name += ":" + kinds[fields[i].Kind]
		}
		for plain, n := name, 2; isTaken[name]; n++ {
			name = plain + ":" + strconv.Itoa(n)
		}
		names[i], isTaken[name] = name, true
	}
	return names
}

var integerTypes = map[int]arrow.DataType{
	1: arrow.PrimitiveTypes.Int8, 2: arrow.PrimitiveTypes.Int16, 4: arrow.PrimitiveTypes.Int32, 8: arrow.PrimitiveTypes.Int64,
}

func arrowType(t shred.Type) arrow.DataType {
	switch {
	case t.IsDecimal(): // pyarrow cannot compute with the narrower decimals
		return &arrow.Decimal128Type{Precision: 38, Scale: int32(t.Scale)}
	case t.Kind == shred.Number:
		return integerTypes[t.Width]
	case t.Kind == shred.Bool:
		return arrow.FixedWidthTypes.Boolean
	case t.IsIndexed():
		return &arrow.DictionaryType{IndexType: integerTypes[t.Width], ValueType: arrow.BinaryTypes.String}
	}
	return arrow.BinaryTypes.String
}

// shredType is the inverse of arrowType, for a field of any writer.
func shredType(f arrow.Field) (shred.Type, error) {
	t := shred.Type{Kind: shred.Number}
	switch typ := f.Type.(type) {
	case *arrow.Decimal128Type:
		t = shred.Decimal(typ.Scale)
	case *arrow.BooleanType:
		t.Kind = shred.Bool
	case *arrow.StringType:
		t.Kind = shred.Text
	case *arrow.DictionaryType:
		t = shred.Type{Kind: shred.Text, Width: typ.IndexType.(arrow.FixedWidthDataType).Bytes()}
	case arrow.FixedWidthDataType:
		t.Width = typ.Bytes()
	}
	if want := arrowType(t); want == nil || !arrow.TypeEqual(want, f.Type) {
		return t, &columnError{f.Name, fmt.Errorf("it has the type %.100s, which no value has", f.Type)}
	}
	if kind, _ := f.Metadata.GetValue(metadataKind); kind == kindJSON && t.Kind == shred.Text {
		t.Kind = shred.JSON
	}
	return t, nil
}

// valueSchema is what a reader needs to know of a segment with LayoutColumns, beside a record batch.
type valueSchema struct {
	hasNanos     bool
	fields       []column // those behind the shapes
	types        []shred.Type
	dictionaries map[int64]*dictionary
}

var errNotColumns = errors.New("its columns are not those of a segment with layout=columns")

// newValueSchema checks the columns of a file. The dictionaries can be filled later.
func newValueSchema(all []column, dictionaries map[int64]*dictionary) (*valueSchema, error) {
	s := &valueSchema{dictionaries: dictionaries}
	want := Schema(All).Fields()
	want[columnValue].Name = wholeColumnName
	s.hasNanos = len(all) > columnCount && all[columnCount].Name == EventNanosColumn
	if s.hasNanos {
		want = append(want, nanosField)
	}
	want = append(want, shapesField)
	if len(all) < len(want) || len(all) > len(want)+shred.MostColumns {
		return nil, errNotColumns
	}
	for i, f := range want {
		if all[i].Name != f.Name || !arrow.TypeEqual(all[i].Type, f.Type) {
			return nil, errNotColumns
		}
	}
	s.fields = slices.Clone(all[len(want):])
	for i, c := range s.fields {
		t, err := shredType(c.Field)
		if err != nil {
			return nil, err
		}
		if c.Type.ID() == arrow.STRING { // the checksums vouch for its UTF-8, which would take a fifth of the time to check
			s.fields[i].Type = arrow.BinaryTypes.Binary
		}
		s.types = append(s.types, t)
	}
	return s, nil
}
