package publish

import (
	"context"
	"iter"
	"sync"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Overlap lets the requests of a run overlap with the work before and after it. Its fields can be nil.
type Overlap struct {
	// Meanwhile is called once, while Run reads the table and announces itself, and before it reads the topic. It is for a short
	// compaction with the same Topic, whose commit then stands in for that read. Options.Changed must be a version from before. An
	// error ends Run, and is returned as it is.
	Meanwhile func() error

	// Later runs work that no result depends on: it withdraws the announcement, and leaves the witness of a commit. It
	// may run it in the background, but must wait for it before the next job on the topic. Nil runs it at once.
	Later func(work func())
}

func (o *Overlap) later(work func()) {
	if o == nil || o.Later == nil {
		work()
		return
	}
	o.Later(work)
}

// earlyRead is what Run has done during Overlap.Meanwhile.
type earlyRead struct {
	snapshot *Snapshot
	after    manifest.Tick // the version of the snapshot existed by then, and the run was announced
}

// readEarly calls Overlap.Meanwhile. The result is nil if a request has failed: the run then makes it again.
func readEarly(ctx context.Context, a *announcement, o Options) (*earlyRead, error) {
	var early *earlyRead
	var reading sync.WaitGroup
	reading.Go(func() {
		var announced manifest.Tick
		var announcing sync.WaitGroup
		announcing.Go(func() {
			_ = a.begin(ctx, o.Changed)
			announced = a.topic.Tick()
		})
		snapshot, existed, err := latestWithTick(ctx, a.topic, o)
		announcing.Wait()
		if err == nil && a.hasBegun {
			early = &earlyRead{snapshot, max(existed, announced)}
		}
	})
	err := o.Overlap.Meanwhile()
	reading.Wait()
	return early, err
}

// latestWithTick reads the table, and returns a tick by which its version existed. A log of Delta Lake reads only commits that it has listed.
func latestWithTick(ctx context.Context, t *manifest.Topic, o Options) (*Snapshot, manifest.Tick, error) {
	listings := &listingClock{topic: t}
	if l, isDelta := o.Log.(deltaLog); isDelta {
		listings.Store = l.table.Objects
		o.Log = NewDeltaLog(listings)
	}
	snapshot, err := latest(ctx, o.Log, o.Check > CheckNothing)
	if ended := listings.ended.Load(); ended > 0 {
		return snapshot, manifest.Tick(ended), err
	}
	return snapshot, t.Tick(), err
}

// listingClock notes when the last listing of a store has ended. Its listings must follow each other.
type listingClock struct {
	objstore.Store
	topic *manifest.Topic
	ended atomic.Uint64 // a manifest.Tick
}

func (c *listingClock) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		c.Store.List(ctx, prefix, after)(yield)
		c.ended.Store(uint64(c.topic.Tick()))
	}
}

func (r *run) readTable(ctx context.Context) (*Snapshot, error) {
	if r.early != nil {
		return r.early.snapshot, nil
	}
	return latest(ctx, r.log, r.options.Check > CheckNothing)
}

// readTopic returns a version that was the latest after the table was read, and after the announcement if there is one.
func (r *run) readTopic(ctx context.Context) (*manifest.Manifest, error) {
	if r.early != nil {
		return r.topic.LatestAfter(ctx, r.early.after)
	}
	return r.topic.Latest(ctx)
}
