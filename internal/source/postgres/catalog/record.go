package catalog

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// Record is what a cursor remembers of its table. The digests of a Table tell that something has changed. A Record tells what it was,
// so that a migration which changes no row needs no repair. It is stored as JSON, and must stay readable.
type Record struct {
	Name     string `json:"name"`
	Timeline string `json:"timeline"`

	// Place is a digest of what makes the table a member of the publication, and of the options that decide which changes are sent.
	// Attributes is one of the publication's other attributes.
	Place      string `json:"place"`
	Attributes string `json:"attributes"`

	// KeyIndexes has digests of three ways to identify the indexes of the key; see keyIdentities.
	KeyIndexes [3]string `json:"key_indexes"`

	HasFilter bool `json:"filter,omitzero"` // the publication has left out rows

	ColumnCount int                `json:"column_count"` // dropped and unpublished ones included
	Columns     []RecordedColumn   `json:"columns"`      // the published ones, in order
	Files       map[uint32]Storage `json:"files"`        // by the OID of each part
}

// RecordedColumn is a column of a Record.
type RecordedColumn struct {
	Number     int    `json:"number"`
	Name       string `json:"name"`
	IsKey      bool   `json:"key,omitzero"`
	Type       uint32 `json:"type"`
	Modifier   int32  `json:"modifier"`
	Dimensions int    `json:"dimensions,omitzero"`
	AlteredBy  uint32 `json:"altered_by"`

	Family   uint32 `json:"family"`             // see pgtype.Definitions.Family
	Spelling string `json:"spelling,omitempty"` // of a key; see pgtype.Definitions.Spelling

	// Contents is a digest of the composite types in its type, and of the labels of its enums, of which there were so many.
	Contents string `json:"contents,omitempty"`
	Labels   int    `json:"labels,omitzero"`
}

// Storage says where Postgres keeps the rows of a part.
type Storage struct {
	File       uint32 `json:"file"`
	Toast      uint32 `json:"toast,omitzero"` // OID of the table with its large values
	Tablespace uint32 `json:"tablespace,omitzero"`
}

// Record returns what a cursor remembers of the table as it is now.
func (t *Table) Record() Record {
	r := Record{
		Name: t.Name, Timeline: t.timeline, Place: t.place, Attributes: t.publicationAttributes, KeyIndexes: t.keyIdentities,
		HasFilter: t.HasFilter(), ColumnCount: t.ColumnCount(), Files: make(map[uint32]Storage),
	}
	for _, a := range t.attributes {
		if a.isPublished {
			r.Columns = append(r.Columns, t.recorded(&a, len(a.labels)))
		}
	}
	for _, p := range t.Parts {
		r.Files[p.OID] = p.Storage
	}
	return r
}

// recorded returns the record of a column as if its enums had only their oldest labels, so many in all.
func (t *Table) recorded(a *attribute, labels int) RecordedColumn {
	c := RecordedColumn{
		Number: a.Number, Name: a.Name, IsKey: slices.Contains(t.Key, a.Name), Type: a.Type, Modifier: a.Modifier, Dimensions: a.Dimensions,
		AlteredBy: uint32(a.AlteredBy), Family: t.types.Family(a.Type), Labels: min(labels, len(a.labels)),
	}
	if c.IsKey {
		c.Spelling = t.types.Spelling(a.Type, a.Modifier)
	}
	if a.structure != "" || c.Labels > 0 {
		c.Contents = digest(a.structure, a.labels[:c.Labels])
	}
	return c
}

// column returns the column with a number, or nil. r may be nil.
func (r *Record) column(number int) *RecordedColumn {
	if r == nil {
		return nil
	}
	i, isThere := slices.BinarySearchFunc(r.Columns, number, func(c RecordedColumn, n int) int { return cmp.Compare(c.Number, n) })
	if !isThere {
		return nil
	}
	return &r.Columns[i]
}

// KeyNumbers returns the numbers of the columns of the key. r may be nil.
func (r *Record) KeyNumbers() (numbers []int) {
	if r == nil {
		return nil
	}
	for _, c := range r.Columns {
		if c.IsKey {
			numbers = append(numbers, c.Number)
		}
	}
	return numbers
}

// TypeOIDs returns the types of the columns.
func (r *Record) TypeOIDs() (oids []uint32) {
	for _, c := range r.Columns {
		oids = append(oids, c.Type)
	}
	return oids
}

// Table returns the table as it was, for reading the last changes of one that has been dropped since. Nothing can be copied from it.
func (r *Record) Table(oid uint32, types pgtype.Definitions) *Table {
	t := &Table{OID: oid, Name: r.Name, SQLName: r.Name, types: types, isRemembered: true, attributes: make([]attribute, r.ColumnCount)}
	for i := range t.attributes {
		t.attributes[i] = attribute{Number: i + 1, IsDropped: true}
	}
	for _, c := range r.Columns {
		t.attributes[c.Number-1] = attribute{Number: c.Number, Name: c.Name, Type: c.Type, Modifier: c.Modifier, isPublished: true}
		t.Columns = append(t.Columns, Column{Name: c.Name, TypeOID: c.Type, Modifier: c.Modifier, Type: types.Of(c.Type, c.Modifier, c.Dimensions)})
		if c.IsKey {
			t.Key = append(t.Key, c.Name)
		}
	}
	slices.Sort(t.Key)
	t.layouts = map[uint32][]attribute{oid: t.attributes}
	for _, part := range slices.Sorted(maps.Keys(r.Files)) {
		t.Parts = append(t.Parts, Part{OID: part, Storage: r.Files[part]})
	}
	return t
}
