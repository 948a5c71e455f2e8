package jobs

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// An erasure is incomplete while the rows may also be stored under other keys. These cannot be erased without asking: they may be
// those of other people. The erasure removes the messages that have led to them, so it records that it is incomplete, and
// stays so until a call says that it names all keys.

const byOtherKey = "other_key"

// findOtherKeys returns what an erasure of some keys would leave, or nil. linked are the keys that followMoves has not followed.
func findOtherKeys(ctx context.Context, t *manifest.Topic, keys []typedKey, linked []string) (*erase.Held, error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	binding, err := source.BindingOf(ctx, m)
	switch {
	case err != nil:
		return nil, err
	case binding.HasEarlierKeys:
		return &erase.Held{
			By:      byOtherKey,
			Reason:  "the key of the topic has changed, so a row has its history under its earlier key, and its state under the present one",
			Command: eraseBoth(t, "EARLIER", "PRESENT"),
		}, nil
	case len(linked) == 0:
		return nil, nil
	}
	const mostNamed = 20
	named := []string{"KEY"}
	if len(keys) == 1 {
		named[0] = string(keys[0].text)
	}
	return &erase.Held{
		By: byOtherKey,
		Reason: fmt.Sprintf("updates link the rows to %d other keys, which may also have belonged to other rows; leave out those that must stay",
			len(linked)),
		Command: eraseBoth(t, append(named, linked[:min(len(linked), mostNamed)]...)...),
	}, nil
}

// findRecordedOtherKeys returns what earlier erasures have left, or nil. Without keys it looks at all erasures.
func findRecordedOtherKeys(ctx context.Context, t *manifest.Topic, keys [][]byte) (*erase.Held, error) {
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	erasures := m.Erasures(ctx)
	if len(keys) > 0 {
		erasures = func(yield func(manifest.Erasure, error) bool) {
			for _, key := range keys {
				if e, _, err := m.Erasure(ctx, t.Hasher().Digest(key)); !yield(e, err) {
					return
				}
			}
		}
	}
	for e, err := range erasures {
		if err != nil {
			return nil, err
		}
		if e.LeavesOtherKeys {
			return &erase.Held{
				By:      byOtherKey,
				Reason:  fmt.Sprintf("the erasure of %s has left other keys of the same rows", e.Time.Format("2006-01-02 15:04")),
				Command: eraseBoth(t, "ERASED", "OTHER"),
			}, nil
		}
	}
	return nil, nil
}

func eraseBoth(t *manifest.Topic, keys ...string) string {
	words := []string{"compact erase", shell.Quote(t.Name())}
	for _, key := range keys {
		words = append(words, "--key", shell.Quote(key))
	}
	return strings.Join(append(words, "--both-keys"), " ")
}

// hold makes a result incomplete.
func hold(r *erase.Result, isDryRun bool, held ...erase.Held) {
	if len(held) == 0 {
		return
	}
	r.Held = append(r.Held, held...)
	r.State = erase.Waiting
	if isDryRun {
		r.State = erase.Planned
	}
}

// eraseInFormerTopics repeats an erasure in the topics that have the rows of a Postgres table from before it was renamed.
func (j *Runner) eraseInFormerTopics(ctx context.Context, t *manifest.Topic, keys [][]byte, o EraseOptions, r *erase.Result) error {
	o.ChecksForm = false
	for _, name := range o.Survey.FormerTopics(t.Name()) {
		former, err := t.Sibling(ctx, name)
		if err != nil {
			return err
		}
		there, err := j.Erase(ctx, former, keys, o)
		if err != nil && !errors.Is(err, erase.ErrHeld) {
			return err
		}
		for i := range there.Held {
			if there.Held[i].Place == "" {
				there.Held[i].Place = name
			}
		}
		if there.Messages > 0 {
			r.Places = append(r.Places, erase.Held{By: "former_topic", Place: name})
		}
		if r.State == erase.NothingToDo {
			r.State = there.State
		}
		r.NotFound = intersect(r.NotFound, there.NotFound)
		hold(r, o.DryRun, there.Held...)
	}
	return nil
}

func intersect(keys, others [][]byte) (both [][]byte) {
	isOther := make(map[string]bool)
	for _, key := range others {
		isOther[string(key)] = true
	}
	for _, key := range keys {
		if isOther[string(key)] {
			both = append(both, key)
		}
	}
	return both
}
