package model_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// dice is chance from a seed.
type dice struct{ *rand.Rand }

func newDice(seed uint64) dice { return dice{rand.New(rand.NewPCG(seed, 0x1ed6e5f01d))} }

// oneIn is true once in n times.
func (d dice) oneIn(n int) bool { return n > 0 && d.IntN(n) == 0 }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

// history is what a seed makes: the settings of a topic, a character, and
// steps. Each step has chance of its own and looks at the topic as it finds
// it, so a history stays one when steps are left out.
type history struct {
	seed     uint64
	settings []string
	nature   nature
	steps    []step
}

type step struct {
	kind    string
	seed    uint64
	without map[part]bool // parts of an input that are left out
}

// part is a line of an input, or a message of a batch line.
type part struct{ line, message int }

const wholeLine = -1

// thin leaves out of lines what is to be left out.
func (s *step) thin(lines []model.Line) (left []model.Line) {
	for i, l := range lines {
		if s.without[part{i, wholeLine}] {
			continue
		}
		all := l.Messages
		l.Messages = nil
		for k, m := range all {
			if len(all) == 1 || !s.without[part{i, k}] {
				l.Messages = append(l.Messages, m)
			}
		}
		for k := range l.Messages {
			if l.Batch {
				l.Messages[k].BatchSize = int32(len(l.Messages))
			}
		}
		if len(all) == 0 || len(l.Messages) > 0 {
			left = append(left, l)
		}
	}
	return left
}

// nature is how often something is: once in so many times; 0 is never. A
// history that has a little of everything has too little of most things.
type nature struct {
	keys, keyless, tombstones, empties       int
	objects                                  int
	txns, markers, marks, batches            int
	producers, epochs, sources, withIDs, bad int
	publish, events, fillers, extras         int

	source *dialect   // of imports
	bulk   *bulkShape // of large files; nil in a history without them
}

// keys are those that messages have. An empty one is a key, and one is no text.
var keys = []string{"a", `{"id":1}`, "", "\xff\x00", "b", "c", `{"id":2}`, "d", "e", "f", "g", "h", "i", "j"}

func newHistory(seed uint64) *history {
	d := newDice(seed)
	h := &history{seed: seed}
	h.nature = nature{
		keys: pick(d, 1+d.IntN(6), 1+d.IntN(6), len(keys)), keyless: pick(d, 0, 5, 10), tombstones: pick(d, 0, 2, 3, 6), empties: pick(d, 0, 4, 10),
		txns: pick(d, 0, 0, 2, 4, 8), markers: pick(d, 2, 3, 5), marks: pick(d, 0, 2, 5), batches: pick(d, 0, 2, 4),
		producers: pick(d, 0, 0, 1, 3), epochs: pick(d, 0, 4, 15), sources: pick(d, 0, 2, 4), withIDs: pick(d, 0, 1, 2, 3), bad: pick(d, 0, 30, 60),
		publish: pick(d, 0, 2, 5), events: pick(d, 0, 0, 2), fillers: pick(d, 0, 1, 2, 4), extras: pick(d, 0, 5),
		source: &sources[d.IntN(len(sources))],
	}
	// In some histories each input is compacted at once. Then there are many small
	// segments, with tombstones of many ages.
	steady := d.oneIn(4)
	if steady {
		h.nature.keys, h.nature.tombstones = len(keys), pick(d, 2, 3)
	}
	if d.oneIn(4) {
		h.settings = append(h.settings, "compression=lz4") // it takes as much time as all else
	}
	if d.oneIn(2) {
		h.settings = append(h.settings, "segment_bytes=1KiB", "batch_bytes=1KiB")
	}
	// There are few keys, so of most originals most is dead.
	h.settings = append(h.settings, pick(d, "max_dead_share=0.2", "max_dead_share=0.5", "max_dead_share=0.9", "max_dead_share=1"))
	if !steady && d.oneIn(2) {
		h.settings = append(h.settings, pick(d, "tombstone_retention=0s", "tombstone_retention=1h"))
	}
	if !d.oneIn(4) {
		h.settings = append(h.settings, pick(d, "retention=0s", "retention=0s", "retention=1h"))
	}
	if d.oneIn(4) {
		h.settings = append(h.settings, pick(d, "min_lag=30m", "min_lag=20h"))
	}
	if d.oneIn(4) {
		h.settings = append(h.settings, pick(d, "value_retention=1h", "value_retention=30h"))
	}
	clocks := pick(d, 1, 4)
	byEvent := (h.nature.events > 0 || h.nature.source.has&eventTimes != 0) && d.oneIn(2)
	if byEvent {
		h.nature.tombstones, clocks = pick(d, 2, 3), 12
		h.settings = append(h.settings, "order=event_time", "tombstone_retention=1h", pick(d, "min_lag=0s", "min_lag=30m", "min_lag=30m"))
	}
	for range d.IntN(4) {
		h.settings = append(h.settings, drawSetting(d))
	}
	if d.oneIn(6) {
		h.settings = append(h.settings, pick(d, "publish=true", "empty_is_tombstone=true"))
	}
	if !byEvent && d.oneIn(2) {
		h.settings = append(h.settings, "order=position", pick(d, "fold=partial", "fold=partial", "fold=first"))
		h.nature.objects, h.nature.fillers = pick(d, 1, 1, 4), 0
	}
	imports := pick(d, 0, 4, 11)
	if imports > 0 && h.nature.source.has&changes != 0 && !byEvent {
		h.settings = append(h.settings, "order=position", "fold=partial", "value_retention=1h") // unsent columns expire
	}
	weights := []struct {
		kind string
		n    int
	}{
		{"ingest", 12 - imports}, {"import", imports}, {"snapshot", 2}, {"sync", 1}, {"restore", pick(d, 0, 1, 3)}, {"publish", pick(d, 0, 0, 3)},
		{"again", pick(d, 1, 5)}, {"run", pick(d, 4, 8, 12)}, {"trim", pick(d, 0, 2, 5)},
		{"settle", pick(d, 0, 1, 4)}, {"set", pick(d, 0, 1, 4)}, {"clock", clocks}, {"collect", pick(d, 0, 1, 3)}, {"hold", pick(d, 0, 2)}, {"erase", pick(d, 0, 0, 2)},
		{"mishap", pick(d, 0, 0, 3)},
	}
	var kinds []string
	for _, w := range weights {
		for range w.n {
			kinds = append(kinds, w.kind)
		}
	}
	if s := h.nature.source; imports > 0 && (s.has&changes != 0 || s.format.Key != "") {
		h.steps = append(h.steps, step{kind: "import", seed: d.Uint64()}) // else its keys are spelled as the topic's
	}
	for steps := 5 + d.IntN(32); len(h.steps) < steps; {
		h.steps = append(h.steps, step{kind: pick(d, kinds...), seed: d.Uint64()})
		if steady {
			h.steps = append(h.steps, step{kind: "ingest", seed: d.Uint64()}, step{kind: "run", seed: d.Uint64()})
		}
	}
	h.addRebuilds()
	h.addPoints()
	h.addLayouts()
	return h
}

func drawPolicy(d dice) compactor.Policy {
	p := compactor.Policy{}
	p.RangeBytes = pick[int64](d, 100, 500, 3000, 1<<20)
	p.ReadBytes = pick[int64](d, 1, 500, 1<<20)
	p.TaskBytes = pick[int64](d, 0, 1, 3000)
	p.Parallel = 1 + d.IntN(3)
	p.InlineBytes = p.Parallel % 2 // with 1, each deletion vector is an object
	return p
}

// drawClock returns a time for the clock, and the step that should come next, if it
// matters: some time from now, or the moment at which a limit of time passes, or a
// millisecond before that.
func (w *world) drawClock(d dice) (at time.Time, next string) {
	type moment struct {
		time.Time
		next string
	}
	var limits []moment
	add := func(next string, counts bool, from time.Time, limit manifest.Duration) {
		if at := from.Add(time.Duration(limit)); counts && limit != manifest.Forever && at.After(w.Now) && at.Year() < 9999 {
			limits = append(limits, moment{at, next})
		}
	}
	s := &w.t.Settings
	for i := range w.t.Rows {
		r := &w.t.Rows[i]
		add("run", r.Entry().After(w.t.Horizon), r.PublishTime.Time(), s.MinLag)
		isTombstone := r.Live && r.Kind == segments.KindTombstone
		add("run", isTombstone, r.Compacted, s.TombstoneRetention)
		add("run", isTombstone && s.EventTimeOrder, r.Compacted.Add(time.Duration(s.MinLag)), s.TombstoneRetention)
		add("run", r.Live && !isTombstone, r.PublishTime.Time().Add(time.Duration(s.ValueRetention/32)), s.ValueRetention)
		add("trim", r.Entry().After(w.t.Trimmed) && !r.Entry().After(w.t.Horizon), r.PublishTime.Time(), s.Retention)
		add(pick(d, "ingest", "again"), r.Known, r.Added, s.ProducerExpiry)
	}
	if len(limits) > 0 && !d.oneIn(4) {
		limit := pick(d, limits...)
		return limit.Add(-pick(d, 0, time.Millisecond)), limit.next
	}
	minutes := pick(d, d.IntN(60), d.IntN(60), d.IntN(40*60), -d.IntN(90), -d.IntN(26*60), 200*60)
	return w.Now.Add(time.Duration(minutes)*time.Minute + time.Duration(d.IntN(1000))*time.Millisecond), ""
}

func drawKeep(d dice, now time.Time) manifest.Keep {
	return manifest.Keep{
		Since:     pick(d, now, now, now.Add(-3*time.Hour), now.Add(-30*time.Hour), time.Time{}),
		Versions:  pick(d, 0, 1, 2, 4),
		PinsSince: pick(d, time.Time{}, time.Time{}, now.AddDate(1000, 0, 0)), // none, or all
	}
}

// drawer draws an input for a topic as it is.
type drawer struct {
	dice
	nature
	t      *model.Topic
	now    time.Time
	values *int
	at     segments.Position // the last one that was given
}

func drawLines(d dice, n nature, t *model.Topic, now time.Time, values *int) []model.Line {
	dr := &drawer{dice: d, nature: n, t: t, now: now, values: values, at: t.Last()}
	withIDs := d.oneIn(n.withIDs)
	var lines []model.Line
	for range 1 + d.IntN(pick(d, 3, 8, 12)) {
		switch {
		case d.oneIn(25):
			lines = append(lines, model.Line{Blank: true})
		case d.oneIn(n.bad):
			lines = append(lines, model.Line{Bad: true})
		case withIDs:
			lines = append(lines, dr.entryWithID()...)
		default:
			lines = append(lines, dr.entry())
		}
	}
	if d.oneIn(n.bad) { // all lines have an id, or none
		l := dr.entry()
		l.ID = segments.Null[segments.Position]{V: segments.At(dr.at.Ledger+1, 0), Valid: !withIDs}
		lines = append(lines, l)
	}
	return lines
}

// drawEnds ends all transactions that are open.
func drawEnds(d dice, t *model.Topic) (lines []model.Line) {
	for _, id := range t.OpenTransactions() {
		lines = append(lines, model.Line{End: pick(d, segments.KindCommit, segments.KindAbort), Txn: id})
	}
	return lines
}

// entry is a line without a position.
func (d *drawer) entry() model.Line {
	if d.txns > 0 && d.oneIn(d.markers) {
		l := model.Line{End: pick(d.dice, segments.KindCommit, segments.KindAbort), Txn: d.transaction(true)}
		if d.oneIn(d.marks) {
			l.Mark = segments.Some(uint64(max(0, int(l.Txn.Least)+d.IntN(4)-2)))
		}
		return l
	}
	if !d.oneIn(d.batches) {
		return model.Line{Messages: []segments.Message{d.message(1)}}
	}
	l := model.Line{Batch: true}
	size := 1 + d.IntN(4)
	for range size {
		l.Messages = append(l.Messages, d.message(int32(size)))
	}
	return l
}

// entryWithID is the lines of an entry with its position: mostly the next one,
// over a hole, or in another ledger.
func (d *drawer) entryWithID() []model.Line {
	switch at := d.at; {
	case at.IsNone():
		d.at = segments.At(int64(d.IntN(3)), int64(d.IntN(2)))
	case d.oneIn(4):
		d.at = segments.At(at.Ledger+1+int64(d.IntN(2)), int64(d.IntN(5)/3))
	case d.oneIn(4):
		d.at = segments.At(at.Ledger, at.Entry+2+int64(d.IntN(3)))
	default:
		d.at = at.NextEntry()
	}
	if at := d.at; d.oneIn(d.bad) { // not above what is there
		at = segments.At(max(0, at.Ledger-int64(d.IntN(2))), max(0, at.Entry-1-int64(d.IntN(2))))
		return []model.Line{{ID: segments.Some(at), Messages: []segments.Message{d.message(1)}}}
	}
	l := d.entry()
	l.ID = segments.Some(d.at)
	if !l.Batch || d.oneIn(2) {
		return []model.Line{l}
	}
	// The same batch, row by row, maybe with gaps, and maybe with a mistake.
	var lines []model.Line
	for i, m := range l.Messages {
		if len(lines) > 0 && d.oneIn(4) {
			continue
		}
		if d.oneIn(d.bad) {
			m.BatchSize++
		}
		at := d.at
		at.Batch = int32(i)
		lines = append(lines, model.Line{ID: segments.Some(at), Messages: []segments.Message{m}})
	}
	return lines
}

func (d *drawer) message(size int32) segments.Message {
	m := segments.Message{Position: segments.None, BatchSize: size, PublishTime: model.ByClock}
	if !d.oneIn(d.keyless) {
		m.Key = []byte(keys[d.IntN(d.keys)])
	}
	*d.values++
	switch {
	case d.oneIn(d.tombstones):
	case d.oneIn(d.empties):
		m.Value = []byte{}
	case d.oneIn(d.objects):
		m.Value = d.object()
	case d.oneIn(d.fillers):
		m.Value = fmt.Append(nil, *d.values, strings.Repeat("x", pick(d.dice, 200, 600, 1500)))
	default:
		m.Value = fmt.Append(nil, *d.values)
	}
	if d.oneIn(d.publish) {
		m.PublishTime = segments.MillisOf(d.now.Add(time.Duration(d.IntN(120)-90) * time.Minute))
		if d.oneIn(8) {
			m.PublishTime = pick(d.dice, m.PublishTime+90*60_000, 1000*m.PublishTime) // soon, or microseconds
		}
	}
	if d.oneIn(d.events) {
		m.SetEventTime(model.Tick(d.IntN(8) - 2))
	}
	if d.oneIn(d.txns) {
		m.Txn = segments.Some(d.transaction(d.oneIn(20)))
	}
	if d.oneIn(d.producers) {
		d.send(&m)
	}
	if d.oneIn(d.extras) {
		m.OrderingKey = pick(d.dice, nil, []byte{}, []byte("o"))
		m.Properties = []segments.Property{{Key: "p", Value: pick(d.dice, nil, []byte{}, []byte("1"))}, {Key: "p", Value: []byte("\xfe")}}
	}
	return m
}

// object is a JSON object with some of a few members.
func (d *drawer) object() []byte {
	var members []string
	for _, name := range []string{"a", "b", "c", "d"} {
		if !d.oneIn(2) {
			value := pick(d.dice, fmt.Sprint(*d.values), fmt.Sprintf(`{"n":%d.0}`, *d.values), "null", `"`+strings.Repeat("x", 300)+`"`,
				`"__debezium_unavailable_value"`)
			members = append(members, fmt.Sprintf("%q:%s", name, value))
		}
	}
	d.Shuffle(len(members), func(i, k int) { members[i], members[k] = members[k], members[i] })
	return []byte("{" + strings.Join(members, ",") + "}")
}

// transaction is mostly one that is open, or soon will be; if any will do, it
// may be one that has ended, or that was never seen.
func (d *drawer) transaction(any bool) segments.TxnID {
	var open []segments.TxnID
	for _, r := range d.t.Rows {
		if r.Open {
			open = append(open, r.Txn.V)
		}
	}
	if n := len(open); n > 2 || n > 0 && !d.oneIn(3) {
		return pick(d.dice, open...)
	}
	for {
		id := segments.TxnID{Most: uint64(d.IntN(2)), Least: uint64(len(d.t.Rows)/6 + d.IntN(5))}
		if any || !d.t.Ended(id) {
			return id
		}
		if d.oneIn(4) {
			return segments.TxnID{Most: 2 + d.Uint64N(3), Least: d.Uint64N(1 << 40)}
		}
	}
}

// send gives m a producer and a sequence, mostly the next one.
func (d *drawer) send(m *segments.Message) {
	m.Producer = segments.Some(pick(d.dice, "p", "q"))
	last := int64(-1)
	for _, r := range d.t.Rows {
		if r.Known && r.Producer == m.Producer {
			last, m.Epoch = r.Sequence.V, r.Epoch
		}
	}
	m.Sequence = segments.Some(max(0, last+pick[int64](d.dice, 1, 1, 2, 3, 4, 5, 0, -1)))
	if d.oneIn(d.epochs) {
		m.Epoch = pick(d.dice, segments.Null[int32]{}, segments.Some(int32(0)), segments.Some(int32(1)), segments.Some(int32(d.IntN(4))))
	}
	switch d.IntN(20) { // half of it is nothing
	case 0:
		m.Producer = segments.Null[string]{}
	case 1:
		m.Sequence = segments.Null[int64]{}
	}
}
