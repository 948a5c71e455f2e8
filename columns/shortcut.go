package columns

import (
	"bytes"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/jsonscan"
)

// A shortcut adds the usual values of a column straight from their JSON, which jsonscan.Lenient has accepted and which is not null.
// It decides nothing: what it does not add goes to the adder of the column, and a fuzz test shows that both add the same.
type shortcut func(to *vector, json []byte) bool

func noShortcut(*vector, []byte) bool { return false }

// shortcutOf returns the shortcut of a column. s is that of the row.
func shortcutOf(c Column, hint declared.Kind, s *splitter) shortcut {
	readsTexts := c.IsGiven || hint != declared.Any
	spelled := func(json []byte) []byte {
		if json[0] == '"' && readsTexts {
			return json[1 : len(json)-1]
		}
		return json
	}
	switch digits, scale, isDecimal := c.Type.decimal(); {
	case c.Type == String:
		return func(to *vector, json []byte) bool {
			if json[0] == '"' {
				json = s.unquote(json)
			}
			to.addBytes(json)
			return true
		}
	case c.Type == Int53, c.Type == Long:
		return func(to *vector, json []byte) bool {
			n, fraction, ok := shortNumber(spelled(json))
			if ok = ok && fraction == 0 && (c.Type == Long || isInt53(n)); ok {
				to.addNumber(n)
			}
			return ok
		}
	case c.Type == Double:
		return func(to *vector, json []byte) bool { return addDouble(to, spelled(json)) }
	case c.Type == Date && readsTexts, c.Type == Timestamp && readsTexts:
		return func(to *vector, json []byte) bool { return addTime(to, spelled(json), c.Type == Date) }
	case isDecimal && !isInferred(c, hint):
		return func(to *vector, json []byte) bool {
			n, fraction, ok := shortNumber(spelled(json))
			left := min(digits, shortDigits) - (scale - fraction) // digits for n
			if ok = ok && fraction <= scale && left >= 0 && max(n, -n) < powersOfTen[left]; ok {
				n *= powersOfTen[scale-fraction]
				to.addDecimal(n, n>>63)
			}
			return ok
		}
	}
	return noShortcut
}

func addDouble(to *vector, text []byte) (ok bool) {
	var f float64
	if len(text) <= exactDigits {
		n, fraction, isShort := shortNumber(text)
		f, ok = float64(n)/float64(powersOfTen[fraction]), isShort // both are exact, so the quotient is the nearest double
	} else if bytes.IndexByte(text, '.') >= 0 && jsonscan.IsNumber(text) {
		var spelled spelling
		f, spelled = parseFloat(text, 64)
		ok = spelled >= faithful // also an inferred column takes these
	}
	if ok {
		to.addFloat(f)
	}
	return ok
}

func addTime(to *vector, text []byte, isDate bool) bool {
	at, ok := isoTime(text)
	switch {
	case !ok || isDate != (len(text) == len(time.DateOnly)) || at.Nanosecond()%1000 != 0:
		return false
	case isDate:
		to.addNumber(at.Unix() / secondsPerDay)
	default:
		to.addNumber(at.UnixMicro())
	}
	return true
}
