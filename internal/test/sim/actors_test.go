package sim

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
	"github.com/ledgerfold/ledgerfold/segments"
)

// rules are rules of the commit protocol that a test breaks on purpose, to see that
// the simulation finds it.
type rules struct {
	hideFloors bool // a commit does not see the floor
	age        bool // a collection deletes objects by their age
	blindPins  bool // a pin does not check that its version is still kept
	cleanUp    bool // a job deletes its objects after an unknown outcome
	lateNotice bool // a notice is put after the version that names it
}

// begin starts an actor with a job, and maybe others after it.
func (w *world) begin(job string) {
	w.start(job, func(a *actor) {
		for {
			a.do(job)
			if a.dead || a.w.calm || a.dice.IntN(10) >= a.w.profile.more {
				return
			}
			job = pick(a.dice, a.w.profile.jobs...)
			a.kind = job
			a.w.log("%s continues: %s", a.name, job)
		}
	})
}

// do does a job once.
func (a *actor) do(job string) {
	switch job {
	case "ingest":
		c := pick(a.dice, a.w.clients...)
		if c.kind == plain && c.runs > 0 {
			return
		}
		c.runs++
		n := 1 + a.dice.IntN(len(c.lines))
		if t := a.w.truth.named; t != nil && !a.dice.oneIn(4) {
			n = min(len(c.lines), c.acked[t.id]+1+a.dice.IntN(3)) // a little more than is in
		}
		a.ingest(c, n)
	case "import":
		a.importFile()
	case "deliver":
		a.w.deliver()
	case "cycle":
		a.cycle()
	case "backfill":
		a.backfill()
	case "run":
		a.compact()
	case "rebuild":
		a.rebuild()
	case "refold":
		a.refold()
	case "relayout":
		a.relayout()
	case "rewrite":
		a.rewrite()
	case "trim":
		a.trim()
	case "gc":
		if a.w.rules.age && a.dice.oneIn(2) {
			a.collectByAge()
			return
		}
		a.collect()
	case "read":
		a.read()
	case "history":
		a.history()
	case "export":
		a.w.publishExport(a.dice)
	case "snapshot":
		a.snapshot()
	case "tag":
		a.tag()
	case "set":
		a.set()
	case "verify":
		a.verify()
	case "erase":
		a.erase()
	case "delete":
		a.deleteTopic()
	case "create":
		a.create()
	default:
		panic(job)
	}
}

// store is the store of the actor, in some worlds with retries as in the commands.
func (a *actor) store() objstore.Store {
	if !a.w.profile.retries {
		return view{a}
	}
	return retry.New(view{a}, func(ctx context.Context, n int) error {
		if n == 3 {
			return errors.New("gave up")
		}
		if err := a.pass(&call{verb: pausing, key: "retry"}); err != nil {
			return err
		}
		return ctx.Err()
	})
}

func (a *actor) env() manifest.Env {
	id := func() string {
		if a.newID != nil {
			return a.newID()
		}
		return string(a.commit())
	}
	return manifest.Env{Now: a.clock, NewID: id, Pause: a.pause, Sleep: a.sleep, NodeBytes: 4 << 10}
}

// open opens the topic, unless the actor did so before, and reads its latest
// version, as most commands do.
func (a *actor) open() (*manifest.Topic, *manifest.Manifest, error) {
	if a.topic == nil {
		t, err := manifest.Open(a.ctx, a.store(), topicName, a.env())
		if err != nil {
			return nil, nil, err
		}
		a.topic = t
	}
	t := a.topic
	before := len(a.truth(t).chain)
	m, err := t.Latest(a.ctx)
	if errors.Is(err, manifest.ErrTopicNotFound) {
		a.topic = nil
	}
	if err == nil && a.sees(t, m) && int(m.Version) < before-1 {
		a.w.fail("%s reads version %d, and version %d was there when it began", a.name, m.Version, before-1)
	}
	return t, m, err
}

// sees checks that a version that was read is the one of its number, and not what a stalled writer has put
// at a freed key. It reports false if the topic is deleted, so that there is nothing more to compare.
func (a *actor) sees(t *manifest.Topic, m *manifest.Manifest) bool {
	truth := a.w.truth.topics[t.ID()]
	if int(m.Version) >= len(truth.chain) || truth.chain[m.Version].Commit != m.Commit {
		a.w.fail("%s reads commit %s as version %d, and it was never committed", a.name, m.Commit, m.Version)
		return false
	}
	return !truth.deleted()
}

func (a *actor) truth(t *manifest.Topic) *topic { return a.w.truth.topics[t.ID()] }

func (a *actor) commit() manifest.CommitID {
	return manifest.CommitID(a.w.newID("C", a.clock()))
}

// jobID makes a job's id by the actor's clock, but not below MinJob.
func (a *actor) jobID(m *manifest.Manifest) manifest.JobID {
	at := a.clock()
	if m != nil && m.MinJob != "" {
		ms, err := strconv.ParseInt(string(m.MinJob[1:14]), 10, 64)
		if err != nil {
			panic(err)
		}
		if least := time.UnixMilli(ms + 1); at.Before(least) {
			at = least
		}
	}
	return manifest.JobID(a.w.newID("J", at))
}

// done checks the result of a job. Nothing is damaged in a simulation, so its error must be one after which the job
// can be run again, or one of others.
func (a *actor) done(err error, others ...error) {
	if a.dead {
		return
	}
	if err == nil {
		a.w.count(a.kind + ": done")
		a.w.log("%s is done", a.name)
		return
	}
	a.w.log("%s: %v", a.name, err)
	for _, known := range others {
		if errors.Is(err, known) {
			a.w.count(a.kind + ": " + known.Error())
			return
		}
	}
	for _, bad := range []error{segments.ErrCorrupt, manifest.ErrInvariant, manifest.ErrMissing, ingest.ErrBadInput} {
		if errors.Is(err, bad) {
			a.w.fail("%s: %v", a.name, err)
			return
		}
	}
	for _, known := range []error{
		manifest.ErrUnknown, manifest.ErrConflict, manifest.ErrFenced, manifest.ErrBehind, manifest.ErrTopicNotFound,
		fault.ErrInjected, objstore.ErrDenied, context.Canceled,
	} {
		if errors.Is(err, known) {
			a.w.count(a.kind + ": " + known.Error())
			return
		}
	}
	a.w.fail("%s ends with an error that it cannot have: %v", a.name, err)
}

// over reports whether err says that a commit is not in the chain and never
// will be.
func over(err error) bool {
	return !errors.Is(err, manifest.ErrUnknown) &&
		(errors.Is(err, manifest.ErrConflict) || errors.Is(err, manifest.ErrFenced) || errors.Is(err, manifest.ErrTopicNotFound))
}

// faulty reports whether err comes from an injected fault.
func faulty(err error) bool {
	return errors.Is(err, fault.ErrInjected) || errors.Is(err, objstore.ErrDenied) || errors.Is(err, context.Canceled)
}

// ingest adds the first n lines of a client.
func (a *actor) ingest(c *client, n int) {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	e := &ingestObserver{actor: a, topic: a.truth(t)}
	job := a.jobID(m)
	a.newID = func() string { // the first is that of the job
		a.newID = func() string { return string(e.commit()) }
		return string(job)
	}
	settings := ingest.Settings{Source: c.source(), Writer: "sim", Observer: e}
	if c.file != nil {
		settings.Format = a.w.profile.files.format(c.file.format)
	}
	result, err := ingest.Run(a.ctx, t, strings.NewReader(c.input(n)), settings)
	a.newID = nil
	if e.batches > 0 {
		a.countBatches(c.file.format, e, result, err)
	}
	if a.dead {
		return
	}
	switch {
	case err == nil:
		c.acknowledged(a.w, e.topic, n)
	case over(err) && e.last != "":
		e.topic.refused(a.w, a.name, e.last)
	}
	a.cleanUp(t, job, err)
	a.done(err)
}

// ingestObserver records the commits of an ingest.
type ingestObserver struct {
	actor *actor
	topic *topic
	first manifest.CommitID // of the tries to commit a segment
	last  manifest.CommitID // whose outcome is not known yet

	batches     int // of columns
	isOvertaken bool
}

func (e *ingestObserver) commit() manifest.CommitID {
	e.first = e.actor.commit()
	e.last = e.first
	return e.last
}

// Progressed implements ingest.Observer; so do the others.
func (e *ingestObserver) Progressed(ingest.Progress) {
	if testtopic.IsAfterBatch() {
		e.batches++
	}
}

func (e *ingestObserver) Skipped(ingest.Skipped) {}

func (e *ingestObserver) SegmentCommitted(ingest.SegmentCommitted) {
	if !e.actor.dead {
		e.topic.committed(e.actor.w, e.actor.name, e.last)
		e.last = ""
	}
}

func (e *ingestObserver) Overtaken(o ingest.Overtaken) {
	if !e.actor.dead {
		e.actor.w.count("ingest: overtaken")
		e.isOvertaken = true
		e.topic.refused(e.actor.w, e.actor.name, e.last)
		e.last = e.first.Again(o.Try + 1)
	}
}

// job is what a compaction or a trim is given.
func (a *actor) job(m *manifest.Manifest) compactor.Job {
	return compactor.Job{ID: a.jobID(m), MaxTries: 1 + a.dice.IntN(3), Policy: compactor.Policy{
		Parallel: 1 + a.dice.IntN(3), TaskBytes: int64(pick(a.dice, 0, 1, 2000)),
	}}
}

// compact runs a compaction.
func (a *actor) compact() {
	notices, err := manifest.ListNotices(a.ctx, a.store())
	if err == nil && a.dice.oneIn(4) {
		err = notices.Forget(a.ctx, a.store(), nil)
	}
	if err != nil {
		a.done(err)
		return
	}
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	job, truth := a.job(m), a.truth(t)
	o := &runObserver{actor: a, topic: truth}
	job.Observe = o.observe
	result, err := compactor.Run(a.ctx, t, job)
	if a.dead {
		return
	}
	if err == nil {
		err = t.Settle(a.ctx, notices, result.Manifest)
	}
	if over(err) && o.last != "" {
		truth.refused(a.w, a.name, o.last)
	}
	a.cleanUp(t, job.ID, err)
	a.done(err)
}

// runObserver records the commits of a compaction.
type runObserver struct {
	actor *actor
	topic *topic
	last  manifest.CommitID // that a plan was made for, and whose outcome is not known
}

func (o *runObserver) observe(e compactor.Event) {
	a := o.actor
	switch {
	case e.Kind == compactor.Planned:
		o.last = e.Commit
	case e.Kind == compactor.SegmentMoved:
		a.w.count("run: moves an original")
	case a.dead:
	case e.Kind == compactor.Committed:
		o.topic.committed(a.w, a.name, e.Commit)
		o.last = ""
	case e.Kind == compactor.Overtaken:
		a.w.count("run: overtaken")
		o.topic.refused(a.w, a.name, e.Commit)
		o.last = ""
	}
}

// trim runs a trim.
func (a *actor) trim() {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	job := a.job(m)
	job.Observe = (&runObserver{actor: a, topic: a.truth(t)}).observe
	_, err = compactor.Trim(a.ctx, t, job)
	if a.dead {
		return
	}
	a.done(err)
}

// collect runs a garbage collection. It shuts out random jobs, as one with a wrong
// clock may do.
func (a *actor) collect() {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	since := a.clock().Add(-a.w.profile.keepAge)
	keep := manifest.Keep{Since: since, Versions: 1 + a.dice.IntN(a.w.profile.keepVersions), AllJobs: a.dice.oneIn(4)}
	switch a.dice.IntN(4) {
	case 0: // no job is shut out
	case 1:
		keep.MinJob = manifest.JobID(fmt.Sprintf("J%013d", since.UnixMilli()))
	default:
		at := a.clock().Add(time.Duration(a.dice.IntN(400)-200) * a.w.profile.tick)
		keep.MinJob = manifest.JobID(fmt.Sprintf("J%013d", at.UnixMilli()))
	}
	if m.UnfinishedBackfill() != "" && a.dice.oneIn(2) { // as gc does, unlike an erasure
		keep.Since = a.clock()
		if keep, err = backfill.Spare(a.ctx, t, keep, time.Time{}); err != nil {
			a.done(err)
			return
		}
	}
	a.done(a.collectWith(t, m, keep))
}

func (a *actor) collectWith(t *manifest.Topic, m *manifest.Manifest, keep manifest.Keep) error {
	c, err := t.PlanCollection(a.ctx, keep)
	if err != nil {
		return err
	}
	change := manifest.Change{Commit: a.commit(), Job: a.jobID(m), Now: a.clock()}
	if err := c.Commit(a.ctx, change); err != nil {
		if over(err) && !a.dead {
			a.truth(t).refused(a.w, a.name, change.Commit)
		}
		return err
	}
	return c.Delete(a.ctx, func(g manifest.Garbage) { a.w.count("collected: " + string(g.Reason)) })
}

// set changes a setting that changes no view.
func (a *actor) set() {
	a.change(func(s *manifest.Settings) { s.MaxDeadShare = float64(a.dice.IntN(100)) / 100 })
}

// change commits changed settings.
func (a *actor) change(edit func(*manifest.Settings)) {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	now := m.Settings
	edit(&now)
	change := manifest.Change{Commit: a.commit(), Job: a.jobID(m), Now: a.clock(), Edit: manifest.Set{Was: m.Settings, Now: now}}
	_, err = t.Commit(a.ctx, change)
	if a.dead {
		return
	}
	switch {
	case err == nil:
		a.truth(t).committed(a.w, a.name, change.Commit)
	case over(err):
		a.truth(t).refused(a.w, a.name, change.Commit)
	}
	a.done(err)
}

// tag names a version.
func (a *actor) tag() {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	name := pick(a.dice, "a", "b")
	v := m.Version - min(m.Version, manifest.Version(a.dice.IntN(4)))
	move := !a.dice.oneIn(4)
	truth := a.truth(t)
	// Nothing is promised about a tag that another actor is changing, or has changed
	// with an unknown outcome.
	tags := a.w.tagsOf(truth)
	was, known := tags.begin(name)
	err = t.Tag(a.ctx, name, v, move)
	if a.dead {
		return
	}
	switch {
	case err == nil:
		tags.end(a.w, name, v, true)
	case !faulty(err) && (errors.Is(err, manifest.ErrTagExists) || errors.Is(err, manifest.ErrVersionNotFound)):
		tags.end(a.w, name, was, known)
	default:
		tags.doubt(name)
	}
	a.done(err, manifest.ErrTagExists, manifest.ErrVersionNotFound)
}

// verify checks the data of a version. There must be no findings, also if it is collected meanwhile.
func (a *actor) verify() {
	t, m, err := a.open()
	if err != nil {
		a.done(err)
		return
	}
	proof, err := compactor.Verify(a.ctx, t, m)
	if a.dead {
		return
	}
	if len(proof.Findings) > 0 {
		a.w.fail("%s: %v", a.name, proof.Findings)
	}
	a.done(err)
}

// erase removes the key of a random message.
func (a *actor) erase() {
	t, m, err := a.open()
	if err != nil || len(a.truth(t).rows) == 0 {
		a.done(err)
		return
	}
	key := pick(a.dice, a.truth(t).rows...).Key
	if key == nil {
		return
	}
	a.newID = func() string { return string(a.jobID(m)) }
	r, err := erase.Keys(a.ctx, t, [][]byte{key}, erase.Settings{Writer: "sim"})
	a.newID = nil
	if err == nil {
		a.w.count("erase: " + string(r.State))
	}
	a.done(err, erase.ErrTagged)
}

// topicSecret is the secret of the topic's digests.
var topicSecret = [segments.SecretBytes]byte{1}

// create makes the topic, if the name is free.
func (a *actor) create() {
	_, err := manifest.Create(a.ctx, a.store(), manifest.NewTopic{
		Name: topicName, Secret: topicSecret, Settings: a.w.profile.settings,
	}, a.env())
	a.done(err, manifest.ErrTopicExists, manifest.ErrVersionNotFound)
}

// deleteTopic ends the topic.
func (a *actor) deleteTopic() {
	t, m, err := a.open()
	if err != nil && (t == nil || !errors.Is(err, manifest.ErrTopicNotFound)) {
		a.done(err)
		return
	}
	change := manifest.Change{Commit: a.commit(), Job: a.jobID(m), Now: a.clock(), Edit: manifest.Delete{}}
	err = t.Delete(a.ctx, change)
	if a.dead {
		return
	}
	if err == nil && !a.truth(t).deleted() {
		a.w.fail("%s was told that the topic is deleted, and it is there", a.name)
	}
	a.done(err)
}

// tags is what is known of the tags of a topic.
type tags struct {
	topic *topic
	names map[string]*tagState
}

type tagState struct {
	busy    int
	doubted bool
	known   bool
	version manifest.Version
}

func (w *world) tagsOf(t *topic) *tags {
	if t.tags == nil {
		t.tags = &tags{t, map[string]*tagState{}}
	}
	return t.tags
}

// begin records that an actor begins to change a tag. It returns the tag's version,
// if that is known.
func (g *tags) begin(name string) (manifest.Version, bool) {
	s := g.names[name]
	if s == nil {
		s = &tagState{}
		g.names[name] = s
	}
	known := s.known && s.busy == 0 && !s.doubted
	if s.busy++; s.busy > 1 {
		s.doubted = true
	}
	delete(g.topic.held, "tag "+name)
	return s.version, known
}

// end records a change of a tag whose outcome is known.
func (g *tags) end(w *world, name string, v manifest.Version, known bool) {
	s := g.names[name]
	s.busy--
	s.version, s.known = v, known
	if known && !s.doubted {
		g.topic.hold(w, "tag "+name, "tag "+name, v)
	}
}

// doubt records a change of a tag whose outcome is unknown. A killed actor never
// calls end or doubt, so its tag stays busy.
func (g *tags) doubt(name string) {
	g.names[name].busy--
	g.names[name].doubted = true
}
