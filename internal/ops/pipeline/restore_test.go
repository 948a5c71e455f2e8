package pipeline_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

func (w *world) restore(v manifest.Version) {
	w.Helper()
	_, err := restore.ToVersion(w.Context(), w.Topic("t"), readerlib.Numbered(v), restore.Settings{})
	w.Must(err)
}

func TestARestoredTopicIsSuspectUntilAResync(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/t/, key: id")
	w.put("t/1.csv", "I,a,1")
	w.Sync("t:synced")
	first := w.Latest("t").Version
	w.restore(first) // which changes no row
	w.doubts()

	w.put("t/2.csv", "U,a,2 I,b,2")
	w.Sync("t:synced")
	w.restore(first)
	w.Sync("")
	w.Has("t", "a=1")
	w.doubts(manifest.DoubtRestored)
	w.resync("")
	w.Has("t", "a=2 b=2")
	w.doubts()
}

func TestTheNextSnapshotUndoesARestoreAndItsDoubt(t *testing.T) {
	w := newWorld(t, "")
	w.reads("from: s3://in/all.csv, key: id, snapshot: true")
	w.put("all.csv", "I,a,1")
	w.Sync("t:synced")
	first := w.Latest("t").Version
	w.put("all.csv", "I,a,22")
	w.Sync("t:synced")
	w.restore(first)
	w.doubts(manifest.DoubtRestored)
	w.Sync("t:synced")
	w.Has("t", "a=22")
	w.doubts()
}
