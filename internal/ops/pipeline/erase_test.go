package pipeline_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAnErasureNeedsBothKeysAfterTheKeyHasChanged(t *testing.T) {
	for _, change := range []string{"resync", "reset-reading"} {
		w := newWorld(t, "")
		w.reads("from: s3://in/t/, key: id")
		w.put("t/1.csv", "I,a,first I,b,second")
		w.Sync("t:synced")
		if change == "resync" {
			w.reads("from: s3://in/t/, key: n")
			w.resync("")
		} else {
			w.reads("from: s3://in/t/, key: n, reset-reading: true")
			w.put("t/2.csv", "I,a,first")
			w.Sync("t:synced")
		}
		w.reads("from: s3://in/t/, key: n, drop: [Op]")
		w.resync("delete") // a later resync does not forget the change

		r, err := w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{[]byte("first")}, jobs.EraseOptions{})
		if !errors.Is(err, erase.ErrHeld) || r.State != erase.Waiting || !strings.Contains(r.Held[0].Command, "--both-keys") {
			t.Fatalf("%s: got %+v, %v", change, r, err)
		}
		w.Has("t", "b=second")
		r, err = w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{[]byte("first"), []byte("a")}, jobs.EraseOptions{BothKeys: true})
		w.Must(err)
		w.Equal("the state", r.State, erase.Erased)
	}
}

func TestAResyncThatKeepsTheKeysDoesNotHoldUpAnErasure(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/1.csv", "I,a,1 I,b,1 D,b,1")
	w.Sync("t:synced")
	w.reads("from: s3://in/t/, key: id, delete-when: Op=D")
	w.resync("")
	w.erase("a")
	w.Has("t", "")
}

func TestARowWhoseNewKeyWasErasedForAnotherRowIsADoubt(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/1.csv", "I,1,7 I,2,1 I,3,8")
	w.Sync("t:synced")
	w.erase("1")
	w.reads("from: s3://in/t/, key: n")
	w.resync("")
	w.Has("t", "3=8")
	w.doubts(manifest.DoubtErasedRows)

	w.put("t/2.csv", "U,2,1")
	w.Sync("t:synced")
	w.acknowledge("t")
	w.resync("")
	w.Has("t", "2=1 3=8")
	w.doubts()
}

func TestAnErasureNeedsBothKeysAfterACycleHasReplacedTheRows(t *testing.T) {
	const before = `{"key":{"id":"a"},"value":{"op":"r","after":{"id":"a","n":1},"source":{"table":"t","ts_ms":5}}}` + "\n"
	const after = `{"key":{"k":7},"value":{"op":"r","after":{"k":7,"id":"a","n":1},"source":{"table":"t","ts_ms":6}}}` + "\n"
	for _, arrival := range []string{"together", "in turn"} {
		w := newWorld(t, "")
		w.reads("from: s3://in/t/, format: debezium, on-key-change: replace")
		w.putText("t/1.json", before)
		if arrival == "in turn" {
			w.Sync("t:synced")
		}
		w.putText("t/2.json", after)
		w.Sync("t:synced")
		w.Sync("t:up_to_date")
		w.Has("t", "a=1")
		_, err := w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{[]byte(`{"k":7}`)}, jobs.EraseOptions{})
		if !errors.Is(err, erase.ErrHeld) {
			t.Errorf("%s: got %v, want %v", arrival, err, erase.ErrHeld)
		}
	}
}

func TestARecordOfUnknownAgeIsNoDoubtIfALaterOneReplacesIt(t *testing.T) {
	const null = -1
	for last, rows := range map[int]string{3: "0=3", null: ""} {
		w := newWorld(t, "")
		b := w.startBroker("BROKER")
		b.create(1, "old")
		b.create(1, "new")
		b.send("old", 1, 1)
		w.reads("from: kafka://${BROKER}/old, value: debezium")
		w.Sync("t:synced")
		w.erase(`{"id":0}`)

		b.send("new", 1, 2)
		b.send("new", 1, last)
		w.reads("from: kafka://${BROKER}/new, source: new, value: debezium")
		w.Sync("t:synced")
		w.acknowledge("t")
		w.resync(resync.Delete)
		w.Has("t", rows)
		w.doubts()
	}
}

// changeEvent returns the line of an event from Debezium. An insert and a delete with the same lsn are an update of the key.
func changeEvent(op string, id, lsn int) string {
	key, after := fmt.Sprintf(`{"id":%d}`, id), "null"
	switch op {
	case "c":
		after = fmt.Sprintf(`{"id":%d,"n":%d}`, id, lsn)
	case "t":
		key = "null"
	}
	return fmt.Sprintf(`{"key":%s,"value":{"op":%q,"after":%s,"source":{"connector":"postgresql","ts_ms":1700000000000,"lsn":%d}}}`+"\n", key, op, after, lsn)
}

// keysNamedByErasing imports events, erases an id, and returns those of the ids 1 to 3 that the command to complete the erasure names.
func (w *world) keysNamedByErasing(id int, events ...string) (named []int) {
	w.reads("from: s3://in/t/, format: debezium")
	w.putText("t/1.json", strings.Join(events, ""))
	w.Sync("t:synced")
	r, err := w.Runner.Erase(w.Context(), w.Topic("t"), [][]byte{fmt.Appendf(nil, `{"id":%d}`, id)}, jobs.EraseOptions{})
	if !errors.Is(err, erase.ErrHeld) {
		w.Must(err)
	}
	for other := 1; other <= 3; other++ {
		if strings.Contains(fmt.Sprint(r.Held), fmt.Sprintf(`{"id":%d}`, other)) {
			named = append(named, other)
		}
	}
	return named
}

func TestAResentTruncateLinksNoOtherRowToAnErasure(t *testing.T) {
	w := newWorld(t, "")
	resent := changeEvent("t", 0, 1) + changeEvent("c", 1, 2)
	firstLeaves := changeEvent("d", 1, 3) + changeEvent("c", 2, 3)
	secondFollows := changeEvent("c", 3, 4) + changeEvent("d", 3, 5) + changeEvent("c", 1, 5)
	w.Equal("the named keys", w.keysNamedByErasing(3, resent, resent, firstLeaves, secondFollows), []int{1, 3})
}

// The rows of a compressed transaction of MySQL all have its position.
func TestAPositionInABinlogLinksNoKeys(t *testing.T) {
	w := newWorld(t, "")
	inBinlog := strings.NewReplacer(`"postgresql"`, `"mysql"`, `"lsn"`, `"file":"bin.000001","pos"`).Replace
	w.reads("from: s3://in/t/, format: debezium, set: {order: event_time}")
	w.putText("t/0.json", inBinlog(changeEvent("c", 1, 1)))
	w.Sync("t:synced")
	w.Equal("the named keys", w.keysNamedByErasing(2, inBinlog(changeEvent("d", 1, 2)+changeEvent("c", 2, 2))), []int(nil))
	w.Equal("ordering ids", w.Latest("t").StreamTimes.HasOrderingIDs, true)
}

func TestALateHalfOfAKeyUpdateStillLinksItsKeys(t *testing.T) {
	for _, id := range []int{1, 2} {
		w := newWorld(t, "")
		named := w.keysNamedByErasing(id, changeEvent("c", 2, 1), changeEvent("c", 1, 2), changeEvent("d", 1, 3), changeEvent("d", 1, 1))
		w.Equal("the named keys", named, []int{1, 2})
	}
}
