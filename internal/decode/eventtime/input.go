package eventtime

import (
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Numbers reads the numbers of one input in the unit of its topic. It is for one goroutine.
type Numbers struct {
	topic  *TopicUnit
	format string
	named  time.Duration // by the format, or 0

	unit     Unit          // a copy of the topic's, so that most rows take no lock
	duration time.Duration // of unit; 0 for dates

	hadSmall bool // the input had a number from 1 to 9999
	asked    int  // how often the topic was asked for its unit
}

// NewNumbers returns the Numbers of an input with a time format.
func NewNumbers(topic *TopicUnit, format string) *Numbers {
	return &Numbers{topic: topic, format: format, named: units[format]}
}

// Settled is what Numbers has learned so far. It can be compared with ==.
type Settled struct{ numbers Numbers }

// Settled returns what n has learned so far.
func (n *Numbers) Settled() Settled {
	s := Settled{*n}
	s.numbers.topic = nil
	return s
}

// Numbers returns a Numbers for another goroutine. It tells no topic anything, so its readings count only while Is reports true.
func (s Settled) Numbers() *Numbers {
	s.numbers.topic = new(TopicUnit)
	return &s.numbers
}

// Is reports whether n has learned nothing more, and has not had to ask its topic.
func (s Settled) Is(n *Numbers) bool { return n.Settled() == s }

// Reading is the meaning of a number.
type Reading struct {
	At segments.Instant

	// HasCounter says that earlier numbers have shown that they are no times.
	HasCounter bool

	// HasOtherUnit says that all earlier numbers were times of this century, and that this one would be such a time in
	// another unit than theirs. Its source probably has that unit.
	HasOtherUnit bool

	// WasBad says that release 0.3.0 has refused the number, and that a topic without a unit does. It depends only on
	// the input.
	WasBad bool
}

// Read returns the meaning of the next number. One that may be half written teaches the topic nothing for certain.
func (n *Numbers) Read(t *Time, mayBeCut bool) (Reading, error) {
	if t.form == spreadsheet || t.number == (number{}) { // 0 is the same in all units
		return Reading{At: t.At}, nil
	}
	n.hadSmall = n.hadSmall || 1 <= t.number.whole && t.number.whole < 1e4
	if n.unit.Name == "" || n.unit.IsTentative {
		n.asked++
		n.unit = n.topic.decide(t, n.format, mayBeCut)
		n.duration = units[n.unit.Name]
	}

	unit := n.named
	switch {
	case unit != 0:
	case n.duration != 0:
		unit = n.duration
	case t.form == digitDate:
		return Reading{At: t.At}, nil
	case t.form != plainNumber:
		return Reading{}, t.errAmbiguous()
	case t.isCurrent(): // among dates
		unit = unitBySize(float64(t.number.whole))
	default:
		return Reading{}, option.Errorf("%s is not a date, and the earlier numbers of the topic were read as dates, such as 20260304; "+
			"if all are versions, read them into a new topic with {time-format s}", t.number)
	}
	at, err := n.unit.read(t.number, unit)
	if err != nil {
		return Reading{}, option.Errorf("%s is too large for a time in the unit %s; for versions or log positions of this size "+
			"use {time-format ns} from the first row on", t.number, nameOf(unit))
	}
	r := Reading{At: at, HasCounter: n.unit.Counts}
	r.WasBad = t.isAmbiguous() && !n.hadSmall
	if !mayBeCut {
		r.HasOtherUnit = n.learn(t, at)
	}
	return r, nil
}

// learn tells the topic what a number shows, and reports whether it seems to have another unit.
func (n *Numbers) learn(t *Time, at segments.Instant) (hasOtherUnit bool) {
	now := n.unit
	if !now.Counts && !isCurrent(at) {
		hasOtherUnit = n.named == 0 && t.isCurrent()
		now.Counts = !hasOtherUnit
	}
	if !now.Overrides {
		differs := t.Former < at.Millis || t.Former > at.Millis+1 // Former is rounded
		now.Overrides = differs || t.form != plainNumber
	}
	if now != n.unit {
		n.unit = now
		n.topic.note(now)
	}
	return hasOtherUnit
}
