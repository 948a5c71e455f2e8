package format

import (
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// eventTimes are the numbers of a change event.
type eventTimes struct {
	made, changed segments.Null[segments.Millis] // by the connector, and by the database
	micros, nanos int64                          // newer releases of Debezium send changed in these units too; negative if missing

	// These are 0 if they are missing.
	madeNanos int64
	lsn, pos  int64 // the place in the log of Postgres, or of MySQL
}

func (e *envelope) times() eventTimes {
	return eventTimes{
		made: millisOf(e.Time), changed: millisOf(e.Source.Time), micros: naturalOrNone(e.Source.Micros), nanos: naturalOrNone(e.Source.Nanos),
		madeNanos: wholeNumber(e.Nanos), lsn: wholeNumber(e.Source.LSN), pos: wholeNumber(e.Source.Pos),
	}
}

func (a *addedMembers) times() eventTimes {
	return eventTimes{
		made: millisOf(a.Time), changed: millisOf(a.SourceTime), micros: naturalOrNone(a.SourceMicros), nanos: naturalOrNone(a.SourceNanos),
		lsn: wholeNumber(a.lsn()),
	}
}

func millisOf(t *segments.Millis) segments.Null[segments.Millis] {
	if t == nil {
		return segments.Null[segments.Millis]{}
	}
	return segments.Some(*t)
}

// setTimes gives a change the times of its event. A publish time that the record has stays.
func (c *change) setTimes(t *eventTimes) {
	m := &c.message
	if m.PublishTime == Untimed && t.made.Valid {
		m.PublishTime = t.made.V
	}
	c.changedAt = t.changed.V
	if t.changed.Valid {
		m.SetEventTime(segments.Instant{Millis: t.changed.V, Nanos: nanosWithin(int64(t.changed.V), t.micros, t.nanos)})
	}
}

// order is Record.Order of a whole event.
func (t *eventTimes) order() [2]int64 {
	order := [2]int64{t.madeNanos, t.lsn}
	if t.madeNanos == 0 {
		order[0] = int64(t.made.V) * 1e6
	}
	if t.lsn == 0 {
		order[1] = t.pos
	}
	return order
}

// nanosWithin returns the part below a millisecond of the first of two finer times that lies in it, or 0. A negative one is missing.
func nanosWithin(millis, micros, nanos int64) int32 {
	switch {
	case nanos >= 0 && nanos/1e6 == millis:
		return int32(nanos % 1e6)
	case micros >= 0 && micros/1e3 == millis:
		return int32(micros % 1e3 * 1e3)
	}
	return 0
}

func naturalOrNone(v jsontext.Value) int64 {
	if n, ok := jsonscan.Natural(v); ok && len(v) > 0 {
		return n
	}
	return -1
}
