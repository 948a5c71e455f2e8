package cursor

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// stored reads the rows of a topic beside an input.
type stored struct {
	next func() (segments.Message, error, bool)
	stop func()
	row  segments.Message // that was read last; its memory is valid until the next is read
}

// readStored begins with the first row at or after a position.
func readStored(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, from segments.Position) *stored {
	from = from.EntryPosition()
	s := &stored{row: segments.Message{Position: segments.None}}
	s.next, s.stop = iter.Pull2(func(yield func(segments.Message, error) bool) {
		for segment, err := range m.Originals(ctx, segments.Range{After: segments.At(from.Ledger, from.Entry-1), Through: m.Last}) {
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			if segment.Object == "" {
				continue // all its messages were erased
			}
			file, err := t.OpenSegment(ctx, segment)
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			var blocks []int
			for i, b := range file.Blocks() {
				if !b.Last.Before(from) {
					blocks = append(blocks, i)
				}
			}
			for rows, err := range file.Scan(ctx, blocks, segments.All) {
				if err != nil {
					yield(segments.Message{}, err)
					return
				}
				for i := range rows.Len() {
					if !yield(rows.Message(i), nil) {
						return
					}
				}
			}
		}
	})
	return s
}

// at returns the row at a position, or nil if there is none. Positions must increase.
func (s *stored) at(p segments.Position) (*segments.Message, error) {
	for s.row.Position.Before(p) {
		row, err, ok := s.next()
		if err != nil {
			return nil, err
		}
		if !ok {
			return nil, nil
		}
		s.row = row
	}
	if s.row.Position != p {
		return nil, nil
	}
	return &s.row, nil
}
