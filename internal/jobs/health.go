package jobs

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// Health says whether a topic can be read and compacted, and whether it follows its sources.
type Health struct {
	State   string             `json:"health"`           // one of the states below
	Advice  string             `json:"advice,omitempty"` // what to do
	Damaged []manifest.Damaged `json:"damaged,omitzero"` // nil: not known, since it takes too many requests

	// DamagedTables make the state damaged, too, although no message is lost.
	DamagedTables []DamagedTable `json:"damaged_tables,omitempty"`

	// Doubts make the state suspect, unless it is worse.
	Doubts []Doubt `json:"doubts,omitempty"`

	// Schemas were read by the check of the tables. They save callers a second read of the logs.
	Schemas DeltaSchemas `json:"-"`

	// Rows is how many rows the first of the Places has. It is nil if no table was checked.
	Rows   *int64           `json:"rows,omitempty"`
	Places []manifest.Place `json:"-"` // of the tables that were checked
}

// The states of health, the worst first.
const (
	Quarantined = "quarantined"
	Damaged     = "damaged"
	Failing     = "failing"
	Suspect     = "suspect"
	Stale       = "stale"
	Waiting     = "waiting"
	New         = "new"
	OK          = "ok"
)

// IsHealthy reports whether a state needs no person.
func IsHealthy(state string) bool { return state == OK || state == New || state == Waiting }

// LacksOnlyIndexes reports whether objects are damaged, and all of them can be made again.
func (h Health) LacksOnlyIndexes() bool {
	return len(h.Damaged) > 0 && !slices.ContainsFunc(h.Damaged, isNoIndex)
}

// restoreAdvice returns the remedy for objects that cannot be made again.
func restoreAdvice(m *manifest.Manifest) string {
	advice := "restore the objects from a backup"
	if !m.IsHistory() {
		advice += ". Without one, give the source another `topic`, which imports what it still has, including any keys that you have erased"
	}
	return advice + "; see docs/reference/operations.md#restore-lost-or-damaged-objects"
}

// lookRequests is how many requests a command takes at most to look for missing objects. They are
// enough for some 8,000 segments.
const lookRequests = 100

// tablePatience is how long a look waits for a table outside the store.
const tablePatience = 5 * time.Second

// healthOf returns the health of m, the latest version of t, and of its tables. It reads no messages.
// The sources are not in the manifest: see withSources.
func (j *Runner) healthOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, st *State) (Health, error) {
	synced := st.Commands()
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
	if !m.CompactedAt.IsZero() { // a topic that was just created again has no table yet
		tables.damaged = append(tables.damaged, j.missingTables(m.Name, tables, st.Status)...)
	}
	h := Health{State: stateOf(m, len(damaged)+len(tables.damaged) > 0), Damaged: damaged, DamagedTables: tables.damaged}
	h.Doubts = DoubtsOf(m, synced)
	h.Schemas, h.Rows, h.Places = tables.schemas, tables.rows, tables.places
	switch {
	case h.LacksOnlyIndexes():
		h.Advice = "no message is lost; `compact repair TOPIC` makes the key indexes again"
	case len(damaged)+len(m.Quarantined) > 0:
		h.Advice = restoreAdvice(m)
	case len(tables.damaged) > 0 && tables.damaged[0].IsOtherHistory:
		h.Advice = "a table is of another history of the topic, as after a restore or a copy of the store; if no other store publishes to it, `" + tables.damaged[0].repairCommand(m.Name, synced) + "` gives it the rows of this one"
	case len(tables.damaged) > 0:
		h.Advice = "no message is lost; run `" + tables.damaged[0].repairCommand(m.Name, synced) + "`, or wait for the next maintenance of sync"
	case len(m.Doubts) > 0:
		h.Advice = "the topic may differ from its source; run `compact repair TOPIC`, or accept the doubts with `compact acknowledge TOPIC`"
	case len(tables.unchecked) > 0:
		h.Advice = "a table could not be checked; `compact verify TOPIC --quick` says why"
	case !isKnown:
		h.Advice = "`compact verify TOPIC --quick` looks for missing objects, which takes a while for this topic"
	}
	h.Advice = synced.Complete(h.Advice, m.Name)
	return h, nil
}

// withSources returns the health of a topic that has these sources.
func (h Health) withSources(sources []lag.Source) Health {
	isStale := func(s lag.Source) bool { return s.State == lag.Stale }
	switch {
	case h.State == Damaged, h.State == Quarantined:
	case slices.ContainsFunc(sources, lag.Source.IsFailing):
		h.State = Failing
	case h.State != Suspect && slices.ContainsFunc(sources, isStale):
		h.State = Stale
	}
	return h
}

// KnownHealth is the health as far as a version and the sources tell it. It takes no request, so it is never "damaged".
func KnownHealth(m *manifest.Manifest, sources ...lag.Source) string {
	return Health{State: stateOf(m, false)}.withSources(sources).State
}

func isNoIndex(d manifest.Damaged) bool { return !strings.HasPrefix(d.Object, "x/") }

func stateOf(m *manifest.Manifest, isDamaged bool) string {
	switch {
	case len(m.Quarantined) > 0:
		return Quarantined
	case isDamaged:
		return Damaged
	case len(m.Doubts) > 0:
		return Suspect
	case m.Horizon == m.Last:
		return OK
	case m.Horizon == m.MaxRead:
		return Waiting
	}
	return New
}
