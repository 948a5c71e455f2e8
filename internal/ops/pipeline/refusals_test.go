package pipeline_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// write replaces an object of the bucket. A | ends a line.
func (w *world) write(key, text string) {
	w.Must(w.In.Delete(w.Context(), key))
	w.Must(w.In.Put(w.Context(), key, strings.NewReader(strings.ReplaceAll(text, "|", "\n"))))
}

func TestAResyncOfACompactedLogLosesNoOlderFields(t *testing.T) {
	const unsent = `{"op":"u","after":{"id":1,"v":2,"n":"__debezium_unavailable_value"}}`
	for keys, values := range map[string][]string{
		"set: {fold: partial}": {`{"id":1,"n":7}`, `{"id":1,"v":2}`},
		"value: debezium":      {`{"op":"c","after":{"id":1,"v":1,"n":7}}`, unsent},
	} {
		w := newWorld(t, "")
		b := w.startBroker("BROKER")
		_, err := b.admin.CreateTopics(t.Context(), 1, 1, map[string]*string{"cleanup.policy": new("compact")}, "t")
		w.Must(err)
		for _, value := range append(values, values[1]) {
			w.Must(b.client.ProduceSync(t.Context(), &kgo.Record{Topic: "t", Key: []byte(`{"id":1}`), Value: []byte(value)}).FirstErr())
		}
		w.reads("from: kafka://${BROKER}/t, " + keys)
		w.Sync("t:synced")
		w.resync("")
		b.Compact()
		w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "new snapshot")
		w.Has("t", "1=7")
	}
}

func TestAResyncDoesNotHideRecordsThatExpiredUnread(t *testing.T) {
	w := newWorld(t, "")
	b := w.startBroker("BROKER")
	b.create(1, "t")
	b.send("t", 1, 1)
	w.reads("from: kafka://${BROKER}/t, value: debezium")
	w.Sync("t:synced")
	b.send("t", 3, 2)
	b.send("t", 1, 3)
	b.expire("t", 4)
	w.Sync("t:failed")
	w.resync("")
	w.doubts(manifest.DoubtBeginning)
}

func TestAnErasedRowDoesNotReturnAfterAReset(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1 I,b,2")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	w.erase("a")
	w.reads("from: s3://in/t/, key: n, reset-reading: true")
	w.SyncWith(pipeline.Env{}, "")
	w.reads("from: s3://in/t/, key: n")
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "keys were erased")
	w.Has("t", "b=2")
}

func TestAnErasedRowDoesNotReturnFromARewrittenFile(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1 I,b,1")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	w.erase("b")
	w.put("t/1.csv", "I,c,1 I,a,1 I,b,1")
	w.resync("")
	w.Has("t", "a=1 c=1")
	w.doubts(manifest.DoubtErasedRows)
}

func TestAResyncWaitsForAnOpenTransactionOfTheSource(t *testing.T) {
	w := newWorld(t, "")
	w.write("t/1.ndjson", `{"key":"a","value":{"id":"a","n":1,"x":1}}|`)
	w.reads("from: s3://in/t/")
	w.Sync("t:synced")
	w.write("t/2.ndjson", `{"key":"b","value":{"id":"b","n":1},"txn":"1,1"}|`)
	w.reads("from: s3://in/t/, drop: [x]")
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "within a transaction")
}

func TestAResyncTakesNoPositionsOfTheSource(t *testing.T) {
	w := newWorld(t, "")
	w.write("t/1.ndjson", `{"id":"1:0","key":"a","value":{"id":"a","n":1,"x":1}}|`)
	w.reads("from: s3://in/t/")
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, drop: [x]")
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "assigns the positions")
}

func TestAResyncRollsNoRowBackForAReject(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,2026-01-01 U,a,soon")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, key: id, event-time: n, rejects: bad")
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "has 1 rejected record,")
	w.Has("t", "a=soon")
}

func TestAResyncKeepsTheRowsOfAnotherImport(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1 I,b,1 I,c,1")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	env := source.Env{Store: w.Store, Stdin: strings.NewReader(`{"id":"d","n":1}` + "\n")}
	var o source.Options
	o.Files, o.Format.Key = []string{"-"}, "id"
	w.Must(drivers.Ingest(t.Context(), "t", o, env))
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "other inputs")
}

func TestAVariableCanNameAnotherSourceOrAnotherDay(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: 's3://in/${NAME}.csv', key: id")
	cycle := func(name string) {
		w.Variables["NAME"] = name
		w.put(name+".csv", "I,a,"+name)
		w.Sync("t:synced")
	}
	cycle("eu1-2026-01-31")
	cycle("eu1-2026-02-01")
	w.doubts()
	cycle("eu2-2026-02-01")
	w.doubts(manifest.DoubtOtherSource)
}

func TestAFileThatBecomesASnapshotBringsNoErasedKeyBack(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1 I,b,1")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	w.erase("b")
	w.reads("from: s3://in/t/, key: id, snapshot: true")
	w.resync("")
	w.Has("t", "a=1")
	w.put("t/1.csv", "I,a,1 I,b,22")
	w.Sync("t:synced")
	w.Has("t", "a=1 b=22")
}

func TestASecondResyncDoesNotForgetAFileThatIsGone(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1")
	w.put("t/2.csv", "U,a,2")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	w.Must(w.In.Delete(t.Context(), "t/2.csv"))
	w.resync(resync.Keep)
	w.doubts(manifest.DoubtResync)
	w.fails(pipeline.Env{Resync: "t"}, resync.ErrRefused, "2.csv")
	w.resync(resync.Delete)
	w.doubts()
	w.resync("")
}

func TestARebuildDoesNotUndoAResync(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1")
	w.reads("from: s3://in/t/, key: id")
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, key: id, drop: [n]")
	w.resync("")
	w.reads("from: s3://in/t/, key: id, drop: [n], set: {fold: partial}")
	w.SyncWith(pipeline.Env{}, "")
	w.doubts(manifest.DoubtFold)
	_, err := w.Runner.Rebuild(t.Context(), w.Topic("t"), compactor.Policy{})
	w.Equal(fmt.Sprint(err), errors.Is(err, compactor.ErrCannotRebuild), true)
	w.resync("")
	w.Has("t", "a=<nil>")
	w.doubts()
}

func TestADeleteMarkerInAnotherCaseIsADoubt(t *testing.T) {
	w := newWorld(t, "")
	w.put("t/1.csv", "I,a,1 D,a,1")
	w.reads("from: s3://in/t/, key: id, delete-when: Op=d")
	w.Sync("t:synced")
	w.doubts(manifest.DoubtInput)
}
