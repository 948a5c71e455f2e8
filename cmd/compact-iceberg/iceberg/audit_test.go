package iceberg_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/ledgerfold/ledgerfold/cmd/compact-iceberg/iceberg"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// audited is a table of either format with the rows a=1, b=2 and c=3, and a deleted earlier row of c.
type audited struct {
	*testing.T
	file    *pipeline.File
	env     pipeline.Env
	objects objstore.Store
	log     publish.Log
}

func (a *audited) must(err error) {
	if a.Helper(); err != nil {
		a.Fatal(err)
	}
}

func newAudited(t *testing.T, kind manifest.PlaceKind) *audited {
	store, folder := new(mem.Store), t.TempDir()
	a := &audited{T: t, env: pipeline.Env{Store: store, Jobs: new(jobs.Runner)}, objects: objstore.Below(store, manifest.TableFolder(kind, "t"))}
	a.log = publish.NewDeltaLog(a.objects)
	if kind == manifest.PlaceIceberg {
		const location = "s3://lake/t"
		a.log = &iceberg.Log{Objects: a.objects, Location: location, Catalog: &iceberg.Folder{Objects: a.objects, Location: location}}
		a.env.Jobs.Tables = jobs.TableFormat{Kind: kind, Open: func(_ context.Context, _ *manifest.Topic, at jobs.TablePlace) (jobs.TablePlace, publish.Log, error) {
			return at, a.log, nil
		}}
	}
	var err error
	a.file, err = pipeline.Parse("f.yaml", fmt.Appendf(nil, "sources: [{from: '%s', topic: t, key: id}]", folder), pipeline.ParseOptions{})
	a.must(err)
	for i, text := range []string{"id,n\na,1\nb,2\nc,0\n", "id,n\nc,3\n"} {
		a.must(os.WriteFile(filepath.Join(folder, fmt.Sprint(i, ".csv")), []byte(text), 0o600))
		a.sync()
	}
	return a
}

func (a *audited) sync() (health string) {
	report, err := a.file.Sync(a.Context(), a.env)
	a.must(errors.Join(append(report.Errors(), err)...))
	return report.Results[0].Health
}

func (a *audited) audit() (outcome pipeline.Audited) {
	a.must(a.file.Audit(a.Context(), a.env, "t", func(one pipeline.Audited) { outcome = one }))
	return outcome
}

// plant commits a change as a faulty publish would. It gets the file with the rows a and b, and a function that makes a file of rows.
func (a *audited) plant(fault func(c *publish.Change, first *publish.File, write func(rows ...string) *publish.File)) {
	s, err := a.log.Latest(a.Context())
	a.must(err)
	schema, err := columns.Decode(s.Schema)
	a.must(err)
	c := publish.Change{
		ID: "0planted", Time: time.Now(), Topic: s.Topic, Name: "t", TopicVersion: s.Basis.Version, TopicCommit: s.Basis.Commit,
		Schema: s.Schema, Columns: schema.Arrow(), Put: a.objects.Put,
	}
	if s.Number != nil {
		c.Columns = s.Number(c.Columns)
	}
	first := s.Files[slices.IndexFunc(s.Files, func(f *publish.File) bool { return f.Deleted == 1 })]
	fault(&c, first, func(rows ...string) *publish.File {
		b := columns.NewBuilder(schema)
		for _, row := range rows {
			b.Add(&segments.Message{Key: []byte(row[:1]), Value: fmt.Appendf(nil, `{"id":%q,"n":%s}`, row[:1], row[2:])})
		}
		var body bytes.Buffer
		w := parquet.NewTableWriter(&body, c.Columns)
		a.must(errors.Join(w.Write(b.Batch()), w.Close()))
		f := &publish.File{Path: first.Path + ".parquet", Size: int64(body.Len()), Rows: int64(len(rows))}
		a.must(a.objects.Put(a.Context(), f.Path, bytes.NewReader(body.Bytes())))
		return f
	})
	_, err = a.log.Commit(a.Context(), s, c)
	a.must(err)
}

func TestAnAuditFindsPlantedFaults(t *testing.T) {
	tier.Slow(t)
	type fault = func(*publish.Change, *publish.File, func(...string) *publish.File)
	replace := func(rows ...string) fault {
		return func(c *publish.Change, first *publish.File, write func(...string) *publish.File) {
			c.Remove, c.Add = []*publish.File{first}, []*publish.File{write(rows...)}
		}
	}
	mark := func(row uint64) fault {
		return func(c *publish.Change, first *publish.File, _ func(...string) *publish.File) {
			c.Mark = []publish.Marked{{File: first, Rows: roaring64.BitmapOf(row)}}
		}
	}
	faults := map[string]fault{
		"[{different b [n]}]":                   replace("a=1", "b=5"),
		"[{missing b []}]":                      replace("a=1"),
		"[{extra d []}]":                        replace("a=1", "b=2", "d=4"),
		"[{extra a []}]":                        replace("a=1", "b=2", "a=1"),
		"[{different a [n]} {different b [n]}]": replace("a=2", "b=1"),
		"[{missing a []} {extra c []}]":         mark(0),
	}
	for _, kind := range []manifest.PlaceKind{manifest.PlaceDelta, manifest.PlaceIceberg} {
		for want, fault := range faults {
			t.Run(fmt.Sprint(kind, want), func(t *testing.T) {
				a := newAudited(t, kind)
				a.must(a.audit().Err)
				a.plant(fault)
				found := a.audit()
				slices.SortFunc(found.Examples, func(a, b audit.Example) int { return int(a.Key[0]) - int(b.Key[0]) })
				if fmt.Sprint(found.Examples) != want || fmt.Sprint(found.Doubts) != "[wrong_table]" || !errors.Is(found.Err, audit.ErrDifferent) {
					t.Errorf("got %+v, want %s", found, want)
				}
				if health := a.sync(); health != "ok" {
					t.Errorf("after a sync the health is %s", health)
				}
				a.must(a.audit().Err)
			})
		}
	}
}
