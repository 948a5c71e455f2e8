package shred

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// object stands for the objects at one path.
type object struct {
	parent  *object
	path    []string
	members map[string]*member
	steps   map[string]*step // that begin after one of its values, by their text
}

// member stands for the members with one path.
type member struct {
	path    []string
	order   int
	columns [kinds]*Column
	object  *object // nil until a value is an object with members
	stamp   int     // of the last row that has had it
}

// step is the text from the end of one leaf to the beginning of the next, or to the end of the value.
type step struct {
	text   string
	names  []*member // in the text; the last one has the leaf
	to     *object   // in which the leaf lies; nil at the end
	pieces []*piece
	last   *piece
}

// leaf says what follows the text of a piece. The first four are the kinds of columns.
type leaf uint8

const (
	leafNumber = leaf(Number)
	leafText   = leaf(Text)
	leafBool   = leaf(Bool)
	leafJSON   = leaf(JSON)
	leafNull   = leaf(kinds)
	leafEnd    = leafNull + 1
)

// piece is a step with one way to write its leaf.
type piece struct {
	batchPiece
	names []*member
	to    *object

	words, masks [2]uint64 // the first 16 bytes of the text

	next *piece // that followed it last time
	code uint64 // in the shapes; 0 until a shape has it
}

// maxStepBytes bounds the text of a step, and so the names of columns.
const maxStepBytes = 1 << 10

// learn finds the piece with which a text begins, and adds its leaf. It returns the length of the leaf, or wrong.
func (s *shredder) learn(before *piece, text []byte) (*piece, int) {
	if st := before.to.steps[string(likelyStep(text))]; st != nil && st.last != nil {
		if n := s.addLeaf(st.last, text[len(st.text):]); n != wrong {
			return st.last, n
		}
	}
	st := s.stepOf(before, text)
	if st == nil {
		return nil, wrong
	}
	text = text[len(st.text):]
	if p := st.last; p != nil { // its form has suited more leaves than this one
		if n := s.addLeaf(p, text); n != wrong {
			return p, n
		}
	}
	l, form := s.classify(st, text)
	p := st.pieceFor(l, form)
	if l == leafJSON {
		return p, s.addJSON(p, text)
	}
	if l != leafNull {
		st.last = p
	}
	return p, s.addLeaf(p, text)
}

// likelyStep returns the step with which a text begins if that is a comma and a plain name. It saves the walk for optional members.
func likelyStep(text []byte) []byte {
	quote := skipSpace(text, 1)
	if at(text, quote) != '"' {
		return nil
	}
	colon := jsonscan.PlainEnd(text, quote+1) + 1
	if at(text, colon) != ':' {
		return nil
	}
	return text[:skipSpace(text, colon+1)]
}

// classify tells what the leaf of a step is. Anything that fits no other column is JSON, if it is valid.
func (s *shredder) classify(st *step, text []byte) (l leaf, form uint8) {
	if st.to == nil {
		return leafEnd, 0
	}
	switch text[0] {
	case 'n':
		return leafNull, 0
	case 't', 'f':
		return leafBool, 0
	case '"':
		form = escapesOf(text)
		forms := []uint8{form}
		if st.last != nil && st.last.leaf == leafText {
			forms = []uint8{form | st.last.form, form} // so the forms of one writer add up to one
		}
		for _, form := range forms {
			if _, length := readText(&s.room, text, form); length != wrong {
				return leafText, form
			}
		}
	default:
		if n, length := parseNumber(text); length != wrong {
			return leafNumber, n.form()
		}
	}
	return leafJSON, 0
}

func (st *step) pieceFor(l leaf, form uint8) *piece {
	for _, p := range st.pieces {
		if p.leaf == l && p.form == form {
			return p
		}
	}
	p := &piece{batchPiece: batchPiece{text: st.text, leaf: l, form: form}, names: st.names, to: st.to}
	for i := range min(len(p.text), 16) {
		p.words[i/8] |= uint64(p.text[i]) << (i % 8 * 8)
		p.masks[i/8] |= 0xFF << (i % 8 * 8)
	}
	if l < leafNull {
		m := st.names[len(st.names)-1]
		if m.columns[l] == nil {
			m.columns[l] = &Column{Path: m.path, Kind: Kind(l), order: m.order}
		}
		p.column = m.columns[l]
	}
	st.pieces = append(st.pieces, p)
	return p
}

// stepOf returns the step with which a text begins, or nil if it does not continue a JSON object.
func (s *shredder) stepOf(before *piece, text []byte) *step {
	from := before.to
	length, _ := s.walk(before, text, nil)
	if length == wrong || length > maxStepBytes {
		return nil
	}
	if st := from.steps[string(text[:length])]; st != nil {
		return st
	}
	const perColumn = 8
	s.steps++
	if s.steps > perColumn*s.maxColumns || s.members > 2*s.maxColumns {
		s.isTooWide = true
		return nil
	}
	st := &step{text: string(text[:length])}
	_, st.to = s.walk(before, text, st)
	from.steps[st.text] = st
	return st
}

// walk passes over the text of a step, and returns its length. If st is not nil, walk gives it its members, and returns the
// object of its leaf.
func (s *shredder) walk(before *piece, text []byte, st *step) (length int, in *object) {
	in, i := before.to, skipSpace(text, 0)
	opener := byte(',')
	if before == &s.start {
		in, opener = &s.root, '{'
	}
	for before != &s.start && at(text, i) == '}' {
		in, i = in.parent, skipSpace(text, i+1)
		if in == nil && i == len(text) {
			return i, nil
		}
		if in == nil {
			return wrong, nil
		}
	}
	for depth := len(in.path) + 1; at(text, i) == opener; depth++ {
		i = skipSpace(text, i+1)
		if at(text, i) != '"' {
			break
		}
		n, err := s.scanner.Value(text[i:])
		if err != nil {
			break
		}
		name := text[i : i+n]
		if i = skipSpace(text, i+n); at(text, i) != ':' {
			break
		}
		if i = skipSpace(text, i+1); i == len(text) {
			break
		}
		isLeaf := text[i] != '{' || s.isOpaqueAt(text[i:], depth)
		if st != nil {
			s.room = s.room[:0]
			m := s.memberOf(in, jsonscan.Unquote(&s.room, name))
			st.names = append(st.names, m)
			if !isLeaf {
				in = m.enter(in)
			}
		}
		if isLeaf {
			return i, in
		}
		opener = '{'
	}
	return wrong, nil
}

// isOpaque reports whether a value in an object is a list, or an object whose members get no columns.
func (s *shredder) isOpaque(value []byte, in *object) bool {
	return at(value, 0) == '[' || at(value, 0) == '{' && s.isOpaqueAt(value, len(in.path)+1)
}

func (s *shredder) isOpaqueAt(object []byte, depth int) bool {
	return depth >= s.depth || at(object, skipSpace(object, 1)) == '}'
}

func (s *shredder) memberOf(in *object, name []byte) *member {
	m := in.members[string(name)]
	if m == nil {
		s.members++
		m = &member{path: append(slices.Clip(in.path), string(name)), order: s.members}
		in.members[string(name)] = m
	}
	return m
}

// enter returns the object for the values of a member of parent.
func (m *member) enter(parent *object) *object {
	if m.object == nil {
		m.object = &object{parent: parent, path: m.path, members: make(map[string]*member), steps: make(map[string]*step)}
	}
	return m.object
}

// at returns a byte of a text, or 0 behind it.
func at(text []byte, i int) byte {
	if i < len(text) {
		return text[i]
	}
	return 0
}

func skipSpace(text []byte, i int) int {
	for jsonscan.IsSpace(at(text, i)) {
		i++
	}
	return i
}
