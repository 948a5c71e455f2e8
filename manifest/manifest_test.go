package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

var epoch = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// tester is a test or a try of a property.
type tester interface {
	rapid.TB
	Context() context.Context
}

// env has the time epoch, and makes the given ids first.
func env(ids ...string) Env {
	n := 0
	return Env{Now: func() time.Time { return epoch }, Pause: noPause, Sleep: noSleep, NodeBytes: 4 << 10, NewID: func() string {
		if n++; n <= len(ids) {
			return ids[n-1]
		}
		return NewID()
	}}
}

func noPause(ctx context.Context, n int) error {
	if n >= 5 {
		return errors.New("gave up")
	}
	return ctx.Err()
}

// noSleep is a Sleep that does not wait.
func noSleep(ctx context.Context, _ time.Duration) error { return ctx.Err() }

// newTopic creates the topic orders with the id T1.
func newTopic(t tester, s objstore.Store) *Topic {
	t.Helper()
	topic, err := create(s, t, "orders", "T1")
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

// newFormat1Topic is newTopic with settings that need no feature.
func newFormat1Topic(t tester, s objstore.Store) *Topic {
	t.Helper()
	topic, err := Create(t.Context(), s, NewTopic{Name: "orders", Settings: unstoredSettings()}, env("T1", "C0"))
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

func create(s objstore.Store, t tester, name, id string) (*Topic, error) {
	return Create(t.Context(), s, NewTopic{Name: name}, env(id, "C0"))
}

// through is the same topic, opened by another process through another store.
func through(t *Topic, s objstore.Store) *Topic {
	return &Topic{store: s, env: t.env, name: t.name, slot: t.slot, id: t.id, hasher: t.hasher}
}

// before returns s. do is called once, before the first call of a verb for a key that ends
// with suffix.
func before(s objstore.Store, verb fault.Verb, suffix string, do func()) objstore.Store {
	var once sync.Once
	return fault.New(s, func(op fault.Op) fault.Fault {
		if op.Verb == verb && strings.HasSuffix(op.Key, suffix) {
			once.Do(do)
		}
		return fault.None
	})
}

func versionKey(topic *Topic, v Version) string { return topic.versions().key(uint64(v)) }

func latest(t tester, topic *Topic) *Manifest {
	t.Helper()
	m, err := topic.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func at(ledger, entry int64) segments.Position { return segments.At(ledger, entry) }

// stretch is a segment of (after, through] with one row for each entry, all in the ledger of
// through. Its objects are names only.
func stretch(name string, after, through segments.Position) Segment {
	object, index := keysOf(name, after)
	return Segment{
		Range: segments.Range{After: after, Through: through}, Object: object, Index: index,
		Info: segments.Info{Counts: segments.Counts{Messages: through.Entry - firstOf(after, through) + 1}},
	}
}

func firstOf(after, through segments.Position) int64 {
	if after.Ledger == through.Ledger {
		return after.Entry + 1
	}
	return 0
}

// keysOf returns the keys of a segment that is called <job>/<name>.
func keysOf(name string, after segments.Position) (object, index string) {
	job, name, _ := strings.Cut(name, "/")
	return SegmentKeys(JobID(job), name, after)
}

// appending appends stretches after the last entry of a topic.
func appending(list ...Segment) Append {
	e := Append{After: list[0].Range.After, Segments: list}
	for _, s := range list {
		last := s.Range.Through
		if n := len(e.Ledgers); n > 0 && e.Ledgers[n-1].Ledger == last.Ledger {
			e.Ledgers[n-1].Last = last.Entry
			continue
		}
		e.Ledgers = append(e.Ledgers, segments.Ledger{Ledger: last.Ledger, First: firstOf(s.Range.After, last), Last: last.Entry})
	}
	return e
}

// appendTo appends one segment to m.
func appendTo(m *Manifest, job string, through segments.Position) Append {
	return appending(stretch(job+"/0", m.Last, through))
}

// listOf is a list that is in the manifest itself.
func listOf[T item](items ...T) list[T] { return list[T]{Items: items} }

// built is m with lists, of a topic without a store.
func built(m Manifest, l lists) *Manifest {
	m.lists, m.nodes = l, &nodes{topic: &Topic{env: env()}, cache: new(cache)}
	return &m
}

// all reads a list of segments.
func all(t tester, segments iter.Seq2[*Segment, error]) []*Segment {
	t.Helper()
	list, err := Collect(segments)
	if err != nil {
		t.Fatal(err)
	}
	return list
}

// mustCommit commits an edit as commit C<id> of job J<id>.
func mustCommit(t *testing.T, topic *Topic, id string, e Edit) *Manifest {
	t.Helper()
	m, err := topic.Commit(t.Context(), attempt(id, e))
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func attempt(id string, e Edit) Change {
	return Change{Commit: CommitID("C" + id), Job: JobID("J" + id), Now: epoch.Add(time.Hour), Edit: e}
}

func mustDelete(t *testing.T, topic *Topic) {
	t.Helper()
	if err := topic.Delete(t.Context(), attempt("delete", nil)); err != nil {
		t.Fatal(err)
	}
}

// commitsOf lists the commit ids of the topic's versions, oldest first.
func commitsOf(t *testing.T, topic *Topic) []CommitID {
	t.Helper()
	var ids []CommitID
	for m, err := range topic.Versions(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, m.Commit)
	}
	return ids
}

func putAll(t *testing.T, topic *Topic, keys ...string) {
	t.Helper()
	for _, key := range keys {
		if err := topic.Put(t.Context(), key, strings.NewReader(key)); err != nil {
			t.Fatal(err)
		}
	}
}

// putObjects puts the objects of segments.
func putObjects(t tester, topic *Topic, list ...Segment) {
	t.Helper()
	for _, s := range list {
		for _, g := range s.objects() {
			if err := topic.Put(t.Context(), g.Key, strings.NewReader(g.Key)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// newUsedTopic creates a topic with five versions, an hour apart, the objects that they name,
// and those of two jobs that no version names.
//
//	1  J1 appends 0:4    2  J2 compacts it    3  J3 appends 1:2
//	4  J4 compacts that, and deletes a row of J2's segment
//	5  J5 trims ledger 0
func newUsedTopic(t *testing.T, s objstore.Store) *Topic {
	topic := newTopic(t, s)
	first, second := stretch("J1/0", segments.None, at(0, 4)), stretch("J3/0", at(0, 4), at(1, 2))
	folded, last := stretch("J2/0", segments.None, at(0, 4)), stretch("J4/0", at(0, 4), at(1, 2))
	deleted := DeletionVector{Object: DeletionsKey("J4", "0", segments.None), Rows: 1}
	putObjects(t, topic, first, second, folded, last)
	putAll(t, topic, deleted.Object, "d/H9/0_0.0.arrow", "d/J9/0_0.0.arrow")
	for i, edit := range []Edit{
		appending(first),
		Compact{From: segments.None, To: at(0, 4), Outputs: []Segment{folded}},
		appending(second),
		Compact{From: at(0, 4), To: at(1, 2), Outputs: []Segment{last}, Deletions: []DeletionUpdate{{Object: folded.Object, Now: deleted}}},
		Trim{Through: at(0, 4)},
	} {
		c := attempt(fmt.Sprint(i+1), edit)
		c.Now = epoch.Add(time.Duration(i+1) * time.Hour)
		if _, err := topic.Commit(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	return topic
}

// objectsOf lists the objects in the topic's folders of data and manifests. The numbers of
// versions are without most zeros, and the other names without places.
func objectsOf(t tester, topic *Topic) []string {
	t.Helper()
	var keys []string
	for _, folder := range []string{"b/", "d/", "m/", "p/", "x/"} {
		for entry, err := range topic.store.List(t.Context(), topic.key(folder), "") {
			if err != nil {
				t.Fatal(err)
			}
			key, _, _ := strings.Cut(strings.TrimPrefix(entry.Key, topic.key("")), "_")
			keys = append(keys, strings.Replace(key, "0000000000000000000", "", 1))
		}
	}
	return keys
}

// namesOf lists the objects that m names.
func namesOf(t tester, m *Manifest) (keys []string) {
	t.Helper()
	for _, s := range slices.Concat(all(t, m.Originals(t.Context(), All)), all(t, m.Compacted(t.Context(), All))) {
		for _, g := range s.objects() {
			keys = append(keys, g.Key)
		}
	}
	for _, l := range m.lists.nodes(lists{}) {
		for ; l.now != nil; l = l.above() {
			for ref, err := range scanBackward(t.Context(), m.nodes, *l.now) {
				if err != nil {
					t.Fatal(err)
				}
				keys = append(keys, ref.Object)
			}
		}
	}
	return keys
}

// wantObjects checks that all objects exist that m names.
func wantObjects(t tester, topic *Topic, m *Manifest) {
	t.Helper()
	for _, object := range namesOf(t, m) {
		if _, err := topic.store.Get(t.Context(), topic.key(object), 1<<20); err != nil {
			t.Errorf("version %d: %v", m.Version, err)
		}
	}
}

// encoding is m as bytes, to compare.
func encoding(t tester, m *Manifest) string {
	t.Helper()
	body, err := encode(m)
	if err != nil {
		t.Fatal(err)
	}
	return string(body)
}

func TestAVersionIsWhatItsEditsMade(t *testing.T) {
	topic := newTopic(t, new(mem.Store))
	m := latest(t, topic)
	if m.Version != 0 || m.Kind != "create" || !m.Last.IsNone() || m.Settings != DefaultSettings() {
		t.Fatalf("version 0 is %+v", m)
	}
	m = mustCommit(t, topic, "1", appendTo(m, "J1", at(0, 4)))
	second := appendTo(m, "J2", at(1, 2))
	second.Producers = []Producer{{Name: "p", Epochs: []Epoch{{Epoch: 1, Sequence: 7, Position: at(1, 2), Added: 5}}}}
	second.Sources, second.Transactions = []Source{{Name: "file", Lines: 3}}, []txnfilter.Interval{txnfilter.Interval(opening(7, at(1, 0), at(0, 4)))}
	mustCommit(t, topic, "2", second)
	out := stretch("J3/0", segments.None, at(0, 4))
	out.CompactedAt, out.LiveTombstones = epoch, 1
	original, _ := keysOf("J1/0", segments.None)
	mustCommit(t, topic, "3", Compact{
		From: segments.None, To: at(0, 4), Inputs: []string{original}, Outputs: []Segment{out},
		Report: Report{Rows: RowAccount{In: 5, Kept: 5}},
	})
	deleted := DeletionVector{Object: DeletionsKey("J4", "0", segments.None), Bytes: 3, SHA256: "00", Rows: 1}
	mustCommit(t, topic, "4", Compact{From: at(0, 4), To: at(0, 4), Deletions: []DeletionUpdate{{Object: out.Object, Now: deleted}}})
	m = mustCommit(t, topic, "5", Trim{Through: at(0, 4)})

	got := latest(t, topic)
	if got, want := encoding(t, got), encoding(t, m); got != want {
		t.Errorf("read back\n%s, committed\n%s", got, want)
	}
	producer, _, producerErr := got.Producer(t.Context(), "p")
	source, _, sourceErr := got.Source(t.Context(), "file")
	if err := errors.Join(producerErr, sourceErr, got.Check(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got.Version != 5 || got.Horizon != at(0, 4) || got.MaxRead != at(0, 4) || got.Last != at(1, 2) || got.FirstRetained != at(1, 0) ||
		got.CompactedTotals().Live != 4 || !got.CompactedTotals().Tombstones.IsZero() || got.OriginalTotals().Items != 1 ||
		producer.Epochs[0].Sequence != 7 || source.Lines != 3 {
		t.Errorf("version 5 is %+v", got)
	}
	if third, err := topic.At(t.Context(), 3); err != nil || third.Report.Rows.In != 5 || third.OriginalTotals().Items != 2 {
		t.Errorf("At(3) = %+v, %v", third, err)
	}
	if _, err := topic.At(t.Context(), 6); !errors.Is(err, ErrVersionNotFound) {
		t.Errorf("At(6) = %v, want ErrVersionNotFound", err)
	}
}

func TestTimesOfVersionsNeverGoBack(t *testing.T) {
	topic := newTopic(t, new(mem.Store))
	settings := DefaultSettings()
	for i, minute := range []int{10, 5, 20} {
		was := settings
		settings.MinLag++
		c := attempt(fmt.Sprint(i+1), Set{Was: was, Now: settings})
		c.Now = epoch.Add(time.Duration(minute) * time.Minute)
		if _, err := topic.Commit(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct {
		minute int
		want   Version
	}{{0, 0}, {9, 0}, {10, 2}, {19, 2}, {20, 3}, {99, 3}} {
		m, err := topic.AsOf(t.Context(), epoch.Add(time.Duration(c.minute)*time.Minute))
		if err != nil || m.Version != c.want {
			t.Errorf("as of minute %d: %v, %v, want version %d", c.minute, m, err, c.want)
		}
	}
	if _, err := topic.AsOf(t.Context(), epoch.Add(-time.Second)); !errors.Is(err, ErrVersionNotFound) {
		t.Errorf("as of before the topic = %v, want ErrVersionNotFound", err)
	}
}

func TestNewIDs(t *testing.T) {
	topic := &Topic{env: Env{}.withDefaults()}
	first := topic.NewJobID(nil)
	for _, m := range []*Manifest{nil, {}, {MinJob: first}, {MinJob: "01ARZ3NDEKTSV4RRFFQ69G5FAV"}, {MinJob: "6ZZZZZZZZZZZZZZZZZZZZZZZZZ"}} {
		if id := topic.NewJobID(m); m != nil && id <= m.MinJob || id == first || len(id) != len(first) {
			t.Errorf("the job id %s is shut out by %+v", id, m)
		}
	}
	if a, b := topic.NewCommitID(), topic.NewCommitID(); a >= b {
		t.Errorf("ids do not increase: %s, %s", a, b)
	}
}

// An object that was put twice on its way to the store is a success, and other bytes at the
// same key are an error.
func TestPutAcceptsItsOwnObject(t *testing.T) {
	topic := newTopic(t, new(mem.Store))
	twice := through(topic, fault.New(topic.store, fault.Rule{Verb: fault.Put, Fault: fault.Twice}.Hook()))
	body := bytes.Repeat([]byte("x"), 5<<20)
	if err := twice.Put(t.Context(), "d/J1/1", bytes.NewReader(body)); err != nil {
		t.Errorf("Put = %v", err)
	}
	body[len(body)-1] = 'y'
	if err := topic.Put(t.Context(), "d/J1/1", bytes.NewReader(body)); !errors.Is(err, objstore.ErrExists) {
		t.Errorf("Put of other bytes = %v, want ErrExists", err)
	}
}

// The last object of a chain is found, however many there are and whatever is missing, and the
// requests hardly grow.
func TestTheLastOfALongChain(t *testing.T) {
	for _, n := range []uint64{0, 1, listedAtOnce - 1, listedAtOnce, listedAtOnce + 1, 2 * listedAtOnce, 100_000} {
		store := new(mem.Store)
		c := chain{store: store, folder: "m/"}
		for i := range n {
			if i%1000 == 7 && i < n/2 {
				continue // deleted
			}
			if err := store.Put(t.Context(), c.key(i), strings.NewReader("{}")); err != nil {
				t.Fatal(err)
			}
		}
		counted := count.New(store)
		c.store = counted
		_, found, ok, err := c.last(t.Context(), 0)
		last := found.n
		if err != nil || ok != (n > 0) || ok && last != n-1 {
			t.Errorf("the last of %d is %d, %v, %v", n, last, ok, err)
		}
		if used := counted.Snapshot().Requests(); used > 30 {
			t.Errorf("%d requests to find the last of %d", used, n)
		}
	}
}
