package logical

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A TRUNCATE becomes a delete of each row that it has removed. Which rows those are is found in one of three ways:
//
//	the whole table, or all its partitions    all rows of the topic
//	some partitions                           the rows whose keys are within their bounds; see KeyTest
//	the stream lacks it, or neither works     a repair deletes the rows that are gone, and a key that was inserted again is deleted first

// truncates is what a lane has seen of TRUNCATE.
type truncates struct {
	hasTruncate   bool
	truncated     map[uint32]bool // the OIDs of the partitions that one has named
	truncatesSome bool            // one has named only some of the partitions

	lastTruncates map[uint32]*lastTruncate // by the OID of each table or partition that one has named
}

// lastTruncate is the last TRUNCATE of a table or a partition, with the changes of it that follow in the same transaction.
type lastTruncate struct {
	by               pgoutput.Xid
	changes, inserts int64
}

// note takes the OIDs that a TRUNCATE names.
func (t *truncates) note(l *lane, oids []uint32, by pgoutput.Xid) {
	if !t.hasTruncate {
		t.hasTruncate = true
		t.truncated, t.lastTruncates = make(map[uint32]bool), make(map[uint32]*lastTruncate)
	}
	namesTable := slices.Contains(oids, l.table.OID)
	for _, oid := range oids {
		t.lastTruncates[oid] = &lastTruncate{by: by}
		if !namesTable && (l.table.HasPart(oid) || slices.Contains(l.taken, oid)) {
			t.truncated[oid] = true
		}
	}
	t.truncatesSome = t.truncatesSome || (!namesTable && !coversParts(oids, l.table))
}

func (t *truncates) noteChange(m *pgoutput.Message, by pgoutput.Xid) {
	last := t.lastTruncates[m.Table]
	if last == nil || last.by != by {
		return
	}
	last.changes++
	if m.Kind == pgoutput.Insert {
		last.inserts++
	}
}

func coversParts(oids []uint32, t *catalog.Table) bool {
	return !slices.ContainsFunc(t.Parts, func(part catalog.Part) bool { return !slices.Contains(oids, part.OID) })
}

// canApplyTruncates reports whether it is known which rows each TRUNCATE of partitions has removed. The catalog has the bounds of today,
// so a partition that has joined in the meantime may have had others, and a default partition at any time.
func (s *state) canApplyTruncates(t *catalog.Table) bool {
	c := s.Cursor
	if len(s.truncated) == 0 || c.Copy.IsActive || c.PartsFrom > s.Position() || (s.truncatesSome && !s.canTestKeys) {
		return false
	}
	joined := joinedParts(c.Table.Parts, t)
	hasSameParts := len(joined) == 0 && len(c.Table.Parts) == len(t.Parts) && len(c.FormerParts) == 0
	for oid := range s.truncated {
		isIt := func(part catalog.Part) bool { return part.OID == oid }
		i := slices.IndexFunc(t.Parts, isIt)
		if i < 0 || slices.ContainsFunc(joined, isIt) || (t.Parts[i].IsDefault && s.truncatesSome) {
			return false
		}
	}
	return s.truncatesSome || hasSameParts
}

// truncatesParts reports whether a change is a TRUNCATE that names partitions, and not the table.
func (r *importer) truncatesParts(c *change) bool {
	return c.Kind == pgoutput.Truncate && !slices.Contains(c.Tables, r.Definition.OID)
}

// truncateParts deletes the rows of the partitions among some OIDs, unless the plan leaves that to a repair.
func (r *importer) truncateParts(ctx context.Context, oids []uint32) error {
	if !r.plan.appliesTruncates {
		return nil
	}
	if !r.lane.truncatesSome {
		return r.Truncate(ctx)
	}
	r.Scans.Release() // an import never holds two connections, since others may be waiting for them
	return r.DeleteStored(ctx, func(keys [][]byte) (inside [][]byte, _ error) {
		err := r.feed.query(ctx, func(conn *server.Conn) error {
			indexes, err := r.evidence.keys.Inside(ctx, conn, oids, keys)
			for _, i := range indexes {
				inside = append(inside, keys[i])
			}
			return err
		})
		isTransient := ctx.Err() != nil || errors.Is(err, failure.ErrUnreachable) || errors.Is(err, failure.ErrBlocked)
		if err == nil || isTransient {
			return inside, err
		}
		repair(&r.Cursor) // as for a key that another program has added, and that is not of the key's type
		r.DoubtLog(database.ForEachChange, "the rows of a truncated partition could not be told, so the log may lack their deletes")
		return nil, nil
	})
}

// reinserts yields the indexes of the changes that insert a key which the topic has at that point, in order. The zero value has none.
type reinserts struct {
	sorter *spill.Sorter
	read   spill.Reader
	next   spill.Record
	err    error // of reading next
}

func (re *reinserts) close() {
	if re.sorter != nil {
		re.sorter.Close()
	}
}

// mayLackTruncates reports whether rows were removed by a TRUNCATE that the import cannot apply.
func (r *importer) mayLackTruncates() bool {
	if r.Definition.Key == nil || r.Definition.KeepsDeletedRows() || r.plan.appliesTruncates {
		return false
	}
	if r.lane.hasTruncate && r.Definition.HidesPartTruncates() {
		return true // that of the whole table also hides that a partition has had a new file before
	}
	return len(r.lane.truncated) > 0 || slices.Contains(slices.Collect(maps.Values(r.Cursor.Copy.PartStates)), manifest.PartTruncated)
}

// What a change does to a key.
const (
	keyRemoved byte = iota
	keyUpdated
	keyInserted
)

// findReinserts replays the changes of each key against the topic. Postgres inserts only a key that its table lacks, so such an insert
// proves a delete that the stream does not have.
func (r *importer) findReinserts(ctx context.Context) (*reinserts, error) {
	found := new(reinserts)
	if !r.mayLackTruncates() || !r.lane.hasChangesFrom(r.plan.Next.Position) {
		return found, nil
	}
	steps := r.NewSorter() // by key, and then by index
	defer steps.Close()
	var truncatedAt []uint64 // indexes at which the whole table was
	hasher := r.Run.Topic().Hasher()
	err := r.eachChange(ctx, func(c *change) error {
		if c.Kind == pgoutput.Truncate {
			if !r.truncatesParts(c) {
				truncatedAt = append(truncatedAt, c.index)
			}
			return nil
		}
		oldKey, newKey := c.keys()
		note := func(key []byte, step byte) error {
			id := reconcile.IdentityOf(hasher.Digest(key))
			return steps.Add(spill.Key{id[0], id[1], c.index}, []byte{step})
		}
		if oldKey != nil {
			if err := note(oldKey, keyRemoved); err != nil {
				return err
			}
		}
		switch {
		case newKey == nil:
			return nil
		case c.Kind == pgoutput.Insert || oldKey != nil:
			return note(newKey, keyInserted)
		}
		return note(newKey, keyUpdated)
	})
	if err != nil {
		return found, err
	}
	found.sorter = r.NewSorter()
	if err = r.replayKeys(ctx, steps, truncatedAt, found.sorter); err == nil {
		found.read, err = found.sorter.Sorted(ctx)
	}
	if err != nil {
		found.close()
		return new(reinserts), err
	}
	found.err = found.read(&found.next)
	return found, nil
}

// keys returns the key that a change removes, and the one that it writes. Either can be nil.
func (c *change) keys() (oldKey, newKey []byte) {
	l := c.layout
	if len(l.Key) == 0 {
		return nil, nil
	}
	if len(c.Old) > 0 && l.HasKey(c.Old) {
		oldKey = l.AppendKey([]byte{}, c.Old)
	}
	if len(c.New) > 0 && l.HasKey(c.New) {
		newKey = l.AppendKey([]byte{}, c.New)
	}
	if newKey != nil && bytes.Equal(oldKey, newKey) {
		oldKey = nil
	}
	return oldKey, newKey
}

// replayKeys adds to found the index of each step that inserts a key which has a row.
func (r *importer) replayKeys(ctx context.Context, steps *spill.Sorter, truncatedAt []uint64, found *spill.Sorter) error {
	stored, err := r.ReadStored(ctx, database.Stored{})
	if err != nil {
		return err
	}
	defer stored.Close()
	read, err := steps.Sorted(ctx)
	if err != nil {
		return err
	}
	var step spill.Record
	var key reconcile.Identity
	var hasRow bool
	var truncates int // before the last step of the key
	row, err := stored.Next()
	for isFirst := true; err == nil; isFirst = false {
		if err = read(&step); err != nil {
			break
		}
		if id := reconcile.Identity(step.Key[:2]); isFirst || id != key {
			for err == nil && row != nil && slices.Compare(row.ID[:], id[:]) < 0 {
				row, err = stored.Next()
			}
			key, truncates = id, 0
			hasRow = row != nil && row.ID == id
		}
		index := step.Key[2]
		if before, _ := slices.BinarySearch(truncatedAt, index); before > truncates {
			hasRow, truncates = false, before
		}
		if err == nil && hasRow && step.Data[0] == keyInserted {
			err = found.Add(spill.Key{index}, nil)
		}
		hasRow = step.Data[0] != keyRemoved
	}
	if err == io.EOF {
		return nil
	}
	return err
}

// isBefore reports whether the next of them has a lower index, or cannot be read.
func (re *reinserts) isBefore(index uint64) bool {
	if re.read == nil || re.err == io.EOF {
		return false
	}
	return re.err != nil || re.next.Key[0] < index
}

// deleteIfReinserted adds the delete that must have come before a change, if that is one of reinserts.
func (r *importer) deleteIfReinserted(ctx context.Context, c *change, re *reinserts) error {
	if re.read == nil || re.err == io.EOF {
		return nil
	}
	if re.err != nil || re.next.Key[0] != c.index {
		return re.err
	}
	re.err = re.read(&re.next)
	_, key := c.keys()
	r.checkFilled(key, nil)
	return r.DeleteRow(ctx, key)
}
