package publish

import (
	"context"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// isAuditedWrong reports whether an audit has found that the table differs from its topic. Then no file of it can be trusted.
func (r *run) isAuditedWrong() bool { return r.m.AuditOf(r.options.Place).WrongIn > 0 }

// recordRepair notes that the run has written all files of such a table.
func (r *run) recordRepair(ctx context.Context) error {
	if !r.isAuditedWrong() {
		return nil
	}
	_, err := r.topic.Commit(ctx, manifest.Change{Edit: manifest.SetAudit{Table: r.options.Place, Change: func(a *manifest.Audit, _ *manifest.Manifest) {
		if a.WrongIn <= r.m.Version {
			a.WrongIn = 0
		}
	}}})
	if isReadOnly(err) {
		return nil
	}
	return err
}

// Locate returns the key of the file in the folder of its table, and the rows that its deletion vector has. If these cannot be told,
// the error is ErrUnsupported or ErrDamaged, or that of the store.
func (f *File) Locate(ctx context.Context, objects objstore.Store) (key string, deleted *roaring64.Bitmap, err error) {
	switch {
	case objstore.CheckKey(f.object()) != nil:
		return "", nil, fmt.Errorf("%w: the file is outside the folder of the table", ErrUnsupported)
	case f.IsAltered && f.Vector.Bytes == 0:
		return "", nil, fmt.Errorf("%w: another program has deleted rows without a deletion vector", ErrUnsupported)
	case f.Vector.Bytes == 0 && f.Deleted == 0:
		return f.object(), roaring64.New(), nil
	}
	deleted, err = readVector(ctx, objects, f.Vector)
	if err == nil && int64(deleted.GetCardinality()) != f.Deleted {
		err = fmt.Errorf("%w: its deletion vector has %d rows, and the log says %d", ErrDamaged, deleted.GetCardinality(), f.Deleted)
	}
	return f.object(), deleted, err
}
