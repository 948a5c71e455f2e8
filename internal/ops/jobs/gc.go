package jobs

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// Trim removes the originals that are compacted and past the retention of the topic. GC frees their space.
func (j *Runner) Trim(ctx context.Context, t *manifest.Topic) (compactor.TrimResult, error) {
	r, err := compactor.Trim(file.WithReserve(ctx), t, compactor.Job{})
	if r.WaitsForHistory != "" {
		j.log().Warn("the trim waits for the history of the topic; run compact sync to fill it, or switch it off with history: false",
			"topic", t.Name(), "history", r.WaitsForHistory)
	}
	if r.LostPast != "" {
		j.log().Warn("the trim could not keep the state at its boundary, so time travel to deleted versions begins again now", "topic", t.Name(), "reason", r.LostPast)
	}
	return r, err
}

// Ages say how long GC and Erase wait for other processes. The zero value waits for none.
type Ages struct {
	Keep time.Duration // for jobs that have not committed, and readers of a version that was replaced
	Hold time.Duration // for readers that hold a version: the reader of an older hold has probably crashed
}

// DefaultAges are longer than jobs and reads usually take.
func DefaultAges() Ages { return Ages{Keep: 24 * time.Hour, Hold: 7 * 24 * time.Hour} }

// At returns what must be kept at a time. The ids of jobs always come from the real clock.
func (a Ages) At(now time.Time) manifest.Keep {
	return manifest.Keep{Since: now.Add(-a.Keep), MinJob: manifest.FirstJobID(time.Now().Add(-a.Keep)), PinsSince: now.Add(-a.Hold)}
}

// GCOptions say what GC deletes. With the zero value, nothing expires.
type GCOptions struct {
	Keep   manifest.Keep // see Ages.At
	DryRun bool

	// Each is called for each object that was deleted, or would be. An error ends the job. It can be nil.
	Each func(manifest.Garbage) error
}

// Collected is what GC has deleted, or would.
type Collected struct {
	Topic         string           `json:"topic"`
	State         string           `json:"state"` // collected, planned or nothing_to_do
	Objects       int64            `json:"objects"`
	Bytes         int64            `json:"bytes"`
	ExpiredBefore manifest.Version `json:"expired_before,string"`
}

// GC expires old versions of a topic, and deletes the objects and uploads that no version needs.
func (j *Runner) GC(ctx context.Context, t *manifest.Topic, o GCOptions) (Collected, error) {
	ctx, stop := context.WithCancelCause(file.WithReserve(ctx))
	defer stop(nil)
	result := Collected{Topic: t.Name(), State: "nothing_to_do"}
	var eachErr error
	add := func(g manifest.Garbage) {
		result.State, result.Objects, result.Bytes = "planned", result.Objects+1, result.Bytes+g.Bytes
		if !o.DryRun {
			result.State = "collected"
			j.log().Debug("deleted", "object", g.Key, "bytes", g.Bytes, "reason", string(g.Reason))
		}
		if o.Each != nil && eachErr == nil {
			if eachErr = o.Each(g); eachErr != nil {
				stop(eachErr)
			}
		}
	}
	policy := j.onConflict()
	if o.DryRun {
		policy.MaxTries = 1 // another try would list objects twice
	}
	err := policy.Retry(ctx, t, func() error {
		keep, err := backfill.Spare(ctx, t, o.Keep, o.Keep.Since)
		if err != nil {
			return err
		}
		plan, err := t.PlanCollection(ctx, keep)
		if err != nil {
			return err
		}
		result.ExpiredBefore = plan.ExpiredBefore()
		if err := collect(ctx, plan, o.DryRun, add); err != nil {
			return err
		}
		return j.abortUploads(ctx, t, plan, o.DryRun, add)
	})
	return result, cmp.Or(eachErr, err)
}

func collect(ctx context.Context, plan *manifest.Collection, isDry bool, add func(manifest.Garbage)) error {
	if !isDry {
		if err := plan.Commit(ctx, manifest.Change{}); err != nil {
			return err
		}
		return plan.Delete(ctx, add)
	}
	for g, err := range plan.Garbage(ctx) {
		if err != nil {
			return err
		}
		add(g)
	}
	return nil
}

// abortUploads deletes the unfinished uploads that a plan abandons. If the store cannot list them, a
// lifecycle rule of the bucket has to delete them.
func (j *Runner) abortUploads(ctx context.Context, t *manifest.Topic, plan *manifest.Collection, isDry bool, add func(manifest.Garbage)) error {
	bare, err := j.bareStore(ctx, t)
	store, ok := bare.(objstore.Uploader)
	if !ok || err != nil {
		return err
	}
	folder := string(t.ID()) + "/"
	for u, err := range store.Uploads(ctx, folder) {
		if err == nil && !plan.Abandons(u) {
			continue
		}
		if err == nil && !isDry {
			err = store.Abort(ctx, u)
		}
		if err != nil {
			j.log().Info("unfinished uploads are not deleted", "err", err)
			return ctx.Err()
		}
		add(manifest.Garbage{Key: strings.TrimPrefix(u.Key, folder), Bytes: u.Bytes, Reason: manifest.ReasonUpload})
	}
	return nil
}
