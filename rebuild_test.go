package ledgerfold_test

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/fstest"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// rebuiltFolder is a folder with a store, and the source of its topic t.
type rebuiltFolder struct {
	*testing.T
	dir string
}

func (f rebuiltFolder) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

// sync runs a cycle with some keys of the source, and returns the number of rows of the table.
func (f rebuiltFolder) sync(keys string) int64 {
	f.Helper()
	path := filepath.Join(f.dir, "f.yaml")
	f.must(os.WriteFile(path, []byte("{store: store, sources: [{topic: t, key: id, "+keys+"}]}"), 0o600))
	results, err := ledgerfold.Sync(f.Context(), path, ledgerfold.SyncOptions{})
	f.must(err)
	return *results[0].Rows
}

// rebuild wants a doubt about the fold, and a rebuild that settles it.
func (f rebuiltFolder) rebuild() *ledgerfold.Topic {
	f.Helper()
	store, err := ledgerfold.Open(f.Context(), filepath.Join(f.dir, "store"))
	f.must(err)
	topic, err := store.Topic(f.Context(), "t")
	f.must(err)
	m, err := topic.Manifest().Latest(f.Context())
	f.must(err)
	r, err := topic.Rebuild(f.Context(), ledgerfold.RebuildOptions{})
	f.must(err)
	if !m.HasDoubt(manifest.DoubtFold) || r.Manifest.HasDoubt(manifest.DoubtFold) || !slices.Contains(r.Manifest.Features(), "rebuilt") {
		f.Errorf("the doubts are %v, and then %v with the features %v", m.Doubts, r.Doubts, r.Manifest.Features())
	}
	return topic
}

func TestTheCycleAfterARebuildPublishesItWithoutNewMessages(t *testing.T) {
	f := rebuiltFolder{t, t.TempDir()}
	const lateDelete, untimedDelete = "1,2026-03-05,U\n1,2026-03-01,D\n", "2,2026-03-05,U\n2,,D\n"
	f.must(os.CopyFS(f.dir, fstest.MapFS{"in/1.csv": {Data: []byte("id,at,op\n" + lateDelete + untimedDelete + "3,2026-03-01,U\n")}}))
	const keys = "from: in, event-time: at, delete-when: op=D"
	before := f.sync(keys + ", set: {order: position}")
	f.sync(keys + ", set: {order: event_time}")
	topic := f.rebuild()
	if after := f.sync(keys + ", set: {order: event_time}"); before != 1 || after != 2 {
		t.Errorf("the table has %d rows, and then %d, want 1 and 2", before, after)
	}
	if _, err := topic.Get(t.Context(), []byte("1")); err != nil {
		t.Error(err)
	}
}

func TestTheCycleAfterARebuildComparesTheExportAgain(t *testing.T) {
	f := rebuiltFolder{t, t.TempDir()}
	const keys = "from: state.csv, snapshot: true"
	for _, export := range []string{"id,v\n1,old\n", "id,v\n1,newer\n"} {
		f.must(os.WriteFile(filepath.Join(f.dir, "state.csv"), []byte(export), 0o600))
		f.sync(keys)
	}
	f.sync(keys + ", set: {fold: first}")
	topic := f.rebuild()
	f.sync(keys + ", set: {fold: first}")
	m, err := topic.Get(t.Context(), []byte("1"))
	if want := `{"id":"1","v":"newer"}`; err != nil || string(m.Value) != want {
		t.Errorf("got %s, %v, want %s", m.Value, err, want)
	}
}

func TestChangeEventsKeepTheirUnsentColumnsWhenFoldPartialEnds(t *testing.T) {
	f, ctx := rebuiltFolder{t, t.TempDir()}, t.Context()
	f.must(os.CopyFS(f.dir, fstest.MapFS{"in/1.json": {Data: []byte(`{"op":"c","after":{"id":1,"large":"x"}}` + "\n")}}))
	const keys = "from: in, format: debezium"
	f.sync(keys + ", set: {fold: partial}")
	store, err := ledgerfold.Open(ctx, filepath.Join(f.dir, "store"))
	f.must(err)
	topic, err := store.Topic(ctx, "t")
	f.must(err)
	var key []byte
	for m, err := range topic.Latest(ctx) {
		f.must(err)
		key = slices.Clone(m.Key)
	}

	// Release 0.3.0 has stored an update without its unsent column. This one is not compacted yet.
	f.must(topic.Append(ctx, ledgerfold.Message{Key: key, Value: []byte(`{"id":1,"n":2}`)}))
	runner := new(jobs.Runner)
	_, _, err = runner.Set(ctx, topic.Manifest(), []string{"min_lag=1h"})
	f.must(err)
	if _, _, err := runner.Set(ctx, topic.Manifest(), []string{"fold=last"}); !errors.Is(err, manifest.ErrSetting) {
		t.Errorf("while the update cannot be compacted: %v", err)
	}
	_, _, err = runner.Set(ctx, topic.Manifest(), []string{"min_lag=0s"})
	f.must(err)
	f.sync(keys + ", set: {fold: last}")
	if _, err := topic.Rebuild(ctx, ledgerfold.RebuildOptions{}); !errors.Is(err, compactor.ErrCannotRebuild) {
		t.Errorf("the rebuild came to %v", err)
	}
	version, err := topic.Manifest().Latest(ctx)
	f.must(err)
	m, err := topic.Get(ctx, key)
	f.must(err)
	if want := `{"id":1,"n":2,"large":"x"}`; string(m.Value) != want || len(version.Doubts) > 0 || version.Settings.Fold != manifest.FoldLast {
		t.Errorf("got %s with the doubts %v and fold=%v, want %s", m.Value, version.Doubts, version.Settings.Fold, want)
	}
}
