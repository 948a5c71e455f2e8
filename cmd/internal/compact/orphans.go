package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// chosenOrphans returns the tables of the deleted topics that --all or the arguments choose, and those of their deleted histories.
func chosenOrphans(s *program.Session, store objstore.Store, dryRun bool) *erase.Orphans {
	chooses := func(topic string) bool {
		origin, _ := names.Origin(topic)
		return isChosen(s, topic) || isChosen(s, origin)
	}
	return runner(s).Orphans(store, chooses, dryRun)
}

func isChosen(s *program.Session, topic string) bool {
	return s.Flags.Bool("all") || slices.ContainsFunc(s.Args, func(arg string) bool {
		return arg == topic || isPattern(arg) && names.Pattern(arg).MatchString(topic)
	})
}

// chosenLiveTopics is chosenTopics for a command that also looks at the tables of deleted topics. A name or a pattern
// that stands only for those is no error. A deleted topic that has left a history stands for that history.
func chosenLiveTopics(ctx context.Context, s *program.Session, store objstore.Store) ([]string, error) {
	if s.Flags.Bool("all") || len(s.Args) == 0 {
		return chosenTopics(ctx, s, store, s.Args)
	}
	var existing []string
	orphans := chosenOrphans(s, store, true)
	orphans.Listed = func(topic string) { existing = append(existing, topic) }
	deleted, err := orphans.Topics(ctx)
	if err != nil { // the search of the tables reports it
		return chosenTopics(ctx, s, store, s.Args)
	}
	histories, err := leftHistories(ctx, s, store, existing)
	if err != nil {
		return nil, err
	}
	if len(deleted)+len(histories) == 0 {
		return chosenTopics(ctx, s, store, s.Args)
	}
	for _, name := range slices.Concat(deleted, histories) {
		origin, _ := names.Origin(name)
		deleted = append(deleted, origin)
	}
	chosen, err := matching(slices.Concat(existing, deleted), s.Args)
	chosen = slices.DeleteFunc(chosen, func(name string) bool {
		return slices.Contains(deleted, name) && !slices.Contains(existing, name)
	})
	return jobs.Unique(append(chosen, histories...)), err
}

// leftHistories returns those of the existing topics that are histories of chosen topics which were deleted.
func leftHistories(ctx context.Context, s *program.Session, store objstore.Store, existing []string) (histories []string, _ error) {
	for _, name := range existing {
		origin, hasSuffix := names.Origin(name)
		if !hasSuffix || !isChosen(s, origin) || slices.Contains(existing, origin) {
			continue
		}
		t, err := manifest.Open(ctx, store, name, manifest.Env{})
		if err != nil {
			return nil, err
		}
		m, err := t.Latest(ctx)
		if err != nil {
			return nil, err
		}
		if m.IsHistory() {
			histories = append(histories, name)
		}
	}
	return histories, nil
}

// reportOrphans prints the tables of deleted topics that have erased keys. Unless the state is
// erase.Planned, the error for them is erase.ErrHeld.
func reportOrphans(s *program.Session, orphans []erase.Orphan, state erase.State) error {
	var failures program.Failures
	for _, o := range orphans {
		held := []erase.Held{o.Held}
		printHeld(s, o.Topic, held)
		err := s.Answer(struct {
			Topic string       `json:"topic"`
			State erase.State  `json:"state"`
			Held  []erase.Held `json:"held"`
		}{o.Topic, state, held})
		if err == nil && state != erase.Planned {
			err = fmt.Errorf("a table of the deleted topic %q: %w", o.Topic, erase.ErrHeld)
		}
		failures.Add(err)
	}
	return failures.Err()
}

// verifyOrphans reports the tables of deleted topics in which an erasure has found keys.
func verifyOrphans(ctx context.Context, s *program.Session, store objstore.Store) error {
	orphans, err := chosenOrphans(s, store, true).Check(ctx)
	return cmp.Or(err, reportOrphans(s, orphans, erase.Waiting))
}

// allFailures joins errors, of which each can be several failures.
func allFailures(errs ...error) error {
	var all program.Failures
	for _, err := range errs {
		var several *program.Failures
		if !errors.As(err, &several) {
			all.Add(err)
			continue
		}
		for _, one := range several.Unwrap() {
			all.Add(one)
		}
	}
	return all.Err()
}
