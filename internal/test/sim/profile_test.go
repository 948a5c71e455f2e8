package sim

import (
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

// began is when every world begins.
var began = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)

// topicName is the topic that all actors work on. It may be deleted, and be
// created again.
const topicName = "orders"

// profile is how a world behaves. The seed draws it: if every world had a little of
// everything, it would have too little of most things.
type profile struct {
	steps int           // with faults, before the world becomes calm
	tick  time.Duration // between two steps

	// Of a thousand requests so many fail, and find their actor stalled, killed,
	// stopped, or with a new error of its clock.
	faults, stalls, kills, stops, jumps int

	focus     int // factor for the requests that decide about commits and holds
	readFocus int // factor for reads of versions

	maxSkew  time.Duration // of a clock
	paces    []int         // of clocks, see actor.pace
	landings int           // once in so many steps a late request takes effect
	page     int           // entries of a listing
	maxTries int           // of a commit
	retries  bool          // requests are tried again, as in the commands

	crowd        int // most actors at a time
	more         int // so many actors of ten do another job
	pins         int // one in so many readers pins its version
	jobs         []string
	settings     manifest.Settings
	keepAge      time.Duration // of collections
	keepVersions int           // of collections, at most
	keys         int           // that messages have
	lines        int           // of a client, at most
	txns         bool
	hasSnapshots bool
	files        *fileShape // nil in a world without files

	hasTags    bool // listings have ETags, as in a bucket; a folder has none
	padsToSize bool // versions are padded, so that most have the same size
}

// jobs are what actors do, with their weights.
var jobs = []struct {
	name   string
	weight int
}{{"ingest", 10}, {"run", 8}, {"trim", 4}, {"gc", 8}, {"read", 5}, {"set", 3}, {"verify", 1}, {"history", 2}}

func newProfile(seed uint64) profile {
	d := newDice(seed, 1<<63)
	n := profile{
		steps:        pick(d, 100, 200, 400, 800),
		tick:         pick(d, time.Second, 10*time.Second, time.Minute),
		faults:       pick(d, 0, 5, 20, 50),
		stalls:       pick(d, 0, 5, 15, 30),
		kills:        pick(d, 0, 2, 5, 10),
		stops:        pick(d, 0, 0, 3),
		jumps:        pick(d, 0, 3, 20),
		focus:        pick(d, 2, 5, 10, 20),
		readFocus:    1,
		maxSkew:      pick(d, 0, time.Minute, 2*time.Hour),
		landings:     pick(d, 5, 20, 60),
		page:         pick(d, 2, 5, 1000, 1000),
		maxTries:     pick(d, 2, 4, 8),
		retries:      d.oneIn(4),
		crowd:        pick(d, 2, 4, 6, 9),
		more:         pick(d, 0, 5, 8),
		keepVersions: pick(d, 1, 1, 3),
		keepAge:      pick(d, 0, 0, 30*time.Second, 10*time.Minute),
		keys:         pick(d, 1, 3, 8),
		txns:         d.oneIn(3),
		settings:     manifest.DefaultSettings(),
	}
	for _, job := range jobs {
		// Of each a little, none, or much.
		n.do(job.name, job.weight*pick(d, 0, 1, 1, 1, 4))
	}
	n.do("ingest", 4) // or there is nothing to see
	// What is held is never trimmed: where there are many holds there is little
	// else.
	n.do("tag", pick(d, 0, 0, 0, 2, 5))
	n.pins = pick(d, 0, 0, 4, 1)
	if d.oneIn(4) {
		n.do("erase", 2)
	}
	if d.oneIn(4) {
		n.storm(d)
	}
	if d.oneIn(8) {
		n.do("delete", 1)
		n.do("create", 4)
	}
	n.settings.SegmentBytes = 1 << 10
	n.settings.BatchBytes = 1 << 10
	n.settings.Compression = pick(d, segments.CompressionNone, segments.CompressionLZ4)
	n.settings.TombstoneRetention = pick(d, manifest.Duration(0), manifest.Duration(time.Minute), manifest.Forever)
	n.settings.Retention = pick(d, manifest.Duration(0), manifest.Duration(time.Minute), manifest.Forever)
	if d.oneIn(8) {
		n.settings.ValueRetention = pick(d, manifest.Duration(time.Minute), manifest.Duration(10*time.Minute))
	}
	n.settings.MinLag = pick(d, 0, 0, 0, manifest.Duration(30*time.Second))
	n.settings.DropKeyless = d.oneIn(4)
	n.settings.ProducerExpiry = manifest.Forever
	if n.settings.ValueRetention == manifest.Forever { // or the clocks decide which messages a value is made of
		n.settings.Fold = pick(newDice(seed, 1<<61), manifest.FoldLast, manifest.FoldLast, manifest.FoldPartial, manifest.FoldFirst)
	}
	if !n.settings.DropKeyless && n.settings.ValueRetention == manifest.Forever && newDice(seed, 3<<59).oneIn(6) {
		n.settings.Fold = manifest.FoldAll
	}
	n.lines = 15
	if d.oneIn(4) {
		n.trickle(d)
	}
	n.hasTags, n.padsToSize = d.oneIn(2), d.oneIn(2)
	n.paces = pick(d, []int{1}, []int{1, 1, 0, -1}, []int{0})
	if d.oneIn(4) {
		n.withSnapshots(d)
	}
	if d.oneIn(3) && n.settings.ValueRetention == manifest.Forever {
		n.withRebuilds(d)
	}
	n.withLayouts(d)
	return n
}

// withSnapshots adds exports that replace each other, and overlapping imports of them.
func (n *profile) withSnapshots(d dice) {
	weight := len(n.jobs) / 4
	n.do("snapshot", 4*weight)
	n.do("export", weight)
	n.do("erase", weight*d.IntN(2))
	n.hasSnapshots = true
	n.settings.ValueRetention = manifest.Forever // or the clocks decide which rows are left
}

// trickle makes many small originals, which are rolled up.
func (n *profile) trickle(d dice) {
	n.do("ingest", 2*len(n.jobs))
	n.steps, n.lines = 800, 60
	n.settings.SegmentBytes, n.settings.Retention = 64<<10, pick(d, manifest.Forever, manifest.Duration(10*time.Minute))
}

// storm makes versions come and go fast, while committers stall.
func (n *profile) storm(d dice) {
	n.jobs = nil
	for _, job := range jobs {
		n.do(job.name, job.weight)
	}
	n.do("set", 8)
	n.do("gc", 8)
	n.steps, n.crowd, n.more, n.page = 800, 8, 8, 1000
	n.focus, n.stalls = 20, pick(d, 10, 20)
	n.readFocus = pick(d, 1, 4)
	n.keepAge, n.keepVersions = 0, 1
	n.pins = pick(d, 0, 1)
}

// do adds a job with a weight.
func (n *profile) do(job string, weight int) {
	for range weight {
		n.jobs = append(n.jobs, job)
	}
}

// factor is how much more often a call fails than others do. Few requests decide
// about a commit or a hold, so they fail more often.
func (n *profile) factor(c *call) int {
	if c.verb == fault.Get && strings.Contains(c.key, "/m/") {
		return n.readFocus
	}
	if c.verb != fault.Put {
		return 1
	}
	for _, folder := range []string{"/m/", "/pin/", "/tag/", "/floor/", "topics/", "notices/"} {
		if strings.Contains(c.key, folder) {
			return n.focus
		}
	}
	return 2
}

// skew draws the error of a clock.
func (n *profile) skew(d dice) time.Duration {
	if n.maxSkew == 0 || d.oneIn(2) {
		return 0
	}
	return time.Duration(d.Int64N(int64(2*n.maxSkew))) - n.maxSkew
}
