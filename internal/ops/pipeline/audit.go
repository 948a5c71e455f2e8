package pipeline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/syncfile"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// Audited is the outcome of the audit of one table. It has a result unless Err is another error than audit.ErrDifferent.
type Audited struct {
	audit.Result
	Err error `json:"-"`
}

// Audit compares the table of a topic with its source, or those of all topics that the file has synced. A topic that the file does not
// name is compared with its log. The file may be empty. done gets each outcome; the error is about the store as a whole.
func (f *File) Audit(ctx context.Context, env Env, topic string, done func(Audited)) error {
	c, err := f.newCycle(ctx, ctx, env)
	defer c.close()
	if err != nil {
		return f.HideIn(err)
	}
	count := 0
	report := func(name string, result audit.Result, err error) {
		result.Topic = name
		if err != nil && name != "" && !errors.Is(err, manifest.ErrTopicNotFound) { // which names it
			err = c.commands().Complete(fmt.Errorf("topic %q: %w", name, err), name)
		}
		done(Audited{result, f.HideIn(option.Key.Respell(err))})
		count++
	}
	topics, errs := c.auditedTopics(ctx, topic)
	for _, err := range errs {
		report("", audit.Result{}, err)
	}
	for _, name := range topics {
		if topic == "" && !c.listing.Has(name) && c.isWaiting(ctx, name) {
			continue
		}
		result, err := c.audit(ctx, name, c.sourceOf(name))
		if topic == "" && errors.Is(err, audit.ErrNoTable) && len(f.sources) > 0 && c.owners[name] == nil && c.origins[name] == "" {
			c.log.Warn("the topic has neither a source nor a table, so it is not audited", "topic", name)
		} else if topic != "" || len(f.sources) > 0 || !errors.Is(err, audit.ErrNoTable) {
			report(name, result, err)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
	if count == 0 {
		return fmt.Errorf("%w: there is no table to audit", manifest.ErrTopicNotFound)
	}
	return nil
}

// auditedTopics returns the one topic, or all for which the file should have made a table, and why some sources cannot tell theirs.
func (c *cycle) auditedTopics(ctx context.Context, only string) (topics []string, errs []error) {
	defer c.shared.Close()
	errs = c.findOrigins(ctx, only)
	for _, s := range c.file.sources {
		if only != "" && c.sourceOf(only) != nil {
			break
		}
		if s.isSingle() {
			c.owners[s.topicFor(s.Name)] = s
		} else if err := c.find(ctx, s).err; err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", syncfile.Place(c.file.Name, s.line), err))
		}
	}
	if only != "" && c.sourceOf(only) != nil {
		errs = nil
	}
	if only != "" {
		return []string{only}, errs
	}
	topics = slices.Compact(slices.Sorted(slices.Values(slices.AppendSeq(c.listing.Names(), maps.Keys(c.owners)))))
	var others []string
	topics = slices.DeleteFunc(topics, func(name string) bool {
		s := c.sourceOf(name)
		if len(c.file.sources) > 0 && s == nil {
			others = append(others, name)
		}
		return len(c.file.sources) > 0 && (s == nil || !s.publishes)
	})
	if len(others) > 0 {
		c.log.Warn("the sync file lacks some topics of the store, so they are not audited; name one to compare its table with its log",
			"topics", strings.Join(others, ", "))
	}
	return topics, errs
}

// isWaiting reports whether a sync would make no topic either, as for a folder without files.
func (c *cycle) isWaiting(ctx context.Context, topic string) bool {
	env := c.Env
	env.Only, env.DryRun = topic, true
	report, err := c.file.Sync(ctx, env)
	return err == nil && slices.ContainsFunc(report.Results, func(r Result) bool { return r.Topic == topic && r.State == Waiting })
}

// sourceOf returns the source that has filled a topic, or nil. For a history it returns one that only has its table.
func (c *cycle) sourceOf(topic string) *spec {
	for _, s := range c.file.sources {
		if c.owners[topic] == s || c.wasOf(s, topic) || (s.isSingle() && s.topicFor(s.Name) == topic) {
			return s
		}
	}
	if origin := c.origins[topic]; origin != "" {
		if s := c.sourceOf(origin); s != nil {
			return s.ofHistory(topic)
		}
	}
	return nil
}

// findOrigins notes of which topic each history is. Names do not tell that: any topic can end with the suffix of a history.
func (c *cycle) findOrigins(ctx context.Context, only string) (errs []error) {
	c.origins = make(map[string]string)
	for _, name := range c.listing.Names() {
		origin, mayBeHistory := names.Origin(name)
		if !mayBeHistory || !c.listing.Has(origin) || (only != "" && only != name) {
			continue
		}
		m, err := source.NewJob(source.Options{}, source.Env{Store: c.Store, Topics: c.Topics}).LatestOf(ctx, name)
		if err != nil {
			errs = append(errs, fmt.Errorf("topic %q: %w", name, err))
		} else if m != nil && m.IsHistory() {
			c.origins[name] = origin
		}
	}
	return errs
}

// audit tries until no other writer has disturbed it. Each try is a cycle of its own, so a database holds a snapshot only for one table.
// s is the source of the topic, or nil.
func (c *cycle) audit(ctx context.Context, name string, s *spec) (result audit.Result, _ error) {
	topic, err := manifest.Open(ctx, c.Store, name, c.Topics)
	if errors.Is(err, manifest.ErrTopicNotFound) && s != nil {
		return result, fmt.Errorf("%w, because no sync has imported its source", audit.ErrNoTable)
	} else if err != nil {
		return result, err
	}
	policy := conflict.Policy{On: []error{manifest.ErrConflict, readerlib.ErrSnapshotExpired, manifest.ErrVersionNotFound}, MaxTries: 8}
	err = policy.Retry(ctx, topic, func() error {
		if err := audit.CheckNoBackfill(ctx, topic); err != nil { // before the log of a database is read
			return err
		}
		one := &cycle{Env: c.Env, file: c.file, log: c.log, closing: c.closing, total: c.total, listing: c.listing, marks: c.marks, owners: make(map[string]*spec)}
		one.Only, one.Shard, one.Every, one.isAudit = name, Shard{}, 0, true
		defer one.shared.Close()
		job, err := one.findAudited(ctx, topic, s)
		if err == nil {
			result, err = audit.Run(ctx, job)
			err = source.OfComparison(err) // it imports the changes of a database first
		}
		if err == nil && job.NoMatch == sourceIsGone && c.board().Last(name, s.from, c.Topics.Now()).CauseKind == lag.Gone {
			err = source.Missing(errors.New(lag.GoneCause.Text + ", so the table may be out of date; `compact status` says what to do"))
		}
		return err
	})
	result.Table = c.file.Hide(result.Table)
	return result, err
}

const sourceIsGone = "the source is gone"

// findAudited returns the job for a topic, with its source if that can be read again. s can be nil.
func (c *cycle) findAudited(ctx context.Context, topic *manifest.Topic, s *spec) (audit.Job, error) {
	t := c.newTask(cmp.Or(s, new(spec)), topic.Name(), nil, nil)
	t.store.bypass()
	job := audit.Job{Topic: topic, Jobs: c.Jobs, To: t.source.tableFor(topic.Name()), Memory: c.file.Limits.Memory}
	job.Env = t.inputsWithin(job.Memory, c.AuditProgress)
	if c.AuditProgress == nil {
		job.Env.Progress = func(string, int64) (func(int64), func()) { return func(int64) {}, func() {} }
	}
	switch {
	case s == nil:
		job.NoMatch = "no sync file names its source"
	case !slices.Contains(c.file.sources, s):
		job.NoMatch = "it is a history"
	case s.IsBroker && s.Group == "":
		job.NoMatch = "its source is a broker, which need not keep its records"
	}
	if job.NoMatch != "" {
		return job, nil
	}
	found := c.find(ctx, s)
	if len(found.tasks) == 0 {
		job.NoMatch = sourceIsGone
		return job, found.err
	}
	t = c.readGroup(ctx, s, found.tasks)[0]
	job.Match = t.match
	return job, t.sourceErr
}

// isAuditDue reports whether the upkeep audits the table after the turns of the cycle. One that has not come to its end is repeated sooner,
// but not in each cycle, since it reads the whole source.
func (t *task) isAuditDue() bool {
	every, now := t.file.Upkeep.Audit, t.Topics.Now()
	isComplete := !t.needs.any() && len(t.errs) == 0 && t.sourceErr == nil && t.seen != nil
	if every == forever || t.DryRun || t.Only != "" || !t.source.publishes || !isComplete {
		return false
	}
	if t.seen.UnfinishedBackfill() != "" {
		return false
	}
	last := t.Jobs.LastAudit(t.seen, t.source.tableFor(t.result.Topic), t.Catalog != "")
	if last.Began.After(last.Ended) {
		return instantOf(last.Began).isOlder(every/8, now)
	}
	return instantOf(last.Ended).isOlder(every, now)
}

// auditAsUpkeep leaves the audit to a later cycle if less than half of the time is left.
func (t *task) auditAsUpkeep(ctx context.Context) {
	if timeLeft(ctx) < t.total/2 || ctx.Err() != nil {
		return
	}
	defer t.clock()()
	t.awaitNotes()
	t.result.Steps = append(t.result.Steps, "audit")
	topic, err := manifest.Open(ctx, t.Store, t.result.Topic, t.Topics)
	if err == nil {
		err = t.Jobs.NoteAuditBegan(ctx, topic, t.source.tableFor(t.result.Topic))
	}
	if err == nil {
		var result audit.Result
		if result, err = t.audit(ctx, t.result.Topic, t.source); result.State != "" {
			t.result.Audit = &result
		}
		if result.HasFallenBack && err == nil {
			t.log.Warn("audits of this table compare it only with its log, and do not prove that it has all rows of its source",
				"topic", t.result.Topic, "reason", result.Reason)
		}
		m, _ := topic.Latest(t.closing) // after an error, the health is that of the last version that was read
		t.see(ctx, m)
	}
	switch {
	case err == nil, errors.Is(err, audit.ErrNoTable), errors.Is(err, audit.ErrBackfill):
	case t.result.Audit == nil && (isCut(ctx, err) || errors.Is(err, manifest.ErrConflict)):
		t.log.Warn("the audit was not completed in this cycle; if max-duration is too short for it, run compact audit", "topic", t.result.Topic)
	default:
		t.errs = append(t.errs, fmt.Errorf("the audit: %w", err))
	}
}
