package publish

import (
	"context"
	"fmt"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// PropertyErased has the last erasure of the topic, by its version, after which the log had no stale bounds.
const PropertyErased = "ledgerfold.erased"

// checkErasure turns the run into a purge if an erasure has deleted files of the table and left their bounds,
// as one of release 0.2.0 does. It returns the erasure that needs no further check, or 0.
func (r *run) checkErasure(ctx context.Context) (checked int64, err error) {
	if r.m.ErasedIn == 0 || r.options.Purge || r.snapshot.HasStaleBounds == nil {
		return 0, nil
	}
	if r.options.Purge, err = r.snapshot.HasStaleBounds(ctx, int64(r.m.ErasedIn)); r.options.Purge {
		return 0, err // the purge may be killed
	}
	return int64(r.m.ErasedIn), err
}

// errErased makes a run begin again, because it has read rows that an erasure has removed since.
var errErased = fmt.Errorf("%w: keys were erased from the topic meanwhile", ErrConflict)

// announcement tells erasures that Run may write rows which they have removed, so that they wait for it (see
// manifest.Publishing). A run that an erasure overtakes purges the table before it withdraws the announcement. If
// it is killed, the announcement stays, and the upkeep of sync purges the table.
type announcement struct {
	topic *manifest.Topic
	made  *manifest.Publishing // nil: none is in the store

	hasBegun   bool        // also if the store of the topic is read-only
	needsPurge bool        // erased rows may be in the folder of the table
	isInDoubt  atomic.Bool // a write has failed, and may still take effect
}

// begin announces a run that reads no version before m. After a failure it repeats the same announcement, which may be
// in the store already.
func (a *announcement) begin(ctx context.Context, m *manifest.Manifest) error {
	if a.hasBegun {
		return nil
	}
	if a.made == nil {
		a.made = &manifest.Publishing{Job: a.topic.NewJobID(m), Version: m.Version}
	}
	err := a.topic.BeginPublishing(ctx, *a.made)
	if isReadOnly(err) {
		a.made, err = nil, nil
	}
	a.hasBegun = err == nil
	return err
}

// noteWrite notes the outcome of a write to the table.
func (a *announcement) noteWrite(err error) {
	if err != nil && !objstore.IsOutcome(err) {
		a.isInDoubt.Store(true)
	}
}

// end withdraws the announcement, unless erased rows can still turn up. A collection deletes one that stays.
func (a *announcement) end(ctx context.Context) {
	if a.made != nil && !a.needsPurge && !a.isInDoubt.Load() {
		ctx, cancel := cleanupContext(ctx)
		defer cancel()
		_ = a.topic.EndPublishing(staged.With(ctx), *a.made)
	}
}

// beforeWrite must succeed before rows or their bounds are written. It is safe for concurrent use.
// Later callers wait on a channel, because the wait of a sync.Once would stop the clock of testing/synctest.
func (r *run) beforeWrite(ctx context.Context) error {
	if r.isAnnouncing.Swap(true) {
		<-r.announced
		return r.announceErr
	}
	defer close(r.announced)
	if !r.announcement.hasBegun {
		r.announceErr = r.announce(ctx)
	}
	r.hasWritten = r.announceErr == nil
	return r.announceErr
}

// announce announces a run that has read the topic already.
func (r *run) announce(ctx context.Context) error {
	if err := r.announcement.begin(ctx, r.m); err != nil {
		return err
	}
	m, err := r.topic.Latest(ctx)
	if err == nil && m.ErasedIn > r.m.Version {
		return errErased
	}
	return err
}

// isErasedSince reports whether an erasure has overtaken a run that has ended with runErr, so that what
// the run has written may have erased rows.
func (r *run) isErasedSince(ctx context.Context, runErr error) (bool, error) {
	if !r.hasWritten || ctx.Err() != nil {
		return false, nil
	}
	// An erasure purges each Delta table that it finds. If the commit of this run counts, that purge comes later.
	isDelta := r.snapshot.needsCheckpoint != nil
	if isDelta && runErr == nil && !r.isWithoutOwner() && !r.hasMaintained {
		return false, nil
	}
	m, err := r.topic.Latest(ctx)
	return err == nil && m.ErasedIn > r.m.Version, err
}
