package postgres

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
)

// evidence is what the stream and a few queries have shown of a table whose parts have changed. It spares a comparison where the catalog
// alone cannot. A query that fails or has to wait proves nothing, and the table is compared.
type evidence struct {
	// streamed has the OIDs of the parts that are new or have a new file, and all of whose rows the stream brings.
	streamed map[uint32]bool

	// keys is for the partitions of which the stream has a TRUNCATE. It is nil if it is not needed, or not to be had.
	keys *keyTest
}

// unexplainedParts returns the new partitions that may be empty, and the parts whose new file may be that of a TRUNCATE of the whole table.
func (t *table) unexplainedParts() (created, truncated []catalog.Part) {
	s, d := t.loaded, t.definition
	if !t.isReadable() || !t.hasCursorOfTable() || s.cursor.Copy.IsActive || t.isDropped() {
		return nil, nil
	}
	was := carryOver(&s, &t.current)
	joined := joinedParts(was.Parts, d)
	for _, part := range joined {
		if part.CreatedBy != 0 && part.HasFirstFile() && !d.HasLateRouting {
			created = append(created, part)
		}
	}
	isUnexplained := func(part catalog.Part) bool {
		_, isThere := slices.BinarySearch(was.Parts, part.ID)
		return !isThere && part.ChangedBy == d.Parts[0].ChangedBy
	}
	isOfOneTransaction := !slices.ContainsFunc(d.Parts, func(part catalog.Part) bool { return !isUnexplained(part) })
	if len(joined) == 0 && d.IsViaRoot && isOfOneTransaction {
		truncated = d.Parts
	}
	return created, truncated
}

// expectEvidence assumes the best before the stream is read, so that the cycle takes no snapshot that it may not need.
func (t *table) expectEvidence() {
	t.evidence = evidence{streamed: make(map[uint32]bool)}
	created, truncated := t.unexplainedParts()
	for _, part := range slices.Concat(created, truncated) {
		t.evidence.streamed[part.OID] = true
	}
}

// gatherEvidence follows the stream. It returns only the error of the context.
func (f *feed) gatherEvidence(ctx context.Context) error {
	for _, t := range f.members {
		t.evidence = evidence{streamed: make(map[uint32]bool)}
		created, truncated := t.unexplainedParts()
		for _, part := range created {
			_, hasChanges := t.lane.writes.firstChange[part.OID]
			if !hasChanges && !f.isCut && !t.lane.truncated[part.OID] {
				t.evidence.streamed[part.OID] = f.proves(ctx, fmt.Sprintf("select where pg_relation_size(%d) = 0", part.OID))
			}
		}
		if len(truncated) > 0 && t.wasTruncatedLast(ctx) {
			for _, part := range truncated {
				t.evidence.streamed[part.OID] = true
			}
		}
		if t.lane.truncatesSome && t.definition.Key != nil && !t.isDropped() {
			t.evidence.keys = t.testOfTruncated(ctx)
		}
	}
	return ctx.Err()
}

// wasTruncatedLast reports whether the last TRUNCATE in the stream is the last thing that has happened to the files of the table.
// Postgres does not send the TRUNCATE of a single partition, and leaves no trace of one that follows in the same transaction.
// So the rows of that transaction are counted.
func (t *table) wasTruncatedLast(ctx context.Context) bool {
	last, d := t.lane.lastTruncate, t.definition
	m := catalog.Migration{Was: t.lane.record, Now: d}
	if last.by == 0 || last.by != d.Parts[0].ChangedBy || m.Was == nil {
		return false
	}
	if slices.ContainsFunc(d.Parts, func(part catalog.Part) bool { return !m.KeepsRows(part) }) {
		return false
	}
	if last.changes == 0 || !d.IsPartitioned() {
		return true
	}
	return last.inserts == last.changes &&
		t.feed.proves(ctx, fmt.Sprintf("select from %s where xmin = '%d' having count(*) = %d", d.From, last.by, last.inserts))
}

// testOfTruncated returns the test for the truncated partitions, or nil if it does not work, or if their bounds may no longer be
// those that they had in the catalog.
func (t *table) testOfTruncated(ctx context.Context) (test *keyTest) {
	f, parts := t.feed, slices.Sorted(maps.Keys(t.lane.truncated))
	err := f.query(ctx, func(conn *server.Conn) (err error) {
		if test, err = readKeyTest(ctx, conn, t.definition, parts); err == nil {
			_, err = test.inside(ctx, conn, parts, nil)
		}
		return err
	})
	if err != nil {
		return nil
	}
	var now *catalog.Catalog
	err = f.query(ctx, func(conn *server.Conn) (err error) {
		now, err = catalog.Read(ctx, conn, f.publication, f.identity.Timeline)
		return err
	})
	if err != nil || now.WithOID(t.definition.OID) == nil {
		return nil
	}
	after := fingerprintOf(now.WithOID(t.definition.OID))
	if !haveSameAttachments(after.Parts, t.current.Parts) || !slices.Equal(after.ColumnShapes, t.current.ColumnShapes) {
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
	conn, err := f.copiers.enter(ctx, f.conn, nil)
	if err != nil {
		return err
	}
	defer f.copiers.leave(conn)
	if err := conn.Exec(ctx, "set local lock_timeout = '1s'"); err != nil {
		return err
	}
	return use(conn)
}
