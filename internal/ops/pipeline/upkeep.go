package pipeline

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Upkeep says when old data is deleted, and when all data is checked.
type Upkeep struct {
	jobs.Ages
	Verify time.Duration // between two checks that read all data of a topic
	Audit  time.Duration // between two audits of a table
}

// due reports whether a topic is to be trimmed and collected, and whether all of it is to be verified. Four
// collections within the time that data is kept add at most a quarter to it.
func (u Upkeep) due(m mark, s manifest.Settings, now time.Time) (collect, verify bool) {
	kept := min(u.Keep, max(time.Duration(s.Retention), time.Hour), 24*time.Hour)
	verify = m.verified != 0 && m.verified.isOlder(u.Verify, now)
	return verify || m.kept.isOlder(kept/4, now), verify
}

// tableCheck returns how closely the next update checks the table, which repairs it. That is the table's
// share of the upkeep.
func (t *task) tableCheck() publish.Depth {
	switch {
	case t.needs.verify && t.checked < publish.CheckContents:
		return publish.CheckContents
	case (t.needs.collect || t.needs.check) && t.checked < publish.CheckSizes:
		return publish.CheckSizes
	}
	return publish.CheckNothing
}

// keepUp checks, trims and collects the topic. Checks come first: originals and old versions may be all that a
// damaged topic can be repaired from. What fails stays due, so each cycle reports it.
func (t *task) keepUp(ctx context.Context, topic *manifest.Topic) {
	t.step(ctx, "upkeep", func() error {
		now, hadTime := t.Topics.Now(), timeLeft(ctx) > t.total/4
		keep := t.file.Upkeep.At(now)
		keep.AllJobs = t.needs.verify
		err := t.verify(ctx, topic, jobs.VerifyOptions{Quick: true})
		if err == nil && t.needs.verify {
			if err = t.verify(ctx, topic, jobs.VerifyOptions{Survey: &t.survey}); err == nil {
				t.mark.verified = instantOf(now)
				t.needs.verify = false
			} else if ctx.Err() == context.DeadlineExceeded && hadTime {
				t.mark.verified = instantOf(now)
				t.log.Warn("max-duration is too short to verify the topic; run compact verify", "topic", topic.Name())
			}
		}
		if err == nil {
			err = t.sweepAfterPublishes(ctx, topic)
		}
		if err == nil {
			_, err = t.Jobs.Trim(ctx, topic)
		}
		if err == nil && t.file.Upkeep.Keep != forever {
			var collected jobs.Collected
			collected, err = t.Jobs.GC(ctx, topic, jobs.GCOptions{Keep: keep})
			t.result.Collected += collected.Bytes
		}
		switch {
		case err == nil:
			t.mark.kept = instantOf(now)
			t.needs.collect = false
		case isCut(ctx, err), errors.Is(err, manifest.ErrConflict): // then another cycle is at it
			return errLater
		}
		return err
	})
}

func (t *task) verify(ctx context.Context, topic *manifest.Topic, o jobs.VerifyOptions) error {
	if !o.Quick {
		t.surveying.Lock()
		defer t.surveying.Unlock()
	}
	o.SkipTables = true
	v, err := t.Jobs.Verify(ctx, topic, o)
	if errors.Is(err, erase.ErrHeld) && len(v.Findings) == 0 {
		err = t.purgeHeld(ctx, topic, v.Erased.Held)
	}
	switch {
	case len(v.Findings) > 0:
		return fmt.Errorf("%w: %s: %s", err, v.Findings[0].Object, v.Findings[0].Wrong)
	case errors.Is(err, erase.ErrHeld):
		t.log.Warn("an erasure is not finished; compact verify says what still has its keys", "topic", topic.Name())
		return nil
	}
	return err
}

// sweepAfterPublishes removes the erased keys that a killed publish has written to the table after their erasure. The
// announcement of such a publish is still there, so other topics need no search.
func (t *task) sweepAfterPublishes(ctx context.Context, topic *manifest.Topic) error {
	held, err := t.Jobs.HeldAfterPublishes(ctx, topic)
	if err == nil && len(held) > 0 {
		err = t.purgeHeld(ctx, topic, held)
	}
	if errors.Is(err, erase.ErrHeld) {
		return nil // the full check warns of it
	}
	return err
}

// purgeHeld purges the table of the source if it is among the places that have erased keys. The error is
// erase.ErrHeld if any of them is left.
func (t *task) purgeHeld(ctx context.Context, topic *manifest.Topic, held []erase.Held) error {
	if !t.source.publishes {
		return erase.ErrHeld
	}
	o := jobs.PublishOptions{To: t.source.tableFor(topic.Name())}
	o.Policy.Memory = t.memory
	table, err := t.Jobs.PurgeHeld(ctx, topic, o, held)
	if table != nil {
		t.note(jobs.RunResult{Published: table})
		t.log.Warn("the table had erased keys, and is purged", "topic", topic.Name())
	}
	return err
}
