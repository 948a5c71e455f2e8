package lag

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/staged"
	"github.com/ledgerfold/ledgerfold/objstore"
)

const forgetAfter = 30 * 24 * time.Hour // for sources and reports that no cycle has touched

// Board collects what one cycle sees. It costs a LIST and a GET, and with news a PUT and a DELETE, for any number of
// topics. It reads other reports only if they are news to it (see edits.go). It is safe for concurrent use.
type Board struct {
	store    objstore.Store
	writer   string
	schedule Schedule
	listed   []object
	err      error // of Open

	loaded Reports // that of the writer, and those that are news to it
	hasAll bool    // loaded has all reports
	last   report  // of the writer
	before report  // last, or if there is none the last one before the sync file was edited

	mu        sync.Mutex
	sources   map[pair]Source
	unmatched []Pending
	records   map[string]record // by topic
	inherited map[string]record // by topic, of other versions of the sync file
	excluded  map[string]bool
	histories map[string]string // see report.Histories
	announced map[string]string
	hasNews   bool
	saved     report // by Save, even if it was not worth a request
}

type pair struct{ topic, from string }

// Open begins a cycle. Cycles with the same sources and topics must have the same id, and others another one.
// Save returns its error.
func Open(ctx context.Context, store objstore.Store, id string, schedule Schedule) *Board {
	b := &Board{store: store, writer: fmt.Sprintf("%.8x", sha256.Sum256([]byte(id))), schedule: schedule, sources: make(map[pair]Source)}
	var found listing
	found, b.err = load(ctx, store, b.writer)
	b.listed, b.loaded, b.hasAll = found.objects, found.reports, found.isAll
	b.last = b.loaded[b.writer]
	b.before = b.last
	b.records, b.inherited = make(map[string]record), make(map[string]record)
	maps.Copy(b.records, b.last.Records)
	b.announced = make(map[string]string)
	maps.Copy(b.announced, b.last.Announced)
	b.takeOver()
	b.excluded = make(map[string]bool)
	maps.Copy(b.excluded, b.last.Excluded)
	b.histories = make(map[string]string)
	maps.Copy(b.histories, b.last.Histories)
	for _, s := range b.last.Sources {
		b.sources[pair{s.Topic, s.From}] = s
	}
	return b
}

// Imported notes what an import has left, and its error. from is stored, so it must have no secrets.
// It returns the source as it is now.
func (b *Board) Imported(topic, from string, now time.Time, left Backlog, err error) Source {
	b.mu.Lock()
	defer b.mu.Unlock()
	p := pair{topic, from}
	b.inherit(topic)
	was, isKnown := b.known(p)
	s := was.after(now.UTC(), left, err)
	isOld := now.Sub(was.Checked) >= b.schedule.heartbeat() // the last report may be of a cycle that has left it out
	was.Checked, was.Progress = s.Checked, s.Progress
	was.Retained = s.Retained // it changes with each write to the database, so it waits for the heartbeat
	b.sources[p], b.hasNews = s, b.hasNews || !isKnown || isOld || left.HasMoved || s != was
	return s.at(now, StuckAfter)
}

// Last returns a source as its last import has left it.
func (b *Board) Last(topic, from string, now time.Time) Source {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, _ := b.known(pair{topic, from})
	return s.at(now, math.MaxInt64) // a cycle is running
}

// known returns what the board, or else an earlier report, has of a source. isOwn says that the board has it.
func (b *Board) known(p pair) (s Source, isOwn bool) {
	if s, isOwn = b.sources[p]; isOwn {
		return s, true
	}
	if s, _, _ = b.loaded.lastRead(p.topic); s.From == p.from {
		return s, false
	}
	return Source{Topic: p.topic, From: p.from}, false
}

// Exclude ends the alarms of a source that the sync file leaves out. It adds none to the board, because another file may read that.
func (b *Board) Exclude(topic, from string, now time.Time) {
	b.mu.Lock()
	_, isOwn := b.sources[pair{topic, from}]
	b.hasNews = b.hasNews || !b.excluded[topic]
	b.excluded[topic] = true
	b.mu.Unlock()
	if isOwn {
		b.Imported(topic, from, now, Excluded, nil)
	}
}

// Published notes that the table of a topic has got a version.
func (b *Board) Published(topic string, now time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for p, s := range b.sources {
		if p.topic == topic {
			s.Published = now.UTC()
			b.sources[p], b.hasNews = s, true
		}
	}
}

// KeepsHistory notes the Backlog.Table of a history, which has no source.
func (b *Board) KeepsHistory(topic, table string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.inherit(topic)
	b.hasNews = b.hasNews || b.histories[topic] != table
	if table == "" {
		delete(b.histories, topic)
	} else {
		b.histories[topic] = table
	}
}

// Save ends the cycle. It returns the sources in the order of their topics, also with an error.
func (b *Board) Save(ctx context.Context, now time.Time) ([]Source, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	next := report{writer: b.writer, Began: cmp.Or(b.last.Began, now.UTC()), Previous: b.last.At, At: b.after(now), Unmatched: b.unmatched}
	next.Schedule, next.Gaps = b.schedule, b.before.nextGaps(now)
	if b.schedule.IsByHand || b.before.Schedule.IsByHand {
		next.Gaps, next.Previous = b.before.gaps(), time.Time{}
	}
	if b.schedule.IsPartial {
		next.Unmatched = sortPending(slices.Concat(b.unmatched, b.last.Unmatched))
	}
	isOvertaken := b.last.At.IsZero() || b.last.Schedule.IsPartial || len(b.loaded.since(b.last)) > 0
	next.Schedule.IsPartial = b.schedule.IsPartial && isOvertaken
	next.Excluded = b.excluded
	next.Records, next.Announced = bounded(b.records, now), b.announced
	next.Histories = b.histories
	byName := func(a, b Source) int { return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.From, b.From)) }
	for _, s := range slices.SortedFunc(maps.Values(b.sources), byName) {
		if now.Sub(s.Checked) < forgetAfter {
			next.Sources = append(next.Sources, s.at(now, next.staleAfter()))
		}
	}
	next.Peers = b.peersOf(next)
	b.saved = next
	hasNews := b.hasNews || isOvertaken || !slices.Equal(next.Unmatched, b.last.Unmatched) || next.Schedule.StaleAfter != b.last.Schedule.StaleAfter
	if b.err != nil || !hasNews && now.Sub(b.last.At).Abs() < b.schedule.heartbeat() {
		return next.Sources, b.err
	}
	return next.Sources, b.write(ctx, next)
}

// Removed returns the sources of the topics that an edit has taken out of the sync file, in the first whole cycle after that edit.
// It is called after Save.
func (b *Board) Removed(now time.Time) []Source {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.hasAll {
		return nil
	}
	return b.loaded.removedBy(b.saved, now)
}

// write stores a report, and deletes those that it replaces or that are forgotten.
func (b *Board) write(ctx context.Context, r report) error {
	ctx = staged.With(ctx)
	own := object{b.writer, max(0, r.At.UnixMilli())}
	var old []object
	for _, o := range b.listed {
		if o.writer == b.writer {
			own.millis = max(own.millis, o.millis+1) // whatever the clocks say
		}
		if o.writer == b.writer || r.At.Sub(time.UnixMilli(o.millis)) > forgetAfter {
			old = append(old, o)
		}
	}
	body, err := json.Marshal(r)
	if err == nil {
		err = objstore.PutOnce(ctx, b.store, own.key(), body)
	}
	b.listed = []object{own} // which a second write replaces
	for i := 0; i < len(old) && err == nil; i++ {
		err = b.store.Delete(ctx, old[i].key())
	}
	if err != nil && !errors.Is(err, objstore.ErrExists) { // that is the report of a cycle at the same time
		return fmt.Errorf("save the lag of the sources: %w", err)
	}
	return nil
}
