package readerlib

import (
	"context"
	"iter"
	"runtime"
	"sync/atomic"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/segments"
)

// rowsBytes is about how much Rows puts into a batch.
const rowsBytes = 4 << 20

// Columns returns the columns for the messages after the place: those of the topic's setting
// schema, or else those that hold all their values. To find these, it reads the messages. The
// place does not move.
func (r *Reader) Columns(ctx context.Context) (columns.Schema, error) {
	known, err := r.snap.manifest.TableColumns(ctx)
	if err != nil || !known.CanWiden() {
		return known, err
	}
	// Workers find the few loads that need a wider schema. These widen it in their order.
	w := columns.Widener{Schema: known.Clone()}
	var widest atomic.Pointer[columns.Schema]
	widest.Store(&known)
	look := func(l *load) {
		was := widest.Load()
		trial := columns.Widener{Schema: was.Clone()}
		l.err = l.each(trial.Add)
		l.isWider = !trial.Schema.Equal(was)
	}
	for l := range r.loads(ctx, &known, look) {
		if l.err != nil {
			return known, l.err
		}
		if l.isWider {
			if err := l.each(w.Add); err != nil {
				return known, err
			}
			widest.Store(new(w.Schema.Clone()))
		}
	}
	return w.Schema, nil
}

// Rows yields the same messages as Messages, as record batches that have a typed column for each
// field of the JSON values. See columns.Schema.Arrow for the others. What does not fit the schema
// is in the column _rest. A batch needs no Release. The place moves to its last row.
//
// The next batches are built meanwhile, on all cores. They are the same on any number of cores.
func (r *Reader) Rows(ctx context.Context, s columns.Schema) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		build := func(l *load) {
			if l.builder == nil {
				l.builder = columns.NewBuilder(s)
			}
			if l.err == nil {
				l.err = l.builder.AddRows(l.messages)
			}
			if l.err == nil {
				l.batch = l.builder.Batch()
			}
		}
		for again := true; again; {
			again = false
			snap := r.snap
			for l := range r.loads(ctx, &s, build) {
				if l.err != nil {
					yield(nil, l.err)
					return
				}
				place := l.messages[len(l.messages)-1].Position
				if r.place = place; !yield(l.batch, nil) {
					return
				}
				if again = r.snap != snap || r.place != place; again {
					break // the loop has moved the reader
				}
			}
		}
	}
}

// load is the messages of one batch, and what a worker has made of them.
type load struct {
	messages []segments.Row
	bytes    int64 // as rows
	held     int64 // bytes of the blocks that the messages keep in memory
	err      error // of reading

	builder *columns.Builder
	batch   arrow.RecordBatch
	isWider bool
}

// each calls do for each message, with its value.
func (l *load) each(do func(*segments.Message)) error {
	var room []byte
	for i := range l.messages {
		m, err := l.messages[i].Rebuilt(&room)
		if err != nil {
			return err
		}
		do(&m)
	}
	return l.err
}

// loads yields the messages after the place in order, each load after work was done on it. It is valid until
// the next one. One with an error is the last.
func (r *Reader) loads(ctx context.Context, s *columns.Schema, work func(*load)) iter.Seq[*load] {
	snap, list, start := r.snap, r.list, r.place
	var free []*load
	read := func(yield func(*load) bool) {
		l := new(load)
		nullRowBytes := s.RowBytes(&segments.Message{})
		cols := r.options.columns()
		if cols == segments.All {
			cols = segments.Typed
		}
		for b, err := range snap.blocks(ctx, list, start, cols) {
			if err != nil {
				yield(&load{err: err})
				return
			}
			isHeld := false
			for i := range b.rows.Len() {
				if !b.rows.Position(i).After(start) || !b.shows(i) {
					continue
				}
				if !isHeld {
					l.held, isHeld = l.held+b.in.blockOf(b.rows.First()).Decoded, true
				}
				l.messages = append(l.messages, segments.Row{})
				row := &l.messages[len(l.messages)-1]
				b.rows.Row(i, row)
				l.bytes += max(row.Bytes(), nullRowBytes)
				if l.bytes < rowsBytes && l.held < 4*rowsBytes {
					continue
				}
				if !yield(l) {
					return
				}
				if l, isHeld = new(load), false; len(free) > 0 {
					l, free = free[0], free[1:]
				}
			}
		}
		if len(l.messages) > 0 {
			yield(l)
		}
	}
	workers := ahead.Reader[*load, *load]{
		MaxJobs: runtime.GOMAXPROCS(0) + 1, MaxBytes: 16 * rowsBytes, Size: func(l *load) int64 { return max(l.bytes, l.held) }, Ramp: true,
		Do: func(_ context.Context, l *load) *load { work(l); return l },
	}
	return func(yield func(*load) bool) {
		for l := range workers.Run(ctx, read) {
			if !yield(l) {
				return
			}
			clear(l.messages)
			free = append(free, &load{messages: l.messages[:0], builder: l.builder})
		}
	}
}
