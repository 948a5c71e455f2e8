package ingest_test

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

const notSent = `"__debezium_unavailable_value"`

// changeLine is a line of the format Debezium. The log position is also its event time.
func changeLine(op string, id int, row string, logPosition int) string {
	return fmt.Sprintf(`{"key":{"id":%d},"value":{"op":%q,"after":%s,"source":{"lsn":%d,"ts_ms":%[4]d}}}`, id, op, row, logPosition)
}

func (w *world) changes(lines ...string) {
	w.t.Helper()
	w.must(w.as(format.Debezium, []byte(text(lines))))
}

// state returns the latest view as key=row, with the members of each row in order of name.
func (w *world) state() (rows []string) {
	w.t.Helper()
	r, err := readerlib.Open(context.Background(), w.topic, readerlib.Options{View: readerlib.Latest})
	w.must(ingest.Result{}, err)
	for m, err := range r.Messages(context.Background()) {
		w.must(ingest.Result{}, err)
		rows = append(rows, fmt.Sprintf("%s=%s", m.Key, sortedRow(m.Value)))
	}
	slices.Sort(rows)
	return rows
}

func sortedRow(row []byte) string {
	var members map[string]json.RawMessage
	_ = json.Unmarshal(row, &members)
	sorted, _ := json.Marshal(members)
	return string(sorted)
}

// wantLostValue compacts first, because that is what settles the doubt.
func (w *world) wantLostValue(what string, want bool) {
	w.t.Helper()
	_, err := compactor.Run(context.Background(), w.topic, compactor.Job{})
	w.must(ingest.Result{}, err)
	if m := w.latest(); m.HasDoubt(manifest.DoubtLostValue) != want {
		w.t.Errorf("%s: the doubts are %v", what, m.Doubts)
	}
}

// A growing file is read up to random lines, also between the events of a key update, with compactions in between.
func TestTheTableFollowsUnsentColumnsRemovedFieldsAndKeyUpdates(t *testing.T) {
	tier.Slow(t)
	for seed, setting := range []string{"fold=last", "fold=partial", "order=event_time"} {
		random := rand.New(rand.NewPCG(uint64(seed), 1))
		w := newWorld(t, setting, smallest)
		rows, docs := make(map[int]string), make(map[int]string)
		var lines []string
		for n := 1; n <= 120; n++ {
			id, other := random.IntN(6), random.IntN(6)
			row := func(doc string) string {
				return fmt.Sprintf(`{"%c":%d,"doc":%s}`, 'a'+n%3, n, doc)
			}
			deletes := []string{changeLine("d", id, "null", n), fmt.Sprintf(`{"key":{"id":%d},"value":null}`, id)}
			switch choice := random.IntN(6); {
			case docs[id] == "" || choice == 0:
				docs[id] = fmt.Sprintf("%q", strings.Repeat(fmt.Sprint(n), 200))
				lines = append(lines, changeLine("u", id, row(docs[id]), n))
			case choice == 1:
				lines, docs[id] = append(lines, deletes...), ""
			case choice <= 3 && docs[other] == "":
				lines = append(append(lines, deletes...), changeLine("c", other, row(notSent), n))
				docs[other], docs[id] = docs[id], ""
				id = other
			default:
				lines = append(lines, changeLine("u", id, row(notSent), n))
			}
			rows[id] = row(docs[id])
			if random.IntN(8) > 0 && n < 120 {
				continue
			}
			w.must(w.as(format.Debezium, []byte(text(lines[:max(1, len(lines)-random.IntN(3))])), named("db")))
			if random.IntN(2) == 0 {
				_, err := compactor.Run(t.Context(), w.topic, compactor.Job{})
				w.must(ingest.Result{}, err)
			}
			w.must(w.as(format.Debezium, []byte(text(lines)), named("db")))
			var want []string
			for _, id := range slices.Sorted(maps.Keys(docs)) {
				if docs[id] != "" {
					want = append(want, fmt.Sprintf(`{"id":%d}=%s`, id, sortedRow([]byte(rows[id]))))
				}
			}
			equal(t, fmt.Sprint(setting, " after change ", n), w.state(), want)
			w.wantLostValue(setting, false)
		}
		// A shorter file has no checksum to match, and is looked for among the stored rows.
		w.must(w.as(format.Debezium, []byte(text(lines[:len(lines)/2])), named("db")))
	}
}

func TestAKeyUpdateCarriesUnsentColumnsOver(t *testing.T) {
	w := newWorld(t)
	w.must(w.as(format.Debezium, []byte(`{"op":"c","after":{"id":1,"doc":"a"}}
{"op":"u","before":{"id":1},"after":{"id":2,"doc":`+notSent+`}}`), keyed("id")))
	equal(t, "by the row before", w.state(), []string{`{"id":2}={"doc":"a","id":2}`})

	w.changes(changeLine("d", 2, "null", 0))
	w.must(w.as(format.NDJSON, []byte(`{"key":{"id":3},"properties":[{"key":"__debezium.oldkey","value":"{ \"id\": 2 }"}],"value":{"op":"c","after":{"doc":`+notSent+`}}}`), changeEvents))
	equal(t, "by the header", w.state(), []string{`{"id":3}={"doc":"a"}`})

	events := []string{changeLine("u", 3, `{"doc":`+notSent+`}`, 5), changeLine("d", 3, "null", 6), changeLine("c", 4, `{"doc":`+notSent+`}`, 6), changeLine("c", 3, `{"doc":"b"}`, 7)}
	for _, what := range []string{"by the log position", "sent again"} {
		w.changes(events...)
		equal(t, what, w.state(), []string{`{"id":3}={"doc":"b"}`, `{"id":4}={"doc":"a"}`})
	}
	w.changes(changeLine("d", 4, "null", 20), `{"key":{"id":4},"value":null}`)
	w.changes(changeLine("c", 6, `{"doc":`+notSent+`}`, 20))
	equal(t, "by the log position, in two inputs", w.state(), []string{`{"id":3}={"doc":"b"}`, `{"id":6}={"doc":"a"}`})
	w.wantLostValue("with old keys", false)

	w.changes(changeLine("d", 6, "null", 21), changeLine("c", 5, `{"doc":`+notSent+`}`, 22))
	equal(t, "after the delete of another row", w.state(), []string{`{"id":3}={"doc":"b"}`, `{"id":5}={}`})
	w.wantLostValue("without an old key", true)
}

func TestOnlyAnInexactEventMakesAnEventTableSuspect(t *testing.T) {
	created, update := setsDoc(1, 1), changeLine("u", 1, `{"doc":`+notSent+`}`, 2)
	replaced, deleted := setsDoc(1, 3), deletesDoc(1, 4)
	keyChange := []string{deleted, changeLine("c", 2, `{"doc":`+notSent+`}`, 4), deletesDoc(2, 5), setsDoc(1, 6)}
	for name, c := range map[string]struct {
		first, second []string
		isInexact     bool
	}{
		"in order":                    {[]string{created}, []string{update, replaced}, false},
		"the last event is resent":    {[]string{created, update}, []string{update}, false},
		"a key change":                {[]string{created}, keyChange, false},
		"a resent key change":         {append([]string{created}, keyChange...), keyChange, false},
		"resent before a key change":  {append([]string{created, update}, keyChange[:2]...), append([]string{update}, keyChange[:2]...), false},
		"resent after a delete":       {[]string{created, update, deleted}, []string{update, deleted}, false},
		"resent after another value":  {[]string{created, update, replaced}, []string{update, replaced}, false},
		"without an older row":        {[]string{update, replaced}, []string{deleted}, true},
		"a key update that overtakes": {[]string{created, movesDoc(1, 2, 4)}, []string{replaced, deleted, deletesDoc(2, 5)}, true},
	} {
		for _, setting := range []string{"fold=last", "fold=first", "order=event_time", "fold=all"} {
			w := newWorld(t, setting)
			w.must(w.as(format.NDJSON, []byte(text(c.first)), changeEvents))
			w.must(w.as(format.NDJSON, []byte(text(c.second)), changeEvents))
			m := w.latest()
			hasMarks, wantsGap := m.OriginalTotals().Counts.Inexact > 0, c.isInexact && setting == "fold=all"
			if hasMarks != c.isInexact || m.HasDoubt(manifest.DoubtLogGap) != wantsGap || len(m.LatentGaps) > 0 {
				t.Errorf("%s, %s: marks: %t, doubts: %v, gaps: %v", name, setting, hasMarks, m.Doubts, m.LatentGaps)
			}
			if setting != "fold=all" {
				w.wantLostValue(name+", "+setting, false)
			}
		}
	}
}

func TestAValueThatIsInheritedAfterARestoreIsInexact(t *testing.T) {
	w := newWorld(t)
	w.changes(changeLine("c", 1, `{"doc":"a"}`, 1))
	restored := manifest.Append{After: w.latest().Last, Doubts: []manifest.Doubt{{Kind: manifest.DoubtRestored, Reason: "restored"}}}
	_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: restored})
	w.must(ingest.Result{}, err)
	for i, doc := range []string{`"b"`, notSent} {
		w.changes(changeLine("u", 1, `{"doc":`+doc+`}`, 2+i))
		if gaps := w.latest().LatentGaps; (gaps[manifest.ForHistory] != "") != (doc == notSent) {
			t.Errorf("after an update with %s, the gaps are %v", doc, gaps)
		}
	}
}

func TestAKeyUpdateThatOvertakesChangesOfItsOldKeyIsADoubt(t *testing.T) {
	update, deleted := changeLine("u", 1, `{"doc":"b"}`, 2), changeLine("d", 1, "null", 3)
	movesOn := []string{changeLine("d", 2, "null", 4), `{"key":{"id":2},"value":null}`, changeLine("c", 3, `{"doc":`+notSent+`}`, 4)}
	for _, c := range []struct {
		after   []string
		isDoubt bool
	}{
		{[]string{update, deleted}, true}, {[]string{deleted}, true},
		{slices.Concat(movesOn, []string{update, deleted}), true},
		{slices.Concat([]string{update, deleted}, movesOn), true},
		{slices.Concat(movesOn[:2], []string{update, deleted}, movesOn[2:]), true},
		{slices.Concat(movesOn[:2], []string{deleted}), false},
		{[]string{update, deleted, changeLine("u", 2, `{"doc":`+notSent+`}`, 4)}, true},
		{[]string{update, deleted, changeLine("u", 2, `{"doc":"c"}`, 4)}, false},
	} {
		w := newWorld(t)
		w.changes(changeLine("c", 1, `{"doc":"a"}`, 1))
		w.must(w.as(format.NDJSON, []byte(movesDoc(1, 2, 3)), changeEvents))
		w.changes(c.after...)
		w.wantLostValue(fmt.Sprint(c.after), c.isDoubt)
	}
}

func TestWithFoldFirstAnUnsentColumnHasTheValueOfTheLastEvent(t *testing.T) {
	w := newWorld(t, "fold=first")
	w.changes(changeLine("c", 1, `{"doc":"a"}`, 1), changeLine("u", 1, `{"doc":"b"}`, 2))
	w.changes(changeLine("d", 1, "null", 3), changeLine("c", 2, `{"doc":`+notSent+`}`, 3))
	equal(t, "state", w.state(), []string{`{"id":2}={"doc":"b"}`})
}

func TestALostValueIsADoubtUntilItsRowIsWholeAgain(t *testing.T) {
	lacking := func(id int) string { return changeLine("u", id, `{"n":1,"doc":`+notSent+`}`, 1) }
	w := newWorld(t)
	w.changes(lacking(1), changeLine("r", 1, `{"doc":"a"}`, 2))
	w.wantLostValue("repaired at once", false)
	w.changes(lacking(2), lacking(3))
	w.changes(changeLine("r", 2, `{"doc":"a"}`, 2), lacking(3))
	w.wantLostValue("one of two rows repaired", true)
	w.changes(changeLine("d", 3, "null", 3))
	w.wantLostValue("the other one deleted", false)

	var many []string
	for id := range 200 {
		many = append(many, lacking(10+id))
	}
	w.changes(many...)
	w.changes(changeLine("r", 10, `{"doc":"a"}`, 2))
	w.changes(`{"key":{"id":11},"value":{"op":"r","after":{"doc":"a"},"source":{"snapshot":"last"}}}`)
	w.wantLostValue("after a snapshot that has lacked rows", true)
	for id := range many {
		many[id] = changeLine("r", 10+id, `{"doc":"a"}`, 2)
	}
	w.changes(many...)
	w.wantLostValue("after all rows", false)

	w.must(w.as(format.Debezium, []byte(lacking(999)), func(s *ingest.Settings) { s.Format.Drop = []string{"doc", "n"} }))
	w.wantLostValue("a column that is dropped", false)
}

func TestAnUnsentColumnComesFromTheVersionThatItsCommitFollows(t *testing.T) {
	for want, overtake := range map[string]func(*world){
		`{"doc":"newer","n":2}`: func(w *world) { w.changes(changeLine("u", 1, `{"doc":"newer"}`, 2)) },
		`{"n":2}`: func(w *world) {
			_, err := erase.Keys(t.Context(), w.topic, [][]byte{[]byte(`{"id":1}`)}, erase.Settings{})
			w.must(ingest.Result{}, err)
		},
	} {
		w := newWorld(t)
		w.changes(changeLine("c", 1, `{"doc":"secret"}`, 1))
		topic := w.through(&between{Store: w.store, do: func() { overtake(w) }})
		update := changeLine("u", 1, `{"n":2,"doc":`+notSent+`}`, 3)
		w.must(ingest.Run(t.Context(), topic, strings.NewReader(update), ingest.Settings{Format: format.Settings{Name: format.Debezium}}))
		equal(t, "state", w.state(), []string{`{"id":1}=` + want})
		w.wantLostValue(want, want == `{"n":2}`)
	}
}

func TestRowsThatGrowByTheirUnsentColumnsFillSeveralSegments(t *testing.T) {
	w := newWorld(t, "segment_bytes=64KiB")
	var inserts, updates []string
	for id := range 100 {
		inserts = append(inserts, changeLine("c", id, fmt.Sprintf(`{"doc":"%*d"}`, 4000, id), 1))
		updates = append(updates, changeLine("u", id, `{"doc":`+notSent+`}`, 2))
	}
	w.changes(inserts...)
	before, want := w.latest(), w.state()
	counted := count.New(w.store)
	w.must(ingest.Run(t.Context(), w.through(counted), strings.NewReader(text(updates)), ingest.Settings{Format: format.Settings{Name: format.Debezium}}))
	equal(t, "state", w.state(), want)
	after := w.latest()
	for s, err := range after.Originals(t.Context(), segments.Range{After: before.Last, Through: after.Last}) {
		if err != nil || s.RowBytes < 4000 || s.RowBytes > 70<<10 {
			t.Errorf("a segment has %d bytes of rows: %v", s.RowBytes, err)
		}
	}
	if requests := counted.Snapshot().Requests(); after.Version != before.Version+1 || requests > 80 {
		t.Errorf("%d commits and %d requests", after.Version-before.Version, requests)
	}
}

// Their positions leave no room for a delete, so with fold=partial a removed field becomes null.
func TestEventsWithPositionsAreCompletedInPlaceAndRecognizedAgain(t *testing.T) {
	w := newWorld(t, "fold=partial")
	in := []byte(`{"id":"1:0","key":"1","value":{"op":"c","after":{"gone":1,"doc":"a"}}}
{"id":"1:1","batch":[{"key":"1","value":{"op":"u","after":{"n":1,"doc":` + notSent + `}}},{"key":"2","value":{"op":"c","after":{"n":2}}}]}
`)
	w.must(w.as(format.NDJSON, in, changeEvents))
	if again := w.must(w.as(format.NDJSON, in, changeEvents)); again.Duplicates != 3 {
		t.Errorf("got %+v", again)
	}
	equal(t, "state", w.state(), []string{`1={"doc":"a","gone":null,"n":1}`, `2={"n":2}`})
}

// The cursors are those that release 0.3.0 has stored of the first three lines. Without fold=partial it has rejected
// the second one.
func TestAFileWithUnsentColumnsGoesOnAfterAnEarlierRelease(t *testing.T) {
	lines := []string{
		changeLine("c", 1, `{"doc":"a"}`, 1), changeLine("u", 1, `{"doc":`+notSent+`}`, 2), changeLine("c", 2, `{"doc":"b"}`, 3),
		changeLine("c", 3, `{"doc":"c"}`, 4), changeLine("u", 3, `{"n":1,"doc":`+notSent+`}`, 5),
	}
	for _, setting := range []string{"fold=last", "fold=partial"} {
		checksums := []string{`{"sum":"17096080144630526189"}`}
		if setting == "fold=last" {
			checksums = append(checksums, `{"sum":"12686277983940961772","has_bad":true}`)
		}
		for _, checksum := range checksums {
			w := newWorld(t, setting)
			stored := manifest.Source{
				Name: "db", Lines: 3, Origin: checksum,
				First: manifest.Fingerprint{Line: 1, Digest: 9177949491803380188}, Last: manifest.Fingerprint{Line: 3, Digest: 17812041769921588679},
			}
			_, err := w.topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: segments.None, Sources: []manifest.Source{stored}}})
			w.must(ingest.Result{}, err)
			w.must(w.as(format.Debezium, []byte(text(lines[:4])), named("db")))
			w.must(w.as(format.Debezium, []byte(text(lines)), named("db")))
			equal(t, setting+" "+checksum, w.state(), []string{`{"id":3}={"doc":"c","n":1}`})
		}
	}
}

func TestASnapshotClearsALostValueOnlyIfItReplacesTheRow(t *testing.T) {
	const snapshot = `{"key":{"id":1},"value":{"op":"r","after":{"doc":"a"},"source":{"snapshot":"last","table":"t","lsn":2,"ts_ms":2}}}`
	for setting, isLost := range map[string]bool{"fold=last": false, "fold=partial": false, "fold=first": true} {
		w := newWorld(t, setting)
		w.changes(changeLine("u", 1, `{"doc":`+notSent+`}`, 1))
		w.changes(snapshot)
		w.wantLostValue(setting, isLost)
	}
}
