package shred

import (
	"math/bits"
	"unicode/utf8"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/value/shred/integers"
	"github.com/ledgerfold/ledgerfold/internal/value/shred/template"
)

// Most rows have the shape of the row before, and only plain leaves. The leaves of many such rows are found at once, and then copied
// column by column. What is added is the same as with shredder.add, which takes each row that stops this.

// alikeRows is what a shredder keeps for addAlike.
type alikeRows struct {
	mix
	unlisted *matcher // of the last shape, if that is not in the tree and has one

	leaves []Span
	// Where shapes change often, a try would cost more than it saves. So the rows between two tries double while these fail.
	nextTry, pause int
	groupRows      int
}

// matcher finds the leaves of the rows with one shape.
type matcher struct {
	template.Template
	shape        *shape
	escapesOther bool  // the shape has a string whose form escapes what is not ASCII
	slots        []int // of its leaves in a mix
}

// addAlike adds rows from the current one on that have the last shape, or others that take turns with it, and returns how many.
func (s *shredder) addAlike(values []Span) int {
	const groupLeaves, leastRows, longestPause = 2048, 4, 256
	a := &s.alike
	if s.row < a.nextTry || len(s.last.pieces) < 2 {
		return 0
	}
	a.groupRows = min(max(a.groupRows, leastRows), max(groupLeaves/len(s.last.pieces), 32))
	group, count := values[s.row:min(len(values), s.row+a.groupRows)], 0
	if last := s.matcherOfLast(); last != nil {
		count = s.addGroup(group, last)
	}
	a.groupRows = 2 * count
	if count >= leastRows {
		a.pause = 0
	} else {
		a.pause = min(2*a.pause+1, longestPause)
	}
	if count < len(group) {
		a.nextTry = s.row + count + 1 + a.pause
	}
	return count
}

// matcherOfLast returns nil if the last shape has a leaf that a template cannot find.
func (s *shredder) matcherOfLast() *matcher {
	a, isListed := &s.alike, s.last != &s.unlisted
	known := a.unlisted
	if isListed {
		known = a.find(s.last)
	}
	if known != nil {
		return known
	}
	m := &matcher{shape: s.last}
	for _, p := range s.last.pieces {
		switch {
		case p.leaf == leafJSON, p.leaf == leafText && p.form&(escapesSlash|escapesHTML) != 0:
			return nil
		case p.leaf == leafText:
			m.Add(p.text, template.String)
			m.escapesOther = m.escapesOther || p.form&escapesUnicode != 0
		case p.leaf == leafEnd:
			m.Add(p.text, template.End)
		default:
			m.Add(p.text, template.Word)
		}
	}
	if isListed {
		a.add(m)
	} else {
		a.unlisted = m
	}
	return m
}

// addGroup adds the first rows of a group, and returns how many.
func (s *shredder) addGroup(group []Span, last *matcher) int {
	const longRun = 32
	a := &s.alike
	leaves, count, isASCII := last.Match(a.leaves[:0], s.text, group)
	a.leaves = leaves
	if mayTakeTurns := len(a.shapes) > 1 && last != a.unlisted; mayTakeTurns && count < min(len(group), longRun) {
		return s.addMixed(group, last)
	}
	if count == 0 || !isASCII && (last.escapesOther || !utf8.Valid(s.text[group[0].From:group[count-1].To])) {
		return 0
	}
	count = s.addColumns(s.last.pieces[:len(s.last.pieces)-1], leaves, count)
	s.addSameShapes(count)
	s.pieces += count * len(s.last.pieces)
	return count
}

// addColumns adds the leaves of some rows, which have one for each of some pieces. It stops at a row with a leaf of another kind or form, and
// returns how many it has added.
func (s *shredder) addColumns(pieces []*piece, leaves []Span, rows int) int {
	count := rows
	for i, p := range pieces {
		if count == 0 {
			break
		}
		spans := leaves[i : count*len(pieces)]
		switch p.leaf {
		case leafText:
			s.vectorOf(p.column).addTexts(s.text, spans, len(pieces))
		case leafNumber:
			count = s.vectorOf(p.column).addNumbers(s.text, spans, len(pieces), p.form)
		case leafBool:
			count = s.vectorOf(p.column).addBools(s.text, spans, len(pieces))
		default:
			count = countNulls(spans, len(pieces))
		}
	}
	if count < rows {
		s.truncate(s.row + count)
	}
	return count
}

func (s *shredder) addSameShapes(rows int) {
	for range rows {
		s.batch.shapes = append(s.batch.shapes, sameShape)
	}
}

// countNulls returns how many of every stride'th span are null before the first that is not.
func countNulls(spans []Span, stride int) (count int) {
	for count*stride < len(spans) && spans[count*stride] == NoValue {
		count++
	}
	return count
}

// addNumbers is addTexts for numbers of a form, which have template.Slack. It stops at any other word, and returns how many it has added.
func (v *vector) addNumbers(text []byte, spans []Span, stride int, form uint8) int {
	count, had := (len(spans)+stride-1)/stride, v.length
	v.numbers, v.decimals = grow.Room(v.numbers, count), grow.Room(v.decimals, count)
	numbers, decimals := v.numbers[had:had+count], v.decimals[had:had+count]
	text = text[:cap(text)]
	for i := integers.ParseShort(numbers, decimals, integers.Texts{Text: text, Spans: spans, Stride: stride}, form); i < count; i++ {
		span := spans[i*stride]
		if span.From < 0 {
			v.markNull(had + i)
			numbers[i], decimals[i] = 0, 0
			continue
		}
		n, ok := wordNumber(little.Uint64(text[span.From:]), uint(span.To-span.From))
		if !ok {
			var length int
			n, length = parseNumber(text[span.From:span.To])
			ok = length == int(span.To-span.From)
		}
		if !ok || !n.hasForm(form) {
			count = i
			break
		}
		numbers[i], decimals[i] = n.digits, n.decimals
	}
	v.length += count
	v.numbers, v.decimals = v.numbers[:v.length], v.decimals[:v.length]
	return count
}

// wordNumber is parseNumber for a number without a sign that fills the first bytes of a word.
func wordNumber(word uint64, length uint) (n number, ok bool) {
	const ones, point = 0x0101010101010101, '.' ^ '0'
	word ^= ones * '0'
	if length-1 >= 8 || byte(word) > 9 || byte(word) == 0 && length > 1 && byte(word>>8) != point {
		return n, false
	}
	word <<= (64 - 8*length) & 63
	if others := (word | (word + ones*(0x80-10))) & (ones * 0x80); others != 0 {
		place := uint(bits.TrailingZeros64(others)) & 56
		if others&(others-1) != 0 || byte(word>>place) != point || place == 56 {
			return n, false
		}
		n.decimals = uint8(7 - place/8)
		word = word>>place>>8<<place<<8 | word&(1<<place-1)<<8
	}
	n.digits = int64(valueOfDigits(word))
	return n, true
}

// addBools is addNumbers for true and false.
func (v *vector) addBools(text []byte, spans []Span, stride int) (count int) {
	for ; count*stride < len(spans); count++ {
		span := spans[count*stride]
		if span == NoValue {
			v.resize(v.length + 1)
			continue
		}
		word := text[span.From:span.To]
		if string(word) != "true" && string(word) != "false" {
			break
		}
		v.addBool(word[0] == 't')
	}
	return count
}
