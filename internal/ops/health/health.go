// Package health decides what is wrong with topics and their syncs.
//
//	stored facts, and the sync file --> OfTopic, OfSyncs --> a list of problems --> status, --check, the console, metrics,
//	                                                                                notify, heartbeat, repair
//
// Callers gather the facts, and show the list. No function here reads the store, and no output has rules of its own. Package lag stores
// what cycles have seen.
package health

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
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

func isNoIndex(d manifest.Damaged) bool { return !strings.HasPrefix(d.Object, "x/") }

// DamagedTable is a table that engines cannot read, or that has other rows than any version of its topic.
type DamagedTable struct {
	Table          string           `json:"table"` // its address
	Damaged        []publish.Damage `json:"damaged,omitempty"`
	IsOtherHistory bool             `json:"other_history,omitempty"` // see publish.ErrOtherHistory
	Command        string           `json:"command"`                 // that repairs it
	Place          manifest.Place   `json:"-"`

	IsMissing    bool `json:"-"` // as a whole
	IsOfOriginal bool `json:"-"` // it is intact and newer than the topic, and this store may be a backup of the one that writes it
}

// DeltaSchemas has the JSON schemas of Delta tables by the Address of their places.
type DeltaSchemas map[string]string

// Facts are what is known of a topic. Only Version is required.
type Facts struct {
	Version *manifest.Manifest // the latest
	Lag     lag.Status

	// Health has what a search for damage has found. Its State, Advice and Doubts do not count.
	Health

	IsSearchPartial bool // the topic has too many objects to look for missing ones
	HasUnchecked    bool // a table could not be checked

	TextColumns   []TextColumn
	Backfill      *Backfill // that is unfinished, or nil
	IsMainSuspect bool      // for a history: its main topic is

	// Caller says how the program has found the store. If it names no sync file, commands have that of the last cycle.
	Caller commandline.Sync
	Now    time.Time
}

// Backfill is how far a plan has come.
type Backfill struct {
	ID        manifest.JobID
	UpdatedAt time.Time
}

// State is all that is known of how well a topic follows its sources.
type State struct {
	Health
	lag.Status
	Problems []Problem `json:"problems,omitempty"` // the worst first

	Commands commandline.Sync `json:"-"` // for the topic
}

// CommandsOf says how the commands for the topics of a schedule are written.
func CommandsOf(s lag.Schedule, caller commandline.Sync) commandline.Sync {
	caller.Program = cmp.Or(s.Program, caller.Program)
	caller.File = cmp.Or(caller.File, s.File)
	return caller
}

// OfTopic returns the state that follows from some facts.
func OfTopic(f Facts) State {
	m := f.Version
	j := &judge{Facts: f, commands: CommandsOf(f.Lag.Schedule, f.Caller)}
	st := State{Health: f.Health, Status: f.Lag, Commands: j.commands}
	st.Doubts = DoubtsOf(m, j.commands)
	st.Problems = j.problems()

	switch {
	case len(st.Problems) > 0 && slices.Index(severity, st.Problems[0].Kind) <= slices.Index(severity, Stale):
		st.State = st.Problems[0].Kind
	case m.Horizon == m.Last:
		st.State = OK
	case m.Horizon == m.MaxRead:
		st.State = Waiting
	default:
		st.State = New
	}
	switch {
	case !IsHealthy(st.State):
		st.Advice = st.Problems[0].Advice()
	case f.HasUnchecked:
		st.Advice = j.fill("a table could not be checked; `compact verify TOPIC --quick` says why")
	case f.IsSearchPartial:
		st.Advice = j.fill("`compact verify TOPIC --quick` looks for missing objects, which takes a while for this topic")
	}
	return st
}
