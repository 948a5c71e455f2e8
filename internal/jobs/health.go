package jobs

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Health says whether a topic can be read and compacted, and whether it follows its sources.
type Health struct {
	State   string             `json:"health"`           // ok, new, waiting, suspect, failing, damaged or quarantined
	Advice  string             `json:"advice,omitempty"` // what to do
	Damaged []manifest.Damaged `json:"damaged,omitzero"` // nil: not known, since it takes too many requests

	// DamagedTables make the state damaged, too, although no message is lost.
	DamagedTables []DamagedTable `json:"damaged_tables,omitempty"`

	// Doubts make the state suspect, unless it is worse.
	Doubts []Doubt `json:"doubts,omitempty"`

	// Schemas were read by the check of the tables. They save callers a second read of the logs.
	Schemas DeltaSchemas `json:"-"`
}

// lookRequests is how many requests a command takes at most to look for missing objects. They are
// enough for some 8,000 segments.
const lookRequests = 100

// tablePatience is how long a look waits for a table outside the store.
const tablePatience = 5 * time.Second

// HealthOf returns the health of m, the latest version of t, and of its tables. It reads no messages.
// The sources are not in the manifest: see WithSources.
func (j *Runner) HealthOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (Health, error) {
	damaged, isKnown, err := t.FindDamage(ctx, m, lookRequests)
	if err != nil {
		return Health{}, err
	}
	var tables tablesHealth
	if isKnown {
		if tables, err = j.checkTables(ctx, t, publish.CheckSizes, tablePatience); err != nil {
			return Health{}, err
		}
	}
	h := Health{State: stateOf(m, len(damaged)+len(tables.damaged) > 0), Damaged: damaged, DamagedTables: tables.damaged}
	h.Doubts = DoubtsOf(m, "")
	h.Schemas = tables.schemas
	switch {
	case len(damaged) > 0 && !slices.ContainsFunc(damaged, isNoIndex):
		h.Advice = "no message is lost; `compact verify TOPIC --repair` makes the key indexes again"
	case len(damaged)+len(m.Quarantined) > 0:
		h.Advice = "restore the objects from a backup; see docs/reference/operations.md#restore-lost-or-damaged-objects"
	case len(tables.damaged) > 0 && tables.damaged[0].IsOtherHistory:
		h.Advice = "a table is of another history of the topic, as after a restore or a copy of the store; if no other store publishes to it, `" + tables.damaged[0].Command + "` gives it the rows of this one"
	case len(tables.damaged) > 0:
		h.Advice = "no message is lost; sync repairs the table during its next maintenance, or run `" + tables.damaged[0].Command + "` now"
	case len(m.Doubts) > 0:
		h.Advice = "the topic may differ from its source; follow the remedy of each doubt, or accept them with `compact acknowledge " + shell.Quote(m.Name) + "`"
	case len(tables.unchecked) > 0:
		h.Advice = "a table could not be checked; `compact verify TOPIC --quick` says why"
	case !isKnown:
		h.Advice = "`compact verify TOPIC --quick` looks for missing objects, which takes a while for this topic"
	}
	return h, nil
}

// WithSources returns the health of a topic that has these sources.
func (h Health) WithSources(sources []lag.Source) Health {
	if h.State != "damaged" && h.State != "quarantined" && slices.ContainsFunc(sources, lag.Source.IsFailing) {
		h.State = "failing"
		h.Advice = "a source fails or is stuck, so the topic is missing newer rows; `compact sync FILE` prints the error and how to fix it"
	}
	return h
}

// KnownHealth is the health as far as a version and the sources tell it. It takes no request, so it is never "damaged".
func KnownHealth(m *manifest.Manifest, sources ...lag.Source) string {
	return Health{State: stateOf(m, false)}.WithSources(sources).State
}

func isNoIndex(d manifest.Damaged) bool { return !strings.HasPrefix(d.Object, "x/") }

func stateOf(m *manifest.Manifest, isDamaged bool) string {
	switch {
	case len(m.Quarantined) > 0:
		return "quarantined"
	case isDamaged:
		return "damaged"
	case len(m.Doubts) > 0:
		return "suspect"
	case m.Horizon == m.Last:
		return "ok"
	case m.Horizon == m.MaxRead:
		return "waiting"
	}
	return "new"
}
