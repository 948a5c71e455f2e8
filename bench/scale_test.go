package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// Segments, batches, reads and uploaded parts have a quarter of their usual size, so that
// there are enough of them to share. Connections are slow, so that transfers take most of the
// time, as they do with a topic that needs eight machines.
const quarter = 4

const latency = 100 * time.Millisecond

// TestScale is the benchmark scale. Without its options it tests that the benchmark works.
func TestScale(t *testing.T) {
	options := scaleOptions{Rows: 640}
	if text := os.Getenv(scaleVariable); text != "" {
		if err := json.Unmarshal([]byte(text), &options); err != nil {
			t.Fatal(err)
		}
	}
	var runs []sharedRun
	synctest.Test(t, func(t *testing.T) {
		store := &undoable{Store: new(mem.Store)}
		topic, err := newTopic(t.Context(), store, fmt.Sprint("segment_bytes=", (64<<20)/quarter), fmt.Sprint("batch_bytes=", (1<<20)/quarter))
		if err != nil {
			t.Fatal(err)
		}
		if err := topic.fill(t.Context(), messages{rows: options.Rows, keyOf: atRandom(options.Rows / 10), valueBytes: 400}); err != nil {
			t.Fatal(err)
		}
		store.put = nil
		for _, machines := range []int{1, 2, 4, 8} {
			shared, err := runOn(t.Context(), topic, machines)
			if err == nil {
				err = store.undo(t.Context())
			}
			if err != nil {
				t.Fatal(err)
			}
			runs = append(runs, shared)
		}
	})
	for _, r := range runs {
		if min(r.Plan, r.Resolve, r.Write, r.Commit) < latency {
			t.Errorf("a step took no time: %+v", r)
		}
	}
	if options.File != "" {
		result, err := json.Marshal(runs)
		if err == nil {
			err = os.WriteFile(options.File, result, 0o644)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// runOn compacts a topic on a number of machines, as `compact plan --save --tasks N`, a
// `compact task` on each of them, and `compact commit`.
func runOn(ctx context.Context, t *topic, machines int) (shared sharedRun, err error) {
	network := &link{Store: t.store, perSecond: 1e6, latency: latency, separate: true}
	machine := func() (*topic, error) { return t.through(ctx, network) }
	job := compactor.Job{Policy: compactor.Policy{Tasks: machines, ReadBytes: (8 << 20) / quarter}}
	shared.Machines = machines
	began := time.Now()
	lap := func() time.Duration {
		was := began
		began = time.Now()
		return began.Sub(was)
	}

	first, err := machine()
	if err != nil {
		return shared, err
	}
	m, err := first.Latest(ctx)
	if err != nil {
		return shared, err
	}
	p, err := compactor.NewPlan(ctx, first.Topic, m, job)
	if err != nil {
		return shared, err
	}
	plan, err := p.Save(ctx, first.Topic, m)
	if err != nil {
		return shared, err
	}
	shared.Plan = lap()

	for i, took := range []*time.Duration{&shared.Hash, &shared.Resolve, &shared.Write} {
		var g errgroup.Group
		for _, index := range p.Rounds()[i] {
			g.Go(func() error {
				other, err := machine()
				if err == nil {
					_, err = compactor.Do(ctx, other.Topic, plan, index, job)
				}
				return err
			})
		}
		if err := g.Wait(); err != nil {
			return shared, err
		}
		*took = lap()
	}
	_, err = compactor.Finish(ctx, first.Topic, plan, job)
	shared.Commit = lap()
	return shared, err
}
