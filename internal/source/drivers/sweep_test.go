package drivers

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// shardedTask writes the files of DMS for some shards, and removes and restores them as a person would.
type shardedTask struct {
	*folder
	*rand.Rand
	shards  []string
	listed  map[string]string // the contents of the files, by their names
	removed map[string]string // those that can come back
	values  int

	story    []string
	outcomes []outcomeOfCycle
}

type outcomeOfCycle struct {
	rows     string
	hasAlarm bool // a doubt or a refusal
	sources  int  // how many a large topic keeps
}

func (d *shardedTask) writeFile(name, text string) {
	d.listed[name] = text
	d.put(name, text)
}

// row returns a key of a shard with a new value.
func (d *shardedTask) row(shard string, key int) string {
	d.values++
	return fmt.Sprintf("%d,v%d|", 10*slices.Index(d.shards, shard)+key, d.values)
}

func (d *shardedTask) change(shard string) {
	d.writeFile(shard+d.clock.UTC().Format("/20060102-150405000.csv"), "U,"+d.row(shard, 1+d.IntN(4)))
}

// load clears the folder of a shard. The first part may have the rows that it had before.
func (d *shardedTask) load(shard string) {
	maps.DeleteFunc(d.removed, func(name, _ string) bool { return strings.HasPrefix(name, shard) })
	maps.DeleteFunc(d.listed, func(name, _ string) bool { return strings.HasPrefix(name, shard) })
	d.remove(shard)
	first := d.row(shard, 1)
	if d.IntN(2) == 0 {
		first = fmt.Sprintf("%d,same|", 10*slices.Index(d.shards, shard)+1)
	}
	d.writeFile(shard+"/"+load1, first)
	d.writeFile(shard+"/"+load2, d.row(shard, 2+d.IntN(3)))
}

// step takes one of some actions on a shard, and then runs a cycle.
func (d *shardedTask) step(actions ...string) {
	shard := d.shards[d.IntN(len(d.shards))]
	d.act(actions[d.IntN(len(actions))], shard)
}

func (d *shardedTask) act(action, shard string) {
	d.story = append(d.story, action+" "+shard)
	d.clock = d.clock.Add(3 * time.Hour)
	switch action {
	case "load":
		d.load(shard)
	case "remove all", "remove changes":
		names := slices.Sorted(maps.Keys(d.listed))
		names = slices.DeleteFunc(names, func(name string) bool {
			return !strings.HasPrefix(name, shard) || action == "remove changes" && strings.Contains(name, "LOAD")
		})
		for _, name := range names {
			d.ok(os.Rename(d.path(name), d.aside(name)))
			d.removed[name] = d.listed[name]
			delete(d.listed, name)
		}
	case "restore":
		for name := range d.removed {
			if strings.HasPrefix(name, shard) {
				d.ok(os.Rename(d.aside(name), d.path(name)))
				d.listed[name] = d.removed[name]
				delete(d.removed, name)
			}
		}
	case "wait": // long enough for a sweep to miss a file, and for another to forget it
		for range 2 {
			d.now, d.clock = d.now.Add(31*24*time.Hour), d.clock.Add(31*24*time.Hour)
			d.change(shard)
			d.observe()
		}
	}
	d.observe()
}

// aside returns a path outside of the source, where a removed file keeps its time.
func (d *shardedTask) aside(name string) string {
	return d.path("../" + strings.ReplaceAll(name, "/", "-"))
}

func (d *shardedTask) observe() {
	_, err := d.try(d.from, d.options...)
	o := outcomeOfCycle{rows: d.state(), hasAlarm: err != nil}
	for _, doubt := range d.latest().Doubts {
		o.hasAlarm = o.hasAlarm || doubt.Kind != manifest.DoubtEmptiedFolder // people who remove files acknowledge that
	}
	for _, err := range d.latest().SourcesWithPrefix(d.Context(), "") {
		d.ok(err)
		o.sources++
	}
	d.outcomes = append(d.outcomes, o)
}

func runShardedTask(f *folder, seed uint64, sweeps bool) *shardedTask {
	if sweeps {
		f.env.Topics.NodeBytes = 2 << 10 // so that a few dozen files are many
	}
	d := &shardedTask{folder: f, Rand: rand.New(rand.NewPCG(seed, 0)), listed: make(map[string]string), removed: make(map[string]string)}
	d.shards = []string{"eu", "us"}[:1+d.IntN(2)]
	for _, shard := range d.shards {
		d.load(shard)
		for range 40 {
			d.change(shard)
		}
	}
	d.observe()
	d.step("remove all", "remove all", "remove changes")
	d.step("wait")
	for range 4 {
		d.step("load", "load", "restore", "remove all", "remove changes", "wait")
	}
	return d
}

// The oracle is a topic that is too small to forget any file.
func TestATopicThatForgetsFilesHasTheSameRowsOrAnAlarm(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	forgetful := 0
	for seed := range uint64(tier.Rounds(t, 2, 5, 20)) {
		var runs [2][]*shardedTask // in a folder and in a bucket
		for i, sweeps := range []bool{false, true} {
			inDMS(t, func(f *folder) { runs[i] = append(runs[i], runShardedTask(f, seed, sweeps)) })
		}
		for place, small := range runs[0] {
			for i, want := range small.outcomes {
				got := runs[1][place].outcomes[i]
				if i > 0 && got.sources < runs[1][place].outcomes[i-1].sources {
					forgetful++
				}
				if !got.hasAlarm && got.rows != want.rows {
					t.Errorf("seed %d, cycle %d of %q:\n got %s\nwant %s, alarm: %t", seed, i, small.story, got.rows, want.rows, want.hasAlarm)
				}
				if got.rows != want.rows {
					break
				}
			}
		}
	}
	if forgetful == 0 {
		t.Error("no sweep has forgotten a file")
	}
}

// The oracle is the folder: a resync may take it for complete only if no file is missing or changed.
func TestAResyncMissesAForgottenFileUntilAllAreBack(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	accepted := 0
	for seed := range uint64(tier.Rounds(t, 6, 9, 30)) {
		inDMS(t, func(f *folder) {
			f.env.Topics.NodeBytes = 2 << 10
			d := &shardedTask{folder: f, Rand: rand.New(rand.NewPCG(seed, 0)), listed: make(map[string]string), removed: make(map[string]string)}
			d.shards = [][]string{{"eu"}, {"eu", "us"}, {"shard1", "shard2"}}[seed%3] // the order of numbered folders depends on their files
			for _, shard := range d.shards {
				d.load(shard)
			}
			sweeps := 1 + d.IntN(2)
			for range sweeps {
				for _, i := range d.Perm(len(d.shards)) {
					for range 40 {
						d.change(d.shards[i])
					}
				}
				d.observe()
				for _, shard := range d.shards {
					d.act("remove changes", shard)
				}
				d.step("wait")
			}

			names := slices.Sorted(maps.Keys(d.removed))
			name, fault := names[d.IntN(len(names))], []string{"none", "missing", "changed"}[seed/3%3]
			switch fault {
			case "missing":
				delete(d.removed, name)
			case "changed":
				f.ok(os.WriteFile(d.aside(name), []byte("U,1,other\n"), 0o600))
			}
			for _, shard := range d.shards {
				d.act("restore", shard)
			}
			isComplete := f.gaps(f.from, f.options...).Lost == ""
			// The new changes of shard1 come before the forgotten ones of shard2, so they spoil the sum.
			isInOrder := len(d.shards) == 1 || (sweeps == 1 && d.shards[0] == "eu")
			mustBeComplete := fault == "none" && isInOrder
			if (isComplete && fault != "none") || (mustBeComplete && !isComplete) {
				t.Errorf("seed %d, %q: the fault is %s in %s, and the source counts as complete: %t", seed, d.story, fault, name, isComplete)
			}
			if isComplete {
				accepted++
			}
		})
	}
	if accepted == 0 {
		t.Error("no source has counted as complete")
	}
}

func TestForgottenFilesThatOnlyTheirTimesOrderStayMissed(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.env.Topics.NodeBytes = 2 << 10
		random := rand.New(rand.NewPCG(1, 0))
		write := func(day string) string {
			name := fmt.Sprintf("dt=%s/part-00000-%08x-aaaa-4bbb-8ccc-%012x-c000.csv", day, random.Uint32(), random.Uint32())
			f.put(name, "id,v|1,a|")
			return name
		}
		cycle := func() {
			_, err := f.try(f.from, f.options...)
			f.ok(err)
		}
		var names []string
		for range 60 {
			names = append(names, write("2026-01-01"))
		}
		cycle()
		f.remove(names...)
		for range 2 {
			f.now, f.clock = f.now.Add(31*24*time.Hour), f.clock.Add(31*24*time.Hour)
			write("2026-03-01")
			cycle()
		}
		for _, name := range slices.Backward(names) {
			f.put(name, "id,v|1,a|")
		}
		cycle()
		if f.gaps(f.from, f.options...).Lost == "" {
			t.Error("the source counts as complete")
		}
	})
}
