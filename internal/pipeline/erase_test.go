package pipeline

import (
	"errors"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
)

func TestAnErasureNeedsBothKeysAfterTheKeyHasChanged(t *testing.T) {
	for _, change := range []string{"resync", "reset-reading"} {
		w := newWorld(t, "")
		w.reads("from: s3://in/t/, key: id")
		w.put("t/1.csv", "I,a,first I,b,second")
		w.sync("t:synced")
		if change == "resync" {
			w.reads("from: s3://in/t/, key: n")
			w.resync("")
		} else {
			w.reads("from: s3://in/t/, key: n, reset-reading: true")
			w.put("t/2.csv", "I,a,first")
			w.sync("t:synced")
		}
		w.reads("from: s3://in/t/, key: n, drop: [Op]")
		w.resync("delete") // a later resync does not forget the change

		r, err := w.runner.Erase(w.Context(), w.topic("t"), [][]byte{[]byte("first")}, jobs.EraseOptions{})
		if !errors.Is(err, erase.ErrHeld) || r.State != erase.Waiting || !strings.Contains(r.Held[0].Command, "--both-keys") {
			t.Fatalf("%s: got %+v, %v", change, r, err)
		}
		w.has("t", "b=second")
		r, err = w.runner.Erase(w.Context(), w.topic("t"), [][]byte{[]byte("first"), []byte("a")}, jobs.EraseOptions{BothKeys: true})
		w.ok(err)
		w.equal("the state", r.State, erase.Erased)
	}
}

func TestAResyncThatKeepsTheKeysDoesNotHoldUpAnErasure(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/1.csv", "I,a,1 I,b,1 D,b,1")
	w.sync("t:synced")
	w.reads("from: s3://in/t/, key: id, delete-when: Op=D")
	w.resync("")
	w.erase("a")
	w.has("t", "")
}
