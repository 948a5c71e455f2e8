package compactor

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Forecast is what a plan would do to the compacted tier.
type Forecast struct {
	Reclaim []segments.Range // what is written again because of rows that are deleted already
	After   Footprint        // about; zero unless the keys were resolved
}

// Forecast tells what p would do to m, the version that it was made for, and changes nothing. With resolve
// it reads key indexes as a run does, but no values.
func (p *Plan) Forecast(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, policy Policy, resolve bool) (Forecast, error) {
	forecast := Forecast{Reclaim: []segments.Range{}}
	if p.IsEmpty() {
		forecast.After = FootprintOf(m)
		return forecast, nil
	}
	v, err := segmentsOf(ctx, m, policy)
	if err != nil {
		return forecast, err
	}
	for _, g := range policy.reclaimable(v.sizes(), v.Settings) {
		forecast.Reclaim = append(forecast.Reclaim, segments.Range{After: v.compacted[g.from].Range.After, Through: v.compacted[g.to-1].Range.Through})
	}
	r, err := newRun(t, Job{Policy: policy})
	if err != nil || !resolve {
		return forecast, err
	}
	w := &worker{run: r, m: v, plan: p, policy: policy.forPlan(v, p), budget: unlimited}
	defer w.pages.Close()
	tier := tierEstimate{m: v, policy: policy, Footprint: Footprint{Amplification: 1}}
	if p.isShuffled() {
		err = w.newShuffle().estimate(ctx, &tier)
	} else {
		err = w.estimate(ctx, &tier)
	}
	if err == nil {
		forecast.After = tier.finish()
	}
	return forecast, err
}

func (w *worker) estimate(ctx context.Context, tier *tierEstimate) error {
	f, err := w.fold(ctx)
	if err != nil {
		return err
	}
	tier.addOlder(f)
	tier.addOriginals(f, w.plan.Range())
	return nil
}

func (sh *shuffle) estimate(ctx context.Context, tier *tierEstimate) error {
	v, err := sh.resolveAll(ctx)
	if err != nil {
		return err
	}
	d := sh.divide(v)
	f, err := sh.settleOlder(ctx, v, d)
	if err != nil {
		return err
	}
	tier.addOlder(f)
	w := sh.newStretchWriter(d, sh.plan.Range(), v.winnerFiles)
	defer w.close()
	for _, st := range sh.stretchesOf(sh.plan.Range()) {
		if f, err = w.foldStretch(ctx, st); err != nil {
			return err
		}
		tier.addOriginals(f, st.covers)
	}
	return nil
}

// tierEstimate adds up the footprint of the compacted tier after a fold, as if all rows of a segment were equally large.
type tierEstimate struct {
	Footprint
	m       *version
	policy  Policy
	pending int64 // bytes before compression of the rows that are written together
}

func (t *tierEstimate) flush() {
	t.Segments, t.pending = t.Segments+ceil(t.pending, t.m.Settings.SegmentBytes), 0
}

func (t *tierEstimate) add(s *manifest.Segment, size segmentSize, stays bool) {
	if size.rows == 0 {
		return
	}
	live := int64(float64(s.Info.Bytes) / float64(size.rows) * float64(size.live))
	t.LiveBytes += live
	if stays {
		t.flush()
		t.Segments, t.Bytes = t.Segments+1, t.Bytes+s.Info.Bytes
	} else {
		t.Bytes, t.pending = t.Bytes+live, t.pending+size.size
	}
}

func (t *tierEstimate) addOlder(f *folded) {
	sizes := sizesOf(t.m.compacted, f)
	groups := t.policy.reclaimable(sizes, t.m.Settings)
	for i, s := range t.m.compacted {
		t.add(s, sizes[i], len(groups) == 0 || i < groups[0].from)
		if len(groups) > 0 && i+1 == groups[0].to {
			t.flush()
			groups = groups[1:]
		}
	}
}

func (t *tierEstimate) addOriginals(f *folded, r segments.Range) {
	moving := f.moving(r, t.m.Settings)
	for i, s := range f.sources {
		if !s.older {
			t.add(s.segment, sizeOf(s.segment, int64(f.left[i].GetCardinality())), moving[i])
		}
	}
}

func (t *tierEstimate) finish() Footprint {
	if t.flush(); t.LiveBytes > 0 {
		t.Amplification = float64(t.Bytes) / float64(t.LiveBytes)
	}
	return t.Footprint
}

// PlannedCost returns Plan.Cost for the compaction that has made the version after from the one before it.
func PlannedCost(ctx context.Context, before, after *manifest.Manifest) (Cost, error) {
	v, err := segmentsOf(ctx, before, Policy{})
	if err != nil {
		return Cost{}, err
	}
	to := Reach{Through: after.Horizon, Stop: StopEnd}
	return newPlan(v, to, to, nil, after.Time, Policy{}.withDefaults(v)).Cost, nil
}

func (c *Cost) add(n Cost) {
	*c = Cost{c.Gets + n.Gets, c.Puts + n.Puts, c.ReadBytes + n.ReadBytes, c.WriteBytes + n.WriteBytes}
}
