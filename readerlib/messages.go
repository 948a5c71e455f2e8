package readerlib

import (
	"context"
	"io"
	"iter"

	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Messages yields the messages after the place to the end of the snapshot. The place
// moves along, so another Messages or Next continues after the last one. After an error
// reading can be tried again. A Seek or Refresh inside the loop works from the next
// message on.
//
// A message must not be changed. It shares the memory of its block, up to 8 MiB, for as
// long as it is referenced; Clone makes a copy that does not.
//
// It reads up to 8 MiB of neighbouring blocks at a time, and the next ones ahead.
//
//go:noinline // or each caller compiles the whole iterator again
func (r *Reader) Messages(ctx context.Context) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for again := true; again; {
			again = false
			snap := r.snap
			for m, err := range snap.messages(ctx, r.list, r.place, r.options.columns()) {
				if err != nil {
					yield(segments.Message{}, err)
					return
				}
				r.place = m.Position
				if !yield(m, nil) {
					return
				}
				if again = r.snap != snap || r.place != m.Position; again {
					break // the loop has moved the reader
				}
			}
		}
	}
}

// messages yields the messages of v after p.
func (s *snapshot) messages(ctx context.Context, v view, p segments.Position, cols segments.Columns) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for b, err := range s.blocks(ctx, v, p, cols) {
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			for i := range b.rows.Len() {
				if b.rows.Position(i).After(p) && b.shows(i) && !yield(b.rows.Message(i), nil) {
					return
				}
			}
		}
	}
}

// Batches yields the same messages as Messages, as Arrow record batches with the columns
// of segments.Schema. Each is the visible part of one block, and the place moves to its
// last row.
//
// A batch is valid as long as it is referenced, needs no Release, and keeps its block in
// memory. Rows that follow each other are not copied.
func (r *Reader) Batches(ctx context.Context) iter.Seq2[arrow.RecordBatch, error] {
	return func(yield func(arrow.RecordBatch, error) bool) {
		for again := true; again; {
			again = false
			snap, start := r.snap, r.place
			for b, err := range snap.blocks(ctx, r.list, start, r.options.columns()) {
				if err != nil {
					yield(nil, err)
					return
				}
				var rows []int
				for i := range b.rows.Len() {
					if b.rows.Position(i).After(start) && b.shows(i) {
						rows = append(rows, i)
					}
				}
				if len(rows) == 0 {
					continue
				}
				place := b.rows.Position(rows[len(rows)-1])
				r.place = place
				if !yield(b.rows.Pick(rows), nil) {
					return
				}
				if again = r.snap != snap || r.place != place; again {
					break // the loop has moved the reader
				}
			}
		}
	}
}

// Next returns the message after the place and moves the place to it. At the end of the
// snapshot it returns io.EOF. After an error the place is unchanged. The reader keeps
// about 8 MiB of decoded blocks for the next calls.
func (r *Reader) Next(ctx context.Context) (segments.Message, error) {
	if r.next.place != r.place {
		r.next = readAhead{place: r.place, through: r.place}
	}
	for {
		if m, ok := r.next.pop(); ok {
			r.place = m.Position
			return m, nil
		}
		more, err := r.next.fill(ctx, r.snap, r.list, r.options.columns())
		if err != nil {
			return segments.Message{}, err
		}
		if !more {
			return segments.Message{}, io.EOF
		}
	}
}

// readAhead has the messages after place and through through, in blocks from row on.
type readAhead struct {
	place, through segments.Position
	blocks         []block
	row            int
}

// pop takes the next message, and moves place to it.
func (a *readAhead) pop() (segments.Message, bool) {
	for len(a.blocks) > 0 {
		b := a.blocks[0]
		for a.row < b.rows.Len() {
			i := a.row
			a.row++
			if p := b.rows.Position(i); p.After(a.place) && b.shows(i) {
				a.place = p
				return b.rows.Message(i), true
			}
		}
		a.blocks[0] = block{} // or its memory would be kept
		a.blocks, a.row = a.blocks[1:], 0
	}
	return segments.Message{}, false
}

// aheadBytes is about how much Next reads at a time.
const aheadBytes = 8 << 20

// fill reads the next blocks of one segment, which may have no message of the view. It
// reports false at the end of the view.
func (a *readAhead) fill(ctx context.Context, s *snapshot, v view, cols segments.Columns) (bool, error) {
	for r, err := range v.after(ctx, a.through) {
		if err != nil {
			return false, err
		}
		o, err := s.open(ctx, r)
		if err != nil {
			return false, err
		}
		through := r.clip.Through.EndOfEntry()
		numbers, all := o.blocksAfter(a.through), o.File.Blocks()
		if n := int(max(1, aheadBytes*int64(len(all))/max(1, o.File.Info().Bytes))); len(numbers) > n {
			numbers = numbers[:n]
			through = all[numbers[n-1]].Last
		}
		var blocks []block
		for b, err := range o.scan(ctx, numbers, cols) {
			if err != nil {
				return false, err
			}
			blocks = append(blocks, b)
		}
		a.blocks, a.row, a.through = blocks, 0, through
		return true, nil
	}
	return false, nil
}
