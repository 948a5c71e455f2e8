package publish

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2"
	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A store that is restored from a backup, or copied, continues the topic in another way. Both histories have
// the same id, version numbers and older segments, but delete different rows of those segments. So a table
// records the commit that it was published from, and a run first finds out how that relates to its topic:
//
//	continued   The commit is an ancestor. Within one history a deleted row never comes back, so the
//	            files only need more deleted rows.
//	diverged    The table has rows that this history never had, and may be their only copy, or another
//	            store may still publish to it. The run refuses, unless it is told to rebuild the table.
//	unproven    The topic has forgotten that version, or the table is of an earlier release and has only segments of
//	            that version. The run compares the deleted rows of each file with those of its segment.

// ErrOtherHistory says that the table was published from a state that the topic never had: its store was
// restored from a backup, or a copy of the store writes to the same table. It is an ErrOtherTable.
var ErrOtherHistory = exit.With(exit.Failed, otherHistory{},
	"the table was not changed, and may have rows that this store lacks. If another copy of the store publishes to it, give this one a table of its own. Otherwise run `compact repair TOPIC`, which gives it the rows of this store")

type otherHistory struct{}

func (otherHistory) Error() string {
	return "the table is of another history of this topic, as after its store was restored or copied"
}

func (otherHistory) Unwrap() error { return ErrOtherTable }

// Basis is the version of a topic that a table was published from.
type Basis struct {
	Version int64
	Commit  int64 // digest of the version's commit id; 0: not known
	IsStale bool  // another program has changed files since, and may have brought back those of any older version
}

// digestOf returns a positive number that identifies a commit.
func digestOf(c manifest.CommitID) int64 {
	sum := sha256.Sum256([]byte(c))
	return int64(binary.BigEndian.Uint64(sum[:])>>1 | 1)
}

// lineage is how the basis of a table relates to a version of its topic.
type lineage int

const (
	unproven lineage = iota
	continued
	diverged
)

// lineageOf compares the basis of a table with m, which was the latest version after the table was read.
func lineageOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, s *Snapshot) (lineage, error) {
	o := s.Basis
	if manifest.Version(o.Version) > m.Version {
		hasNext, err := t.HasNext(ctx, m.Version)
		if hasNext {
			err = fmt.Errorf("%w: version %d is not listed", manifest.ErrBehind, m.Version+1)
		}
		return diverged, err
	}
	if o.Commit == 0 {
		return lineageOfFiles(ctx, t, s)
	}
	switch commit, err := t.AncestorCommit(ctx, m, manifest.Version(o.Version)); {
	case err != nil || commit == "":
		return unproven, err
	case digestOf(commit) != o.Commit:
		return diverged, nil
	case o.IsStale:
		return unproven, nil
	}
	return continued, nil
}

// lineageOfFiles is for a table that names a version but no commit. It has diverged if it has the file of a segment
// that this version of the topic lacks. A log entry that is cut can name its version and lack its removals, so a partial
// log proves nothing.
func lineageOfFiles(ctx context.Context, t *manifest.Topic, s *Snapshot) (lineage, error) {
	if s.Basis.Version <= 0 || s.Basis.IsStale || s.IsPartial {
		return unproven, nil
	}
	basis, err := t.At(ctx, manifest.Version(s.Basis.Version))
	for _, f := range s.Files {
		segment, isKnown := SegmentOf(f.Path), true
		if err == nil && segment != "" {
			isKnown, err = basis.HasObject(ctx, segment)
		}
		if err == nil && !isKnown {
			// A collection can delete the lists of an expired version, which then seems to lack its segments.
			if _, err = t.At(ctx, basis.Version); err == nil {
				return diverged, nil
			}
		}
	}
	if errors.Is(err, manifest.ErrVersionNotFound) || errors.Is(err, manifest.ErrMissing) {
		err = nil
	}
	return unproven, err
}

// checkHistory returns ErrOtherHistory if the table is of another history, and the run may not take it over.
func (r *run) checkHistory(ctx context.Context) (err error) {
	r.lineage, err = lineageOf(ctx, r.topic, r.m, r.snapshot)
	if err != nil || r.lineage != diverged {
		return err
	}
	// Copies of a store each have their own folders, but they share a catalog.
	isOwnFolder := r.options.Replace && r.options.Place.Catalog == ""
	if !isOwnFolder && !r.options.Rebuild {
		return fmt.Errorf("%w: it has a version %d that this store does not have", ErrOtherHistory, r.snapshot.Basis.Version)
	}
	r.result.HadOtherHistory, r.mustCommit = true, true
	return nil
}

// dropUntrusted takes away from the pairs the files that are damaged, and those that hide rows which their
// segments show, so that these files are written again.
func (r *run) dropUntrusted(ctx context.Context, pairs []*pair) error {
	if err := r.dropDamaged(ctx, pairs); err != nil {
		return err
	}
	isWrong := make([]bool, len(pairs))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxRequests)
	for i, p := range pairs {
		if p.file == nil || r.lineage == continued && !p.file.lacksRows {
			continue
		}
		g.Go(func() error {
			missing, err := r.missing(ctx, p.segment, p.file)
			if err != nil {
				return err
			}
			if p.file.lacksRows {
				p.file.Rows = p.segment.Info.Counts.Rows() - int64(missing.GetCardinality())
				p.file.lacksRows = false
			}
			if r.lineage != continued {
				isWrong[i], err = r.hidesLiveRows(ctx, p, missing)
			}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for i, p := range pairs {
		if isWrong[i] {
			p.file, r.result.HadOtherHistory = nil, true
		}
	}
	return nil
}

// hidesLiveRows reports whether the file of a pair lacks or deletes a row that the table must have. missing are
// the rows of the segment that are not in the file.
func (r *run) hidesLiveRows(ctx context.Context, p *pair, missing *roaring.Bitmap) (bool, error) {
	if p.file.Deleted > 0 {
		has, err := readVector(ctx, r.objects, p.file.Vector)
		if err != nil {
			return false, err
		}
		want, err := r.deleted(ctx, p.segment, p.file)
		if err != nil {
			return false, err
		}
		if has.AndNot(want); !has.IsEmpty() {
			return true, nil
		}
	}
	if missing.IsEmpty() {
		return false, nil
	}
	deleted, err := r.topic.Deletions(ctx, p.segment)
	if err != nil {
		return false, err
	}
	absent := roaring.AndNot(missing, deleted)
	if r.m.IsEventTable() {
		return !absent.IsEmpty(), nil
	}
	// No file has tombstones, so all live ones are among these rows. Any other must be a message without a key.
	if int64(absent.GetCardinality()) == p.segment.LiveTombstones {
		return false, nil
	}
	from, err := r.topic.OpenSegment(ctx, p.segment)
	if err != nil {
		return false, err
	}
	for m, err := range from.Gather(ctx, absent) {
		if err != nil || m.Key != nil && m.Kind != segments.KindTombstone {
			return err == nil, err
		}
	}
	return false, nil
}
