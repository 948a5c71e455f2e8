package format

import (
	"encoding/json/jsontext"

	"github.com/ledgerfold/ledgerfold/segments"
)

// refineEventTime adds the part below a millisecond to the event time that a change event has in ts_ms. Newer releases
// of Debezium send the same time in ts_us and ts_ns. A number that lies in another millisecond is ignored.
func refineEventTime(m *segments.Message, millis *segments.Millis, micros, nanos jsontext.Value) {
	if millis == nil {
		return
	}
	if n, ok := natural(nanos); ok && len(nanos) > 0 && n/1e6 == int64(*millis) {
		m.EventNanos = int32(n % 1e6)
	} else if n, ok := natural(micros); ok && n/1e3 == int64(*millis) {
		m.EventNanos = int32(n % 1e3 * 1e3)
	}
}
