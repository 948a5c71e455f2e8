package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/appender/doubt"
	"github.com/ledgerfold/ledgerfold/manifest"

	"github.com/ledgerfold/ledgerfold/internal/repairs"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

// ErrDoubtKind says that a name is not a kind of doubt.
var ErrDoubtKind = errors.New("no such kind of doubt")

// Doubt is a reason why a topic may differ from its source, with what repairs it.
type Doubt struct {
	manifest.Doubt
	Remedy string `json:"remedy"`
}

// Explain adds the remedies to doubts of a topic.
func Explain(doubts []manifest.Doubt, topic string, synced commandline.Sync) (explained []Doubt) {
	for _, d := range doubts {
		d.Resending = manifest.Resending{} // only imports need it
		explained = append(explained, Doubt{d, synced.Complete(d.Kind.Remedy(), topic)})
	}
	return explained
}

// DoubtsOf is Explain for the doubts of a version. It also tells what repairs an event table that refuses a resync.
func DoubtsOf(m *manifest.Manifest, synced commandline.Sync) []Doubt {
	doubts := Explain(m.Doubts, m.Name, synced)
	for i, d := range doubts {
		if m.IsEventTable() && m.Postgres == nil && m.RepairFor(d.Kind) == repairs.Resync {
			doubts[i].Remedy += " (with fold=all only for Debezium and snapshots); for other events, " + doubt.ReloadAdvice(m.Name)
		}
		if d.Kind == manifest.DoubtLogGap && m.Postgres != nil {
			doubts[i].Remedy = rowsAfterGap(m, d.Reason) + doubts[i].Remedy + ", or for all topics `compact acknowledge --all log_gap`"
		}
	}
	return doubts
}

// FoldOf returns the fold and the order of a topic as assignments.
func FoldOf(s manifest.Settings) string {
	order := "position"
	if s.EventTimeOrder {
		order = "event_time"
	}
	return fmt.Sprintf("fold=%s order=%s", cmp.Or(s.Fold, "last"), order)
}

// rowsAfterGap begins the remedy for a gap in the log of a Postgres table with what has become of its rows.
func rowsAfterGap(m *manifest.Manifest, reason string) string {
	switch {
	case m.IsEventTable() || m.Settings.Fold == manifest.FoldFirst:
		return ""
	case m.Postgres.Copy.IsActive:
		return "the next cycles repair the current rows; "
	case strings.Contains(reason, "publication"):
		state := cmp.Or(noteOf(m, names.IsRowFilterNote), "the topic now has the rows that Postgres publishes")
		return state + ". If it should have more rows, correct the publication, and sync again. Apart from that, "
	}
	return "the sync has repaired the current rows, unless their table was dropped or renamed; "
}

// DoubtWarning is the message of WarnOfDoubts. The alarm of deploy/lambda.yaml looks for it.
const DoubtWarning = "the topic is suspect"

// WarnOfDoubts logs a warning for each doubt.
func WarnOfDoubts(log *slog.Logger, topic string, doubts []Doubt) {
	for _, d := range doubts {
		log.Warn(DoubtWarning, "topic", topic, "doubt", d.Kind, "reason", d.Reason, "remedy", d.Remedy)
	}
}

// Acknowledged is what Acknowledge has done.
type Acknowledged struct {
	Topic   string           `json:"topic"`
	Version manifest.Version `json:"version,string"`
	Removed []Doubt          `json:"acknowledged"`
	Doubts  []Doubt          `json:"doubts"` // that are left

	// IsRetired says that the topic was stale, and that no sync is expected to read it any more.
	IsRetired bool `json:"retired,omitempty"`
}

// retire is lag.Retire. A history is stale only with its main topic, whose alarm it must not end.
func (j *Runner) retire(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (hasRetired bool, _ error) {
	if !m.IsHistory() {
		return lag.Retire(ctx, t.Objects(), t.Name(), t.Now())
	}
	reports, err := lag.Read(ctx, t.Objects())
	st := lagOf(ctx, t, m, reports)
	if slices.ContainsFunc(st.Sources, func(s lag.Source) bool { return s.State == lag.Stale }) {
		remedy := "run `compact acknowledge " + shell.Quote(st.HistoryOf) + " stale`"
		j.log().Warn("a history stays stale until its main topic is retired", "topic", t.Name(), "remedy", remedy)
	}
	return false, err
}

// Acknowledge removes the doubts of some kinds, or all if no kind is given. It changes no row. A doubt that gets
// a new case meanwhile stays. The kind Stale is no doubt, and counts only if it is named: see lag.Retire.
func (j *Runner) Acknowledge(ctx context.Context, t *manifest.Topic, kinds []manifest.DoubtKind) (Acknowledged, error) {
	seen, err := t.Latest(ctx)
	if err != nil {
		return Acknowledged{}, err
	}
	hasRetired := false
	for _, kind := range kinds {
		if kind != Stale && !seen.HasDoubt(kind) && !slices.Contains(manifest.DoubtKinds(), kind) {
			return Acknowledged{}, fmt.Errorf("acknowledge %q: %w: %q, want one of %v", t.Name(), ErrDoubtKind, kind, manifest.DoubtKinds())
		}
	}
	if slices.Contains(kinds, Stale) {
		hasRetired, err = j.retire(ctx, t, seen)
		if err != nil {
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
	return Acknowledged{
		Topic:     t.Name(),
		Version:   now.Version,
		IsRetired: hasRetired,
		Removed:   append([]Doubt{}, Explain(removed, t.Name(), commandline.Sync{})...), // [], not null
		Doubts:    append([]Doubt{}, DoubtsOf(now, commandline.Sync{})...),
	}, nil
}
