package pipeline_test

import (
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAResyncDeletesAnErasedKeyThatOnlyTheFormerSourceHasSentAgain(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	w.Sync("")
	_, err := w.Runner.Erase(t.Context(), w.Topic("stock"), [][]byte{[]byte("a")}, jobs.EraseOptions{Ages: new(jobs.Ages)})
	w.Must(err)
	w.put("stock/2.csv", "U,a,2")
	w.Sync("")
	w.Text = "sources: [{from: s3://in/other/, topic: stock, key: id, delete-when: Op=D}]"
	w.put("other/1.csv", "I,b,3")
	w.SyncWith(pipeline.Env{Resync: "stock", Missing: resync.Delete}, "")
	w.Has("stock", "b=3")
}

func TestAResyncTakesTheFullLoadOfAnotherFolder(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/LOAD00000001.csv", "I,a,1")
	w.put("stock/20240301-100000000.csv", "U,a,2")
	w.Sync("")
	w.Text = "sources: [{from: s3://in/other/, topic: stock, key: id, delete-when: Op=D}]"
	w.put("other/LOAD00000001.csv", "I,b,3")
	w.SyncWith(pipeline.Env{Resync: "stock", Missing: resync.Delete}, "")
	w.Has("stock", "b=3")
}

func TestAResyncAfterANewFullLoadDoubtsNoEventTime(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, event-time: at, delete-when: Op=D, set: {order: event_time}}]")
	w.putText("t/LOAD00000001.csv", "id,n,at\na,1,2024-03-01\n")
	w.putText("t/20240302-100000000.csv", "Op,id,n,at\nU,a,2,2024-03-02\n")
	w.wantDoubts(pipeline.Env{}, "")
	w.Must(w.In.Delete(t.Context(), "t/20240302-100000000.csv"))
	w.putText("t/LOAD00000001.csv", "id,n,at\na,3,2024-03-03\n")
	w.wantDoubts(pipeline.Env{}, "")
	w.wantDoubts(pipeline.Env{Resync: "t"}, "")
	w.Has("t", "a=3")
}

func TestAnOptionThatLeavesWithTheSourceOfChangeEventsIsNotApplied(t *testing.T) {
	w := newWorld(t, "")
	const event = `{"key":{"id":1},"value":{"op":"c","after":{"id":1,"n":%d}}}` + "\n"
	w.putText("one/1.json", fmt.Sprintf(event, 1))
	w.reads("from: s3://in/one/, format: debezium, delete-when: n=2")
	w.Sync("t:synced")
	w.putText("two/1.json", fmt.Sprintf(event, 2))
	w.reads("from: s3://in/two/, format: debezium")
	w.fails(pipeline.Env{}, source.ErrRebound, "`delete-when`")
	w.resync(resync.Delete)
	w.Has("t", "1=2")
	w.doubts()
}

func TestAResyncForgetsAllOptionsOfTheEarlierSource(t *testing.T) {
	w := newWorld(t, "")
	b := w.startBroker("BROKER")
	b.create(1, "one", "two")
	b.send("one", 1, 1)
	b.send("two", 1, 2)
	w.reads("from: kafka://${BROKER}/one")
	w.Sync("t:synced")
	w.reads("from: kafka://${BROKER}/two, value: debezium, drop: [n]")
	w.fails(pipeline.Env{}, source.ErrRebound, "`drop`, `value`")
	w.resync(resync.Delete)
	w.Has("t", "0=<nil>")
	w.doubts()
}

func TestARowThatWasSentAfterItsErasureCountsAlthoughItLostAgainstTheEarlierSource(t *testing.T) {
	w := newWorld(t, "")
	const keys = ", key: id, delete-when: Op=D, event-time: n, set: {order: event_time}"
	w.reads("from: s3://in/one/" + keys)
	w.put("one/1.csv", "I,a,5")
	w.Sync("t:synced")
	w.erase("a")
	w.put("one/2.csv", "D,a,6")
	w.Sync("t:synced")
	w.reads("from: s3://in/two/" + keys)
	w.put("two/1.csv", "I,a,1 I,b,1")
	w.Sync("t:synced")
	w.resync(resync.Delete)
	w.Has("t", "a=1 b=1")
	w.doubts(manifest.DoubtLaterTime) // the row has to beat the delete
}
