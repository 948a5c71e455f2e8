package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// topicStatus is the answer of status. All but the health and the lag comes from the manifest.
type topicStatus struct {
	Topic string `json:"topic"`
	health.State
	Notes []string `json:"notes,omitempty"` // what the topic lacks of its source by design, or what has become of the source

	TextColumns []health.TextColumn `json:"text_columns,omitempty"`

	Audits []manifest.Audit `json:"audits,omitempty"` // of each table

	Backfill *backfill.Progress `json:"backfill,omitempty"` // that is unfinished

	Folder           manifest.TopicID       `json:"folder"` // of the topic's objects in the store
	Version          manifest.Version       `json:"version,string"`
	Time             string                 `json:"time"`
	Horizon          segments.Position      `json:"horizon"`
	LastPosition     segments.Position      `json:"last_position"`
	MaxReadPosition  segments.Position      `json:"max_read_position"`
	FirstRetained    segments.Position      `json:"first_retained"`
	OpenTransactions []segments.TxnID       `json:"open_transactions"`
	Originals        tierStatus             `json:"originals"`
	Compacted        tierStatus             `json:"compacted"`
	Base             *baseStatus            `json:"base,omitempty"`
	Quarantined      []manifest.Quarantined `json:"quarantined"` // these stop compaction
	Settings         manifest.Settings      `json:"settings"`

	Tables []query.Table `json:"tables,omitempty"`

	messages int64
}

// otherStatus is the answer of status for a problem that belongs to no topic. Its fields are those of a topic, so a script that looks at
// the health or the problems of each answer finds it.
type otherStatus struct {
	Topic    string           `json:"topic"` // always empty; scripts expect the field in each answer
	Health   string           `json:"health"`
	Advice   string           `json:"advice"`
	Problems []health.Problem `json:"problems"`
}

// tierStatus has the totals of the segments of a tier.
type tierStatus struct {
	Segments int64  `json:"segments"`
	Rows     int64  `json:"rows"`
	LiveRows *int64 `json:"live_rows,omitempty"` // of the compacted tier
	Bytes    int64  `json:"bytes"`
}

// baseStatus describes the base of replays, which a topic has after a trim. Its totals leave out the files that other tiers share.
type baseStatus struct {
	Since    string `json:"since"` // time travel reaches all times from this one on
	Segments int64  `json:"segments"`
	Bytes    int64  `json:"bytes"`
}

func baseOf(ctx context.Context, m *manifest.Manifest) (*baseStatus, error) {
	if m.Base() == nil {
		return nil, nil
	}
	st := &baseStatus{Since: m.Base().Time.UTC().Format(time.RFC3339Nano)}
	for s, err := range m.BaseOnly(ctx) {
		if errors.Is(err, manifest.ErrMissing) || errors.Is(err, segments.ErrCorrupt) {
			break // the health reports damage
		}
		if err != nil {
			return nil, fmt.Errorf("topic %q, version %d: %w", m.Name, m.Version, err)
		}
		st.Segments++
		st.Bytes += s.Info.Bytes
	}
	return st, nil
}

func statusOf(ctx context.Context, s *program.Session, t *manifest.Topic, m *manifest.Manifest, reports lag.Reports) (*topicStatus, error) {
	facts, err := runner(s).FactsOf(ctx, t, m, reports)
	if err != nil {
		return nil, err
	}
	open, err := m.OpenTransactions(ctx)
	if err != nil {
		return nil, fmt.Errorf("topic %q, version %d: %w", m.Name, m.Version, err)
	}
	st := &topicStatus{
		Topic:            m.Name,
		State:            health.OfTopic(facts),
		TextColumns:      facts.TextColumns,
		messages:         jobs.MessagesOf(m),
		Audits:           m.Audits,
		Folder:           m.Topic,
		Version:          m.Version,
		Time:             m.Time.UTC().Format(time.RFC3339Nano),
		Horizon:          m.Horizon,
		LastPosition:     m.Last,
		MaxReadPosition:  m.MaxRead,
		FirstRetained:    m.FirstRetained,
		OpenTransactions: open,
		Settings:         m.Settings,
		Quarantined:      append([]manifest.Quarantined{}, m.Quarantined...), // [], not null
	}
	if table := m.Database(); table != nil {
		st.Notes = table.Notes
	}
	st.Originals, st.Compacted = tierOf(m.OriginalTotals()), tierOf(m.CompactedTotals())
	st.Compacted.LiveRows = new(m.CompactedTotals().Live)
	st.Backfill, err = backfill.ProgressOf(ctx, t, m)
	if err != nil {
		return nil, err
	}
	st.Base, err = baseOf(ctx, m)
	return st, err
}

func tierOf(sum manifest.Totals) tierStatus {
	return tierStatus{Segments: sum.Items, Rows: sum.Counts.Rows(), Bytes: sum.Bytes}
}

func status() program.Command {
	return program.Command{
		Name:  "status",
		Usage: "show whether topics are healthy and fresh, and what to do if not",
		Args:  "[TOPIC...]",
		Flags: []cli.Flag{
			boolFlag("check", "exit with 1 unless every topic is healthy and fresh"),
			boolFlag("details", "on a terminal, also show positions, settings, recent cycles and a query"),
			stringFlag("query", "print only the code that queries the table: duckdb, polars or spark for Python, or sql for the DuckDB shell"),
			stringFlag("table", "with --query, if the topic has several tables: delta, iceberg, or the address of one"),
		},
		Detail: `Examples:
  compact status
  compact status --check
  compact status orders --query duckdb | python3

Without a topic, it shows all of them. ` + patternHelp + ` ` + wordsHelp + `

HEALTH is one of:
` + healthHelp,
		Run: runStatus,
	}
}

func runStatus(ctx context.Context, s *program.Session) error {
	store, err := s.Store(ctx)
	if err != nil {
		return err
	}
	names, err := namedOrAllTopics(ctx, s, store)
	if err != nil {
		return err
	}
	if s.Flags.IsSet("query") || s.Flags.IsSet("table") {
		if len(names) != 1 {
			return program.Usagef("--query needs one topic, and there are %d", len(names))
		}
		return printQuery(ctx, s, names[0])
	}
	reports, lagErr := lag.Read(ctx, store)
	if lagErr != nil { // alarms send people here for the health
		s.Log.Warn("the lag of the sources or the age of the table is not known", "err", lagErr)
	}
	all, failures := readStatuses(ctx, s, store, names, reports)
	syncs := health.SyncFacts{Wrong: withWrongFile(ctx, s, all), Location: runner(s).Location(), Caller: s.Commands(), Now: s.Now()}
	if len(s.Args) == 0 {
		syncs.Reports, syncs.Topics = reports, names
	}
	others := health.OfSyncs(syncs)
	if err := printStatuses(s, all, others); err != nil {
		return err
	}
	for _, source := range syncs.Reports.Pending(names, s.Now()) {
		if source.Cause == "" {
			s.Log.Warn("a source has nothing to import yet", "source", source.From)
		}
	}
	if s.Flags.Bool("check") {
		failures.Add(cmp.Or(lagErr, checkStatuses(all, others, len(names))))
	}
	return failures.Err()
}

// withWrongFile returns the schedule of one of some topics if its sync file is that of this command, and has a mistake. So the mistake
// shows before a cycle has met it.
func withWrongFile(ctx context.Context, s *program.Session, all []*topicStatus) []lag.Schedule {
	name := cmp.Or(s.Commands().File, pipeline.DefaultFile)
	own, err := os.Stat(name)
	if err != nil || !own.Mode().IsRegular() {
		return nil
	}
	at := slices.IndexFunc(all, func(st *topicStatus) bool {
		synced, err := os.Stat(st.Schedule.File)
		return err == nil && os.SameFile(own, synced) && st.Schedule.Program == commandline.ProgramFor(deltaTables.Kind)
	})
	if at < 0 || !pipeline.HasMistake(ctx, name, parseOptionsFor(deltaTables).Flags) {
		return nil
	}
	return []lag.Schedule{all[at].Schedule}
}

// namedOrAllTopics returns the topics that the arguments name or match, or without arguments all topics.
func namedOrAllTopics(ctx context.Context, s *program.Session, store objstore.Store) ([]string, error) {
	if len(s.Args) > 0 && !slices.ContainsFunc(s.Args, isPattern) {
		return jobs.Unique(s.Args), nil
	}
	names, err := program.TopicNames(ctx, s, store)
	if err != nil || len(s.Args) == 0 {
		return names, err
	}
	return matching(names, s.Args)
}

// readStatuses returns the status of each topic that can be read.
func readStatuses(ctx context.Context, s *program.Session, store objstore.Store, names []string, reports lag.Reports) (all []*topicStatus, failures *program.Failures) {
	type result struct {
		*topicStatus
		err error
	}
	reads := ahead.Reader[string, result]{MaxJobs: jobs.MaxTopics, Do: func(ctx context.Context, name string) result {
		st, err := readStatus(ctx, s, store, name, reports)
		return result{st, err}
	}}
	failures = new(program.Failures)
	for r := range reads.Run(ctx, slices.Values(names)) {
		switch {
		case r.err == nil:
			all = append(all, r.topicStatus)
		case len(s.Args) > 0 || !errors.Is(r.err, manifest.ErrTopicNotFound): // else it was deleted since the listing
			failures.Add(r.err)
		}
	}
	return all, failures
}

func readStatus(ctx context.Context, s *program.Session, store objstore.Store, name string, reports lag.Reports) (*topicStatus, error) {
	t, err := s.TopicIn(ctx, store, name)
	if err != nil {
		return nil, err
	}
	m, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	st, err := statusOf(ctx, s, t, m, reports)
	if err != nil {
		return nil, err
	}
	if err := st.FindTable(ctx, t); err != nil {
		s.Log.Warn("the lag of the sources or the age of the table is not known", "err", err)
	}
	st.Tables, err = query.FindWith(ctx, runner(s), t, st.Schemas)
	if err != nil {
		s.Log.Warn("the tables of the topic are not known", "err", err)
	}
	return st, nil
}

func printStatuses(s *program.Session, all []*topicStatus, others []health.Problem) error {
	isBrief := !s.JSON() && s.Out.IsTerminal() && !s.Flags.Bool("details")
	var err error
	switch {
	case isBrief && len(all) == 1:
		printScreen(s.Out, all[0], s.Now())
	case isBrief:
		err = printScreens(s.Out, all, s.Now())
	default:
		for i := 0; i < len(all) && err == nil; i++ {
			if i > 0 && !s.JSON() {
				fmt.Fprintln(s.Out)
			}
			err = printDetails(s, all[i])
		}
	}
	for _, p := range others {
		if s.JSON() {
			err = cmp.Or(err, s.Out.JSON(otherStatus{Health: p.Kind, Advice: p.Advice(), Problems: []health.Problem{p}}))
			continue
		}
		fmt.Fprintln(s.Out)
		printProblem(s.Out, p.Name(), p)
	}
	return cmp.Or(err, s.Out.Flush())
}

func printDetails(s *program.Session, st *topicStatus) error {
	if s.JSON() {
		return s.Out.JSON(st)
	}
	fields := *st
	fields.Tables = nil
	list := output.NewList(s.Out).At(s.Now())
	if (len(st.Tables) > 0 || st.Backfill != nil) && !st.Settings.Publish {
		list.Omit("publish") // it only says whether compact run publishes, too
	}
	if err := cmp.Or(list.AddFields(&fields), list.Close()); err != nil {
		return err
	}
	return printTables(s, st.Tables)
}

// checkStatuses is the verdict of --check.
func checkStatuses(all []*topicStatus, others []health.Problem, topics int) error {
	var problems []health.Problem
	for _, st := range all {
		problems = append(problems, st.Problems...)
	}
	if err := health.Verdict(append(problems, others...)); err != nil || topics > 0 {
		return err
	}
	return errors.New("the check has failed: the store has no topics")
}

const wordsHelp = `ROWS counts the rows of the table, and MESSAGES those of the log.`

const healthHelp = `  ok           all messages are compacted
  new          there are messages to compact
  waiting      an open transaction holds back compaction
  stale        the topic was not read for too long, or has left its sync file
  suspect      the topic may differ from its source
  failing      the last cycle failed, or imports make no progress
  quarantined  a damaged segment blocks compaction
  damaged      objects are missing, so some messages or a table cannot be read
  failed       the topic cannot be opened; standard error says why
  behind       the topic lacks too much of its source
  gone         a column or a table of the source has gone
  renamed      a table of the source has another name
The first three are healthy. For the others, run compact repair.`
