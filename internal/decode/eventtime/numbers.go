package eventtime

import (
	"bytes"
	"errors"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

var units = map[string]time.Duration{"s": time.Second, "ms": time.Millisecond, "us": time.Microsecond, "ns": time.Nanosecond}

// isNumber tells numbers from dates, which have a sign in the middle or several points.
func isNumber(text []byte) bool {
	for i, c := range text {
		isSign := (c == '-' || c == '+') && (i == 0 || text[i-1]|0x20 == 'e')
		if c-'0' > 9 && c != '.' && c|0x20 != 'e' && !isSign {
			return false
		}
	}
	return len(text) > 0 && bytes.Count(text, []byte(".")) < 2
}

// form is what the digits of a number look like.
type form uint8

const (
	plainNumber form = iota
	digitDate        // as 20260304 or 20260304101500; Time.At has the date
	spreadsheet      // the format says that it is a day of a spreadsheet; Time.At has it

	// These have two meanings.
	maybeSpreadsheet
	maybeMonth
	maybeShortDate
	maybeDayFirst
	maybeMinute
	maybeSecond
)

// ambiguous has the other meaning of each form that has two, and the formats that choose between them.
var ambiguous = map[form]struct{ meaning, format, unit string }{
	maybeSpreadsheet: {"a day of a spreadsheet", excel, "s"},
	maybeMonth:       {"a year and a month", "%Y%m", "s"},
	maybeShortDate:   {"a date", "%y%m%d", "s"},
	maybeDayFirst:    {"a date", "%d%m%Y", "s"},
	maybeMinute:      {"a date with a time of day", "%Y%m%d%H%M", "ms"},
	maybeSecond:      {"a date with a time of day", "%Y%m%d%H%M%S", "ms"},
}

func (t *Time) isAmbiguous() bool { return t.form >= maybeSpreadsheet }

func (t *Time) errAmbiguous() error {
	other := ambiguous[t.form]
	return option.Errorf("%s can be %s, or a time since 1970; say which with {time-format %s} or {time-format %s}", t.number, other.meaning, other.format, other.unit)
}

func (p *Parser) number(text []byte) (Time, error) {
	t := Time{IsNumber: true}
	var err error
	size, isWhole := 0.0, false
	if len(text) <= 19 && !bytes.ContainsAny(text, ".eE") {
		t.number.whole, err = strconv.ParseInt(string(text), 10, 64)
		size, isWhole = float64(t.number.whole), err == nil
	}
	if !isWhole {
		if size, err = strconv.ParseFloat(string(text), 64); err != nil {
			return Time{}, p.notATime(string(text))
		}
		if t.number, err = parseNumber(text); err != nil {
			return Time{}, fmt.Errorf("%.64q is not a time: %w", text, err)
		}
	}

	unit, hasUnit := units[p.Format]
	if !hasUnit {
		unit = unitBySize(size)
	}
	t.Former = segments.Millis(math.Round(size * (float64(unit) / float64(time.Millisecond))))
	if unit < time.Millisecond && !bytes.ContainsAny(text, ".eE") { // a float64 lacks the last digits
		at, _ := t.number.times(unit)
		t.Former = at.Millis
	}

	switch {
	case hasUnit:
	case p.Format == excel:
		// Spreadsheets differ before March 1900, and end with the year 9999. They keep no more than milliseconds.
		const first, day1970, end = 61, 25569, 2958466
		if size < first || size >= end {
			return Time{}, p.notATime(string(text))
		}
		t.form, t.At.Millis = spreadsheet, segments.Millis(math.Round((size-day1970)*24*60*60*1000))
	case size < 1e4:
	case size < 1e5:
		t.form = maybeSpreadsheet
	default:
		t.form, t.At = formOf(text, t.number)
	}
	return t, nil
}

// unitBySize returns the unit in which a number is a time from 1973 to 5138. For these the units do not overlap.
func unitBySize(size float64) time.Duration {
	unit := time.Second
	for limit := 1e11; math.Abs(size) >= limit && unit > time.Nanosecond; limit *= 1000 {
		unit /= 1000
	}
	return unit
}

// formOf tells whether the digits of a number spell a date.
func formOf(text []byte, n number) (form, segments.Instant) {
	digits, _, _ := bytes.Cut(text, []byte("."))
	var date time.Time
	is := func(layout, value string) bool {
		var err error
		date, err = time.Parse(layout, value)
		return err == nil
	}
	hasYear := bytes.HasPrefix(text, []byte("19")) || bytes.HasPrefix(text, []byte("20")) || bytes.HasPrefix(text, []byte("21")) || bytes.HasPrefix(text, []byte("99991231"))
	found := plainNumber
	switch size := len(digits); {
	case size == 6 && hasYear && is("200601", string(digits)):
		found = maybeMonth
	case size == 6 && is("060102", string(digits)):
		found = maybeShortDate
	case size == 8 && hasYear && n.billionths == 0 && is("20060102", string(digits)),
		size == 14 && hasYear && is("20060102150405", string(text)),
		size == 17 && hasYear && is("20060102150405", string(text[:14])+"."+string(text[14:])):
		return digitDate, segments.InstantOf(date)
	case size == 8 && (hasYear || string(digits[4:6]) == "20"):
		found = maybeDayFirst
	case size == 12 && hasYear && is("200601021504", string(digits)):
		found = maybeMinute
	case size == 14 && hasYear:
		found = maybeSecond
	}
	return found, segments.Instant{}
}

// number is a decimal number, exactly: a float64 has too few digits for nanoseconds or log positions.
type number struct {
	whole      int64 // rounded down
	billionths int32 // to add to it
}

var errTooLarge = errors.New("it does not fit into 64 bits")

// parseNumber reads a text that strconv.ParseFloat accepts, and that has decimal digits. It keeps nine decimals.
func parseNumber(text []byte) (number, error) {
	isNegative := text[0] == '-'
	text = bytes.TrimLeft(text, "+-")
	exponent := 0
	if i := bytes.IndexAny(text, "eE"); i >= 0 {
		e, err := strconv.ParseInt(string(text[i+1:]), 10, 16)
		if err != nil {
			return number{}, errTooLarge
		}
		text, exponent = text[:i], int(e)
	}
	before, after, _ := bytes.Cut(text, []byte("."))
	point, count := len(before)+exponent, len(before)+len(after)
	digit := func(i int) int64 {
		switch {
		case i < 0 || i >= count:
			return 0
		case i < len(before):
			return int64(before[i] - '0')
		}
		return int64(after[i-len(before)] - '0')
	}
	var n number
	for i := range point {
		if n.whole > (math.MaxInt64-digit(i))/10 {
			return number{}, errTooLarge
		}
		n.whole = 10*n.whole + digit(i)
	}
	for i := point; i < point+9; i++ {
		n.billionths = 10*n.billionths + int32(digit(i))
	}
	if isNegative {
		n.whole = -n.whole
		if n.billionths > 0 {
			n.whole, n.billionths = n.whole-1, 1e9-n.billionths
		}
	}
	return n, nil
}

func (n number) String() string {
	if n.billionths == 0 {
		return strconv.FormatInt(n.whole, 10)
	}
	return strconv.FormatFloat(float64(n.whole)+float64(n.billionths)/1e9, 'f', -1, 64)
}

// times returns the time that is n units after 1970, rounded down to nanoseconds.
func (n number) times(unit time.Duration) (segments.Instant, error) {
	nanos := int64(n.billionths) * int64(unit) / 1e9
	millis := n.whole
	switch {
	case unit == time.Second:
		if n.whole >= math.MaxInt64/1000 || n.whole <= math.MinInt64/1000 {
			return segments.Instant{}, errTooLarge
		}
		millis = n.whole*1000 + nanos/segments.NanosPerMilli
		nanos %= segments.NanosPerMilli
	case unit < time.Millisecond:
		perMilli := int64(time.Millisecond / unit)
		millis = n.whole / perMilli
		rest := n.whole % perMilli
		if rest < 0 {
			millis, rest = millis-1, rest+perMilli
		}
		nanos += rest * int64(unit)
	}
	return segments.Instant{Millis: segments.Millis(millis), Nanos: int32(nanos)}, nil
}

// bend is the time in the year 5138 at which the size of a number would suggest the next smaller unit.
const bend segments.Millis = 1e14

// counts is times for a number that may be a counter or a log position. Beyond bend each further unit counts as one
// nanosecond. So all of int64 keeps its order, and lies before the year 5500, which every reader of tables can show.
func (n number) counts(unit time.Duration) (segments.Instant, error) {
	if unit == time.Nanosecond {
		return n.times(unit)
	}
	first := int64(bend) / 1000 * int64(time.Second/unit)
	if n.whole < first {
		return n.times(unit)
	}
	n.whole -= first
	at, err := n.times(time.Nanosecond)
	at.Millis += bend
	return at, err
}
