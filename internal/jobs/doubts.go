package jobs

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/appender/doubt"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// ErrDoubtKind says that a name is not a kind of doubt.
var ErrDoubtKind = errors.New("no such kind of doubt")

// Doubt is a reason why a topic may differ from its source, with what repairs it.
type Doubt struct {
	manifest.Doubt
	Remedy string `json:"remedy"`
}

// Explain adds the remedies to doubts of a topic. file is its sync file, or "" if that is not known.
func Explain(doubts []manifest.Doubt, topic, file string) (explained []Doubt) {
	names := []string{"TOPIC", shell.Quote(topic)}
	if file != "" {
		names = append(names, "FILE", shell.Quote(file))
	}
	for _, d := range doubts {
		d.Resending = manifest.Resending{} // only imports need it
		explained = append(explained, Doubt{d, strings.NewReplacer(names...).Replace(d.Kind.Remedy())})
	}
	return explained
}

// DoubtsOf is Explain for the doubts of a version. It also tells what repairs an event table that refuses a resync.
func DoubtsOf(m *manifest.Manifest, file string) []Doubt {
	doubts := Explain(m.Doubts, m.Name, file)
	for i, d := range doubts {
		if m.IsEventTable() && m.Postgres == nil && strings.Contains(d.Remedy, "--resync") {
			doubts[i].Remedy += " (with fold=all only for Debezium and snapshots); for other events, " + doubt.ReloadAdvice(m.Name)
		}
	}
	return doubts
}

// NameSyncFile returns the text of an error with the sync file and the topic in the commands that it advises.
func NameSyncFile(text, topic, file string) string {
	return strings.NewReplacer("`compact sync FILE", "`compact sync "+shell.Quote(file), "--resync TOPIC", "--resync "+shell.Quote(topic)).Replace(text)
}

// WarnOfDoubts logs a warning for each doubt. The alarm of deploy/lambda.yaml looks for its text.
func WarnOfDoubts(log *slog.Logger, topic string, doubts []Doubt) {
	for _, d := range doubts {
		log.Warn("the topic is suspect", "topic", topic, "doubt", d.Kind, "reason", d.Reason, "remedy", d.Remedy)
	}
}

// Acknowledged is what Acknowledge has done.
type Acknowledged struct {
	Topic   string           `json:"topic"`
	Version manifest.Version `json:"version,string"`
	Removed []Doubt          `json:"acknowledged"`
	Doubts  []Doubt          `json:"doubts"` // that are left
}

// Acknowledge removes the doubts of some kinds, or all if no kind is given. It changes no row. A doubt that gets
// a new case meanwhile stays.
func (j *Runner) Acknowledge(ctx context.Context, t *manifest.Topic, kinds []manifest.DoubtKind) (Acknowledged, error) {
	seen, err := t.Latest(ctx)
	if err != nil {
		return Acknowledged{}, err
	}
	for _, kind := range kinds {
		if !seen.HasDoubt(kind) && !slices.Contains(manifest.DoubtKinds(), kind) {
			return Acknowledged{}, fmt.Errorf("acknowledge %q: %w: %q, want one of %v", t.Name(), ErrDoubtKind, kind, manifest.DoubtKinds())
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
		Topic:   t.Name(),
		Version: now.Version,
		Removed: append([]Doubt{}, Explain(removed, t.Name(), "")...), // [], not null
		Doubts:  append([]Doubt{}, DoubtsOf(now, "")...),
	}, nil
}
