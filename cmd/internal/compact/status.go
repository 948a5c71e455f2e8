package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/backfill"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/internal/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/internal/util/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// topicStatus is the answer of status. All but the health and the lag comes from the manifest.
type topicStatus struct {
	Topic string `json:"topic"`
	jobs.State
	Notes []string `json:"notes,omitempty"` // what the topic lacks of its source by design, or what has become of the source

	TextColumns []jobs.TextColumn `json:"text_columns,omitempty"`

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
	state, err := runner(s).StateOf(ctx, t, m, reports)
	if err != nil {
		return nil, err
	}
	open, err := m.OpenTransactions(ctx)
	if err != nil {
		return nil, fmt.Errorf("topic %q, version %d: %w", m.Name, m.Version, err)
	}
	st := &topicStatus{
		Topic:            m.Name,
		State:            state,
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
	if m.Postgres != nil {
		st.Notes = m.Postgres.Table.Notes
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
	var pending []lag.Pending
	if len(s.Args) == 0 {
		pending = reports.Pending(names, s.Now())
	}
	if err := printStatuses(s, all, pending); err != nil {
		return err
	}
	fileErr := checkDefaultFile(ctx, all)
	switch {
	case s.Flags.Bool("check"):
		failures.Add(cmp.Or(fileErr, lagErr, checkStatuses(all, pending, len(names))))
	case fileErr != nil:
		s.Log.Warn(fileErr.Error())
	}
	return failures.Err()
}

// checkDefaultFile returns an error if this program syncs one of some topics with the default file, and that has a mistake. A sync cannot
// record that in the store. The error does not quote the file, which can have secrets.
func checkDefaultFile(ctx context.Context, all []*topicStatus) error {
	isOfFile := func(st *topicStatus) bool {
		return st.Schedule.Program == commandline.ProgramFor(deltaTables.Kind) && commandline.IsDefaultFile(st.Schedule.File)
	}
	if slices.ContainsFunc(all, isOfFile) && pipeline.HasMistake(ctx, pipeline.DefaultFile, parseOptionsFor(deltaTables).Flags) {
		return errors.New("no sync can run, because " + pipeline.DefaultFile + " has a mistake; `compact sync --dry-run` shows it")
	}
	return nil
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
	st.TextColumns, err = jobs.TextColumnsOf(ctx, t, m, st.Commands())
	if err != nil && st.State.State != jobs.Damaged {
		s.Log.Warn("it is not known whether columns have become text", "err", err)
	}
	return st, nil
}

func printStatuses(s *program.Session, all []*topicStatus, pending []lag.Pending) error {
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
	err = cmp.Or(err, s.Out.Flush())
	for _, source := range pending {
		switch {
		case source.Cause == "":
			s.Log.Warn("a source has nothing to import yet", "source", source.From)
		default:
			s.Log.Warn("a source fails, and has no topic yet", "source", source.From, "reason", source.Cause, "remedy", "run `compact repair`")
		}
	}
	return err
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
func checkStatuses(all []*topicStatus, pending []lag.Pending, topics int) error {
	var faults []string
	for _, st := range all {
		if len(st.Problems) > 0 {
			faults = append(faults, st.Topic+" is "+st.Problems[0].Kind)
		} else if st.HistoryOf == "" && len(st.TextColumns) > 0 { // a history keeps the values that were corrected
			faults = append(faults, st.Topic+" has a value that does not fit its table")
		}
	}
	for _, source := range pending {
		if source.Cause != "" {
			faults = append(faults, source.From+" is "+jobs.Failing)
		}
	}
	const most = 10
	switch {
	case len(faults) > most:
		return fmt.Errorf("the check has failed: %s, and %d more", strings.Join(faults[:most], ", "), len(faults)-most)
	case len(faults) > 0:
		return fmt.Errorf("the check has failed: %s", strings.Join(faults, ", "))
	case topics == 0:
		return errors.New("the check has failed: the store has no topics")
	}
	return nil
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
The first three are healthy. For the others, run compact repair.`
