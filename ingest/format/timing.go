package format

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/segments"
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
	replaceMessages(rec, f.untimed)
	rec.HasOtherUnit = false
	return nil
}

func (*fullLoad) step() mapping.Step {
	return func(d *mapping.Draft) record.Reason {
		d.Headers.Events, d.Headers.EventNanos = nil, nil
		return ""
	}
}

func (*fullLoad) describe(*record.ColumnBatch) {}
