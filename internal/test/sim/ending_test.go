package sim

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// live runs a world: with faults, then calm, and at last healthy jobs.
func (w *world) live() {
	defer w.end()
	if w.calm = w.dice.oneIn(2); w.calm {
		w.start("create", (*actor).create)
		w.finish()
		w.calm = false
	}
	for w.step < w.profile.steps && w.broken == "" {
		if len(w.actors) < w.profile.crowd && w.dice.oneIn(3) {
			job := pick(w.dice, w.profile.jobs...)
			if w.truth.nameless() && w.dice.oneIn(2) {
				job = "create"
			}
			w.begin(job)
		}
		if len(w.late) > 0 && w.dice.oneIn(w.profile.landings) {
			w.land()
		}
		w.turn()
	}
	// Running actors end. Late requests may still take effect, and not after that.
	w.calm = true
	w.log("the world is calm")
	for w.turn() {
		if len(w.late) > 0 && w.dice.oneIn(w.profile.landings) {
			w.land()
		}
	}
	for len(w.late) > 0 && w.broken == "" {
		w.land()
	}
	if w.broken != "" {
		return
	}
	// Long after, when no clock is ahead any more, healthy jobs run.
	w.now = w.now.Add(100 * time.Hour)
	if err := w.settle(); err != nil {
		w.fail("in the end: %v", err)
	}
}

// settle runs every kind of job once more, one after the other, and checks the
// result.
func (w *world) settle() error {
	if w.truth.nameless() {
		w.start("create", (*actor).create)
		w.finish()
	}
	t := w.truth.named
	if t == nil {
		return errors.New("the topic cannot be created")
	}
	for _, c := range w.clients {
		if c.kind == plain && c.runs > 0 || c.acked[t.id] == len(c.lines) && w.dice.oneIn(2) {
			continue
		}
		c.runs++
		w.start("ingest", func(a *actor) { a.ingest(c, len(c.lines)) })
		w.finish()
		if w.broken == "" && c.acked[t.id] != len(c.lines) {
			return fmt.Errorf("client %s cannot ingest", c.name)
		}
	}
	if err := w.importFolder(t); err != nil {
		return err
	}
	if w.profile.hasSnapshots {
		w.start("snapshot", (*actor).snapshot)
		w.finish()
		if err := w.hasExport(t); err != nil {
			return fmt.Errorf("after a quiet snapshot: %w", err)
		}
	}
	// The first run compacts the rest, the second one drops its tombstones, and the
	// third one must find nothing to do.
	for range 3 {
		w.now = w.now.Add(100 * time.Hour)
		w.start("run", (*actor).compact)
		w.finish()
	}
	if w.broken != "" {
		return nil
	}
	return w.judge(t)
}

// finish runs until all actors have ended.
func (w *world) finish() {
	for w.turn() {
	}
}

// judge checks the topic in the end.
func (w *world) judge(t *topic) error {
	ctx := context.Background()
	topic, err := manifest.Open(ctx, &w.store, topicName, manifest.Env{})
	if err != nil {
		return err
	}
	m, err := topic.Latest(ctx)
	if err != nil {
		return err
	}
	if m.Version != t.latest().Version || m.Commit != t.latest().Commit {
		return fmt.Errorf("the latest version is %d, want %d", m.Version, t.latest().Version)
	}
	if m.Horizon != m.Last {
		return fmt.Errorf("the horizon is %s, want %s", m.Horizon, m.Last)
	}
	if err := w.clientsHave(t); err != nil {
		return err
	}
	for _, view := range []readerlib.View{readerlib.Raw, readerlib.Compacted} {
		r, err := readerlib.Open(ctx, topic, readerlib.Options{View: view})
		if err != nil {
			return err
		}
		var got []segments.Message
		for m, err := range r.Messages(ctx) {
			if err != nil {
				return err
			}
			got = append(got, m)
		}
		want := t.list(t.latest(), view == readerlib.Compacted)
		if view == readerlib.Compacted {
			// All clocks are past all retention: what expires is gone.
			want = slices.DeleteFunc(want, func(w wanted) bool { return w.maybe })
		}
		if err := compare(want, segments.None, got, true); err != nil {
			return fmt.Errorf("view %d: %w", view, err)
		}
	}
	proof, err := compactor.Verify(ctx, topic, m)
	if err != nil {
		return err
	}
	if len(proof.Findings) > 0 {
		return fmt.Errorf("verify: %v", proof.Findings)
	}
	if err := w.swept(topic, t); err != nil {
		return err
	}
	return w.replaysFromBase(topic, t)
}

// clientsHave checks that all acknowledged messages are there. That each is there
// once and in order was checked when it was added.
func (w *world) clientsHave(t *topic) error {
	for _, c := range slices.Concat(w.clients, w.folder) {
		for i, l := range c.lines {
			for _, o := range l.ops {
				if _, ok := t.places[o.id()]; !ok && i < c.acked[t.id] {
					return fmt.Errorf("%s was acknowledged, and is lost", o.id())
				}
			}
		}
	}
	return nil
}

// swept drops all tags and pins, shuts out all old jobs, collects, and checks that
// only objects of the last version are left.
func (w *world) swept(topic *manifest.Topic, t *topic) error {
	ctx := context.Background()
	clear(t.held)
	prefix := string(t.id) + "/"
	for _, folder := range []string{"pin/", "tag/"} {
		for e := range w.store.List(ctx, prefix+folder, "") {
			if err := w.store.Delete(ctx, e.Key); err != nil {
				return err
			}
		}
	}
	now := w.now
	if t.latest().MinJob != "" {
		now = now.Add(1000 * time.Hour)
	}
	minJob := manifest.JobID(fmt.Sprintf("J%013d", now.UnixMilli()))
	c, err := topic.PlanCollection(ctx, manifest.Keep{Since: now, Versions: 1, MinJob: minJob, AllJobs: true})
	if err != nil {
		return err
	}
	change := manifest.Change{Commit: manifest.CommitID(w.newID("C", now)), Job: manifest.JobID(w.newID("J", now)), Now: now}
	if err := c.Commit(ctx, change); err != nil {
		return err
	}
	if err := c.Delete(ctx, func(manifest.Garbage) {}); err != nil {
		return err
	}
	m, err := topic.Latest(ctx)
	if err != nil {
		return err
	}
	named := map[string]bool{}
	for m, err := range topic.Versions(ctx) {
		if err != nil {
			return err
		}
		for object := range testtopic.ObjectsOf(m) {
			named[object] = true
		}
	}
	for e := range w.store.List(ctx, prefix, "") {
		name := strings.TrimPrefix(e.Key, prefix)
		switch folder, _, _ := strings.Cut(name, "/"); folder {
		case "d", "x", "b", "p", "j":
			if !named[name] {
				return fmt.Errorf("%s is left, and no version names it", name)
			}
			delete(named, name)
		case "m":
			if v := number(strings.TrimPrefix(name, "m/")); v < m.ExpiredBefore {
				return fmt.Errorf("version %d is left, of those from %d on", v, m.ExpiredBefore)
			}
		}
	}
	delete(named, "")
	if len(named) > 0 {
		return fmt.Errorf("named, and not there: %v", named)
	}
	return nil
}
