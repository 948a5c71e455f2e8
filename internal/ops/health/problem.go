package health

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Problem is one reason why a person is needed.
type Problem struct {
	Kind  string `json:"kind"` // a state of health, behind, renamed, gone or text_column
	Cause Cause  `json:"cause"`
	Subject

	Title string `json:"title"`          // a sentence without a full stop
	Text  string `json:"text,omitempty"` // the details, in sentences. It can quote a key and a value

	// Summary is the gist of Text as a clause. It has no data of the topic, so it may leave the machine.
	Summary string `json:"-"`

	Remedy  string `json:"remedy,omitempty"` // what a person must do first, or instead of Command
	Action  Action `json:"action"`
	Command string `json:"command"` // that takes the action

	Doubt manifest.DoubtKind `json:"doubt,omitempty"` // that stores the problem

	// IsShared says that the topic is a history, and that its main topic has a problem which stands for this one.
	IsShared bool `json:"shared,omitempty"`
}

// Subject is what has a problem. One of a topic can also name the source.
type Subject struct {
	Topic  string `json:"topic,omitempty"`
	Source string `json:"source,omitempty"`
	Hold   string `json:"hold,omitempty"` // the name of a replication slot or a subscription
	File   string `json:"file,omitempty"` // a sync file
}

// Name returns the subject for people.
func (s Subject) Name() string { return cmp.Or(s.Topic, s.Hold, s.Source, s.File, "the store") }

// Cause says what has happened.
type Cause string

// The causes.
const (
	LostSegment     Cause = "lost_segment"
	LostIndex       Cause = "lost_index"
	DamagedFiles    Cause = "damaged_table"
	FailedCycle     Cause = "failed_cycle"
	Backlog         Cause = "backlog" // that stays
	CutFile         Cause = "cut_file"
	Doubted         Cause = "doubt"
	NoCycle         Cause = "no_cycle"
	RemovedTopic    Cause = "removed_topic"
	StoppedBackfill Cause = "stopped_backfill"
	LostTable       Cause = "lost_table"
	LostColumn      Cause = "lost_column"
	Text            Cause = "text_column"
	AbandonedHold   Cause = "abandoned_hold"
	WrongFile       Cause = "wrong_file"
	FailedStore     Cause = "failed_store"
)

// Action is the command that ends a problem, once a person has done what its remedy asks for.
type Action string

// The actions.
const (
	Repair      Action = "repair"
	Sync        Action = "sync"
	Acknowledge Action = "acknowledge"
	Unsubscribe Action = "unsubscribe"
)

// The kinds of problems that are no states of health, because the table is right as far as it goes.
const (
	Behind         = lag.Behind
	Renamed        = "renamed" // the table has another name in its database
	Gone           = "gone"    // the table or a column
	TextColumnKind = "text_column"
)

// severity has the kinds of problems, the worst first.
var severity = []string{Quarantined, Damaged, Failing, Suspect, Stale, Behind, Renamed, Gone, TextColumnKind}

func sortBySeverity(all []Problem) {
	slices.SortStableFunc(all, func(a, b Problem) int {
		return cmp.Compare(slices.Index(severity, a.Kind), slices.Index(severity, b.Kind))
	})
}

// Details returns the text and the remedy as sentences.
func (p Problem) Details() string {
	if p.Remedy == "" {
		return p.Text
	}
	return p.Text + " " + strings.ToUpper(p.Remedy[:1]) + p.Remedy[1:] + "."
}

// Advice returns Details with the command.
func (p Problem) Advice() string {
	if p.Remedy == "" {
		return p.Text + " Run `" + p.Command + "`"
	}
	return p.Details() + " Next: `" + p.Command + "`"
}

// Own returns the problems that no other topic stands for.
func Own(all []Problem) []Problem {
	return slices.DeleteFunc(slices.Clone(all), func(p Problem) bool { return p.IsShared })
}

// Verdict returns an error that names the subjects of some problems, each with its first one, or nil if there are none.
func Verdict(all []Problem) error {
	const most = 10
	var faults []string
	isNamed := make(map[string]bool)
	for _, p := range all {
		if !isNamed[p.key()] {
			faults = append(faults, p.Name()+" "+p.predicate())
		}
		isNamed[p.key()] = true
	}
	switch {
	case len(faults) > most:
		return fmt.Errorf("the check has failed: %s, and %d more", strings.Join(faults[:most], ", "), len(faults)-most)
	case len(faults) > 0:
		return fmt.Errorf("the check has failed: %s", strings.Join(faults, ", "))
	}
	return nil
}

// predicate says in a few words what the matter with the subject is.
func (p Problem) predicate() string {
	switch p.Cause {
	case Text:
		return "has a value that does not fit its table"
	case LostColumn:
		return "has lost a column"
	case AbandonedHold:
		return "is no longer read"
	case WrongFile:
		return "has a mistake"
	}
	return "is " + p.Kind
}
