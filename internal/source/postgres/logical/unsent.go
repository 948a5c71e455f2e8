package logical

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An update does not send the large (TOAST) columns that it leaves unchanged. The appender takes them from the topic's row.
//
// During a copy the topic may lack that row, or have an outdated one, and the update may have moved it to where the copy has been.
// The values then come from the snapshot. That gives the right table, but the snapshot is of the end of the window. If a later change
// of the window has replaced such a value, the log has a row that never existed.
//
// DDL can replace values too, without a change in the stream: ALTER ... USING, or another column that takes the name. The catalog
// shows that DDL has run on a column, but neither what it did nor when. So both the topic and the snapshot are trusted only if no
// DDL has run on the column, or on the key by which the row is found, or if that DDL can have done neither of the two. Otherwise the
// log is in doubt, and the snapshot is the better guess, because it is right for an update after the DDL. Any DDL that can replace
// values also starts a copy.

const alteredReason = "an update did not send its large columns, and they or the key were altered at about that time, so it may have got earlier or later values"

// unalteredColumns returns manifest.PostgresCopy.Unaltered for the cursor that follows another one.
func unalteredColumns(cursor *manifest.Postgres, was tables.Carried, table tables.Fingerprint) (names []string) {
	for _, c := range table.Definition.Columns {
		wasUnaltered := !cursor.Copy.IsActive || slices.Contains(cursor.Copy.Unaltered, c.Name)
		staysUnaltered := slices.Contains(was.ColumnVersions, c.Version) || slices.Contains(was.Intact, c.Name)
		if wasUnaltered && staysUnaltered {
			names = append(names, c.Name)
		}
	}
	if was.Key != table.Key || !catalog.ContainsAll(names, table.Definition.Key) {
		return nil
	}
	return names
}

// checkKey notices a change that is stored under another key than the table has, as when the replica identity has moved to other
// columns and back. Only the changes in between show that.
func (r *importer) checkKey(c *change) {
	if c.Kind == pgoutput.Truncate || c.layout.HasTableKey {
		return
	}
	if len(c.layout.Key) == 0 && !r.plan.Rekeys {
		r.DoubtLog(database.ForAllUses, "the key of the table could not be found in some changes during a migration, so they have generated keys")
	}
	r.To.NoteEarlierKeys()
	r.Cursor.Copy.Unaltered = nil
	r.hasOtherKeys = true
	if len(r.filled) > 0 {
		r.doubtFilled() // checkFilled cannot tell which row the change belongs to
	}
}

// omissionOf tells the appender which columns it must take from the row before an update. It returns nil if the change has them all.
func (r *importer) omissionOf(ctx context.Context, c *change, oldKey []byte) (*format.Omission, error) {
	unsent := c.layout.Unsent(c.New)
	if len(unsent) == 0 {
		return nil, nil
	}
	columns := slices.Sorted(slices.Values(snapshot.NamesOf(unsent)))
	isAltered := r.Cursor.Copy.IsActive && !catalog.ContainsAll(r.Cursor.Copy.Unaltered, columns) && !r.precedesWiderKey(c, columns)
	if isAltered {
		r.DoubtLog(database.ForEachChange, alteredReason)
		if oldKey != nil {
			r.DoubtLog(database.ForFirstValues, alteredReason)
		}
	}
	// Under fold=first, no repair could add the large values if the topic lacked the row after all.
	prefersSnapshot := isAltered || !r.plan.hasRowsOf(c.Table) || r.State.KeepsFirst
	if r.Cursor.Copy.IsActive && prefersSnapshot && c.layout.Fits && r.feed.Snapshot != nil && !r.Current.IsRemembered {
		isFound, err := r.fillFromSnapshot(ctx, c, unsent)
		if isFound {
			r.noteFilled(columns)
		}
		if isFound && oldKey != nil {
			r.DoubtLog(database.ForFirstValues, filledReason) // the row stays for good
		}
		if isFound || err != nil {
			return nil, err
		}
	}
	return &format.Omission{Columns: columns, Order: c.layout.Names(), IsInsert: oldKey != nil, OldKey: oldKey}, nil
}

// precedesWiderKey reports whether a change still has the type that the key had before it was widened, as from integer to bigint, and
// whether no DDL has run on some columns. The topic then has the row before the change, whatever the rewrite has done later.
func (r *importer) precedesWiderKey(c *change, columns []string) bool {
	m := catalog.Migration{Was: r.State.Record(r.Definition.OID), Now: r.Definition}
	hadAllRows := m.Was != nil && !r.State.Cursor.Copy.IsActive && r.plan.Gap == ""
	if !hadAllRows || r.hasOtherKeys || !c.layout.IsKeyUnique || !m.KeepsKeySpelling() {
		return false
	}
	hasFormerType := func(f snapshot.Field) bool { return m.IsFormerType(f.Name, f.TypeOID) }
	isAltered := func(name string) bool { return !m.IsUntouched(name) || r.lane.misnamed[name] }
	return slices.ContainsFunc(c.layout.Key, hasFormerType) && !slices.ContainsFunc(columns, isAltered)
}

// fillFromSnapshot reports whether the snapshot has the row, whose key is r.key.
func (r *importer) fillFromSnapshot(ctx context.Context, c *change, unsent []snapshot.Field) (bool, error) {
	isFound, err := r.Scans.Fill(ctx, c.New, c.layout.Key, unsent)
	if err != nil {
		return false, err
	}
	return isFound, r.Decode(ctx, unsent, c.New)
}

// maxFilled bounds the memory of importer.filled, in keys.
const maxFilled = 100_000

// noteFilled remembers the columns that r.key has got from the snapshot.
func (r *importer) noteFilled(columns []string) {
	switch {
	case len(r.filled) == maxFilled:
		r.doubtFilled()
	case r.filled == nil:
		r.filled = map[string][]string{string(r.Key): columns}
	default:
		r.filled[string(r.Key)] = columns
	}
}

// checkFilled raises a doubt if a change of a key replaces a value that an earlier change has got from the snapshot. unsent are the
// columns that the change leaves as they are.
func (r *importer) checkFilled(key []byte, unsent []snapshot.Field) {
	for _, column := range r.filled[string(key)] {
		if !slices.ContainsFunc(unsent, func(f snapshot.Field) bool { return f.Name == column }) {
			r.doubtFilled()
		}
	}
}

const filledReason = "an update during a copy of the table did not send its large columns, and may have got their later values"

func (r *importer) doubtFilled() { r.DoubtLog(database.ForEachChange, filledReason) }
