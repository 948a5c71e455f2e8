package snapshot

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// isErased reports whether the row with r.key in a part, which the topic lacks, is one that was erased. It is a new one if the database had
// deleted the key. Otherwise it is the same, unless the log has missed a delete and an insert.
func (r *Copier) isErased(ctx context.Context, part uint32) (bool, error) {
	wasErased, hasEnded, err := r.Erasure(ctx, r.Key)
	if !wasErased {
		return false, err
	}
	if hasEnded {
		if r.isNewPartition(part) {
			r.To.Doubts.Raise(manifest.DoubtUnerased, "a row of an erased key came with a new partition; it is the erased row if that partition was only detached")
		}
		return false, nil
	}
	if r.HasGap || r.Start.HasDoubt(manifest.DoubtLogGap) {
		r.DoubtErasedRows()
	}
	return true, nil
}

// isNewPartition reports whether the table lacked a part at the last commit. Detaching it has looked like deleting its rows.
func (r *Copier) isNewPartition(part uint32) bool {
	return r.Start.Postgres != nil && r.Table.IsPartitioned() && !slices.Contains(r.Start.Postgres.Table.PartOIDs, part)
}

// FindErasedAndGone ends the erasures whose keys the table lacks, and reports whether there are any. A sweep cannot find these, because the
// topic lacks them too. It scans the keys only while the database may still have an erased row.
func (r *Copier) FindErasedAndGone(ctx context.Context) (bool, error) {
	if r.Table.Key == nil {
		return false, nil
	}
	open, err := r.OpenErasures(ctx)
	if len(open) == 0 {
		return false, err
	}
	hasher := r.Run.Topic().Hasher()
	err = r.eachRow(ctx, r.Scans, Region{Parts: r.Table.Parts}, r.keyLayout(), func(key []byte, _ *scannedRow) error {
		delete(open, hasher.Digest(key))
		return nil
	})
	if err != nil {
		return false, err
	}
	r.EndErasures(open)
	return len(open) > 0, nil
}
