package replay

import (
	"context"
	"encoding/binary"
	"io"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// RowID names a row among some segments: the number of its segment in the upper half, counted from 1, and its own number
// in the lower half. Zero names no row.
type RowID uint64

// NewRowID returns the id of a row in the segment with an index.
func NewRowID(segment int, row uint32) RowID { return RowID(segment+1)<<32 | RowID(row) }

// Segment returns the index of the row's segment.
func (id RowID) Segment() int { return int(id>>32) - 1 }

// Row returns the number of the row in its segment.
func (id RowID) Row() uint32 { return uint32(id) }

// Header is what a fold needs to know of a message.
type Header struct {
	fold.Row
	At        segments.Position
	Published segments.Millis
	IsTimed   bool // it has an event time
	IsKeyless bool
	IsAborted bool
}

// HeaderAt returns the header of row i. The rows do not tell IsAborted.
func HeaderAt(rows *segments.Rows, i int) Header {
	return Header{
		Row: fold.RowAt(rows, i), At: rows.Position(i), Published: rows.PublishTime(i),
		IsTimed: rows.EventTime(i).Valid, IsKeyless: rows.Key(i) == nil,
	}
}

// Sorter groups the headers of a log by key, in a temporary file if they exceed its memory.
type Sorter struct {
	records *spill.Sorter
	hasher  segments.Hasher
	encoded []byte
}

// NewSorter returns a sorter that uses about maxBytes of memory. The caller must close it.
func NewSorter(hasher segments.Hasher, maxBytes int64) *Sorter {
	return &Sorter{records: spill.NewSorter(maxBytes), hasher: hasher}
}

// Close frees the memory and the file.
func (s *Sorter) Close() { s.records.Close() }

// Add adds a header with a copy of any payload. With a nil key, it is grouped only with headers of the same position.
func (s *Sorter) Add(key []byte, id RowID, h Header, payload []byte) error {
	order := spill.Key{0, 0, uint64(id)}
	if key == nil {
		key = []byte(h.At.String())
		order[0] = ^uint64(0) // the position must not meet a key with the same text
	}
	digest := s.hasher.Digest(key)
	order[0] ^= binary.BigEndian.Uint64(digest[:])
	order[1] = binary.BigEndian.Uint64(digest[8:])
	s.encoded = append(h.append(s.encoded[:0]), payload...)
	return s.records.Add(order, s.encoded)
}

// Fold calls add for the headers of a key in the order of their ids, then finish, and so on for each key. A payload is
// valid until add returns. Fold ends at the first error, and can be called again.
func (s *Sorter) Fold(ctx context.Context, add func(id RowID, h Header, payload []byte) error, finish func(segments.Digest) error) error {
	next, err := s.records.Sorted(ctx)
	if err != nil {
		return err
	}
	var r spill.Record
	for err = next(&r); err == nil; {
		key := [2]uint64(r.Key[:2])
		for ; err == nil && [2]uint64(r.Key[:2]) == key; err = next(&r) {
			if ctx.Err() != nil {
				return context.Cause(ctx)
			}
			h, payload := decodeHeader(r.Data)
			if err := add(RowID(r.Key[2]), h, payload); err != nil {
				return err
			}
		}
		if err != nil && err != io.EOF {
			return err
		}
		var digest segments.Digest
		binary.BigEndian.PutUint64(digest[:], key[0])
		binary.BigEndian.PutUint64(digest[8:], key[1])
		if err := finish(digest); err != nil {
			return err
		}
	}
	if err == io.EOF {
		return nil
	}
	return err
}

func (h *Header) append(b []byte) []byte {
	var flags int64
	for bit, is := range [...]bool{h.Deletes, h.IsTimed, h.IsKeyless, h.IsAborted} {
		if is {
			flags |= 1 << bit
		}
	}
	for _, n := range [...]int64{flags, int64(h.Event.Millis), int64(h.Event.Nanos), h.At.Ledger, h.At.Entry, int64(h.At.Batch), int64(h.Published)} {
		b = binary.AppendVarint(b, n)
	}
	return b
}

func decodeHeader(b []byte) (h Header, rest []byte) {
	next := func() int64 {
		n, size := binary.Varint(b)
		b = b[size:]
		return n
	}
	flags := next()
	h = Header{
		Row:       fold.Row{Event: segments.Instant{Millis: segments.Millis(next()), Nanos: int32(next())}, Deletes: flags&1 != 0},
		At:        segments.Position{Ledger: next(), Entry: next(), Batch: int32(next())},
		Published: segments.Millis(next()),
		IsTimed:   flags&2 != 0,
		IsKeyless: flags&4 != 0,
		IsAborted: flags&8 != 0,
	}
	return h, b
}
