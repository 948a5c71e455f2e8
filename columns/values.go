package columns

import (
	"bytes"
	"encoding/base64"
	"strconv"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
)

// adder adds the value of a field to a column. If the column can't have exactly this value, it
// returns false and adds nothing.
type adder func(f *field) bool

// adderOf returns the adder of column i. An inferred column refuses a value that would have widened it.
func (b *Builder) adderOf(i int, nested *part) adder {
	c, hint := b.schema.columns[i], b.schema.origins[i].hint.Kind
	var add adder
	if nested != nil {
		add = nested.adder()
	} else {
		add = leafAdder(c.Type, hint, b.vectors[i], &b.splitter)
	}
	switch {
	case !isInferred(c, hint), c.Type == String:
		return add
	case b.schema.isDetected(i):
		return func(f *field) bool {
			_, _, holds := b.detector.needs(&b.schema, i, f)
			return holds && add(f)
		}
	}
	return func(f *field) bool { return wider(c.Type, needs(hint, f)) == c.Type && add(f) }
}

// leafAdder returns the adder of a column that is not nested. s is the splitter of the row.
func leafAdder(t Type, hint declared.Kind, to *vector, s *splitter) adder {
	read := spelledReader(t, hint, &s.room)
	var v value
	return func(f *field) bool {
		v.isNull = false
		if !read(f, &v) && !readCut(t, hint, f, &v) {
			return false
		}
		to.add(&v)
		return true
	}
}

// readCut reads the nearest value for a declared date or time that tables cannot have: one with nanoseconds, or an
// infinite one. A null would be further from the truth. The field goes into _rest, too.
func readCut(t Type, hint declared.Kind, f *field, v *value) bool {
	column := t.arrowType(hint).ID() // a given type need not be the declared one
	isTimestamp := declared.IsTimestamp(hint) && column == arrow.TIMESTAMP
	isDate := hint == declared.Date && column == arrow.DATE32
	if !isTimestamp && !isDate {
		return false
	}
	at, ok := infiniteTimes[string(f.bytes)]
	if !ok && isTimestamp {
		at, ok = timeOf(f)
	}
	if isTimestamp {
		v.n = at.UnixMicro()
	} else {
		v.n = at.Unix() / secondsPerDay
	}
	f.isCut = ok
	return ok
}

// infiniteTimes has the last and the first instant that all engines can show, for the infinite times of Postgres.
var infiniteTimes = map[string]time.Time{
	"infinity":  time.Date(9999, time.December, 31, 23, 59, 59, 999_999_000, time.UTC),
	"-infinity": time.Date(1, time.January, 1, 0, 0, 0, 0, time.UTC),
}

// isInferred reports whether a column takes only what it would have been inferred from.
func isInferred(c Column, hint declared.Kind) bool {
	return !c.IsGiven && (hint == declared.Any || hint == declared.Cell)
}

// value is a value of any column that is not nested, or the beginning of one that is.
type value struct {
	isNull  bool
	n       int64 // also a boolean, a date or a time
	float   float64
	decimal decimal128.Num
	bytes   []byte
}

// reader sets v to the value of a field, and reports whether its type has exactly this value.
type reader func(f *field, v *value) bool

// spelledReader returns a reader that also takes texts that spell a number, and an empty text for a null.
// It adds the bytes that it decodes to room.
func spelledReader(t Type, hint declared.Kind, room *[]byte) reader {
	read := readerOf(t, hint, room)
	if t == None || t == String || t == Binary {
		return read
	}
	var number field
	return func(f *field, v *value) bool {
		if read(f, v) {
			return true
		}
		isKey := f.json == nil
		if v.isNull = len(f.bytes) == 0 && !isKey; v.isNull {
			return true
		}
		// Two keys must not become one number.
		number = *f
		return number.respellNumber() && (!isKey || bytes.Equal(number.bytes, f.bytes) && (t > Long || number.typ != Double)) && read(&number, v)
	}
}

func readerOf(t Type, hint declared.Kind, room *[]byte) reader {
	switch t {
	case Int53, Long:
		return func(f *field, v *value) bool { return readWhole(t, f, v) }
	case Float:
		return func(f *field, v *value) bool { return readFloat(32, f, v) }
	case Double:
		return func(f *field, v *value) bool { return readFloat(64, f, v) }
	case Boolean:
		return readBoolean
	case None, String:
		return func(f *field, v *value) bool {
			v.bytes = f.bytes
			return f.typ != Binary
		}
	case Binary:
		return func(f *field, v *value) bool {
			var err error
			if v.bytes = f.bytes; f.isBase64 || hint == declared.Base64 {
				from := len(*room)
				*room, err = base64.StdEncoding.AppendDecode(*room, f.bytes)
				v.bytes = (*room)[from:]
			}
			return err == nil
		}
	case Date, DateDays:
		return func(f *field, v *value) (ok bool) {
			v.n, ok = daysOf(t, f)
			return ok
		}
	case Timestamp, TimestampSeconds, TimestampMillis, TimestampMicros, TimestampNanos:
		return func(f *field, v *value) (ok bool) {
			v.n, ok = microsOf(t, f)
			return ok
		}
	}
	digits, scale, _ := t.decimal()
	return func(f *field, v *value) (ok bool) {
		if f.isNumber() {
			v.decimal, ok = unscaled(f.json, scale, digits)
		}
		return ok
	}
}

func readWhole(t Type, f *field, v *value) bool {
	if t.holds(f.typ) {
		n, _, isShort := shortNumber(f.json)
		if !isShort {
			n, _ = strconv.ParseInt(string(f.json), 10, 64)
		}
		v.n = n
		return true
	}
	if t != Long || !f.isNumber() {
		return false
	}
	n, ok := unscaled(f.json, 0, shortDigits) // pandas writes 3.0 in a column that has nulls
	v.n = int64(n.LowBits())
	return ok
}

func readFloat(bits int, f *field, v *value) (ok bool) {
	if bits == 64 && Double.holds(f.typ) {
		v.float, _ = strconv.ParseFloat(string(f.json), bits)
		return true
	}
	if f.isNumber() {
		v.float, ok = floatOf(f.json, bits)
		return ok
	}
	if n := len(f.bytes); n > 0 && f.bytes[n-1] > '9' {
		v.float, ok = wordIn(nonNumbers, f)
	}
	return ok
}

func readBoolean(f *field, v *value) bool {
	is, ok := string(f.json) == "true", f.typ == Boolean
	if !ok {
		is, ok = wordIn(booleans, f)
	}
	if v.n = 0; is {
		v.n = 1
	}
	return ok
}

// isNumber reports whether a field is a finite JSON number, of any size.
func (f *field) isNumber() bool {
	return len(f.json) > 0 && (f.json[0] == '-' || '0' <= f.json[0] && f.json[0] <= '9') && !jsonscan.IsNonFinite(f.json)
}

// isText reports whether a field is a text, and no other JSON that a column of strings can have.
func (f *field) isText() bool { return f.typ == String && (f.json == nil || f.json[0] == '"') }

const secondsPerDay = 24 * 60 * 60

// daysOf returns the days from 1970 to a date. That can be a midnight without a zone, as pandas writes it.
func daysOf(t Type, f *field) (days int64, ok bool) {
	if f.isNumber() {
		n, err := strconv.ParseInt(string(f.json), 10, 32)
		return n, err == nil && t == DateDays
	}
	day, ok := timeOf(f)
	isPlain := len(f.bytes) <= len(time.DateTime) && !hasOffset(f.bytes)
	return day.Unix() / secondsPerDay, ok && isPlain && day.Unix()%secondsPerDay == 0
}

// hasOffset reports whether the text of a time has an offset from UTC.
func hasOffset(text []byte) bool {
	return len(text) > len(time.DateOnly) && bytes.ContainsAny(text[len(time.DateOnly):], "+-")
}

// microDigits are the digits between the units of timestamps and a microsecond.
var microDigits = map[Type]int{TimestampSeconds: 6, TimestampMillis: 3, TimestampMicros: 0, TimestampNanos: -3}

// microsOf returns the microseconds from 1970 to a time.
func microsOf(t Type, f *field) (n int64, ok bool) {
	if f.isNumber() {
		scale, hasUnit := microDigits[t]
		if !hasUnit {
			return 0, false
		}
		micros, ok := unscaled(f.json, scale, shortDigits)
		return int64(micros.LowBits()), ok
	}
	at, ok := timeOf(f)
	return at.UnixMicro(), ok && at.Nanosecond()%1000 == 0 && !hasMoreThanNanos(f.bytes)
}

// hasMoreThanNanos reports whether a time has digits that package time leaves out.
func hasMoreThanNanos(text []byte) bool {
	fraction := text[bytes.LastIndexAny(text, ".,")+1:]
	return len(fraction) < len(text) && len(fraction)-len(bytes.TrimLeft(fraction, "0123456789")) > 9
}
