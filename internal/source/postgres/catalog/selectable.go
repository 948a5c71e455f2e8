package catalog

import (
	"context"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// ReadSelectable is Read for queries in place of a publication. The catalog has all tables and views of the database, with all
// their columns.
func ReadSelectable(ctx context.Context, c *server.Conn, log server.Log) (*Catalog, error) {
	rows, err := server.Select[publication](ctx, c, "select oid::int8 as database from pg_database where datname = current_database()")
	if err != nil {
		return nil, err
	}
	r := newReader(c, fmt.Sprint(log.Timeline))
	r.readsAll = true
	r.publication = publication{Database: rows[0].Database, HasAll: true, HasTruncate: true} // the count of the rows shows a TRUNCATE
	return r.read(ctx, c, "{r,p,v,m,f}", func(root *relation, leaves []*relation, definitions pgtype.Definitions) *Table {
		return r.selectableTable(root, leaves, definitions, log.IsStandby)
	})
}

func (r *reader) selectableTable(root *relation, leaves []*relation, definitions pgtype.Definitions, isStandby bool) *Table {
	t := r.table(root, leaves, definitions)
	t.IsView = root.Kind != "r" && root.Kind != "p"
	t.Key = t.chooseKey(root, nil) // a comparison needs no old keys
	t.Refusal = refusalOf(root, nil)
	for _, leaf := range leaves {
		if isStandby && !leaf.IsLogged {
			t.IsUnlogged = leaf == root
			t.Refusal = fmt.Sprintf("%s is unlogged, so a standby cannot read it", leaf.SQLName)
		}
		isReadAlone := leaf.IsReadable && !leaf.HidesRows
		t.IsComputed = t.IsComputed || leaf.Kind == "v" || leaf.Kind == "f" || leaf.IsDistributed
		if t.IsComputed || !leaf.IsHeap || !(isReadAlone || (root.ShowsRowIDs && root.ShowsXmin)) {
			t.LacksRowIDs = true
		}
	}
	if t.LacksRowIDs {
		t.readAsOne()
	}
	return t
}

// readAsOne makes one query read all rows of the table, without their ids.
func (t *Table) readAsOne() {
	t.LacksRowIDs = true
	t.Parts = []Part{{ID: digest(t.OID), OID: t.OID, From: t.From, FromOID: t.OID, Filter: "true"}}
}

// With returns the table as some options make it. A key, whose columns are sorted, takes the place of its own; it may be nil.
// The role need not be allowed to read the dropped columns.
func (t *Table) With(key, drop []string) *Table {
	with := *t
	if len(t.deniedColumns) < len(t.Columns) && ContainsAll(drop, t.deniedColumns) {
		with.Grant = ""
	}
	lacking := slices.IndexFunc(key, func(name string) bool { return !t.publishes(name) })
	switch {
	case t.Refusal != "", key != nil && slices.Equal(key, t.Key):
	case key == nil && t.IsView:
		with.Refusal = fmt.Sprintf("%s is a view or a foreign table, so it has no primary key; name the columns that identify a row with the option key", t.SQLName)
	case lacking >= 0:
		with.Refusal = fmt.Sprintf("%s has no column %q for the option key", t.SQLName, key[lacking])
	case key != nil:
		with.Key, with.HasGivenKey = key, true
	}
	return &with
}
