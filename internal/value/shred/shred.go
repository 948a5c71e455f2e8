// Package shred splits JSON objects into typed columns, and rebuilds them byte for byte.
//
// The leaves of a value go to the columns. The text between them is kept in pieces, and a row's shape is its list of pieces:
//
//	value    {"id": "a\/b", "size": {"w": 12.50, "h": null}}
//	pieces   `{"id": `            then a leaf from the column id, with escaped slashes
//	         `, "size": {"w": `   then a leaf from the column size.w, with at least 2 decimals
//	         `, "h": `            then a leaf from the column size.h, whose cell is null
//	         `}}`                 the end
//
// So white space, the order of members, optional members and the spelling of leaves need no rules of their own: they only
// lead to other pieces. Most rows have the shape of the row before, which takes one byte.
//
// A batch is shredded on its own, so any goroutine can do it. A Schema then gives the batches of a segment their common column
// numbers and dictionaries, which takes little time.
//
//	shred.go      Shred, which follows the pieces that it predicts; plain.go is its inner loop
//	alike.go      takes many rows with the same shape at once; mixed.go those that take turns with a few shapes
//	known.go      the earlier shapes, which predict a row that differs from the one before
//	learn.go      finds a piece that was not predicted
//	table.go      makes a batch of an input that has columns already; tableshapes.go has its objects, and codebook.go its dictionaries
//	gather.go     makes a batch of some rows of stored ones
//	outline.go    finds members for all rows of a shape at once; reshape.go adds and removes members and rows
//	batch.go      the result of all three; print.go and printrun.go write its values
//	measure.go    the size of these values without writing them; digest.go their digests
//	vector.go     collects the leaves of a column
//	schema.go     the columns of a segment; dictionary.go makes dictionaries
//	array.go      columns in the memory layout of Arrow, and their types
//	number.go     reads and writes numbers; text.go strings
//	rebuild.go    the stored shapes, and the way back; members.go reads columns without it
//
// Where to find it:
//
//   - The checksums of typed rows, which are never printed as JSON: digest.go; which topics use them in manifest/layout.go.
//   - How the dictionaries of a Parquet input reach a segment: codebook.go, internal/decode/rows/parquetrows/columns.go.
package shred

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred/template"
)

// Span is where a value lies in a text.
type Span = template.Span

// NoValue is the span of a row without a value.
var NoValue = template.NoValue

// Options say how values are shredded.
type Options struct {
	MaxColumns int
	// IsFlat keeps nested objects as JSON text.
	IsFlat bool
	// Compacts removes the white space between the tokens of the values that are shredded.
	Compacts bool

	// Shredded, if it is not nil, is called for values that were shredded from a row on, while their text is in the cache. A later
	// call can have the same rows again.
	Shredded func(first int, values []Span)
}

// maxDepth is the depth from which on an object stays JSON text.
const maxDepth = 8

// Shred shreds the values of some rows, which lie in one text. The result is nil if all values stay whole. It shares no memory
// with the text.
//
// Columns cost time and memory for each row, also where they are null. If there would be too many, as for objects whose
// names are data, nested objects stay JSON text. If that does not help, values stay whole.
func Shred(text []byte, values []Span, o Options) *Batch {
	special := masks.Get().(*specialBytes)
	defer masks.Put(special)
	special.uses = 0

	depths := []int{maxDepth, 1}
	if o.IsFlat {
		depths = depths[1:]
	}
	for _, depth := range depths {
		s := newShredder(text, special, depth, o.MaxColumns)
		s.shredded = o.Shredded
		s.addAll(values)
		if !s.isTooWide {
			return s.finish(o.Compacts)
		}
		s.batch.Release()
	}
	return nil
}

// shredder makes one batch.
type shredder struct {
	text       []byte
	special    *specialBytes // of the text
	depth      int           // of the objects whose members get columns
	maxColumns int

	root    object
	start   piece // stands before each value
	members int
	steps   int

	batch     *Batch
	last      *shape // of the last row that was shredded; without pieces before the first
	pieces    int    // of all rows together
	isTooWide bool
	sum       Checksum // of the values that were shredded
	shredded  func(first int, values []Span)

	alike alikeRows

	tree     fork
	forks    int   // of all its shapes
	unlisted shape // memory for one that is not in the tree

	hasSpacedLeaf bool // a leaf of the kind JSON has white space

	// Of one row.
	row   int
	stamp int // counts the rows whose names were checked
	shape []*piece

	scanner jsonscan.Scanner
	room    []byte
}

func newShredder(text []byte, special *specialBytes, depth, maxColumns int) *shredder {
	return &shredder{
		text: text, special: special, depth: depth, maxColumns: maxColumns, batch: new(Batch), last: new(shape),
		root:  object{members: make(map[string]*member), steps: make(map[string]*step)},
		start: piece{to: &object{steps: make(map[string]*step)}},
	}
}

// maxCells returns how many cells a batch can have whose rows have so many pieces. Sparser columns would take twice the time of
// whole values, and save little that compression does not.
func maxCells(pieces int) int {
	const freeCells, cellsPerPiece = 16 << 10, 3
	return freeCells + cellsPerPiece*pieces
}

// The rows behind the last shredded one, such as tombstones, can add maxTrailingCells. Beyond that, the batch stays whole.
const maxTrailingCells = 1 << 20

func (s *shredder) addAll(values []Span) {
	b := s.batch
	b.Rows, b.shapes = len(values), make([]byte, 0, len(values)+64)
	for s.row = 0; s.row < len(values) && !s.isTooWide; s.row++ {
		if added := s.addAlike(values); added > 0 {
			s.noteValues(values[s.row:][:added])
			s.row += added - 1
			s.checkWidth()
			continue
		}
		v := values[s.row]
		if v == NoValue {
			b.shapes = append(b.shapes, noShape)
			continue
		}
		if !s.add(int(v.From), int(v.To)) {
			s.truncate(s.row)
			b.shapes = append(b.shapes, noShape)
			b.Whole = append(b.Whole, s.row)
			continue
		}
		s.noteValues(values[s.row:][:1])
		s.pieces += len(s.last.pieces)
		s.checkWidth()
	}
	s.isTooWide = s.isTooWide || !new(Schema).hasRoom(b, s.maxColumns)
}

// noteValues takes values that were shredded, from the current row on.
func (s *shredder) noteValues(values []Span) {
	s.sum.addSpans(s.text, values)
	if s.shredded != nil {
		s.shredded(s.row, values)
	}
}

// checkWidth notes whether the rows through the current one have too few leaves for their columns.
func (s *shredder) checkWidth() {
	s.isTooWide = len(s.batch.Columns)*s.row > maxCells(s.pieces)
}

// add adds the leaves of the value between two places to their columns, and its shape to the batch. It reports whether the value fits.
func (s *shredder) add(from, to int) bool {
	own := s.last
	if len(own.pieces) == 0 {
		return s.addRest(nil, nil, s.text[from:to])
	}
	for i := 0; i < len(own.pieces); i++ {
		var pieces int
		pieces, from = s.followPlain(own.pieces[i:], from, to)
		i += pieces
		if i == len(own.pieces) {
			break
		}
		p, rest := own.pieces[i], s.text[from:to]
		n := s.follow(p, rest)
		if n == wrong {
			begun := own.pieces[:i]
			own, n = s.turn(own, i, rest)
			if own == nil {
				return s.addRest(begun, p, rest)
			}
		}
		from += n
	}
	if own == s.last {
		s.batch.shapes = append(s.batch.shapes, sameShape)
	} else {
		s.changeShape(own)
	}
	return true
}

// follow adds the leaf of a piece, if a text begins with that piece. It returns the length of both, or wrong.
func (s *shredder) follow(p *piece, text []byte) int {
	from := len(p.text)
	if len(text) < from || string(text[:from]) != p.text {
		return wrong
	}
	if p.leaf == leafText && p.form == 0 && at(text, from) == '"' { // the most common leaf
		if end := jsonscan.PlainEnd(text, from+1); at(text, end) == '"' {
			s.vectorOf(p.column).addText(text[from+1 : end])
			return end + 1
		}
	}
	n := s.addLeaf(p, text[from:])
	if n == wrong {
		return wrong
	}
	return from + n
}

// addRest is add for the rest of a value, behind some pieces. failed is a piece that does not follow them, or nil.
func (s *shredder) addRest(begun []*piece, failed *piece, rest []byte) bool {
	s.shape = append(s.shape[:0], begun...)
	before := &s.start
	if len(begun) > 0 {
		before = begun[len(begun)-1]
	}
	for before == &s.start || before.leaf != leafEnd {
		p, n := before.next, wrong
		if p != nil && p != failed {
			n = s.follow(p, rest)
		}
		if n == wrong {
			if p, n = s.learn(before, rest); n == wrong {
				return false
			}
			n += len(p.text)
			before.next = p
		}
		if len(s.shape) > s.members {
			return false // some name is there twice
		}
		s.shape = append(s.shape, p)
		before, failed, rest = p, nil, rest[n:]
	}
	if !s.hasDistinctNames() {
		return false
	}
	s.noteShape()
	return true
}

// hasDistinctNames reports whether no object in s.shape has a name twice. A column has one leaf for each row.
func (s *shredder) hasDistinctNames() bool {
	s.stamp++
	for _, p := range s.shape {
		for _, m := range p.names {
			if m.stamp == s.stamp {
				return false
			}
			m.stamp = s.stamp
		}
	}
	return true
}

// wrong stands for a length where a text is not what was expected.
const wrong = -1

// addLeaf adds the leaf with which a text begins, and returns its length. It adds nothing if that is not a leaf of the piece.
func (s *shredder) addLeaf(p *piece, text []byte) int {
	if at(text, 0) == 'n' && p.leaf != leafEnd { // the cell stays null, so rows that differ only in their nulls have one shape
		return wordLength(text, "null")
	}
	switch p.leaf {
	case leafNumber:
		n, length := parseNumber(text)
		if length == wrong || !n.hasForm(p.form) {
			return wrong
		}
		s.vectorOf(p.column).addNumber(n)
		return length
	case leafText:
		content, length := readText(&s.room, text, p.form)
		if length != wrong {
			s.vectorOf(p.column).addText(content)
		}
		return length
	case leafBool:
		length := max(wordLength(text, "true"), wordLength(text, "false"))
		if length != wrong {
			s.vectorOf(p.column).addBool(text[0] == 't')
		}
		return length
	case leafJSON:
		if !s.isOpaque(text, p.to) {
			return wrong // a number or a string must be tried in its own column first
		}
		return s.addJSON(p, text)
	case leafNull:
		return wrong
	}
	if len(text) > 0 {
		return wrong
	}
	return 0
}

func (s *shredder) addJSON(p *piece, text []byte) int {
	length, err := s.scanner.Value(text)
	if err != nil {
		return wrong
	}
	s.hasSpacedLeaf = s.hasSpacedLeaf || s.scanner.IsSpaced
	// The objects around the leaf count too. A value that is too deep as a whole is no JSON for any reader.
	depth := limits.Depth - len(p.column.Path)
	if length > 2*depth && !s.scanner.IsWithin(text, depth) {
		return wrong
	}
	s.vectorOf(p.column).addText(text[:length])
	return length
}

func wordLength(text []byte, word string) int {
	if len(text) < len(word) || string(text[:len(word)]) != word {
		return wrong
	}
	return len(word)
}

// vectorOf returns the vector of a column, whose next leaf is that of the current row.
func (s *shredder) vectorOf(c *Column) *vector {
	if c.vector == nil {
		c.vector = newVector(c.Kind, len(s.batch.Columns))
		s.batch.Columns = append(s.batch.Columns, c)
	}
	if c.vector.length != s.row {
		c.vector.resize(s.row)
	}
	return c.vector
}

// truncate removes the leaves from a row on.
func (s *shredder) truncate(row int) {
	for _, c := range s.batch.Columns {
		if c.vector.length > row {
			c.vector.resize(row)
		}
	}
}

// noteShape gives the current row the shape that it has learned.
func (s *shredder) noteShape() {
	if slices.Equal(s.shape, s.last.pieces) {
		s.batch.shapes = append(s.batch.shapes, sameShape)
		return
	}
	s.changeShape(s.newShape(s.shape))
}

func (s *shredder) changeShape(to *shape) {
	s.batch.shapes = append(grow.Room(s.batch.shapes, len(to.codes)), to.codes...)
	s.last, s.alike.unlisted = to, nil
}

// finish completes the batch of the rows that were shredded.
func (s *shredder) finish(compacts bool) *Batch {
	b := s.batch
	if s.pieces == 0 || len(b.Columns)*b.Rows > maxCells(s.pieces)+maxTrailingCells {
		b.Release()
		return nil
	}
	for name, m := range s.root.members {
		if m.object != nil {
			b.objects = append(b.objects, name)
		}
		b.members = append(b.members, name)
	}
	slices.Sort(b.members)
	slices.SortStableFunc(b.Columns, func(a, b *Column) int { return a.order - b.order })
	b.finishColumns()
	if compacts && b.compact(s.hasSpacedLeaf) {
		return b
	}

	b.setChecksum(s.sum)
	return b
}
