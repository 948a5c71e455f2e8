package compactor

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// planTrim finds the originals of m that may be deleted at now. If there are none, the trim goes
// through m.RetainedAfter. Whole ledgers are trimmed, the oldest first, until one has to stay:
//
//   - its last entry is above the horizon
//   - it has a row that is younger than the topic's retention
//   - it is the last ledger that has rows, so that the topic keeps its end
//   - the topic's history has not copied it yet
//
// A ledger that imports continue, such as a partition of Kafka, would stay forever. So its segments
// are trimmed in the same way, and the one with the topic's last message stays.
//
// Tagged and pinned versions keep their files, whatever is trimmed.
func planTrim(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, now time.Time) (trimPlan, error) {
	p := trimPlan{topic: t, m: m, Trim: manifest.Trim{Through: m.RetainedAfter}}
	if m.Settings.Retention == manifest.Forever || m.FirstRetained.IsNone() || m.CheckCompactable() != nil {
		return p, nil
	}
	p.young = youngerThan(m, m.Settings.Retention, now)
	log, _, err := m.Source(ctx, m.LastLog)
	if err != nil {
		return p, err
	}
	p.copied, err = copiedThrough(ctx, t, m)
	if err != nil {
		return p, err
	}
	for l, err := range m.Ledgers(ctx, m.FirstRetained.Ledger) {
		if err != nil {
			return p, err
		}
		// Release 0.2.0 does not mark ledgers as continued.
		l.Continued = l.Continued || l.Ledger == m.RetainedAfter.Ledger || log.Log != nil && log.Log.Ledger == l.Ledger
		last := segments.At(l.Ledger, l.Last)
		mayGo, err := p.mayGo(ctx, last, l.MaxPublish, l.Continued)
		if err == nil && !mayGo && l.Continued {
			err = p.takeSegments(ctx, l)
		}
		if err != nil || !mayGo {
			return p, err
		}
		p.Through = last
	}
	return p, nil
}

// trimPlan is a trim that grows.
type trimPlan struct {
	manifest.Trim
	topic *manifest.Topic
	m     *manifest.Manifest
	young young

	lastMessage segments.Null[segments.Position] // once it was looked for

	copied          segments.Position // by the history of the topic; see copiedThrough
	waitsForHistory bool              // more could be trimmed without it
}

// mayGo reports whether the trim may go on through an entry. newest is no earlier than the publish
// times of these rows.
func (p *trimPlan) mayGo(ctx context.Context, through segments.Position, newest segments.Millis, isContinued bool) (bool, error) {
	if through == p.m.Last || through.After(p.m.Horizon) || p.young.has(newest) {
		return false, nil
	}
	r := segments.Range{After: p.Through, Through: through}
	if newest > p.young.through { // the other rows decide
		originals, err := manifest.Collect(p.m.Originals(ctx, r))
		if err != nil {
			return false, err
		}
		if _, found, err := p.young.before(ctx, p.topic, withRows(originals), r); found || err != nil {
			return false, err
		}
	}
	if isContinued && !p.lastMessage.Valid {
		last, err := lastMessage(ctx, p.topic, p.m)
		if err != nil {
			return false, fmt.Errorf("find the last message: %w", err)
		}
		p.lastMessage = segments.Some(last)
	}
	if isContinued && r.Contains(p.lastMessage.V) {
		return false, nil
	}
	if through.After(p.copied) {
		p.waitsForHistory = true
		return false, nil
	}
	return true, nil
}

// copiedThrough returns the entry through which no history needs the originals of m.
func copiedThrough(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (segments.Position, error) {
	if m.History.State != manifest.HistoryOn {
		return m.Last, nil
	}
	_, history, err := t.OpenHistory(ctx)
	switch {
	case err != nil:
		return segments.None, err
	case history == nil || history.Origin.Topic != m.Topic:
		return m.Last, nil // it was deleted
	case history.Origin.RebuiltIn != m.RebuiltIn:
		return segments.None, nil // it will be computed again from the whole log
	}
	return history.Origin.Through, nil
}

// takeSegments trims the first segments of a ledger that can't go as a whole.
func (p *trimPlan) takeSegments(ctx context.Context, l segments.Ledger) error {
	last := segments.At(l.Ledger, l.Last)
	for s, err := range p.m.Originals(ctx, segments.Range{After: p.Through, Through: last}) {
		mayGo := err == nil && s.Range.Through.Before(last)
		if mayGo {
			mayGo, err = p.mayGo(ctx, s.Range.Through, s.Info.MaxPublish, true)
		}
		if mayGo {
			p.Through, p.Next = s.Range.Through, segments.Some(s.Range.Through.NextEntry())
			continue
		}
		if err != nil || !p.Next.Valid || s.Object == "" {
			return err
		}
		file, err := p.topic.OpenSegment(ctx, s) // offsets have gaps
		if err == nil && file.Blocks()[0].First.Ledger == l.Ledger {
			p.Next.V = file.Blocks()[0].First.EntryPosition()
		}
		return err
	}
	return nil
}

// lastMessage returns the position of the last message that a reader of the originals gets, or None.
// Markers, aborted messages and open transactions can fill the segments after it.
func lastMessage(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (segments.Position, error) {
	for s, err := range m.OriginalsBackward(ctx) {
		if err != nil {
			return segments.None, err
		}
		if c := s.Info.Counts; c.Messages+c.Tombstones == 0 || !s.Range.After.Before(m.MaxRead) {
			continue
		}
		if last, err := lastMessageIn(ctx, t, m, s); err != nil || !last.IsNone() {
			return last, err
		}
	}
	return segments.None, nil
}

func lastMessageIn(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, s *manifest.Segment) (segments.Position, error) {
	aborted, err := m.AbortedOf(ctx, s)
	if err != nil {
		return segments.None, err
	}
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return segments.None, err
	}
	for b := range slices.Backward(file.Blocks()) {
		for rows, err := range file.Scan(ctx, []int{b}, segments.Headers) {
			if err != nil {
				return segments.None, err
			}
			for i := rows.Len() - 1; i >= 0; i-- {
				if at := rows.Position(i); !at.EntryPosition().After(m.MaxRead) && !aborted.Hides(rows.Kind(i), rows.Txn(i)) {
					return at, nil
				}
			}
		}
	}
	return segments.None, nil
}
