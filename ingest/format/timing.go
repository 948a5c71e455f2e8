package format

import "github.com/ledgerfold/ledgerfold/segments"

// Timing says where the event times of a record come from, and so which doubts they can cause.
type Timing uint8

// The timings.
const (
	TimingUnchecked Timing = iota // a program, a snapshot, a full load or a replay has made the record, or its time may be half written
	TimingOfRecord                // the record has its own event time, or none
	TimingOfColumn                // Settings.EventTime names it, so the rows of a key are expected in its order
)

func (s *Settings) timing() Timing {
	switch {
	case s.IsFullLoad, s.IsReplay:
		return TimingUnchecked
	case s.EventTime != "":
		return TimingOfColumn
	}
	return TimingOfRecord
}

// fullLoad removes the event times of a full load. AWS DMS stamps such a row with the time of its transfer, and a change
// with the time of its commit. So a change during the load looks older than the row that it must replace.
type fullLoad struct {
	format
	untimed []segments.Message
}

func (f *fullLoad) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil || len(rec.Messages) == 0 {
		return err
	}
	f.untimed = f.untimed[:0]
	for _, m := range rec.Messages {
		m.EventTime, m.EventNanos = segments.Null[segments.Millis]{}, 0
		f.untimed = append(f.untimed, m)
	}
	rec.replace(f.untimed)
	rec.HasOtherUnit = false
	return nil
}
