package eventtime

import (
	"math"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Unit says what the numbers of a topic mean. The first number other than 0 decides it by its size or its digits, and the
// topic remembers it. If each number were judged by itself, a log position would lose against all earlier ones when it
// grows from 11 digits to 12. The zero value is undecided.
type Unit struct {
	Name string `json:"name"` // s, ms, us, ns, or "date" for numbers such as 20260304

	// IsNamed says that a time format has named the unit. Such numbers are times also beyond the year 5138.
	IsNamed bool `json:"named,omitzero"`

	// IsTentative says that only numbers that may have been half written have suggested the unit. The beginning of a
	// time in milliseconds looks like a counter, or like seconds.
	IsTentative bool `json:"tentative,omitzero"`

	// Counts says that some number was no time of this century, so the numbers are versions or log positions.
	Counts bool `json:"counts,omitzero"`

	// Overrides says that some number has got another meaning than it would have by itself.
	Overrides bool `json:"overrides,omitzero"`
}

const dateUnit = "date"

// unitNames has the units from the largest to the smallest.
var unitNames = []string{"s", "ms", "us", "ns"}

// Stored is the message with the greatest event time of a topic that does not remember its unit.
type Stored struct {
	EventTime segments.Null[segments.Millis]
	Text      []byte // the event time as its row has it, or nil if that is not known
}

// TopicUnit is the Unit that the inputs of a topic share. The zero value is that of an empty topic. It is safe for
// concurrent use.
type TopicUnit struct {
	mu     sync.Mutex
	unit   Unit
	stored func() Stored
}

// Begin sets what the topic remembers, unless the unit is decided already. stored is called if a number must decide it.
func (t *TopicUnit) Begin(known Unit, stored func() Stored) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.unit.Name == "" {
		t.unit, t.stored = known, stored
	}
}

// Get returns the unit after the numbers so far.
func (t *TopicUnit) Get() Unit {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.unit
}

// decide returns the unit of the topic. If it has none, a number decides it. format may name a unit.
func (t *TopicUnit) decide(n *Time, format string, mayBeCut bool) Unit {
	t.mu.Lock()
	defer t.mu.Unlock()
	switch {
	case t.unit.Name == "":
		var stored Stored
		if t.stored != nil {
			stored = t.stored()
		}
		t.unit = firstUnit(n, format, stored)
		t.unit.IsTentative = t.unit.Name != "" && !t.unit.IsNamed && mayBeCut && !stored.EventTime.Valid
	case t.unit.IsTentative && n.isCurrent():
		t.unit = firstUnit(n, format, Stored{})
		t.unit.IsTentative = mayBeCut
	case !mayBeCut:
		t.unit.IsTentative = false
	}
	return t.unit
}

// firstUnit returns the unit of a topic that remembers none, or the zero value if the number has two meanings.
func firstUnit(first *Time, format string, stored Stored) Unit {
	if used := stored.unit(); used.Name != "" {
		return used
	}
	_, isNamed := units[format]
	switch {
	case isNamed:
		return Unit{Name: format, IsNamed: true}
	case first.form == digitDate:
		return Unit{Name: dateUnit}
	case stored.EventTime.V > 0 && !first.isCurrent():
		return stored.nearestUnit(first)
	case first.form == plainNumber:
		return Unit{Name: nameOf(unitBySize(float64(first.number.whole)))}
	}
	return Unit{}
}

// note adds what a number has shown.
func (t *TopicUnit) note(u Unit) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.unit.Counts = t.unit.Counts || u.Counts
	t.unit.Overrides = t.unit.Overrides || u.Overrides
}

// unit returns the unit in which the stored text is the stored time, or the zero value.
func (s Stored) unit() Unit {
	t, err := new(Parser).Parse(s.Text)
	if err != nil || !t.IsNumber || t.number == (number{}) || !s.EventTime.Valid {
		return Unit{}
	}
	if t.form == digitDate && t.At.Millis == s.EventTime.V {
		return Unit{Name: dateUnit}
	}
	for _, isNamed := range []bool{false, true} {
		for _, name := range unitNames {
			u := Unit{Name: name, IsNamed: isNamed}
			at, err := u.read(t.number, units[name])
			if err == nil && (at.Millis == s.EventTime.V || at.Nanos > 0 && at.Millis+1 == s.EventTime.V) { // earlier releases have rounded
				u.Counts = !isCurrent(at)
				return u
			}
		}
	}
	return Unit{}
}

// nearestUnit returns the unit that brings a number nearest to the stored time, whose own number is not known. If that is
// a time of this century and the number has two meanings, it returns the zero value.
func (s Stored) nearestUnit(t *Time) Unit {
	const year1973 = 1e11 // only seconds were read as times before it
	if s.EventTime.V < year1973 {
		return Unit{Name: "s", Counts: true}
	}
	if t.form != plainNumber {
		return Unit{}
	}
	var nearest Unit
	least := math.Inf(1)
	for _, name := range unitNames {
		millis := math.Abs(float64(t.number.whole)) * float64(units[name]) / float64(time.Millisecond)
		distance := math.Abs(math.Log((1 + millis) / float64(s.EventTime.V)))
		if distance < least {
			nearest.Name, least = name, distance
		}
	}
	return nearest
}

// read returns the time of a number in a unit, which an input may have named.
func (u Unit) read(n number, unit time.Duration) (segments.Instant, error) {
	if u.IsNamed || unit != units[u.Name] {
		return n.times(unit)
	}
	return n.counts(unit)
}

func nameOf(unit time.Duration) string {
	for _, name := range unitNames {
		if units[name] == unit {
			return name
		}
	}
	return ""
}

// isCurrent reports whether a time lies in the years 2000 to 2099.
func isCurrent(at segments.Instant) bool {
	return 946_684_800_000 <= at.Millis && at.Millis < 4_102_444_800_000
}

// isCurrent reports whether a number, judged by itself, is a time of this century.
func (t *Time) isCurrent() bool {
	if t.form == digitDate {
		return isCurrent(t.At)
	}
	return isCurrent(segments.Instant{Millis: t.Former})
}
