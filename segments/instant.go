package segments

import (
	"cmp"
	"time"
)

// NanosPerMilli is the limit of Instant.Nanos and Message.EventNanos.
const NanosPerMilli = 1_000_000

// Instant is an event time at the full precision of its source.
type Instant struct {
	Millis Millis
	Nanos  int32 // within that millisecond, from 0 to 999,999
}

// InstantOf returns t as an Instant.
func InstantOf(t time.Time) Instant {
	return Instant{MillisOf(t), int32(t.Nanosecond() % NanosPerMilli)}
}

// Compare returns -1 if t is before u, 0 if they are equal, and +1 if t is after u.
func (t Instant) Compare(u Instant) int {
	return cmp.Or(cmp.Compare(t.Millis, u.Millis), cmp.Compare(t.Nanos, u.Nanos))
}

// Before reports whether t is before u.
func (t Instant) Before(u Instant) bool {
	return t.Millis < u.Millis || t.Millis == u.Millis && t.Nanos < u.Nanos
}

// String returns t as Millis.String does, with six or nine decimals if three are too few.
func (t Instant) String() string { return string(t.Append(nil)) }

// Append adds what String returns to dst.
func (t Instant) Append(dst []byte) []byte {
	layout := "2006-01-02T15:04:05.000Z07:00"
	switch {
	case t.Nanos%1000 != 0:
		layout = "2006-01-02T15:04:05.000000000Z07:00"
	case t.Nanos != 0:
		layout = "2006-01-02T15:04:05.000000Z07:00"
	}
	return t.Millis.Time().Add(time.Duration(t.Nanos)).AppendFormat(dst, layout)
}

// ParseInstant is ParseMillis at a precision of nanoseconds.
func ParseInstant(text []byte) (Instant, error) {
	t, err := parseRFC3339(text)
	if err != nil {
		return Instant{}, err
	}
	return InstantOf(t), nil
}

// Event returns the event time at its full precision.
func (m *Message) Event() Null[Instant] {
	if !m.EventTime.Valid {
		return Null[Instant]{}
	}
	return Some(Instant{m.EventTime.V, m.EventNanos})
}

// SetEventTime sets EventTime and EventNanos.
func (m *Message) SetEventTime(t Instant) { m.EventTime, m.EventNanos = Some(t.Millis), t.Nanos }
