// Package jsonscan checks JSON and finds the members of an object in the same pass, without
// allocating. It accepts what encoding/json/jsontext accepts with duplicate names allowed; a fuzz
// test compares the two. It does not say what is wrong with a text: jsontext does that.
package jsonscan

import (
	"cmp"
	"encoding/binary"
	"errors"
	"math/bits"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// Member is the place of a member in the text of its object. The name includes its quotes.
type Member struct {
	NameFrom, NameTo int32
	From, To         int32
}

// Name returns the name as it is written between its quotes.
func (m Member) Name(text []byte) []byte { return text[m.NameFrom+1 : m.NameTo-1] }

// Value returns the JSON of the value.
func (m Member) Value(text []byte) []byte { return text[m.From:m.To:m.To] }

// Scanner reads values. Its fields describe the last one. The zero value is ready to use.
type Scanner struct {
	Members  []Member // if it is an object
	IsSpaced bool     // it has white space between its tokens

	MaxMembers int // of the outermost object; limits.Columns when 0

	open []byte // the brackets that close what is open
}

// ErrSyntax says that a text is wrong, or cut off.
var ErrSyntax = errors.New("not JSON")

// Value reads the value with which text begins, and returns its length. Text has less than 2 GiB, and no
// white space in front. The errors are ErrSyntax, limits.ErrDepth and limits.ErrColumns.
func (s *Scanner) Value(text []byte) (int, error) {
	s.Members, s.IsSpaced = s.Members[:0], false
	if at(text, 0) != '{' {
		return s.valueEnd(text, 0, limits.Depth)
	}
	i := s.skip(text, 1)
	if at(text, i) == '}' {
		return i + 1, nil
	}
	most := cmp.Or(s.MaxMembers, limits.Columns)
	for {
		if !s.IsSpaced {
			var n int
			n, i = simpleMembers(s.Members[len(s.Members):min(most, cap(s.Members))], text, i)
			s.Members = s.Members[:len(s.Members)+n]
			i = s.skip(text, i)
		}
		// The last member is read here, as is any member that is not simple.
		if at(text, i) != '"' {
			break
		}
		nameFrom := i
		if i = plainWords(text, i+1); at(text, i) == '"' {
			i++
		} else {
			i = stringEnd(text, i)
		}
		nameTo := i
		if at(text, i) != ':' {
			if i = s.skip(text, i); at(text, i) != ':' {
				break
			}
		}
		i = s.skip(text, i+1)
		from := i
		switch c := at(text, i); {
		case c == '"':
			if i = plainWords(text, i+1); at(text, i) == '"' {
				i++
			} else {
				i = stringEnd(text, i)
			}
		case c-'1' < 9:
			if i = digitWords(text, i); at(text, i) != ',' {
				i = numberEnd(text, from)
			}
		default:
			var err error
			if i, err = s.valueEnd(text, i, limits.Depth-1); err != nil {
				return 0, err
			}
		}
		if len(s.Members) == most && i != wrong {
			return 0, limits.ErrColumns
		}
		s.Members = append(s.Members, Member{int32(nameFrom), int32(nameTo), int32(from), int32(i)})
		if at(text, i) != ',' {
			if i = s.skip(text, i); at(text, i) == '}' {
				return i + 1, nil
			} else if at(text, i) != ',' {
				break
			}
		}
		i = s.skip(text, i+1)
	}
	return 0, ErrSyntax
}

// simpleMembers fills room with the members from i on, as long as they are simple: a plain name, a plain string, null or a
// number that begins with 1 to 9 and has no exponent, and a comma, without white space in between. It returns their
// number, and the place after the last comma.
//
// Most members are simple. This loop calls no function that is not inlined, so its variables stay in registers.
func simpleMembers(room []Member, text []byte, i int) (n, next int) {
	for n := range room {
		if at(text, i) != '"' {
			return n, i
		}
		quote := plainWords(text, i+1)
		if at(text, quote) != '"' || at(text, quote+1) != ':' {
			return n, i
		}
		from := quote + len(`":`)
		var to int
		switch c := at(text, from); {
		case c == '"':
			to = plainWords(text, from+1)
			if at(text, to) != '"' {
				return n, i
			}
			to++
		case c-'1' < 9:
			to = digitWords(text, from)
			if at(text, to) == '.' && at(text, to+1)-'0' < 10 {
				to = digitWords(text, to+1)
			}
		case c == 'n':
			to = wordEnd(text, from, "null")
		default:
			return n, i
		}
		if at(text, to) != ',' {
			return n, i
		}
		m := &room[n]
		m.NameFrom, m.NameTo, m.From, m.To = int32(i), int32(quote+1), int32(from), int32(to)
		i = to + 1
	}
	return len(room), i
}

// IsWithin reports whether a text begins with a value of at most so many levels.
func (s *Scanner) IsWithin(text []byte, depth int) bool {
	_, err := s.valueEnd(text, 0, depth)
	return err == nil
}

// valueEnd returns the end of the value at i, which may have so many levels.
func (s *Scanner) valueEnd(text []byte, i, depth int) (int, error) {
	s.open = s.open[:0]
	for hasName := false; ; {
		if hasName {
			if at(text, i) != '"' {
				return 0, ErrSyntax
			}
			if i = s.skip(text, stringEnd(text, i+1)); at(text, i) != ':' {
				return 0, ErrSyntax
			}
			i = s.skip(text, i+1)
		}
		switch c := at(text, i); c {
		case '"':
			i = stringEnd(text, i+1)
		case '{', '[':
			if len(s.open) == depth {
				return 0, limits.ErrDepth
			}
			closing := c + ('}' - '{')
			if i = s.skip(text, i+1); at(text, i) != closing {
				s.open, hasName = append(s.open, closing), c == '{'
				continue
			}
			i++
		case 'n':
			i = wordEnd(text, i, "null")
		case 't':
			i = wordEnd(text, i, "true")
		case 'f':
			i = wordEnd(text, i, "false")
		default:
			i = numberEnd(text, i)
		}
		if i == wrong {
			return 0, ErrSyntax
		}
		// A value ends at i, and may be the last one of what is around it.
		for {
			if len(s.open) == 0 {
				return i, nil
			}
			closing := s.open[len(s.open)-1]
			if i = s.skip(text, i); at(text, i) == ',' {
				i, hasName = s.skip(text, i+1), closing == '}'
				break
			}
			if at(text, i) != closing {
				return 0, ErrSyntax
			}
			s.open, i = s.open[:len(s.open)-1], i+1
		}
	}
}

// wrong is the end of a token that is none.
const wrong = -1

// at returns a byte of a text, or 0 outside of it.
func at(text []byte, i int) byte {
	if uint(i) < uint(len(text)) {
		return text[i]
	}
	return 0
}

// IsSpace reports whether c is white space of JSON.
func IsSpace(c byte) bool { return c <= ' ' && (c == ' ' || c == '\n' || c == '\r' || c == '\t') }

func (s *Scanner) skip(text []byte, i int) int {
	for IsSpace(at(text, i)) {
		s.IsSpaced = true
		i++
	}
	return i
}

func wordEnd(text []byte, i int, word string) int {
	if end := i + len(word); end <= len(text) && string(text[i:end]) == word {
		return end
	}
	return wrong
}

// IsNumber reports whether all of text is a number of JSON.
func IsNumber(text []byte) bool { return numberEnd(text, 0) == len(text) }

func numberEnd(text []byte, i int) int {
	if at(text, i) == '-' {
		i++
	}
	if at(text, i) == '0' {
		i++
	} else {
		i = digitsEnd(text, i)
	}
	if at(text, i) == '.' {
		i = digitsEnd(text, i+1)
	}
	if at(text, i)|0x20 == 'e' {
		if i++; at(text, i) == '+' || at(text, i) == '-' {
			i++
		}
		i = digitsEnd(text, i)
	}
	return i
}

// digitWords passes over digits as plainWords passes over text.
func digitWords(text []byte, i int) int {
	for ; i <= len(text)-8; i += 8 {
		w := binary.LittleEndian.Uint64(text[i:i+8]) ^ ones*'0'
		if found := (w | (w + ones*(0x80-10))) & tops; found != 0 {
			return i + bits.TrailingZeros64(found)>>3
		}
	}
	return i
}

func digitsEnd(text []byte, from int) int {
	i := digitWords(text, from)
	for at(text, i)-'0' < 10 {
		i++
	}
	if i == from {
		return wrong
	}
	return i
}

// AppendCompact adds valid JSON without the white space between its tokens. Its strings need not be
// UTF-8. dst may be text[:0].
func AppendCompact(dst, text []byte) []byte {
	from := 0
	for i := 0; i < len(text); {
		switch c := text[i]; {
		case c == '"':
			for i = plainWords(text, i+1); text[i] != '"'; i = plainWords(text, i+1) {
				if text[i] == '\\' {
					i++
				}
			}
			i++
		case c <= ' ':
			dst = append(dst, text[from:i]...)
			i++
			from = i
		default:
			i++
		}
	}
	return append(dst, text[from:]...)
}
