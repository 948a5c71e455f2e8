package columns

import (
	"bytes"
	"math"
	"regexp"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// cellType returns the lowest type that loses nothing of a cell of CSV. It is stricter than the
// spellings that a declared column takes: 01067, +49 and 1,5 are texts.
func cellType(f *field) Type {
	if !f.isText() {
		return f.typ
	}
	text := f.bytes
	switch string(text) {
	case "":
		return None
	case "true", "True", "TRUE", "false", "False", "FALSE":
		return Boolean
	case "NaN":
		return Double
	case "-0":
		return String
	}
	if jsonscan.IsNumber(text) {
		// Programs print exponents with a point or a sign. 12E3 is a code, and so is an integer that no long holds.
		if t := numberType(text); t != Double || bytes.ContainsAny(text[1:], ".+-") {
			return t
		}
		return String
	}
	return timeType(f)
}

// timeType returns Date or Timestamp for a text of ISO 8601 that such a column holds exactly, and else String.
func timeType(f *field) Type {
	text := f.bytes
	if len(text) < len(time.DateOnly) || text[4] != '-' || text[7] != '-' {
		return String
	}
	switch _, ok := microsOf(Timestamp, f); {
	case !ok:
		return String
	case len(text) == len(time.DateOnly):
		return Date
	}
	return Timestamp
}

// The numbers of spreadsheets: a sign, digits that may be in groups, a fraction and an exponent.
var (
	withPoint = lazy.Regexp(`^(?:\+|(-))?(\d*|[1-9]\d{0,2}(?:[, '\x{a0}\x{202f}]\d{3})+)(?:\.(\d*))?([eE][-+]?\d+)?$`)
	withComma = lazy.Regexp(`^(?:\+|(-))?(\d*|[1-9]\d{0,2}(?:[. '\x{a0}\x{202f}]\d{3})+)(?:,(\d+))?([eE][-+]?\d+)?$`)
)

// longestSpelling is more bytes than people write for a number or a time.
const longestSpelling = 128

// respellNumber makes f the number that its text spells, if it spells exactly one: 1,234 may be two.
func (f *field) respellNumber() bool {
	text := bytes.TrimSpace(f.bytes)
	if !f.isText() || len(text) == 0 {
		return false
	}
	if !jsonscan.IsNumber(text) {
		point, comma := numberBy(withPoint(), text), numberBy(withComma(), text)
		if text = point; text == nil {
			text = comma
		}
		if text == nil || comma != nil && !bytes.Equal(text, comma) {
			return false
		}
	}
	f.typ, f.json, f.bytes = numberType(text), text, text
	return true
}

// numberBy returns the JSON of a number that is written in a form, or nil.
func numberBy(form *regexp.Regexp, text []byte) []byte {
	if len(text) > longestSpelling {
		return nil
	}
	parts := form.FindSubmatch(text)
	if parts == nil || len(parts[2])+len(parts[3]) == 0 {
		return nil
	}
	number := bytes.Clone(parts[1])
	for _, c := range parts[2] {
		if '0' <= c && c <= '9' {
			number = append(number, c)
		}
	}
	if len(parts[2]) == 0 {
		number = append(number, '0')
	}
	if len(parts[3]) > 0 {
		number = append(append(number, '.'), parts[3]...)
	}
	if number = append(number, parts[4]...); !jsonscan.IsNumber(number) {
		return nil // it begins with zeros, which a number would lose
	}
	return number
}

// wordIn looks up a field, in lower case.
func wordIn[T any](words map[string]T, f *field) (meaning T, ok bool) {
	var word [len("-infinity")]byte
	text := bytes.TrimSpace(f.bytes)
	if len(text) > len(word) {
		return meaning, false
	}
	for i, c := range text {
		if word[i] = c; 'A' <= c && c <= 'Z' {
			word[i] += 'a' - 'A'
		}
	}
	meaning, ok = words[string(word[:len(text)])]
	return meaning, ok
}

var booleans = map[string]bool{
	"true": true, "t": true, "yes": true, "y": true, "1": true, "1.0": true,
	"false": false, "f": false, "no": false, "n": false, "0": false, "0.0": false,
}

// nonNumbers are the doubles that JSON can only have as texts.
var nonNumbers = map[string]float64{
	"nan": math.NaN(), "inf": math.Inf(1), "+inf": math.Inf(1), "infinity": math.Inf(1), "-inf": math.Inf(-1), "-infinity": math.Inf(-1),
}

// timeLayouts are those that have one meaning, besides those of segments.ParseTime.
var timeLayouts = []string{
	"2006-01-02 15:04", "2006-01-02T15:04", "2006-01-02 15:04:05Z0700", "2006-01-02T15:04:05Z0700", "2006-01-02 15:04:05 Z0700",
	"2006-01-02 15:04:05 Z07:00", "2006-01-02 15:04:05 UTC", "2006/1/2", "2006/1/2 15:04", "2006/1/2 15:04:05",
	"2.1.2006", "2.1.2006 15:04", "2.1.2006 15:04:05", "2006-01-02Z", "2006-01-02T15:04:05Z07",
	"2006-01-02T15:04Z07:00", "2006-01-02T15:04Z0700", "2006-01-02T15:04Z07",
	"2006-01-02 15:04Z07:00", "2006-01-02 15:04Z0700", "2006-01-02 15:04Z07",
}

// timeRange matches a text such as "2026-03-04 14:00-15:00", whose end is more likely a second time than a zone.
var timeRange = lazy.Regexp(`^\S+ +\d+:\d+-`)

// timeOf returns the time that a field spells.
func timeOf(f *field) (time.Time, bool) {
	if !f.isText() || len(f.bytes) > longestSpelling {
		return time.Time{}, false
	}
	if at, ok := isoTime(f.bytes); ok {
		return at, true
	}
	text := strings.ToUpper(string(f.bytes)) // RFC 3339 allows t and z
	at, err := segments.ParseTime(text)
	for i := 0; err != nil && i < len(timeLayouts); i++ {
		at, err = time.Parse(timeLayouts[i], text)
	}
	return at, err == nil && !timeRange().MatchString(text)
}

// isoTime reads the usual ones of the forms that segments.ParseTime knows, many times as fast: a date, which
// may go on with a time, a fraction and a zone.
func isoTime(text []byte) (time.Time, bool) {
	if len(text) < len(time.DateOnly) || text[4] != '-' || text[7] != '-' {
		return time.Time{}, false
	}
	century, year, month, day := twoDigits(text, 99), twoDigits(text[2:], 99), twoDigits(text[5:], 12), twoDigits(text[8:], 31)
	if min(century, year, month-1, day-1) < 0 || day > 28 && time.Date(century*100+year, time.Month(month), day, 0, 0, 0, 0, time.UTC).Day() != day {
		return time.Time{}, false
	}
	date := daysSince1970(century*100+year, month, day) * secondsPerDay
	if len(text) == len(time.DateOnly) {
		return time.Unix(date, 0), true
	}
	if len(text) < len(time.DateTime) || text[10] != 'T' && text[10] != ' ' || text[13] != ':' || text[16] != ':' {
		return time.Time{}, false
	}
	hour, minute, second := twoDigits(text[11:], 23), twoDigits(text[14:], 59), twoDigits(text[17:], 59)
	rest, nanos := text[len(time.DateTime):], 0
	if len(rest) > 1 && rest[0] == '.' && rest[1]-'0' < 10 {
		rest = rest[1:]
		for unit := int(1e8); unit > 0 && len(rest) > 0 && rest[0]-'0' < 10; unit /= 10 {
			nanos, rest = nanos+unit*int(rest[0]-'0'), rest[1:]
		}
	}
	east, ok := isoZone(rest, text[10] == ' ')
	return time.Unix(date+int64(hour*3600+(minute-east)*60+second), int64(nanos)), ok && min(hour, minute, second) >= 0
}

// daysSince1970 counts in years that begin in March, and so end with their leap days.
func daysSince1970(year, month, day int) int64 {
	const daysOf400Years, daysBefore1970 = 146097, 719468
	years, months := uint(year+400), uint(month-3)
	if month < 3 {
		years, months = years-1, uint(month+9)
	}
	return int64(365*years+years/4-years/100+years/400+(153*months+2)/5) + int64(day-1) - daysOf400Years - daysBefore1970
}

// isoZone returns the minutes by which a zone is east of UTC. SQL may give only its hours.
func isoZone(text []byte, isSQL bool) (east int, ok bool) {
	var minutes int
	switch {
	case len(text) == 0, string(text) == "Z":
		return 0, true
	case len(text) == len("+01:00") && text[3] == ':':
		minutes = twoDigits(text[4:], 59)
	case len(text) != len("+01") || !isSQL:
		return 0, false
	}
	hours := twoDigits(text[1:], 23)
	if east = hours*60 + minutes; text[0] == '-' {
		east = -east
	}
	return east, (text[0] == '+' || text[0] == '-') && min(hours, minutes) >= 0
}

// twoDigits returns the number that text begins with, or -1.
func twoDigits(text []byte, highest int) int {
	tens, ones := int(text[0]-'0'), int(text[1]-'0')
	if ones > 9 || tens*10+ones > highest {
		return -1
	}
	return tens*10 + ones
}
