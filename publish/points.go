package publish

import (
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// KeySourcePosition is the key under which a version of a table has Result.SourcePosition: in the commitInfo of
// Delta Lake, and in the summary of a snapshot of Iceberg. A table property would change the metadata with each commit.
const KeySourcePosition = "ledgerfold.source-position"

// ErrInconsistent says that a purge or a rebuild has to wait, because the compacted rows are no state that the source
// of the topic ever had (see manifest.Point). Nothing was changed. It succeeds once the topic is compacted to a point.
var ErrInconsistent = exit.New(exit.Retryable, "the topic is not compacted to a consistent state of its source",
	"the table was not changed, because it would show half of a transaction. Let `compact sync` catch up; then run the same command again")

// Waiting returns the result for a version whose horizon is at no consistent point, as it is without a table.
func Waiting(m *manifest.Manifest) Result {
	r := Result{
		Topic: m.Name, State: StateAwaitingCompaction, Version: m.Version, Horizon: m.Horizon, Last: m.Last,
		TableVersion: -1, LogVersion: -1,
	}
	if m.AwaitsSnapshot() {
		r.State = StateAwaitingSnapshot
	}
	return r
}

// wait ends a run whose horizon is at no point, and leaves the table as it is. The table cannot be purged or repaired
// either: the segments of its files may be gone, and the present ones have half of a transaction.
func (r *run) wait() error {
	s := r.snapshot
	isOwn := s.Topic == string(r.topic.ID())
	if !isOwn && !r.isWithoutOwner() && (s.Topic == "" || !r.options.Replace) {
		return ErrOtherTable
	}
	mustWrite := r.isPurgeAsked || r.options.Rebuild
	switch {
	case mustWrite && !r.m.AwaitsSnapshot():
		return fmt.Errorf("%w: the compaction has stopped at %s, and has to continue first", ErrInconsistent, r.m.Horizon)
	case mustWrite && s.Version >= 0:
		return fmt.Errorf("%w: its first snapshot has to be completed first", ErrInconsistent)
	}
	r.result = Waiting(r.m)
	r.result.TableVersion = s.Version
	r.result.LogVersion = s.LogVersion
	if isOwn {
		for _, f := range s.Files {
			r.result.Rows += f.LiveRows()
		}
	}
	return nil
}
