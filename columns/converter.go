package columns

import (
	"time"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// Converter returns a function that reads one valid JSON value as a column of type t does, and reports whether it fits. The result is
// nil for a null, or an int64, float64, bool, string, decimal128.Num or time.Time. Unlike a column, a time.Time keeps nanoseconds.
// t is not Nested. The function is not safe for concurrent use.
func Converter(t Type) func(json []byte) (any, bool) {
	s := &splitter{hasEscapes: true}
	read := spelledReader(t, declared.Any, &s.room)
	var f field
	var v value
	return func(json []byte) (any, bool) {
		s.room, v = s.room[:0], value{}
		s.set(&f, nil, json)
		if f.typ == None {
			return nil, true
		}
		if at, ok := exactTime(t, &f); ok {
			return at.UTC(), true
		}
		if !read(&f, &v) {
			return nil, false
		}
		switch {
		case v.isNull:
			return nil, true
		case t == Int53, t == Long:
			return v.n, true
		case t == Float, t == Double:
			return v.float, true
		case t == Boolean:
			return v.n != 0, true
		case t == Date, t == DateDays:
			return time.Unix(v.n*secondsPerDay, 0).UTC(), true
		case t.IsTime():
			return time.UnixMicro(v.n).UTC(), true
		case t >= decimals:
			return v.decimal, true
		}
		return string(v.bytes), true
	}
}

// IsTime reports whether t is a date or a timestamp.
func (t Type) IsTime() bool { return Date <= t && t <= TimestampNanos }

// exactTime reads the times that may be finer than a microsecond, or infinite.
func exactTime(t Type, f *field) (time.Time, bool) {
	if !t.IsTime() {
		return time.Time{}, false
	}
	if scale, hasUnit := microDigits[t]; hasUnit && f.isNumber() {
		nanos, ok := unscaled(f.json, scale+3, MaxDigits)
		low := int64(nanos.LowBits())
		return time.Unix(0, low), ok && nanos.HighBits() == low>>63
	}
	if at, ok := infiniteTimes[string(f.bytes)]; ok {
		return at, true
	}
	at, ok := timeOf(f)
	return at, ok && !hasMoreThanNanos(f.bytes)
}
