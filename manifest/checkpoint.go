package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// A job that several processes work on, or that must be resumed if it is killed,
// saves its plan, and a checkpoint with the result of each task:
//
//	<topic>/j/<job>/plan
//	<topic>/j/<job>/<name of the task>
//	plans/<job>                           the topic's name, so that the id of the
//	                                      job is enough to find it
//
// All are created once: if two processes do one task, the first result counts.
// Versions do not depend on them. They are deleted after the commit, or by a
// collection that shuts out the job.

const planName = "plan"

// CheckpointKey returns the key, below the topic's folder, of an object that is deleted with the checkpoints of a job.
func CheckpointKey(job JobID, name string) string { return "j/" + string(job) + "/" + name }

func (t *Topic) checkpointKey(job JobID, name string) string { return t.key(CheckpointKey(job, name)) }

func planKey(job JobID) string { return "plans/" + string(job) }

// wirePlan is the body of plans/<job>.
type wirePlan struct {
	Topic string `json:"topic"`
}

// SavePlan saves the plan of a job, which must be a struct. It reports false if the
// job has saved another plan before, to which its checkpoints may belong.
func (t *Topic) SavePlan(ctx context.Context, job JobID, plan any) (bool, error) {
	if saved, err := t.SaveCheckpoint(ctx, job, planName, plan); err != nil || !saved {
		return false, err
	}
	body, err := seal(wirePlan{t.Name()})
	if err != nil {
		return false, err
	}
	return t.createSame(ctx, planKey(job), body)
}

// LoadPlan reads the plan of a job into plan, and reports whether there is one.
func (t *Topic) LoadPlan(ctx context.Context, job JobID, plan any) (bool, error) {
	return t.LoadCheckpoint(ctx, job, planName, plan)
}

// TopicOfPlan returns the name of the topic that a job has saved a plan for, or ""
// if there is no such plan, or not any more.
func TopicOfPlan(ctx context.Context, s objstore.Store, job JobID) (string, error) {
	var plan wirePlan
	if _, err := loadSealed(ctx, s, planKey(job), &plan); err != nil {
		return "", fmt.Errorf("look up plan %s: %w", job, err)
	}
	return plan.Topic, nil
}

// maxPlans is how many committed plans a manifest remembers.
const maxPlans = 16

// TopicOfCommittedPlan returns the name of the topic that has a job in Manifest.Plans or Manifest.Backfill, or "". A commit
// deletes all other traces of its plan, so this costs four requests for each topic of the store. Topics
// that can't be read are an error only if no other has the job.
func TopicOfCommittedPlan(ctx context.Context, s objstore.Store, job JobID) (string, error) {
	names, err := listNames(ctx, s)
	if err != nil {
		return "", err
	}
	type result struct {
		latest *Manifest
		err    error
	}
	reads := ahead.Reader[string, result]{MaxJobs: maxSmallRequests, Do: func(ctx context.Context, name string) (r result) {
		t, err := Open(ctx, s, name, Env{})
		if r.err = err; err == nil {
			r.latest, r.err = t.Latest(ctx)
		}
		return r
	}}
	for r := range reads.Run(ctx, slices.Values(slices.Sorted(maps.Keys(names)))) {
		if r.err == nil && (slices.Contains(r.latest.Plans, job) || r.latest.Backfill.Plan == job) {
			return r.latest.Name, nil
		}
		if !errors.Is(r.err, ErrTopicNotFound) {
			err = cmp.Or(err, r.err)
		}
	}
	return "", cmp.Or(err, ctx.Err())
}

// SaveCheckpoint saves the result of a task of a job, which must be a struct. It
// reports false if another result was saved before, which counts then.
func (t *Topic) SaveCheckpoint(ctx context.Context, job JobID, name string, result any) (bool, error) {
	body, err := seal(result)
	if err != nil {
		return false, err
	}
	return t.createSame(ctx, t.checkpointKey(job, name), body)
}

// LoadCheckpoint reads the result of a task of a job into result, and reports
// whether there is one.
func (t *Topic) LoadCheckpoint(ctx context.Context, job JobID, name string, result any) (bool, error) {
	found, err := loadSealed(ctx, t.store, t.checkpointKey(job, name), result)
	if err != nil {
		return false, fmt.Errorf("topic %q: %w", t.Name(), err)
	}
	return found, nil
}

// loadSealed reads an object into v, and reports whether there is one.
func loadSealed(ctx context.Context, s objstore.Store, key string, v any) (bool, error) {
	body, err := s.Get(ctx, key, maxObjectBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	if err == nil {
		err = unseal(body, v)
	}
	if err != nil {
		return false, fmt.Errorf("%s: %w", key, err)
	}
	return true, nil
}

// SavedPlans lists the jobs with a saved plan, newest first. It costs one LIST.
func (t *Topic) SavedPlans(ctx context.Context) ([]JobID, error) {
	var jobs []JobID
	folder := t.key("j/")
	for entry, err := range t.store.List(ctx, folder, "") {
		if err != nil {
			return nil, fmt.Errorf("list plans of topic %q: %w", t.Name(), err)
		}
		if job, isPlan := strings.CutSuffix(strings.TrimPrefix(entry.Key, folder), "/"+planName); isPlan {
			jobs = append(jobs, JobID(job))
		}
	}
	slices.Reverse(jobs)
	return jobs, nil
}

// checkpointObjects yields what is saved of a job, in all its folders.
func (t *Topic) checkpointObjects(ctx context.Context, job JobID) iter.Seq2[objstore.Entry, error] {
	return func(yield func(objstore.Entry, error) bool) {
		for entry, err := range t.store.List(ctx, t.key("j/"+string(job)), "") {
			owner, _ := JobOf(strings.TrimPrefix(entry.Key, t.key("")))
			if (err != nil || owner == job) && !yield(entry, err) {
				return
			}
		}
	}
}

// Checkpoints lists the names of what is saved of a job.
func (t *Topic) Checkpoints(ctx context.Context, job JobID) ([]string, error) {
	var names []string
	for entry, err := range t.checkpointObjects(ctx, job) {
		if err != nil {
			return nil, fmt.Errorf("list checkpoints of topic %q: %w", t.Name(), err)
		}
		names = append(names, path.Base(entry.Key))
	}
	return names, nil
}

// DeleteCheckpoints deletes the plan and the checkpoints of a job.
func (t *Topic) DeleteCheckpoints(ctx context.Context, job JobID) error {
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(maxSmallRequests)
	for entry, err := range t.checkpointObjects(ctx, job) {
		g.Go(func() error {
			if err != nil {
				return err
			}
			return t.deleteObject(gctx, entry.Key)
		})
	}
	if err := g.Wait(); err != nil {
		return fmt.Errorf("delete checkpoints of topic %q: %w", t.Name(), err)
	}
	return nil
}

// deleteObject deletes an object of the topic, and for a plan also the object that
// leads to it.
func (t *Topic) deleteObject(ctx context.Context, key string) error {
	name := strings.TrimPrefix(key, t.key(""))
	if job, ok := JobOf(name); ok && name == "j/"+string(job)+"/"+planName {
		if err := t.store.Delete(ctx, planKey(job)); err != nil {
			return err
		}
	}
	return t.store.Delete(ctx, key)
}
