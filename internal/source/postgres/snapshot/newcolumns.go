package snapshot

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The most common repair follows a new column with a default. No compacted row has that column, so a row of the table that has a value
// in it differs, whatever else it has. Only the few rows behind the horizon need a comparison, and their digests fit into memory. So that
// repair takes one scan and no sort. A sum of the digests of the keys on each side shows whether the topic has rows that the table lacks.

// recentRow is the last message of a key behind the horizon.
type recentRow struct {
	values            segments.Digest
	isDelete, isExact bool
}

// keySum is a checksum of a set of keys.
type keySum reconcile.Identity

func (s *keySum) add(key segments.Digest) {
	id := reconcile.IdentityOf(key)
	s[0], s[1] = s[0]+id[0], s[1]+id[1]
}

// newColumnRepair is such a repair.
type newColumnRepair struct {
	*Copier
	digester
	migrated      []Field
	recent        map[segments.Digest]recentRow
	stored, found keySum
}

// copyNewColumns adds the differing rows of the whole table for as long as it can tell them in this way, and advances the cursor.
func (r *Copier) copyNewColumns(ctx context.Context) error {
	job := &r.Cursor.Copy
	n := newColumnRepair{Copier: r, digester: r.newDigester(r.Layout), recent: make(map[segments.Digest]recentRow)}
	n.migrated = slices.DeleteFunc(slices.Clone(r.Layout.Fields), func(f Field) bool { return !slices.Contains(job.Migrated, f.Name) })
	// These have to know whether the topic has a row at all, or how it differs.
	needsMore := r.audit.kept != nil || r.Start.ErasedIn != 0 || r.keepsFirst() || slices.Contains(r.Table.Unpublished, "update")
	if len(n.migrated) == 0 || needsMore || r.Decoder != nil {
		return nil
	}
	err := n.readTopic(ctx)
	left, ids := r.RegionLeft(), job.Parts
	for i := 0; i < len(left.Parts) && err == nil; i++ {
		c := r.newPartCopy(left.Parts[i].OID, ids[i:], 0)
		err = c.copy(ctx, left.Parts[i], n.differs)
	}
	switch err {
	case errEnough:
		r.Scans.Release() // the connection has ended with the scan
		return nil
	case nil:
		job.Parts, job.Row = nil, 0
		job.Sweeps = job.Sweeps && n.stored != n.found
	}
	return err
}

// readTopic returns errEnough if a compacted row has a migrated column, or if too many rows are not compacted.
func (n *newColumnRepair) readTopic(ctx context.Context) error {
	if err := n.Run.CommitSoFar(ctx); err != nil {
		return err
	}
	reader, err := readerlib.Open(ctx, n.Run.Topic(), database.StoredView(true))
	if err != nil {
		return err
	}
	if err := n.readRecent(ctx, reader, reader.Snapshot()); err != nil {
		return err
	}
	isMigrated := func(name string) bool { return slices.Contains(n.Cursor.Copy.Migrated, name) }
	wanted := segments.Projection{Keys: true, Member: isMigrated, TakesLeaves: func([]segments.Leaves) bool { return true }}
	for block, err := range reader.Project(ctx, reader.Bounds(), &wanted) {
		if err == nil {
			err = n.addCompacted(block)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (n *newColumnRepair) readRecent(ctx context.Context, reader *readerlib.Reader, version *manifest.Manifest) error {
	const rowBytes = 64
	if err := reader.Seek(ctx, readerlib.After(version.Horizon.EndOfEntry())); err != nil {
		return err
	}
	for m, err := range reader.Messages(ctx) {
		if err != nil {
			return err
		}
		if int64(len(n.recent))*rowBytes > reconcile.SorterBytes(n.To.Env.MaxMemory) {
			return errEnough
		}
		if m.Key != nil {
			n.recent[n.sum(m.Key)] = recentRow{n.ofStored(m.Value), !fold.HasValue(&m), m.Exactness == segments.Exact}
		}
	}
	for key, row := range n.recent {
		if !row.isDelete {
			n.stored.add(key)
		}
	}
	return nil
}

func (n *newColumnRepair) addCompacted(block readerlib.Projected) error {
	hasColumn := slices.ContainsFunc(block.Leaves, func(l segments.Leaves) bool { return slices.Contains(n.Cursor.Copy.Migrated, l.Member) })
	for _, i := range block.Rows {
		if block.Headers.Key(i) == nil || block.Headers.Kind(i) == segments.KindTombstone {
			continue
		}
		key := n.sum(block.Headers.Key(i))
		if _, isRecent := n.recent[key]; isRecent {
			continue
		}
		value, err := block.Value(i, &n.room)
		if err != nil {
			return err
		}
		if hasColumn || value != nil && slices.ContainsFunc(n.migrated, func(f Field) bool { return bytes.Contains(value, f.member[len(","):]) }) {
			return errEnough
		}
		n.stored.add(key)
	}
	return nil
}

// differs reports whether the topic lacks a row as it is. It returns errEnough for one that needs the general comparison.
func (n *newColumnRepair) differs(row *scannedRow) (bool, error) {
	text, err := row.key()
	if err != nil {
		return false, err
	}
	key := n.sum(text)
	n.found.add(key)
	if stored, isRecent := n.recent[key]; isRecent {
		value, err := row.value()
		return stored.isDelete || !stored.isExact || stored.values != n.ofTable(value), err
	}
	for i := range n.migrated {
		if has, err := row.has(n.migrated[i].At); has || err != nil {
			return true, err
		}
	}
	return false, errEnough
}
