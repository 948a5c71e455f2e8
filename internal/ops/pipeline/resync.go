package pipeline

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// lookForResync takes the place of the look at the source for the topic that Env.Resync names. A dry run compares the two here.
func (t *task) lookForResync(ctx context.Context) error {
	if t.match == nil {
		if t.sourceErr != nil {
			return nil // it is reported anyway
		}
		return source.Missing(errors.New("its source is gone, so there is nothing to read again"))
	}
	t.needs.resync = true
	if !t.DryRun {
		return nil
	}
	topic, err := t.open(ctx)
	if err != nil {
		return err
	}
	t.memory = t.file.Limits.Memory
	return t.resync(ctx, topic)
}

// resync reconciles the topic with its source. An ordinary import follows, which finds the backlog and the lag.
func (t *task) resync(ctx context.Context, topic *manifest.Topic) error {
	t.store.bypass()
	env := t.inputsWithin(t.memory, t.Progress)
	r, err := resync.Run(ctx, env, t.match, topic, resync.Options{Missing: t.Missing, DryRun: t.DryRun, Confirm: t.Confirm})
	t.result.Messages += r.Messages
	if r.Messages > 0 {
		t.changed()
	}
	if err == nil || errors.Is(err, resync.ErrRefused) {
		t.result.Resync = &r
	}
	if err != nil || t.DryRun {
		return err
	}
	t.needs.resync = false
	t.needs.ingest = true
	return nil
}

// CheckResync returns an error if the fields for a resync do not go with the others.
func (e Env) CheckResync() error {
	switch {
	case e.Missing != "" && e.Missing != resync.Keep && e.Missing != resync.Delete:
		return fmt.Errorf("missing is %q, want keep or delete", e.Missing)
	case e.Missing != "" && e.Resync == "":
		return errors.New("missing needs resync")
	case e.Resync != "" && (e.Every > 0 || e.Shard.Count > 0):
		return errors.New("resync runs once for one topic, so it goes with neither every nor shard")
	}
	return nil
}
