package compact_test

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

func TestColumnsNeedNoSecondReadOfTheLog(t *testing.T) {
	ctx, w, j := t.Context(), testtopic.New(t), new(jobs.Runner)
	w.Add("0:0 ann=1")
	_, err := compactor.Run(ctx, w.Topic, compactor.Job{})
	w.Must(err)
	folder := objstore.Below(w.Store, manifest.TableFolder(manifest.PlaceDelta, testtopic.Name))
	_, err = publish.Run(ctx, w.Topic, folder, publish.Options{})
	w.Must(err)
	health, err := j.StateOf(ctx, w.Topic, w.Head(), nil)
	w.Must(err)
	w.Must(folder.Delete(ctx, "_delta_log/00000000000000000000.json"))
	tables, err := query.FindWith(ctx, j, w.Topic, health.Schemas)
	if err != nil || len(tables) != 1 || len(tables[0].Columns) == 0 {
		t.Errorf("got %+v, %v; want a table with columns", tables, err)
	}
}

func TestPercentSignsInPaths(t *testing.T) {
	for path, want := range map[string]string{"/5%/t": "'file:///5%25/t'", "/a%20b": "with %20 in its path", "/a #?é": "'/a #?é'"} {
		table := query.Describe(t.Context(), manifest.PlaceDelta, path, nil)
		if got := table.Note + table.Queries[query.SQL]; table.Address != path || !strings.Contains(got, want) {
			t.Errorf("%s: got %q, want %q", table.Address, got, want)
		}
	}
}
