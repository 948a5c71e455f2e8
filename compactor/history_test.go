package compactor

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TestEveryHistoryFoldsAsTheModelSays leads a topic and its model through random changes,
// and compacts it in all the ways there are: alone, by the tasks of many processes, killed
// at any store call and resumed, beside another job, with a store call that fails, and with
// an object that is damaged and restored. Afterwards the compacted view is always that of
// the model. rapid prints the seed of a failure.
func TestEveryHistoryFoldsAsTheModelSays(t *testing.T) {
	defer func(was int64) { smallIndex = was }(smallIndex)
	defer func(was int64) { spareBytes = was }(spareBytes)
	keepLocatorSizes(t)
	rapid.Check(t, func(t *rapid.T) {
		h := newHistory(t)
		actions := map[string]func(*rapid.T){
			"append": h.append, "set": h.set, "clock": h.clock, "trim": h.trim,
		}
		for name, way := range map[string]func(){
			"run": h.alone, "tasks": h.tasks, "killed": h.killed, "raced": h.raced, "fault": h.fault, "damage": h.damage,
		} {
			actions[name] = func(*rapid.T) { h.compact(way) }
		}
		t.Repeat(actions)
		h.compact(h.alone)
		h.verify()
	})
}

// history is a topic, and what it must have.
type history struct {
	*world
	t     *rapid.T
	model *model.Topic
	value int
}

func newHistory(t *rapid.T) *history {
	w := newWorld(t, "segment_bytes=1KiB", "batch_bytes=1KiB")
	w.SmallNodes()
	h := &history{world: w, t: t, model: model.New(w.Head().Settings)}
	for range h.number(0, 5) {
		h.set(nil)
	}
	return h
}

func pick[T any](h *history, from ...T) T { return rapid.SampledFrom(from).Draw(h.t, "pick") }

func (h *history) number(from, to int) int { return rapid.IntRange(from, to).Draw(h.t, "number") }

func (h *history) set(*rapid.T) {
	assignment := pick(h,
		"tombstone_retention=0s", "tombstone_retention=1h", "tombstone_retention=24h", "tombstone_retention=forever",
		"keyless=keep", "keyless=drop", "order=position", "order=event_time",
		"min_lag=0s", "min_lag=30m", "min_lag=20h", "segment_bytes=1KiB", "segment_bytes=64MiB",
		"retention=forever", "retention=0s", "retention=10h",
		"max_dead_share=0", "max_dead_share=0.5", "max_dead_share=1",
		"fold=last", "fold=partial", "fold=partial", "fold=first",
	)
	switch assignment { // of two settings that can't be used together, the later one counts
	case "order=event_time":
		h.Set(assignment, "fold=last")
	case "fold=partial", "fold=first":
		h.Set(assignment, "order=position")
	default:
		h.Set(assignment)
	}
	h.model.Settings = h.Head().Settings
}

// clock sets the clock to any time, or to the moment at which an entry is old enough to be
// folded, or a tombstone or an original to be dropped; or to the last millisecond before it.
func (h *history) clock(*rapid.T) {
	s := &h.model.Settings
	times := []time.Time{h.Now.Add(time.Duration(h.number(-60, 40*60)) * time.Minute)}
	for _, r := range h.model.Rows {
		since, limit := r.PublishTime.Time(), s.Retention
		switch {
		case r.Entry().After(h.model.Horizon):
			limit = s.MinLag
		case r.Live && r.Kind == segments.KindTombstone:
			since, limit = r.Compacted, s.TombstoneRetention
		}
		if at := since.Add(time.Duration(limit)); limit != manifest.Forever && at.After(h.Now) && at.Year() < 9999 {
			times = append(times, at)
		}
	}
	h.Now = pick(h, times...).Add(-time.Duration(h.number(0, 1)) * time.Millisecond)
	h.compact(h.alone)
}

func (h *history) append(*rapid.T) {
	at, after := h.model.Last(), h.model
	var lines []model.Line
	for range h.number(1, 12) {
		at = pick(h, at.NextEntry(), at.NextEntry(), at.NextEntry(), segments.At(at.Ledger, at.Entry+3), segments.At(at.Ledger+1, 0))
		next := append(lines, h.line(at))
		t := h.model.Clone()
		if _, bad := t.Ingest(next, "", h.Now); bad == 0 { // else its transaction has ended
			lines, after = next, t
		}
	}
	h.model = after
	for input := range slices.Chunk(lines, pick(h, 1, 12)) {
		_, err := ingest.Run(context.Background(), h.Topic.Topic, strings.NewReader(model.Text(input)), ingest.Settings{Writer: "test"})
		h.Must(err)
	}
}

// line is an entry: a message, a batch, or a marker.
func (h *history) line(at segments.Position) model.Line {
	l := model.Line{ID: segments.Some(segments.At(max(at.Ledger, 0), max(at.Entry, 0)))}
	if open := h.model.OpenTransactions(); len(open) > 0 && h.number(0, 5) == 0 {
		l.End, l.Txn = pick(h, segments.KindCommit, segments.KindAbort), pick(h, open...)
		if h.number(0, 5) == 0 {
			l.Mark = segments.Some(l.Txn.Least)
		}
		return l
	}
	size := pick(h, 1, 1, 1, 2, 4)
	l.Batch = size > 1
	for range size {
		l.Messages = append(l.Messages, h.message(int32(size)))
	}
	return l
}

func (h *history) message(size int32) segments.Message {
	h.value++
	m := segments.Message{
		Position: segments.None, BatchSize: size,
		Key:         pick(h, nil, []byte{}, []byte("a"), []byte("b"), []byte("c"), []byte("d")),
		Value:       fmt.Append(nil, h.value, strings.Repeat("x", pick(h, 0, 0, 400, 800))),
		PublishTime: segments.MillisOf(h.Now.Add(time.Duration(h.number(-90, 30)) * time.Minute)),
	}
	if h.number(0, 20) == 0 {
		m.PublishTime = pick(h, m.PublishTime+90*60_000, 1000*m.PublishTime) // soon, or microseconds
	}
	if h.model.Settings.Fold == manifest.FoldPartial && h.number(0, 5) > 0 {
		m.Value = fmt.Appendf(nil, `{"%s":"%s"}`, pick(h, "a", "b", "c"), m.Value)
	}
	if h.number(0, 2) == 0 {
		m.Value = nil
	}
	if h.number(0, 1) == 0 {
		m.SetEventTime(model.Tick(h.number(0, 5)))
	}
	if h.number(0, 4) == 0 {
		m.Txn = segments.Some(segments.TxnID{Most: 1, Least: uint64(len(h.model.Rows)/8 + h.number(0, 2))})
	}
	return m
}

func (h *history) trim(*rapid.T) {
	_, err := Trim(context.Background(), h.Topic.Topic, h.job())
	h.Must(err)
	h.model.Time = h.Head().Time

	// A trim that races with a run can come after a commit of that run, but the model compacts only when the run has
	// ended. So the bounds of the trim are taken from the horizon that the trim saw.
	horizon := h.model.Horizon
	h.model.Horizon = h.Head().Horizon
	h.Must(h.model.Trim(h.Now, h.Head().RetainedAfter))
	h.model.Horizon = horizon
}

// compact compacts the topic and the model, and compares them.
func (h *history) compact(way func()) {
	h.draw()
	way()
	h.model.Time = h.Head().Time
	h.model.Compact(h.Now)
	if got := h.Head().Horizon; got != h.model.Horizon {
		h.Fatalf("horizon %s, want %s", got, h.model.Horizon)
	}
	var want, originals []segments.Message
	for _, r := range h.model.Rows {
		if r.Live {
			m := r.Message
			m.Value = r.Folded
			want = append(want, m)
		}
		if r.Entry().After(h.model.Trimmed) {
			originals = append(originals, r.Message)
		}
	}
	if got := h.Compacted(); !reflect.DeepEqual(got, want) {
		h.Fatalf("live rows:\n%s\nwant\n%s", show(got), show(want))
	}
	got := slices.DeleteFunc(h.Originals(), func(m segments.Message) bool { return !m.Position.EntryPosition().After(h.model.Trimmed) })
	if len(got)+len(originals) > 0 && !reflect.DeepEqual(got, originals) {
		h.Fatalf("rows of originals:\n%s\nwant\n%s", show(got), show(originals))
	}
}

func show(list []segments.Message) string {
	var b strings.Builder
	for i := range list {
		b.WriteString("  " + model.Show(&list[i]) + "\n")
	}
	return b.String()
}

// draw draws a policy. It must not change a result.
func (h *history) draw() {
	h.policy = Policy{
		RangeBytes: pick[int64](h, 0, 100, 3000), ReadBytes: pick[int64](h, 0, 1, 5000),
		FoldBytes: pick[int64](h, 0, 0, 1, 200_000), TaskBytes: pick[int64](h, 0, 500, 3000), InlineBytes: pick(h, 0, 1, 20), Parallel: h.number(1, 3),
		Memory: pick[int64](h, 0, 0, 4, 20_000, 400_000), // little makes a shuffle
	}
	smallIndex = pick[int64](h, 0, 1000, 8<<10) // so that some key indexes are read as streams
	spareBytes = pick[int64](h, 0, 8<<20)
	leastLocated, mostLocated, entriesPerKey = pick[int64](h, 1, 8, 1<<20), pick[int64](h, 10, 1<<20), pick[int64](h, 0, 0, 2)
	alwaysLocated = leastLocated * pick[int64](h, 1, 4)
}

// alone is a run that nothing disturbs. It leaves no segment of which too many rows are
// deleted.
func (h *history) alone() {
	before := h.orphans()
	r := h.run()
	h.wantNoOrphans(before)
	if r.State != StateCompacted {
		return
	}
	m := h.Head()
	tier := testtopic.Tier(m.Compacted).All()
	for i, s := range sizesOf(tier, nil) {
		s.isSpared = spareBytes == 0 && s.live > 0 && tier[i].Moved && m.Settings.Retention == manifest.Forever
		if s.isWaste(m.Settings.MaxDeadShare) {
			h.Fatalf("%d of %d rows are live, with a max_dead_share of %v", s.live, s.rows, m.Settings.MaxDeadShare)
		}
	}
}

// tasks saves a plan. Its tasks are done in any order, and one of them twice, by processes
// with different policies.
func (h *history) tasks() {
	ctx := context.Background()
	m, job := h.Head(), h.job()
	job.Policy.Tasks = h.number(1, 4)
	p, err := NewPlan(ctx, h.Topic.Topic, m, job)
	h.Must(err)
	if !p.IsEmpty() {
		before := h.orphans()
		plan, err := p.Save(ctx, h.Topic.Topic, m)
		h.Must(err)
		for _, order := range p.Rounds() {
			if order[0] >= len(p.Tasks) {
				order = order[:h.number(0, len(order))] // hash tasks are optional
			}
			if len(order) > 1 {
				order = append(rapid.Permutation(order).Draw(h.t, "order"), order[0])
			}
			for _, i := range order {
				h.draw()
				_, err := Do(ctx, h.Topic.Topic, plan, i, h.job())
				h.Must(err)
			}
		}
		_, err = Finish(ctx, h.Topic.Topic, plan, h.job())
		h.Must(err)
		h.wantNoOrphans(before)
	}
	h.run() // in case that memory was the limit of the plan
}

// call is the number of a store call of a run, or more than it has.
func (h *history) call() int64 { return int64(h.number(0, pick(h, 20, 50, 200))) }

// killed is a run that is killed at some store call, and then another.
func (h *history) killed() {
	at := h.call()
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	topic, _ := h.hooked(func(n int64, _ fault.Op) fault.Fault {
		if n < at {
			return fault.None
		}
		kill()
		return fault.Before
	})
	if _, err := Run(ctx, topic, h.job()); err != nil {
		h.draw()
	}
	h.run()
}

// raced is a run during which another job works on the topic.
func (h *history) raced() {
	other := pick(h, func() { h.run() }, func() { h.trim(nil) }, h.collect)
	at := h.call()
	topic, _ := h.hooked(func(n int64, _ fault.Op) fault.Fault {
		if n == at {
			other()
		}
		return fault.None
	})
	before := h.orphans()
	_, err := Run(context.Background(), topic, h.job())
	h.Must(err)
	if h.policy.TaskBytes == 0 { // else both may have worked on one plan
		h.wantNoOrphans(before)
	}
}

// fault is a run of which a store call fails, and maybe all that come after it, but for
// deletes. What the run says of its commit is true.
func (h *history) fault() {
	before := h.Head().Version
	at, f := h.call(), pick(h, fault.Before, fault.After, fault.Late, fault.Short, fault.Missing, fault.Wrong, fault.Denied)
	atCommit, outage := h.number(0, 2) == 0, h.number(0, 1) == 0
	var failed atomic.Bool
	topic, store := h.hooked(func(n int64, op fault.Op) fault.Fault {
		switch {
		case (atCommit && puts(op, "m") || !atCommit && n == at) && failed.CompareAndSwap(false, true):
			return f
		case failed.Load() && outage && op.Verb != fault.Delete:
			return fault.Before
		}
		return fault.None
	})
	h.policy.FoldBytes, h.policy.Parallel = 0, 1 // so that there is one commit
	_, err := Run(context.Background(), topic, h.job())
	if err != nil && !errors.Is(err, manifest.ErrUnknown) && h.Head().Version != before {
		h.Fatalf("the run has committed, and says %v", err)
	}
	_ = store.Deliver(context.Background())
	h.run()
}

// damage damages an object. A run compacts what lies before it, and when the object is
// restored, the next run compacts the rest.
func (h *history) damage() {
	if all := objectsOf(h.Head()); len(all) > 0 {
		restore := h.replace(pick(h, all...), pick(h, lost, cutOff, flipped))
		if r := h.run(); (r.State == StateQuarantined) != (len(h.Head().Quarantined) > 0) {
			h.Fatalf("%s, and quarantined are %+v", r.State, r.Quarantined)
		}
		restore()
	}
	h.run()
}
