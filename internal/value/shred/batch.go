package shred

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// Batch is the shredded values of some rows. It is for one goroutine at a time.
type Batch struct {
	Rows    int
	Columns []*Column // that have a leaf
	Whole   []int     // the rows whose values were not shredded, in order

	pieces  []*batchPiece
	shapes  []byte   // of each row, as they are stored
	members []string // see Members
	objects []string // see Schema.Objects

	isTable bool

	hasOneShape bool // it is known that all shredded values have the same; see TakeOver

	// Of the values that were shredded. A batch that was not made of just these bytes has their checksum only if it was printed.
	hasChecksum bool
	bytes       int // 0 until it is known
	crc         uint32
}

// batchPiece is a piece of the shapes of a batch.
type batchPiece struct {
	text   string
	leaf   leaf
	form   uint8   // see number.hasForm and the escapes in text.go
	column *Column // nil without a leaf, or if that is always null

	nesting nesting // only of a Table
}

// addPiece returns the code of a new piece.
func (b *Batch) addPiece(p *batchPiece) uint64 {
	b.pieces = append(b.pieces, p)
	return firstPiece + uint64(len(b.pieces)-1)
}

// finishColumns gives all columns the length of the batch, and drops those without a leaf.
func (b *Batch) finishColumns() {
	b.Columns = slices.DeleteFunc(b.Columns, func(c *Column) bool {
		v := c.vector
		v.resize(b.Rows)
		if v.nullCount == b.Rows { // its leaves were of rows that stayed whole
			v.release()
			c.vector = nil
			return true
		}
		v.data = slices.Grow(v.data, wordRoom)
		return false
	})
	for _, p := range b.pieces {
		if p.column != nil && p.column.vector == nil {
			p.column = nil
		}
	}
}

// compact removes the white space between the tokens of the values, and reports whether there was any. hasSpacedLeaf says
// that a leaf of the kind JSON may have some.
func (b *Batch) compact(hasSpacedLeaf bool) (wasSpaced bool) {
	var room []byte
	for _, p := range b.pieces {
		room = jsonscan.AppendCompact(room[:0], []byte(p.text))
		if len(room) < len(p.text) {
			p.text, wasSpaced = string(room), true
		}
	}
	for _, c := range b.Columns {
		if c.Kind != JSON || !hasSpacedLeaf {
			continue
		}
		v := c.vector
		all, from := v.data, int32(0)
		v.data = v.data[:0]
		for i, to := range v.offsets[1:] {
			v.data = jsonscan.AppendCompact(v.data, all[from:to])
			v.offsets[i+1], from = int32(len(v.data)), to
		}
	}
	return wasSpaced || hasSpacedLeaf
}

func (b *Batch) setChecksum(sum Checksum) {
	b.bytes, b.crc, b.hasChecksum = sum.bytes, sum.crc32c(), true
}

// HasChecksum reports whether the batch was printed, or Shred has taken the values as they were.
func (b *Batch) HasChecksum() bool { return b.hasChecksum }

// Bytes returns the size of the values that were shredded.
func (b *Batch) Bytes() int {
	if b.bytes == 0 {
		b.bytes = b.measure()
	}
	return b.bytes
}

// AddChecksum sees that the stored shapes have the checksum of the values. Releases up to 0.4.0 need it.
func (b *Batch) AddChecksum() {
	if !b.hasChecksum {
		b.Print(func(int, []byte) {})
	}
}

// Members returns the names of the members of the outermost objects. It may also have some of the rows that stayed whole.
func (b *Batch) Members() []string { return b.members }

// HasOnly reports whether a member of the outermost objects is null, missing, an empty list or, if orEmptyText is set, an empty
// string in all rows that were shredded.
func (b *Batch) HasOnly(member string, orEmptyText bool) bool {
	hasValue := func(c *Column) bool {
		switch v := c.vector; {
		case c.Path[0] != member:
			return false
		case c.Kind == Text:
			return !orEmptyText || v.textBytes(0, v.length) > 0
		case c.Kind == JSON:
			leaves := v.length - v.nullCount
			return len(v.data) != leaves*len("[]") || bytes.Count(v.data, []byte("[]")) != leaves
		}
		return true
	}
	return !slices.Contains(b.objects, member) && !slices.ContainsFunc(b.Columns, hasValue)
}

// ColumnAt returns the column of a path if it has a leaf in each row, and else nil.
func (b *Batch) ColumnAt(path []string) *Column {
	for _, c := range b.Columns {
		if c.vector.nullCount == 0 && slices.Equal(c.Path, path) {
			return c
		}
	}
	return nil
}

// Release frees the memory of the columns and of their arrays for other batches. It may be called on nil.
func (b *Batch) Release() {
	if b == nil {
		return
	}
	for _, c := range b.Columns {
		c.vector.release()
		c.vector = nil
	}
	b.Columns = nil
}

// BatchBytes returns the size of the messages of a batch whose values have about so many bytes and members. setting is the
// batch_bytes of the topic.
//
// Short members count at a third. Their names are not stored, and columns of 8,000 rows compress a tenth better than those of 2,000.
func BatchBytes(setting int64, valueBytes, members int) int64 {
	const share, shortMemberBytes = 3, 64
	if valueBytes <= shortMemberBytes*members {
		return share * setting
	}
	return setting
}

// BatchBytesOf is BatchBytes for values like one, which can be anything.
func BatchBytesOf(setting int64, value []byte) int64 {
	if at(value, 0) != '{' {
		return setting
	}
	return BatchBytes(setting, len(value), bytes.Count(value, []byte(`":`)))
}

// HeaderBytes is about the size of a message with a short key, without its value.
const HeaderBytes = 112

// MaxColumns returns how many columns the values of a segment can have, for the batch_bytes of its topic. Each takes some 60 bytes
// in each record batch.
func MaxColumns(batchBytes int64) int { return int(min(max(batchBytes>>9, 32), MostColumns)) }

// MostColumns bounds MaxColumns.
const MostColumns = 2048
