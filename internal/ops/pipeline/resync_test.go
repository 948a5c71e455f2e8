package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// reads gives the world a file with one source, for the topic t.
func (w *world) reads(keys string) { w.Text = "sources: [{topic: t, " + keys + "}]" }

// resync resyncs the topic t, checks that the next cycle finds nothing to do, and returns the counts.
func (w *world) resync(missing resync.Missing) resync.Result {
	w.Helper()
	r := *w.SyncWith(pipeline.Env{Resync: "t", Missing: missing}, "")[0].Resync
	w.Sync("t:up_to_date")
	r.Messages = 0
	return r
}

// fails checks that a cycle fails with an error that has a text.
func (w *world) fails(env pipeline.Env, want error, text string) {
	w.Helper()
	if err := w.SyncWith(env, "t:failed")[0].Err; !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		w.Fatalf("got %v, want %v with %q", err, want, text)
	}
}

// doubts checks the kinds of doubts that the topic t has.
func (w *world) doubts(want ...manifest.DoubtKind) {
	w.Helper()
	w.DoubtsOf("t", want...)
}

func (w *world) erase(key string) {
	_, err := w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{[]byte(key)}, jobs.EraseOptions{})
	w.Must(err)
}

// expire removes the records of the first partition before an offset.
func (b broker) expire(topic string, before int64) {
	_, err := b.admin.DeleteRecords(b.w.Context(), kadm.Offsets{topic: {0: {Topic: topic, At: before}}})
	b.w.Must(err)
}

func TestACorrectedFileStopsItsTopicUntilAResync(t *testing.T) {
	tier.Slow(t)
	for _, c := range []struct{ before, after, names, state string }{
		{"key: id", "key: id, delete-when: Op=D", "`delete-when`", "a=2 c=1"},
		{"key: id, delete-when: Op=D", "key: id", "`delete-when`", "a=2 b=1 c=1"},
		{"key: id", "key: [id, n]", "`key`", "a=1 a=2 b=1 c=1"},
		{"key: n", "key: id, delete-when: Op=D", "`delete-when`, `key`", "a=2 c=1"},
		{"key: id", "key: id, drop: [n]", "`drop`", "a=<nil> b=<nil> c=<nil>"},
		{"key: id, drop: [n]", "key: id", "`drop`", "a=2 b=1 c=1"},
		{"key: id", "key: id, null-text: '1'", "`null-text`", "a=2 b=<nil> c=<nil>"},
	} {
		for _, rule := range []string{"fold: last", "fold: partial"} {
			t.Run(c.before+" to "+c.after+" with "+rule, func(t *testing.T) {
				w := newWorld(t, "")
				w.put("t/1.csv", "I,a,1 I,b,1 I,c,1")
				w.put("t/2.csv", "U,a,2 D,b,1")
				from := "from: s3://in/t/, set: {" + rule + "}, "
				w.reads(from + c.before)
				w.Sync("t:synced")
				w.reads(from + c.after)
				for _, env := range []pipeline.Env{{}, {DryRun: true}, {}} {
					w.fails(env, source.ErrRebound, c.names+"; run `compact repair t --sync f.yaml`")
				}
				before := w.Objects("")
				plan := *w.SyncWith(pipeline.Env{Resync: "t", DryRun: true}, "t:planned")[0].Resync
				w.Equal("the store after a dry run", w.Objects(""), before)
				w.Equal("the counts", w.resync(""), plan)
				w.Has("t", c.state)
				w.doubts()

				messages := w.messages("t")
				w.resync("")
				w.Equal("messages after a second resync", w.messages("t"), messages)
				w.put("t/3.csv", "I,d,3")
				w.Equal("messages of the next file", w.Sync("t:synced")[0].Messages, 1)
			})
		}
	}
}

func TestAFileThatMeansTheSameNeedsNoResync(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1")
	w.reads("from: s3://in/t/, key: id, delete-when: [Op=D, Op=X]")
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:failed")
	w.reads("from: s3://in/t/, key: [ID], delete-when: [Op=X, Op=D], rejects: bad")
	w.SyncWith(pipeline.Env{}, "")
	w.Has("t", "a=1")
	w.doubts()
}

func TestAResyncOfKafkaGoesOnWhereTheSourceEnds(t *testing.T) {
	for _, keys := range []string{"", ", merge-partitions: false"} {
		w := newWorld(t, "")
		b := w.startBroker("BROKER")
		b.create(1, "t")
		b.send("t", 3, 1)
		b.send("t", 1, -1)
		w.reads("from: kafka://${BROKER}/t" + keys)
		w.Sync("t:synced")
		w.reads("from: kafka://${BROKER}/t, value: debezium" + keys)
		b.send("t", 2, 2)
		w.fails(pipeline.Env{}, source.ErrRebound, "`value`")
		w.resync("")
		w.Has("t", "0=2 1=2 2=1")
		b.send("t", 1, 3)
		w.Equal("messages of the next cycle", w.Sync("t:synced")[0].Messages, 1)
		w.Has("t", "0=3 1=2 2=1")
		w.doubts()
	}
}

func TestAResyncDeletesNothingBecauseTheBeginningIsGone(t *testing.T) {
	for missing, state := range map[resync.Missing]string{resync.Keep: "0=2 1=1 2=1", resync.Delete: "0=2"} {
		for _, from := range []string{"from: s3://in/t/, key: id", "from: kafka://${BROKER}/t, value: debezium"} {
			w := newWorld(t, "")
			w.reads(from)
			w.put("t/1.csv", "I,0,1 I,1,1 I,2,1")
			w.put("t/2.csv", "U,0,2")
			b := w.startBroker("BROKER")
			b.create(1, "t")
			b.send("t", 3, 1)
			b.send("t", 1, 2)
			w.Sync("t:synced")
			w.Must(w.In.Delete(t.Context(), "t/1.csv"))
			b.expire("t", 3)
			w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "no record of 2 of 3 rows")
			w.Has("t", "0=2 1=1 2=1")
			w.doubts()
			w.resync(missing)
			w.Has("t", state)
			w.Equal("a doubt about kept rows", w.Latest("t").HasDoubt(manifest.DoubtResync), missing == resync.Keep)
			lacksRows := missing == resync.Delete && strings.Contains(from, "kafka")
			w.Equal("a doubt about the beginning", w.Latest("t").HasDoubt(manifest.DoubtBeginning), lacksRows)
		}
	}
}

func TestTheStopAtRemovedRecordsNamesTheResync(t *testing.T) {
	for _, keys := range []string{"", ", merge-partitions: false"} {
		w := newWorld(t, "")
		w.reads("from: kafka://${BROKER}/t, value: debezium" + keys)
		b := w.startBroker("BROKER")
		b.create(1, "t")
		b.send("t", 1, 1)
		w.Sync("t:synced")
		b.send("t", 2, 2)
		b.expire("t", 2)
		for _, env := range []pipeline.Env{{DryRun: true}, {}} {
			w.fails(env, kafka.ErrRemoved, "`compact repair t --sync f.yaml` goes on without them")
		}
	}
}

func TestAResyncThatSkipsEventsLeavesAGapInAnEventTableAndAHistory(t *testing.T) {
	for keys, c := range map[string]struct {
		topic string
		kind  manifest.DoubtKind
	}{"set: {fold: all}": {"t", manifest.DoubtLogGap}, "history: true": {"t_history", manifest.DoubtChanges}} {
		for _, removed := range []int64{1, 2} {
			w := newWorld(t, "")
			w.reads("from: kafka://${BROKER}/t, value: debezium, " + keys)
			b := w.startBroker("BROKER")
			b.create(1, "t")
			b.send("t", 1, 1)
			w.Sync("")
			b.send("t", 1, 2)
			b.send("t", 1, 3)
			b.expire("t", removed)
			w.SyncWith(pipeline.Env{Resync: "t"}, "")
			w.Sync("")
			w.Equal(fmt.Sprint(keys, ", ", removed, " removed: a doubt"), w.Latest(c.topic).HasDoubt(c.kind), removed == 2)
		}
	}
}

func TestAResyncDoubtsTheBeginningOnlyIfTheTopicMayLackIt(t *testing.T) {
	tier.Slow(t)
	restoreFirstRow := func(w *world, first manifest.Version) {
		_, err := w.Runner.Restore(w.Context(), w.Topic("t"), jobs.RestoreOptions{Version: readerlib.Numbered(first)})
		w.Must(err)
	}
	bindAsEarlierRelease := func(w *world, _ manifest.Version) {
		m := w.Latest("t")
		text, err := m.Binding(w.Context())
		w.Must(err)
		edit := manifest.Append{After: m.Last, Reading: manifest.Reading{Binding: strings.Replace(text, `,"from_start":true`, "", 1)}}
		_, err = w.Topic("t").Commit(w.Context(), manifest.Change{Base: m, Edit: edit})
		w.Must(err)
	}
	for _, c := range []struct {
		name      string
		meanwhile func(w *world, first manifest.Version)
		unread    int64 // records that expire before a cycle has read them
		doubts    []manifest.DoubtKind
	}{
		{name: "it has read all"},
		{name: "a record has expired unread", unread: 1, doubts: []manifest.DoubtKind{manifest.DoubtBeginning}},
		{name: "it was restored", meanwhile: restoreFirstRow, doubts: []manifest.DoubtKind{manifest.DoubtBeginning}},
		{name: "an earlier release has begun it", meanwhile: bindAsEarlierRelease, doubts: []manifest.DoubtKind{manifest.DoubtBeginning}},
	} {
		for _, keys := range []string{"", ", merge-partitions: false"} {
			t.Run(c.name+keys, func(t *testing.T) {
				w := newWorld(t, "")
				w.reads("from: kafka://${BROKER}/t, value: debezium" + keys)
				b := w.startBroker("BROKER")
				b.create(1, "t")
				b.send("t", 1, 1)
				w.Sync("t:synced")
				first := w.Latest("t").Version
				b.send("t", 2, 2)
				w.Sync("t:synced")
				if c.meanwhile != nil {
					c.meanwhile(w, first)
				}
				b.send("t", int(c.unread), 3)
				b.send("t", 2, 4)
				b.expire("t", 3+c.unread)
				w.resync("")
				w.Has("t", "0=4 1=4")
				w.doubts(c.doubts...)
			})
		}
	}
}

func TestANewFullLoadIsToldFromOneThatAResyncHasForgotten(t *testing.T) {
	const load, change = "t/LOAD00000001.csv", "t/20240301-100000001.csv"
	for _, c := range []struct {
		name, rows, state string
		doubts            []manifest.DoubtKind
	}{
		{name: "new", rows: "I,a,3", state: "a=3"},
		{name: "grown", rows: "I,a,1 I,b,3", state: "a=1 b=3"},
		{name: "old", rows: "I,a,1", state: "a=1", doubts: []manifest.DoubtKind{manifest.DoubtLateFile}},
	} {
		for _, keys := range []string{"", ", delete-when: Op=I2, event-time: n"} {
			t.Run(c.name+keys, func(t *testing.T) {
				w := newWorld(t, "")
				w.reads("from: s3://in/t/, key: id")
				w.put(load, "I,a,1")
				w.put(change, "U,a,2 I,c,2")
				w.Sync("t:synced")
				w.Must(w.In.Delete(t.Context(), load))
				w.reads("from: s3://in/t/, key: id" + keys)
				w.resync("")
				w.resync("")
				w.Must(w.In.Delete(t.Context(), change))
				w.put(load, c.rows)
				w.Sync("t:synced")
				w.Has("t", c.state)
				w.doubts(c.doubts...)
			})
		}
	}
}

func TestALateFileIsADoubtOnceTheTopicOrdersByPosition(t *testing.T) {
	w := newWorld(t, "")
	const from = "from: s3://in/t/, key: id, event-time: n, "
	w.reads(from + "set: {order: event_time}")
	w.put("t/2.csv", "U,a,2")
	w.Sync("t:synced")
	w.put("t/1.csv", "I,a,1")
	w.put("t/3.csv", "I,b,3")
	w.Sync("t:synced")
	w.doubts()
	w.reads(from + "set: {order: position}")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtFold, manifest.DoubtLateFile)
	w.resync("")
	w.doubts()

	_, err := w.Runner.Rebuild(t.Context(), w.Topic("t"), compactor.Policy{})
	w.Must(err)
	w.doubts(manifest.DoubtLateFile)
	w.resync("")
	w.Has("t", "a=2 b=3")
	w.doubts()
}

func TestAnOlderRowUnderAPartialFoldIsRepairedByAResync(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id, event-time: n, set: {fold: partial}")
	w.put("t/1.csv", "I,b,1 U,a,2 U,a,1")
	remedy := w.Sync("t:synced")[0].Doubts[0].Remedy
	w.doubts(manifest.DoubtOlderRow)
	w.Equal(remedy, strings.HasSuffix(remedy, "in order, and then `compact sync f.yaml --resync t`"), true)
	w.put("t/1.csv", "I,b,1 U,a,1 U,a,2")
	w.resync("")
	w.Has("t", "a=2 b=1")
	w.doubts()
}

func TestALateRowLosesAgainstADeleteFromBeforeTheKeyHasChanged(t *testing.T) {
	w := newWorld(t, "")
	const from = "from: s3://in/t/, delete-when: Op=D, event-time: n, set: {order: event_time}, "
	w.reads(from + "key: [id, n]")
	w.put("t/2.csv", "D,a,2 I,b,2")
	w.Sync("t:synced")
	w.reads(from + "key: id")
	w.resync("")
	w.put("t/1.csv", "I,a,1")
	w.Sync("t:synced")
	w.Has("t", "b=2")
	w.doubts()
}

func TestAResyncOfAnEmptyFolderIsRefused(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/1.csv", "I,a,1")
	w.Sync("t:synced")
	w.Must(w.In.Delete(t.Context(), "t/1.csv"))
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "there are no such files")
	w.Has("t", "a=1")
}

func TestErasedKeysStayErasedInAResync(t *testing.T) {
	for _, key := range []string{"id", "[id, Op]"} {
		w := newWorld(t, "")
		w.reads("from: s3://in/t/, key: id")
		w.put("t/1.csv", "I,a,secret I,b,secret I,c,secret I,d,1")
		w.Sync("t:synced")
		for _, erased := range []string{"a", "b", "c"} {
			w.erase(erased)
		}
		w.put("t/2.csv", "I,b,2")
		w.Sync("t:synced")
		w.put("t/3.csv", "I,c,3")
		w.reads("from: s3://in/t/, delete-when: Op=D, key: " + key)
		for range 2 {
			w.resync("")
			w.Has("t", "b=2 c=3 d=1")
		}
	}
}

func TestAResyncTakesAnErasedKeyFromANewFullLoad(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/LOAD00000001.csv", "I,a,1 I,b,1")
	w.Sync("t:synced")
	w.erase("a")
	w.put("t/LOAD00000001.csv", "I,a,2 I,b,2")
	w.reads("from: s3://in/t/, key: id, drop: [Op]")
	w.resync("")
	w.Has("t", "a=2 b=2")
	w.doubts()
}

func TestAResyncKnowsThatADeleteWhichIsARowNowCameAfterTheErasure(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id, delete-when: Op=D")
	w.put("t/1.csv", "I,a,1 I,b,1")
	w.Sync("t:synced")
	w.erase("a")
	w.put("t/2.csv", "D,a,2")
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, key: id")
	for range 2 {
		w.resync("")
		w.Has("t", "a=2 b=1")
		w.doubts()
	}
}

func TestAResyncReadsARowThatWasSentInPartsAfterItsErasure(t *testing.T) {
	w := newWorld(t, "")
	send := func(file, row string) {
		w.putText("t/"+file, `{"key":{"id":1},"value":{"op":"u","after":{"id":1,`+row+"}}}\n")
	}
	w.reads("from: s3://in/t/, format: debezium")
	send("1.json", `"n":1,"doc":"a"`)
	w.Sync("t:synced")
	w.erase(`{"id":1}`)
	send("2.json", `"n":2,"doc":"b"`)
	send("3.json", `"n":3,"doc":"__debezium_unavailable_value"`)
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, format: debezium, drop: [n]")
	for range 2 {
		w.resync("")
		w.Has("t", "1=<nil>")
		w.doubts()
	}
}

func TestAResyncLeavesNoOnceErasedRowUnderAnEarlierPrimaryKey(t *testing.T) {
	w := newWorld(t, "")
	send := func(file, id, row string) {
		w.putText("t/"+file, fmt.Sprintf(`{"key":{"id":%s},"value":{"op":"u","after":{"id":%[1]s,%s}}}`+"\n", id, row))
	}
	w.reads("from: s3://in/t/, format: debezium")
	send("1.json", `1`, `"n":1,"doc":"a"`)
	w.Sync("t:synced")
	w.erase(`{"id":1}`)
	send("2.json", `1`, `"n":2,"doc":"b"`)
	send("3.json", `1`, `"n":3,"doc":"__debezium_unavailable_value"`)
	w.Sync("t:synced")
	send("4.json", `"1"`, `"n":4,"doc":"c"`)
	w.reads("from: s3://in/t/, format: debezium, drop: [doc]")
	w.resync("")
	w.Has("t", "1=4")
	w.doubts()
}

func TestAResyncMovesALiveRowToAKeyThatWasOnceErased(t *testing.T) {
	w := newWorld(t, "")
	event := func(id string, n int) string {
		return fmt.Sprintf(`{"key":{"id":%s},"value":{"op":"c","after":{"id":%[1]s,"n":%d}}}`+"\n", id, n)
	}
	w.reads("from: s3://in/t/, format: debezium")
	w.putText("t/1.json", event(`"1"`, 1))
	w.Sync("t:synced")
	w.erase(`{"id":"1"}`)
	w.putText("t/2.json", event(`1`, 2))
	w.Sync("t:synced")
	w.putText("t/3.json", event(`"2"`, 3))
	w.reads("from: s3://in/t/, format: debezium, delete-when: n=0")
	w.resync("")
	w.Has("t", "1=2 2=3")
	w.doubts()
}

func TestALateRowOfAnErasedKeyLosesAgainstItsDeleteInAResync(t *testing.T) {
	w := newWorld(t, "")
	const from = "from: s3://in/t/, key: id, delete-when: Op=D, event-time: n, set: {order: event_time}"
	w.reads(from)
	w.put("t/1.csv", "I,a,1 I,b,1")
	w.Sync("t:synced")
	w.erase("a")
	w.put("t/3.csv", "D,a,3")
	w.Sync("t:synced")
	w.put("t/2.csv", "U,a,2")
	w.reads(from + ", null-text: none")
	w.resync("")
	w.Has("t", "b=1")
	w.doubts()
}

func TestTheFilesOfASnapshotAreNotTakenForMovesOfKeysWithTheirNumbers(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id, snapshot: true")
	w.put("t/part-0.csv", "I,0,1 I,1,1 I,2,1")
	w.put("t/part-1.csv", "I,5,1")
	w.Sync("t:synced")
	w.erase("5")
	w.resync("")
	w.Has("t", "0=1 1=1 2=1")
}

func TestAnErasedKeyStaysErasedInAResyncOfASnapshot(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/all.csv, key: id, snapshot: true")
	w.put("all.csv", "I,a,1 I,b,1 D,c,1")
	w.Sync("t:synced")
	w.erase("a")
	w.reads("from: s3://in/all.csv, key: id, snapshot: true, drop: [Op]")
	w.resync("")
	w.Has("t", "b=1 c=1")
	w.put("all.csv", "I,a,2 I,b,1 D,c,1")
	w.Sync("t:synced")
	w.Has("t", "a=2 b=1 c=1")
}

func TestAResyncCanBeKilledAtEachRequest(t *testing.T) {
	w := newWorld(t, "")
	var rows, state []string
	for id := 10; id < 50; id++ {
		rows, state = append(rows, fmt.Sprintf("I,%d,1", id)), append(state, fmt.Sprintf("%d=1", id))
	}
	w.put("t/1.csv", strings.Join(rows, " "))
	const from = "from: s3://in/t/, set: {segment_bytes: 2KiB, batch_bytes: 1KiB}, "
	w.reads(from + "key: [id, n]")
	w.Sync("t:synced")
	w.reads(from + "key: id")
	before, sawPartial := w.Objects(""), false
	for at := int64(1); ; at++ {
		w.Replace("", before)
		ctx, kill := context.WithCancel(t.Context())
		var puts atomic.Int64
		store := fault.New(w.Store, func(op fault.Op) fault.Fault {
			if op.Verb == fault.Put && strings.Contains(op.Key, "/m/") && puts.Add(1) == at {
				kill()
				return fault.After
			}
			if ctx.Err() != nil {
				return fault.Before
			}
			return fault.None
		})
		_, _ = w.Try(ctx, pipeline.Env{Store: store, Resync: "t"}) // the state afterwards is what counts
		isKilled := ctx.Err() != nil
		kill()
		if w.Latest("t").HasDoubt(manifest.DoubtResync) {
			sawPartial = true
			w.fails(pipeline.Env{}, source.ErrRebound, "compact repair")
			r, _ := w.Runner.Erase(t.Context(), w.Topic("t"), [][]byte{[]byte("10")}, jobs.EraseOptions{DryRun: true})
			w.Equal("an erasure asks for both keys", slices.ContainsFunc(r.Held, func(h erase.Held) bool { return h.By == "other_key" }), true)
		}
		w.resync("")
		w.Has("t", strings.Join(state, " "))
		w.doubts()
		if !isKilled {
			break
		}
	}
	w.Equal("some kill came between two commits of differences", sawPartial, true)
}

func TestTwoSourcesForOneTopicAreNoticed(t *testing.T) {
	w := newWorld(t, "")
	w.put("one.csv", "I,a,1 I,b,1")
	w.put("two.csv", "I,a,2 I,b,2")
	w.reads("from: s3://in/one.csv, key: id, snapshot: true")
	w.Sync("t:synced")
	w.reads("from: s3://in/two.csv, key: id, snapshot: true")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtOtherSource)
	w.reads("from: s3://in/one.csv, key: id, snapshot: true")
	w.fails(pipeline.Env{}, source.ErrRebound, "another source")
	w.Has("t", "a=2 b=2")
	w.resync("")
	w.Has("t", "a=1 b=1")
	w.doubts()
}

func TestAResyncNeedsATopicOfTheFile(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	_, err := w.Try(t.Context(), pipeline.Env{Resync: "stok"})
	w.Equal(fmt.Sprint(err), errors.Is(err, manifest.ErrTopicNotFound), true)
	w.Equal("objects", len(w.Objects("")), 0)
}
