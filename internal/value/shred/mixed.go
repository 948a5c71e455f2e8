package shred

import (
	"slices"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Rows that take turns with a few shapes, as updates and deletes do, form runs that are too short to be copied column by column. So the
// leaves of each run are spread into one matrix, which has a slot for each column of any of these shapes:
//
//	          key.id   after.n   op
//	update    "a"      1         "u"
//	delete    "b"      null      "d"     its shape has no piece for after.n

// mostMixed is how many shapes can take turns.
const mostMixed = 4

// mix is the shapes that addAlike has met last.
type mix struct {
	shapes []*matcher
	slots  []*piece // one that stands for each column

	matrix []Span // the slots of one row after the other
	runs   []mixedRun
}

// mixedRun is some neighbouring rows with the same shape.
type mixedRun struct {
	shape *shape
	rows  int
}

// find returns the matcher of a shape, or nil.
func (m *mix) find(wanted *shape) *matcher {
	for _, known := range m.shapes {
		if known.shape == wanted {
			return known
		}
	}
	return nil
}

// add adds a matcher, and gives it its slots. It forgets the others if they are too many, or write the numbers of a column in another form.
func (m *mix) add(next *matcher) {
	pieces := next.shape.pieces[:len(next.shape.pieces)-1]
	contradicts := func(p *piece) bool {
		return p.leaf == leafNumber && slices.ContainsFunc(m.slots, func(slot *piece) bool { return slot.column == p.column && slot.form != p.form })
	}
	if len(m.shapes) == mostMixed || slices.ContainsFunc(pieces, contradicts) {
		m.shapes, m.slots = m.shapes[:0], m.slots[:0]
	}
	for _, p := range pieces {
		// A template takes only plain strings, which are the same in each form.
		slot := slices.IndexFunc(m.slots, func(slot *piece) bool { return slot.column == p.column && slot.leaf == p.leaf })
		if slot < 0 || p.leaf == leafNull {
			slot, m.slots = len(m.slots), append(m.slots, p)
		}
		next.slots = append(next.slots, slot)
	}
	m.shapes = append(m.shapes, next)
}

// addMixed is addGroup for rows that have any shape of the mix. first is the one to try first.
func (s *shredder) addMixed(group []Span, first *matcher) int {
	m := &s.alike.mix
	count := s.fillMatrix(group, slices.Index(m.shapes, first))
	count = s.addColumns(m.slots, m.matrix, count)
	left := count
	for _, run := range m.runs {
		if left == 0 {
			break
		}
		rows := min(run.rows, left)
		same := rows
		if run.shape != s.last {
			s.changeShape(run.shape)
			same--
		}
		s.addSameShapes(same)
		s.pieces += rows * len(run.shape.pieces)
		left -= rows
	}
	return count
}

// fillMatrix sets the matrix and the runs for the first rows of a group, and returns how many these are.
func (s *shredder) fillMatrix(group []Span, current int) (count int) {
	const askedRows = 8 // Match checks the bounds of all rows that it gets
	a, m := &s.alike, &s.alike.mix
	stride := len(m.slots)
	m.matrix, m.runs = grow.Room(m.matrix[:0], len(group)*stride)[:len(group)*stride], m.runs[:0]
	for failed := 0; count < len(group) && failed < len(m.shapes); {
		one, asked := m.shapes[current], group[count:min(count+askedRows, len(group))]
		var matched int
		var isASCII bool
		a.leaves, matched, isASCII = one.Match(a.leaves[:0], s.text, asked)
		if matched > 0 {
			if !isASCII && (one.escapesOther || !utf8.Valid(s.text[asked[0].From:asked[matched-1].To])) {
				break
			}
			one.spread(m.matrix[count*stride:(count+matched)*stride], stride, a.leaves)
			m.runs = append(m.runs, mixedRun{one.shape, matched})
			count, failed = count+matched, 0
		}
		if matched < len(asked) {
			current, failed = (current+1)%len(m.shapes), failed+1
		}
	}
	return count
}

// spread writes the leaves of some rows into their slots of a matrix, and NoValue into the others.
func (m *matcher) spread(matrix []Span, stride int, leaves []Span) {
	for i := range matrix {
		matrix[i] = NoValue
	}
	for ; len(matrix) > 0; matrix, leaves = matrix[stride:], leaves[len(m.slots):] {
		for i, slot := range m.slots {
			matrix[slot] = leaves[i]
		}
	}
}
