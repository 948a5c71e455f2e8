package lag

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// syncFile is a schedule, and the versions that its file has had. A version maps topics to their sources.
type syncFile struct {
	path     string
	versions []map[string]string
	now      int                // index of the current version
	last     int                // index of the version of the last whole cycle, or -1
	runs     map[int]int        // how often the cycles of each version have begun after those of another
	began    map[int]time.Time  // when each version had its first cycle of any kind
	ran      map[int]time.Time  // and its last one
	resumed  map[int]time.Time  // after a pause in which its report may have been forgotten
	read     map[string]reading // the last import of each topic by this file
}

// reading is what the oracle knows of a topic: its last import.
type reading struct {
	from string
	at   time.Time
	by   *syncFile

	version   int
	isRemoved bool // the status has said so
}

// editWorld runs edited sync files against an oracle of when each topic was really read.
type editWorld struct {
	*world
	random *rand.Rand
	files  []*syncFile
	read   map[string]reading
	steps  []string
}

// noteHistory gives a topic the history that goes with its source: one that is off, one that fails, or one that works.
func (w *editWorld) noteHistory(b *Board, topic, from string) {
	switch name := topic + manifest.HistorySuffix; {
	case from == "p" && topic < "c":
		b.StopsHistory(name, from)
	case from == "p":
		b.KeepsHistory(name, from, w.now, source.InStore, Cause{Text: "no room for the table"})
	default:
		b.KeepsHistory(name, from, w.now, source.InStore, Cause{})
	}
}

// checkHistory compares the status of a history with that of its main topic.
func (w *editWorld) checkHistory(topic string, main Status) {
	reports, err := Read(w.Context(), &w.store)
	if err != nil {
		w.Fatal(err)
	}
	var m manifest.Manifest
	m.Name = topic + manifest.HistorySuffix
	m.Origin.Topic = "main"
	st := reports.StatusOf(&m, w.now)
	if len(main.Sources) == 0 || main.Sources[0].From == "p" && topic < "c" {
		if len(st.Sources) > 0 || st.IsSwitchedOff != (len(main.Sources) > 0) {
			w.fail("no sync fills the history of %s, but it has the status %+v", topic, st)
		}
		return
	}
	if len(st.Sources) != 1 || !st.Synced.Equal(main.Synced) {
		w.fail("the history of %s has the status %+v, and the topic %+v", topic, st, main)
	}
	got, want := st.Sources[0], main.Sources[0]
	fails := want.IsFailing() || want.From == "p" && !want.IsRemoved
	if (got.State == Stale) != (want.State == Stale) || got.IsRemoved != want.IsRemoved || got.IsFailing() != fails {
		w.fail("the history of %s has the source %+v, and the topic %+v", topic, got, want)
	}
}

var editedTopics = []string{"a", "b", "c", "d", "e"}

// noTopic stands for a source whose first import fails.
const noTopic = "none"

func failureOf(from string) error {
	if strings.HasPrefix(from, "bad") {
		return Cause{Text: "no such source"}
	}
	return nil
}

func pick[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

func (w *editWorld) note(format string, args ...any) {
	w.steps = append(w.steps, w.now.Format(time.DateTime)+" "+fmt.Sprintf(format, args...))
}

func (w *editWorld) fail(format string, args ...any) {
	w.Fatalf("%s, after:\n%s", fmt.Sprintf(format, args...), strings.Join(w.steps, "\n"))
}

func (w *editWorld) edit(f *syncFile) {
	version := maps.Clone(f.versions[f.now])
	switch topic := pick(w.random, editedTopics...); w.random.IntN(4) {
	case 0:
		delete(version, topic)
	case 1:
		version[noTopic] = "bad" + f.path
	default:
		version[topic] = pick(w.random, "k", "p", "bad")
	}
	f.now = slices.IndexFunc(f.versions, func(other map[string]string) bool { return maps.Equal(other, version) })
	if f.now < 0 {
		f.now = len(f.versions)
		f.versions = append(f.versions, version)
	}
}

// sync runs a cycle of a file, for all its topics or only one.
func (w *editWorld) sync(f *syncFile, only string) (removed []Source) {
	version := f.versions[f.now]
	w.now = w.now.Add(time.Second)
	if f.began[f.now].IsZero() {
		f.began[f.now] = w.now
	}
	if w.now.Sub(f.ran[f.now]) >= forgetAfter {
		f.resumed[f.now] = w.now
	}
	f.ran[f.now] = w.now
	w.note("sync %s, version %d: %v %s", f.path, f.now, version, only)
	b := Open(w.Context(), &w.store, fmt.Sprint(f.path, version), Schedule{File: f.path, StaleAfter: time.Hour, IsPartial: only != ""})
	for topic, from := range version {
		switch {
		case only != "" && topic != only:
		case topic == noTopic:
			b.Unmatched(from, w.now, failureOf(from))
		default:
			b.Imported(topic, from, w.now, source.NoLag, failureOf(from))
			w.noteHistory(b, topic, from)
			w.read[topic] = reading{from, w.now, f, f.now, false}
			f.read[topic] = w.read[topic]
		}
	}
	if _, err := b.Save(w.Context(), w.now); err != nil {
		w.Fatal(err)
	}
	if err := b.Forget(w.Context(), editedTopics, w.now); err != nil {
		w.Fatal(err)
	}
	return b.Removed(w.now)
}

// check compares the status of each topic with the oracle.
func (w *editWorld) check() {
	heartbeat := Schedule{}.heartbeat()
	for _, topic := range editedTopics {
		st := w.status(topic)
		w.checkHistory(topic, st)
		last, isRead := w.read[topic]
		if len(st.Sources) == 0 && !isRead && st.Synced.IsZero() {
			continue
		}
		if len(st.Sources) != 1 || !isRead {
			w.fail("%s has the sources %+v, and was read as %+v", topic, st.Sources, last)
		}
		s, age := st.Sources[0], w.now.Sub(last.at)
		mayFail, mustFail := w.failsBeside(topic, last)
		if mustFail && !s.IsFailing() && s.State != Stale {
			w.fail("%s is %s, although another file fails at it", topic, s.State)
		}
		if mayFail && s.IsFailing() {
			continue
		}
		isInFile := last.by.now == last.version && last.by.last == last.version
		switch {
		case s.From != last.from:
			w.fail("%s has the source %s, want %s", topic, s.From, last.from)
		case st.Synced.After(last.at), last.at.Sub(st.Synced) > heartbeat:
			w.fail("%s was read at %s, and not at %s", topic, last.at, st.Synced)
		case age > time.Hour && s.State != Stale:
			w.fail("%s is %s, although it was read %s ago", topic, s.State, age)
		case isInFile && (s.IsRemoved || s.State == Stale && age < time.Hour-heartbeat):
			w.fail("%s is stale, although it was read %s ago", topic, age)
		case last.isRemoved && s.State != Stale:
			w.fail("the alarm of %s has ended, although nothing has read it", topic)
		case s.State != Stale && s.IsFailing() != (failureOf(last.from) != nil):
			w.fail("%s is %s with the source %s", topic, s.State, last.from)
		}
		last.isRemoved = s.IsRemoved && last.by.now != last.version
		w.read[topic] = last
	}
}

// failsBeside reports whether the status may or must show the failure of another file than the one that has read a topic last.
func (w *editWorld) failsBeside(topic string, last reading) (may, must bool) {
	for _, f := range w.files {
		other, isRead := f.read[topic]
		age := w.now.Sub(other.at)
		if f == last.by || !isRead || failureOf(other.from) == nil || age > time.Hour || other.at.Before(last.by.began[last.version]) {
			continue
		}
		may = true
		must = must || age < time.Hour-(Schedule{}).heartbeat() && f.last == other.version && other.at.After(last.by.resumed[last.version])
	}
	return may, must
}

// wholeCycle runs one, and checks what it must reveal at once. A version that comes back twice may be a sync of its own, so only
// check applies to it.
func (w *editWorld) wholeCycle(f *syncFile) {
	before, version := f.last, f.versions[f.now]
	isNew := f.began[f.now].IsZero()
	f.last = f.now
	if before != f.now {
		f.runs[f.now]++
	}
	removed := w.sync(f, "")
	for _, s := range removed {
		if version[s.Topic] != "" || !w.status(s.Topic).Sources[0].IsRemoved {
			w.fail("%s is reported as removed", s.Topic)
		}
	}
	if before < 0 || before == f.now || version[noTopic] != "" { // a source that fails may have the missing topics
		return
	}
	for topic, last := range w.read {
		isDropped := last.by == f && last.version == before && shareASource(version, f.versions[before])
		isFailing, _ := w.failsBeside(topic, last)
		if isDropped && !isFailing && (isNew || f.runs[before] == 1) && w.status(topic).Sources[0].State != Stale {
			w.fail("%s has left its file unnoticed", topic)
		}
	}
}

func shareASource(a, b map[string]string) bool {
	for topic, from := range a {
		if topic != noTopic && slices.Contains(slices.Collect(maps.Values(b)), from) {
			return true
		}
	}
	return false
}

// checkPending compares the failing sources without a topic with the file, just after a whole cycle.
func (w *editWorld) checkPending(f *syncFile) {
	reports, err := Read(w.Context(), &w.store)
	if err != nil {
		w.Fatal(err)
	}
	isPending := slices.ContainsFunc(reports.Pending(editedTopics, w.now), func(p Pending) bool { return p.From == "bad"+f.path })
	isRepeated := false
	for version, runs := range f.runs {
		isRepeated = isRepeated || runs > 1 && f.versions[version][noTopic] != ""
	}
	if fails := f.versions[f.now][noTopic] != ""; fails != isPending && (fails || !isRepeated) {
		w.fail("a source of %s fails: %t, is pending: %t", f.path, fails, isPending)
	}
}

func (w *editWorld) retire(topic string) {
	w.note("retire %s", topic)
	wasStale := slices.ContainsFunc(w.status(topic).Sources, func(s Source) bool { return s.State == Stale })
	hasRetired, err := Retire(w.Context(), &w.store, topic, w.now)
	if err != nil || hasRetired != wasStale {
		w.fail("Retire: %t, %v", hasRetired, err)
	}
	if hasRetired {
		delete(w.read, topic)
		for _, f := range w.files {
			delete(f.read, topic)
		}
	}
}

func (w *editWorld) step() {
	f, topic := pick(w.random, w.files...), pick(w.random, editedTopics...)
	switch n := w.random.IntN(20); {
	case n < 4:
		w.edit(f)
	case n < 7:
		f.now = w.random.IntN(len(f.versions)) // an edit is undone
	case n < 15:
		w.wholeCycle(f)
		w.checkPending(f)
	case n < 16 && f.versions[f.now][topic] != "":
		if f.last != f.now {
			f.last = -1
			f.runs[f.now]++
		}
		w.sync(f, topic)
	case n < 17:
		w.retire(topic)
	default:
		w.now = w.now.Add(pick(w.random, time.Minute, 7*time.Minute, 25*time.Minute, 2*time.Hour, forgetAfter))
	}
}

func TestTheStatusFollowsEditedSyncFiles(t *testing.T) {
	tier.Slow(t)
	seeds := []uint64{1917, 3285, 3371} // rare histories in which two files read one topic
	for seed := range uint64(tier.Rounds(t, 30, 100, 300)) {
		seeds = append(seeds, seed)
	}
	for _, seed := range seeds {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &editWorld{world: &world{T: t, now: start}, random: rand.New(rand.NewPCG(seed, 0)), read: make(map[string]reading)}
			for _, topic := range editedTopics[:1+seed%2] {
				versions := []map[string]string{{topic: "k", "e": "k"}}
				w.files = append(w.files, &syncFile{
					path: "/" + topic, versions: versions, last: -1, runs: map[int]int{},
					began: map[int]time.Time{}, ran: map[int]time.Time{}, resumed: map[int]time.Time{}, read: map[string]reading{},
				})
			}
			for range 50 {
				w.step()
				w.check()
			}
		})
	}
}

// countingStore counts the requests that read or write a report.
type countingStore struct {
	objstore.Store
	gets, puts int
}

func (s *countingStore) Get(ctx context.Context, key string, most int64) ([]byte, error) {
	s.gets++
	return s.Store.Get(ctx, key, most)
}

func (s *countingStore) Put(ctx context.Context, key string, body objstore.Body) error {
	s.puts++
	return s.Store.Put(ctx, key, body)
}

func TestSyncsThatLookLikeEditsAreHealthyAndCheapOnceTheyTakeTurns(t *testing.T) {
	w := &world{T: t, now: start}
	store := &countingStore{Store: &w.store}
	round := func() {
		for _, topic := range editedTopics {
			w.now = w.now.Add(time.Second)
			b := Open(t.Context(), store, topic, Schedule{File: "/app/ledgerfold.yaml"})
			b.Imported(topic, "${DATABASE_URL}", w.now, source.NoLag, nil)
			if _, err := b.Save(t.Context(), w.now); err != nil {
				t.Fatal(err)
			}
		}
	}
	round()
	round()
	store.gets, store.puts = 0, 0
	round()
	if store.gets != len(editedTopics) || store.puts != 0 {
		t.Errorf("%d GETs and %d PUTs, want one GET for each idle cycle", store.gets, store.puts)
	}
	for _, topic := range editedTopics {
		if s := w.status(topic).Sources[0]; s.State != OK {
			t.Errorf("%s: %+v", topic, s)
		}
	}
}

func TestAReportFromTheFutureHidesNoFailure(t *testing.T) {
	w := &world{T: t, now: start}
	w.cycle(24*time.Hour, "ahead", w.imports("k", source.NoLag, nil))
	w.cycle(-24*time.Hour, "edited", w.imports("p", source.Lag{}, Cause{Text: "down"}))
	w.want("p failing 0 0 down")
}

func TestAnUndoneEditKeepsThePaceOfTheSchedule(t *testing.T) {
	w := &world{T: t, now: start, schedule: Schedule{File: "/a.yaml"}}
	w.cycle(0, "first", w.imports("k", source.NoLag, nil))
	for range 20 {
		w.cycle(20*time.Minute, "edited", w.imports("k", source.NoLag, nil))
	}
	w.cycle(20*time.Minute, "first", w.imports("k", source.NoLag, nil))
	w.now = w.now.Add(2 * time.Hour)
	w.want("k stale 0 7200")
}

func TestAnEditIsRecognizedAgainLater(t *testing.T) {
	w := &world{T: t, now: start, schedule: Schedule{File: "/a.yaml"}}
	for range 3 {
		for range 9 {
			w.cycle(10*time.Minute, "right", w.imports("k", source.NoLag, nil))
		}
		w.want("k ok 0 0")
		w.cycle(time.Minute, "mistaken", func(b *Board) { b.Imported("ordrs", "k", w.now, source.NoLag, nil) })
		w.want("k stale 0 60")
	}
}

func TestAShardNoticesThatItsOnlyTopicIsRemoved(t *testing.T) {
	w := &world{T: t, now: start, schedule: Schedule{File: "/a.yaml", Shard: "0/2", Froms: []string{"k", "p"}}}
	w.cycle(0, "first", w.imports("k", source.NoLag, nil))
	w.schedule.Froms = []string{"p"}
	w.cycle(time.Minute, "edited", func(*Board) {})
	w.want("k stale 0 60")
}

func TestReportsWithoutAScheduleAreNoEdits(t *testing.T) {
	w := &world{T: t, now: start}
	w.cycle(0, "one shard", w.imports("k", source.NoLag, nil))
	w.cycle(time.Minute, "another", func(b *Board) { b.Imported("other", "k", w.now, source.NoLag, nil) })
	w.want("k ok 0 0")
}
