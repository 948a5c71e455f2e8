package columns

import (
	"math"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A segment with layout=columns has the members of its values in typed columns. AddRows takes them from there, in two passes over
// a run of rows:
//
//  1. Each column of the table that has one plain column in the segment is gathered as a whole, and so is a declared
//     struct: see structs.go. If a leaf does not fit, the run ends before its row, and that row is added as JSON.
//  2. Row by row follow the key, the metadata, and as JSON the other members: other objects, lists, and those with leaves of several kinds.
//     Without such members, plain keys and metadata are gathered, too: see headers.go.
//
// A row that has a member without a column is added as JSON, too. A property test shows that all this adds the same as Add.

// shreddedRows is what a Builder knows of the batch of a segment from which its last row came.
type shreddedRows struct {
	shapes *shred.Shapes
	pieces shred.Pieces
	moves  []move // by the numbers of the pieces

	gathered       []gathered
	structs        []*vector // of the columns that gatherStructs gets
	others         []*vector // of the columns that are not gathered
	hasMoves       bool      // some piece is left for the second pass
	allHaveColumns bool

	misfits *shred.Shapes // a batch with an object that does not plainly fit its struct. Its other objects wait for the second pass
	open    []*part

	shape     int  // the id of the last one that was looked at, and
	isMovable bool // whether each of its members has a column

	runRows int // at most; it shrinks where leaves often do not fit, since the work behind them is lost
	indexes []int
	row     segments.Row
	json    []byte
}

// move says how the leaves of a piece get into their column.
type move struct {
	*shred.Piece
	column     int  // noColumn: rows with this piece are rebuilt
	isBase64   bool // its name is that of the column with a suffix, which addField has to see
	isGathered bool // or it is always null
}

const noColumn = -1

// gathered is a column of the first pass.
type gathered struct {
	*target
	*move
}

// AddRow is Add for a row of a segment. Its error is a segments.CorruptError, after which the builder is of no use.
func (b *Builder) AddRow(r *segments.Row) error {
	m, err := r.Rebuilt(&b.shredded.json)
	if err == nil {
		b.Add(&m)
	}
	return err
}

// AddRows is AddRow for many rows that are as Rows.Row has set them. It is much faster for those that follow each other in a segment.
func (b *Builder) AddRows(rows []segments.Row) error {
	s := &b.shredded
	for len(rows) > 0 {
		s.indexes = s.indexes[:0]
		for i := 0; i < len(rows) && rows[i].Shapes != nil && rows[i].Shapes == rows[0].Shapes; i++ {
			s.indexes = append(s.indexes, rows[i].Index)
		}
		if len(s.indexes) == 0 {
			b.Add(&rows[0].Message)
		} else if err := b.AddBlock(rows[0].Block(), s.indexes); err != nil {
			return err
		}
		rows = rows[max(len(s.indexes), 1):]
	}
	return nil
}

// AddBlock is AddRows for some rows of a block, whose numbers ascend.
func (b *Builder) AddBlock(block *segments.Rows, rows []int) error {
	const mostRunRows = 1024
	s := &b.shredded
	for len(rows) > 0 {
		run := b.runOf(block.Shapes(), rows)
		added, err := b.addRun(block, run)
		if err != nil {
			return err
		}
		rows = rows[added:]
		if added > 0 && added == len(run) {
			s.runRows = min(max(s.runRows, 2*added), mostRunRows)
			continue
		}
		if len(run) > 0 {
			s.runRows = added + 1
		}
		block.Row(rows[0], &s.row)
		if err := b.AddRow(&s.row); err != nil {
			return err
		}
		rows = rows[1:]
	}
	return nil
}

// runOf returns the first rows, as long as they are shredded and all their members have columns. shapes can be nil.
func (b *Builder) runOf(shapes *shred.Shapes, rows []int) []int {
	s := &b.shredded
	if shapes == nil {
		return nil
	}
	if s.shapes != shapes || s.misfits == shapes && len(s.structs) > 0 {
		b.planBatch(shapes)
	}
	rows = rows[:min(len(rows), max(s.runRows, 1))]
	if shred.HasAllRows(shapes) && s.allHaveColumns {
		return rows
	}
	for i, row := range rows {
		if !shapes.Has(row) || !s.allHaveColumns && !s.hasColumns(row) {
			return rows[:i]
		}
	}
	return rows
}

// hasColumns reports whether each member of a row has a column.
func (s *shreddedRows) hasColumns(row int) bool {
	id, pieces := s.shapes.Shape(row)
	if id == s.shape {
		return s.isMovable
	}
	s.shape, s.isMovable = id, true
	for i := 0; s.isMovable && !s.moves[pieces[i]].IsEnd; {
		s.isMovable = s.moves[pieces[i]].column != noColumn
		count, _ := s.pieces.Member(pieces[i:])
		i += count
	}
	return s.isMovable
}

// planBatch decides in which pass each column gets the leaves of a batch.
func (b *Builder) planBatch(shapes *shred.Shapes) {
	s := &b.shredded
	s.shapes, s.shape, s.pieces = shapes, -1, shapes.Pieces()
	s.moves, s.gathered, s.others = make([]move, len(s.pieces)), s.gathered[:0], s.others[:0]
	s.allHaveColumns, s.hasMoves, s.structs = true, false, s.structs[:0]

	sources, isMixed := make([]*move, len(b.targets)), make([]bool, len(b.targets))
	beginsMember := shred.MemberPieces(shapes, s.pieces)
	for i := range s.pieces {
		m := &s.moves[i]
		*m = move{Piece: &s.pieces[i], column: noColumn}
		if !beginsMember[i] {
			continue
		}
		b.findColumn(m)
		switch {
		case m.column == noColumn:
			s.allHaveColumns = false
		case m.isGathered:
		case m.OpensObject() && !m.isBase64 && b.targets[m.column].structure != nil && s.misfits != shapes:
			sources[m.column] = m
		case m.OpensObject(), m.isBase64, b.targets[m.column].of(m.Column.Type) == nil:
			isMixed[m.column] = true
		case sources[m.column] != nil && sources[m.column].Column != m.Column:
			isMixed[m.column] = true
		default:
			sources[m.column] = m
		}
	}
	for column, source := range sources {
		switch {
		case source == nil || isMixed[column]:
			s.others = append(s.others, b.targets[column].to)
		case source.OpensObject():
			s.structs = append(s.structs, b.targets[column].to)
		default:
			s.gathered = append(s.gathered, gathered{&b.targets[column], source})
		}
		s.hasMoves = s.hasMoves || isMixed[column]
	}
	for i := range s.moves {
		if m := &s.moves[i]; m.column != noColumn && !m.isGathered {
			m.isGathered = !isMixed[m.column]
		}
	}
}

// findColumn sets the column of a piece that begins a member.
func (b *Builder) findColumn(m *move) {
	switch {
	case m.Name == nil, isReserved(string(m.Name)):
	case b.schema.isMerged && b.schema.exact(m.Name) < 0 && b.schema.respelled(m.Name) >= 0: // even a null can hide another spelling
	case m.Column == nil && !m.OpensObject():
		m.column, m.isGathered = 0, true // a null adds nothing
	default:
		m.column, m.isBase64 = b.plainColumnOf(m.Name)
		if m.column != noColumn && b.schema.columns[m.column].Name == keyColumn {
			m.column = noColumn
		}
	}
}

// plainColumnOf returns the column of a member, or noColumn if it has none or if that depends on the other members of its row.
func (b *Builder) plainColumnOf(name []byte) (column int, isBase64 bool) {
	if i := b.schema.exact(name); i >= 0 {
		return i, false
	}
	f := field{name: name}
	if i := b.schema.columnOf(&f); f.isBase64 {
		return i, true
	}
	return noColumn, false
}

// addRun adds the rows of runOf, and returns how many of them it could add.
func (b *Builder) addRun(block *segments.Rows, run []int) (int, error) {
	if len(run) == 0 {
		return 0, nil
	}
	s := &b.shredded
	rows := run
	for _, g := range s.gathered {
		added := gather(g.to, g.Column, rows, g.of(g.Column.Type), func(row int) bool { return b.addLeaf(g, row) })
		rows = rows[:added]
	}
	if len(s.structs) > 0 {
		if added := b.gatherStructs(rows); added < len(rows) {
			rows, s.misfits = rows[:added], s.shapes
		}
	}
	if len(rows) < len(run) {
		for _, t := range b.targets {
			t.to.truncate(b.rows + len(rows))
		}
	}

	if !s.hasMoves && b.addPlainHeaders(block, rows) {
		return len(rows), nil
	}
	r := &s.row
	for _, i := range rows {
		block.Row(i, r)
		b.beginRow(&r.Message, r.Bytes())
		if s.hasMoves && !b.moveMembers(r) {
			return 0, r.Corrupt()
		}
		b.endRow(&r.Message, s.others)
	}
	return len(rows), nil
}

// addLeaf gives a leaf of the first pass to its adder. It reports false, and adds at most that leaf, if the rest of the row or
// the spelling of the leaf could matter.
func (b *Builder) addLeaf(g gathered, row int) bool {
	json, ok := b.leafJSON(g.Column, row, &b.shredded.json)
	if !ok || g.Column.IsDecimal() && isWholeNumber(json) { // it may have been written as 3.0
		return false
	}
	b.set(&b.field, g.Name, json)
	return g.add(&b.field) && !b.field.isCut
}

// moveMembers does what addMembers does for the members of the second pass. It reports false if a column of the segment is damaged.
func (b *Builder) moveMembers(r *segments.Row) bool {
	b.room, b.hasEscapes = b.room[:0], true
	s := &b.shredded
	_, pieces := r.Shapes.Shape(r.Index)
	for m := &s.moves[pieces[0]]; !m.IsEnd; m = &s.moves[pieces[0]] {
		count, ok := 1, true
		switch {
		case m.isGathered:
			count, _ = s.pieces.Member(pieces)
		case m.OpensObject():
			s.json, count, ok = s.pieces.AppendObject(s.json[:0], pieces, r.Index, r.Shapes.Bytes)
			ok = ok && b.addJSON(m)
		case m.Column.IsValid(r.Index):
			s.json, ok = m.AppendLeaf(s.json[:0], r.Index)
			ok = ok && b.addJSON(m)
		}
		if !ok {
			return false
		}
		pieces = pieces[count:]
	}
	return true
}

// addJSON adds the member of a move, whose value is in b.shredded.json. It reports false if that is damaged.
func (b *Builder) addJSON(m *move) bool {
	s := &b.shredded
	if (m.OpensObject() || m.Column.Kind == shred.JSON) && !b.isOneValue(s.json) {
		return false
	}
	exact := m.column
	if m.isBase64 {
		exact = -1
	}
	b.addMember(exact, m.Name, s.json)
	return true
}

// isOneValue reports whether a text from a segment is valid JSON.
func (b *Builder) isOneValue(json []byte) bool {
	b.scanner.MaxMembers = math.MaxInt32 // as in split
	n, err := b.scanner.Scanner.Value(json)
	return err == nil && n == len(json)
}
