package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// ErrDoubtKind says that a name is not a kind of doubt.
var ErrDoubtKind = exit.New(exit.Usage, "no such kind of doubt",
	"nothing was changed. `compact status TOPIC` lists the doubts of a topic")

// DoubtWarning is the message of WarnOfDoubts. The alarm of deploy/lambda.yaml looks for it.
const DoubtWarning = "the topic is suspect"

// WarnOfDoubts logs a warning for each doubt.
func WarnOfDoubts(log *slog.Logger, topic string, doubts []health.Doubt) {
	for _, d := range doubts {
		log.Warn(DoubtWarning, "topic", topic, "doubt", d.Kind, "reason", d.Reason, "remedy", d.Remedy)
	}
}

// Acknowledged is what Acknowledge has done.
type Acknowledged struct {
	Topic   string           `json:"topic"`
	Version manifest.Version `json:"version,string"`
	Removed []health.Doubt   `json:"acknowledged"`
	Doubts  []health.Doubt   `json:"doubts"` // that are left

	// IsRetired says that the topic was stale, and that no sync is expected to read it any more.
	IsRetired bool `json:"retired,omitempty"`

	// IsGone says that the table of the source is gone or renamed, and that this is no problem any more.
	IsGone bool `json:"gone,omitempty"`

	// History names the topic's history if its doubt has ended, too.
	History string `json:"history,omitempty"`
}

// retire is lag.Retire. A history is stale only with its main topic, whose alarm it must not end.
func (j *Runner) retire(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (hasRetired bool, _ error) {
	if !m.IsHistory() {
		return lag.Retire(ctx, t.Objects(), t.Name(), t.Now())
	}
	reports, err := lag.Read(ctx, t.Objects())
	st := lagOf(ctx, t, m, reports)
	if slices.ContainsFunc(st.Sources, func(s lag.Source) bool { return s.State == lag.Stale }) {
		remedy := j.Caller.Fill("run `compact acknowledge TOPIC stale`", st.HistoryOf)
		j.log().Warn("a history stays stale until its main topic is retired", "topic", t.Name(), "remedy", remedy)
	}
	return false, err
}

// Acknowledge removes the doubts of some kinds, or all if no kind is given. It changes no row. A doubt that gets
// a new case meanwhile stays. The kinds stale, gone and renamed are no doubts, and stale counts only if it is named: see lag.Retire.
// The history of the topic stops being suspect with it.
func (j *Runner) Acknowledge(ctx context.Context, t *manifest.Topic, kinds []manifest.DoubtKind) (Acknowledged, error) {
	seen, err := t.Latest(ctx)
	if err != nil {
		return Acknowledged{}, err
	}
	hasRetired := false
	for _, kind := range kinds {
		if !slices.Contains([]string{health.Stale, health.Gone, health.Renamed}, string(kind)) && !seen.HasDoubt(kind) && !slices.Contains(manifest.DoubtKinds(), kind) {
			return Acknowledged{}, fmt.Errorf("acknowledge %q: %w: %q, want one of %v", t.Name(), ErrDoubtKind, kind, manifest.DoubtKinds())
		}
	}
	if slices.Contains(kinds, health.Stale) {
		hasRetired, err = j.retire(ctx, t, seen)
		if err != nil {
			return Acknowledged{}, err
		}
	}
	isGone := false
	if seen.Database() != nil && (len(kinds) == 0 || slices.Contains(kinds, health.Gone) || slices.Contains(kinds, health.Renamed)) {
		if isGone, err = lag.AcknowledgeGone(ctx, t.Objects(), t.Name()); err != nil {
			return Acknowledged{}, err
		}
	}
	settle := manifest.Settle{Through: seen.Version}
	for _, d := range seen.Doubts {
		if len(kinds) == 0 || slices.Contains(kinds, d.Kind) {
			settle.Kinds = append(settle.Kinds, d.Kind)
		}
	}
	now := seen
	if len(settle.Kinds) > 0 {
		if now, err = t.Commit(ctx, manifest.Change{Base: seen, Edit: settle}); err != nil {
			return Acknowledged{}, err
		}
	}
	removed := slices.DeleteFunc(slices.Clone(seen.Doubts), func(d manifest.Doubt) bool { return now.HasDoubt(d.Kind) })
	var history string
	if seen.IsSuspect() && !now.IsSuspect() && now.HasHistory() {
		history, err = acknowledgeHistory(ctx, t, now)
	}
	return Acknowledged{
		IsGone:    isGone,
		History:   history,
		Topic:     t.Name(),
		Version:   now.Version,
		IsRetired: hasRetired,
		Removed:   append([]health.Doubt{}, health.Explain(removed, t.Name(), j.Caller)...), // [], not null
		Doubts:    append([]health.Doubt{}, health.DoubtsOf(now, j.Caller)...),
	}, err
}

// acknowledgeHistory removes the doubt that the history of a version has from it. It returns the name of the history, or "" if that had none.
func acknowledgeHistory(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (string, error) {
	history, err := t.Sibling(ctx, m.HistoryName())
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return "", nil
	} else if err != nil {
		return "", err
	}
	seen, err := history.Latest(ctx)
	if err != nil || !seen.IsHistory() || !seen.HasDoubt(manifest.DoubtChanges) {
		return "", err
	}
	settle := manifest.Settle{Through: seen.Version, Kinds: []manifest.DoubtKind{manifest.DoubtChanges}}
	_, err = history.Commit(ctx, manifest.Change{Base: seen, Edit: settle})
	return seen.Name, err
}
