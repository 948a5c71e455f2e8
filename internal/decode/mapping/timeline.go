package mapping

import (
	"bytes"
	"cmp"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/segments"
)

// timeline completes the event times of one input. It takes the rows in order, because their meaning can depend on
// earlier rows.
type timeline struct {
	numbers *eventtime.Numbers
	last    []byte // the event time as the last row has written it
}

func newTimeline(rules *Rules) timeline {
	return timeline{numbers: eventtime.NewNumbers(cmp.Or(rules.Unit, new(eventtime.TopicUnit)), rules.TimeFormat)}
}

func (t *timeline) decide(r *Result) {
	w := r.written
	if r.Err != nil || w == nil {
		return
	}
	isShorter := w.endsInTime && len(w.timeText) < len(t.last)
	mayBeCut := isShorter || w.endsInTime && len(t.last) == 0
	r.IsTimeCut = isShorter && bytes.HasPrefix(t.last, w.timeText)
	t.last = append(t.last[:0], w.timeText...)
	if !w.time.IsNumber {
		return
	}
	read, err := t.numbers.Read(&w.time, mayBeCut)
	if err != nil {
		r.Err = fmt.Errorf("event time: %w", err)
		return
	}
	r.EventTime, r.EventNanos = segments.Some(read.At.Millis), read.At.Nanos
	r.HasCounter, r.HasOtherUnit = read.HasCounter, read.HasOtherUnit
	r.WasBad = r.WasBad || read.WasBad
	r.IsTimeCut = r.IsTimeCut || isShorter && !read.HasCounter // a time with fewer digits would be decades older
	if !r.HasFormer && read.At.Millis != w.time.Former {
		r.HasFormer, r.Former = true, r.Parts
	}
	r.Former.EventTime = segments.Some(w.time.Former)
}
