package compactor

import (
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// renewer finds when the keys of some values last got a message, see fold.Rule.RenewsAfter. The compacted tier
// does not tell, so it reads the headers of later originals, and what trims have saved of those that are gone.
type renewer struct {
	topic   *manifest.Topic
	m       *manifest.Manifest
	saved   []manifest.Renewal
	in      segments.Range      // of the messages that count
	later   []*manifest.Segment // the originals there that have young ones
	settled segments.Position   // after it, aborted messages count, too: all tasks of a plan must agree
}

// aging is a value, with the latest publish time among it and the later messages of its key.
type aging struct {
	from            *source
	row             uint32
	at              segments.Position
	published, last segments.Millis
}

// maxAging is how many values are held for one pass over the originals.
const maxAging = 1 << 18

// newRenewer returns a renewer for a compaction through horizon, which drops values older than since.
// unsettled goes from the max read position to the last entry.
func newRenewer(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, horizon segments.Position, unsettled segments.Range, since segments.Millis) (*renewer, error) {
	r := &renewer{topic: t, m: m, settled: unsettled.After}
	if fold.Of(m.Settings).KeepsAll() {
		return r, nil
	}
	r.in = segments.Range{After: fold.Of(m.Settings).RenewsAfter(horizon, unsettled.After), Through: unsettled.Through}
	if r.in.After.Before(m.RetainedAfter) {
		saved, err := t.Renewals(ctx)
		if err != nil {
			return nil, err
		}
		r.saved, r.in.After = saved.Values, slices.MaxFunc([]segments.Position{saved.Through, m.RetainedAfter}, segments.Position.Compare)
	}
	later, err := manifest.Collect(m.PublishedSince(since).Originals(ctx, r.in))
	r.later = withRows(later)
	return r, err
}

// isEmpty reports whether no value can be renewed.
func (r *renewer) isEmpty() bool { return len(r.saved)+len(r.later) == 0 }

// spare takes the values that were renewed since a time out of the expired rows of sources.
func (r *renewer) spare(ctx context.Context, sources []*source, since segments.Millis) error {
	return r.each(ctx, sources, func(s *source) *roaring.Bitmap { return s.expired.Clone() }, func(v aging) {
		if !fold.IsOld(v.last, since) {
			v.from.expired.Remove(v.row)
		}
	})
}

// each calls do, in order of position, with those of some values that were renewed. No two have the same key.
func (r *renewer) each(ctx context.Context, sources []*source, rowsOf func(*source) *roaring.Bitmap, do func(aging)) error {
	if r.isEmpty() {
		return nil
	}
	var values []aging
	byKey := make(map[segments.Digest]int)
	flush := func() error {
		err := r.renew(ctx, values, byKey)
		for _, v := range values {
			if v.last > v.published {
				do(v)
			}
		}
		values = values[:0]
		clear(byKey)
		return err
	}
	for _, s := range sources {
		wanted := rowsOf(s)
		for rows, err := range s.headers(ctx, wanted) {
			if err != nil {
				return s.failed(err)
			}
			for i := range rows.Len() {
				if row := rows.First() + uint32(i); rows.Key(i) != nil && wanted.Contains(row) {
					byKey[r.topic.Hasher().Digest(rows.Key(i))] = len(values)
					values = append(values, aging{s, row, rows.Position(i), rows.PublishTime(i), rows.PublishTime(i)})
				}
			}
			if len(values) >= maxAging {
				if err := flush(); err != nil {
					return err
				}
			}
		}
	}
	return flush()
}

// renew sets the last time of values. An original that can't be read renews all values before its end.
func (r *renewer) renew(ctx context.Context, values []aging, byKey map[segments.Digest]int) error {
	for i, v := range values {
		if k, ok := slices.BinarySearchFunc(r.saved, v.at, func(s manifest.Renewal, at segments.Position) int { return s.At.Compare(at) }); ok {
			values[i].last = r.saved[k].Time
		}
	}
	for _, s := range r.later {
		end := s.Range.Through.EndOfEntry()
		if len(values) == 0 || end.Before(values[0].at) {
			continue
		}
		err := r.scan(ctx, s, values, byKey)
		if err != nil && !isDamage(err) {
			return fmt.Errorf("read %s: %w", s.Object, err)
		}
		for i := 0; err != nil && i < len(values) && values[i].at.Before(end); i++ {
			values[i].last = max(values[i].last, s.Info.MaxPublish)
		}
	}
	return nil
}

func (r *renewer) scan(ctx context.Context, s *manifest.Segment, values []aging, byKey map[segments.Digest]int) error {
	file, err := r.topic.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	aborted, err := r.m.AbortedOf(ctx, s)
	if err != nil {
		return err
	}
	for rows, err := range file.Scan(ctx, numbers(0, len(file.Blocks())), segments.Headers) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			at := rows.Position(i)
			if rows.Key(i) == nil || !r.in.Contains(at) || aborted.Hides(rows.Kind(i), rows.Txn(i)) && !at.EntryPosition().After(r.settled) {
				continue
			}
			if k, ok := byKey[r.topic.Hasher().Digest(rows.Key(i))]; ok && at.After(values[k].at) {
				values[k].last = max(values[k].last, rows.PublishTime(i))
			}
		}
	}
	return nil
}

// spareRenewed takes the renewed values out of those that the plan would drop because of their age.
func (w *worker) spareRenewed(ctx context.Context, sources []*source, v *verdict) error {
	if w.plan.Unsettled == nil {
		return nil
	}
	var expiring []*source
	for i, s := range sources {
		if s.expired == nil || s.expired.IsEmpty() {
			continue
		}
		if s.older {
			s.expired.AndNot(v.rows[i].bitmap())
		} else {
			s.expired.And(roaring.Or(v.rows[i].bitmap(), s.keyless))
		}
		expiring = append(expiring, s)
	}
	if len(expiring) == 0 {
		return nil
	}
	r, err := newRenewer(ctx, w.topic, w.m.Manifest, w.plan.To, *w.plan.Unsettled, w.plan.ValuesSince)
	if err != nil {
		return err
	}
	return r.spare(ctx, expiring, w.plan.ValuesSince)
}

// saveRenewals saves what only the originals of m tell about the age of its values, before they are trimmed.
func saveRenewals(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) error {
	if !fold.Of(m.Settings).Keeps() || m.Settings.ValueRetention == manifest.Forever {
		return nil
	}
	r, err := newRenewer(ctx, t, m, m.Horizon, segments.Range{After: m.Horizon, Through: m.Horizon}, 0)
	if err != nil || len(r.later) == 0 {
		return err
	}
	compacted, err := manifest.Collect(m.Compacted(ctx, manifest.All))
	if err != nil {
		return err
	}
	var sources []*source
	for _, s := range live(compacted) {
		older, err := openOlder(ctx, t, s)
		if err != nil {
			return err
		}
		sources = append(sources, older)
	}
	var renewed []manifest.Renewal
	err = r.each(ctx, sources, (*source).values, func(v aging) { renewed = append(renewed, manifest.Renewal{At: v.at, Time: v.last}) })
	if err != nil {
		return err
	}
	return t.SaveRenewals(ctx, m, renewed)
}
