package pipeline

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/source/resync"
)

func TestAResyncDeletesAnErasedKeyThatOnlyTheFormerSourceHasSentAgain(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	w.sync("")
	_, err := w.runner.Erase(t.Context(), w.topic("stock"), [][]byte{[]byte("a")}, jobs.EraseOptions{Ages: new(jobs.Ages)})
	w.ok(err)
	w.put("stock/2.csv", "U,a,2")
	w.sync("")
	w.text = "sources: [{from: s3://in/other/, topic: stock, key: id, delete-when: Op=D}]"
	w.put("other/1.csv", "I,b,3")
	w.syncWith(Env{Resync: "stock", Missing: resync.Delete}, "")
	w.has("stock", "b=3")
}

func TestAResyncTakesTheFullLoadOfAnotherFolder(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/LOAD00000001.csv", "I,a,1")
	w.put("stock/20240301-100000000.csv", "U,a,2")
	w.sync("")
	w.text = "sources: [{from: s3://in/other/, topic: stock, key: id, delete-when: Op=D}]"
	w.put("other/LOAD00000001.csv", "I,b,3")
	w.syncWith(Env{Resync: "stock", Missing: resync.Delete}, "")
	w.has("stock", "b=3")
}

func TestAResyncAfterANewFullLoadDoubtsNoEventTime(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, event-time: at, delete-when: Op=D, set: {order: event_time}}]")
	w.putText("t/LOAD00000001.csv", "id,n,at\na,1,2024-03-01\n")
	w.putText("t/20240302-100000000.csv", "Op,id,n,at\nU,a,2,2024-03-02\n")
	w.wantDoubts(Env{}, "")
	w.ok(w.in.Delete(t.Context(), "t/20240302-100000000.csv"))
	w.putText("t/LOAD00000001.csv", "id,n,at\na,3,2024-03-03\n")
	w.wantDoubts(Env{}, "")
	w.wantDoubts(Env{Resync: "t"}, "")
	w.has("t", "a=3")
}
