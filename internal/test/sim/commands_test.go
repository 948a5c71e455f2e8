package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/readerlib/consume"
	"github.com/ledgerfold/ledgerfold/readerlib/fetch"
	"github.com/ledgerfold/ledgerfold/segments"
)

// command does what a command of the programs does, on the topic of the sweep. Its
// answer is what the command prints, without what differs from run to run.
type command struct {
	name  string
	begin func(h *process) (string, error) // prepares the topic, without faults; or nil
	do    func(h *process) (answer string, err error)
	then  error // that a second run of it may have
}

// process does commands on a store.
type process struct {
	ctx   context.Context
	store objstore.Store
	ids   int // of this process begin above it
}

func (h *process) id(kind string) string {
	h.ids++
	return fmt.Sprintf("%s%06d", kind, h.ids)
}

var sweepDay = began.Add(240 * time.Hour)

// sweepPause lets a commit be tried six times.
func sweepPause(ctx context.Context, n int) error {
	if n >= 6 {
		return errors.New("tried often enough")
	}
	return ctx.Err()
}

// noSleep is a Sleep that does not wait.
func noSleep(ctx context.Context, _ time.Duration) error { return ctx.Err() }

func (h *process) env() manifest.Env {
	return manifest.Env{Now: func() time.Time { return sweepDay }, NewID: func() string { return h.id("J") }, Pause: sweepPause, Sleep: noSleep, NodeBytes: 4 << 10}
}

func (h *process) open() (*manifest.Topic, error) {
	return manifest.Open(h.ctx, h.store, topicName, h.env())
}

// onTopic is a command on the topic.
func onTopic(do func(h *process, t *manifest.Topic) (string, error)) func(*process) (string, error) {
	return func(h *process) (string, error) {
		t, err := h.open()
		if err != nil {
			return "", err
		}
		return do(h, t)
	}
}

// onReader is a command of a reader.
func onReader(view readerlib.View, do func(h *process, r *readerlib.Reader) (string, error)) func(*process) (string, error) {
	return onTopic(func(h *process, t *manifest.Topic) (string, error) {
		r, err := readerlib.Open(h.ctx, t, readerlib.Options{View: view})
		if err != nil {
			return "", err
		}
		return do(h, r)
	})
}

// oneByOne is a job whose store calls come in a fixed order.
var oneByOne = compactor.Job{Policy: compactor.Policy{Parallel: 1, InlineBytes: manifest.InlineDeletions}}

func (h *process) change(e manifest.Edit) manifest.Change {
	return manifest.Change{Commit: manifest.CommitID(h.id("C")), Job: manifest.JobID(h.id("J")), Now: sweepDay, Edit: e}
}

func (h *process) create(name string) error {
	n := manifest.NewTopic{
		Name: name, Settings: manifest.DefaultSettings(), Secret: [segments.SecretBytes]byte{1},
	}
	n.Settings.SegmentBytes, n.Settings.BatchBytes = 1<<10, 1<<10
	n.Settings.Retention, n.Settings.TombstoneRetention = 0, manifest.Forever
	n.Settings.MaxDeadShare = 1 // so that there are deletion vectors
	_, err := manifest.Create(h.ctx, h.store, n, h.env())
	return err
}

func (h *process) ingest(t *manifest.Topic, lines string) (string, error) {
	r, err := ingest.Run(h.ctx, t, strings.NewReader(lines),
		ingest.Settings{Writer: "sweep"})
	return fmt.Sprint(r.Messages), err
}

func (h *process) compact(t *manifest.Topic) (string, error) {
	r, err := compactor.Run(h.ctx, t, oneByOne)
	if err == nil && r.State == compactor.StateQuarantined {
		err = compactor.ErrQuarantined
	}
	return fmt.Sprintf("%s %s %+v", r.State, r.Horizon, r.Report), err
}

func (h *process) trim(t *manifest.Topic) (string, error) {
	r, err := compactor.Trim(h.ctx, t, oneByOne)
	return fmt.Sprintf("%s %s", r.State, r.FirstRetained), err
}

// sweepLines are messages of some keys, with producer and sequence.
func sweepLines(from, to int) string {
	var b strings.Builder
	for n := from; n < to; n++ {
		value := fmt.Sprintf("%q", fmt.Sprint(n, strings.Repeat("-", 40*(n%9))))
		if n%7 == 6 {
			value = "null"
		}
		key := n % 11
		if n%2 == 1 {
			key = n // a key of its own
		}
		fmt.Fprintf(&b, `{"key":"k%d","value":%s,"producer":"p","sequence":"%d"}`+"\n", key, value, n)
	}
	return b.String()
}

// sweepStart is the store that each command begins with: a topic with compacted
// segments, deletion vectors, a tag, ledgers to trim, versions to collect, and
// originals to compact.
func sweepStart() (*mem.Store, error) {
	s := new(mem.Store)
	h := &process{ctx: context.Background(), store: s}
	if err := h.create(topicName); err != nil {
		return nil, err
	}
	t, err := h.open()
	if err != nil {
		return nil, err
	}
	for _, step := range []func() error{
		func() error { _, err := h.ingest(t, sweepLines(0, 20)); return err },
		func() error { _, err := h.compact(t); return err },
		func() error { return t.Tag(h.ctx, "first", 1, false) },
		func() error { _, err := h.ingest(t, sweepLines(20, 34)); return err },
		func() error { _, err := h.compact(t); return err },
		func() error { return t.Tag(h.ctx, "moved", 3, false) },
		func() error { _, err := h.ingest(t, sweepLines(34, 50)); return err },
	} {
		if err := step(); err != nil {
			return nil, err
		}
	}
	return s, nil
}

// copyOf is another store with the same objects.
func copyOf(s *mem.Store) *mem.Store {
	ctx := context.Background()
	c := new(mem.Store)
	for e, err := range s.List(ctx, "", "") {
		if err == nil {
			var b []byte
			if b, err = s.Get(ctx, e.Key, e.Bytes); err == nil {
				err = c.Put(ctx, e.Key, bytes.NewReader(b))
			}
		}
		if err != nil {
			panic(err)
		}
	}
	return c
}

// stateOf describes a store: its topics, and the messages of both views, the settings,
// the tags and the groups of the topic.
func stateOf(s *mem.Store) (string, error) {
	h := &process{ctx: context.Background(), store: s}
	var b strings.Builder
	for name, err := range manifest.Names(h.ctx, s) {
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&b, name)
	}
	t, err := h.open()
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return b.String(), nil
	}
	if err != nil {
		return "", err
	}
	m, err := t.Latest(h.ctx)
	if err != nil {
		return "", err
	}
	tags, err := t.Tags(h.ctx)
	if err != nil {
		return "", err
	}
	fmt.Fprintln(&b, m.Settings, tags, m.Horizon, m.Quarantined)
	for _, view := range []readerlib.View{readerlib.Raw, readerlib.Compacted} {
		all, err := onReader(view, messages(said))(h)
		if err != nil {
			return "", err
		}
		fmt.Fprintln(&b, view, all)
	}
	groups, err := h.groups(t)
	if err != nil {
		return "", err
	}
	fmt.Fprintln(&b, groups)
	proof, err := compactor.Verify(h.ctx, t, m)
	if err == nil && len(proof.Findings) > 0 {
		err = fmt.Errorf("verify finds %v", proof.Findings)
	}
	return b.String(), err
}

func said(m segments.Message) string {
	return fmt.Sprintf("%d:%s=%s", m.Sequence.V, m.Key, m.Value)
}

func placed(m segments.Message) string { return m.Position.String() + " " + said(m) }

func messages(text func(segments.Message) string) func(*process, *readerlib.Reader) (string, error) {
	return func(h *process, r *readerlib.Reader) (string, error) {
		var all []string
		for m, err := range r.Messages(h.ctx) {
			if err != nil {
				return "", err
			}
			all = append(all, text(m))
		}
		return strings.Join(all, "\n"), nil
	}
}

// commands are the commands of the sweep.
var commands = []command{
	{name: "create", then: manifest.ErrTopicExists, do: func(h *process) (string, error) { return "", h.create("other") }},
	{name: "ingest", do: onTopic(func(h *process, t *manifest.Topic) (string, error) { return h.ingest(t, sweepLines(44, 80)) })},
	{name: "run", do: onTopic((*process).compact)},
	{name: "trim", do: onTopic((*process).trim)},
	{name: "gc", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		keep := manifest.Keep{Since: sweepDay.Add(time.Hour), Versions: 1, MinJob: manifest.JobID(h.id("J"))}
		c, err := t.PlanCollection(h.ctx, keep)
		if err == nil {
			err = c.Commit(h.ctx, h.change(nil))
		}
		if err == nil {
			err = c.Delete(h.ctx, func(manifest.Garbage) {})
		}
		return "", err
	})},
	{name: "delete", then: manifest.ErrTopicNotFound, do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		return "", t.Delete(h.ctx, h.change(nil))
	})},
	{name: "tag", do: onTopic(func(h *process, t *manifest.Topic) (string, error) { return "", t.Tag(h.ctx, "new", 3, false) })},
	{name: "tag --move", do: onTopic(func(h *process, t *manifest.Topic) (string, error) { return "", t.Tag(h.ctx, "moved", 4, true) })},
	{name: "tag --delete", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		_, err := t.Untag(h.ctx, "moved")
		if errors.Is(err, manifest.ErrTagNotFound) {
			err = nil // an earlier try has deleted it
		}
		return "", err
	})},
	{name: "set", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		m, err := t.Latest(h.ctx)
		if err != nil {
			return "", err
		}
		now := m.Settings
		now.MaxDeadShare = 0.25
		if now == m.Settings {
			return "", nil
		}
		_, err = t.Commit(h.ctx, h.change(manifest.Set{Was: m.Settings, Now: now}))
		return "", err
	})},
	{name: "verify", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		m, err := t.Latest(h.ctx)
		if err != nil {
			return "", err
		}
		proof, err := compactor.Verify(h.ctx, t, m)
		if err == nil && len(proof.Findings) > 0 {
			err = fmt.Errorf("%w: %v", segments.ErrCorrupt, proof.Findings)
		}
		return fmt.Sprint(proof), err
	})},
	{name: "topics", do: func(h *process) (string, error) {
		var names []string
		for name, err := range manifest.Names(h.ctx, h.store) {
			if err != nil {
				return "", err
			}
			names = append(names, name)
		}
		return fmt.Sprint(names), nil
	}},
	{name: "versions", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		var list []string
		for m, err := range t.Versions(h.ctx) {
			if err != nil {
				return "", err
			}
			list = append(list, fmt.Sprint(m.Version, m.Kind))
		}
		tags, err := t.Tags(h.ctx)
		return fmt.Sprint(list, tags), err
	})},
	{name: "read", do: onReader(readerlib.Raw, messages(placed))},
	{name: "read --compacted", do: onReader(readerlib.Compacted, messages(placed))},
	{name: "get", do: onReader(readerlib.Compacted, func(h *process, r *readerlib.Reader) (string, error) {
		var keys [][]byte
		for n := range 12 {
			keys = append(keys, fmt.Append(nil, "k", n))
		}
		found, err := r.GetMany(h.ctx, keys)
		var list []string
		for _, m := range found {
			list = append(list, fmt.Sprint(m.Valid, placed(m.V)))
		}
		return strings.Join(list, "\n"), err
	})},
	{name: "last-message-id, has-message", do: onReader(readerlib.Compacted, func(h *process, r *readerlib.Reader) (string, error) {
		last, err := r.LastMessageID(h.ctx)
		if err != nil {
			return "", err
		}
		has, err := r.HasMessageAvailable(h.ctx)
		return fmt.Sprint(last, has), err
	})},
	{name: "fetch", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		r, err := readerlib.Open(h.ctx, t, readerlib.Options{})
		if err != nil {
			return "", err
		}
		f, err := fetch.New(t, r.Snapshot(), fetch.Settings{MaxReads: 1})
		if err != nil {
			return "", err
		}
		got, err := f.Fetch(h.ctx, segments.At(0, 0), segments.At(9, 0))
		if err != nil {
			return "", err
		}
		for _, f := range got.Failed {
			err = errors.Join(err, f.Err)
		}
		return fmt.Sprintf("%+v", got), err
	})},
	{name: "changes", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		var list []string
		for c, err := range readerlib.Changes(h.ctx, t, 2, 5) {
			if err != nil {
				return "", err
			}
			list = append(list, fmt.Sprint(placed(c.Message), c.Deleted))
		}
		slices.Sort(list)
		return strings.Join(list, "\n"), nil
	})},
}

// repairs are commands that need a damaged topic, or that take several steps.
var repairs = []command{
	{name: "plan, task, commit", do: onTopic((*process).compactInSteps)},
	{name: "rebuild", begin: onTopic((*process).setFoldFirst), do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		r, err := compactor.Rebuild(h.ctx, t, compactor.RebuildOptions{Job: oneByOne})
		return fmt.Sprintf("%s %s %+v", r.State, r.Horizon, r.Rows), err
	})},
	{name: "rewrite", begin: onTopic((*process).setLayoutRows), do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		_, err := compactor.Rewrite(h.ctx, t, oneByOne)
		return "", err
	})},
	{name: "erase", begin: onTopic((*process).untag), do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		r, err := erase.Keys(h.ctx, t, [][]byte{[]byte("k4"), []byte("k35")}, erase.Settings{Writer: "sweep"})
		if r.State == erase.Waiting { // for what an earlier try has left
			_, err = erase.Keys(h.ctx, t, [][]byte{[]byte("k4"), []byte("k35")}, erase.Settings{Writer: "sweep", MinJob: manifest.JobID(h.id("J"))})
		}
		return "", err
	})},
	{name: "verify --repair", begin: onTopic((*process).loseIndexes), do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		m, err := t.Latest(h.ctx)
		if err != nil {
			return "", err
		}
		if _, err := compactor.Repair(h.ctx, t, m); err != nil {
			return "", err
		}
		proof, err := compactor.Verify(h.ctx, t, m)
		if err == nil && len(proof.Findings) > 0 {
			err = fmt.Errorf("%w: %v", segments.ErrCorrupt, proof.Findings)
		}
		return fmt.Sprint(proof), err
	})},
	{name: "quarantine --lift", begin: onTopic((*process).quarantine), do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		m, err := t.Latest(h.ctx)
		if err != nil {
			return "", err
		}
		var objects []string
		for _, q := range m.Quarantined {
			objects = append(objects, q.Object)
		}
		r, err := compactor.Lift(h.ctx, t, oneByOne, objects)
		return fmt.Sprint(len(r.Left)), err
	})},
	{name: "consume", do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		g, err := consume.OpenGroup(h.ctx, t, "workers")
		if err != nil {
			return "", err
		}
		for _, entry := range []int64{3, 9} {
			if err := g.Save(h.ctx, through(entry)); err != nil {
				return "", err
			}
		}
		return "", nil
	})},
	{name: "group reset", begin: onTopic((*process).work), do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		return "", consume.ResetGroup(h.ctx, t, "workers", through(1), "a person")
	})},
	{name: "group delete", begin: onTopic((*process).work), then: manifest.ErrGroupNotFound, do: onTopic(func(h *process, t *manifest.Topic) (string, error) {
		return "", consume.DeleteGroup(h.ctx, t, "workers")
	})},
	{name: "groups", begin: onTopic((*process).work), do: onTopic((*process).groups)},
}

// untag deletes all tags.
func (h *process) untag(t *manifest.Topic) (string, error) {
	tags, err := t.Tags(h.ctx)
	for name := range tags {
		if err == nil {
			_, err = t.Untag(h.ctx, name)
		}
	}
	return "", err
}

func through(entry int64) consume.Progress {
	return consume.Progress{Through: segments.Some(segments.At(0, entry))}
}

// work lets workers finish some messages.
func (h *process) work(t *manifest.Topic) (string, error) {
	g, err := consume.OpenGroup(h.ctx, t, "workers")
	if err != nil {
		return "", err
	}
	return "", g.Save(h.ctx, through(5))
}

// groups is what is known of the groups of workers.
func (h *process) groups(t *manifest.Topic) (string, error) {
	var b bytes.Buffer
	all, err := consume.Groups(h.ctx, t)
	for _, g := range all {
		fmt.Fprintln(&b, g.Name, g.Reason, g.Progress)
	}
	return b.String(), err
}

// compactInSteps does one compaction as several machines do it together.
func (h *process) compactInSteps(t *manifest.Topic) (string, error) {
	m, err := t.Latest(h.ctx)
	if err != nil {
		return "", err
	}
	job := oneByOne
	job.Policy.Tasks = 2
	p, err := compactor.NewPlan(h.ctx, t, m, job)
	if err != nil || p.IsEmpty() {
		return "", err
	}
	plan, err := p.Save(h.ctx, t, m)
	if err != nil {
		return "", err
	}
	for i := range p.Tasks {
		if _, err := compactor.Do(h.ctx, t, plan, i, oneByOne); err != nil {
			return "", err
		}
	}
	r, err := compactor.Finish(h.ctx, t, plan, oneByOne)
	return fmt.Sprintf("%s %s %+v", r.State, r.Horizon, r.Report), err
}

// loseIndexes deletes the key indexes of the originals.
func (h *process) loseIndexes(t *manifest.Topic) (string, error) {
	m, err := t.Latest(h.ctx)
	if err != nil {
		return "", err
	}
	for s, err := range m.Originals(h.ctx, manifest.All) {
		if err != nil {
			return "", err
		}
		if err := h.store.Delete(h.ctx, string(t.ID())+"/"+s.Index); err != nil {
			return "", err
		}
	}
	return "", nil
}

// quarantine lets a run find that the last original is missing, and then restores it.
func (h *process) quarantine(t *manifest.Topic) (string, error) {
	m, err := t.Latest(h.ctx)
	if err != nil {
		return "", err
	}
	originals, err := manifest.Collect(m.Originals(h.ctx, manifest.All))
	if err != nil {
		return "", err
	}
	key := string(t.ID()) + "/" + originals[len(originals)-1].Object
	body, err := h.store.Get(h.ctx, key, 1<<20)
	if err != nil {
		return "", err
	}
	if err := h.store.Delete(h.ctx, key); err != nil {
		return "", err
	}
	if _, err := h.compact(t); !errors.Is(err, compactor.ErrQuarantined) {
		return "", fmt.Errorf("a run without %s: %v", key, err)
	}
	return "", h.store.Put(h.ctx, key, objstore.Body(bytes.NewReader(body)))
}
