package pipeline

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

func (w *world) restore(v manifest.Version) {
	w.Helper()
	_, err := restore.ToVersion(w.Context(), w.topic("t"), readerlib.Numbered(v), restore.Settings{})
	w.ok(err)
}

func TestARestoredTopicIsSuspectUntilAResync(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/1.csv", "I,a,1")
	w.sync("t:synced")
	first := w.latest("t").Version
	w.restore(first) // which changes no row
	w.doubts()

	w.put("t/2.csv", "U,a,2 I,b,2")
	w.sync("t:synced")
	w.restore(first)
	w.sync("")
	w.has("t", "a=1")
	w.doubts(manifest.DoubtRestored)
	w.resync("")
	w.has("t", "a=2 b=2")
	w.doubts()
}

func TestTheNextSnapshotUndoesARestoreAndItsDoubt(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/all.csv, key: id, snapshot: true")
	w.put("all.csv", "I,a,1")
	w.sync("t:synced")
	first := w.latest("t").Version
	w.put("all.csv", "I,a,22")
	w.sync("t:synced")
	w.restore(first)
	w.doubts(manifest.DoubtRestored)
	w.sync("t:synced")
	w.has("t", "a=22")
	w.doubts()
}
