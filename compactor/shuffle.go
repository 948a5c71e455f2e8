package compactor

import (
	"cmp"
	"context"
	"slices"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// shuffle is the work on a plan whose originals are not all open at once, because they would not fit into the memory, or because
// several processes share them. It has three rounds, which pass on files of sections (see sections.go):
//
//	round     for each                   reads                          makes
//	hash      batch of originals         their keys                     a run: their entries, with a section for each part
//	resolve   part of the digests        its section of each run        the winners, with a section for each batch
//	write     stretch of originals       its sections of all winners    compacted segments
//
// So each key is hashed once, and the time is linear in the rows. A batch, a part and a stretch each fit into the memory. The older
// segments are searched for the keys of each part, and get their deletion vectors with the commit.
//
// The requests are linear in the rows, too. The winners of many parts share a file, and a task that has several parts or stretches
// fetches all its sections of a file at once.
//
// The rounds are in runs.go, parts.go and stretches.go. With fold=all there is only the last.
type shuffle struct {
	*worker
	rule    fold.Rule
	ranking fold.Rule // says whether the runs have event times
	files   exchange

	older     []*source
	originals []*manifest.Segment // their places follow those of the older segments
	batches   []group             // of originals
	batchOf   []int               // by original
	parts     []segments.DigestRange

	runSections [][]byte // of the last run
}

// emptySections returns n sections, in the memory of some that are no longer needed, unless these are nil.
func emptySections(put [][]byte, n int) [][]byte {
	if put == nil {
		return make([][]byte, n)
	}
	for i := range put {
		put[i] = put[i][:0]
	}
	return put
}

func (p *Plan) isShuffled() bool { return len(p.Batches) > 0 }

// ranking returns the rule of some settings, in order of event time if the runs need that.
func (p *Plan) ranking(s manifest.Settings) fold.Rule {
	s.EventTimeOrder = s.EventTimeOrder || p.ChecksOrder
	return fold.Of(s)
}

// partKeyBytes is what the resolve round holds of a key.
const partKeyBytes = 128

// sizeShuffle gives a plan that has its tasks the batches and the parts that suit a policy.
func (p *Plan) sizeShuffle(dirty []*manifest.Segment, settings manifest.Settings, policy Policy) {
	held := func(s *manifest.Segment) int64 { return runMemory(s, p.ranking(settings)) }
	budget := policy.FoldBytes
	if policy.Tasks > 0 {
		budget = min(budget, total(dirty, held)/int64(policy.Tasks))
	}
	p.Batches = nil
	for _, batch := range cut(dirty, budget, held) {
		p.Batches = append(p.Batches, batch.to-batch.from)
	}
	p.Parts = int(ceil(neededParts(dirty, policy), int64(p.of(TaskResolve))))
}

// neededParts is how many parts it takes for the keys of each to fit into the memory.
func neededParts(dirty []*manifest.Segment, policy Policy) int64 {
	return max(1, ceil(total(dirty, rowsOf)*partKeyBytes, max(policy.RangeBytes, partKeyBytes)))
}

func rowsOf(s *manifest.Segment) int64 { return s.Info.Counts.Rows() }

func total(list []*manifest.Segment, of func(*manifest.Segment) int64) (sum int64) {
	for _, s := range list {
		sum += of(s)
	}
	return sum
}

// cut divides a list so that a group of more than one segment costs no more than a budget.
func cut(list []*manifest.Segment, budget int64, costOf func(*manifest.Segment) int64) []group {
	var groups []group
	var left int64
	for i, s := range list {
		cost := costOf(s)
		if i == 0 || cost > left {
			groups, left = append(groups, group{from: i}), budget
		}
		groups[len(groups)-1].to = i + 1
		left -= cost
	}
	return groups
}

// share returns share i of n even ones of so many items.
func share(items, i, n int) group { return group{items * i / n, items * (i + 1) / n} }

// inParallel calls do for the numbers below n, for at most limit at a time, and for no more after an error.
func inParallel(ctx context.Context, n, limit int, do func(context.Context, int) error) error {
	g, gctx := errgroup.WithContext(ctx)
	g.SetLimit(limit)
	for i := 0; i < n && gctx.Err() == nil; i++ {
		g.Go(func() error { return do(gctx, i) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return ctx.Err()
}

// newShuffle begins the work on a shuffled plan. The caller closes w.pages when it has done.
func (w *worker) newShuffle() *shuffle {
	sh := &shuffle{worker: w, rule: fold.Of(w.m.Settings), ranking: w.plan.ranking(w.m.Settings), files: &localExchange{store: &w.pages}}
	if w.isShared {
		sh.files = sharedExchange{w.checkpoint}
	}
	sh.older, sh.originals = w.olderSources(), overlapping(w.m.originals, w.plan.Range())
	from := 0
	for batch, originals := range w.plan.Batches {
		sh.batches = append(sh.batches, group{from, from + originals})
		sh.batchOf = append(sh.batchOf, slices.Repeat([]int{batch}, originals)...)
		from += originals
	}
	for _, task := range w.plan.Tasks[:w.plan.of(TaskResolve)] {
		sh.parts = slices.AppendSeq(sh.parts, divide(task.Digests, uint64(w.plan.Parts)))
	}
	return sh
}

// sourcesOf returns some originals, which are not open yet.
func (sh *shuffle) sourcesOf(g group) []*source {
	var sources []*source
	for i := g.from; i < g.to; i++ {
		sources = append(sources, &source{topic: sh.topic, segment: sh.originals[i], place: sh.placeOf(i)})
	}
	return sources
}

func (sh *shuffle) placeOf(original int) int32 { return int32(len(sh.older) + original) }

func (sh *shuffle) originalAt(place int32) int { return int(place) - len(sh.older) }

// batchesOf returns the batches that have some originals.
func (sh *shuffle) batchesOf(originals group) group {
	return group{sh.batchOf[originals.from], sh.batchOf[originals.to-1] + 1}
}

// resolveAll returns the verdict of all parts. A process that shares the plan loads it, and any other does the first two rounds.
func (sh *shuffle) resolveAll(ctx context.Context) (*verdict, error) {
	if sh.isShared {
		return sh.loadVerdicts(ctx)
	}
	for b := range sh.batches {
		if err := sh.makeRun(ctx, b); err != nil {
			return nil, err
		}
	}
	sh.runSections = nil
	return sh.resolveParts(ctx, group{0, len(sh.parts)})
}

func (sh *shuffle) loadVerdicts(ctx context.Context) (*verdict, error) {
	all := sh.newVerdict()
	for index := range sh.plan.of(TaskResolve) {
		v, err := sh.checkpoint.loadVerdict(ctx, index, sh.older)
		if err != nil {
			return nil, err
		}
		all.add(v)
	}
	return all, nil
}

// do does the tasks of the plan that are not done yet, and returns what is to be committed.
func (sh *shuffle) do(ctx context.Context) (*manifest.Compact, error) {
	v, err := sh.resolveAll(ctx)
	if err != nil {
		return nil, err
	}
	if err := sh.beginCheckpoint(ctx); err != nil {
		return nil, err
	}
	d, err := sh.agreeOn(ctx, sh.divide(v))
	if err != nil {
		return nil, err
	}
	w := sh.newStretchWriter(d, sh.plan.Range(), v.winnerFiles)
	defer w.close()
	all, err := sh.writeAll(ctx, d.Ranges, w.writeRange)
	if err != nil {
		return nil, err
	}
	f, err := sh.settleOlder(ctx, v, d)
	if err != nil {
		return nil, err
	}
	addAccount(&f.report.Rows, all.Account)
	if err := checkAccount(f.report.Rows); err != nil {
		return nil, err
	}
	return sh.edit(ctx, f, all)
}

// settleOlder decides what becomes of the rows of the older segments.
func (sh *shuffle) settleOlder(ctx context.Context, v *verdict, d *division) (*folded, error) {
	isSpared := set(d.Spared)
	for _, s := range sh.older {
		s.isSpared = isSpared[s.segment.Object]
	}
	return sh.settleSources(ctx, sh.older, v)
}

// doTask does a task of a saved plan.
func (sh *shuffle) doTask(ctx context.Context, index int) error {
	resolves := sh.plan.of(TaskResolve)
	switch {
	case index >= len(sh.plan.Tasks):
		return sh.makeMissingRuns(ctx, share(len(sh.batches), index-len(sh.plan.Tasks), sh.plan.HashTasks))
	case index < resolves:
		return sh.doResolveTask(ctx, index)
	}
	if err := sh.checkpoint.needs(ctx, resolves); err != nil {
		return err
	}
	d, winners, err := sh.sharedDivision(ctx)
	if err != nil {
		return err
	}
	_, err = sh.writeTask(ctx, index-resolves, d.Ranges, func(ctx context.Context, r segments.Range) (*written, error) {
		w := sh.newStretchWriter(d, r, winners)
		defer w.close()
		return w.writeRange(ctx, r)
	})
	return err
}

// doResolveTask first makes the runs that are missing, because a scheduler need not know of hash tasks. Each resolve task begins at
// another batch, so that those which run at the same time share the work.
func (sh *shuffle) doResolveTask(ctx context.Context, index int) error {
	first := share(len(sh.batches), index, sh.plan.of(TaskResolve)).from
	for _, batches := range []group{{first, len(sh.batches)}, {0, first}} {
		if err := sh.makeMissingRuns(ctx, batches); err != nil {
			return err
		}
	}
	v, err := sh.resolveParts(ctx, group{index * sh.plan.Parts, (index + 1) * sh.plan.Parts})
	if err != nil {
		return err
	}
	if err := sh.checkpoint.saveVerdict(ctx, index, v); err != nil {
		return err
	}
	sh.divideIfLast(ctx)
	return nil
}

// divideIfLast saves the division if all resolve tasks are done. Otherwise all write tasks would begin by reading all verdicts, at the same
// moment. They still do that after an error, and report it.
func (sh *shuffle) divideIfLast(ctx context.Context) {
	names, err := sh.topic.Checkpoints(ctx, sh.checkpoint.job)
	if err != nil {
		return
	}
	sh.checkpoint.done = set(names)
	for index := range sh.plan.of(TaskResolve) {
		if !sh.checkpoint.has(index) {
			return
		}
	}
	_, _, _ = sh.sharedDivision(ctx)
}

func (sh *shuffle) makeMissingRuns(ctx context.Context, batches group) error {
	for b := batches.from; b < batches.to && !sh.rule.KeepsAll(); b++ {
		exists, err := sharedExchange{sh.checkpoint}.exists(ctx, runName(b))
		if err == nil && !exists {
			err = sh.makeRun(ctx, b)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// winnerList is the result that names the files of winners of all resolve tasks. They are no part of the division, because a run that
// does all rounds saves a division, too, and keeps its files to itself.
type winnerList struct {
	Files []string `json:"files"`
}

const winnersResult = "winners"

// sharedDivision also returns the files of winners. It reads the results of all resolve tasks only if no write task has saved both yet.
func (sh *shuffle) sharedDivision(ctx context.Context) (*division, []string, error) {
	c := sh.checkpoint
	if c.done[c.name(divisionResult)] && c.done[c.name(winnersResult)] {
		d, winners := new(division), new(winnerList)
		err := cmp.Or(c.load(ctx, divisionResult, d), c.load(ctx, winnersResult, winners))
		return d, winners.Files, err
	}
	v, err := sh.loadVerdicts(ctx)
	if err != nil {
		return nil, nil, err
	}
	if _, _, err := agree(ctx, c, winnersResult, &winnerList{v.winnerFiles}); err != nil {
		return nil, nil, err
	}
	d, err := sh.agreeOn(ctx, sh.divide(v))
	return d, v.winnerFiles, err
}
