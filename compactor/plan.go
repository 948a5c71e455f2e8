package compactor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Policy says how the work is divided. It changes what a run costs, and never its
// result. The zero value suits a process with two processors that may take 512 MiB.
type Policy struct {
	// Memory is how much the process may take. A run over segments of 64 MiB keeps
	// within 512 MiB, however many keys there are. It holds some 16 KiB of each compacted
	// segment, and about three segments while they are written. So below 256 MiB it writes
	// segments of at most a fifth of Memory.
	Memory int64

	// Tasks is the number of tasks of each kind, for several processes that share a
	// plan. 0: as many as the memory needs.
	Tasks int

	// Frequent says that runs come every few minutes. Tiny segments are joined sooner then, and a tombstone can
	// stay up to half of its retention longer.
	Frequent bool

	// The rest follows from Memory where it is 0.
	RangeBytes  int64 // that a resolve task holds of key indexes: reads of the new ones, and their keys while older ones are compared
	ReadBytes   int64 // that are read at a time of a segment that is written again; they take up to four times that in memory
	FoldBytes   int64 // that a step holds of its originals at a time; if it is set, what would take more is folded in several steps
	TaskBytes   int64 // that a write task writes at least; the results of tasks are kept for the case that the run is killed
	InlineBytes int   // deletion vectors up to this size lie in the manifest, and larger ones are objects
	Parallel    int   // ranges of keys, and then of rows, that are read at the same time

	lacksDisk   bool // see errNoDisk
	shuffles    bool // see shuffle
	checksOrder bool // see Job.ChecksOrder
}

// Validate returns an error if a value is out of range.
func (p Policy) Validate() error {
	if p.Tasks < 0 || p.Tasks > maxTasks {
		return fmt.Errorf("tasks are %d, want 0 to %d", p.Tasks, maxTasks)
	}
	if min(p.Memory, p.RangeBytes, p.ReadBytes, p.FoldBytes, p.TaskBytes, int64(p.Parallel)) < 0 {
		return errors.New("a policy has no values below 0")
	}
	return nil
}

// SegmentBytes is the size of the segments that a run writes. An ingest with as much memory fills more than half
// of that, so its segments are not small, and are not written again.
func (p Policy) SegmentBytes(s manifest.Settings) int64 {
	if p.Memory == 0 || p.Memory >= 256<<20 {
		return s.SegmentBytes
	}
	return min(s.SegmentBytes, max(p.Memory/5, 1<<20))
}

// pageMemory is what a resolve task holds at least of each segment that is not small.
const pageMemory = 80 << 10

// A deletion vector in an object costs a PUT, and a GET for each run, table and reader. One in the manifest costs its
// bytes for all that list the segments. So the segments share inlineTotal bytes, and each gets at most inlineMost.
const (
	inlineMost  = 9 << 10               // the bitmap of 65,536 rows fits
	inlineTotal = joinMost * inlineMost // for all the segments that frequent runs leave before they are joined
)

// takesSteps reports whether originals that do not fit into the memory together are left to later steps, instead of being shuffled.
func (p Policy) takesSteps() bool { return p.FoldBytes != 0 || p.lacksDisk }

// forStep returns how far a step gets on its way to an entry, and the policy for it.
func (p Policy) forStep(m *version, to Reach) (Reach, Policy) {
	direct := p.withDefaults(m)
	fits := reach(m, to, memory(m, direct))
	if p.takesSteps() {
		return fits, direct
	}
	dirty := overlapping(m.originals, segments.Range{After: m.Horizon, Through: to.Through})
	if fits.Through.Before(to.Through) || p.Tasks > 1 && len(dirty) > 1 { // else each task would open all originals
		return to, p.forShuffle(m)
	}
	return to, direct
}

// forPlan returns the policy for a plan that another process has made.
func (p Policy) forPlan(m *version, plan *Plan) Policy {
	if plan.isShuffled() {
		return p.forShuffle(m)
	}
	return p.withDefaults(m)
}

// forShuffle is withDefaults for a shuffle, which holds no page of each original.
func (p Policy) forShuffle(m *version) Policy {
	p.InlineBytes, p.shuffles = p.withDefaults(m).InlineBytes, true
	return p.withDefaults(new(version))
}

// withDefaults replaces zeros by what suits a run over a version. What is read at the
// same time gets a quarter of the memory, and so does what a step holds of its originals. The
// rest is for segments that are being written, and for garbage.
func (p Policy) withDefaults(m *version) Policy {
	if p.Memory == 0 {
		p.Memory = 512 << 20
	}
	quarter := p.Memory / 4
	if p.Parallel == 0 {
		most := between(p.Memory/(128<<20), 1, 16)
		var pages int64
		for _, s := range m.originals {
			if !isSmall(s) {
				pages += pageMemory
			}
		}
		p.Parallel = int(between(quarter/max(1, pages), 1, most))
	}
	each := quarter / int64(p.Parallel)
	setDefault(&p.RangeBytes, between(each, 1<<20, 64<<20))
	setDefault(&p.ReadBytes, between(each/4, 256<<10, 8<<20))
	if p.InlineBytes == 0 {
		p.InlineBytes = int(between(inlineTotal/int64(1+len(m.compacted)+len(m.originals)), manifest.InlineDeletions, inlineMost))
	}
	setDefault(&p.FoldBytes, quarter)
	setDefault(&p.TaskBytes, 512<<20)
	return p
}

func setDefault(n *int64, value int64) {
	if *n == 0 {
		*n = value
	}
}

func between(n, least, most int64) int64 { return max(least, min(n, most)) }

func ceil(n, unit int64) int64 { return (n + unit - 1) / unit }

// smallRequests is how many requests run at the same time that need next to no memory.
func (p Policy) smallRequests() int { return min(p.Parallel*p.Parallel, 16) }

// Plan is what one step does to one version of a topic. It can be saved, so that
// several processes do its tasks. Whatever they have to agree on is in the plan.
type Plan struct {
	Topic   manifest.TopicID `json:"topic"`
	Version manifest.Version `json:"version,string"` // that it was made for

	// The horizon moves From, To. Stop is the limit that does not allow more.
	From segments.Position `json:"from"`
	To   segments.Position `json:"to"`
	Stop Stop              `json:"stop"`
	Left *Left             `json:"left,omitempty"` // for the next plan, if memory was the limit

	Inputs []string `json:"inputs"` // objects of the originals that have a part of (From, To]

	// Tombstones whose retention is over: those of older segments with these objects,
	// and new ones in the very run that compacts them.
	Expire    []string `json:"expire"`
	ExpireNew bool     `json:"expire_new,omitempty"`

	// Values that were published before ValuesSince expire: new ones, and those of older segments
	// with these objects.
	ValuesSince  segments.Millis `json:"values_since,omitempty"`
	ExpireValues []string        `json:"expire_values,omitempty"`

	// Unsettled goes from the max read position to the last entry of the version, if values expire. Messages
	// through its end keep the values of their keys.
	Unsettled *segments.Range `json:"unsettled,omitempty"`

	// TaskBytes is about the least that a write task writes. If there is less, the last
	// tasks have nothing to do.
	TaskBytes int64 `json:"task_bytes"`

	Tasks []Task `json:"tasks"`

	// HashTasks is the number of further tasks, which are numbered after Tasks. If they are done first, no two tasks hash the same
	// keys. They are optional: a resolve task does what they have left undone.
	HashTasks int `json:"hash_tasks,omitempty"`

	// Unless Batches is empty, the Inputs are hashed in batches of so many, and each resolve task folds its keys in so many Parts.
	Batches []int `json:"batches,omitempty"`
	Parts   int   `json:"parts,omitempty"`

	ChecksOrder bool `json:"checks_order,omitempty"` // see Job.ChecksOrder

	Cost Cost `json:"cost"`
}

// TaskKind is what a task does.
type TaskKind string

// The kinds of tasks. A plan has all resolve tasks first. Write tasks need what they
// have found. Hash tasks are not in Plan.Tasks: see Plan.HashTasks.
const (
	TaskHash    TaskKind = "hash"
	TaskResolve TaskKind = "resolve"
	TaskWrite   TaskKind = "write"
)

// Task is a part of a plan that one process does. A resolve task finds the newest
// message of each key in a range of key digests. A write task writes what is left of a
// range of positions, which is known when all resolve tasks are done (see division).
type Task struct {
	Kind    TaskKind             `json:"kind"`
	Digests segments.DigestRange `json:"digests,omitzero"`
}

// IsEmpty reports whether there is nothing to do.
func (p *Plan) IsEmpty() bool {
	return p.From == p.To && len(p.Expire)+len(p.ExpireValues) == 0
}

// Range is what the plan folds.
func (p *Plan) Range() segments.Range { return segments.Range{After: p.From, Through: p.To} }

// Rounds returns the numbers of all tasks, for Do. The tasks of a round can run at the same time, once the round before has ended.
func (p *Plan) Rounds() [][]int {
	resolves, listed := p.of(TaskResolve), len(p.Tasks)
	rounds := [][]int{numbers(listed, listed+p.HashTasks), numbers(0, resolves), numbers(resolves, listed)}
	return slices.DeleteFunc(rounds, func(round []int) bool { return len(round) == 0 })
}

// writeRanges returns how many write tasks get a range if they have so many bytes to write.
func (p *Plan) writeRanges(bytes float64) int {
	if p.TaskBytes > 0 {
		return min(p.of(TaskWrite), int(bytes/float64(p.TaskBytes)))
	}
	return p.of(TaskWrite)
}

// of counts the tasks of a kind.
func (p *Plan) of(kind TaskKind) int {
	n := 0
	for _, t := range p.Tasks {
		if t.Kind == kind {
			n++
		}
	}
	return n
}

// NewPlan plans what the next step of a run with job would do to m, and changes
// nothing.
func NewPlan(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, job Job) (*Plan, error) {
	if err := job.Policy.Validate(); err != nil {
		return nil, err
	}
	if err := m.CheckCompactable(); err != nil {
		return nil, fmt.Errorf("plan %q: %w", t.Name(), err)
	}
	now := t.Now()
	v, err := segmentsOf(ctx, m, job.Policy)
	var goal Reach
	if err == nil {
		goal, err = goalOf(ctx, t, v, now)
	}
	var expired []string
	if err == nil {
		expired, err = findExpired(ctx, t, v, goal.Through, now)
	}
	if err != nil {
		return nil, fmt.Errorf("plan %q: %w", t.Name(), err)
	}
	to, policy := job.Policy.forStep(v, reach(v, goal))
	if job.ChecksOrder {
		policy = job.Policy.forShuffle(v)
		policy.checksOrder = true
	}
	return newPlan(v, preferPoint(v, to), goal, expired, now, policy), nil
}

// newPlan plans the step that moves the horizon of m so far, on the way to a goal. expired are the
// objects that findExpired has found.
func newPlan(m *version, to, goal Reach, expired []string, now time.Time, policy Policy) *Plan {
	asOf, may := ageLimit(m.Settings, to.Stop, now)
	expires := func(since time.Time) bool { return may && m.Settings.DeleteRetention().Passed(since, asOf) }
	p := &Plan{
		Topic: m.Topic, Version: m.Version,
		From: m.Horizon, To: to.Through, Stop: to.Stop,
		Inputs: []string{}, Expire: []string{}, Tasks: []Task{},
		ExpireNew: expires(now), ChecksOrder: policy.checksOrder,
	}
	if to.Stop == StopMemory || to.Stop == StopDeadline {
		p.Left = leftOf(m, segments.Range{After: to.Through, Through: goal.Through})
	}
	if may {
		p.ValuesSince = m.Settings.ValuesSince(asOf)
	}
	if unsettled := m.unsettled(); p.ValuesSince > 0 && !fold.Of(m.Settings).KeepsAll() {
		p.Unsettled = &unsettled
	}
	if _, frozen := m.FoldableThrough(); !frozen {
		for _, s := range m.compacted {
			if s.LiveTombstones > 0 && expires(s.CompactedAt) {
				p.Expire = append(p.Expire, s.Object)
			}
		}
		if may {
			p.ExpireValues = expired
		}
	}
	dirty := overlapping(m.originals, p.Range())
	for _, s := range dirty {
		p.Inputs = append(p.Inputs, s.Object)
	}
	if len(dirty) > 0 {
		p.Tasks = append(resolveTasks(dirty, live(m.compacted), policy), writeTasks(dirty, policy)...)
		if policy.Tasks == 0 {
			p.TaskBytes = policy.TaskBytes
		}
		if policy.shuffles {
			p.sizeShuffle(dirty, m.Settings, policy)
		}
		p.HashTasks = cmp.Or(policy.Tasks, min(len(p.Batches), maxTasks))
	}
	p.Cost = costOf(m, p, dirty, now, policy)
	return p
}

// maxTasks bounds the tasks of each kind. Each resolve task reads a page more of each
// segment than it needs.
const maxTasks = 1024

// leastSharedIndexBytes is the size of the key indexes that are worth another processor.
const leastSharedIndexBytes = 2 << 20

// resolveTasks divides the digests into even ranges, which are even work: digests are
// random. There are as many as it takes to hold the new keys of one in memory while
// those of older segments are compared; without older segments no keys are held, and a
// few ranges keep all processors busy.
func resolveTasks(dirty, older []*manifest.Segment, policy Policy) []Task {
	n := int64(policy.Tasks)
	if n == 0 && policy.shuffles {
		n = ceil(neededParts(dirty, policy), locatedParts)
	}
	if n == 0 {
		var index int64
		for _, s := range dirty {
			index += indexBytes(s) - s.Info.Index.HeadBytes
		}
		n = max(ceil(index*slotShare, policy.RangeBytes), 1)
		if len(older) == 0 {
			n = min(max(n, index/leastSharedIndexBytes), 2*int64(policy.Parallel))
		}
	}
	var tasks []Task
	for r := range divide(segments.AllDigests(), uint64(min(n, maxTasks))) {
		tasks = append(tasks, Task{Kind: TaskResolve, Digests: r})
	}
	return tasks
}

// writeTasks are as many as the policy asks for, or as there would be if nothing of the
// originals was superseded.
func writeTasks(dirty []*manifest.Segment, policy Policy) []Task {
	n := int64(policy.Tasks)
	if n == 0 {
		var bytes int64
		for _, s := range dirty {
			bytes += s.Info.Bytes
		}
		n = between(bytes/policy.TaskBytes, 1, maxTasks)
	}
	tasks := make([]Task, n)
	for i := range tasks {
		tasks[i].Kind = TaskWrite
	}
	return tasks
}

// Cost is what a store bills for. Listings count as gets.
type Cost struct {
	Gets       int64 `json:"gets"`
	Puts       int64 `json:"puts"`
	ReadBytes  int64 `json:"read_bytes"`
	WriteBytes int64 `json:"write_bytes"`
}

// Requests is the number of all requests.
func (c Cost) Requests() int64 { return c.Gets + c.Puts }

// costOf is a bound for the cost of p, whichever rows are left: all that is folded or
// reclaimed is read and written once, its headers are read once more, and the older
// segments get new deletion vectors. Older segments that are only reclaimed because of
// rows that this run deletes are not included.
func costOf(m *version, p *Plan, dirty []*manifest.Segment, now time.Time, policy Policy) Cost {
	const manifests = 64 << 10
	c := Cost{Gets: 8, Puts: 4, ReadBytes: manifests, WriteBytes: manifests}
	if p.IsEmpty() {
		return c
	}
	written := dirty
	for _, g := range policy.reclaimable(m.sizes(), m.Settings) {
		written = append(written, live(m.compacted[g.from:g.to])...)
	}
	folded := m.rollable(p.To, policy)
	sizes := originalSizes(folded, m.Manifest, now)
	for _, window := range m.windowsOf(folded, policy) {
		for _, g := range policy.rollUps(sizes[window.from:window.to], m.Settings) {
			written = append(written, folded[window.from:][g.from:g.to]...)
		}
	}
	for _, s := range written {
		c.Gets += 2 * (1 + s.Info.Bytes/m.Settings.BatchBytes)
		c.Puts += 2 * (1 + max(s.RowBytes, s.Info.Bytes)/m.Settings.SegmentBytes)
		c.ReadBytes += 2 * s.Info.Bytes
		c.WriteBytes += s.Info.Bytes + indexBytes(s) + s.Info.Index.FilterBytes
	}
	var keys int64
	tasks := int64(p.of(TaskResolve) * max(1, p.Parts))
	for _, s := range dirty {
		keys += s.Info.Counts.Rows()
		c.Gets += 3 + s.Info.Index.Bytes>>20
		if p.isShuffled() { // it is opened again for its stretch, and for its donors
			c.Gets += 5 + 2*(1+s.RowBytes/m.Settings.BatchBytes)
			c.ReadBytes += 2 * (s.Info.Index.Bytes + s.Info.Bytes)
		} else {
			c.Gets += tasks
		}
		c.ReadBytes += s.Info.Index.Bytes
		if s.Info.Index.HasNoPages {
			c.Gets += 1 + s.RowBytes/m.Settings.BatchBytes
			c.ReadBytes += s.Info.Bytes
		}
	}
	if p.isShuffled() && policy.Tasks > 0 {
		c.add(exchangeCost(p, keys, p.ranking(m.Settings), policy))
	}
	for _, s := range live(m.compacted) {
		rows, index := s.Info.Counts.Rows(), s.WithLiveIndex().Info.Index
		vector := 100 + rows/8 // at most a bit for each row
		c.Gets += 3 + 2*tasks + min(keys, index.Bytes/requestBytes)
		c.Puts++
		if fold.Of(m.Settings).Merges() {
			c.Gets += min(keys, 1+s.Info.Bytes/m.Settings.BatchBytes)
			c.ReadBytes += s.Info.Bytes
		}
		c.ReadBytes += index.HeadBytes + min(max(keys, 1)*pageMemory, index.Bytes+min(tasks*filterBytes*rows, index.Bytes)) + vector
		c.WriteBytes += vector
	}
	return c
}

// exchangeCost is what the tasks of a shuffle with so many keys pay for their runs and winners in the store.
func exchangeCost(p *Plan, keys int64, rule fold.Rule, policy Policy) Cost {
	const perFile = 2 + 2*directReads // requests of one task
	batches, resolves, writes := int64(len(p.Batches)), int64(p.of(TaskResolve)), int64(p.of(TaskWrite))
	runs, winners := keys*int64(runEntryBytes(rule)), keys*linkBytes
	files := resolves + winners/max(1, policy.mergeBytes())
	return Cost{
		Gets: perFile*(batches*resolves+files*writes) + 2*(runs+winners)/policy.ReadBytes + batches*smallReads, Puts: batches + files + 1,
		ReadBytes: 3*runs + 2*winners, WriteBytes: runs + winners,
	}
}

func set(names []string) map[string]bool {
	in := make(map[string]bool, len(names))
	for _, name := range names {
		in[name] = true
	}
	return in
}
