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
//	shred.go      the Shredder, which follows the pieces that it predicts
//	learn.go      finds a piece that was not predicted
//	vector.go     collects the leaves of a column
//	array.go      columns in the memory layout of Arrow, and their types; dictionary.go makes dictionaries
//	number.go     reads and writes numbers; text.go strings
//	rebuild.go    the stored shapes, and the way back; members.go reads columns without it
package shred

import (
	"encoding/binary"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/limits"
)

// Field is a column: the leaves of one kind at one path.
type Field struct {
	Path []string // the names of members, from the outermost
	Kind Kind

	// Number counts the fields that batches have used, from 0. Shapes refer to a column by it.
	Number int

	order      int     // in which the members were met
	vector     *vector // of the batch that is being shredded; nil while the field has no leaf in it
	dictionary dictionary
}

const unnumbered = -1

// Shredder shreds the batches of one segment, in order. It is not safe for concurrent use.
type Shredder struct {
	maxFields int
	fields    []*Field // by Number
	pathBytes int      // of those
	depths    []int    // the first is the depth of objects whose members get columns; empty: it has given up

	root    object
	start   piece // stands before each value
	members int
	steps   int

	forgottenObjects []string // see Objects

	// Of one batch.
	batch     int // its number, from 1
	used      []*Field
	pieces    []*piece
	shapes    []byte
	lastShape []*piece
	isTooWide bool

	// Of one row.
	row   int
	stamp int // counts the rows whose names were checked
	shape []*piece

	scanner jsonscan.Scanner
	room    []byte
}

// maxDepth is the depth from which on an object stays JSON text.
const maxDepth = 8

// New returns a Shredder that makes at most so many columns.
func New(maxFields int) *Shredder {
	s := &Shredder{maxFields: maxFields, depths: []int{maxDepth, 1}}
	s.forget()
	return s
}

// Fields returns the fields that batches have used, by Number.
func (s *Shredder) Fields() []*Field { return s.fields }

// Batch is the result of shredding some values. Another goroutine can use it while the next batch is shredded.
type Batch struct {
	Shapes  []byte   // for ParseShapes
	Columns []Column // that have a leaf
	Whole   []int    // the rows whose values were not shredded, in order
	Bytes   int      // of the values that were
}

// Shred shreds the values of some rows. value returns nil for a row without one. isOnly says that the segment has no other
// batch. The result is nil if all values stay whole. It reads up to the capacity of a value, so no other goroutine may write there.
//
// Columns cost time and memory for each row, also where they are null. If there would be too many, as for objects whose
// names are data, nested objects stay JSON text from then on. If that does not help, values stay whole.
func (s *Shredder) Shred(rows int, value func(row int) []byte, isOnly bool) *Batch {
	for len(s.depths) > 0 {
		b := s.shredAll(rows, value)
		if !s.isTooWide {
			return s.finish(b, rows, isOnly)
		}
		s.releaseVectors()
		s.depths = s.depths[1:]
		s.forget()
	}
	return nil
}

// sums describes the values of a batch that were shredded.
type sums struct {
	Checksum
	whole  []int
	pieces int // of all rows together
}

// A batch can have freeCells cells, and cellsPerPiece for each piece of its rows. Sparser columns would take twice the time of
// whole values, and save little that compression does not.
const freeCells, cellsPerPiece = 16 << 10, 3

// The rows behind the last shredded one, such as tombstones, can add maxTrailingCells. Beyond that, this batch stays whole.
const maxTrailingCells = 1 << 20

func (s *Shredder) shredAll(rows int, value func(row int) []byte) (b sums) {
	s.batch++
	s.pieces, s.shapes, s.lastShape, s.isTooWide = s.pieces[:0], s.shapes[:0], s.lastShape[:0], false
	for s.row = 0; s.row < rows && !s.isTooWide; s.row++ {
		v := value(s.row)
		if v == nil {
			s.shapes = append(s.shapes, noShape)
			continue
		}
		if !s.add(v) {
			s.undo()
			s.shapes = append(s.shapes, noShape)
			b.whole = append(b.whole, s.row)
			continue
		}
		b.Add(v)
		b.pieces += len(s.lastShape)
		s.isTooWide = len(s.used)*s.row > freeCells+cellsPerPiece*b.pieces
	}
	s.isTooWide = s.isTooWide || !s.fitsSchema()
	return b
}

// maxPathBytes bounds the paths of all fields together. Each repeats the names of the objects around its member, so a small value
// could make a schema that readers refuse.
const maxPathBytes = 4 << 20

// fitsSchema reports whether the segment has room for the fields that are new in this batch.
func (s *Shredder) fitsSchema() bool {
	fields, pathBytes := len(s.fields), s.pathBytes
	for _, f := range s.used {
		if f.Number == unnumbered {
			fields++
			pathBytes += f.pathBytes()
		}
	}
	return fields <= s.maxFields && pathBytes <= maxPathBytes
}

func (f *Field) pathBytes() (n int) {
	for _, name := range f.Path {
		n += len(name)
	}
	return n
}

// add adds the leaves of a value to their columns, and its shape to s.shapes. It reports whether the value fits.
func (s *Shredder) add(value []byte) bool {
	for i := 0; i < len(s.lastShape); i++ {
		pieces, length := s.followPlain(s.lastShape[i:], value)
		i += pieces
		value = value[length:]
		if i == len(s.lastShape) {
			break
		}
		p := s.lastShape[i]
		n := s.follow(p, value)
		if n == wrong {
			return s.addRest(s.lastShape[:i], p, value)
		}
		value = value[n:]
	}
	if len(s.lastShape) == 0 {
		return s.addRest(nil, nil, value)
	}
	s.shapes = append(s.shapes, sameShape)
	return true
}

// followPlain is follow for as many pieces as have a string without escapes, a number or null, which most do. It returns how many there were,
// and their length. It may read the memory behind the text, and stops where that or the room of a vector is short.
func (s *Shredder) followPlain(pieces []*piece, text []byte) (count, length int) {
	memory := text[:cap(text)]
	for ; count < len(pieces); count++ {
		p := pieces[count]
		from := length + len(p.text)
		if p.field == nil || from >= len(text) || !p.begins(memory[length:]) {
			break
		}
		if text[from] == 'n' && wordLength(text[from:], "null") != wrong { // as in addLeaf
			length = from + len("null")
			continue
		}
		v := p.field.vector
		if v == nil || v.length != s.row {
			break
		}
		if p.leaf == leafText && p.form == 0 && text[from] == '"' {
			n := jsonscan.CopyPlain(v.data[len(v.data):cap(v.data)], memory[from+1:])
			if at(text, from+1+n) != '"' {
				break
			}
			v.data = v.data[:len(v.data)+n]
			v.endText()
			length = from + n + len(`""`)
			continue
		}
		if p.leaf != leafNumber {
			break
		}
		number, n := parseNumber(text[from:])
		if n == wrong || !number.hasForm(p.form) {
			break
		}
		v.addNumber(number)
		length = from + n
	}
	return count, length
}

// follow adds the leaf of a piece, if a text begins with that piece. It returns the length of both, or wrong.
func (s *Shredder) follow(p *piece, text []byte) int {
	from := len(p.text)
	if len(text) < from || string(text[:from]) != p.text {
		return wrong
	}
	if p.leaf == leafText && p.form == 0 && at(text, from) == '"' { // the most common leaf
		if end := jsonscan.PlainEnd(text, from+1); at(text, end) == '"' {
			s.vectorOf(p.field).addText(text[from+1 : end])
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
func (s *Shredder) addRest(begun []*piece, failed *piece, rest []byte) bool {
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
func (s *Shredder) hasDistinctNames() bool {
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
func (s *Shredder) addLeaf(p *piece, text []byte) int {
	if at(text, 0) == 'n' && p.leaf != leafEnd { // the cell stays null, so rows that differ only in their nulls have one shape
		return wordLength(text, "null")
	}
	switch p.leaf {
	case leafNumber:
		n, length := parseNumber(text)
		if length == wrong || !n.hasForm(p.form) {
			return wrong
		}
		s.vectorOf(p.field).addNumber(n)
		return length
	case leafText:
		content, length := readText(&s.room, text, p.form)
		if length != wrong {
			s.vectorOf(p.field).addText(content)
		}
		return length
	case leafBool:
		length := max(wordLength(text, "true"), wordLength(text, "false"))
		if length != wrong {
			s.vectorOf(p.field).addBool(text[0] == 't')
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

func (s *Shredder) addJSON(p *piece, text []byte) int {
	length, err := s.scanner.Value(text)
	if err != nil {
		return wrong
	}
	// The objects around the leaf count too. A value that is too deep as a whole is no JSON for any reader.
	depth := limits.Depth - len(p.field.Path)
	if length > 2*depth && !s.scanner.IsWithin(text, depth) {
		return wrong
	}
	s.vectorOf(p.field).addText(text[:length])
	return length
}

func wordLength(text []byte, word string) int {
	if len(text) < len(word) || string(text[:len(word)]) != word {
		return wrong
	}
	return len(word)
}

// vectorOf returns the vector of a field, whose next leaf is that of the current row.
func (s *Shredder) vectorOf(f *Field) *vector {
	if v := f.vector; v != nil && v.length == s.row {
		return v
	}
	return s.catchUp(f)
}

func (s *Shredder) catchUp(f *Field) *vector {
	if f.vector == nil {
		f.vector = newVector(f.Kind)
		s.used = append(s.used, f)
	}
	f.vector.resize(s.row)
	return f.vector
}

// undo removes the leaves of the current row.
func (s *Shredder) undo() {
	for _, f := range s.used {
		if f.vector.length > s.row {
			f.vector.resize(s.row)
		}
	}
}

func (s *Shredder) noteShape() {
	if slices.Equal(s.shape, s.lastShape) {
		s.shapes = append(s.shapes, sameShape)
		return
	}
	for _, p := range s.shape {
		if p.batch != s.batch {
			p.batch, p.code = s.batch, firstPiece+uint64(len(s.pieces))
			s.pieces = append(s.pieces, p)
		}
		s.shapes = binary.AppendUvarint(s.shapes, p.code)
	}
	s.shape, s.lastShape = s.lastShape, s.shape
}

// finish makes the batch of the rows that were shredded.
func (s *Shredder) finish(sum sums, rows int, isOnly bool) *Batch {
	defer s.releaseVectors()
	if sum.bytes == 0 || len(s.used)*rows > freeCells+cellsPerPiece*sum.pieces+maxTrailingCells {
		return nil
	}
	b := &Batch{Whole: sum.whole, Bytes: sum.bytes}
	slices.SortStableFunc(s.used, func(a, b *Field) int { return a.order - b.order })
	for _, f := range s.used {
		v := f.vector
		v.resize(rows)
		if v.nullCount == rows {
			continue // its leaves were of rows that stayed whole
		}
		if f.Number == unnumbered {
			f.Number = len(s.fields)
			s.fields = append(s.fields, f)
			s.pathBytes += f.pathBytes()
		}
		if f.Kind == Text || f.Kind == JSON {
			f.dictionary.encode(v, isOnly)
		}
		b.Columns = append(b.Columns, Column{f, v})
		f.vector = nil
	}
	b.Shapes = s.storeShapes(rows, sum)
	return b
}

func (s *Shredder) releaseVectors() {
	for _, f := range s.used {
		if f.vector != nil {
			f.vector.release()
			f.vector = nil
		}
	}
	s.used = s.used[:0]
}
