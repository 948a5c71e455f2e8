// Package catalog reads what the system catalog of Postgres says of the tables of a publication. Many changes of a table send nothing
// through logical replication, so each cycle compares digests of these facts with those in the table's cursor.
//
// Where to find it:
//
//   - Which Postgres migrations need no repair: migration.go; carryOver in internal/source/postgres/tables/migration.go.
package catalog

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
)

// Table is a published table. The partitions of a partitioned table are its Parts, however the publication names them.
type Table struct {
	OID     uint32
	Name    string   // SCHEMA.TABLE, without quotes
	SQLName string   // the same, with quotes where they are needed
	Columns []Column // that are published, in order
	Key     []string // names of the columns that identify a row, sorted; nil: none do
	Parts   []Part   // in the order of their IDs
	Rows    int64    // an estimate
	From    string   // what a query selects from

	// RowBytes estimates the mean size of a row. It is 0 without statistics, and if values are stored outside of their rows (TOAST).
	RowBytes int64

	// Only ReadSelectable and Table.With set these.
	IsView        bool // or a materialized view or a foreign table, none of which has a key of its own
	LacksRowIDs   bool // a query can read neither ctid nor xmin. The table then has one part, whose rows come in any order
	IsComputed    bool // it or a partition is a view, a foreign or a distributed table, whose values can depend on settings. It lacks row ids
	HasGivenKey   bool // no index is known to make Key unique
	deniedColumns []string

	// UsesPolicies says that row security applies to the role, and that its policies show all rows unless the table has a Refusal.
	UsesPolicies bool

	children []string // SQL names of the tables that inherit from it; see Inheriting

	IsUnlogged bool // so the publication does not have it, although it has its schema or all tables, or a standby cannot read it
	IsViaRoot  bool // the changes of partitions arrive under the OID of this table

	// HasLateRouting says that a stream keeps treating a partition as it did before an ATTACH or a DETACH, as in Postgres 14.
	HasLateRouting bool

	// HasOpenPublication says that the publication has all tables, or whole schemas. A partition can then stay in it after its detach.
	HasOpenPublication bool

	// Refusal says why the table cannot be replicated rightly, and what to do. It is "" if it can.
	Refusal string

	// Grant is the statement that lets the role read the table. It is "" if the role can.
	Grant string

	// Breaks says why Postgres refuses updates and deletes of the table while it is published, and what to do. It is "" if it does not.
	Breaks string

	// Unpublished has those of the actions update and delete that the publication leaves out.
	Unpublished []string

	Omissions []Omission

	Membership string // a digest that changes if the table is replaced, or was not published for a while

	attributes []attribute            // all columns that the table ever had
	layouts    map[uint32][]attribute // the same of the table and of each partition, by OID
	timeline   string
	keyIndexes []uint32
	types      pgtype.Definitions

	publishesTruncates bool
	isRemembered       bool // it is made from a Record

	// As in Record.
	place, publicationAttributes string
	keyIdentities                [3]string
}

// Column is a published column.
type Column struct {
	Name     string
	TypeOID  uint32
	Modifier int32
	Type     pgtype.Type
	Shape    string // a short digest of its number, its name and its type

	// Version is a short digest that changes with Shape, and with any DDL on the column, even if that is undone. It also changes
	// if the table's key was dropped and added again, because rows may have shared a key in between.
	Version string
}

// Part is a table without partitions, or a leaf partition.
type Part struct {
	ID  string // it changes if the part is rewritten, truncated, or detached and attached again; see AttachmentOf
	OID uint32
	Storage

	IsDefault bool // it or a partition above it is a default partition, so its bounds depend on the other partitions

	// ChangedBy is the last transaction that has truncated, rewritten or otherwise altered it.
	ChangedBy pgoutput.Xid

	HasIndexOrToast bool

	// isNextToItsIndex says that the number of its file is followed by that of one of its indexes, or of its table for large values.
	// Only TRUNCATE and SET TABLESPACE number files so. A rewrite creates a table first, whose types take the next two numbers.
	isNextToItsIndex bool

	// CreatedBy is the transaction that created it, if it has been a partition of the table since that one ended. Otherwise it is 0.
	CreatedBy pgoutput.Xid

	// IsRewritten says that it was created as a partition, and may have got another file in a later transaction.
	IsRewritten bool

	From    string // what a query selects from: the part, or the partitioned table if the role may read only that
	FromOID uint32
	Filter  string // the condition for the published rows

	FilterUses []string // columns
}

// HasFirstFile reports whether the part was never rewritten or truncated. Postgres names the first file after the OID.
func (p Part) HasFirstFile() bool { return p.File == p.OID }

// AttachmentOf returns the portion of a Part.ID that a rewrite or a TRUNCATE does not change.
func AttachmentOf(id string) string {
	attachment, _, _ := strings.Cut(id, "-")
	return attachment
}

// attribute is a row of pg_attribute.
type attribute struct {
	Table      uint32
	Number     int
	Name       string
	Type       uint32
	Modifier   int32
	Dimensions int
	IsDropped  bool
	Width      string // its length and alignment in a stored row, which stay after it is dropped
	IsFilled   bool   // it was added with a default, which the older rows have without a rewrite
	Generated  string // s: stored; v: virtual
	Expression string // a digest of that of a virtual column
	IsReadable bool
	AlteredBy  pgoutput.Xid

	isPublished bool
	definition  string // of the enums and composite types in its type

	// The same in two parts; see types.contentsOf.
	labels    []string
	structure string
}

func (a *attribute) hasMoney() bool { return strings.Contains(a.structure, moneyMark) }

// HasMoney reports whether a published column has values of the type money.
func (t *Table) HasMoney() bool {
	return slices.ContainsFunc(t.attributes, func(a attribute) bool { return a.isPublished && a.hasMoney() })
}

// shape returns what decides the values of a column in stored rows.
func (a *attribute) shape() []any {
	return []any{a.Number, a.Name, a.Type, a.Modifier, a.Dimensions, a.definition}
}

// ColumnCount returns how many columns the table ever had. Postgres does not reuse their numbers.
func (t *Table) ColumnCount() int { return len(t.attributes) }

// Shape returns a digest of all that decides the values of rows, given that the table had so many columns when they were read.
// It stays the same if later columns are null in those rows. So Shape(n) equals an earlier Shape(n) if these rows are still right.
func (t *Table) Shape(columns int) string {
	// A promoted standby may lack transactions, and a key that was dropped and added again may not have been unique in between.
	facts := []any{t.timeline, t.keyIndexes}
	for i, a := range t.attributes {
		switch isNew := i >= columns; {
		case isNew && (a.IsDropped || a.IsFilled && a.isPublished):
			facts = append(facts, a.Number)
		case !isNew && a.isPublished:
			facts = append(facts, a.shape()...)
		}
	}
	return digest(facts...)
}

// KeyDigest changes with the columns of the key and their types.
func (t *Table) KeyDigest() string {
	var facts []any
	for _, a := range t.attributes {
		if !a.isPublished || !slices.Contains(t.Key, a.Name) {
			continue
		}
		if len(t.Key) == 1 { // the key is the bare value
			facts = append(facts, a.Number, a.Type, a.Modifier)
		} else {
			facts = append(facts, a.Name, a.Type, a.Modifier)
		}
		if a.hasMoney() {
			facts = append(facts, a.structure)
		}
	}
	return digest(facts...)
}

// IsPartitioned reports whether the table has a partition.
func (t *Table) IsPartitioned() bool {
	return slices.ContainsFunc(t.Parts, func(p Part) bool { return p.OID != t.OID })
}

// MayHaveBeenUnlogged reports whether Postgres allows SET UNLOGGED for a part. It refuses that only for a table that a publication names.
func (t *Table) MayHaveBeenUnlogged() bool { return t.HasOpenPublication || t.IsPartitioned() }

// HidesPartTruncates reports whether the stream has the TRUNCATE of the table at most, and never that of a single partition.
func (t *Table) HidesPartTruncates() bool { return t.IsViaRoot && t.IsPartitioned() }

// SendsTruncates reports whether the stream has each TRUNCATE of each part. With IsViaRoot, any table may have been a partition for a while.
func (t *Table) SendsTruncates() bool {
	return t.publishesTruncates && !t.IsViaRoot
}

// KeepsDeletedRows reports whether the publication leaves out deletes, so that a topic has rows that the table no longer has.
func (t *Table) KeepsDeletedRows() bool { return slices.Contains(t.Unpublished, "delete") }

// SendsOnlyInserts reports whether the publication leaves out updates too, so that a topic has its rows as they were inserted.
func (t *Table) SendsOnlyInserts() bool {
	return t.KeepsDeletedRows() && slices.Contains(t.Unpublished, "update")
}

// HasPart reports whether an OID is that of the table or of one of its parts.
func (t *Table) HasPart(oid uint32) bool {
	return oid == t.OID || slices.ContainsFunc(t.Parts, func(p Part) bool { return p.OID == oid })
}

// HasFilter reports whether the publication leaves some rows out.
func (t *Table) HasFilter() bool {
	return slices.ContainsFunc(t.Parts, func(p Part) bool { return p.Filter != "true" })
}

// Filter returns the condition for the published rows of From.
func (t *Table) Filter() string {
	if !t.HasFilter() {
		return "true"
	}
	var conditions []string
	for _, p := range t.Parts {
		conditions = append(conditions, fmt.Sprintf("tableoid = %d and (%s)", p.OID, p.Filter))
	}
	return "(" + strings.Join(conditions, " or ") + ")"
}

// KeyNumbers returns the numbers of the columns of the key.
func (t *Table) KeyNumbers() (numbers []int) {
	for _, name := range t.Key {
		numbers = append(numbers, t.NumberOf(name))
	}
	slices.Sort(numbers)
	return numbers
}

func digest(facts ...any) string {
	return fmt.Sprintf("%.8x", sha256.Sum256(fmt.Appendf(nil, "%#v", facts)))
}
