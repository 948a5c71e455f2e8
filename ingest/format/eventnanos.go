package format

import (
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/segments"
)

// refineEventTime adds the part below a millisecond to the event time that a change event has in ts_ms. Newer releases
// of Debezium send the same time in ts_us and ts_ns. A number that lies in another millisecond is ignored.
func refineEventTime(m *segments.Message, millis *segments.Millis, micros, nanos jsontext.Value) {
	if millis == nil {
		return
	}
	m.EventNanos = nanosWithin(int64(*millis), naturalOrNone(micros), naturalOrNone(nanos))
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
