package change_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

var (
	firstSeed = flag.Uint64("seed", 0, "the first seed of the streams with late events")
	seedCount = flag.Int("seeds", 0, "how many of those streams are tried; 0 leaves that to the tier")
)

// eachSeed runs a subtest for each seed of the flags or the tier, and returns their number.
func eachSeed(t *testing.T, test func(*testing.T, *rand.Rand)) (seeds int) {
	t.Helper()
	seeds = *seedCount
	if seeds == 0 {
		seeds = tier.Rounds(t, 20, 120, 200)
	}
	for i := range seeds {
		seed := *firstSeed + uint64(i)
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) { test(t, rand.New(rand.NewPCG(seed, 0))) })
	}
	return seeds
}

// sent is an event of a stream, with what the database knows about it.
type sent struct {
	event
	trueDoc string
	time    int // its event time, in any unit
	from    int // the key that the row had before the change
	follows int // the step of the change that has made that row
}

// stream is what a topic with order=event_time receives.
type stream struct {
	events []sent

	hasIDs, hasColumnTime bool
	hasTies               bool // several changes have the same time
	goesBack              bool // the time of the column
	isOrdered             bool // it has no late event and no snapshot, but the connector may have restarted
}

func drawStream(random *rand.Rand) stream {
	hasIDs, hasColumnTime := random.IntN(5) > 0, random.IntN(3) == 0
	return drawStreamWith(random, hasIDs, hasColumnTime)
}

// drawStreamWith draws the changes of two keys, and then delays and resends some, and adds rows of snapshots.
func drawStreamWith(random *rand.Rand, hasIDs, hasColumnTime bool) (s stream) {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	s = stream{hasIDs: hasIDs, hasColumnTime: hasColumnTime, hasTies: oneIn(4), isOrdered: oneIn(6)}
	s.goesBack = s.hasColumnTime && oneIn(2)
	steps, snapshots := s.drawSteps(random)

	restart := 1 + random.IntN(len(steps))
	arrivals := slices.Concat(steps[:restart], steps[random.IntN(restart+1):])
	for !s.isOrdered && !oneIn(5) {
		i := random.IntN(len(arrivals))
		step := arrivals[i]
		switch random.IntN(4) {
		case 0:
			arrivals = slices.Delete(arrivals, i, i+1)
		case 1:
			step, i = snapshots[random.IntN(len(snapshots))], 0
		}
		arrivals = slices.Insert(arrivals, i+random.IntN(len(arrivals)-i+1), step)
	}
	s.events = slices.Concat(arrivals...)
	return s
}

// drawSteps returns the events of each change, which have even steps, and the rows that a snapshot could have read in between.
func (s *stream) drawSteps(random *rand.Rand) (steps, snapshots [][]sent) {
	type row struct {
		doc        string
		step, time int
	}
	table := make(map[int]row)
	stamp := func(e event, r row) sent {
		e.noLSN = !s.hasIDs
		if s.hasTies {
			e.earlier = e.step % 6
		}
		if !s.hasColumnTime {
			return sent{event: e, trueDoc: r.doc, time: e.step - e.earlier}
		}
		return sent{event: e.with(fmt.Sprintf(`"at":"2026-01-01T00:00:%02dZ"`, r.time)), trueDoc: r.doc, time: r.time}
	}
	for step, last := 2, 2*(3+random.IntN(6)); step <= last; step += 2 {
		id := 1 + random.IntN(5)/4
		was, exists := table[id]
		_, isOtherTaken := table[3-id]
		now := row{fmt.Sprint("doc", step), step, step}
		if s.goesBack {
			now.time = random.IntN(step)
		}
		var events []sent
		add := func(e event) {
			e.step = step // also of a null
			next := stamp(e, now)
			next.from, next.follows = id, was.step
			events = append(events, next)
		}
		switch action := random.IntN(8); {
		case !exists:
			add(insert(step, id, now.doc))
			table[id] = now
		case action <= 1:
			add(update(step, id, now.doc))
			table[id] = now
		case action == 2:
			if random.IntN(3) > 0 { // or Kafka's compaction has left only the null
				add(remove(step, id))
			}
			add(null(id))
			delete(table, id)
		case action == 3 && !isOtherTaken:
			now.doc = was.doc
			add(remove(step, id))
			add(null(id))
			add(insert(step, 3-id, unsent))
			delete(table, id)
			table[3-id] = now
		default:
			now.doc = was.doc
			add(update(step, id, unsent))
			table[id] = now
		}
		steps = append(steps, events)
		for id := 1; id <= 2; id++ {
			if r, exists := table[id]; exists {
				snapshots = append(snapshots, []sent{stamp(snapshot(step+1, id, r.doc), r)})
			}
		}
	}
	return steps, snapshots
}

// store sends the stream to a new topic. cutsAfter says whether an input ends, and whether a compaction follows it.
func (s *stream) store(t *testing.T, cutsAfter func() (cuts, compacts bool)) *topic {
	to := newTopic(t, byEventTime...)
	if s.hasColumnTime {
		to.settings.Format.EventTime = "at"
	}
	var input []event
	for i, e := range s.events {
		input = append(input, e.event)
		cuts, compacts := cutsAfter()
		cuts = cuts && s.mayCutAfter(i)
		if cuts || i == len(s.events)-1 {
			to.send(input...)
			input = nil
		}
		if cuts && compacts {
			to.compact()
		}
	}
	return to
}

// provable reports for each event whether the earlier ones show its doc: the row before the change has arrived, and was provable
// itself when it last did. A row that has no id, or lies before a snapshot row, may take its doc from any later one that has arrived.
// Only ids can show that the time of a row is misleading.
func (s *stream) provable() []bool {
	isProvable := make([]bool, len(s.events))
	for i, e := range s.events {
		var hasRowBefore, mayTakeLater bool
		for j, before := range s.events[:i] {
			switch {
			case e.op == "c" && before.event == e.event: // a resent key update may take the doc of its copy
				mayTakeLater = mayTakeLater || !isProvable[j]
			case before.id != e.from:
			case !s.hasIDs && before.step < e.step && before.time > e.time: // the row seems to be late
				mayTakeLater = true
			case before.step > e.step:
				mayTakeLater = mayTakeLater || before.op == "r" || !s.hasIDs
			case before.step == e.step: // without ids, a copy looks like an earlier change with the same time
				mayTakeLater = mayTakeLater || !s.hasIDs && !isProvable[j]
			case before.step == e.follows && before.doc != "":
				hasRowBefore = isProvable[j] && !s.looksLate(j, i)
			}
		}
		isMisled := slices.ContainsFunc(s.hiders(i), func(older sent) bool { return !s.hasIDs || older.op == "r" || older.op == "" })
		isProvable[i] = e.doc != unsent || hasRowBefore && !mayTakeLater && !isMisled
	}
	return isProvable
}

// looksLate reports whether row j has lost to an older one by a column that went back, and another row follows it before event i.
// Without ids, the same events would arrive if the column had grown and row j were late.
func (s *stream) looksLate(j, i int) bool {
	row := s.events[j]
	isOlderRow := func(o sent) bool { return o.id == row.id && o.doc != "" && o.step < row.step }
	hasLost := slices.ContainsFunc(s.events[:j], func(o sent) bool { return isOlderRow(o) && o.time > row.time })
	return !s.hasIDs && hasLost && slices.ContainsFunc(s.events[j+1:i], isOlderRow)
}

// hiders returns the events that hide an earlier change from event i: they are older than that change, but have arrived after its last
// copy, and their time is not earlier. A delete without a time of its own gets that of the row. Ids break a tie.
func (s *stream) hiders(i int) (older []sent) {
	e := s.events[i]
	for j, hidden := range s.events[:i] {
		behind := s.events[j+1 : i]
		isResent := slices.ContainsFunc(behind, func(o sent) bool { return o.event == hidden.event })
		if e.doc != unsent || hidden.id != e.from || hidden.op == "" || hidden.step >= e.step || isResent {
			continue
		}
		for _, o := range behind {
			takesTime := o.op == "" || o.op == "d" && s.hasColumnTime
			losesByID := s.hasIDs && o.op != "" && o.op != "r" && hidden.op != "r" && !s.goesBack && !(s.hasTies && hidden.op == "d")
			if o.id == e.from && o.step < hidden.step && (takesTime || o.time >= hidden.time) && !losesByID {
				older = append(older, o)
			}
		}
	}
	return older
}

// hidesChange reports whether the stream has the case in which the docs allow a cut to matter.
func (s *stream) hidesChange() bool {
	for i := range s.events {
		if slices.ContainsFunc(s.hiders(i), func(older sent) bool { return older.op != "" }) {
			return true
		}
	}
	return false
}

// mayCutAfter reports whether an input may end with event i. The insert of a key update that a cut has parted from its delete would
// be paired with a later copy of that, and may then be marked.
func (s *stream) mayCutAfter(i int) bool {
	e := s.events[i]
	isResent := slices.ContainsFunc(s.events[i+1:], func(o sent) bool { return o.op == "d" && o.step == e.step })
	isMoved := slices.ContainsFunc(s.events, func(o sent) bool { return o.op == "c" && o.step == e.step && o.id != e.id })
	return s.isOrdered || e.doc != "" || !isMoved || !isResent
}

func (s *stream) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "ids %t, column %t, ties %t, back %t:", s.hasIDs, s.hasColumnTime, s.hasTies, s.goesBack)
	for _, e := range s.events {
		fmt.Fprintf(&text, "\n  %1s step %d key %d %s%s", e.op, e.step, e.id, strings.Replace(e.doc, unsent, "unsent", 1), e.more)
	}
	return text.String()
}

// The oracle is the database: a row whose doc can be proved has it or is marked, and an ordered stream with ids needs no mark.
// The cuts do not change the result.
func TestLateAndResentEventsGiveRightOrMarkedRowsAtEveryCut(t *testing.T) {
	tier.Slow(t)
	tryStreams(t, drawStream)
}

// Few of those streams have an update that only a column orders, and that follows rows which have lost to a null.
func TestUpdatesBehindAResentNullGiveRightOrMarkedRowsAtEveryCut(t *testing.T) {
	tier.Slow(t)
	tryStreams(t, func(random *rand.Rand) stream {
		for {
			if s := drawStreamWith(random, false, true); s.hasUpdateBehindLosers() {
				return s
			}
		}
	})
}

// hasUpdateBehindLosers reports whether a provable update follows at least two rows, which have all lost to the last null of their key.
func (s *stream) hasUpdateBehindLosers() bool {
	latest, nullTime, losers := make(map[int]int), make(map[int]int), make(map[int]int) // by key
	for i, e := range s.events {
		switch {
		case e.op == "u" && e.doc == unsent && losers[e.id] >= 2 && s.provable()[i]:
			return true
		case e.doc == "":
			nullTime[e.id], losers[e.id] = latest[e.id], 0
		case e.time < nullTime[e.id]:
			losers[e.id]++
		default:
			latest[e.id], nullTime[e.id], losers[e.id] = max(latest[e.id], e.time), 0, 0
		}
	}
	return false
}

// tryStreams compares a stream of each seed with the database, and with its cuts.
func tryStreams(t *testing.T, draw func(*rand.Rand) stream) {
	proved, compared := 0, 0
	seeds := eachSeed(t, func(t *testing.T, random *rand.Rand) {
		s := draw(random)
		whole := s.store(t, func() (bool, bool) { return false, false })
		proved += s.wantRightOrMarked(t, whole)

		if s.hidesChange() && !(s.isOrdered && s.hasIDs) {
			return
		}
		compared++
		outcome := func(to *topic) string {
			return fmt.Sprint(to.describe(to.Originals()), "; rows ", to.describe(to.rows()), "; doubt ", to.Head().HasDoubt(manifest.DoubtLostValue))
		}
		want := outcome(whole)
		for _, oneIn := range []int{1, 2, 4} {
			cut := s.store(t, func() (bool, bool) { return random.IntN(oneIn) == 0, random.IntN(4) == 0 })
			if got := outcome(cut); got != want {
				t.Fatalf("%s\nwith a cut after one event in %d:\n  %s\nin one segment:\n  %s", &s, oneIn, got, want)
			}
		}
	})
	t.Logf("%d inherited docs were right, and %d streams were compared with their cuts", proved, compared)
	if seeds >= 60 && min(proved, compared) < seeds/2 {
		t.Errorf("only %d inherited docs were compared with the database, and %d streams with their cuts", proved, compared)
	}
}

// needsNoMark reports whether a growing column tells the order of a stream in which no event is late. Without ids, nothing pairs the
// insert of a key update with its delete.
func (s *stream) needsNoMark() bool {
	movesKey := slices.ContainsFunc(s.events, func(e sent) bool { return e.op == "c" && e.doc == unsent })
	return s.isOrdered && s.hasColumnTime && !s.goesBack && !movesKey
}

// wantRightOrMarked compares the log with the database, and returns how many inherited docs were right.
func (s *stream) wantRightOrMarked(t *testing.T, to *topic) (right int) {
	isCertain := s.isOrdered && s.hasIDs
	log, isProvable := to.Originals(), s.provable()
	for i, e := range s.events {
		got := to.describe(log[i : i+1])
		switch {
		case e.doc != unsent:
		case got == fmt.Sprintf("%d=%s", e.id, e.trueDoc):
			right++
		case isCertain, isProvable[i] && (log[i].Exactness == segments.Exact || s.needsNoMark()):
			t.Fatalf("%s\nevent %d is stored as %s, and the database had %s", s, i+1, got, e.trueDoc)
		}
	}
	return right
}
