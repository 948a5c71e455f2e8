package source

import (
	"context"
	"encoding/json/jsontext"
	"errors"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Splitter is a Source whose backlog the tasks of a backfill can import at the same time.
type Splitter interface {
	// Divide returns the backlog of an import as splits for a number of tasks, and decides all that concerns more than one split. It may
	// commit state, but no messages. It returns a UsageError if the backlog cannot be divided.
	Divide(ctx context.Context, to *Import, tasks int) (Division, error)

	// ImportSplit adds the records of a split, and leaves the cursors that an ordinary import would have after it. So the next cycle can
	// continue behind any split. The error is ErrSplitChanged if the source is no longer as Divide has found it. The notes are
	// for the Join of a Joiner, and may be nil. They have no keys, values or secrets.
	ImportSplit(ctx context.Context, to *Import, s Split) (notes jsontext.Value, _ error)
}

// Joiner is a Splitter whose splits leave notes.
type Joiner interface{ BeginJoin() Join }

// Join does for a sequence of splits what an ordinary import does between its inputs, and after the last one.
type Join interface {
	// Add takes the notes of the next split. If that cannot follow the earlier ones, it changes nothing, and cut is the reason.
	Add(notes jsontext.Value) (cut string, _ error)

	// Finish commits state. The topic has the messages of the splits, but may lack their cursors.
	Finish(ctx context.Context, to *Import) error
}

// Division is a backlog in splits.
type Division struct {
	Splits []Split // in the order of their records

	Rows  int64 // of all splits, about; 0: unknown
	Reads int64 // requests that all splits make to a bucket, about

	// MaxTasks is how many imports the source can serve at the same time, or 0 for any number.
	MaxTasks int
}

// Split is a part of a backlog that one process imports without the records before it.
type Split struct {
	Bytes   int64          `json:"bytes"`   // in the source, about
	Ledgers int64          `json:"ledgers"` // that its import opens at most
	What    jsontext.Value `json:"what"`    // in a form that only its source reads; it has no secrets

	// BeginsInput says that its records are no part of the same input as those of the split before it. Each input has its own limit
	// of rejects.
	BeginsInput bool `json:"begins_input,omitempty"`

	// Continues names the cursor of a file whose earlier lines are in the split before this one; see cursor.JoinPieces.
	Continues string `json:"continues,omitempty"`
	HeadLines int64  `json:"head_lines,omitempty"`
}

// ErrSplitChanged says that a split cannot be imported as it was planned. An ordinary import can go on from there.
var ErrSplitChanged = errors.New("the source does not fit a plan")

// BadInPiece says that a later piece of a file has a record that cannot be added. Its place counts the lines of the piece.
type BadInPiece struct {
	File  string `json:"file"`
	Place string `json:"place"`
	Fault string `json:"fault"`
}

// InWholeFile returns the message for a piece that so many more lines precede.
func (b *BadInPiece) InWholeFile(shift int64) string {
	return b.File + ": " + record.PlaceAfter(b.Place, shift) + ": " + b.Fault
}

// Error counts the lines of the piece. Its caller names the piece.
func (b *BadInPiece) Error() string { return b.Place + ": " + b.Fault }

// Unwrap leaves the decision to the ordinary import, because the rows before the piece may explain the record.
func (b *BadInPiece) Unwrap() error { return appender.ErrNeedsEarlier }

// SplitBytes bounds the size of a split, and so the work that a killed task loses.
const SplitBytes = 256 << 20

// SplitCount returns how many splits of equal size give each task the same share of a backlog. With 0 tasks, each split gets one.
func SplitCount(bytes int64, tasks int) int {
	least := max(1, int((bytes+SplitBytes-1)/SplitBytes))
	if tasks == 0 {
		return least
	}
	return (least + tasks - 1) / tasks * tasks
}

func (m *Match) splitter() (Splitter, error) {
	splitter, ok := m.Source.(Splitter)
	if !ok {
		return nil, Usagef("only files and database tables can be backfilled")
	}
	return splitter, nil
}

// Divide is Splitter.Divide for the latest version of a topic. It also returns the last entry of that version.
func (m *Match) Divide(ctx context.Context, env Env, t *manifest.Topic, tasks int) (d Division, after segments.Position, _ error) {
	splitter, err := m.splitter()
	if err != nil {
		return d, after, err
	}
	to, err := NewJob(m.Options, env).begin(ctx, t)
	if err == nil {
		err = to.bind(ctx, m)
	}
	if err != nil {
		return d, after, err
	}
	after = to.Latest.Last
	d, err = splitter.Divide(ctx, to, tasks)
	return d, after, err
}

// SplitResult is what the import of a split has added.
type SplitResult struct {
	Result
	Notes jsontext.Value

	// HasTimedRows says that rows must not replace others with a newer event time, which the import could not check.
	HasTimedRows bool
}

// ImportSplit imports a split into a staged topic. It calls skip once the import has read the version that the backfill continues, so that
// skip can append a placeholder for the splits before this one.
func (m *Match) ImportSplit(ctx context.Context, env Env, staged *manifest.Topic, s Split, skip func() error) (r SplitResult, err error) {
	splitter, err := m.splitter()
	if err != nil {
		return r, err
	}
	r.Result, err = NewJob(m.Options, env).importInto(ctx, staged, func(to *Import) (err error) {
		to.order.IsDeferred = true
		defer func() { r.HasTimedRows = to.order.HasDeferred() }()
		if err := to.bind(ctx, m); err != nil {
			return err
		}
		if err := skip(); err != nil {
			return err
		}
		r.Notes, err = splitter.ImportSplit(ctx, to, s)
		return err
	})
	return r, err
}

// FinishJoin calls join.Finish within an import into a staged topic.
func (m *Match) FinishJoin(ctx context.Context, env Env, staged *manifest.Topic, join Join) error {
	_, err := NewJob(m.Options, env).importInto(ctx, staged, func(to *Import) error { return join.Finish(ctx, to) })
	return err
}

// KeepRejects adds some rejects of a topic to the place that the options name.
func (m *Match) KeepRejects(ctx context.Context, env Env, t *manifest.Topic, list []segments.Message) error {
	j := NewJob(m.Options, env)
	return (&rejects{of: t, env: &j.Env, name: j.Rejects, folder: j.folder}).keep(ctx, list)
}
