package compact

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/dustin/go-humanize/english"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// printScreen prints the status of a topic for a terminal: a few lines, its problems, and what to type next.
func printScreen(out *output.Writer, st *topicStatus, now time.Time) {
	line := func(name, format string, args ...any) {
		out.Paragraph(fmt.Sprintf("%-12s", name), fmt.Sprintf(format, args...))
	}
	line("topic", "%s", st.Topic)
	out.Highlight(fmt.Sprintf("%-12s", "health"), st.State.State, !health.IsHealthy(st.State.State))
	if st.IsSwitchedOff {
		line("history of", "%s; it gets no more rows", st.HistoryOf)
	} else if st.HistoryOf != "" {
		line("history of", "%s", st.HistoryOf)
	}
	if st.Rows != nil {
		line("rows", "%s", humanize.Comma(*st.Rows))
	}
	line("messages", "%s", humanize.Comma(st.messages))
	if !st.Settings.FoldsAs(manifest.Settings{}) { // they outlive their lines in the sync file
		line("settings", "%s", health.FoldOf(st.Settings))
	}
	for _, table := range st.Tables {
		if table.Updated.IsZero() {
			line("table", "%s", table.Address)
		} else {
			line("table", "%s, updated %s", table.Address, output.Ago(table.Updated, now))
		}
	}
	if len(st.Tables) == 0 {
		line("table", "none")
	}
	if !st.Synced.IsZero() {
		line("last sync", "%s", output.Ago(st.Synced, now))
	}
	for _, source := range st.Sources {
		line("source", "%s", source.From)
		line("lag", "%s", lagText(source, now))
		if source.Retained > 0 {
			line("WAL", "Postgres retains %s", size(source.Retained))
		}
	}
	if st.Backfill != nil {
		line("backfill", "%s", backfillText(st.Backfill, now))
		if st.Backfill.EndsEarly != "" {
			line("ends early", "%s", st.Backfill.EndsEarly)
		}
	}
	for _, note := range st.Notes {
		line("note", "%s", note)
	}
	if failed := st.LastError(); failed != nil {
		when := output.Ago(failed.Ended(), now)
		if !slices.ContainsFunc(st.Sources, lag.Source.IsFailing) {
			when += ", since resolved"
		}
		line("last error", "%s: %s", when, failed.Cause)
	} else if !st.Synced.IsZero() {
		line("last error", "none")
	}
	problems, shown := st.Problems, st.Problems
	if st.HistoryOf != "" {
		for _, c := range st.TextColumns { // they need nobody
			shown = append(slices.Clip(shown), c.Problem(st.Commands, st.Topic))
		}
	}
	for _, p := range shown {
		fmt.Fprintln(out)
		p.Command = ""
		printProblem(out, "", p)
	}
	fmt.Fprintln(out)
	switch {
	case len(problems) > 0:
		out.Command("Next: ", problems[0].Command)
	case st.Backfill != nil && len(st.Backfill.TasksLeft) > 0:
		out.Command("Unless it is running: ", st.Backfill.Commands.Command("task", "", string(st.Backfill.ID), strconv.Itoa(st.Backfill.TasksLeft[0])))
	case st.Backfill != nil:
		out.Command("Next: ", st.Backfill.Commands.Command("commit", "", string(st.Backfill.ID)))
	case len(st.Tables) > 0:
		out.Command("To query it: ", st.Commands.Command("status", st.Topic, "--query", "duckdb")+" | python3")
	default:
		out.Command("To read it: ", strings.Trim(st.Commands.Fill("`reader read TOPIC`", st.Topic), "`"))
	}
}

// printProblem prints a problem in sentences. subject can be empty.
func printProblem(out *output.Writer, subject string, p health.Problem) {
	if subject != "" {
		subject += ": "
	}
	out.Highlight("", subject+p.Title+".", true)
	out.Paragraph("  ", p.Text)
	if p.Remedy != "" {
		out.Paragraph("  ", strings.ToUpper(p.Remedy[:1])+p.Remedy[1:]+".")
	}
	if p.Command != "" {
		out.Command("  Next: ", p.Command)
	}
}

// lagText says how far a topic is behind a source.
func lagText(s lag.Source, now time.Time) string {
	age := strings.TrimSpace(humanize.RelTime(s.Since, now, "", ""))
	switch {
	case s.IsExcluded:
		return "excluded"
	case s.IsGone:
		return "source gone"
	case s.Since.IsZero():
		return "none"
	case s.IsRemoved:
		return "not read"
	case s.State == lag.Stale:
		return "up to " + age
	case s.Seconds == 0:
		age = "a moment"
	}
	switch {
	case s.Files > 0:
		return age + ", " + countOf(int(s.Files), "file")
	case s.Records.V > 0:
		return age + ", " + countOf(int(s.Records.V), "record")
	}
	return age
}

func countOf(n int, noun string) string {
	return humanize.Comma(int64(n)) + " " + english.PluralWord(n, noun, "")
}

// printScreens prints the status of several topics for a terminal: a row for each, and the worst problem of the first ones that have any.
func printScreens(out *output.Writer, all []*topicStatus, now time.Time) error {
	const maxExplained = 5
	table := output.NewTable(out, "topic", "rows", "table updated", "last sync", "lag", "health")
	table.MayHide("table updated", "last sync")
	var troubled []*topicStatus
	for _, st := range all {
		var updated time.Time
		if st.Table != nil {
			updated = st.Table.Published
		}
		var worst lag.Source
		for _, source := range st.Sources {
			if source.Seconds >= worst.Seconds {
				worst = source
			}
		}
		behind, _, _ := strings.Cut(lagText(worst, now), ",")
		synced := output.Ago(st.Synced, now)
		if st.Synced.IsZero() && len(st.Sources) == 0 {
			synced, behind = "no sync", ""
		}
		if err := table.Row(st.Topic, rowsCell(st.Rows), output.Ago(updated, now), synced, behind, healthCell(worstOf(st.State))); err != nil {
			return err
		}
		isOfMain := func(main *topicStatus) bool { return main.Topic == st.HistoryOf }
		if len(health.Own(st.Problems)) > 0 || (len(st.Problems) > 0 && !slices.ContainsFunc(all, isOfMain)) {
			troubled = append(troubled, st)
		}
	}
	if err := table.Close(); err != nil {
		return err
	}
	groups := byProblem(troubled)
	more := len(troubled)
	for _, group := range groups[:min(len(groups), maxExplained)] {
		subject := group[0].Topic
		if len(group) > 1 {
			subject += fmt.Sprintf(" and %d more", len(group)-1)
		}
		fmt.Fprintln(out)
		printProblem(out, subject, group[0].Problems[0])
		more -= len(group)
	}
	if more > 0 {
		fmt.Fprintln(out)
		out.Paragraph("", fmt.Sprintf("There are problems in %d more. `compact status TOPIC` shows those of one.", more))
	}
	return nil
}

// byProblem groups the topics whose worst problems are the same, as when their server is down.
func byProblem(troubled []*topicStatus) (groups [][]*topicStatus) {
	at := make(map[health.Problem]int)
	for _, st := range troubled {
		worst := st.Problems[0]
		worst.Topic = ""
		if worst.Cause == health.NoCycle { // one schedule runs them all
			worst = health.Problem{Kind: worst.Kind, Command: worst.Command}
		}
		if _, isKnown := at[worst]; !isKnown {
			at[worst] = len(groups)
			groups = append(groups, nil)
		}
		groups[at[worst]] = append(groups[at[worst]], st)
	}
	return groups
}

// worstOf returns the word for a list of topics: the health, unless a healthy topic has a problem.
func worstOf(st health.State) string {
	if len(st.Problems) > 0 {
		return st.Problems[0].Kind
	}
	return st.State
}

func rowsCell(rows *int64) string {
	if rows == nil {
		return ""
	}
	return humanize.Comma(*rows)
}

// backfillText says what an unfinished backfill waits for.
func backfillText(p *backfill.Progress, now time.Time) string {
	const mostTasks = 8
	text := fmt.Sprintf("plan %s, last progress %s; ", p.ID, output.Ago(p.UpdatedAt, now))
	if len(p.TasksLeft) == 0 {
		return text + "only its commit is left"
	}
	text += fmt.Sprintf("%d of %d %s tasks are done", p.TasksDone, p.Tasks, p.Round)
	if len(p.TasksLeft) > mostTasks {
		return text
	}
	return text + "; left: " + strings.Trim(fmt.Sprint(p.TasksLeft), "[]")
}
