package ledgerfold_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestRowsWithoutKeysAreEventsInBatches(t *testing.T) {
	ctx, file := t.Context(), filepath.Join(t.TempDir(), "a.csv")
	topic, err := ledgerfold.New(new(mem.Store), manifest.Env{}).Create(ctx, "t", "fold=all")
	if err := errors.Join(err, os.WriteFile(file, []byte("page,ms\na,1\na,1\n"), 0o600)); err != nil {
		t.Fatal(err)
	}
	_, fileErr := topic.Ingest(ctx, file)
	_, compactErr := topic.Compact(ctx)
	_, readerErr := topic.IngestReader(ctx, strings.NewReader(`{"page":"b","ms":2}`))
	if err := errors.Join(fileErr, compactErr, readerErr, topic.Append(ctx, ledgerfold.Message{Key: []byte("k")})); err != nil {
		t.Fatal(err)
	}
	for _, fields := range [][]string{nil, {"ms long"}, {"_op string", "ms long"}} {
		var cells []string
		for batch, err := range topic.Batches(ctx, fields...) {
			if err != nil {
				t.Fatal(err)
			}
			for row := range int(batch.NumRows()) {
				for _, name := range []string{"_op", "_key", "ms"} {
					cells = append(cells, batch.Column(batch.Schema().FieldIndices(name)[0]).ValueStr(row))
				}
			}
		}
		const want = "upsert (null) 1 upsert (null) 1 upsert (null) 2 delete k (null)"
		if got := strings.Join(cells, " "); got != want {
			t.Errorf("fields %q: got %s, want %s", fields, got, want)
		}
	}
}

func TestATopicIngestsAsTheCommandDoes(t *testing.T) {
	ctx, file := t.Context(), filepath.Join(t.TempDir(), "a.csv")
	topic, err := ledgerfold.New(new(mem.Store), manifest.Env{}).Create(ctx, "t")
	if err := errors.Join(err, os.WriteFile(file, []byte("id,v\n1,a\n2,b\n,c\n3"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if r, err := topic.Ingest(ctx, file, "key=id", "source=s", "rejects=bad"); !errors.Is(err, ledgerfold.ErrRejected) || r.Messages != 2 || !r.Waits || len(r.Warnings) != 2 || len(r.Doubts) != 1 {
		t.Errorf("got %+v, %v", r, err)
	}
	if r, err := topic.IngestReader(ctx, strings.NewReader(`{"id":"1","v":"a"}`), "snapshot"); err != nil || r.Messages != 1 || r.Deleted != 1 {
		t.Errorf("got %+v, %v", r, err)
	}
	if _, err := topic.IngestReader(ctx, strings.NewReader(`{"id":"1","v":"a"}`), "key=v"); !errors.Is(err, ledgerfold.ErrContradicts) {
		t.Errorf("another key: got %v", err)
	}
	if _, err := topic.Ingest(ctx, file+".none"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: got %v", err)
	}
}
