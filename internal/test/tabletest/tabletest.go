// Package tabletest tests what package publish promises, for each format of tables.
//
// To read the code: tabletest.go compares what engines read from a table with what readers read from
// its topic, world.go looks into tables itself while requests fail, and damage.go while objects are lost, stores
// are restored and clocks are wrong. points.go and types.go have the tables of a database.
package tabletest

import (
	"bufio"
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/store/checked"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

var (
	//go:embed engines.py
	engines string
	//go:embed spark.py
	spark string
)

// Format is a format of tables.
type Format struct {
	Name   string // for engines.py
	Folder string // of the store; it has the tables

	// Log returns the log of the table with an address, whose folder is also given.
	Log func(folder objstore.Store, address string) publish.Log

	// Checked returns the log as compact verify reads it.
	Checked func(folder objstore.Store) publish.Salvager

	// Vectors returns the deletion vectors of a version, by the paths of their files.
	Vectors func(ctx context.Context, folder objstore.Store, s *publish.Snapshot) (map[string]*roaring64.Bitmap, error)

	// Bounds returns those in an object that is compressed, and no Parquet file; nil: there are no such objects.
	Bounds func(key string, body []byte) []byte

	// Catalog answers where the tables of a store are; nil: engines only know addresses.
	Catalog func(objstore.Store) http.Handler
}

// Compare changes a topic many times, with updates, deletes, segments that are written again, and
// columns that are new or get another type. In the end it replaces the types. Each time the engines have the rows
// and a join that the reader has. It does so in a folder and on an S3 server.
func Compare(t *testing.T, f Format) {
	t.Run("folder", func(t *testing.T) {
		folder := t.TempDir()
		compare(t, f, folder, os.Getenv, folder, nil)
	})
	t.Run("s3", func(t *testing.T) {
		server := peers.S3(t)
		compare(t, f, server.URL(), server.Getenv, "s3://"+server.Bucket(), map[string]string{
			"AWS_ACCESS_KEY_ID": server.Getenv("AWS_ACCESS_KEY_ID"), "AWS_SECRET_ACCESS_KEY": server.Getenv("AWS_SECRET_ACCESS_KEY"),
			"AWS_REGION": server.Getenv("AWS_REGION"), "AWS_ENDPOINT_URL": server.Endpoint(), "AWS_ALLOW_HTTP": "true",
		})
	})
}

// compare tests with the store at an address, which is base for engines.
func compare(t *testing.T, f Format, address string, getenv func(string) string, base string, options map[string]string) {
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	python := peers.Python(t, "-c", engines)
	python.Stderr = os.Stderr
	ask, err := python.StdinPipe()
	must(err)
	answers, err := python.StdoutPipe()
	must(err)
	must(python.Start())
	defer python.Wait()
	defer ask.Close()
	lines := bufio.NewScanner(answers)

	ctx := t.Context()
	store, err := checked.Open(ctx, address, getenv)
	must(err)
	orders, err := ledgerfold.New(store, manifest.Env{}).Create(ctx, "orders", "segment_bytes=16KiB", "max_dead_share=0.2", "tombstone_retention=0s",
		"schema="+given)
	must(err)
	files := t.TempDir()
	folder, url := objstore.Below(store, f.Folder+"/orders"), base+"/"+f.Folder+"/orders"
	question := map[string]any{"format": f.Name, "url": url, "options": options}
	if f.Catalog != nil {
		server := httptest.NewServer(f.Catalog(store))
		defer server.Close()
		question["catalog"] = server.URL
	}
	random := rand.New(rand.NewPCG(1, 2))
	rewritten := false
	for run := range 11 {
		if run == 5 {
			must(setSchema(ctx, orders.Manifest(), strings.Replace(given, "decimal(9,2)", "decimal(11,2)", 1)))
		}
		isReplaced := run == 10
		if isReplaced {
			must(replaceAll(ctx, orders))
		} else {
			must(orders.Append(ctx, changes(random, run)...))
		}
		result, err := orders.Compact(ctx)
		must(err)
		rewritten = rewritten || result.Wrote.Objects > 2
		published, err := publish.Run(ctx, orders.Manifest(), folder, publish.Options{Log: f.Log(folder, url)})
		must(err)
		if published.Wrote.Unfit > 0 && !isReplaced {
			t.Fatalf("run %d: %d rows do not fit the columns", run, published.Wrote.Unfit)
		}
		file := filepath.Join(files, fmt.Sprintf("want-%d.parquet", run))
		must(writeLatest(ctx, orders, file))
		question["file"] = file
		must(json.NewEncoder(ask).Encode(question))
		if !lines.Scan() {
			t.Fatal("the engines have failed")
		}
		if lines.Text() != "" {
			t.Fatalf("run %d: %s", run, lines.Text())
		}
	}
	if !rewritten {
		t.Error("no old segment was written again")
	}
	if f.Name == "delta" && options == nil {
		t.Run("Spark", func(t *testing.T) { inSpark(t, url, question["file"].(string)) })
	}
}

// inSpark compares a Delta table with a Parquet file of the same rows.
func inSpark(t *testing.T, url, file string) {
	command := append(peers.Spark(t), "-c", spark, url, file)
	var errs strings.Builder
	cmd := exec.CommandContext(t.Context(), command[0], command[1:]...)
	cmd.Stderr = &errs
	out, err := cmd.Output()
	if first, rest, _ := strings.Cut(string(out), "\n"); strings.HasPrefix(first, ":: loading settings ::") { // Ivy names its file
		out = []byte(rest)
	}
	if err != nil || len(out) > 0 {
		t.Errorf("Spark: %v %s\n%s", err, out, errs.String())
	}
}

// given are columns of types that are not inferred.
const given = "at timestamp, day date, price decimal(9,2), rate decimal(12,4), weight decimal(30,3), *"

func setSchema(ctx context.Context, t *manifest.Topic, schema string) error {
	m, err := t.Latest(ctx)
	if err != nil {
		return err
	}
	now, err := m.Settings.With("schema=" + schema)
	if err == nil {
		_, err = t.Commit(ctx, manifest.Change{Edit: manifest.Set{Was: m.Settings, Now: now}})
	}
	return err
}

// changes are messages of one run. Their fields are those of the join in engines.py.
func changes(random *rand.Rand, run int) (list []ledgerfold.Message) {
	for range 200 {
		key, n := random.IntN(400), random.IntN(100)
		m := ledgerfold.Message{Key: fmt.Appendf(nil, "k%d", key)}
		number := fmt.Sprint(n)
		if run >= 4 && n%10 == 0 {
			number += ".5" // the column becomes one of doubles
		}
		extra := fmt.Sprintf(`,"at":"2026-01-%02dT03:04:05.%06dZ","day":"19%02d-03-01","price":%d.%02d,"rate":"-%d.5","weight":%d12345678901234567890.125`,
			1+n%30, n*7, n, n*70_000, n, n, n)
		if run >= 2 {
			extra += `,"note":"näh"`
		}
		if run >= 6 {
			extra += `,"mixed":` + []string{"1", "true", `"x"`, `{"a":[1,null]}`}[min(n%4, run-6)]
		}
		if n >= 20 {
			m.Value = fmt.Appendf(nil, `{"number":%s,"parent":"k%d"%s}`, number, random.IntN(400), extra)
		}
		list = append(list, m)
	}
	return list
}

// writeLatest writes what reader read --latest -o parquet --typed does.
func writeLatest(ctx context.Context, topic *ledgerfold.Topic, name string) error {
	r, err := readerlib.Open(ctx, topic.Manifest(), readerlib.Options{View: readerlib.Latest})
	if err != nil {
		return err
	}
	schema, err := r.Columns(ctx)
	if err != nil {
		return err
	}
	f, err := os.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	w := columns.NewWriter(schema, parquet.NewTableWriter(f, schema.Arrow()))
	for m, err := range r.Messages(ctx) {
		if err != nil {
			return err
		}
		if err := w.Write(&m); err != nil {
			return err
		}
	}
	return w.Close()
}
