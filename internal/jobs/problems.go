package jobs

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Problem is one reason why a topic is not healthy or not fresh. The command line and the console show the same ones.
type Problem struct {
	Kind    string `json:"kind"`             // a state of health, behind, renamed or text_column
	Title   string `json:"title"`            // a sentence without a full stop
	Text    string `json:"text,omitempty"`   // the details, in sentences
	Remedy  string `json:"remedy,omitempty"` // what a person must do first, or instead of Command
	Command string `json:"command"`          // to type next

	Doubt manifest.DoubtKind `json:"doubt,omitempty"` // if the kind is suspect
}

// WithAcknowledge returns the remedy for a doubt that no repair ends by itself. The last way out is always to accept it. TOPIC stands for
// the topic.
func (p Problem) WithAcknowledge() string {
	accept := "if you have checked the rows and accept them, run `compact acknowledge TOPIC " + string(p.Doubt) + "`"
	switch {
	case p.Remedy == "":
		return accept
	case strings.Contains(p.Remedy, "compact acknowledge"):
		return p.Remedy
	}
	return p.Remedy + "; or, " + accept
}

// State is all that is known of how well a topic follows its sources.
type State struct {
	Health
	lag.Status
	Problems []Problem `json:"problems,omitempty"` // the worst first
}

// StateOf returns the state of m, the latest version of t. It reads no messages.
func (j *Runner) StateOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lag.Reports) (State, error) {
	st := State{Status: lagOf(ctx, t, m, reports)}
	h, err := j.healthOf(ctx, t, m, &st)
	if err != nil {
		return st, err
	}
	st.Health = h.withSources(st.Sources)
	st.Problems = problemsOf(&st, m, t.Now())
	if st.State != h.State {
		worst := st.Problems[0]
		st.Advice = fmt.Sprintf("%s Run `%s`", worst.Text, worst.Command)
	}
	return st, nil
}

// lagOf is Reports.StatusOf, except that a history which has outlived its main topic follows no other topic with that name.
func lagOf(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, reports lag.Reports) lag.Status {
	st := reports.StatusOf(m, t.Now())
	if st.HistoryOf == "" {
		return st
	}
	main, err := t.Sibling(ctx, st.HistoryOf)
	if errors.Is(err, manifest.ErrTopicNotFound) || err == nil && main.ID() != m.Origin.Topic {
		return lag.Status{HistoryOf: st.HistoryOf, IsSwitchedOff: true}
	}
	return st // also after another error, which must not hide an alarm
}

// Commands says how the commands for the topic are written.
func (st *State) Commands() commandline.Sync {
	return commandline.Sync{Program: st.Schedule.Program, File: st.Schedule.File}
}

// Renamed is the kind of problem of a topic that has stopped because its table has another name now.
const Renamed = "renamed"

// severity has the kinds of problems, the worst first.
var severity = []string{Quarantined, Damaged, Failing, Suspect, Stale, lag.Behind, Renamed}

func problemsOf(st *State, m *manifest.Manifest, now time.Time) (all []Problem) {
	repair := st.Commands().Repair(m.Name)
	for _, q := range m.Quarantined {
		text := fmt.Sprintf("It has the messages through %s: %s.", q.Range.Through, q.Cause)
		all = append(all, Problem{Kind: Quarantined, Title: "A segment is missing or damaged, and compaction stops", Text: text, Remedy: restoreAdvice(m), Command: repair})
	}
	if len(st.Damaged) > 0 {
		p := Problem{Kind: Damaged, Title: "Objects are missing, so some messages cannot be read", Remedy: restoreAdvice(m), Command: repair}
		p.Text = countObjects(len(st.Damaged), st.Damaged[0].Object)
		if st.LacksOnlyIndexes() {
			p.Title, p.Remedy = "Key indexes are missing, but no message is lost", ""
		}
		all = append(all, p)
	}
	for _, table := range st.DamagedTables {
		p := Problem{Kind: Damaged, Title: "A table is damaged, but no message is lost", Command: table.repairCommand(m.Name, st.Commands())}
		switch {
		case table.isMissing:
			p.Text = "The folder " + table.Table + " is missing or empty."
		case table.IsOtherHistory:
			p.Title = "A table is of another history of the topic"
			p.Text = table.Table + " may have rows that this store lacks, as after a restore or a copy of the store."
			p.Remedy = "make sure that no other store publishes to it"
		default:
			p.Text = fmt.Sprintf("Missing or damaged files of %s: %d.", table.Table, len(table.Damaged))
		}
		all = append(all, p)
	}
	for _, s := range st.Sources {
		all = append(all, sourceProblems(s, st, cmp.Or(st.HistoryOf, m.Name), now)...)
		all = append(all, renameProblems(s, st, m)...)
	}
	for _, d := range st.Doubts {
		p := Problem{Kind: Suspect, Title: "The topic may differ from its source", Command: repair, Doubt: d.Kind}
		p.Text = fmt.Sprintf("First seen %s: %s (%s).", ago(d.Since, now), d.Reason, d.Kind)
		if d.Remedy != "run `"+repair+"`" {
			p.Remedy = d.Remedy
		}
		if p.Remedy != "" {
			p.Remedy = st.Commands().Complete(p.WithAcknowledge(), m.Name)
		}
		if d.Kind == manifest.DoubtLogGap || d.Kind == manifest.DoubtChanges { // nothing else ends them
			p.Command = "compact acknowledge " + shell.Quote(m.Name) + " " + string(d.Kind)
		}
		all = append(all, p)
	}
	slices.SortStableFunc(all, func(a, b Problem) int {
		return cmp.Compare(slices.Index(severity, a.Kind), slices.Index(severity, b.Kind))
	})
	return all
}

// sourceProblems returns those of a source. topic is the one that reads it, which for a history is its main topic.
func sourceProblems(s lag.Source, st *State, topic string, now time.Time) (all []Problem) {
	repair := st.Commands().Repair(topic)
	switch {
	case s.Cause != "":
		text := fmt.Sprintf("The cause: %s (source %s). The first failure was %s.", s.Cause, s.From, ago(s.Failing, now))
		p := Problem{Kind: Failing, Title: "The sync fails", Text: text, Command: repair}
		switch s.Cause {
		case lag.GoneCause:
			p.Title = "The source is gone"
			p.Remedy = "bring it back; the warning of a cycle says what is missing. If it is retired, add " + excludeAdvice(topic)
			p.Command = st.Commands().Cycle()
		case kafka.ErrUnreachable.Error(), failure.ErrUnreachable.Error():
			p.Remedy = "make sure that the server is running, and that this machine reaches it"
			p.Command = st.Commands().Cycle()
		case kafka.ErrNoTopic.Error():
			p.Remedy = "create it again, or remove its source from the sync file if it is retired. The topic and its table stay"
		}
		if strings.HasPrefix(s.Cause, source.ErrRebound.Error()) {
			p.Remedy = "if that edit of the sync file is a mistake, undo it first. A repair makes the topic follow the file as it is"
		}
		all = append(all, p)
	case s.State == lag.Stuck:
		text := fmt.Sprintf("The source %s last made progress %s.", s.From, ago(s.Progress, now))
		all = append(all, Problem{Kind: Failing, Title: "A source is stuck", Text: text, Remedy: backlogRemedy(s), Command: repair})
	case s.State == lag.Behind && time.Duration(s.Seconds)*time.Second > st.FreshFor:
		text := fmt.Sprintf("The source %s has records from %s that are not imported yet.", s.From, ago(s.Since, now))
		all = append(all, Problem{Kind: lag.Behind, Title: "The topic is far behind its source", Text: text, Remedy: backlogRemedy(s), Command: st.Commands().Cycle()})
	}
	text := fmt.Sprintf("The source %s was last read %s.", s.From, ago(s.Checked, now))
	switch {
	case s.IsRemoved:
		all = append(all, Problem{Kind: Stale, Title: "The sync file no longer has this topic", Text: text, Remedy: RemovedRemedy(topic), Command: st.Commands().Cycle()})
	case s.State == lag.Stale:
		remedy := "check the schedule, and that its sync file has the topic. If the schedule is meant to be slower, put a line such as " +
			"`stale-after: 26h` at the top of that file. If the topic is retired, run `compact acknowledge " + shell.Quote(topic) + " stale`"
		all = append(all, Problem{Kind: Stale, Title: "No sync reads the topic", Text: text, Remedy: remedy, Command: st.Commands().Cycle()})
	}
	return all
}

// backlogRemedy says what may keep the backlog of a source from being imported.
func backlogRemedy(s lag.Source) string {
	const moreTime = "Otherwise, give the cycles more time with max-duration"
	if s.Files > 0 {
		return "if a cycle warns that a file or an export is not complete, deliver all of it again. " + moreTime
	}
	return "end any transaction that is open in the source, because it holds back all later records. " + moreTime
}

// RemovedRemedy says what to do about a topic that an edit has taken out of its sync file.
func RemovedRemedy(topic string) string {
	name := shell.Quote(topic)
	return "if that is a mistake, correct the sync file and sync again. Otherwise, keep the topic as it is with `compact acknowledge " + name +
		" stale`, or delete it with `compact delete " + name + "`"
}

// RenameOf returns the note about a table that readers still find under its old name, although it no longer changes, or "". A dropped
// one misleads nobody.
func RenameOf(s lag.Source, m *manifest.Manifest) string {
	if !s.IsGone {
		return ""
	}
	return noteOf(m, names.IsRenameNote)
}

// noteOf returns the first note of a kind about the Postgres table of a topic, or "".
func noteOf(m *manifest.Manifest, isOfKind func(string) bool) string {
	if m.Postgres == nil {
		return ""
	}
	at := slices.IndexFunc(m.Postgres.Table.Notes, isOfKind)
	if at < 0 {
		return ""
	}
	return m.Postgres.Table.Notes[at]
}

func renameProblems(s lag.Source, st *State, m *manifest.Manifest) []Problem {
	note := RenameOf(s, m)
	if note == "" {
		return nil
	}
	remedy := "move your queries to the topic with the new name, if there is one. Then add " + excludeAdvice(m.Name) + " to keep these rows, or delete " +
		"this topic. If that source names only this table, remove it from the file instead, sync, and run `compact acknowledge " + shell.Quote(m.Name) + " stale`"
	return []Problem{{Kind: Renamed, Title: "The table no longer changes", Text: "In Postgres, " + note + ".", Remedy: remedy, Command: st.Commands().Cycle()}}
}

func excludeAdvice(topic string) string {
	return "`exclude: [" + topic + "]` to its source in the sync file"
}

// repairCommand names the program that can write the table.
func (d DamagedTable) repairCommand(topic string, synced commandline.Sync) string {
	program := commandline.ProgramFor(d.Place.Kind)
	if cmp.Or(synced.Program, "compact") != program {
		synced = commandline.Sync{Program: program}
	}
	return synced.Repair(topic)
}

func countObjects(n int, first string) string {
	if n == 1 {
		return first + " is missing or damaged."
	}
	return fmt.Sprintf("%s and %d more are missing or damaged.", first, n-1)
}

func ago(t, now time.Time) string {
	if now.Sub(t) < time.Second {
		return "just now"
	}
	return humanize.RelTime(t, now, "ago", "from now")
}
