package pipeline_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

const (
	changeFiles = "from: s3://in/t/, key: id, delete-when: Op=D"
	withHistory = changeFiles + ", history: true"
	bothSynced  = "t:synced t_history:synced"
	bothIdle    = "t:up_to_date t_history:up_to_date"
)

func historyWorld(t *testing.T, keys string) *world {
	w := newWorld(t, "")
	w.reads(keys)
	return w
}

// refuses runs a cycle in which some topic must fail.
func (w *world) refuses(want error, text string) {
	w.Helper()
	report, err := w.Try(w.Context(), pipeline.Env{})
	w.Must(err)
	if err := errors.Join(report.Errors()...); !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		w.Fatalf("got %v, want %v with %q", err, want, text)
	}
}

// holders returns the objects of the store that have a text, also inside the rows of a segment or a table.
func (w *world) holders(text string) (keys []string) {
	for key, body := range w.Objects("") {
		content := bytes.Clone(body)
		if strings.HasSuffix(key, ".parquet") && !strings.Contains(key, "_delta_log") {
			rows, err := parquet.NewRows(bytes.NewReader(body), int64(len(body)))
			w.Must(err)
			content, err = io.ReadAll(rows)
			w.Must(err)
		}
		if strings.HasSuffix(key, ".arrow") {
			r := segments.NewArrowReader(key, bytes.NewReader(body), 1<<30)
			for rows, err := r.Next(); err != io.EOF; rows, err = r.Next() {
				w.Must(err)
				for i := range rows.Len() {
					var m segments.Message
					w.Must(rows.Read(i, &m))
					content = append(content, m.Value...)
				}
			}
		}
		if bytes.Contains(content, []byte(text)) {
			keys = append(keys, key)
		}
	}
	return keys
}

// addWithoutSync adds a row to the topic t and compacts it, so that its history lags.
func (w *world) addWithoutSync(key string, n int) {
	w.Helper()
	line := fmt.Sprintf(`{"key":%q,"value":{"id":%[1]q,"n":%d}}`, key, n)
	_, err := ingest.Run(w.Context(), w.Topic("t"), strings.NewReader(line), ingest.Settings{})
	w.Must(err)
	_, err = w.Runner.Run(w.Context(), w.Topic("t"), jobs.RunOptions{})
	w.Must(err)
}

func (w *world) trim() (waitsFor string) {
	w.Helper()
	w.Advance(time.Second)
	r, err := w.Runner.Trim(w.Context(), w.Topic("t"))
	w.Must(err)
	return r.WaitsForHistory
}

func TestAHistoryHasEachChangeAndAnIdleCycleWritesNothing(t *testing.T) {
	w := historyWorld(t, withHistory)
	w.put("t/1.csv", "I,a,1 I,b,1 U,a,2 D,b,1")
	w.SyncWith(pipeline.Env{DryRun: true}, "t:planned t_history:planned")
	w.Equal("the objects after a dry run", len(w.Objects("")), 0)
	r := w.Sync(bothSynced)[1]
	w.Equal("the result", []any{r.HistoryOf, r.Messages, *r.Rows, r.Table, r.Health}, "[t 4 4 tables/t_history ok]")
	before := w.Latest("t").Version
	w.put("t/2.csv", "D,b,1 I,b,3")
	w.Sync(bothSynced)
	w.HasHistory("t", "a=1 b=1 a=2 -b b=3")
	w.SyncWith(pipeline.Env{Store: fault.New(w.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && !strings.HasPrefix(op.Key, "lag/") {
			t.Errorf("an idle cycle writes %s", op.Key)
		}
		return fault.None
	})}, bothIdle)

	w.restore(before)
	w.Sync(bothSynced)
	w.HasHistory("t", "a=1 b=1 a=2 -b b=3 -b")
	w.SyncWith(pipeline.Env{Resync: "t"}, bothSynced)
	w.HasHistory("t", "a=1 b=1 a=2 -b b=3 -b b=3")
}

func TestATopicWithoutAHistoryNeverAsksForOne(t *testing.T) {
	w := historyWorld(t, changeFiles+", history: false, set: {retention: 0s}")
	store := fault.New(w.Store, func(op fault.Op) fault.Fault {
		if strings.Contains(op.Key, "history") {
			t.Errorf("a request for %s", op.Key)
		}
		return fault.None
	})
	for n := range 2 {
		w.put(fmt.Sprintf("t/%d.csv", n), "I,a,1")
		w.Advance(time.Hour)
		w.SyncWith(pipeline.Env{Store: store}, "t:synced")
	}
	topic, err := manifest.Open(t.Context(), store, "t", manifest.Env{Now: w.Now})
	w.Must(err)
	_, err = w.Runner.Erase(t.Context(), topic, [][]byte{[]byte("a")}, jobs.EraseOptions{})
	w.Must(err)
}

func TestADeleteOfDebeziumAndItsTombstoneAreOneRow(t *testing.T) {
	event := func(id int, op, after string, at int) string {
		return fmt.Sprintf(`{"key":{"id":%d},"value":{"op":%q,"before":{"id":%[1]d},"after":%[3]s,"source":{"table":"t","ts_ms":%d}}}`+"\n", id, op, after, at)
	}
	for _, set := range []string{"fold: last", "fold: partial", "order: event_time"} {
		w := historyWorld(t, "from: s3://in/t/, format: debezium, history: true, set: {"+set+"}")
		w.putText("t/1.json", event(1, "c", `{"id":1,"n":"big","old":1}`, 1)+event(2, "c", `{"id":2,"n":"x"}`, 2)+
			event(1, "u", `{"id":1,"n":"__debezium_unavailable_value"}`, 3)+
			event(2, "d", "null", 4)+`{"key":{"id":2},"value":null}`+"\n"+event(1, "d", "null", 5))
		w.Sync(bothSynced)
		w.putText("t/2.json", `{"key":{"id":1},"value":null}`+"\n")
		w.Sync("")
		w.HasHistory("t", "1=big 2=x 1=big -2 -1")
		w.Sync(bothIdle)
	}
}

func TestSmallUpdatesOfLargeRowsAreWholeRowsInBoundedSegments(t *testing.T) {
	w := historyWorld(t, "from: s3://in/t/, key: id, history: true, set: {fold: partial, segment_bytes: 4KiB, retention: 0s}")
	large := strings.Repeat("x", 3000)
	w.putText("t/1.jsonl", `{"id":"a","n":"`+large+`"}`+"\n")
	w.Sync(bothSynced)
	w.putText("t/2.jsonl", strings.Repeat(`{"id":"a","m":1}`+"\n", 20))
	w.Sync(bothSynced)
	w.HasHistory("t", strings.TrimSpace(strings.Repeat("a="+large+" ", 21)))
	for s, err := range w.Latest("t_history").Originals(t.Context(), manifest.All) {
		w.Must(err)
		w.Equal("a segment is small", s.RowBytes <= 8<<10, true)
	}
}

func TestAHistoryFollowsARebuild(t *testing.T) {
	w := historyWorld(t, withHistory+", set: {fold: first}")
	for n, rows := range []string{"I,a,1", "U,a,2", "I,b,1", "U,b,2"} {
		w.put(fmt.Sprintf("t/%d.csv", n), rows)
		w.Sync("")
	}
	w.HasHistory("t", "a=1 b=1")
	for _, c := range [][2]string{{"last", "a=1 a=2 b=1 b=2"}, {"first", "a=1 b=1"}} {
		w.reads(withHistory + ", set: {retention: 0s, fold: " + c[0] + "}")
		w.Sync("")
		_, err := w.Runner.Rebuild(t.Context(), w.Topic("t"), compactor.Policy{})
		w.Must(err)
		w.Equal("the trim waits for", w.trim(), "t_history")
		w.Sync(bothSynced)
		w.HasHistory("t", c[1])
		w.Sync(bothIdle)
	}
}

func TestATrimWaitsForTheHistoryUntilItIsSwitchedOff(t *testing.T) {
	w := historyWorld(t, withHistory+", set: {retention: 0s}")
	w.put("t/1.csv", "I,a,1")
	w.Sync(bothSynced)
	w.addWithoutSync("a", 2)
	w.addWithoutSync("a", 3)
	w.Equal("the trim waits for", w.trim(), "t_history")
	w.HasLogged("the trim waits for the history")
	w.Equal("the originals begin at", w.Latest("t").FirstRetained, "1:0")

	w.reads(changeFiles + ", history: false")
	w.Sync("t:synced")
	w.Sync("t:up_to_date")
	w.reads(withHistory)
	w.Sync(bothSynced)
	w.HasHistory("t", "a=1 a=2 a=3")
	w.reads(changeFiles)
	w.Sync(bothIdle)

	w.reads(changeFiles + ", history: false")
	w.Sync("t:synced")
	w.addWithoutSync("a", 4)
	w.addWithoutSync("a", 5)
	w.Equal("the trim waits for", w.trim(), "")
	w.reads(withHistory)
	for range 2 {
		w.refuses(history.ErrRefused, "were trimmed while it was switched off")
	}
	w.Has("t", "a=5")
	w.Must(w.Topic("t_history").Delete(t.Context(), manifest.Change{}))
	w.Sync("")
	w.HasHistory("t", "a=5")
	w.HasLogged("the history begins with the compacted state")

	w.reads(changeFiles)
	w.Must(w.Topic("t_history").Delete(t.Context(), manifest.Change{}))
	w.Sync("t:synced")
	w.Equal("the feature is gone", strings.Contains(fmt.Sprint(w.Latest("t").Features()), "history"), false)
	_, err := w.Runner.Erase(t.Context(), w.Topic("t"), [][]byte{[]byte("a")}, jobs.EraseOptions{})
	w.Equal("the table of the deleted history holds an erasure", errors.Is(err, erase.ErrHeld), true)
}

func TestTheNameOfAHistoryIsNotShared(t *testing.T) {
	const other = "{from: s3://in/t/, key: id, topic: t_history}"
	w := newWorld(t, "sources: [{"+withHistory+"}, "+other+"]")
	w.put("t/1.csv", "I,a,1")
	w.Sync("t:synced t.changes:synced t_history:synced")
	w.Equal("the features", strings.Contains(fmt.Sprint(w.Latest("t").Features()), "history_name"), true)
	w.erase("a")
	w.Has("t_history", "a=1")
	w.Equal("the rows of the history", w.Latest("t.changes").CompactedTotals().Live, 0)

	w = historyWorld(t, withHistory)
	w.put("t/1.csv", "I,a,1")
	w.Sync(bothSynced)
	w.Text = "sources: [" + other + "]"
	w.refuses(pipeline.ErrFile, `is the history of "t"`)
	_, err := ingest.Run(t.Context(), w.Topic("t_history"), strings.NewReader(`{"key":"a","value":"1"}`), ingest.Settings{})
	w.Equal("an ingest is refused", errors.Is(err, manifest.ErrSetting), true)
}

func TestEachMatchOfAPatternHasItsHistoryInItsShard(t *testing.T) {
	pulsar := brokertest.Start(t, nil)
	pulsar.Create("stock", 0)
	pulsar.Send("stock", brokertest.Batch(pulsarRow("a", "1"), pulsarRow("a", "2")), brokertest.Single(brokertest.Text("a", "-")))
	w := newWorld(t, "defaults: {history: true}\nsources: ["+shop+", {from: '"+pulsar.Address("*")+"'}]")
	kafka := w.startBroker("BROKER")
	kafka.create(3, "shop.a")
	for _, n := range []int{1, 2, -1} {
		kafka.send("shop.a", 1, n)
		results := 0
		for i := range 3 {
			results += len(w.SyncWith(pipeline.Env{Shard: pipeline.Shard{Index: i, Count: 3}}, ""))
		}
		w.Equal("the results of all shards", results, 4)
	}
	w.HasHistory("shop.a", "0=1 0=2 -0")
	w.HasHistory("stock", "a=1 a=2 -a")

	kafka.create(1, "shop.b", "shop.b_history")
	kafka.send("shop.b", 1, 1)
	kafka.send("shop.b_history", 1, 2)
	w.Sync("")
	w.Equal("the name of its history", w.Latest("shop.b").HistoryName(), "shop.b.changes")
	w.Has("shop.b_history", "0=2")
}

// atEachRequest runs work from the same objects again and again, with a hook for another one of its requests each time.
func (w *world) atEachRequest(at func(*world, int64, func()) fault.Hook, work func(context.Context, *fault.Store), check func()) {
	before := w.Objects("")
	step := tier.Rounds(w.T, 39, 13, 1)
	for n, isReached := int64(0), true; isReached; n += int64(step) {
		w.Replace("", before)
		ctx, kill := context.WithCancel(w.Context())
		store := fault.New(w.Store, at(w, n, kill))
		work(ctx, store)
		kill()
		isReached = store.Calls() > n
		check()
	}
}

func (w *world) syncUnlessKilled(ctx context.Context, store *fault.Store) {
	if report, err := w.Try(ctx, pipeline.Env{Store: store}); ctx.Err() == nil {
		w.Must(errors.Join(append(report.Errors(), err)...))
	}
}

func TestKilledAndOverlappingCyclesFillAHistoryOnce(t *testing.T) {
	tier.Slow(t)
	for _, at := range []func(*world, int64, func()) fault.Hook{killed, overtaken} {
		w := historyWorld(t, withHistory+", set: {fold: partial, retention: 0s, segment_bytes: 1KiB}")
		for n, c := range [][2]string{{"I,a,1 U,a,2 I,b,1 D,b,1", "a=1 a=2 b=1 -b"}, {"D,b,1 U,a,3 U,a,4", "a=1 a=2 b=1 -b a=3 a=4"}} {
			w.put(fmt.Sprintf("t/%d.csv", n), c[0])
			w.Advance(time.Hour)
			w.atEachRequest(at, w.syncUnlessKilled, func() {
				w.Sync("")
				w.HasHistory("t", c[1])
			})
		}
	}
}

func TestAnErasureFindsAKeyThatOnlyTheHistoryHas(t *testing.T) {
	for _, then := range []string{"on", "off", "created again"} {
		w := historyWorld(t, withHistory+", set: {retention: 0s, tombstone_retention: 0s}")
		for n, rows := range []string{"I,a,private D,a,private", "I,b,x"} {
			w.put(fmt.Sprintf("t/%d.csv", n), rows)
			w.Sync(bothSynced)
		}
		w.trim()
		_, err := w.Runner.GC(t.Context(), w.Topic("t"), jobs.GCOptions{Keep: jobs.Ages{}.At(w.Now())})
		w.Must(err)
		if then == "created again" {
			w.Must(w.Topic("t").Delete(t.Context(), manifest.Change{}))
			w.refuses(history.ErrRefused, "belongs to a deleted topic")
		}
		if then != "on" {
			w.reads(changeFiles + ", history: false")
			w.Sync("t:synced")
		}
		w.Equal("the value is stored", len(w.holders("private")) >= 2, true)
		r, err := w.Runner.Erase(t.Context(), w.Topic("t"), [][]byte{[]byte("a")}, jobs.EraseOptions{})
		w.Must(err)
		w.Equal(then, []any{r.State, len(r.NotFound), r.History.Messages, w.holders("private")}, "[erased 0 2 []]")
		w.HasHistory("t", "b=x")
		_, err = w.Runner.Verify(t.Context(), w.Topic("t"), jobs.VerifyOptions{})
		w.Must(err)
	}
}

func TestACycleBringsNoErasedValueIntoAHistory(t *testing.T) {
	for _, before := range []string{withHistory, changeFiles} {
		w := historyWorld(t, before)
		w.put("t/1.csv", "I,b,1")
		w.Sync("")
		w.addWithoutSync("a", 987654321)
		w.reads(withHistory)
		eraseErr := erase.ErrHeld
		erasing := func(w *world, n int64, _ func()) fault.Hook {
			return func(op fault.Op) fault.Fault {
				if op.N == n {
					_, eraseErr = w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{[]byte("a")}, jobs.EraseOptions{})
				}
				return fault.None
			}
		}
		w.atEachRequest(erasing, w.syncUnlessKilled, func() {
			if errors.Is(eraseErr, erase.ErrHeld) { // it has waited for the cycle, or has not run
				w.erase("a")
			} else {
				w.Must(eraseErr)
			}
			eraseErr = erase.ErrHeld
			w.Equal("the objects with the value", w.holders("987654321"), "[]")
			w.Sync("")
			w.HasHistory("t", "b=1")
		})
	}
}

func TestAKilledErasureIsFinishedInTheHistoryAndLaterRowsStay(t *testing.T) {
	w := historyWorld(t, "from: s3://in/t/, key: id, history: true, set: {fold: partial}")
	w.putText("t/1.jsonl", `{"id":"a","mail":"private"}`+"\n"+`{"id":"b","n":1}`+"\n")
	w.Sync(bothSynced)
	w.putText("t/2.jsonl", `{"id":"a","n":2}`+"\n"+`{"id":"a","n":3}`+"\n")
	w.atEachRequest(killed, func(ctx context.Context, store *fault.Store) {
		if topic, err := manifest.Open(ctx, store, "t", manifest.Env{Now: w.Now}); err == nil {
			_, _ = w.Runner.Erase(ctx, topic, [][]byte{[]byte("a")}, jobs.EraseOptions{})
		}
	}, func() {
		if w.Latest("t").ErasedIn == 0 {
			return
		}
		w.Sync("")
		if _, err := w.Runner.Verify(t.Context(), w.Topic("t"), jobs.VerifyOptions{}); err == nil {
			w.Equal("what verify has missed", w.holders("private"), "[]")
		}
		time.Sleep(2 * time.Millisecond) // the ids of jobs have milliseconds
		_, err := w.Runner.Erase(t.Context(), w.Topic("t"), nil, jobs.EraseOptions{Finish: true, Ages: new(jobs.Ages)})
		w.Must(err)
		w.Equal("the objects with the value", w.holders("private"), "[]")
		w.HasHistory("t", "b=1 a=2 a=3")
	})
}
