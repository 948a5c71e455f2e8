package consume

import (
	"fmt"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

// TestEveryHistoryKeepsTheOrderOfKeys draws histories of workers that join and leave,
// crashes of the whole group, failures, rejections and compactions of the topic, and keeps
// a plain record of what became of each message. Messages of a key must be processed in
// order, no worker may wait in vain, and in the end every message is finished.
func TestEveryHistoryKeepsTheOrderOfKeys(t *testing.T) {
	tier.Slow(t)
	rapid.Check(t, func(t *rapid.T) {
		h := &history{t: t}
		h.settings = Settings{
			Strategy:        []Strategy{AutoSplit, ConsistentHashing}[h.pick(2)],
			AllowOutOfOrder: h.pick(3) == 0,
			LookAhead:       1 + h.pick(20),
			MaxAttempts:     1 + h.pick(3),
		}
		h.start()
		step := map[string]func(){
			"write": h.write, "offer": h.offer, "take": h.take, "answer": h.answer, "letters": h.writeLetters,
			"join": h.join, "leave": h.leave, "save": h.save, "compact": h.compact, "crash": h.start,
			"pause": h.endPause,
		}
		names := []string{"write", "write", "offer", "offer", "take", "take", "take", "take", "answer", "answer", "answer", "letters", "join", "leave", "save", "save", "compact", "crash", "crash", "pause", "pause"}
		for range 10 * h.pick(20) {
			step[names[h.pick(len(names))]]()
		}
		h.finish()
	})
}

// history is a dispatcher, and what became of each message.
type history struct {
	t        *rapid.T
	settings Settings
	d        *dispatcher
	paused   []*item
	topic    []*tracked
	next     int // index in topic of the next message to offer
	saved    Progress
}

// pick draws a number below n, each about as often. Draws of rapid are mostly small.
func (h *history) pick(n int) int {
	return int(rapid.Uint64().Draw(h.t, "pick")*0x9e3779b97f4a7c15>>33) % n
}

// tracked is a message, and what became of it.
type tracked struct {
	segments.Message
	isGone     bool // it was compacted away
	isFinished bool // before a crash, too

	// Since the last crash:
	state    state
	attempts int // that failed
}

type state string

const (
	unread   state = "unread"
	waiting  state = "waiting"
	out      state = "out"
	paused   state = "paused"
	dead     state = "dead"
	finished state = "finished"
)

// start starts the group with the progress that was saved, at first or after a crash.
func (h *history) start() {
	h.d = newDispatcher(h.settings, h.saved)
	h.next, h.paused = 0, nil
	for _, r := range h.topic {
		r.state, r.attempts = unread, 0
		if !r.Position.After(h.saved.through()) {
			r.state = finished
		}
	}
	for _, u := range h.saved.Unfinished {
		r := h.topic[u.Position.Entry]
		r.state, r.attempts = unread, u.Attempts
	}
	for _, r := range h.topic {
		if r.state == finished && !r.isFinished && !r.isGone {
			h.t.Fatalf("the progress has passed %s, which is not finished", r.Position)
		}
	}
	h.join()
}

func (h *history) write() {
	for range 1 + h.pick(4) {
		key := fmt.Append(nil, "k", h.pick(6))
		h.topic = append(h.topic, &tracked{Message: segments.Message{Position: segments.At(1, int64(len(h.topic))), Key: key}, state: unread})
	}
}

// offer offers messages until the window is full.
func (h *history) offer() {
	for ; h.next < len(h.topic) && !h.d.full(); h.next++ {
		if r := h.topic[h.next]; !r.isGone {
			h.d.offer(r.Message)
			if r.state == unread {
				r.state = waiting
			}
		}
	}
}

// mayCome reports whether a worker may get a message now.
func (h *history) mayCome(r *tracked) bool {
	if r.state != waiting {
		return false
	}
	return h.settings.AllowOutOfOrder || !slices.ContainsFunc(h.topic, func(o *tracked) bool {
		return o.Position.Before(r.Position) && string(o.Key) == string(r.Key) && o.state != finished && o.state != unread
	})
}

func (h *history) take() {
	for _, w := range h.d.workers {
		if w.has != nil {
			continue
		}
		it := h.d.take(w)
		for _, it := range h.d.dead { // it may have failed too often before a crash
			h.topic[it.message.Position.Entry].state = dead
		}
		if it == nil {
			for _, r := range h.topic {
				if h.d.queues[slotOf(r.Key)].owner == w && h.mayCome(r) {
					h.t.Fatalf("%s waits for %s, which gets nothing", r.Position, w.name)
				}
			}
			continue
		}
		r := h.topic[it.message.Position.Entry]
		if !h.mayCome(r) || it.attempts != r.attempts+1 || it.attempts > h.settings.MaxAttempts {
			h.t.Fatalf("%s is %s and comes to %s, for the %dth time", r.Position, r.state, w.name, it.attempts)
		}
		r.state = out
	}
}

func (h *history) answer() {
	for _, w := range h.d.workers {
		if w.has == nil {
			continue
		}
		it := w.has
		r := h.topic[it.message.Position.Entry]
		what := []outcome{done, done, done, retry, retry, reject, release}[h.pick(7)]
		if failed, _ := h.d.answer(w, what, ""); failed != nil {
			h.paused = append(h.paused, failed)
		}
		if what == retry || what == reject {
			r.attempts++
		}
		switch {
		case what == done:
			r.state, r.isFinished = finished, true
		case what == release:
			r.state = waiting
		case what == reject || r.attempts == h.settings.MaxAttempts:
			r.state = dead
		default:
			r.state = paused
		}
	}
}

func (h *history) endPause() {
	for _, it := range h.paused {
		h.d.putBack(it)
		h.topic[it.message.Position.Entry].state = waiting
	}
	h.paused = nil
}

func (h *history) writeLetters() {
	for _, it := range h.d.takeDead(2) {
		h.d.finish(it)
		r := h.topic[it.message.Position.Entry]
		r.state, r.isFinished = finished, true
	}
}

func (h *history) join() {
	if _, err := h.d.join(fmt.Sprint("w", h.pick(4)), nil); err != nil {
		h.t.Fatal(err)
	}
}

func (h *history) leave() {
	if len(h.d.workers) == 0 {
		return
	}
	w := h.d.workers[h.pick(len(h.d.workers))]
	it := w.has
	h.d.leave(w)
	if it != nil {
		h.topic[it.message.Position.Entry].state = waiting
	}
}

func (h *history) save() {
	h.saved = h.d.progress()
	for _, u := range h.saved.Unfinished {
		if r := h.topic[u.Position.Entry]; u.Attempts != r.attempts {
			h.t.Fatalf("%s has failed %d times in the progress, want %d", u.Position, u.Attempts, r.attempts)
		}
	}
}

// compact removes superseded messages from the topic. Those that were offered stay there.
func (h *history) compact() {
	newest := map[string]*tracked{}
	for _, r := range h.topic {
		if older := newest[string(r.Key)]; older != nil {
			older.isGone = true
		}
		newest[string(r.Key)] = r
	}
}

// finish finishes all messages. None is lost, and none waits forever.
func (h *history) finish() {
	h.join()
	for range 10 * (len(h.topic) + 10) {
		h.offer()
		h.take()
		h.answer()
		h.writeLetters()
		h.endPause()
	}
	h.save()
	for _, r := range h.topic {
		if !r.isFinished && !r.isGone {
			h.t.Fatalf("%s is lost: %s", r.Position, r.state)
		}
	}
	if len(h.saved.Unfinished) > 0 && !h.topic[len(h.topic)-1].isGone {
		h.t.Fatalf("all is finished, and the progress is %+v", h.saved)
	}
}

// keyOf finds a key whose slot is in a range.
func keyOf(first, last int) string {
	for i := 0; ; i++ {
		if s := int(slotOf(fmt.Append(nil, "key", i))); first <= s && s <= last {
			return fmt.Sprint("key", i)
		}
	}
}

// A worker joins while another one has a message of a key that moves. Only that key waits.
func TestOnlyKeysThatMovedWait(t *testing.T) {
	d := newDispatcher(Settings{}, Progress{})
	join := func(name string) *worker {
		w, err := d.join(name, nil)
		if err != nil {
			t.Fatal(err)
		}
		return w
	}
	entry := int64(0)
	offer := func(key string) {
		d.offer(segments.Message{Position: segments.At(1, entry), Key: []byte(key)})
		entry++
	}
	expect := func(w *worker, want string) {
		t.Helper()
		got := "nothing"
		if it := d.take(w); it != nil {
			got = it.message.Position.String()
		}
		if got != want {
			t.Errorf("%s takes %s, want %s", w.name, got, want)
		}
	}
	moved, other, stays := keyOf(1, 1000), keyOf(1001, 2000), keyOf(1<<15+1, slots-1)
	old := join("old")
	offer(moved)
	expect(old, "1:0")
	offer(moved)
	offer(other)
	offer(stays)
	young := join("young") // owns the lower half of the slots
	expect(young, "1:2")
	d.answer(young, done, "")
	expect(young, "nothing")
	d.answer(old, done, "")
	expect(young, "1:1")
	expect(old, "1:3")
}

// After a restart finished messages are skipped, attempts are kept, and messages that were
// compacted away do not hold up the progress. Pauses double.
func TestAGroupContinuesFromItsProgress(t *testing.T) {
	d := newDispatcher(Settings{MinBackoff: time.Second, MaxBackoff: 3 * time.Second}, Progress{
		Through:    segments.Some(segments.At(1, 3)),
		Unfinished: []Unfinished{{segments.At(1, 1), 0}, {segments.At(1, 3), 1}},
	})
	w, err := d.join("w", nil)
	if err != nil {
		t.Fatal(err)
	}
	for _, entry := range []int64{2, 3, 4} { // 1 is gone
		d.offer(segments.Message{Position: segments.At(1, entry), Key: []byte("k")})
	}
	for _, want := range []time.Duration{2 * time.Second, 3 * time.Second, 3 * time.Second} {
		it := d.take(w)
		if it == nil || it.message.Position.Entry != 3 {
			t.Fatalf("got %+v, want 1:3", it)
		}
		failed, pause := d.answer(w, retry, "")
		if failed != it || pause != want || d.take(w) != nil {
			t.Errorf("attempt %d failed: pause %s, want %s, and no other message of the key", it.attempts, pause, want)
		}
		d.putBack(it)
	}
	want := Progress{Through: segments.Some(segments.At(1, 4)), Unfinished: []Unfinished{{segments.At(1, 3), 4}, {segments.At(1, 4), 0}}}
	if got := d.progress(); !reflect.DeepEqual(got, want) || d.counts.Absent != 1 || d.counts.Skipped != 1 {
		t.Errorf("progress is %+v, want %+v; %+v", got, want, d.counts)
	}
	// The very first position is a valid progress.
	d = newDispatcher(Settings{}, Progress{Through: segments.Some(segments.Position{})})
	if d.offer(segments.Message{}); d.held != 0 {
		t.Error("0:0:0 was finished, and comes again")
	}
}
