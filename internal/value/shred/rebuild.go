package shred

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
)

// The stored shapes of a batch are these numbers, each an unsigned varint:
//
//	rows, bytes of the shredded values, their CRC-32C or noCRC, pieces
//	for each piece:  what follows its text (below), form, length of the text; then the text
//	for each row:    noShape, sameShape, or the codes of its pieces through one that ends the value
const (
	thenEnd     = 0
	thenNull    = 1
	firstColumn = 2 // plus Field.Number

	noCRC = 1 << 32 // the values never were JSON

	noShape    = 0 // the row has no value, or a whole one
	sameShape  = 1 // that of the last row that has one
	firstPiece = 2 // plus the number of the piece
)

// StoredShapes returns the shapes of a batch that a Schema has taken, for ParseShapes.
func (b *Batch) StoredShapes() []byte {
	stored := make([]byte, 0, len(b.shapes)+32*len(b.pieces)+32)
	add := func(numbers ...int) {
		for _, n := range numbers {
			stored = binary.AppendUvarint(stored, uint64(n))
		}
	}
	add(b.Rows, b.Bytes())
	crc := uint64(noCRC)
	if b.hasChecksum {
		crc = uint64(b.crc)
	}
	stored = binary.AppendUvarint(stored, crc)
	add(len(b.pieces))
	for _, p := range b.pieces {
		switch {
		case p.leaf == leafEnd:
			add(thenEnd)
		case p.column == nil:
			add(thenNull)
		default:
			add(firstColumn + p.column.Field.Number)
		}
		add(int(p.form), len(p.text))
		stored = append(stored, p.text...)
	}
	return append(stored, b.shapes...)
}

// Shapes rebuilds the values of a batch. It is safe for concurrent use.
type Shapes struct {
	Bytes int // of all shredded values

	crc    uint32
	hasCRC bool
	pieces []storedPiece
	codes  []uint32 // numbers of pieces
	starts []int32  // of each row's shape in codes; -1 without one

	lacksSome bool // a row has none
}

type storedPiece struct {
	text   []byte
	leaf   leaf
	form   uint8
	column *Array
}

var errShapes = errors.New("the shapes of the values are damaged")

// numberReader reads varints. After an error it returns zeros.
type numberReader struct {
	rest      []byte
	hasFailed bool
}

func (r *numberReader) next(most uint64) uint64 {
	n, length := binary.Uvarint(r.rest)
	if length <= 0 || n > most {
		r.rest, r.hasFailed = nil, true
		return 0
	}
	r.rest = r.rest[length:]
	return n
}

// maxPieces is more than Shred makes: it has a few for each step, and a few steps for each field.
const maxPieces = 1 << 20

// ParseShapes reads the shapes of a batch with so many rows. columns are by Field.Number, and each is a valid array with that
// length. The result shares their memory and that of stored, and beside the pieces takes four times as much as stored.
func ParseShapes(stored []byte, rows int, columns []*Array) (*Shapes, error) {
	r := numberReader{rest: stored}
	if n := r.next(math.MaxInt32); n != uint64(rows) || rows > len(stored) {
		return nil, fmt.Errorf("the shapes are those of %d rows, not of these %d", n, rows)
	}
	s := &Shapes{Bytes: int(r.next(math.MaxInt32)), starts: make([]int32, rows)}
	crc := r.next(noCRC)
	s.crc, s.hasCRC = uint32(crc), crc != noCRC
	s.pieces = make([]storedPiece, r.next(uint64(min(len(r.rest)/3, maxPieces))))
	for i := range s.pieces {
		s.pieces[i] = r.nextPiece(columns)
	}
	last := int32(-1)
	most := firstPiece + uint64(len(s.pieces)) - 1
	for row := 0; row < rows; row++ {
		if same := min(countSameShapes(r.rest), rows-row); same > 1 && last >= 0 {
			for i := range same {
				s.starts[row+i] = last
			}
			r.rest = r.rest[same:]
			row += same - 1
			continue
		}
		code := r.next(most)
		switch {
		case code == noShape:
			s.starts[row], s.lacksSome = -1, true
			continue
		case code == sameShape && last < 0:
			return nil, errShapes
		case code >= firstPiece:
			last = int32(len(s.codes))
			if !s.addShape(&r, code) {
				return nil, errShapes
			}
		}
		s.starts[row] = last
	}
	if r.hasFailed || len(r.rest) > 0 {
		return nil, errShapes
	}
	return s, nil
}

// addShape reads the rest of a shape behind its first code, and reports whether that is whole.
func (s *Shapes) addShape(r *numberReader, code uint64) bool {
	pieces, codes, rest := s.pieces, s.codes, r.rest
	for code-firstPiece < uint64(len(pieces)) {
		if len(codes) == cap(codes) {
			codes = slices.Grow(codes, min(len(rest)+1, 64+4*len(codes))) // each code takes a byte or more
		}
		codes = append(codes, uint32(code-firstPiece))
		if pieces[code-firstPiece].leaf == leafEnd {
			s.codes, r.rest = codes, rest
			return true
		}
		if len(rest) > 0 && rest[0] < 0x80 {
			code, rest = uint64(rest[0]), rest[1:]
			continue
		}
		r.rest = rest
		code = r.next(math.MaxInt32)
		rest = r.rest
	}
	return false
}

func (r *numberReader) nextPiece(columns []*Array) (p storedPiece) {
	switch then := r.next(firstColumn + uint64(len(columns)) - 1); then {
	case thenEnd:
		p.leaf = leafEnd
	case thenNull:
		p.leaf = leafNull
	default:
		p.column = columns[then-firstColumn]
		p.leaf = leaf(p.column.Kind)
	}
	p.form = uint8(r.next(textForms - 1))
	length := int(r.next(maxStepBytes))
	if length > len(r.rest) || length == 0 && p.leaf != leafEnd {
		r.rest, r.hasFailed = nil, true
		return p
	}
	p.text, r.rest = r.rest[:length], r.rest[length:]
	return p
}

// Has reports whether the value of a row was shredded.
func (s *Shapes) Has(row int) bool { return s.starts[row] >= 0 }

// HasAllRows is Shapes.Has for all rows. It is no method, since the public API exposes Shapes.
func HasAllRows(s *Shapes) bool { return !s.lacksSome }

// Append adds the value of a row that it Has. It fails rather than let dst grow far beyond limit bytes.
func (s *Shapes) Append(dst []byte, row, limit int) ([]byte, error) {
	for _, code := range s.codes[s.starts[row]:] {
		p := &s.pieces[code]
		dst = append(dst, p.text...)
		ok := true
		if p.column != nil {
			dst, ok = p.column.appendLeaf(dst, row, p.form)
		} else if p.leaf == leafNull {
			dst = append(dst, "null"...)
		}
		if !ok || len(dst) > limit {
			return dst, fmt.Errorf("row %d does not fit its shape", row)
		}
		if p.leaf == leafEnd {
			break
		}
	}
	return dst, nil
}

// Checksum sums up the values of a batch, in order.
type Checksum struct {
	bytes   int
	crc     uint32
	pending []byte // short values that are not in crc yet: one call for all is several times as fast
}

// maxPending is how many bytes wait for the CRC, about.
const maxPending = 8 << 10

// addSpans is Add for some values of a text.
func (c *Checksum) addSpans(text []byte, values []Span) {
	var ends [32]int32
	for some := range slices.Chunk(values, len(ends)) {
		if int(some[len(some)-1].To-some[0].From) > 2*maxPending {
			for _, v := range some {
				c.Add(text[v.From:v.To])
			}
			continue
		}
		if len(c.pending) > maxPending/2 {
			c.crc, c.pending = c.crc32c(), c.pending[:0]
		}
		had := len(c.pending)
		c.pending, _ = textcopy.AppendSpans(c.pending, ends[:len(some)], text, some, 1)
		c.bytes += len(c.pending) - had
	}
}

// Add adds the next value.
func (c *Checksum) Add(value []byte) {
	c.bytes += len(value)
	if len(c.pending)+len(value) > maxPending {
		c.crc, c.pending = c.crc32c(), c.pending[:0]
	}
	if len(value) > maxPending/4 {
		c.crc, c.pending = crc32.Update(c.crc32c(), castagnoli, value), c.pending[:0]
		return
	}
	c.pending = append(c.pending, value...)
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func (c *Checksum) crc32c() uint32 { return crc32.Update(c.crc, castagnoli, c.pending) }

// Check returns an error unless all values that the shapes have are those that were shredded.
func (s *Shapes) Check(c Checksum) error {
	if c.bytes != s.Bytes {
		return fmt.Errorf("the rebuilt values have %d bytes, want %d", c.bytes, s.Bytes)
	}
	if crc := c.crc32c(); s.hasCRC && crc != s.crc {
		return fmt.Errorf("the rebuilt values have CRC-32C %08x, want %08x", crc, s.crc)
	}
	return nil
}
