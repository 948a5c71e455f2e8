package change_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// feed is what a connector sends for two keys, with the table that its database ends with.
type feed struct {
	database        string // "postgres", "mysql", or "other", whose events have no log position
	hasColumnTime   bool
	hasTransactions bool // each event is in a transaction of its own, in message lines
	sendsAtOnce     int  // how many events share a time of sending; 0 if they have none

	timesFrom int  // so many events at the beginning have none either
	hasJitter bool // the connector's clock goes back now and then

	sent     [][]event // in the order of the connector; a delete is together with its null
	arrivals []event
	table    map[int]string
	readAt   int // the step up to which the snapshot rows have all changes

	rotatesAt int  // the step from which MySQL writes another binlog file
	hasMoved  bool // that file is of another server, and has a smaller number

	hasRestart bool // the connector sends some events again
	isOrdered  bool // the events arrive as they were sent
	goesBack   bool // a change has an earlier time than the one before it, in the database
}

func drawFeed(random *rand.Rand) *feed {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	f := &feed{
		database: []string{"postgres", "mysql", "other"}[random.IntN(3)], hasColumnTime: oneIn(3), hasTransactions: oneIn(5),
		sendsAtOnce: []int{0, 1, 1, 1, 3}[random.IntN(5)], table: make(map[int]string),
	}
	rows := f.drawChanges(random)
	f.sent = slices.Insert(f.sent, random.IntN(f.readAt+1), rows) // the stream may lag behind the snapshot
	if oneIn(2) && !f.hasMoved {
		f.hasRestart = true
		restart := 1 + random.IntN(len(f.sent))
		again := slices.DeleteFunc(slices.Clone(f.sent[random.IntN(restart):restart]), isOfSnapshot)
		f.sent = slices.Concat(f.sent[:restart], again, f.sent[restart:])
	}
	if f.sendsAtOnce > 0 && !f.hasMoved && oneIn(6) {
		f.timesFrom = random.IntN(len(f.sent))
	}
	f.hasJitter = f.sendsAtOnce > 0 && !f.hasRestart && f.readAt == 0 && oneIn(6)
	for i := range f.sent {
		f.sent[i] = slices.Clone(f.sent[i])
		clock := 100
		if f.hasJitter && oneIn(3) {
			clock -= 3
		}
		for j := range f.sent[i] {
			if f.sendsAtOnce > 0 && i >= f.timesFrom {
				f.sent[i][j].sentAt = clock + i/f.sendsAtOnce
			}
			if f.hasMoved && f.sent[i][j].step >= f.rotatesAt {
				f.sent[i][j].sentAt += 1000
			}
		}
	}

	arrivals := slices.Clone(f.sent)
	for !oneIn(3) {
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

// drawChanges fills f.sent with one change for each step, and returns the rows of the snapshot.
func (f *feed) drawChanges(random *rand.Rand) (rows []event) {
	oneIn := func(n int) bool { return random.IntN(n) == 0 }
	last := 3 + random.IntN(8)
	if !f.hasColumnTime && oneIn(2) {
		f.readAt = 1 + random.IntN(last)
	}
	f.rotatesAt = 1 + random.IntN(2*last)
	f.hasMoved = f.database == "mysql" && f.sendsAtOnce > 0 && f.readAt == 0 && oneIn(3)
	mayGoBack := oneIn(3)
	column := make(map[int]int) // of each key's last row
	for step, time := 1, 1; step <= last; step++ {
		if !oneIn(2) {
			time = step
		}
		id, doc := 1+random.IntN(5)/4, fmt.Sprint("doc", step)
		_, exists := f.table[id]
		e := update(step, id, doc).at(time)
		switch {
		case oneIn(12) && !f.hasTransactions:
			e = truncate(step).at(time)
			clear(f.table)
		case !exists:
			e.op, f.table[id] = "c", doc
		case oneIn(3):
			e = remove(step, id).at(time)
			delete(f.table, id)
		default:
			f.table[id] = doc
		}

		switch f.database {
		case "postgres":
			// An insert locks its table before it is logged, so it cannot wait for a TRUNCATE.
			followsTruncate := step > 1 && f.sent[step-2][0].op == "t"
			if e.op == "c" && oneIn(3) && !followsTruncate { // it has waited for the delete of its key, and was logged before that
				e.loggedEarlier = 15
			}
		case "mysql":
			e.binlogFile = 5
			if step >= f.rotatesAt {
				e.binlogFile, e.loggedEarlier = 6, 10*f.rotatesAt
			}
			if step >= f.rotatesAt && f.hasMoved {
				e.binlogFile = 2
			}
		default:
			e.noLSN = true
		}
		mayWait := f.database == "mysql" || (f.database == "other" && f.hasColumnTime)
		if mayGoBack && mayWait && oneIn(4) { // the statement has waited for a lock
			e.earlier, f.goesBack = e.earlier+1, true
		}
		if f.hasColumnTime && e.doc != "" {
			column[id] = 10 + time
			if mayGoBack && e.op == "c" && oneIn(3) { // as when the key of an older row is updated
				column[id], f.goesBack = oldColumn, true
			}
			e = e.inColumn(column[id])
		}
		f.sent = append(f.sent, []event{e})
		if e.op == "d" {
			f.sent[step-1] = append(f.sent[step-1], null(id))
		}

		if step == f.readAt {
			datedAt := step + random.IntN(10)
			for _, id := range slices.Sorted(maps.Keys(f.table)) {
				rows = append(rows, snapshot(datedAt, id, f.table[id]))
			}
		}
	}
	return rows
}

// oldColumn is before the column of all ordinary rows.
const oldColumn = 1

func (e event) hasOldColumn() bool { return e.more == event{}.inColumn(oldColumn).more }

func isOfSnapshot(events []event) bool { return len(events) == 0 || events[0].op == "r" }

// mayMislead reports whether the events of a key have one of the undetected cases of docs/reference/cdc.md.
func (f *feed) mayMislead(id int) bool {
	events := slices.DeleteFunc(slices.Clone(f.arrivals), func(e event) bool { return e.op == "" || (e.id != id && e.op != "t") })
	for i, e := range events {
		if slices.ContainsFunc(events[:i], func(before event) bool { return f.hidesOrder(before, e) }) {
			return true
		}
	}
	return false
}

// hidesOrder reports whether nothing tells which of two arrivals is the newer one.
func (f *feed) hidesOrder(first, second event) bool {
	isSentAlike := first.sentAt == second.sentAt || first.sentAt == 0 || second.sentAt == 0 || f.timesFrom > 0
	isOvertaken, hasOneTime := second.step < first.step, first.time() == second.time()
	older, newer := first, second
	if isOvertaken {
		older, newer = second, first
	}
	hasClockGoneBack := f.hasJitter && newer.sentAt < older.sentAt
	switch {
	case first.op == "r" && second.op == "r":
		return false
	case first.op == "r":
		return (first.sentAt == 0 || second.sentAt == 0 || f.hasJitter) && (second.step <= f.readAt) != (second.time() < first.step)
	case second.op == "r":
		return (isSentAlike || f.hasJitter) && (first.step <= f.readAt) != (first.time() <= second.step)
	case isOvertaken && newer.op == "c" && newer.hasOldColumn() && !older.hasOldColumn():
		return true // it loses by its column to the deleted row of its key, if that row or its delete has come late
	case f.database == "mysql":
		looksResent := f.hasMoved && newer.binlogFile < older.binlogFile
		hasWaited := older.time() > newer.time()
		isResentInsert := looksResent && hasOneTime && newer.hasOldColumn()
		return (hasWaited && (looksResent || (isOvertaken && isSentAlike))) || isResentInsert || (isOvertaken && hasClockGoneBack)
	case f.database == "postgres":
		hasWaited := newer.lsn() < older.lsn()
		meetsDelete := isOvertaken && hasOneTime && newer.op == "d" && older.op != "d"
		return (hasWaited && (isSentAlike || hasClockGoneBack || (f.hasColumnTime && f.goesBack))) || (meetsDelete && isSentAlike)
	}
	return older.time() > newer.time() || hasClockGoneBack || (isSentAlike && hasOneTime && (isOvertaken || f.goesBack))
}

// mayBeDoubted reports whether the times of the feed can contradict the order of its events.
func (f *feed) mayBeDoubted() bool {
	overlapsSnapshot := slices.ContainsFunc(f.arrivals, func(row event) bool {
		return row.op == "r" && slices.ContainsFunc(f.arrivals, func(e event) bool {
			return e.op != "r" && e.op != "" && e.sentAt >= row.sentAt && e.time() < row.step
		})
	})
	isTruncated := slices.ContainsFunc(f.arrivals, func(e event) bool { return e.op == "t" })
	mayResendDelete := f.database != "postgres" && f.hasColumnTime && f.hasRestart                     // it then takes the time of a newer row
	hidesResending := f.database == "other" && f.hasRestart && (f.sendsAtOnce != 1 || f.timesFrom > 0) // so a row can look late for a TRUNCATE
	hasWaited := f.database == "postgres" && slices.ContainsFunc(f.arrivals, func(e event) bool { return e.loggedEarlier > 0 })
	mayDisagree := f.hasMoved || f.hasRestart || hasWaited // the log and the times of sending
	return f.goesBack || f.hasJitter || overlapsSnapshot || mayResendDelete || (hidesResending && isTruncated) ||
		(!f.isOrdered && (f.hasColumnTime || isTruncated || mayDisagree))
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

// wrongKeys returns the keys whose rows differ from those of the database.
func (f *feed) wrongKeys(to *topic) (ids []int) {
	docs := make(map[int]string)
	for _, m := range to.rows() {
		var row struct {
			ID  int
			Doc string
		}
		to.Must(json.Unmarshal(m.Value, &row))
		docs[row.ID] = row.Doc
	}
	return slices.DeleteFunc([]int{1, 2}, func(id int) bool { return docs[id] == f.table[id] })
}

// wantSameInAllCuts compares the stored times, the rows and the doubt of some cuts with those of one segment.
func (f *feed) wantSameInAllCuts(t *testing.T, random *rand.Rand, whole *topic) {
	t.Helper()
	outcome := func(to *topic) string {
		var text strings.Builder
		for _, m := range to.Originals() {
			fmt.Fprint(&text, m.EventTime, " ")
		}
		return fmt.Sprint(&text, to.describe(to.rows()), "; doubt ", to.Head().HasDoubt(manifest.DoubtMisleadingTime))
	}
	for _, oneIn := range []int{1, 3, 8} {
		if got, want := outcome(f.store(t, random, oneIn)), outcome(whole); got != want {
			t.Fatalf("%s\nwith a cut after one event in %d:\n  %s\nin one segment:\n  %s", f, oneIn, got, want)
		}
	}
}

func (f *feed) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s, column %t, transactions %t, read at %d:", f.database, f.hasColumnTime, f.hasTransactions, f.readAt)
	for _, e := range f.arrivals {
		fmt.Fprintf(&text, "\n  %1s step %d time %d sent %d log %d:%d key %d %s %s", e.op, e.step, e.time(), e.sentAt, e.binlogFile, e.lsn(), e.id, e.doc, e.more)
	}
	return text.String()
}

// The oracle is the database. Once all events have arrived, the table equals it, or has a doubt that misleading times have caused.
func TestEventsInAnyOrderGiveTheTableOfTheDatabaseOrADoubt(t *testing.T) {
	tier.Slow(t)
	right, suspect := 0, 0
	seeds := eachSeed(t, func(t *testing.T, random *rand.Rand) {
		f := drawFeed(random)
		whole := f.store(t, random, 0)
		doubts, wrong := whole.Head().Doubts, f.wrongKeys(whole)
		switch {
		case len(doubts) > 0:
			suspect++
			if len(doubts) > 1 || doubts[0].Kind != manifest.DoubtMisleadingTime || !f.mayBeDoubted() {
				t.Fatalf("%s\nthe doubts are %v", f, doubts)
			}
		case len(wrong) == 0:
			right++
		case slices.ContainsFunc(wrong, func(id int) bool { return !f.mayMislead(id) }):
			t.Fatalf("%s\nthe rows are %q, and the database has %v", f, whole.describe(whole.rows()), f.table)
		}
		if f.timesFrom == 0 { // otherwise the times of the imports decide which times of sending are trusted
			f.wantSameInAllCuts(t, random, whole)
		}
	})
	t.Logf("of %d tables, %d were right and %d suspect", seeds, right, suspect)
	if seeds >= 100 && (right < seeds/2 || suspect == 0) {
		t.Errorf("only %d tables were right, and %d suspect", right, suspect)
	}
}
