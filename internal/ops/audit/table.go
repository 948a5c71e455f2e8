package audit

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows/parquetrows"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// table is the version of a table that is audited.
type table struct {
	place    jobs.TablePlace
	options  publish.Options
	snapshot *publish.Snapshot
	progress func(bytes int64)

	basis   *manifest.Manifest // the version of the topic whose compacted rows it should have
	schema  columns.Schema
	columns *arrow.Schema // as the format has them in its files
}

// errStale says that the table is too far behind its topic for a comparison. A publish has to come first.
var errStale = fmt.Errorf("%w: the table is behind its topic", manifest.ErrConflict)

// openTable returns the newest version of the table, and one of the topic that is not older.
func (r *run) openTable(ctx context.Context) (_ *table, latest *manifest.Manifest, err error) {
	t, j := new(table), r.Job
	t.place, t.options, err = j.Jobs.OpenTable(ctx, j.Topic, j.publishOptions())
	if errors.Is(err, publish.ErrInconsistent) {
		return nil, nil, errStale
	} else if err != nil {
		return nil, nil, err
	}
	log := t.options.Log
	if log == nil {
		log = publish.NewDeltaLog(t.place.Objects)
	}
	t.snapshot, err = log.Latest(ctx)
	if err != nil {
		return nil, nil, err
	}
	if latest, err = j.Topic.Latest(ctx); err != nil {
		return nil, nil, err
	}
	switch s := t.snapshot; {
	case s.Version < 0:
		return nil, nil, fmt.Errorf("%w at %s", ErrNoTable, t.place.Address)
	case s.Topic != string(j.Topic.ID()):
		return nil, nil, publish.ErrOtherTable
	case manifest.Version(s.Basis.Version) > latest.Version:
		return nil, nil, publish.ErrOtherHistory
	}
	version := manifest.Version(t.snapshot.Basis.Version)
	if p := r.published; p.State == publish.StateAlreadyPublished && p.TableVersion == t.snapshot.Version {
		version = max(version, p.Version) // that publish has left no trace in the table
	}
	t.basis, err = basisOf(ctx, j.Topic, version, latest)
	if err != nil {
		return nil, nil, err
	}
	if _, isConsistent := t.basis.HorizonPoint(); !isConsistent || latest.ErasedIn > t.basis.Version {
		return nil, nil, errStale
	}
	return t, latest, t.setColumns(ctx)
}

// basisOf returns the version from which a table was published. If that was collected, it returns the next one that is left, because a
// publish that finds nothing new leaves no trace in the table.
func basisOf(ctx context.Context, t *manifest.Topic, v manifest.Version, latest *manifest.Manifest) (*manifest.Manifest, error) {
	m, err := t.At(ctx, v)
	if !errors.Is(err, manifest.ErrVersionNotFound) {
		return m, err
	}
	return t.At(ctx, min(max(v+1, latest.ExpiredBefore), latest.Version))
}

func (t *table) setColumns(ctx context.Context) error {
	known, err := t.basis.TableColumns(ctx)
	if err != nil {
		return err
	}
	published, err := columns.Decode(t.snapshot.Schema)
	if err != nil {
		return err
	}
	t.schema = known.WithColumnsOf(&published)
	t.columns = t.schema.Arrow()
	if t.snapshot.Number != nil {
		t.columns = t.snapshot.Number(t.columns)
	}
	return nil
}

// bytes returns the size of the files.
func (t *table) bytes() (n int64) {
	for _, f := range t.snapshot.Files {
		n += f.Size
	}
	return n
}

// files is the side that has the rows of the table.
func (t *table) files(ctx context.Context, use func(file) error) error {
	if d, isDelta := t.snapshot.Own.(*delta.State); isDelta && !d.HasColumns(t.columns) {
		if err := use(file{name: "the schema", err: fmt.Errorf("%w: it does not have the columns that were published", publish.ErrDamaged)}); err != nil {
			return err
		}
	}
	room := make([]byte, min(downloadBytes, t.bytes()))
	for _, f := range t.snapshot.Files {
		if err := t.useFile(ctx, f, room, use); err != nil {
			return err
		}
	}
	return nil
}

// downloadBytes is the size of a request. Larger files go to a temporary file, so that their columns can be read side by side.
const downloadBytes = 8 << 20

func (t *table) useFile(ctx context.Context, f *publish.File, room []byte, use func(file) error) error {
	key, deleted, err := f.Locate(ctx, t.place.Objects)
	local := file{name: f.Path, data: bytes.NewReader(room), size: f.Size, deleted: deleted}
	var copied *spill.File
	if err == nil && f.Size > downloadBytes {
		if copied, err = spill.NewFile(); err != nil {
			return err
		}
		defer copied.Close()
		local.data = copied
	}
	for at := int64(0); err == nil && at < f.Size; at += downloadBytes {
		part := room[:min(downloadBytes, f.Size-at)]
		err = t.place.Objects.ReadAt(ctx, key, part, at)
		if err == nil && copied != nil {
			_, err = copied.Write(part)
		}
		t.progress(int64(len(part)))
	}
	if err != nil && !isDamage(err) {
		return err
	}
	local.err = err
	return use(local)
}

// isDamage reports whether a read has failed because of its object, and not because of the store.
func isDamage(err error) bool {
	causes := []error{objstore.ErrNotFound, objstore.ErrRange, publish.ErrDamaged, publish.ErrUnsupported, parquetrows.ErrFile}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}
