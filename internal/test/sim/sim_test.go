// Package sim runs the real jobs and readers, many at once, on a store in memory. One
// number, the seed, decides everything: the order of requests, which requests fail and
// how, which take effect long after their sender has given up, which processes are
// killed or stall, and what their clocks show.
//
//	sim_test.go        TestSimulation
//	scheduler_test.go  one request at a time
//	store_test.go      the store of an actor, and its faults
//	profile_test.go    what a seed makes
//	actors_test.go     what actors do
//	clients_test.go    what is ingested
//	files_test.go      clients with files that are read as column batches
//	cycles_test.go     a folder of such files, and the cycles that import it
//	backfills_test.go  plans that import the folder
//	readers_test.go    what is read
//	history_test.go    earlier versions that are loaded
//	snapshots_test.go  exports, and the snapshots that import them
//	rebuild_test.go    changes of the fold, and rebuilds
//	truth_test.go      what was written, and what must hold after each write
//	ending_test.go     what must hold in the end
//	controls_test.go   rules broken on purpose, to see that it is found
//	commands_test.go   each command, on a topic that is always the same
//	sweep_test.go      each command with each of its requests failing
//	mutations_test.go  commands on changed objects
//
// More seeds than the 200 of the gate:
//
//	go test ./internal/test/sim -run TestSimulation -timeout 0 -seeds 100000 -seed 1
//
// A failure prints its seed, and what happened last. The same seed makes the same
// world, to the byte, so this shows all of it:
//
//	go test ./internal/test/sim -run 'TestSimulation$' -seeds 1 -seed 4711 -trace world.txt
package sim

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func init() { tier.Economize() }

var (
	seeds     = flag.Int("seeds", 0, "worlds that TestSimulation simulates (default: by the tier)")
	firstSeed = flag.Uint64("seed", 1, "of the first of them; the others have the seeds after it")
	traceFile = flag.String("trace", "", "file for what happens in the last of them")
)

// simulate runs the world of a seed.
func simulate(t *testing.T, seed uint64, r rules, trace *strings.Builder) *world {
	return simulateWith(t, newProfile, seed, r, trace)
}

// simulateWith is simulate for one kind of worlds.
func simulateWith(t *testing.T, profileOf func(seed uint64) profile, seed uint64, r rules, trace *strings.Builder) *world {
	w := &world{
		seed: seed, dice: newDice(seed, 0), profile: profileOf(seed), rules: r, now: began,
		counts: map[string]int{}, trace: trace, truth: truth{topics: map[manifest.TopicID]*topic{}},
		snapshots: map[manifest.JobID]*snapshotRun{},
	}
	d := newDice(seed, 1<<62)
	w.clients = newClients(d, &w.profile)
	w.ops = operations(w.clients)
	if w.profile.files != nil {
		w.addFiles(d)
	}
	if w.profile.hasSnapshots {
		w.publishExport(d)
	}
	synctest.Test(t, func(t *testing.T) { w.live() })
	return w
}

// tail is the end of a trace.
func tail(trace string) string {
	lines := strings.SplitAfter(trace, "\n")
	return strings.Join(lines[max(0, len(lines)-60):], "")
}

// TestSimulation runs many worlds, and looks for one that breaks.
func TestSimulation(t *testing.T) {
	simulateMany(t, newProfile, cmp.Or(*seeds, tier.Rounds(t, 12, 40, 200)))
}

// TestSimulationWithFiles runs worlds in which most rows come as column batches.
func TestSimulationWithFiles(t *testing.T) {
	tier.Slow(t)
	simulateCorners(t, newProfileWithFiles, 30, batchCorners)
}

// simulateCorners runs at least quick worlds from the second tier on. With that many, it fails if none comes to one of some corners.
func simulateCorners(t *testing.T, newProfile func(seed uint64) profile, quick int, corners []string) {
	worlds := cmp.Or(*seeds, tier.Rounds(t, quick/8, quick, 150))
	counts := simulateMany(t, newProfile, worlds)
	if t.Failed() || worlds < quick {
		return // too few to come to everything
	}
	for _, what := range corners {
		if counts[what] == 0 {
			t.Errorf("no world has come to %q", what)
		}
	}
}

// simulateMany runs worlds until one breaks, and returns the sums of their counts.
func simulateMany(t *testing.T, profileOf func(seed uint64) profile, worlds int) map[string]int {
	test := t.Name()
	start := time.Now()
	var all struct {
		sync.Mutex
		begun, done, steps int
		counts             map[string]int
	}
	all.counts = map[string]int{}
	turn := func() (uint64, bool) {
		all.Lock()
		defer all.Unlock()
		all.begun++
		return *firstSeed + uint64(all.begun-1), all.begun <= worlds && !t.Failed()
	}
	t.Run("worlds", func(t *testing.T) {
		for range runtime.GOMAXPROCS(0) {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				for seed, ok := turn(); ok; seed, ok = turn() {
					var trace *strings.Builder
					if *traceFile != "" {
						trace = new(strings.Builder)
					}
					w := simulateWith(t, profileOf, seed, rules{}, trace)
					if *traceFile != "" {
						if err := os.WriteFile(*traceFile, []byte(trace.String()), 0o600); err != nil {
							t.Fatal(err)
						}
					}
					if w.broken != "" {
						again := new(strings.Builder)
						simulateWith(t, profileOf, seed, rules{}, again)
						t.Errorf("%s\nseed %d: %s\nto see it again: go test ./internal/test/sim -run '^%s$' -seeds 1 -seed %d", tail(again.String()), seed, w.broken, test, seed)
						return
					}
					all.Lock()
					all.done++
					all.steps += w.step
					for what, n := range w.counts {
						all.counts[what] += n
					}
					all.Unlock()
				}
			})
		}
	})
	t.Logf("seeds %d to %d: %d worlds, %d steps, in %v", *firstSeed, *firstSeed+uint64(worlds)-1, all.done, all.steps, time.Since(start).Round(time.Millisecond))
	var lines strings.Builder
	for _, what := range slices.Sorted(maps.Keys(all.counts)) {
		fmt.Fprintf(&lines, "\n%9d  %s", all.counts[what], what)
	}
	t.Log(lines.String())
	return all.counts
}

// TestTheSameSeedMakesTheSameTrace: only then can a failure be repeated. A trace has
// each request with its answer, and a checksum of each object.
func TestTheSameSeedMakesTheSameTrace(t *testing.T) {
	tier.Slow(t)
	t.Run("without files", func(t *testing.T) { wantSameTraces(t, newProfile) })
	t.Run("with files", func(t *testing.T) { wantSameTraces(t, newProfileWithFiles) })
}

func wantSameTraces(t *testing.T, profileOf func(seed uint64) profile) {
	worlds, lines := tier.Rounds(t, 1, 4, 20), 0
	for seed := *firstSeed; seed < *firstSeed+uint64(worlds); seed++ {
		first, second := new(strings.Builder), new(strings.Builder)
		simulateWith(t, profileOf, seed, rules{}, first)
		simulateWith(t, profileOf, seed, rules{}, second)
		a, b := strings.Split(first.String(), "\n"), strings.Split(second.String(), "\n")
		lines += len(a)
		for i := range min(len(a), len(b)) {
			if a[i] != b[i] {
				t.Fatalf("seed %d, line %d is\n%s\nand then\n%s", seed, i+1, a[i], b[i])
			}
		}
		if len(a) != len(b) {
			t.Fatalf("seed %d: %d lines, and then %d", seed, len(a), len(b))
		}
	}
	if lines < 200*worlds { // the shortest worlds have 100 steps, and not each step is a request
		t.Errorf("%d worlds have traces of only %d lines", worlds, lines)
	}
}
