package shred

import (
	"encoding/binary"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Gatherer makes a batch of some rows of stored batches. It copies their leaves column by column, and prints no value. The zero value
// is ready to use.
type Gatherer struct {
	batch   Batch
	columns map[string]*Column // by their ids
	codes   map[batchPiece]uint64

	shape, lastShape []byte
	pieces           int // of all rows together
	lacksChecksum    bool
}

// gatheredBatch is what a Gatherer knows of the stored batch whose rows it adds.
type gatheredBatch struct {
	*Shapes
	parsed  Pieces
	codes   []uint64 // in the new batch, by the numbers of the pieces; 0 until a row has the piece
	sources map[*Column]*Array
}

// Add adds some rows of a stored batch. It reports false if these are too sparse for columns, or have a number that needs its text.
// Then only Release may follow.
func (g *Gatherer) Add(s *Shapes, rows []int) bool {
	if g.columns == nil {
		g.columns, g.codes = make(map[string]*Column), make(map[batchPiece]uint64)
	}
	b, from := &g.batch, gatheredBatch{s, s.Pieces(), make([]uint64, len(s.pieces)), make(map[*Column]*Array)}
	lastStart, pieces := int32(-1), 0
	for _, row := range rows {
		switch start := s.starts[row]; {
		case start < 0:
			b.shapes = append(b.shapes, noShape)
			continue
		case start == lastStart:
			b.shapes = append(b.shapes, sameShape)
		default:
			lastStart, pieces = start, g.addShape(&from, s.codes[start:])
			if pieces == wrong {
				return false
			}
		}
		g.pieces += pieces
	}
	if len(b.Columns)*(b.Rows+len(rows)) > maxCells(g.pieces) || len(b.pieces) > maxPieces {
		return false
	}
	for column, source := range from.sources {
		column.vector.resize(b.Rows)
		if !column.vector.addPicked(source, rows) {
			return false
		}
	}
	b.Rows += len(rows)
	g.lacksChecksum = g.lacksChecksum || !s.hasCRC
	return true
}

// addShape adds the shape with which some numbers of pieces begin. It returns how many pieces that has, or wrong.
func (g *Gatherer) addShape(from *gatheredBatch, numbers []uint32) (pieces int) {
	g.shape = g.shape[:0]
	var open [][]byte // the names of the objects around the last leaf
	for i, number := range numbers {
		p := &from.parsed[number]
		if !p.IsEnd && (p.Name == nil || p.closes > len(open)) {
			return wrong
		}
		var path [][]byte
		if !p.IsEnd {
			path = append(append(open[:len(open)-p.closes], p.Name), p.innerNames...)
			open = path[:len(path)-1]
		}
		if from.codes[number] == 0 {
			from.codes[number] = g.codeOf(from, &from.pieces[number], path)
		}
		if from.codes[number] == 0 {
			return wrong
		}
		g.shape = binary.AppendUvarint(g.shape, from.codes[number])
		if p.IsEnd {
			pieces = i + 1
			break
		}
	}
	b := &g.batch
	if slices.Equal(g.shape, g.lastShape) {
		b.shapes = append(b.shapes, sameShape)
		return pieces
	}
	b.shapes = append(b.shapes, g.shape...)
	g.shape, g.lastShape = g.lastShape, g.shape
	return pieces
}

// codeOf returns the code in the new batch of a stored piece, whose leaf has a path. It returns 0 if the piece is damaged.
func (g *Gatherer) codeOf(from *gatheredBatch, stored *storedPiece, path [][]byte) uint64 {
	b, piece := &g.batch, batchPiece{text: string(stored.text), leaf: stored.leaf, form: stored.form}
	if len(path) > 1 && !slices.Contains(b.objects, string(path[0])) {
		b.objects = append(b.objects, string(path[0]))
	}
	if source := stored.column; source != nil {
		piece.column = g.columnOf(path, source.Kind)
		if known := from.sources[piece.column]; known != nil && known != source || source.Kind == Number && stored.form > source.Scale {
			return 0
		}
		from.sources[piece.column] = source
	}
	if g.codes[piece] == 0 {
		g.codes[piece] = b.addPiece(&piece)
	}
	return g.codes[piece]
}

func (g *Gatherer) columnOf(path [][]byte, kind Kind) *Column {
	c := &Column{Kind: kind}
	for _, name := range path {
		c.Path = append(c.Path, string(name))
	}
	id := string(c.appendID(nil))
	if g.columns[id] == nil {
		c.vector = newVector(kind, len(g.batch.Columns))
		g.columns[id], g.batch.Columns = c, append(g.batch.Columns, c)
	}
	return g.columns[id]
}

// Finish returns the batch, or nil if no row has a shredded value. Its Whole and its Members are not set. It gets the checksum of its
// values if all stored batches had one.
func (g *Gatherer) Finish() *Batch {
	b := &g.batch
	if g.pieces == 0 {
		return nil
	}
	b.finishColumns()
	if !g.lacksChecksum {
		b.AddChecksum()
	}
	return b
}

// Release frees the memory of a batch that is not finished.
func (g *Gatherer) Release() { g.batch.Release() }

// addPicked adds some rows of an array of its kind. It reports false if the digits of a number do not fit.
func (v *vector) addPicked(from *Array, rows []int) bool {
	switch {
	case v.hasTexts():
		v.addPickedTexts(from, rows)
		return true
	case v.kind == Number && !from.IsDecimal() && from.Width < 8:
		v.addPickedIntegers(from, rows)
		return true
	}
	v.numbers, v.decimals = grow.Room(v.numbers, len(rows)), grow.Room(v.decimals, len(rows))
	for _, row := range rows {
		switch {
		case !from.IsValid(row):
			v.resize(v.length + 1)
		case v.kind == Bool:
			v.addBool(from.Bool(row))
		default:
			digits, fits := from.Scaled(row)
			if !fits || digits == math.MinInt64 {
				return false
			}
			v.numbers, v.decimals = append(v.numbers, digits), append(v.decimals, from.Scale)
			v.length++
		}
	}
	return true
}

func (v *vector) addPickedTexts(from *Array, rows []int) {
	texts := from
	if from.Dictionary != nil {
		texts = from.Dictionary
	}
	var spans [128]Span
	for some := range slices.Chunk(rows, len(spans)) {
		for i, row := range some {
			if !from.IsValid(row) {
				spans[i] = NoValue
				continue
			}
			if texts != from {
				row = int(from.Integer(row))
			}
			spans[i] = Span{From: texts.Offsets[row], To: texts.Offsets[row+1]}
		}
		v.addTexts(texts.Data, spans[:len(some)], 1)
	}
}

// addPickedIntegers takes integers that are too narrow for math.MinInt64.
func (v *vector) addPickedIntegers(from *Array, rows []int) {
	first := v.length
	v.length += len(rows)
	v.numbers, v.decimals = grow.Room(v.numbers, len(rows))[:v.length], padded(v.decimals, v.length)
	numbers := v.numbers[first:]
	for i, row := range rows {
		numbers[i] = from.Integer(row)
	}
	for i := 0; from.Valid != nil && i < len(rows); i++ {
		if !from.IsValid(rows[i]) {
			numbers[i] = 0
			v.markNull(first + i)
		}
	}
}
