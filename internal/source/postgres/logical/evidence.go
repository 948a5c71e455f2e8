package logical

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
)

// evidence is what the stream and a few queries have shown of a table whose parts have changed. It spares a comparison where the catalog
// alone cannot. A query that fails or has to wait proves nothing, and the table is compared.
type evidence struct {
	// streamed has the OIDs of the parts that are new or have a new file, and all of whose rows the stream brings.
	streamed map[uint32]bool

	// keys is for the partitions of which the stream has a TRUNCATE. It is nil if it is not needed, or not to be had.
	keys *snapshot.KeyTest
}

// unexplainedParts returns the new partitions that may be empty, and the parts whose new file only a TRUNCATE in the stream can explain.
func (t *table) unexplainedParts() (created, rewritten []catalog.Part) {
	s, d := t.Loaded, t.Definition
	record := s.Record(d.OID)
	if !t.isReadable() || record == nil || s.Cursor.Copy.IsActive || t.Current.IsRemembered {
		return nil, nil
	}
	was := tables.CarryOver(&s, &t.Current)
	m := catalog.Migration{Was: record, Now: d}
	joined := joinedParts(was.Parts, d)
	for _, part := range d.Parts {
		_, isExplained := slices.BinarySearch(was.Parts, part.ID)
		hasJoined := slices.ContainsFunc(joined, func(p catalog.Part) bool { return p.OID == part.OID })
		switch {
		case isExplained:
		case hasJoined && part.CreatedBy != 0 && part.HasFirstFile() && !d.HasLateRouting:
			created = append(created, part)
		case !hasJoined && (m.LooksTruncated(part) || !part.HasIndexOrToast):
			rewritten = append(rewritten, part)
		}
	}
	return created, rewritten
}

// expectEvidence assumes the best before the stream is read, so that the cycle takes no snapshot that it may not need.
func (t *table) expectEvidence() {
	t.evidence = evidence{streamed: make(map[uint32]bool)}
	created, rewritten := t.unexplainedParts()
	for _, part := range slices.Concat(created, rewritten) {
		t.evidence.streamed[part.OID] = true
	}
}

// gatherEvidence follows the stream. It returns only the error of the context.
func (f *feed) gatherEvidence(ctx context.Context) error {
	for _, t := range f.members {
		t.evidence = evidence{streamed: make(map[uint32]bool)}
		created, rewritten := t.unexplainedParts()
		for _, part := range created {
			_, hasChanges := t.lane.writes.firstChange[part.OID]
			if !hasChanges && !f.isCut && !t.lane.truncated[part.OID] {
				t.evidence.streamed[part.OID] = f.proves(ctx, fmt.Sprintf("select where pg_relation_size(%d) = 0", part.OID))
			}
		}
		isCounted := make(map[uint32]bool)
		for _, part := range rewritten {
			t.evidence.streamed[part.OID] = t.wasTruncatedLast(ctx, part, isCounted)
		}
		if t.lane.truncatesSome && snapshot.HasScalarKey(t.Definition) && !t.Current.IsRemembered {
			t.evidence.keys = t.testOfTruncated(ctx)
		}
	}
	return ctx.Err()
}

// wasTruncatedLast reports whether a TRUNCATE in the stream is the last thing that has happened to the file of a part, and whether no DDL
// has replaced values before it. isCounted has the answers of countsRight so far.
func (t *table) wasTruncatedLast(ctx context.Context, part catalog.Part, isCounted map[uint32]bool) bool {
	d := t.Definition
	m := catalog.Migration{Was: t.lane.record, Now: d}
	sender, from := part.OID, part.From
	if d.IsViaRoot {
		sender, from = d.OID, d.From
	}
	last := t.lane.lastTruncates[sender]
	if last == nil {
		return false
	}
	keepsBytes, looksTruncated := m.KeepsBytesOf(part), m.LooksTruncated(part)
	if looksTruncated && keepsBytes && d.SendsTruncates() {
		return last.by == part.ChangedBy || t.hasOnlyNulls(ctx, part, m.NewColumns())
	}
	if last.by != part.ChangedBy || (m.HasAlteredColumns() && !keepsBytes) {
		return false
	}
	// Only the transaction of the TRUNCATE is left. It can have gone on to truncate a partition, which leaves no trace, or to rewrite
	// the table, which the number of the file would show.
	if looksTruncated && !d.HidesPartTruncates() {
		return true
	}
	if !looksTruncated && m.HasNewColumns() {
		return false
	}
	if _, isKnown := isCounted[sender]; !isKnown {
		isCounted[sender] = t.countsRight(ctx, from, last)
	}
	return isCounted[sender]
}

// hasOnlyNulls reports whether no row of a part has a value in some columns. A copy to a new file would hide that they have a default.
func (t *table) hasOnlyNulls(ctx context.Context, part catalog.Part, columns []string) bool {
	for i, name := range columns {
		columns[i] = server.Quote(name)
	}
	query := fmt.Sprintf("select where not exists (select from %s where num_nonnulls(%s) > 0)", part.From, strings.Join(columns, ", "))
	return len(columns) == 0 || t.feed.proves(ctx, query)
}

// countsRight reports whether a table has as many rows of the transaction of a TRUNCATE as the stream has inserts of it.
func (t *table) countsRight(ctx context.Context, from string, last *lastTruncate) bool {
	query := fmt.Sprintf("select from %s where xmin = '%d' having count(*) = %d", from, last.by, last.inserts)
	return last.inserts == last.changes && t.feed.proves(ctx, query)
}

// testOfTruncated returns the test for the truncated partitions, or nil if it does not work, or if their bounds may no longer be
// those that they had in the catalog.
func (t *table) testOfTruncated(ctx context.Context) (test *snapshot.KeyTest) {
	f, parts := t.feed, slices.Sorted(maps.Keys(t.lane.truncated))
	err := f.query(ctx, func(conn *server.Conn) (err error) {
		if test, err = snapshot.ReadKeyTest(ctx, conn, t.Definition, parts); err == nil {
			_, err = test.Inside(ctx, conn, parts, nil)
		}
		return err
	})
	if err != nil {
		return nil
	}
	var now *catalog.Catalog
	err = f.query(ctx, func(conn *server.Conn) (err error) {
		now, err = catalog.Read(ctx, conn, f.Publication, f.Identity.Timeline)
		return err
	})
	if err != nil || now.WithOID(t.Definition.OID) == nil {
		return nil
	}
	after := tables.FingerprintOf(now.WithOID(t.Definition.OID))
	if !haveSameAttachments(after.Parts, t.Current.Parts) || !slices.Equal(after.ColumnShapes, t.Current.ColumnShapes) {
		return nil
	}
	return test
}

// haveSameAttachments compares two sorted lists of the IDs of parts, apart from their files.
func haveSameAttachments(a, b []string) bool {
	return slices.EqualFunc(a, b, func(x, y string) bool { return catalog.AttachmentOf(x) == catalog.AttachmentOf(y) })
}

// proves reports whether a query returns a row.
func (f *feed) proves(ctx context.Context, sql string) bool {
	var rows []struct{}
	err := f.query(ctx, func(conn *server.Conn) (err error) {
		rows, err = server.Select[struct{}](ctx, conn, sql)
		return err
	})
	return err == nil && len(rows) > 0
}

// query calls use with a connection that reads the current state, and waits only briefly for a migration that is running.
func (f *feed) query(ctx context.Context, use func(*server.Conn) error) error {
	conn, err := f.Connections.Enter(ctx, f.Conn, nil)
	if err != nil {
		return err
	}
	defer f.Connections.Leave(conn)
	if err := conn.Exec(ctx, "set local lock_timeout = '1s'"); err != nil {
		return err
	}
	return use(conn)
}
