package iceberg

import (
	"encoding/json"
	"slices"
	"strconv"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/iceberg-go"
	"github.com/apache/iceberg-go/table"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

var types = map[arrow.Type]iceberg.Type{
	arrow.INT32: iceberg.PrimitiveTypes.Int32, arrow.INT64: iceberg.PrimitiveTypes.Int64, arrow.FLOAT64: iceberg.PrimitiveTypes.Float64,
	arrow.BOOL: iceberg.PrimitiveTypes.Bool, arrow.STRING: iceberg.PrimitiveTypes.String, arrow.BINARY: iceberg.PrimitiveTypes.Binary,
	arrow.TIMESTAMP: iceberg.PrimitiveTypes.TimestampTz, arrow.DATE32: iceberg.PrimitiveTypes.Date, arrow.FLOAT32: iceberg.PrimitiveTypes.Float32,
}

// typeOf returns a type whose parts have numbers. They keep the comments and the NOT NULL that they have in was,
// which can be nil.
func typeOf(t arrow.DataType, was iceberg.Type) iceberg.Type {
	var parts []iceberg.NestedField
	old := byName(was)
	for _, f := range partsOf(t) {
		parts = append(parts, iceberg.NestedField{ID: idOf(f), Name: f.Name, Doc: old[f.Name].Doc, Required: old[f.Name].Required, Type: typeOf(f.Type, old[f.Name].Type)})
	}
	switch t := t.(type) {
	case *arrow.StructType:
		return &iceberg.StructType{FieldList: parts}
	case *arrow.ListType:
		return &iceberg.ListType{ElementID: parts[0].ID, Element: parts[0].Type, ElementRequired: parts[0].Required}
	case *arrow.MapType:
		return &iceberg.MapType{KeyID: parts[0].ID, KeyType: parts[0].Type, ValueID: parts[1].ID, ValueType: parts[1].Type, ValueRequired: parts[1].Required}
	case *arrow.Decimal128Type:
		return iceberg.DecimalTypeOf(int(t.Precision), int(t.Scale))
	case *arrow.TimestampType:
		if t.TimeZone == "" {
			return iceberg.PrimitiveTypes.Timestamp
		}
	}
	return types[t.ID()]
}

// partsOf returns a copy of the parts of a type. Those of lists and maps have the names that Iceberg gives them.
func partsOf(t arrow.DataType) []arrow.Field {
	switch t := t.(type) {
	case *arrow.MapType:
		return []arrow.Field{t.KeyField(), t.ItemField()}
	case arrow.NestedType:
		return slices.Clone(t.Fields())
	}
	return nil
}

func byName(t iceberg.Type) map[string]iceberg.NestedField {
	nested, ok := t.(iceberg.NestedType)
	if !ok {
		return nil
	}
	parts := make(map[string]iceberg.NestedField)
	for _, f := range nested.Fields() {
		parts[f.Name] = f
	}
	return parts
}

// hasColumns reports whether a table has exactly these columns, which have numbers.
func hasColumns(s *iceberg.Schema, want *arrow.Schema) bool {
	return slices.EqualFunc(s.Fields(), want.Fields(), func(f iceberg.NestedField, w arrow.Field) bool {
		return f.ID == idOf(w) && f.Name == w.Name
	})
}

// firstSchema has the columns that all tables have. A new table has only these, so that their numbers are known
// before there is a table: catalogs give new columns numbers from 1 on.
func firstSchema() *iceberg.Schema {
	none := iceberg.NewSchema(0)
	return newSchema(none, number(none, 0, new(columns.Schema).Arrow()))
}

// number gives each column its number, by which readers find it in the files. A column keeps that of the schema was.
// Others get numbers after last: also those that have another type now, which Iceberg does not allow.
//
// Columns whose names Iceberg cannot have are renamed. One that an earlier release has given a reserved name keeps its
// number, so its files stay.
func number(was *iceberg.Schema, last int, columns *arrow.Schema) *arrow.Schema {
	fields, old := slices.Clone(columns.Fields()), byName(new(was.AsStruct()))
	renameDotted(fields)
	renameReserved(fields)
	for i, c := range fields {
		known := old[c.Name]
		if reserved, ok := old[columns.Field(i).Name]; ok && hasReservedName(reserved) {
			known = reserved
		}
		if fields[i] = withIDs(c, known, new(last)); known.Type == nil || !known.Type.Equals(typeOf(fields[i].Type, known.Type)) {
			fields[i] = withIDs(c, iceberg.NestedField{}, &last)
		}
	}
	return arrow.NewSchema(fields, nil)
}

// withIDs gives a field and its parts the numbers that they have in was, or else those after last.
func withIDs(f arrow.Field, was iceberg.NestedField, last *int) arrow.Field {
	if was.Type == nil {
		*last++
		was.ID = *last
	}
	f.Metadata = arrow.NewMetadata([]string{parquet.FieldID}, []string{strconv.Itoa(was.ID)})
	parts, old := partsOf(f.Type), byName(was.Type)
	renameDotted(parts)
	for i, part := range parts {
		parts[i] = withIDs(part, old[part.Name], last)
	}
	switch f.Type.(type) {
	case *arrow.StructType:
		f.Type = arrow.StructOf(parts...)
	case *arrow.ListType:
		f.Type = arrow.ListOfField(parts[0])
	case *arrow.MapType:
		f.Type = arrow.MapOfWithMetadata(parts[0].Type, parts[0].Metadata, parts[1].Type, parts[1].Metadata)
	}
	return f
}

// idOf returns the number of a column.
func idOf(f arrow.Field) int {
	text, _ := f.Metadata.GetValue(parquet.FieldID)
	id, _ := strconv.Atoi(text)
	return id
}

// newSchema returns the schema of columns that have numbers. They keep what users have set in was.
func newSchema(was *iceberg.Schema, columns *arrow.Schema) *iceberg.Schema {
	renamed := slices.Clone(was.Fields())
	for i, old := range renamed {
		if n := slices.IndexFunc(columns.Fields(), func(c arrow.Field) bool { return idOf(c) == old.ID }); n >= 0 {
			renamed[i].Name = columns.Field(n).Name
		}
	}
	was = iceberg.NewSchemaWithIdentifiers(was.ID, was.IdentifierFieldIDs, renamed...)
	row := typeOf(arrow.StructOf(columns.Fields()...), new(was.AsStruct()))
	s := iceberg.NewSchema(0, row.(*iceberg.StructType).FieldList...)
	var identifiers []int
	for _, id := range was.IdentifierFieldIDs {
		name, _ := was.FindColumnName(id)
		f, _ := s.FindFieldByName(name)
		switch f.Type.(type) {
		case nil, iceberg.NestedType, iceberg.Float32Type, iceberg.Float64Type:
			return s // it is gone, or can be no identifier any more, and the others alone identify no row
		}
		identifiers = append(identifiers, f.ID)
	}
	return iceberg.NewSchemaWithIdentifiers(0, identifiers, s.Fields()...)
}

// requiredColumns returns the paths that can't be null, with the names that the next commit gives to the columns.
func requiredColumns(s *iceberg.Schema) [][]string {
	columns := make([]arrow.Field, s.NumFields())
	row := iceberg.StructType{FieldList: slices.Clone(s.Fields())}
	for i, f := range row.FieldList {
		columns[i].Name = f.Name
	}
	renameReserved(columns)
	for i, c := range columns {
		row.FieldList[i].Name = c.Name
	}
	return required(&row, nil)
}

// required returns the paths of the parts of a type that can't be null.
func required(t iceberg.Type, at []string) (paths [][]string) {
	nested, ok := t.(iceberg.NestedType)
	if !ok {
		return nil
	}
	for _, f := range nested.Fields() {
		path := append(slices.Clip(at), f.Name)
		if f.Required {
			paths = append(paths, path)
		}
		paths = append(paths, required(f.Type, path)...)
	}
	return paths
}

// columnUpdates returns the schema for the columns, and the updates that a table needs to have it.
func columnUpdates(was table.Metadata, columns *arrow.Schema) (*iceberg.Schema, []table.Update) {
	if hasColumns(was.CurrentSchema(), columns) {
		return was.CurrentSchema(), nil
	}
	schema, all := newSchema(was.CurrentSchema(), columns), was.Schemas()
	if i := slices.IndexFunc(all, schema.Equals); i >= 0 {
		return all[i], []table.Update{table.NewSetCurrentSchemaUpdate(all[i].ID)}
	}
	for _, s := range all {
		schema.ID = max(schema.ID, s.ID+1)
	}
	add := addSchema{table.NewAddSchemaUpdate(schema), schema, max(was.LastColumnID(), schema.HighestFieldID())}
	return schema, []table.Update{add, table.NewSetCurrentSchemaUpdate(schema.ID)}
}

// addSchema is the update of iceberg-go with last-column-id. The REST specification has deprecated that field, but
// catalogs such as Nessie 0.99 refuse a schema without it.
type addSchema struct {
	table.Update
	schema       *iceberg.Schema
	lastColumnID int // of all schemas of the table, so it never decreases
}

func (u addSchema) MarshalJSON() ([]byte, error) {
	return json.Marshal(map[string]any{"action": u.Action(), "schema": u.schema, "last-column-id": u.lastColumnID})
}

// orderUpdates keeps the sort order that a user has set valid for a schema: a column with another type has another
// number. An order that can't be kept ends, or no engine would open the table.
func orderUpdates(was table.Metadata, schema *iceberg.Schema) []table.Update {
	order, id := was.SortOrder(), 0
	if order.CheckCompatibility(schema) == nil {
		return nil
	}
	for _, o := range was.SortOrders() {
		id = max(id, o.OrderID()+1)
	}
	order, err := table.AssignFreshSortOrderIDsWithID(order, was.CurrentSchema(), schema, id)
	if err != nil || order.CheckCompatibility(schema) != nil {
		order = table.UnsortedSortOrder
	}
	return []table.Update{table.NewAddSortOrderUpdate(&order), table.NewSetDefaultSortOrderUpdate(-1)}
}
