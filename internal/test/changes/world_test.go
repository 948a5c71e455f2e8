package changes_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// feed delivers the rows of a database in one way.
type feed interface {
	// start makes a new source with a new database, points the sync file at it, and delivers its first rows.
	start()
	steps() []step

	// records returns all that the source has delivered and that counts, in the right order.
	records() []*record
	// want returns the rows that the table should have under the current sync file.
	want() []row

	// resend does what a remedy means by a new snapshot, or by restoring what the source lacks.
	resend()
	// synced tells the feed that the topic has read all of it.
	synced()
}

// world is a source, a sync file with one entry, and a store with the topic "t".
type world struct {
	hasClearedFolder bool // imported files were removed

	*testing.T
	seed    uint64
	rand    *rand.Rand
	counter int
	story   []string

	dir   string
	store *mem.Store
	feed  feed
	entry map[string]string // of the sync file
	order string            // its setting, or ""

	erased []string // ids

	behaves bool   // no step of the history misbehaves
	excuse  string // why the topic may be stopped or suspect now, or ""
}

func newWorld(t *testing.T, seed uint64) *world {
	w := &world{T: t, seed: seed, rand: rand.New(rand.NewPCG(seed, 0)), dir: t.TempDir(), store: new(mem.Store), entry: map[string]string{"topic": "t"}}
	w.behaves = w.oneIn(3)
	switch seed % 4 {
	case 0:
		if seed%8 == 0 {
			w.feed = newEvents(w, newBroker(w))
		} else {
			w.feed = newEvents(w, &pulsarBroker{Broker: brokertest.Start(t, nil), w: w})
		}
	case 1:
		w.feed = newEvents(w, &eventFiles{w: w})
	case 2:
		w.feed = newChangeFiles(w)
	case 3:
		w.feed = newExports(w)
	}
	if w.entry["snapshot"] == "" && w.oneIn(2) {
		w.entry["event-time"], w.order = "at", pick(w, "position", "event_time")
	}
	return w
}

func pick[T any](w *world, choices ...T) T { return choices[w.rand.IntN(len(choices))] }

func (w *world) oneIn(n int) bool { return w.rand.IntN(n) == 0 }

// next returns a number that is greater than all before it.
func (w *world) next() int {
	w.counter++
	return w.counter
}

// newName returns a name for a source. It has no digits, since a sync takes those for a date in the name of the same source.
func (w *world) newName() string {
	return "in" + strings.Map(func(digit rune) rune { return digit - '0' + 'a' }, fmt.Sprint(w.next()))
}

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
}

// misbehave tells of something after which the topic may be stopped or suspect.
func (w *world) misbehave(format string, args ...any) {
	w.excuse = fmt.Sprintf(format, args...)
	w.tell("(!) %s", w.excuse)
}

func (w *world) fail(format string, args ...any) {
	w.Helper()
	w.Fatalf("%s\nthe history, which -seed %d -histories 1 repeats:\n%s", fmt.Sprintf(format, args...), w.seed, strings.Join(w.story, "\n"))
}

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.fail("%v", err)
	}
}

func (w *world) path(name string) string { return filepath.Join(w.dir, name) }

func (w *world) put(name, text string) {
	w.must(os.MkdirAll(filepath.Dir(w.path(name)), 0o700))
	w.must(os.WriteFile(w.path(name), []byte(text), 0o600))
	w.tell("write %s\n\t%s", name, strings.ReplaceAll(strings.TrimSpace(text), "\n", "\n\t"))
}

func (w *world) remove(name string) {
	w.must(os.RemoveAll(w.path(name)))
	w.tell("remove %s", name)
}

func (w *world) syncFile() string {
	var keys []string
	for _, key := range slices.Sorted(maps.Keys(w.entry)) {
		if w.entry[key] != "" {
			keys = append(keys, key+": "+w.entry[key])
		}
	}
	if w.order != "" {
		keys = append(keys, "set: {order: "+w.order+"}")
	}
	return "sources: [{" + strings.Join(keys, ", ") + "}]"
}

// sync runs a cycle or a resync on a store, and returns the result of the topic.
func (w *world) sync(ctx context.Context, store objstore.Store, o ledgerfold.SyncOptions) (ledgerfold.Synced, error) {
	o.Text = []byte(w.syncFile())
	results, err := ledgerfold.New(store, manifest.Env{}).Sync(ctx, w.path("sync.yaml"), o)
	if len(results) != 1 {
		return ledgerfold.Synced{}, errors.Join(fmt.Errorf("%d results", len(results)), err)
	}
	return results[0], err
}

// cycle runs a cycle to its end. Its only error can be that of the topic, which the result has.
func (w *world) cycle(o ledgerfold.SyncOptions) ledgerfold.Synced {
	r, err := w.sync(w.Context(), w.store, o)
	if r.Err == nil {
		w.must(err)
	}
	what := "cycle"
	if o.Resync != "" {
		what = strings.TrimSpace("resync " + o.Missing)
	}
	w.tell("%s with %s: %s, %d messages, %s %v %v", what, w.syncFile(), r.State, r.Messages, r.Health, r.Doubts, r.Err)
	return r
}

// kill runs a cycle or a resync whose process dies at one of its requests.
func (w *world) kill(o ledgerfold.SyncOptions) {
	w.dieWithin(60, func(ctx context.Context, store objstore.Store) {
		r, _ := w.sync(ctx, store, o) // nobody sees the error of a process that was killed
		w.tell("resync %q: %s, %d messages, %v %v", o.Resync, r.State, r.Messages, r.Doubts, r.Err)
	})
}

// dieWithin runs a job whose process dies at one of its first requests.
func (w *world) dieWithin(requests int, job func(context.Context, objstore.Store)) {
	ctx, cancel := context.WithCancel(w.Context())
	defer cancel()
	at, last := int64(w.rand.IntN(requests)), pick(w, fault.Before, fault.After)
	w.tell("kill the next job at request %d", at)
	job(ctx, fault.New(w.store, func(op fault.Op) fault.Fault {
		if op.N < at {
			return fault.None
		}
		if op.N == at {
			return last
		}
		cancel()
		return fault.Before
	}))
}

func (w *world) topic() *ledgerfold.Topic {
	t, err := ledgerfold.New(w.store, manifest.Env{}).Topic(w.Context(), "t")
	w.must(err)
	return t
}

// steps are those that do not depend on the feed.
func (w *world) steps() []step {
	return []step{
		{weight: 3, take: func() { w.kill(ledgerfold.SyncOptions{}) }},
		{weight: 1, take: w.erase},
		{weight: 1, take: w.resyncWithoutCause},
		{weight: 1, take: w.toggle("drop", "secret"), misbehaves: true},
		{weight: 1, take: w.changeOrder, misbehaves: true},
		{weight: 1, take: w.changeSource, misbehaves: true},
	}
}

// toggle returns a step that adds a key to the sync file, or takes it out.
func (w *world) toggle(key, value string) func() { return w.alternate(key, "", value) }

// alternate returns a step that moves a key of the sync file back and forth between two values.
func (w *world) alternate(key, first, second string) func() {
	return func() {
		if w.entry[key] == first {
			w.entry[key] = second
		} else {
			w.entry[key] = first
		}
		w.misbehave("the sync file gets %s: %q", key, w.entry[key])
	}
}

func (w *world) changeOrder() {
	if w.order == "" {
		return
	}
	w.order = map[string]string{"position": "event_time", "event_time": "position"}[w.order]
	w.misbehave("the sync file gets order %s", w.order)
}

func (w *world) changeSource() {
	w.misbehave("the sync file gets another source")
	w.feed.start()
}

// erase erases all rows with one id. They must stay away until the source sends them again.
func (w *world) erase() {
	w.check(false)
	rows := w.latest()
	if len(rows) == 0 {
		return
	}
	id := rows[pick(w, slices.Sorted(maps.Keys(rows))...)]["id"]
	shops := make(map[string]bool)
	for _, r := range w.feed.records() {
		if r.row["id"] == id {
			shops[r.row["shop"]] = true
		}
	}
	if len(shops) > 1 {
		return // which records the erasure reaches would depend on whether the shop is in the key
	}
	var keys [][]byte
	for key, r := range rows {
		if r["id"] == id {
			keys = append(keys, []byte(key))
		}
	}
	for _, r := range w.feed.records() {
		r.isErased = r.isErased || r.row["id"] == id
	}
	w.erased = append(w.erased, id)
	w.tell("erase %s", keys)
	_, err := w.topic().Erase(w.Context(), keys, ledgerfold.EraseOptions{Ages: &ledgerfold.Ages{}, BothKeys: true})
	w.must(err)
}

// acceptLeftOutRows is for the doubt erased_rows. The topic could not tell whether the records of an erased id came after the
// erasure. It has left them out and said so, so they count as erased. What the source sends from now on must arrive.
func (w *world) acceptLeftOutRows() {
	rows := slices.Collect(maps.Values(w.latest()))
	for _, id := range w.erased {
		if slices.ContainsFunc(rows, func(r row) bool { return r["id"] == id }) {
			continue
		}
		for _, r := range w.feed.records() {
			r.isErased = r.isErased || r.row["id"] == id
		}
	}
}

// resyncWithoutCause resyncs a topic that is right. It may be refused, but it must do no harm.
func (w *world) resyncWithoutCause() {
	w.check(false)
	if w.excuse != "" {
		return // it is behind
	}
	r := w.cycle(ledgerfold.SyncOptions{Resync: "t"})
	if r.Err != nil && !errors.Is(r.Err, ledgerfold.ErrResyncRefused) {
		w.fail("the resync of a healthy topic has failed: %v", r.Err)
	}
	w.check(false)
	if r.Messages > 0 {
		w.fail("the resync of a topic that was right has added %d messages: %+v", r.Messages, r.Resync)
	}
}

// check runs cycles until they are quiet, and asserts the rule. A lazy user leaves a topic stopped or suspect for now.
func (w *world) check(isLazy bool) {
	const maxRemedies = 4
	if isLazy && w.excuse == "" {
		w.audit() // with pending changes
	}
	for round := 0; ; round++ {
		r := w.quietCycle()
		lacksNewest := w.entry["snapshot"] != "" && w.entry["newest"] == ""
		if r.State == "behind" && lacksNewest && w.excuse != "" && len(r.Doubts) == 0 {
			return // the whole folder is one export to it, so it waits for the rest, and only then can find the repeated keys
		}
		if r.Err == nil && len(r.Doubts) == 0 {
			w.wantRows(w.feed.want())
			w.audit()
			w.excuse = ""
			w.feed.synced()
			return
		}
		if w.acknowledgesRemovedFiles(r) {
			round--
			continue
		}
		switch {
		case w.excuse == "" && !w.lacksRuleForDeletes(r):
			w.fail("the source has behaved well, but the topic is %s: %v %v", r.Health, r.Doubts, r.Err)
		case isLazy:
			return
		case round == maxRemedies:
			w.fail("after %d remedies the topic is still %s: %v %v", round, r.Health, r.Doubts, r.Err)
		}
		if w.lacksRuleForDeletes(r) {
			w.entry["delete-when"], w.excuse = "Op=D", "the sync file gets the rule that a doubt has asked for"
			continue
		}
		w.repair(r, round)
	}
}

// acknowledgesRemovedFiles answers the one question that a source can get although it behaves well: a folder of DMS that a person has
// cleared looks as after a TRUNCATE. It reports whether there was that doubt.
func (w *world) acknowledgesRemovedFiles(r ledgerfold.Synced) bool {
	for _, d := range r.Doubts {
		if d.Kind == manifest.DoubtEmptiedFolder && w.hasClearedFolder {
			_, err := w.topic().Acknowledge(w.Context(), d.Kind)
			w.must(err)
			w.tell("acknowledge emptied_folder")
			return true
		}
	}
	return false
}

// lacksRuleForDeletes reports whether a cycle rightly asks for the delete-when of DMS, which the sync file may have lost long before.
func (w *world) lacksRuleForDeletes(r ledgerfold.Synced) bool {
	return w.entry["delete-when"] == "" && strings.Contains(fmt.Sprint(r.Doubts), "add delete-when Op=D")
}

// audit checks that a table which is right raises no alarm.
func (w *world) audit() {
	results, err := ledgerfold.New(w.store, manifest.Env{}).Audit(w.Context(), w.path("sync.yaml"), "", ledgerfold.SyncOptions{Text: []byte(w.syncFile())})
	w.tell("audit: %+v", results)
	if err != nil && !errors.Is(err, audit.ErrNoTable) && !errors.Is(err, manifest.ErrTopicNotFound) {
		w.fail("the audit fails: %v", err)
	}
}

// quietCycle runs a cycle, and then one that has nothing new. The health must be the same wherever a user looks.
func (w *world) quietCycle() ledgerfold.Synced {
	first := w.cycle(ledgerfold.SyncOptions{})
	r := w.cycle(ledgerfold.SyncOptions{})
	want := "ok"
	switch {
	case r.Err != nil:
		want = "failing"
	case len(r.Doubts) > 0:
		want = "suspect"
	}
	health, err := w.topic().Health(w.Context())
	w.must(err)
	switch {
	case r.Messages > 0:
		w.fail("a cycle without news has added %d messages", r.Messages)
	case first.Health != want || r.Health != want || health.State != want:
		w.fail("the cycles say %s and %s, and Health says %s; want %s", first.Health, r.Health, health.State, want)
	}
	return r
}
