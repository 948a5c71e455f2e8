package appender

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrNeedsOwnCommit says that an input cannot be part of a Batch: it has positions or offsets, or needs a commit
// before its end.
var ErrNeedsOwnCommit = errors.New("the input cannot share a commit")

// Batch adds several small inputs in one commit. Rows cannot be taken out of a segment, so after an input has failed
// halfway, the batch must be Reset or dropped.
type Batch struct {
	// Closing is as in Options, for the commit. It may be nil.
	Closing func(ctx context.Context, r Result) []manifest.Source

	appender *Appender
	cursors  batchCursors
}

// NewBatch begins an empty batch behind the latest version of a topic. Each input may replace the stage while the batch has no rows.
func NewBatch(ctx context.Context, t *manifest.Topic, stage Stage) (*Batch, error) {
	base, err := t.Recent(ctx)
	if err == nil {
		err = base.CheckWritable()
	}
	if err != nil {
		return nil, err
	}
	b := &Batch{appender: newAppender(t, base)}
	b.appender.stage = stage
	b.Reset(ctx)
	return b, nil
}

// Reset forgets all inputs.
func (b *Batch) Reset(ctx context.Context) {
	b.cursors = batchCursors{}
	b.appender.setInput(&b.cursors, Options{Unit: record.Messages})
	_ = b.appender.rebase(ctx, b.appender.base) // only a cursor can fail
}

// Room returns how many more bytes of rows the segment takes.
func (b *Batch) Room() int64 { return b.appender.SegmentBytes() - b.appender.segment.writer.Bytes() }

// IsHalfFull reports whether the rows fill half a segment, whose size depends on the options of the last input.
func (b *Batch) IsHalfFull() bool { return b.Room() <= b.appender.segment.writer.Bytes() }

// Last returns the last entry that the inputs have taken, also one that has failed.
func (b *Batch) Last() segments.Position { return b.appender.tail.last }

// EndLedger makes the next input begin a ledger, as it would in a run of its own.
func (b *Batch) EndLedger() {
	b.appender.tail.ledger = segments.Null[int64]{}
	b.cursors.refusesRebase = true // it would put all rows into one ledger
}

// Add reads an input into the segment. The result is what the commit will add of it; it has no Version yet.
// The errors are those of Run, and ErrNeedsOwnCommit.
func (b *Batch) Add(ctx context.Context, in Reader, o Options) (Result, error) {
	a := b.appender
	a.setInput(in, o)
	a.input.isBatched = true
	if a.segment.writer.Rows() == 0 && len(a.segment.stale) == 0 {
		a.beginSegment(nil) // with the name of the program
	}
	after, messages, gaps := a.tail.last, a.segment.messages, a.segment.gaps
	if err := in.Load(ctx, a); err != nil {
		return a.result(), err
	}
	if err := a.read(ctx); err != nil {
		return a.result(), err
	}
	a.reportProgress()
	in.Mark()
	b.cursors.all = append(b.cursors.all, in)
	r := a.result()
	if a.tail.last == after {
		return r, nil
	}
	r.First, r.Last, r.Lines = after.NextEntry(), a.tail.last, a.input.line
	if r.Last.Ledger != after.Ledger {
		r.First = segments.At(r.Last.Ledger, 0)
	}
	r.Messages, r.Gaps = a.segment.messages-messages, a.segment.gaps-gaps
	return r, a.remember(ctx)
}

// Commit commits the batch. After a conflict it adds the rows again, which only works for inputs that share
// a ledger and have no cursors. For others the error is then manifest.ErrConflict, and nothing was added. The result is that of all inputs together.
func (b *Batch) Commit(ctx context.Context) (Result, error) {
	a := b.appender
	o := a.input.Options
	a.setInput(&b.cursors, Options{Unit: record.Messages, Writer: o.Writer, Closing: b.Closing, Events: Events{Committed: o.Events.Committed}})
	a.input.line = a.segment.messages
	err := a.commitLast(ctx)
	return a.result(), a.topic.Diagnose(ctx, err)
}

// batchCursors is the Reader of a batch whose inputs have all been read.
type batchCursors struct {
	NoCursor
	all           []Cursor
	refusesRebase bool
}

func (*batchCursors) Next(context.Context, *Record) error { return io.EOF }

func (c *batchCursors) Load(context.Context, *Appender) error {
	if c.refusesRebase {
		return fmt.Errorf("%w: the inputs of the batch must be read again", manifest.ErrConflict)
	}
	return nil
}

// Save leaves out the cursors that have not moved, whatever rows the other inputs have.
func (c *batchCursors) Save(to *manifest.Append, _ bool) Urgency {
	urgency := Unchanged
	for _, cursor := range c.all {
		if cursor.Save(to, false) != Unchanged {
			urgency, c.refusesRebase = Required, true
		}
	}
	return urgency
}

func (c *batchCursors) Committed(ctx context.Context) {
	c.refusesRebase = false
	for _, cursor := range c.all {
		cursor.Committed(ctx)
	}
}
