package compactor

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

// smallMemory holds the run of one original of newPagelessWorld, and some hundred keys.
const smallMemory = 160 << 10

// addChanges adds originals without pages. Most rows have new keys, some replace or delete earlier ones, and one key is hot.
func (w *world) addChanges(d *rand.Rand, from, to int) {
	for n := from; n < to; n++ {
		var lines []string
		for i := range 1000 {
			key := 1000*n + i
			switch d.IntN(20) {
			case 0, 1:
				key = d.IntN(key + 1)
			case 2:
				key = 0
			}
			value := fmt.Sprintf(`={"m%d":%d}`, d.IntN(3), n)
			if d.IntN(50) == 0 {
				value = ""
			}
			lines = append(lines, fmt.Sprintf("%d:%d k%d%s event=%d", n, i, key, value, 1+d.IntN(1000)))
		}
		w.Add(lines...)
	}
}

// doRounds does a saved plan, with or without its hash tasks.
func (w *world) doRounds(topic *manifest.Topic, tasks int, hashes bool) Result {
	w.Helper()
	plan, p := w.savePlan(tasks)
	if !p.isShuffled() || p.Left != nil {
		w.Fatalf("the plan has the batches %v, and leaves %+v", p.Batches, p.Left)
	}
	for _, index := range slices.Concat(p.Rounds()...) {
		if hashes || index < len(p.Tasks) {
			_, err := Do(context.Background(), topic, plan, index, w.job())
			w.Must(err)
		}
	}
	r, err := Finish(context.Background(), topic, plan, w.job())
	w.Must(err)
	return r
}

func TestAShuffleFoldsAsAJoinDoes(t *testing.T) {
	tier.Slow(t)
	rules := []string{"order=event_time", "fold=partial", "fold=last", "fold=first", "fold=all"}
	for _, rule := range rules[:tier.Rounds(t, 2, len(rules), len(rules))] {
		var worlds [3]*world
		for i := range worlds {
			worlds[i] = newPagelessWorld(t, 0, rule)
		}
		direct, alone, shared := worlds[0], worlds[1], worlds[2]
		alone.policy.Memory, shared.policy.Memory = smallMemory, smallMemory
		for round := range 2 { // the second has older segments
			for _, w := range worlds {
				w.addChanges(rand.New(rand.NewPCG(1, uint64(round))), 8*round, 8*round+8)
			}
			want, before := direct.run(), alone.Head().Version
			for w, got := range map[*world]Result{alone: alone.run(), shared: shared.doRounds(shared.Topic.Topic, 3, round == 0)} {
				if got.Report != want.Report || got.Moved != want.Moved || !slices.Equal(w.rows(), direct.rows()) {
					t.Fatalf("%s, round %d: %+v and %+v, want %+v and %+v, or other rows", rule, round, got.Report, got.Moved, want.Report, want.Moved)
				}
				w.verify()
				w.wantNoOrphans(nil)
			}
			if commits := alone.Head().Version - before; commits != 1 {
				t.Errorf("%s: %d commits", rule, commits)
			}
		}
	}
}

// counted returns the topic through a store that counts the reads of segments and of key indexes.
func (w *world) counted() (topic *manifest.Topic, data, indexes *atomic.Int64) {
	data, indexes = new(atomic.Int64), new(atomic.Int64)
	topic, _ = w.hooked(func(_ int64, op fault.Op) fault.Fault {
		if op.Verb == fault.ReadAt && strings.Contains(op.Key, "/d/") {
			data.Add(1)
		}
		if op.Verb == fault.ReadAt && strings.Contains(op.Key, "/x/") {
			indexes.Add(1)
		}
		return fault.None
	})
	return topic, data, indexes
}

// An original is opened twice. Its keys are read once, and one more read sees that the moved file is whole.
func TestAShuffleReadsEachOriginalAsOftenInAnyBacklog(t *testing.T) {
	tier.Slow(t)
	for _, originals := range []int{4, 40} {
		for _, tasks := range []int{0, 8} {
			w := newPagelessWorld(t, originals)
			w.policy.Memory = smallMemory
			topic, data, indexes := w.counted()
			if tasks == 0 {
				_, err := Run(t.Context(), topic, w.job())
				w.Must(err)
			} else {
				w.doRounds(topic, tasks, originals == 4)
			}
			if n := int64(originals); data.Load() != 2*n || indexes.Load() != 2*n {
				t.Errorf("%d originals, %d tasks: %d reads of segments, and %d of key indexes", originals, tasks, data.Load(), indexes.Load())
			}
			if got, want := len(w.rows()), 900*originals+100; got != want {
				t.Errorf("%d rows are live, want %d", got, want)
			}
		}
	}
}

func TestWithoutADiskARunTakesSteps(t *testing.T) {
	w := newPagelessWorld(t, 6)
	w.policy.Memory = smallMemory
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	before := w.Head().Version
	w.run()
	if steps := w.Head().Version - before; steps < 2 || len(w.rows()) != 5500 {
		t.Errorf("%d rows are live after %d steps", len(w.rows()), steps)
	}
	w.wantNoOrphans(nil)
}

func TestATaskFindsDamageInTheFilesOfItsPlan(t *testing.T) {
	w := newPagelessWorld(t, 4)
	plan, p := w.savePlan(2)
	for _, index := range p.Rounds()[0] {
		_, err := w.do(plan, index)
		w.Must(err)
	}
	c, err := openCheckpoint(t.Context(), w.Topic.Topic, plan)
	w.Must(err)
	directory := func(body []byte) []byte {
		body[directoryItemBytes+1] ^= 1
		return body
	}
	lastSection := func(body []byte) []byte {
		body[len(body)-1] ^= 1
		return body
	}
	for _, damage := range []func([]byte) []byte{directory, lastSection, cutOff} {
		restore := w.replace(sharedExchange{c}.key(runName(0)), damage)
		if _, err := w.do(plan, 1); !errors.Is(err, segments.ErrCorrupt) {
			t.Errorf("got %v", err)
		}
		restore()
	}
	w.replace(sharedExchange{c}.key(runName(0)), flipped)
	w.policy.TaskBytes = 1
	if r := w.run(); !r.Resumed || len(w.rows()) != 3700 {
		t.Errorf("a run has left %d rows, resumed: %t", len(w.rows()), r.Resumed)
	}
	w.wantNoOrphans(nil)
}

func TestAForecastOfAShuffleIsThatOfAJoin(t *testing.T) {
	w := newPagelessWorld(t, 6)
	var all []Footprint
	for _, policy := range []Policy{{}, {Memory: smallMemory}} {
		p, err := NewPlan(t.Context(), w.Topic.Topic, w.Head(), Job{Policy: policy})
		w.Must(err)
		f, err := p.Forecast(t.Context(), w.Topic.Topic, w.Head(), policy, true)
		w.Must(err)
		all = append(all, f.After)
	}
	if all[0] != all[1] || all[0].Segments != 6 {
		t.Errorf("the footprints are %+v", all)
	}
}

func TestTheRequestsOfASharedShuffleAreLinearInItsRows(t *testing.T) {
	tier.Slow(t)
	requestsFor := func(originals int) (all int64, byFolder map[string]int64) {
		w := newPagelessWorld(t, originals)
		w.policy.Memory, w.policy.RangeBytes = smallMemory, smallMemory/4
		var mu sync.Mutex
		byFolder = make(map[string]int64)
		topic, _ := w.hooked(func(_ int64, op fault.Op) fault.Fault {
			mu.Lock()
			defer mu.Unlock()
			if strings.HasSuffix(op.Key, exchangeSuffix) {
				all++
				byFolder[path.Dir(op.Key)]++
			}
			return fault.None
		})
		w.doRounds(topic, 2, true)
		if got, want := len(w.rows()), 900*originals+100; got != want {
			t.Errorf("%d rows are live, want %d", got, want)
		}
		return all, byFolder
	}
	few, _ := requestsFor(6)
	many, byFolder := requestsFor(60)
	if many > 12*few {
		t.Errorf("ten times the rows take %d requests in place of %d", many, few)
	}
	if most := slices.Max(slices.Collect(maps.Values(byFolder))); most > many/8 {
		t.Errorf("one folder gets %d of %d requests", most, many)
	}
}

func TestTasksWithoutADiskReadEachSectionByItself(t *testing.T) {
	w := newPagelessWorld(t, 8)
	w.policy.Memory, w.policy.RangeBytes = smallMemory, smallMemory/4
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	w.doRounds(w.Topic.Topic, 2, true)
	if len(w.rows()) != 7300 {
		t.Errorf("%d rows are live", len(w.rows()))
	}
	w.wantNoOrphans(nil)
}
