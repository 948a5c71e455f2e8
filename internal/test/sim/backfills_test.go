package sim

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// backfillCorners are what the worlds with backfills must have come to, to mean anything.
var backfillCorners = []string{
	"backfill: committed", "backfill: committed behind messages", "backfill: committed after a gc", "backfill: a task was killed",
	"backfill: a task was repeated", "backfill: void, because keys were erased", "backfill: void, because another import has added messages",
	"backfill: void, because gc has given it up",
}

// TestSimulationWithBackfills runs worlds in which plans import the folder, beside cycles, erasures and collections.
func TestSimulationWithBackfills(t *testing.T) {
	simulateCorners(t, newProfileWithBackfills, 40, backfillCorners)
}

// newProfileWithBackfills has fewer other writers than a world with files, because each of their commits makes a plan void.
func newProfileWithBackfills(seed uint64) profile {
	n, d := newProfileWithFiles(seed), newDice(seed, 7<<57)
	n.jobs, n.steps, n.hasSnapshots = nil, 1200, false
	n.keepAge = pick(d, 0, 10*time.Minute, 100*time.Hour)
	n.faults, n.kills = min(n.faults, 20), min(n.kills, 5)
	for job, weight := range map[string]int{"backfill": 40, "deliver": 6, "run": 3, "trim": 1, "gc": 4, "read": 2, "verify": 1} {
		n.do(job, weight)
	}
	slices.Sort(n.jobs)
	n.do("cycle", pick(d, 0, 1, 3))
	n.do("erase", pick(d, 0, 1, 4))
	if d.oneIn(3) { // a backfill has many steps, so few plans get far among faults and many rivals
		n.faults, n.crowd, n.maxTries = 0, min(n.crowd, 3), 8
		n.do("erase", 4)
	}
	return n
}

// backfill takes one step of a backfill of the folder: it makes the plan, does a task, or completes all as a cycle does.
func (a *actor) backfill() {
	t, m, err := a.open()
	if err == nil {
		a.newID = func() string { return string(a.jobID(m)) }
		err = a.stepOfBackfill(t, m)
		a.newID = nil
	}
	if errors.Is(err, backfill.ErrVoid) {
		_, why, _ := strings.Cut(err.Error(), "void, ")
		a.w.count("backfill: void, " + why)
	}
	a.done(err, compactor.ErrNotDone, compactor.ErrNoPlan, backfill.ErrVoid)
}

func (a *actor) stepOfBackfill(t *manifest.Topic, m *manifest.Manifest) error {
	bucket := &folderBucket{actor: a, files: map[string][]byte{}}
	env := backfill.Env{Job: compactor.Job{Writer: "sim"}, Inputs: source.Env{
		Store: a.store(), Topics: a.env(), Writer: "sim", MaxMemory: 16 << 20, Log: slog.New(slog.DiscardHandler),
		Bucket: func(context.Context, string) (objstore.Store, error) { return bucket, nil },
	}}
	options := source.Options{From: "s3://folder/", Format: a.w.profile.files.format("")}
	match := &source.Match{Options: options, Source: drivers.For(&options).(source.Source)}
	env.Match = func(context.Context, string) (*source.Match, error) { return match, nil }
	if m.Backfill.Plan == "" || (m.UnfinishedBackfill() == "" && a.dice.oneIn(2)) || a.dice.oneIn(50) {
		_, err := backfill.New(a.ctx, t, env, match, 1+a.dice.IntN(3))
		return err
	}
	work, err := backfill.Open(a.ctx, t, m.Backfill.Plan, env)
	if err != nil {
		return err
	}
	if !work.IsCommitted() && !a.dice.oneIn(4) {
		done, err := work.Do(a.ctx, a.dice.IntN(4*work.Plan.Tasks))
		if a.dead {
			a.w.count("backfill: a task was killed")
		} else if done.State == "already_done" {
			a.w.count("backfill: a task was repeated")
		}
		return err
	}
	if !work.IsCommitted() && a.dice.oneIn(4) { // few plans last so long that this happens by chance
		if m, err = a.expireVersionOfPlan(t, m); err != nil {
			return err
		}
	}
	added, err := work.Complete(a.ctx)
	for what, is := range map[string]bool{"": true, " behind messages": !m.Last.IsNone(), " after a gc": m.ExpiredBefore > m.Backfill.PlannedIn} {
		if is && added.Messages > 0 {
			a.w.count("backfill: committed" + what)
		}
	}
	if err == nil && !a.dead {
		err = work.Forget(a.ctx)
	}
	return err
}

// expireVersionOfPlan adds a version that sets the settings to what they are, and collects all earlier ones without shutting a job out.
func (a *actor) expireVersionOfPlan(t *manifest.Topic, m *manifest.Manifest) (*manifest.Manifest, error) {
	m, err := t.Commit(a.ctx, manifest.Change{Commit: a.commit(), Job: a.jobID(m), Now: a.clock(), Edit: manifest.Set{Was: m.Settings, Now: m.Settings}})
	if err != nil {
		return nil, err
	}
	if err := a.collectWith(t, m, manifest.Keep{Since: a.clock().Add(1000 * time.Hour), Versions: 1}); err != nil {
		return nil, err
	}
	return t.Latest(a.ctx)
}
