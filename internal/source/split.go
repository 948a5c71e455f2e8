package source

import (
	"context"
	"encoding/json/jsontext"
	"errors"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Splitter is a Source whose backlog the tasks of a backfill can import at the same time.
type Splitter interface {
	// OpenSplits compares the source with the topic of an import, and changes nothing. It returns a UsageError if the backlog cannot be split.
	OpenSplits(ctx context.Context, to *Import) (Splits, error)
}

// Splits is the backlog of a Splitter.
type Splits interface {
	// Divide returns the splits for a number of tasks, in the order of their records. It may commit state, but no messages.
	Divide(ctx context.Context, to *Import, tasks int) ([]Split, error)

	// Import adds the records of a split, and leaves the cursors that an ordinary import would have after it. So the next cycle can
	// continue behind any split. The error is ErrSplitChanged if the source is no longer as Divide has found it.
	Import(ctx context.Context, to *Import, s Split) error
}

// Split is a part of a backlog that one process imports without the records before it.
type Split struct {
	Bytes   int64          `json:"bytes"`   // in the source, about
	Ledgers int64          `json:"ledgers"` // that its import opens at most
	What    jsontext.Value `json:"what"`    // in a form that only its source reads; it has no secrets

	// Continues names the cursor of a file whose earlier lines are in the split before this one; see cursor.JoinPieces.
	Continues string `json:"continues,omitempty"`
	HeadLines int64  `json:"head_lines,omitempty"`
}

// ErrSplitChanged says that a split cannot be imported as it was planned. An ordinary import can go on from there.
var ErrSplitChanged = errors.New("the source does not fit a plan")

// splitBytes bounds the size of a split, and so the work that a killed task loses.
const splitBytes = 256 << 20

// SplitCount returns how many splits of equal size give each task the same share of a backlog. With 0 tasks, each split gets one.
func SplitCount(bytes int64, tasks int) int {
	least := max(1, int((bytes+splitBytes-1)/splitBytes))
	if tasks == 0 {
		return least
	}
	return (least + tasks - 1) / tasks * tasks
}

// OpenSplits is Splitter.OpenSplits for the latest version of a topic.
func (m *Match) OpenSplits(ctx context.Context, env Env, t *manifest.Topic) (Splits, *Import, error) {
	splitter, ok := m.Source.(Splitter)
	if !ok {
		return nil, nil, Usagef("only files and tables of Postgres can be backfilled")
	}
	to, err := NewJob(m.Options, env).begin(ctx, t)
	if err == nil {
		err = to.bind(ctx, m)
	}
	if err != nil {
		return nil, nil, err
	}
	splits, err := splitter.OpenSplits(ctx, to)
	return splits, to, err
}

// SplitResult is what the import of a split has added.
type SplitResult struct {
	Result
	// HasTimedRows says that rows must not replace others with a newer event time, which the import could not check.
	HasTimedRows bool
}

// ImportSplit imports a split into a staged topic. It calls skip once the import has read the version that the backfill continues, so that
// skip can append a placeholder for the splits before this one.
func (m *Match) ImportSplit(ctx context.Context, env Env, staged *manifest.Topic, splits Splits, s Split, skip func() error) (r SplitResult, err error) {
	r.Result, err = NewJob(m.Options, env).importInto(ctx, staged, func(to *Import) error {
		to.order.IsDeferred = true
		defer func() { r.HasTimedRows = to.order.HasDeferred() }()
		if err := to.bind(ctx, m); err != nil {
			return err
		}
		if err := skip(); err != nil {
			return err
		}
		return splits.Import(ctx, to, s)
	})
	return r, err
}
