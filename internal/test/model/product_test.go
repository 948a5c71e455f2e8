package model_test

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

var ctx = context.Background()

// mismatch is a difference between the product and the model. It is thrown as a
// panic, since histories run without a *testing.T.
type mismatch string

// thrower is the testtopic.TB of a history.
type thrower struct{}

func (thrower) Helper()                           {}
func (thrower) Fatalf(format string, args ...any) { fail(format, args...) }

// product is a topic of the product.
type product struct {
	*testtopic.Topic
	policy compactor.Policy // of the next run
	jobs   jobs.Runner
	lake   *mem.Store // has the table outside the store
}

func newProduct(settings []string) *product {
	t := testtopic.New(thrower{}, settings...)
	t.SmallNodes()
	t.Store.Now = func() time.Time { return t.Now }
	p := &product{Topic: t, lake: &mem.Store{Now: t.Store.Now}}
	p.jobs.OpenStore = func(context.Context, string) (objstore.Store, error) { return p.lake, nil }
	return p
}

// cuts records after which lines an ingest sealed its segments.
type cuts struct{ list []ingest.SegmentCommitted }

func (c *cuts) Progressed(ingest.Progress)                 {}
func (c *cuts) SegmentCommitted(s ingest.SegmentCommitted) { c.list = append(c.list, s) }
func (c *cuts) Skipped(ingest.Skipped)                     {}
func (c *cuts) Overtaken(ingest.Overtaken)                 {}

func (p *product) ingest(text, source string) (ingest.Result, []ingest.SegmentCommitted, error) {
	heard := new(cuts)
	result, err := ingest.Run(ctx, p.Topic.Topic, strings.NewReader(text),
		ingest.Settings{Source: source, Writer: "test", Observer: heard})
	return result, heard.list, err
}

// collect expires versions and, if whole, deletes what no version needs: exactly what its dry run lists. It
// returns the first version that was kept.
func (p *product) collect(keep manifest.Keep, whole bool) (manifest.Version, error) {
	if !whole { // as a job that is killed
		c, err := p.PlanCollection(ctx, keep)
		must(err)
		return c.ExpiredBefore(), c.Commit(ctx, manifest.Change{})
	}
	gc := func(isDry bool) (keys []string, before manifest.Version) {
		result, err := p.jobs.GC(ctx, p.Topic.Topic, jobs.GCOptions{Keep: keep, DryRun: isDry, Each: func(g manifest.Garbage) error {
			keys = append(keys, g.Key)
			return nil
		}})
		must(err)
		slices.Sort(keys)
		return slices.Compact(keys), result.ExpiredBefore
	}
	planned, _ := gc(true)
	deleted, before := gc(false)
	sameList("the objects of a dry run", planned, deleted)
	return before, nil
}
