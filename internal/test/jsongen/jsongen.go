// Package jsongen makes seeded streams of values for tests. Most are JSON objects of one producer, with all the spellings that
// producers have. Some are damaged, or no JSON at all.
package jsongen

import (
	"fmt"
	"math"
	"math/rand/v2"
	"strconv"
	"strings"
)

// Stream is the values of one producer.
type Stream struct {
	r       *rand.Rand
	members []member
	space   [4]string // behind a brace, a name, a colon and a comma
	escape  func(r rune) string

	shuffles, damages int // once in so many values; 0: never
}

type member struct {
	name    string // as it is written
	leaf    func() string
	members []member // instead of a leaf
	absent  int      // once in so many values; 0: never
	other   int      // once in so many values it has a leaf of any kind
}

// New returns the stream of a seed. If isValid, each value is a JSON object whose names are distinct.
func New(seed uint64, isValid bool) *Stream {
	s := &Stream{r: rand.New(rand.NewPCG(seed, 0x6a736f6e))}
	s.space = pick(s, [4]string{}, [4]string{}, [4]string{"", "", " ", " "}, [4]string{"\n\t", " ", " ", "\r\n  "})
	s.escape = s.escaper()
	s.shuffles = pick(s, 0, 0, 1, 20)
	if !isValid {
		s.damages = pick(s, 0, 2, 30)
	}
	s.members = s.object(0, isValid)
	return s
}

func pick[T any](s *Stream, from ...T) T { return from[s.r.IntN(len(from))] }

func (s *Stream) oneIn(n int) bool { return n > 0 && s.r.IntN(n) == 0 }

func (s *Stream) object(depth int, isValid bool) (members []member) {
	names := []string{"id", "ID", "a", "b", "a.b", "key", "value", "_rest", "", "größe", `tab\t`, "x_base64", "two words", "n", "when"}
	if !isValid {
		names = append(names, `\u0061`, "a")
	}
	isFlat := s.oneIn(2)
	for _, i := range s.r.Perm(len(names))[:1+s.r.IntN(6)] {
		m := member{name: names[i], leaf: s.leaves(), absent: pick(s, 0, 0, 0, 2, 10), other: pick(s, 0, 0, 0, 3, 50)}
		if !isFlat && depth < 10 && s.oneIn(4) {
			m.members = s.object(depth+1, isValid)
		}
		members = append(members, m)
	}
	return members
}

// leaves returns a source of leaves of one kind.
func (s *Stream) leaves() func() string {
	r, bits, decimals, count := s.r, 1+s.r.IntN(63), s.r.IntN(20), int64(0)
	words := []string{s.text(), s.text(), s.text()}
	return pick(s,
		func() string { return strconv.FormatInt(r.Int64()>>(63-bits)-int64(r.IntN(100)), 10) },
		func() string { count += 1 + count/50%1e9; return strconv.FormatInt(count, 10) }, // it outgrows each width
		func() string {
			return strconv.FormatFloat(r.NormFloat64()*math.Pow(2, float64(bits/2)), 'f', decimals, 64)
		},
		func() string { return strconv.FormatFloat(float64(r.IntN(2000)-1000)/100, 'f', -1, 64) },
		func() string {
			return strconv.FormatFloat(r.NormFloat64()*math.Pow(10, float64(r.IntN(12)-6)), 'g', -1, 64)
		},
		func() string {
			return pick(s, "0", "-0", "0.0", "-0.0", "1.50", "1E3", "9007199254740993", "9223372036854775807", "-9223372036854775808",
				"9223372036854775808", "0.000000000000000001", "0.0000000000000000001", "9.223372036854775807", "999999999999.5", "100")
		},
		func() string { return pick(s, "true", "false", "null") },
		func() string { return pick(s, words...) },
		func() string { count++; return `"` + strconv.FormatInt(count*count/400, 36) + `"` }, // it outgrows a dictionary
		s.text,
		func() string { return fmt.Sprintf(`"2026-0%d-01T10:00:0%dZ"`, 1+r.IntN(9), r.IntN(10)) },
		func() string { return pick(s, "[]", "{}", "{ }", `[1, "a", {"b": null}]`, "["+s.text()+"]") },
	)
}

func (s *Stream) text() string {
	var b strings.Builder
	b.WriteByte('"')
	for range s.r.IntN(12) {
		c := rune('a' + s.r.IntN(26))
		if s.oneIn(5) {
			c = pick(s, []rune("\"\\/<&\n\b\f\x00\x1f\x7fé日😀\u2028\ufffd")...)
		}
		b.WriteString(s.escape(c))
	}
	return b.String() + `"`
}

// escaper returns how a producer writes characters. Some do not keep to one way.
func (s *Stream) escaper() func(rune) string {
	unit := pick(s, `\u%04x`, `\u%04X`)
	also := pick(s, "", "/", "<&\u2028", "é日😀\u2028\ufffd", "é日😀\u2028\ufffd\x7f")
	short := map[rune]string{'"': `\"`, '\\': `\\`, '/': `\/`, '\n': `\n`}
	if s.oneIn(2) {
		short['\b'], short['\f'] = `\b`, `\f`
	}
	whims := pick(s, 0, 0, 0, 20)
	return func(c rune) string {
		switch isWhim := s.oneIn(whims); {
		case c >= ' ' && c != '"' && c != '\\' && !strings.ContainsRune(also, c) && !isWhim:
			return string(c)
		case short[c] != "" && !isWhim:
			return short[c]
		case c > 0xFFFF:
			return fmt.Sprintf(unit+unit, 0xD800+(c-0x10000)>>10, 0xDC00+c&0x3FF)
		}
		return fmt.Sprintf(unit, c)
	}
}

// Next returns the next value, which is not nil.
func (s *Stream) Next() []byte {
	value := s.appendObject(nil, s.members)
	if !s.oneIn(s.damages) {
		return value
	}
	at := s.r.IntN(len(value))
	switch s.r.IntN(5) {
	case 0:
		return value[:at]
	case 1:
		return value[at:]
	case 2:
		value[at] = byte(s.r.IntN(256))
		return value
	}
	insert := pick(s, " ", "\n", "}", "{", ",", `"`, `\`, "0", ".", "-", "e", "NaN", `\ud83d`, "\xff", "\ufeff", "null")
	at += s.r.IntN(2)
	return append(append(append([]byte{}, value[:at]...), insert...), value[at:]...)
}

func (s *Stream) appendObject(dst []byte, members []member) []byte {
	if s.oneIn(s.shuffles) {
		members = append([]member{}, members...)
		s.r.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	}
	dst = append(append(dst, '{'), s.space[0]...)
	comma := ""
	for i, m := range members {
		if s.oneIn(m.absent) && (comma != "" || i < len(members)-1) {
			continue
		}
		dst = fmt.Appendf(dst, `%s"%s"%s:%s`, comma, m.name, s.space[1], s.space[2])
		comma = "," + s.space[3]
		switch {
		case s.oneIn(m.other):
			dst = append(dst, s.leaves()()...)
		case m.members != nil:
			dst = s.appendObject(dst, m.members)
		default:
			dst = append(dst, m.leaf()...)
		}
	}
	return append(append(dst, s.space[0]...), '}')
}
