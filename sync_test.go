package ledgerfold_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/ledgerfold/ledgerfold"
)

func TestSyncHasResultsAlsoWithAnError(t *testing.T) {
	dir := t.TempDir()
	err := os.CopyFS(dir, fstest.MapFS{
		"f.yaml":      {Data: []byte("{store: store, sources: [{from: stock, key: id}, {from: nowhere}]}")},
		"stock/1.csv": {Data: []byte("id,n\na,1\na,2\n")},
	})
	if err != nil {
		t.Fatal(err)
	}
	results, err := ledgerfold.Sync(t.Context(), filepath.Join(dir, "f.yaml"), ledgerfold.SyncOptions{})
	if !errors.Is(err, fs.ErrNotExist) || len(results) != 2 || results[0].Err == nil || results[1].Messages != 2 || *results[1].Rows != 1 {
		t.Fatalf("got %+v, %v", results, err)
	}
	if _, err := os.Stat(filepath.Join(results[1].Table, "_delta_log")); err != nil {
		t.Error(err)
	}
	if _, err := ledgerfold.Sync(t.Context(), "g.yaml", ledgerfold.SyncOptions{Text: []byte("sources: [{from: a}]")}); !errors.Is(err, ledgerfold.ErrSyncFile) {
		t.Errorf("without a store: %v", err)
	}
}
