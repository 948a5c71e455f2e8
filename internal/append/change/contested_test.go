package change_test

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func (e event) sent(step int) event {
	e.sentAt = step
	return e
}

// at gives a change the time of an earlier step, as if both were in one transaction.
func (e event) at(step int) event {
	e.earlier = e.step - step
	return e
}

func TestChangeIDsBreakTies(t *testing.T) {
	for name, c := range map[string]struct {
		events []event
		want   string
	}{
		"an update":                 {[]event{update(2, 1, "B").at(1), update(1, 1, "A")}, "1=B"},
		"a delete and its null":     {[]event{insert(2, 1, "B").at(1), remove(1, 1), null(1)}, "1=B"},
		"an insert that has waited": {[]event{insert(1, 1, "A"), remove(3, 1).at(2), null(1), insert(2, 1, "B")}, "1=B"},
		"a TRUNCATE":                {[]event{insert(2, 1, "B").at(1), truncate(1)}, "1=B"},
		"a part that comes again":   {[]event{update(1, 1, "A"), update(2, 1, "B").at(1), update(1, 1, "A")}, "1=B"},
		"an unsent column after it": {[]event{update(2, 1, "B").at(1), update(1, 1, "A"), update(3, 1, unsent)}, "1=B"},
		"without ids":               {withoutLSNs(update(2, 1, "B").at(1), update(1, 1, "A")), "1=A"},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, byEventTime, c.events, func(to *topic) {
				to.wantRows(c.want)
				if doubts := to.Head().Doubts; len(doubts) > 0 {
					to.Fatalf("the doubts are %v", doubts)
				}
			})
		})
	}
}

func TestAnLSNWithoutACommitTimeBreaksNoTie(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format.EventTime = "at"
	withoutTime := func(e event) event {
		e.earlier = int(timeOf(e.step))
		return e.with(`"at":"2026-01-01T00:00:00Z"`)
	}
	to.send(withoutTime(insert(900, 1, "A")), withoutTime(update(5, 1, "B"))) // after a move to another server
	to.wantRows("1=B")
}

func TestAReplayedChangeWinsItsTie(t *testing.T) {
	to := newTopic(t, byEventTime...)
	to.settings.Format.IsReplay = true
	to.send(update(2, 1, "B").at(1))
	to.settings.Format.IsReplay = false
	to.send(update(1, 1, "A"))
	to.wantRows("1=B")
}

func TestTheDoubtAboutAResentChangeWithoutAnIDDoesNotDependOnTheCut(t *testing.T) {
	for _, events := range [][]event{
		withoutLSNs(snapshot(10, 2, "S").sent(20), insert(5, 1, "A").sent(21), update(6, 1, "B").sent(22), insert(5, 1, "A").sent(23)),
		withoutLSNs(insert(5, 1, "A").sent(20), update(6, 1, "B").sent(21), snapshot(10, 2, "S").sent(22), insert(5, 1, "A").sent(23)),
	} {
		for cut := range events {
			to := newTopic(t, byEventTime...)
			to.send(events[:cut]...)
			to.send(events[cut:]...)
			to.wantDoubt(manifest.DoubtSnapshotOverlap, true)
		}
	}
}

func TestAChangeThatLosesToItsSnapshotRowIsADoubt(t *testing.T) {
	row := snapshot(10, 1, "A").sent(20)
	for name, c := range map[string]struct {
		events []event
		want   bool
	}{
		"an update":              {[]event{row, update(5, 1, "B").sent(21)}, true},
		"a delete":               {[]event{row, remove(5, 1).sent(21)}, true},
		"without ids":            {withoutLSNs(row, update(5, 1, "B").sent(21)), true},
		"the row has the change": {[]event{row, update(5, 1, "A").sent(21)}, false},
		"it lacks only a column": {[]event{row, update(5, 1, unsent).sent(21)}, false},
		"it was sent before":     {[]event{row, update(5, 1, "B").sent(6)}, false},
		"it does not say when":   {[]event{row, update(5, 1, "B")}, false},
		"of another key":         {[]event{row, insert(5, 2, "B").sent(21)}, false},
		"a restart":              {withoutLSNs(row, update(11, 1, "B").sent(21), update(12, 1, "C").sent(22), update(11, 1, "B").sent(23)), false},
	} {
		t.Run(name, func(t *testing.T) {
			inEachLayout(t, byEventTime, c.events, func(to *topic) { to.wantDoubt(manifest.DoubtSnapshotOverlap, c.want) })
		})
	}
}

// feed is what a connector sends for two keys, with the table that its database ends with.
type feed struct {
	hasIDs, hasColumnTime bool
	hasTransactions       bool // each event is in a transaction of its own, in message lines
	isOrdered             bool // the events arrive as they were sent

	sent     [][]event // in the order of the connector; a delete is together with its null
	arrivals []event
	table    map[int]string
	readAt   int // the step up to which the snapshot rows have all changes
}

func drawFeed(random *rand.Rand) (f feed) {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	f = feed{hasIDs: !oneIn(3), hasColumnTime: oneIn(3), hasTransactions: oneIn(4), table: make(map[int]string)}
	last := 3 + random.IntN(8)
	if !f.hasColumnTime && oneIn(2) {
		f.readAt = 1 + random.IntN(last)
	}
	var rows []event
	for step, time := 1, 1; step <= last; step++ {
		if !oneIn(2) {
			time = step
		}
		id, doc := 1+random.IntN(5)/4, fmt.Sprint("doc", step)
		events := []event{update(step, id, doc).at(time)}
		if _, exists := f.table[id]; !exists {
			events[0].op = "c"
		}
		f.table[id] = doc
		if events[0].op == "u" && oneIn(3) {
			events = []event{remove(step, id).at(time), null(id)}
			delete(f.table, id)
		}
		if events[0].op == "c" && oneIn(3) { // it has waited for the delete of its key, and was logged before that
			events[0].loggedEarlier = 15
		}
		if f.hasColumnTime {
			events[0] = events[0].with(fmt.Sprintf(`"at":"2026-01-01T00:00:%02dZ"`, time))
		}
		f.sent = append(f.sent, events)
		if step == f.readAt {
			datedAt := step + random.IntN(10)
			for id := 1; id <= 2; id++ {
				if doc, exists := f.table[id]; exists {
					rows = append(rows, snapshot(datedAt, id, doc))
				}
			}
		}
	}
	f.sent = slices.Insert(f.sent, random.IntN(f.readAt+1), rows) // the stream may lag behind the snapshot
	if oneIn(2) {
		restart := 1 + random.IntN(len(f.sent))
		again := slices.DeleteFunc(slices.Clone(f.sent[random.IntN(restart):restart]), isOfSnapshot)
		f.sent = slices.Concat(f.sent[:restart], again, f.sent[restart:])
	}
	for i := range f.sent {
		f.sent[i] = slices.Clone(f.sent[i])
		for j := range f.sent[i] {
			f.sent[i][j].sentAt, f.sent[i][j].noLSN = 100+i, !f.hasIDs
		}
	}

	arrivals := slices.Clone(f.sent)
	for f.hasIDs && !oneIn(3) { // without ids, only the order of arrival can break a tie
		i := random.IntN(len(arrivals))
		late := arrivals[i]
		if oneIn(2) {
			arrivals = slices.Delete(arrivals, i, i+1)
		}
		arrivals = slices.Insert(arrivals, i+random.IntN(len(arrivals)-i+1), late)
	}
	f.arrivals = slices.Concat(arrivals...)
	f.isOrdered = slices.Equal(f.arrivals, slices.Concat(f.sent...))
	return f
}

func isOfSnapshot(events []event) bool { return len(events) == 0 || events[0].op == "r" }

func (e event) time() int { return e.step - e.earlier }

// isMisleading reports whether the feed has one of the undetected cases of docs/reference/cdc.md.
func (f *feed) isMisleading() bool {
	for i, e := range f.arrivals {
		for j, before := range f.arrivals[:i] {
			if before.id != e.id || before.op == "" || e.op == "" {
				continue
			}
			isFirstCopy := !slices.ContainsFunc(f.arrivals[:j], func(o event) bool { return o.id == e.id && o.step == e.step })
			ties := e.time() == before.time() || (f.hasColumnTime && e.op == "d")
			switch {
			case e.op == "r" && before.step > f.readAt && before.time() <= e.step: // the snapshot row arrives after a change that it lacks
				return true
			case ties && e.step < before.step && mayHideOrder(e, before):
				return true
			case f.hasColumnTime && before.op == "d" && e.step < before.step && isFirstCopy: // a delete arrives before its row
				return true
			}
		}
	}
	return false
}

// mayHideOrder reports whether the LSNs of two changes that tie say nothing about their order.
func mayHideOrder(older, newer event) bool {
	return (newer.op == "d" && older.op != "d" && older.time() == newer.time()) || newer.lsn() < older.lsn()
}

// mayOverlap reports whether a change was sent after a snapshot row with a later time.
func (f *feed) mayOverlap() bool {
	return slices.ContainsFunc(f.arrivals, func(row event) bool {
		return row.op == "r" && slices.ContainsFunc(f.arrivals, func(e event) bool {
			return e.op != "r" && e.op != "" && e.sentAt > row.sentAt && e.time() < row.step
		})
	})
}

// store sends the feed to a new topic, with a cut after one event in some, or with none for 0.
func (f *feed) store(t *testing.T, random *rand.Rand, oneIn int) *topic {
	to := newTopic(t, byEventTime...)
	if f.hasColumnTime {
		to.settings.Format.EventTime = "at"
	}
	start := 0
	for i := range f.arrivals {
		if i < len(f.arrivals)-1 && (oneIn == 0 || random.IntN(oneIn) > 0) {
			continue
		}
		if f.hasTransactions {
			to.sendInTransactions(start, f.arrivals[start:i+1])
		} else {
			to.send(f.arrivals[start : i+1]...)
		}
		start = i + 1
		if random.IntN(4) == 0 {
			to.compact()
		}
	}
	return to
}

// sendInTransactions imports events as message lines, each with its commit. The topic already has a number of such events.
func (t *topic) sendInTransactions(number int, events []event) {
	t.Helper()
	var lines strings.Builder
	for i, e := range events {
		var record struct{ Key, Value json.RawMessage }
		t.Must(json.Unmarshal([]byte(e.String()), &record))
		value := strconv.Quote(string(record.Value))
		if e.op == "" {
			value = "null"
		}
		txn := fmt.Sprintf(`"txn":"0,%d"`, number+i+1)
		fmt.Fprintf(&lines, `{"key":%q,"value":%s,%s}`+"\n", record.Key, value, txn)
		fmt.Fprintf(&lines, `{"marker":"commit",%s}`+"\n", txn)
	}
	settings := t.settings
	settings.Format.Name, settings.Format.Value = format.NDJSON, format.Debezium
	_, err := ingest.Run(context.Background(), t.Topic.Topic, strings.NewReader(lines.String()), settings)
	t.Must(err)
}

func (f *feed) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "ids %t, column %t, transactions %t, read at %d:", f.hasIDs, f.hasColumnTime, f.hasTransactions, f.readAt)
	for _, e := range f.arrivals {
		fmt.Fprintf(&text, "\n  %1s step %d time %d sent %d key %d %s", e.op, e.step, e.time(), e.sentAt, e.id, e.doc)
	}
	return text.String()
}

// The oracle is the database. Once all events have arrived, the table equals it, or has a doubt that a snapshot has caused.
func TestTiesAndSnapshotsGiveTheTableOfTheDatabaseOrADoubt(t *testing.T) {
	right, suspect := 0, 0
	seeds := eachSeed(t, func(t *testing.T, random *rand.Rand) {
		f := drawFeed(random)
		var want []string
		for id := 1; id <= 2; id++ {
			if doc, exists := f.table[id]; exists {
				want = append(want, fmt.Sprintf("%d=%s", id, doc))
			}
		}

		whole := f.store(t, random, 0)
		switch got := whole.describe(whole.rows()); {
		case len(whole.Head().Doubts) > 0:
			suspect++
			if !f.mayOverlap() {
				t.Fatalf("%s\nthe doubts are %v", &f, whole.Head().Doubts)
			}
		case got == strings.Join(want, ", "):
			right++
		case f.isOrdered || !f.isMisleading():
			t.Fatalf("%s\nthe rows are %q, and the database has %q", &f, got, want)
		}

		outcome := func(to *topic) string {
			var text strings.Builder
			for _, m := range to.Originals() {
				fmt.Fprint(&text, m.EventTime, " ")
			}
			return fmt.Sprint(&text, to.describe(to.rows()), "; doubt ", to.Head().HasDoubt(manifest.DoubtSnapshotOverlap))
		}
		for _, oneIn := range []int{1, 3, 8} {
			if got, want := outcome(f.store(t, random, oneIn)), outcome(whole); got != want {
				t.Fatalf("%s\nwith a cut after one event in %d:\n  %s\nin one segment:\n  %s", &f, oneIn, got, want)
			}
		}
	})
	t.Logf("of %d tables, %d were right and %d suspect", seeds, right, suspect)
	if seeds >= 100 && (right < seeds/2 || suspect == 0) {
		t.Errorf("only %d tables were right, and %d suspect", right, suspect)
	}
}
