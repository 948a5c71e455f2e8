// Package repair is "compact repair". It chooses among the jobs that make a topic healthy again:
//
//	cycle        a failure may have ended, and a cycle shows the error of one that has not
//	compare      the cycle has stopped before a comparison that undoes a restore or a manual import
//	index        key indexes are missing or may be damaged
//	rebuild      the table of doubts names it: the fold or the order has changed
//	resync       the table of doubts names it, or the error of the cycle is a commandline.ErrResync
//	types        a column has become text, and no row needs that any more
//	table        a table is damaged, or an audit has found it wrong
//	acknowledge  no job ends a problem, and a person accepts it
//
// Each job runs at most once, in this order, and the state of the topic is read again before the next one is chosen. All of them can be
// killed and repeated, so a repair can be, too. What is left at the end needs a person.
package repair

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize/english"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/health"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/jobreport"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Job repairs the topics of one store.
type Job struct {
	File   *pipeline.File // nil: there is no sync file, so no source is read
	Env    pipeline.Env   // its Store, Jobs, Topics, DryRun and Missing count also without a file
	Memory int64          // limit in bytes, or 0

	// Verifies reads all data of the topics and their tables. Otherwise a repair finds only objects that are missing or have another size.
	Verifies bool

	// Announce is called before each step. Confirm is called before one that deletes rows, and its error prevents that.
	Announce func(topic string, step Step)
	Confirm  func(question string) error

	// Choose is called with the refusal of a resync about rows that the source lacks. It returns what becomes of them, or "".
	Choose func(refusal *resync.Undecided) resync.Missing

	// Accept is called with each problem that is left, and that an acknowledgement would end. It reports whether to make that.
	Accept func(health.Problem) bool

	mayUndo map[string]bool // by topic; see errUndoes
}

// Step is a job that a repair has run, or that a dry run would.
type Step struct {
	Action string         `json:"action"` // compare, index, rebuild, resync, types, table or acknowledge; in a dry run also set
	Text   string         `json:"text"`   // what it does and why, for people
	Resync *resync.Result `json:"resync,omitempty"`
}

// Result is the repair of a topic, or of a source that has none.
type Result struct {
	Topic  string `json:"topic,omitempty"`
	Source string `json:"source,omitempty"` // empty unless the sync file has the topic
	Steps  []Step `json:"steps"`
	Health string `json:"health,omitempty"` // at the end; empty if the topic does not exist

	// WasStale says that no cycle had run for too long. The repair has run one, but the schedule needs a person.
	WasStale bool `json:"was_stale,omitempty"`

	// WasFailing says that the last cycle before the repair had failed.
	WasFailing bool `json:"was_failing,omitempty"`

	// WasSuspect says that the topic had doubts before the repair. Its first cycle ends some kinds.
	WasSuspect bool `json:"was_suspect,omitempty"`

	// Repaired counts the lost or damaged objects that the first cycle or a check has replaced.
	Repaired int `json:"repaired_objects,omitempty"`

	// Problems are what is left for a person, apart from Err. After a dry run they lack those that its steps may end.
	Problems []health.Problem `json:"problems,omitempty"`
	Err      error            `json:"-"`

	// Notes are the text columns of a history. It keeps corrected values, so they are no failure of the repair, nor of a check.
	Notes []health.Problem `json:"notes,omitempty"`
}

// Run repairs some topics, and passes each result to done. Without a name, it takes the topics of the store and the sources of the
// file. The error is about the store as a whole.
func (j *Job) Run(ctx context.Context, only string, done func(Result)) error {
	before, err := lag.Read(ctx, j.Env.Store)
	if err != nil {
		return err
	}
	names := []string{only}
	if only == "" {
		listing, err := manifest.List(ctx, j.Env.Store)
		if err != nil {
			return err
		}
		names = listing.Names()
	}
	if err := j.checkProgram(before, names); err != nil {
		return err
	}
	wasSuspect := j.suspectAmong(ctx, names)
	j.mayUndo = make(map[string]bool)
	results, err := j.cycle(ctx, func(env *pipeline.Env) { env.Only = only })
	if err != nil {
		return err
	}
	if only == "" {
		if err := j.forgetPending(ctx, names, results); err != nil {
			return err
		}
	}
	for _, name := range names {
		if !slices.ContainsFunc(results, func(r pipeline.Result) bool { return r.Topic == name }) {
			results = append(results, pipeline.Result{Topic: name})
		}
	}
	for _, synced := range results {
		r := &run{Job: j, synced: synced, result: Result{Topic: synced.Topic, Source: synced.Source, Repaired: synced.Repaired, Steps: []Step{}}}
		r.result.WasSuspect = wasSuspect[synced.Topic]
		err := r.repair(ctx, before)
		r.result.Err = cmp.Or(err, r.synced.Err)
		if only == "" && errors.As(r.result.Err, new(*resync.Undecided)) {
			r.result.Err = fmt.Errorf("%w. That option needs a topic, so also put `%s` after `repair`", r.result.Err, shell.Quote(synced.Topic))
		}
		done(r.result)
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	if only != "" {
		return nil
	}
	return j.addOthers(ctx, results, done)
}

// forgetPending ends the alarms about sources without a topic, if a cycle of the whole file has had no error.
func (j *Job) forgetPending(ctx context.Context, topics []string, cycle []pipeline.Result) error {
	hasFailed := func(r pipeline.Result) bool { return r.Err != nil }
	if j.File == nil || j.Env.DryRun || slices.ContainsFunc(cycle, hasFailed) {
		return nil
	}
	file, err := filepath.Abs(j.File.Name)
	if err != nil {
		return err
	}
	return lag.ForgetPending(ctx, j.Env.Store, file, topics)
}

// suspectAmong returns which of some topics have doubts. It leaves errors to the repairs of the topics.
func (j *Job) suspectAmong(ctx context.Context, topics []string) map[string]bool {
	isSuspect := make(map[string]bool)
	for _, name := range topics {
		t, err := manifest.Open(ctx, j.Env.Store, name, j.Env.Topics)
		if err != nil {
			continue
		}
		m, err := t.Latest(ctx)
		isSuspect[name] = err == nil && m.IsSuspect()
	}
	return isSuspect
}

// errUndoes stops the import of a topic that could undo what a person has changed. The question comes after that cycle, which
// holds a snapshot and locks in the database.
var errUndoes = errors.New("the import could undo a restore or a manual import")

// checkUndo is pipeline.Env.ConfirmUndo.
func (j *Job) checkUndo(topic string) error {
	if j.mayUndo[topic] {
		return nil
	}
	return errUndoes
}

// ErrOtherProgram says that a sync file belongs to the program for another kind of table.
var ErrOtherProgram = errors.New("another program syncs this file")

// checkProgram keeps a repair from giving the topics of a file a second table in another format.
func (j *Job) checkProgram(reports lag.Reports, topics []string) error {
	if j.File == nil {
		return nil
	}
	programs := reports.ProgramsOf(topics)
	if len(programs) == 0 || slices.Contains(programs, j.commands().Program) {
		return nil
	}
	return fmt.Errorf("%w; run `%s`", ErrOtherProgram, commandline.Sync{Program: programs[0], File: j.File.Name}.Repair(""))
}

func (j *Job) commands() commandline.Sync {
	s := j.Env.Jobs.Caller
	s.Program = commandline.ProgramFor(j.Env.Jobs.Tables.Kind)
	if j.File != nil {
		s.File, s.FileHasStore = j.File.Name, true
	}
	return s
}

// cycle runs one cycle of the file. It has no results if there is no file, or that does not have the topic.
func (j *Job) cycle(ctx context.Context, choose func(*pipeline.Env)) ([]pipeline.Result, error) {
	if j.File == nil {
		return nil, nil
	}
	env := j.Env
	env.IsByHand, env.ConfirmUndo = true, j.checkUndo
	choose(&env)
	if env.Resync == "" {
		env.Missing = ""
	}
	report, err := j.File.Sync(ctx, env)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return nil, nil
	}
	return report.Results, err
}

// run is the repair of one topic.
type run struct {
	*Job
	synced pipeline.Result // of its last cycle; it has no Source if the file lacks the topic
	result Result

	topic *manifest.Topic
	m     *manifest.Manifest
	state health.State

	hadOtherInputs bool // see source.HadOtherInputs

	planned         []jobreport.Job // by a dry run
	needsResync     bool            // because a rebuild is impossible
	needsPublish    bool
	hasResyncFailed bool // its error says more than that of another cycle would
	isReadAnew      bool // a resync with other options has changed rows
	isDeclined      bool // a question was not answered with yes
	keepsEdits      bool // that was the question of confirmUndo

	overwritten source.Overwritten // the reason for the resync, or zero
}

func (r *run) repair(ctx context.Context, before lag.Reports) (err error) {
	if r.synced.Topic == "" {
		return nil
	}
	r.topic, err = manifest.Open(ctx, r.Env.Store, r.synced.Topic, r.Env.Topics)
	if errors.Is(err, manifest.ErrTopicNotFound) && r.synced.Source != "" {
		return nil // its source has nothing yet, or fails
	}
	if err != nil {
		return err
	}
	if err := r.confirmUndo(ctx); err != nil {
		return err
	}
	if err := r.look(ctx); err != nil {
		return err
	}
	isStale := func(s lag.Source) bool { return s.State == lag.Stale && !s.IsRemoved }
	sources := before.StatusOf(r.m, r.topic.Now()).Sources
	r.result.WasStale = r.hasSource() && slices.ContainsFunc(sources, isStale)
	r.result.WasFailing = r.synced.Source != "" && slices.ContainsFunc(sources, lag.Source.IsFailing)
	if r.Env.DryRun && len(r.synced.Set) > 0 {
		r.begin("set", "change the settings to %s, after which the topic may need a rebuild", strings.Join(r.synced.Set, " "))
	}
	for _, remedy := range []func(context.Context) error{r.index, r.rebuild, r.resync, r.types, r.tables, r.finish, r.acknowledge} {
		steps := len(r.result.Steps)
		err = remedy(ctx)
		if !r.Env.DryRun && len(r.result.Steps) > steps {
			err = cmp.Or(err, r.look(ctx))
		}
		if err != nil {
			break
		}
	}
	r.result.Health = r.state.State
	r.result.Problems = append(r.problemsLeft(), r.result.Problems...)
	return err
}

// hasSource reports whether the sync file has a source for the topic. A history has none.
func (r *run) hasSource() bool { return r.synced.Source != "" && r.synced.HistoryOf == "" }

// look reads the state of the topic.
func (r *run) look(ctx context.Context) error {
	m, err := r.topic.Latest(ctx)
	if err != nil {
		return err
	}
	if r.hadOtherInputs, err = source.HadOtherInputs(ctx, m); err != nil {
		return err
	}
	reports, err := lag.Read(ctx, r.Env.Store)
	if err != nil {
		return err
	}
	state, err := r.Env.Jobs.StateOf(ctx, r.topic, m, reports)
	if err == nil {
		r.m, r.state = m, state
	}
	return err
}

// begin announces a step, and reports whether to do it.
func (r *run) begin(action, format string, args ...any) bool {
	step := Step{Action: action, Text: fmt.Sprintf(format, args...)}
	r.result.Steps = append(r.result.Steps, step)
	r.Announce(r.synced.Topic, step)
	return !r.Env.DryRun
}

func (r *run) confirm(question string) error {
	err := r.Confirm(question)
	r.isDeclined = err != nil
	return err
}

// doubtsFor names the doubts that a job may end.
func (r *run) doubtsFor(job jobreport.Job) string {
	var kinds []string
	for _, d := range r.m.Doubts {
		if r.m.RepairFor(d.Kind) == job {
			kinds = append(kinds, string(d.Kind))
		}
	}
	return strings.Join(kinds, ", ")
}

func (r *run) index(ctx context.Context) error {
	mayBeCorrupt := r.Verifies || len(r.m.Quarantined) > 0 || errors.Is(r.synced.Err, segments.ErrCorrupt)
	if !mayBeCorrupt && !r.state.LacksOnlyIndexes() {
		return nil
	}
	what := "the segments, and make missing or damaged key indexes again"
	if r.Verifies {
		what = "the segments and tables, and make damaged key indexes and table files again"
	}
	if !r.begin("index", "check %s", what) {
		return nil
	}
	r.needsPublish = r.Verifies
	verified, err := r.Env.Jobs.Verify(ctx, r.topic, jobs.VerifyOptions{Repair: true, SkipTables: true})
	r.result.Repaired += len(verified.Repaired)
	if errors.Is(err, erase.ErrHeld) {
		return nil // only a run of erase can finish that
	}
	return err
}

func (r *run) rebuild(ctx context.Context) error {
	doubts := r.doubtsFor(jobreport.Rebuild)
	if doubts == "" || pipeline.HasLostFold(r.synced) {
		return nil
	}
	r.planned = append(r.planned, jobreport.Rebuild)
	if !r.begin("rebuild", "compact the log again with the topic's settings %s (%s)", health.FoldOf(r.m.Settings), doubts) {
		return nil
	}
	if r.m.Unfolded && r.m.Settings.Fold != manifest.FoldAll {
		if err := r.confirm("The rebuild of " + r.m.Name + " deletes all rows of each key but one from the table."); err != nil {
			return err
		}
	}
	_, err := r.Env.Jobs.Rebuild(ctx, r.topic, compactor.Policy{Memory: r.Memory})
	r.needsResync = errors.Is(err, compactor.ErrCannotRebuild) && r.hasSource()
	r.needsPublish = r.needsPublish || err == nil
	if r.needsResync {
		return nil
	}
	return err
}

func (r *run) resync(ctx context.Context) error {
	reason := r.doubtsFor(jobreport.Resync)
	switch {
	case r.synced.HistoryOf != "": // --missing is for its main topic, whose resync fills it
		return nil
	case !r.hasSource() && r.Env.Missing != "":
		return source.Usagef("--missing needs the source of %s, so name its sync file with --sync", r.m.Name)
	case !r.hasSource():
		return nil
	case r.keepsEdits: // a resync would undo the same rows
		r.planned = append(r.planned, jobreport.Resync)
		return nil
	case errors.Is(r.synced.Err, commandline.ErrResync), errors.Is(r.synced.Err, source.ErrReplaced), r.synced.Err != nil && r.Env.Missing != "":
		reason = cmp.Or(r.synced.Cause, "the import has stopped")
	case r.Env.Missing != "":
		reason = cmp.Or(reason, "as --missing asks")
	case r.needsResync:
		reason = "a rebuild lacks messages"
	case reason == "", r.synced.Cause != "": // a source that fails for another reason cannot be read again
		return nil
	}
	if errors.As(r.synced.Err, new(source.ChangedOptions)) {
		reason += "; if that change is a mistake, undo it and repair again"
	}
	r.planned = append(r.planned, jobreport.Resync)
	r.overwritten, _ = errors.AsType[source.Overwritten](r.synced.Err)
	hasOtherOptions := errors.Is(r.synced.Err, commandline.ErrResync) && r.overwritten.File == ""
	step := len(r.result.Steps)
	r.begin("resync", "read the source again, and apply the differences (%s)", reason)
	if errors.Is(r.synced.Err, source.ErrReplaced) && !r.Env.DryRun {
		question := fmt.Sprintf("Another source has filled %s since %s did. The resync returns to %[2]s, and any sync of the other source then fails.", r.m.Name, r.synced.Source)
		if err := r.confirm(question); err != nil {
			return err
		}
	}
	err := r.sync(ctx, func(env *pipeline.Env) { env.Resync, env.Confirm = r.m.Name, r.confirmResync(0) })
	refusal, isUndecided := errors.AsType[*resync.Undecided](r.synced.Err)
	if err == nil && isUndecided && refusal.Value == "" && !r.Env.DryRun {
		if missing, counted := r.Choose(refusal), r.synced.Resync; missing != "" {
			var allowed int64 // the question was only about these rows
			if missing == resync.Delete {
				allowed = counted.Absent
			}
			err = r.sync(ctx, func(env *pipeline.Env) {
				env.Resync, env.Missing, env.Confirm = r.m.Name, missing, r.confirmResync(allowed)
			})
		}
	}
	if errors.Is(r.synced.Err, resync.ErrRefused) {
		r.synced.Resync = nil // it has only counted
	}
	r.result.Steps[step].Resync = r.synced.Resync
	r.hasResyncFailed = r.synced.Err != nil
	r.isReadAnew = hasOtherOptions && !r.Env.DryRun && r.synced.Resync != nil && r.synced.Resync.Changed > 0
	return err
}

// confirmResync returns what asks before a resync deletes more rows than were allowed, undoes what a person has changed, or may undo
// the changes that an overwritten file had.
func (r *run) confirmResync(allowed int64) func(resync.Result) error {
	hasAsked := false
	return func(counts resync.Result) error {
		question := fmt.Sprintf("The resync of %s deletes %s, changes %d and adds %d.", r.m.Name, english.Plural(int(counts.Deleted), "row", ""), counts.Changed, counts.Added)
		switch undoes := r.undoes(counts); {
		case undoes != "" && !hasAsked && counts.Deleted+counts.Changed+counts.Added > 0:
			question += " " + undoes
		case counts.Deleted <= allowed:
			return nil
		}
		allowed, hasAsked = counts.Deleted, true
		return r.confirm(question)
	}
}

// undoes says what a resync may undo apart from the rows that it deletes, or returns "".
func (r *run) undoes(counts resync.Result) string {
	var sentences []string
	if file := cmp.Or(r.overwritten.File, counts.Overwritten); file != "" {
		sentences = append(sentences, "That includes any new files. It undoes what "+file+
			" had before it was overwritten, which is right if you have corrected it. If it has new changes, rename it instead.")
	}
	switch {
	case r.mayUndo[r.m.Name]: // confirmUndo has asked
	case r.m.HasDoubt(manifest.DoubtRestored):
		sentences = append(sentences, "That undoes a restore.")
	case source.IsEdited(r.m):
		sentences = append(sentences, "The topic has rows from a restore or from another import, and they return to those of the source.")
	case r.hadOtherInputs:
		sentences = append(sentences, "The topic has had rows from another import or source. Any that are left return to those of this source.")
	}
	return strings.Join(sentences, " ")
}

// sync runs a cycle for the topic alone, and keeps its result.
func (r *run) sync(ctx context.Context, choose func(*pipeline.Env)) error {
	results, err := r.cycle(ctx, choose)
	if i := slices.IndexFunc(results, func(other pipeline.Result) bool { return other.Topic == r.synced.Topic }); i >= 0 {
		r.synced = results[i]
	}
	if err != nil {
		return err
	}
	return r.confirmUndo(ctx)
}

// confirmUndo asks if the last cycle has stopped with errUndoes. After a yes, it runs another one.
func (r *run) confirmUndo(ctx context.Context) error {
	name := r.synced.Topic
	if !errors.Is(r.synced.Err, errUndoes) || r.mayUndo[name] {
		return nil
	}
	r.begin("compare", "read the source again, which can undo a restore or a manual import")
	if err := r.confirm("The repair of " + name + " can return the rows from a restore or from another import to those of the source."); err != nil {
		r.synced.Err, r.keepsEdits = resync.Declined(err), true
		return nil
	}
	r.mayUndo[name] = true
	resynced := r.synced.Resync
	err := r.sync(ctx, func(env *pipeline.Env) { env.Only = name })
	r.synced.Resync = resynced
	return err
}

func (r *run) types(ctx context.Context) error {
	blocked, free, err := jobs.CheckText(ctx, r.topic, r.m, r.commands(), r.isReadAnew)
	if err != nil {
		return err
	}
	for _, c := range blocked {
		p := c.Problem(r.commands(), r.m.Name)
		switch {
		case r.hasResyncFailed:
			p.Remedy = "resolve the error of the resync first, because the source may have the correction already"
		case r.Env.DryRun && r.hasSource():
			p.Text += " A dry run checks only the stored rows, so the repair may end this if you have corrected the source."
		}
		if r.m.IsHistory() {
			r.result.Notes = append(r.result.Notes, p)
		} else {
			r.result.Problems = append(r.result.Problems, p)
		}
	}
	if len(free) == 0 || !r.begin("types", "infer the type of %s again, and rewrite the table", strings.Join(free, ", ")) {
		return nil
	}
	r.needsPublish = true
	return jobs.ResetText(ctx, r.topic, free)
}

// isOwn reports whether this program writes a table.
func (r *run) isOwn(p manifest.Place) bool {
	return commandline.ProgramFor(p.Kind) == r.commands().Program
}

func (r *run) publish(ctx context.Context, p manifest.Place, isNew bool) error {
	o := jobs.PublishOptions{To: p.Address, Rebuild: isNew}
	o.Policy.Memory = r.Memory
	if r.Verifies {
		o.Check = publish.CheckPages
	}
	published, err := r.Env.Jobs.Publish(ctx, r.topic, o)
	r.result.Repaired += published.Repaired
	return err
}

func (r *run) tables(ctx context.Context) error {
	if len(r.state.Damaged)+len(r.m.Quarantined) > 0 && !r.Env.DryRun {
		return nil // the table may have the only copy of some rows
	}
	for _, table := range r.state.DamagedTables {
		if !r.isOwn(table.Place) || !r.begin("table", "write the table %s again from the topic", table.Table) {
			continue
		}
		if table.IsOtherHistory {
			if err := r.confirm(table.Table + " is of another history of the topic, and loses the rows that this store lacks."); err != nil {
				return err
			}
		}
		if err := r.publish(ctx, table.Place, true); err != nil {
			return err
		}
	}
	if doubts := r.doubtsFor(jobreport.Publish); doubts != "" {
		r.planned = append(r.planned, jobreport.Publish)
		r.needsPublish = r.begin("table", "write the tables again from the topic (%s)", doubts)
	}
	return nil
}

// finish brings the tables up to date after the other steps, and lets a cycle show whether they have ended its failure.
func (r *run) finish(ctx context.Context) error {
	if r.Env.DryRun || len(r.result.Steps) == 0 {
		return nil
	}
	for _, p := range r.state.Places {
		if r.needsPublish && r.isOwn(p) {
			if err := r.publish(ctx, p, false); err != nil {
				return err
			}
		}
	}
	if r.hasSource() && !r.hasResyncFailed && !r.keepsEdits {
		if err := r.sync(ctx, func(env *pipeline.Env) { env.Only = r.m.Name }); err != nil {
			return err
		}
	}
	return r.look(ctx)
}

// acknowledge offers the acknowledgements that are left.
func (r *run) acknowledge(ctx context.Context) error {
	if r.Accept == nil || r.Env.DryRun || r.synced.Err != nil {
		return nil
	}
	for _, p := range health.Own(r.state.Problems) {
		kind := cmp.Or(p.Doubt, manifest.DoubtKind(p.Kind))
		if (p.Action != health.Acknowledge && p.Doubt == "") || !r.Accept(p) {
			continue
		}
		r.begin("acknowledge", "acknowledge %s", kind)
		if _, err := r.Env.Jobs.Acknowledge(ctx, r.topic, []manifest.DoubtKind{kind}); err != nil {
			return err
		}
	}
	return nil
}

// addOthers passes a result to done for each problem that belongs to no topic, unless the error of one of a cycle's results stands for it.
func (j *Job) addOthers(ctx context.Context, cycle []pipeline.Result, done func(Result)) error {
	reports, err := lag.Read(ctx, j.Env.Store)
	if err != nil {
		return err
	}
	listing, err := manifest.List(ctx, j.Env.Store)
	if err != nil {
		return err
	}
	now := time.Now()
	if j.Env.Topics.Now != nil {
		now = j.Env.Topics.Now()
	}
	facts := health.SyncFacts{Reports: reports, Topics: listing.Names(), Location: j.Env.Jobs.Location(), Caller: j.commands(), Now: now}
	hasFailed := slices.ContainsFunc(cycle, func(r pipeline.Result) bool { return r.Err != nil })
	for _, p := range health.OfSyncs(facts) {
		if p.Cause != health.AbandonedHold {
			if j.File != nil && (hasFailed || j.Env.DryRun) {
				continue
			}
			p.Remedy = cmp.Or(p.Remedy, "this needs its sync file, so run `"+p.Command+"`")
		}
		done(Result{Source: p.Source, Steps: []Step{}, Problems: []health.Problem{p}})
	}
	return nil
}

// problemsLeft returns the problems of the state that neither Result.Err nor the steps of a dry run stand for.
func (r *run) problemsLeft() (left []health.Problem) {
	repairsDamage := r.Env.DryRun && slices.ContainsFunc(r.result.Steps, func(s Step) bool { return s.Action == "index" || s.Action == "table" })
	for _, p := range r.state.Problems {
		isAboutSource := p.Kind == health.Failing || p.Kind == health.Stale
		needsSource := p.Kind == health.Failing || r.m.RepairFor(p.Doubt) == jobreport.Resync
		switch {
		case p.Cause == health.Text: // see types
			continue
		case p.IsShared && (p.Cause == health.Doubted || p.Action == health.Acknowledge):
			continue
		case p.Action == health.Acknowledge:
		case isAboutSource && r.hasSource() && (r.synced.Err != nil || r.Env.DryRun):
			continue
		case isAboutSource && r.synced.HistoryOf != "": // its own error, or the result of its main topic, stands for it
			continue
		case isAboutSource && r.state.HistoryOf != "":
			p.Remedy = cmp.Or(p.Remedy, "run `"+p.Command+"`, because the cycles of the main topic fill its history")
		case pipeline.HasLostFold(r.synced) && r.m.RepairFor(p.Doubt) == jobreport.Rebuild: // the doubt about the setting says how to go on
			continue
		case r.isDeclined && slices.Contains(r.planned, r.m.RepairFor(p.Doubt)): // its error says how to go on
			continue
		case r.Env.DryRun && slices.Contains(r.planned, r.m.RepairFor(p.Doubt)), repairsDamage && p.Kind == health.Damaged && p.Remedy == "":
			continue
		case needsSource && !r.hasSource() && r.state.Schedule.File != "":
			p.Remedy = "this needs the sync file of the topic, so run `" + p.Command + "`"
		case needsSource && !r.hasSource():
			p.Remedy = "this needs the source of the topic. Name its sync file with --sync; without one, import the source into a new topic"
		case p.Doubt != "" && p.Action != health.Acknowledge:
			p.Remedy = health.WithAcknowledge(p.Remedy, p.Doubt, r.commands(), r.m.Name)
		}
		left = append(left, p)
	}
	for _, d := range r.synced.Doubts {
		if d.Kind == manifest.DoubtRemovedSetting && !r.m.HasDoubt(d.Kind) { // a dry run has not stored it
			left = append(left, health.Problem{Kind: health.Suspect, Cause: health.Doubted, Action: health.Sync, Title: "A setting has left the sync file", Text: d.Reason + ".", Remedy: d.Remedy, Command: r.commands().Cycle(), Doubt: d.Kind})
		}
	}
	return left
}
