package values

import (
	"bytes"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// AddAll adds some cells to a member of a batch, which then has the same values as with AppendJSON. It may use *room.
// It reports false if a value cannot be converted.
func (c *Column) AddAll(m *shred.Member, cells [][]byte, stride int, room *[]byte) bool {
	for at := 0; at < len(cells); at += stride {
		cell := cells[at]
		if cell == nil {
			m.AddNull()
			continue
		}
		switch c.family {
		case texts:
			if c.Decoder == nil {
				m.AddText(cell) // the batch checks that it is UTF-8
				continue
			}
		case integers, decimals:
			if digits, scale, isShort := shortNumber(cell); isShort {
				m.AddDecimal(digits, scale)
				continue
			}
		case doubles:
			if f, err := parseDouble(cell); err == nil {
				m.AddDouble(f)
				continue
			}
		case datetimes, timestamps:
			*room = appendTimestamp((*room)[:0], cell, c.family == timestamps)
			m.AddText((*room)[1 : len(*room)-1]) // it has no escapes
			continue
		}
		json, err := c.appendValue((*room)[:0], cell)
		if err != nil {
			return false
		}
		*room = json
		m.AddJSON(json)
	}
	return true
}

// shortNumber reads a number of at most 18 digits without an exponent.
func shortNumber(text []byte) (digits int64, scale uint8, ok bool) {
	const mostBytes = 18
	unsigned := bytes.TrimPrefix(text, []byte("-"))
	if len(unsigned) == 0 || len(unsigned) > mostBytes {
		return 0, 0, false
	}
	for i, c := range unsigned {
		switch {
		case c-'0' <= 9:
			digits = 10*digits + int64(c-'0')
		case c == '.':
			scale = uint8(len(unsigned) - i - 1)
		default:
			return 0, 0, false
		}
	}
	if len(unsigned) < len(text) {
		return -digits, scale, digits != 0
	}
	return digits, scale, true
}
