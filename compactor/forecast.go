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
	w := &worker{run: r, m: v, plan: p, policy: policy.withDefaults(v), budget: unlimited}
	defer w.pages.Close()
	f, err := w.fold(ctx)
	if err == nil {
		forecast.After = f.footprint(v, p, policy)
	}
	return forecast, err
}

// footprint is that of the compacted tier after f, if all rows of a segment are equally large.
func (f *folded) footprint(m *version, p *Plan, policy Policy) Footprint {
	after := Footprint{Amplification: 1}
	var pending int64 // bytes before compression of the rows that are written together
	flush := func() {
		after.Segments, pending = after.Segments+ceil(pending, m.Settings.SegmentBytes), 0
	}
	add := func(s *manifest.Segment, size segmentSize, stays bool) {
		if size.rows == 0 {
			return
		}
		live := int64(float64(s.Info.Bytes) / float64(size.rows) * float64(size.live))
		if after.LiveBytes += live; stays {
			flush()
			after.Segments, after.Bytes = after.Segments+1, after.Bytes+s.Info.Bytes
		} else {
			after.Bytes, pending = after.Bytes+live, pending+size.size
		}
	}
	sizes := sizesOf(m.compacted, f)
	groups := policy.reclaimable(sizes, m.Settings)
	for i, s := range m.compacted {
		add(s, sizes[i], len(groups) == 0 || i < groups[0].from)
		if len(groups) > 0 && i+1 == groups[0].to {
			flush()
			groups = groups[1:]
		}
	}
	moving := f.moving(p.Range(), m.Settings)
	for i, s := range f.sources {
		if !s.older {
			add(s.segment, sizeOf(s.segment, int64(f.left[i].GetCardinality())), moving[i])
		}
	}
	if flush(); after.LiveBytes > 0 {
		after.Amplification = float64(after.Bytes) / float64(after.LiveBytes)
	}
	return after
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
