package compact

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"
	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/cmd/internal/query"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// SyncCommand returns the command that keeps a topic and a table of a format for each source of a file.
func SyncCommand(format TableFormat) program.Command {
	return program.Command{
		Name:     "sync",
		Usage:    "load the sources in a sync file into topics and tables",
		Args:     "[FILE]",
		NoStore:  true,
		Explicit: []string{"resync", "missing", "sync"},
		Flags: slices.Concat([]cli.Flag{
			boolFlag("dry-run", "check the sync file and the connections, and show the plan without changing anything"),
			stringFlag("sync", "the same as FILE, in the spelling of repair and the other commands"),
			stringFlag("every", "keep running, and start a cycle at this interval, such as 1m"),
			stringFlag("shard", "sync only shard I/N of the topics, from 0/N"),
			stringFlag("resync", "read this topic's source again and apply the differences; other topics are skipped"),
			stringFlag("missing", "with --resync: keep or delete rows that are not in the source, even if the source is incomplete"),
		}, limitFlags(), FileFlags(format)),
		Detail: `FILE is a sync file, by default ./ledgerfold.yaml. compact init writes one, and docs/sync.md
explains it:

  store: s3://lake/ledgerfold
  defaults: {retention: 30d}
  sources:
    - from: kafka://broker:9092/shop.public.*
      value: debezium
    - {from: s3://exports/stock/, topic: stock, key: id, delete-when: Op=D}

The options of a source are the flags of compact ingest. ${VAR} inserts an environment variable,
whose value is hidden in errors and logs.

One cycle creates missing topics, ingests new records, compacts them and updates the tables. It also
runs trim, gc and verify when they are due. It never deletes a topic.

Run the command from a scheduler, or with --every. Cycles can overlap or be killed without losing or
duplicating messages. If one source fails, the others continue, and the exit code reports the
failure. A source that is gone is only a warning here, and compact status shows it.

If a topic fails or is suspect, run compact repair. One of its remedies is --resync TOPIC, which
makes the topic match its source again.`,
		Run: func(ctx context.Context, s *program.Session) error {
			shard, err := pipeline.ParseShard(s.Flags.String("shard"))
			if err != nil {
				return program.Usagef("--shard: %w", err)
			}
			env := pipeline.Env{Shard: shard, DryRun: s.Flags.Bool("dry-run"), Lifetime: ctx}
			if text := s.Flags.String("every"); text != "" {
				every, err := manifest.ParseDuration(text)
				if env.Every = time.Duration(every); err != nil || env.Every < 10*time.Millisecond || every == manifest.Forever {
					return program.Usagef("--every: %q is not a duration of at least 10ms (want 10s, 5m)", text)
				}
			}
			env.ChecksTables = s.Interactive && env.Every == 0 // a person may run it because something seems wrong
			env.Resync, env.Missing = s.Flags.String("resync"), resync.Missing(s.Flags.String("missing"))
			if err := env.CheckResync(); err != nil {
				return program.Usagef("%w", err)
			}
			y, err := syncerOfCommand(ctx, s, format)
			if err != nil {
				raiseAlarm(ctx, s, format, env, y, err)
				return err
			}
			if env.DryRun && format.Try != nil {
				if err := format.Try(ctx, s); err != nil {
					return err
				}
			}
			requests, stop := program.WithGrace(ctx)
			defer stop()
			if env.Every > 0 && !env.DryRun {
				return y.repeat(requests, env)
			}
			_, failures := y.cycle(requests, env, s.JSON())
			return cmp.Or(context.Cause(ctx), failures.Err())
		},
	}
}

// FileFlags are the flags of sync that its file can have beside pipeline.FileKeys.
func FileFlags(format TableFormat) []cli.Flag { return append(metricsFlags(), format.Flags...) }

func parseOptionsFor(format TableFormat) (o pipeline.ParseOptions) {
	for _, f := range FileFlags(format) {
		o.Flags = append(o.Flags, f.Names()[0])
	}
	return o
}

// syncer runs the cycles of a file, for the command, serve and lambda.
type syncer struct {
	s       *program.Session
	format  TableFormat
	options pipeline.ParseOptions
	file    *pipeline.File
	limits  pipeline.Limits
	store   objstore.Store
	metrics *metrics

	hasMistake bool // the last reload has failed
}

// syncerOfCommand returns the syncer for the file on the command line, or else for the default file.
func syncerOfCommand(ctx context.Context, s *program.Session, format TableFormat) (*syncer, error) {
	name := s.Flags.String("sync")
	if len(s.Args) > 0 && name != "" {
		return nil, program.Usagef("give the sync file either as an argument or with --sync")
	}
	if len(s.Args) > 0 {
		y, err := newSyncer(ctx, s, s.Args[0], format)
		return y, withSourceHint(err, s.Args[0])
	}
	if name != "" {
		return newSyncer(ctx, s, name, format)
	}
	if _, err := os.Stat(pipeline.DefaultFile); errors.Is(err, fs.ErrNotExist) {
		return nil, program.Usagef("there is no %s in this folder", pipeline.DefaultFile).
			WithHint("`compact init SOURCE` writes one, and `%s sync FILE` reads another sync file", s.Program)
	}
	return defaultSyncer(ctx, s, format)
}

// defaultSyncer returns the syncer for the default file.
func defaultSyncer(ctx context.Context, s *program.Session, format TableFormat) (*syncer, error) {
	y, err := newSyncer(ctx, s, pipeline.DefaultFile, format)
	if err != nil || s.IsTyped("store") {
		return y, err
	}
	return y, program.CheckStoreVariable(s.Flags.String("store"))
}

// raiseAlarm tells the alarms of a scheduled sync why it cannot begin. y is nil unless the file was read.
func raiseAlarm(ctx context.Context, s *program.Session, format TableFormat, env pipeline.Env, y *syncer, err error) {
	name := cmp.Or(cmp.Or(s.Args...), s.Flags.String("sync"), pipeline.DefaultFile)
	if info, statErr := os.Stat(name); s.Interactive || env.DryRun || statErr != nil || !info.Mode().IsRegular() {
		return
	}
	if y != nil && y.store == nil {
		env, _ = y.prepare(env)
		y.file.RaiseStoreAlarm(ctx, env, err)
		return
	}
	if !errors.Is(err, pipeline.ErrFile) {
		return
	}
	if address, err := syncfile.StoreOf(ctx, name); err == nil && address != "" {
		_ = s.Prefer(map[string]string{"store": address}) // the flag takes any text
	}
	if s.Flags.String("store") != "" {
		env.Store, _ = s.Store(ctx) // without it, only the notification is sent
	}
	env.Jobs, env.Topics.Now = format.runner(s), s.Now
	pipeline.RaiseFileAlarm(ctx, name, env)
}

// withSourceHint explains the error of a user who has named an address, a folder or a data file in place of a sync file.
func withSourceHint(err error, name string) error {
	const hint = "sync reads a YAML file that lists the sources; to write one, run `compact init SOURCE`"
	if err == nil {
		return nil
	}
	isAddress := strings.Contains(name, "://") || strings.Contains(name, "password=")
	if errors.Is(err, fs.ErrNotExist) && isAddress {
		// The address is not shown, because only its driver knows where it has a password.
		return program.Missing(errors.New("the argument is an address, not a local sync file; " + hint))
	}
	if info, statErr := os.Stat(name); statErr == nil && info.IsDir() {
		return program.Usagef("%s is a folder, not a sync file", name).WithHint(hint)
	}
	mayBeYAML := slices.Contains([]string{"", ".yaml", ".yml"}, strings.ToLower(filepath.Ext(name))) // a pipe has no extension
	if errors.Is(err, pipeline.ErrFile) && !mayBeYAML {
		return program.Usagef("%w", err).WithHint(hint)
	}
	return err
}

// newSyncer reads a file, and gives its values to the flags that were not typed.
func newSyncer(ctx context.Context, s *program.Session, name string, format TableFormat) (_ *syncer, err error) {
	y := &syncer{s: s, format: format, options: parseOptionsFor(format), metrics: newMetrics(s, "sync")}
	y.file, err = y.readFirst(ctx, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, program.Missing(err)
	} else if err != nil {
		return nil, err
	}
	s.Hide(y.file.Hide)
	values := maps.Clone(y.file.Flags)
	maps.DeleteFunc(values, func(name, _ string) bool { return s.Flags.Value(name) == nil }) // not all commands have them
	if err := s.Prefer(values); err != nil {
		return nil, err
	}
	return y, y.open(ctx)
}

// open takes the limits and the store from the flags.
func (y *syncer) open(ctx context.Context) error {
	memory, duration, err := limits(y.s)
	if err != nil {
		return err
	}
	y.limits = pipeline.Limits{Memory: memory, Duration: time.Duration(duration)}
	y.s.MaxMemory = memory
	y.store, err = y.s.Store(ctx)
	return err
}

// readFirst reads the file. It may be a pipe whose writer stalls, so the wait for it counts against --max-duration.
func (y *syncer) readFirst(ctx context.Context, name string) (*pipeline.File, error) {
	const leastWait = time.Second // a cycle with less time still reports each topic
	if d, err := duration(y.s, "max-duration"); err == nil && d != manifest.Forever {
		var cancel func()
		ctx, cancel = context.WithTimeout(ctx, max(time.Duration(d), leastWait))
		defer cancel()
	}
	return pipeline.Read(ctx, name, y.options)
}

// reload reads the file again. While it is wrong, the sources of the last good one go on.
func (y *syncer) reload(ctx context.Context) error {
	if info, err := os.Stat(y.file.Name); err == nil && !info.Mode().IsRegular() {
		return nil
	}
	file, err := pipeline.Read(ctx, y.file.Name, y.options)
	if err == nil && !maps.Equal(file.Flags, y.file.Flags) {
		err = program.Usagef("a new store, limit, catalog or address of metrics in %s needs a restart", file.Name)
	}
	y.hasMistake = err != nil
	if err != nil {
		return fmt.Errorf("the last good file is still used: %w", err)
	}
	file.Follow(y.file)
	y.file = file
	return nil
}

// repeat runs cycles until the lifetime ends. After one that has left a backlog, the next begins at once.
func (y *syncer) repeat(ctx context.Context, env pipeline.Env) error {
	for {
		next := time.Now().Add(env.Every)
		answers, failures := y.cycle(ctx, env, y.s.JSON())
		y.logFailures(failures.Unwrap()...)
		if slices.ContainsFunc(answers, func(a syncAnswer) bool { return a.State == pipeline.Behind && a.Messages > 0 }) {
			next = time.Now()
		}
		if err := cmp.Or(context.Cause(env.Lifetime), manifest.Sleep(env.Lifetime, time.Until(next))); err != nil {
			return err
		}
		y.logFailures(y.reload(ctx))
	}
}

func (y *syncer) logFailures(errs ...error) {
	for _, err := range errs {
		if err != nil {
			p := program.ProblemOf(err)
			y.s.Log.Error("failed", "exit_code", int(program.CodeOf(err)), "err", p.Error, "hint", y.file.Hide(p.Hint))
		}
	}
}

// syncAnswer is the result for a topic as it is printed.
type syncAnswer struct {
	pipeline.Result
	Code  program.Code `json:"exit_code,omitempty"`
	Error string       `json:"error,omitempty"`
}

func syncAnswerOf(r pipeline.Result) syncAnswer {
	a := syncAnswer{Result: r, Code: program.CodeOf(r.Err)}
	if r.Err != nil {
		a.State, a.Error = pipeline.Failed, program.Redact(r.Err)
	}
	return a
}

// cycle runs one cycle, prints its answers and publishes its metrics. With --every, idle topics are not printed.
func (y *syncer) cycle(ctx context.Context, env pipeline.Env, asJSON bool) (answers []syncAnswer, failures *program.Failures) {
	return y.run(ctx, env, asJSON, func(env pipeline.Env) (pipeline.Report, error) { return y.file.Sync(ctx, env) })
}

// prepare gives the file its limits. It returns env with all that the program provides, and a session whose log hides the secrets of the file.
func (y *syncer) prepare(env pipeline.Env) (pipeline.Env, *program.Session) {
	s := *y.s
	s.Log = y.file.Logger(s.Log)
	env.Store, env.Jobs, env.Topics, y.file.Limits = y.store, y.format.runner(&s), manifest.Env{Now: s.Now, MaxMemory: y.limits.Memory}, y.limits
	env.HasMistake, env.IsMeasured = y.hasMistake, y.metrics.isPublished()
	env.Progress, env.AuditProgress = progressOf(&s, "ingest"), progressOf(&s, "audit")
	if y.format.Catalog != nil {
		env.Catalog = y.format.Catalog(&s)
	}
	return env, &s
}

// run is cycle with another function in place of File.Sync.
func (y *syncer) run(ctx context.Context, env pipeline.Env, asJSON bool, sync func(pipeline.Env) (pipeline.Report, error)) (answers []syncAnswer, failures *program.Failures) {
	env, s := y.prepare(env)
	isShown := func(r *pipeline.Result) bool {
		return env.Every == 0 || env.DryRun || r.State != pipeline.UpToDate || r.Repair != "" || r.Audit != nil
	}
	env.Done = func(r *pipeline.Result) {
		if asJSON && isShown(r) {
			_ = s.Out.JSON(syncAnswerOf(*r)) // the program reports errors of the output at its end
			_ = s.Out.Flush()
		}
	}
	report, err := sync(env)
	if !env.DryRun {
		defer y.measure(ctx, env.Shard, report, err)
	}
	failures = new(program.Failures)
	for _, err := range append(report.Errors(), err) {
		failures.Add(err)
	}
	if err != nil {
		return []syncAnswer{syncAnswerOf(pipeline.Result{Err: err})}, failures
	}
	table := newSyncTable(s, env.DryRun)
	for _, r := range report.Results {
		if answers = append(answers, syncAnswerOf(r)); !asJSON && isShown(&r) {
			_ = table.Row(syncRow(r, env.DryRun)...)
		}
	}
	_ = table.Close()
	for _, r := range report.Results {
		if r.Repair != "" && !asJSON {
			fmt.Fprintf(s.Out, "repair of %s: %s\n", r.Topic, r.Repair)
		}
		if r.Resync != nil && !asJSON && !errors.Is(r.Err, resync.ErrRefused) { // its error has the counts that matter
			s.Out.Paragraph("resync: ", resyncCounts(r.Resync))
		}
		if r.Audit != nil && !asJSON {
			printAudit(s.Out, r.Audit)
		}
	}
	_ = s.Out.Flush()
	return answers, failures
}

// resyncCounts says what a resync has done. One that has only re-keyed the rows has compared none.
func resyncCounts(r *resync.Result) string {
	var parts []string
	if r.Rekeyed > 0 {
		parts = append(parts, english.Plural(int(r.Rekeyed), "row", "")+" re-keyed")
	}
	if r.Rekeyed == 0 || r.Added+r.Changed+r.Deleted+r.Unchanged+r.Kept > 0 {
		added := english.Plural(int(r.Added), "row", "")
		parts = append(parts, fmt.Sprintf("%s added, %d changed, %d deleted, %d unchanged, %d kept without a record", added, r.Changed, r.Deleted, r.Unchanged, r.Kept))
	}
	return strings.Join(parts, "; then ")
}

// measure publishes the metrics of a cycle. Failures that are of no topic, as its own, are those of the topic "*".
func (y *syncer) measure(ctx context.Context, shard pipeline.Shard, report pipeline.Report, err error) {
	for _, r := range report.Results {
		if r.Topic != "" {
			f := newFigures(ctx, r.Topic, r.Err, r.Actual, outcomes{"added": r.Messages, "rejected": r.Rejected})
			if r.Health != "" {
				f.doubts = segments.Some(len(r.Doubts))
			}
			if r.Err == nil || r.RetainedWAL > 0 {
				f.retainedWAL = segments.Some(r.RetainedWAL)
			}
			y.metrics.add(f)
		} else {
			err = errors.Join(err, r.Err)
		}
	}
	all := "*"
	if shard.Index > 0 { // a Pushgateway would keep only the last of them
		all += strconv.Itoa(shard.Index)
	}
	others := newFigures(ctx, all, err, jobs.Actual{}, nil)
	others.problems.Valid = len(report.Results) > 0
	for _, j := range report.Judged { // in one series, because that of a topic outlives its line in the sync file
		others.problems.V += len(health.Own(j.Problems))
	}
	y.metrics.add(others)
	for _, source := range report.Sources {
		if source.IsStuck {
			y.s.Log.Error("the source is stuck", "topic", source.Topic, "source", source.From, "lag_seconds", source.Seconds)
		}
	}
	y.metrics.addSources(report.Sources)
	y.metrics.publish(ctx)
}

func newSyncTable(s *program.Session, isPlan bool) *output.Table {
	if isPlan {
		table := output.NewTable(s.Out, "topic", "state", "source", "new", "steps", "settings", "health")
		table.MayHide("source", "new", "steps")
		return table
	}
	table := output.NewTable(s.Out, "topic", "state", "added", "rows", "requests", "table", "health")
	table.MayHide("requests", "table")
	return table
}

func syncRow(r pipeline.Result, isPlan bool) []any {
	var state, rows, news any = r.State, "", ""
	if r.Err != nil {
		state = output.Alarm(r.State)
	}
	if r.Rows != nil {
		rows = *r.Rows
	}
	if b := r.Backlog; b.Files > 0 {
		news = english.Plural(int(b.Files), "file", "") + ", " + size(b.Bytes)
	} else if b.Records > 0 {
		news = english.Plural(int(b.Records), "record", "")
	}
	if isPlan {
		return []any{r.Topic, state, output.Path(r.Source), news, strings.Join(r.Steps, " "), strings.Join(r.Set, " "), healthCell(r.Health)}
	}
	return []any{cmp.Or(r.Topic, r.Source), state, r.Messages, rows, r.Actual.Requests(), output.Path(query.Address(r.Table)), healthCell(r.Health)}
}
