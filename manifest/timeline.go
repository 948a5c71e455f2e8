package manifest

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Moment is what is remembered of a version after it is deleted: enough to make its state again from the
// originals. The fields are those of the Manifest and its Settings.
type Moment struct {
	Version                Version
	Time                   time.Time
	Last, MaxRead, Horizon segments.Position
	ValuesSince            segments.Millis
	Fold                   Fold
	EventTimeOrder         bool

	Expired bool // a compaction has made the version, and dropped messages because of their age
	Rebuilt bool // a rebuild has made the version

	// ExpiredSince is the publish time before which the version has dropped values, if Expired is set. It is below
	// ValuesSince after value_retention was raised.
	ExpiredSince segments.Millis

	Details Details
}

// maxMoments bounds the timeline, so that it fits into the reserve of a full disk, at least without its details.
const maxMoments = 150_000

// Timeline returns the moments of the expired versions and of the first other one, in order. Some may be
// missing: those whose state is trimmed, all but the newest 150,000, and those that an older program has deleted.
func (t *Topic) Timeline(ctx context.Context) ([]Moment, error) {
	var first *Manifest // that has not expired
	err := listAgain(func() (err error) {
		first, err = t.Latest(ctx)
		if err == nil && first.ExpiredBefore < first.Version {
			first, err = t.loadAncestor(ctx, first, first.ExpiredBefore)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return t.timeline(ctx, 0, first)
}

// TimelineThrough returns the moments of m and of the versions before it, in order. Some may be missing, as in Timeline.
// It reads all of these versions that no collection has deleted.
func (t *Topic) TimelineThrough(ctx context.Context, m *Manifest) ([]Moment, error) {
	return t.TimelineBetween(ctx, 0, m)
}

// TimelineBetween is TimelineThrough without the versions before first, which it does not read.
func (t *Topic) TimelineBetween(ctx context.Context, first Version, m *Manifest) ([]Moment, error) {
	for known := 0; ; {
		moments, err := t.timeline(ctx, first, m)
		if err != nil {
			return nil, err
		}
		moments = slices.DeleteFunc(moments, func(other Moment) bool { return other.Version < first || other.Version > m.Version })
		// A collection may have deleted versions after their saved timeline was read. It has saved a newer one before.
		if len(moments) > int(m.Version-first) || len(moments) <= known {
			return moments, nil
		}
		known = len(moments)
	}
}

// timeline is the saved timeline, with the versions after it through a proven one, but none before first.
func (t *Topic) timeline(ctx context.Context, first Version, through *Manifest) ([]Moment, error) {
	var saved, added []Moment
	err := t.readSummary(ctx, timelineFolder, leastMomentColumns, func(row []int64, texts []string) { saved = append(saved, momentOfRow(row, texts)) })
	if errors.Is(err, segments.ErrCorrupt) {
		saved = nil // its moments are missing then, and a collection replaces it
	} else if err != nil {
		return nil, err
	}
	from := first
	if len(saved) > 0 {
		from = max(first, saved[len(saved)-1].Version+1)
	}
	add := func(m *Manifest) (err error) {
		moment := m.moment()
		moment.Details, err = m.details(ctx)
		if n := len(added); n > 0 && added[n-1].Details.columns == moment.Details.columns {
			moment.Details.columns = added[n-1].Details.columns // so that they share their memory
		}
		added = append(added, moment)
		return err
	}
	if through.Version >= from {
		if err := add(through); err != nil {
			return nil, err
		}
	}
	// What has the number of an expired version is that version only if the next one has it as its parent.
	parent := through.Parent
back:
	for end, n := through.Version, Version(1); end > from; n = min(2*n, maxSmallRequests) {
		some := make([]*Manifest, min(n, end-from))
		loads, ctx := errgroup.WithContext(ctx)
		for i := range some {
			loads.Go(func() (err error) {
				if some[i], err = t.loadWhatIsLeft(ctx, end-1-Version(i), true); errors.Is(err, ErrVersionNotFound) {
					return nil
				}
				return err
			})
		}
		if err := loads.Wait(); err != nil {
			return nil, err
		}
		for _, m := range some {
			if m == nil || m.Commit != parent {
				break back
			}
			if err := add(m); err != nil {
				return nil, err
			}
			parent, end = m.Parent, m.Version
		}
	}
	slices.Reverse(added)
	return append(saved, added...), nil
}

// saveTimeline saves the moments of the versions that the collection deletes. A full store does not stop it.
func (s *survey) saveTimeline(ctx context.Context) error {
	if len(s.old) == 0 {
		return nil
	}
	moments, err := s.topic.timeline(ctx, 0, s.kept[len(s.kept)-1])
	if err != nil || len(moments) == 0 {
		return err
	}
	// The first moment tells when the topic began, and the last trimmed one until when its state is unknown.
	// The state of a held version is known after any trim, and the moment after it tells how long it was the newest.
	// An event table keeps its earlier states in its compacted view.
	isHeld := make(map[Version]bool)
	for _, m := range s.kept[:len(s.kept)-1] {
		isHeld[m.Version] = true
	}
	var kept []Moment
	for i, m := range moments {
		isEnd, isAtHold := i == 0 || i+1 == len(moments), isHeld[m.Version] || isHeld[m.Version-1]
		if isEnd || isAtHold || i+maxMoments >= len(moments) && (m.Fold == FoldAll || !moments[i+1].MaxRead.Before(s.latest.RetainedAfter)) {
			kept = append(kept, m)
		}
	}
	texts, numbers := columnTexts(kept)
	brief, detailed := summary{}, summary{Texts: texts}
	for _, m := range kept {
		row := m.row()
		brief.add(row...)
		detailed.add(append(row, m.Details.row(numbers)...)...)
	}
	err = s.topic.writeSummary(ctx, timelineFolder, s.before, &detailed)
	if errors.Is(err, objstore.ErrFull) {
		err = s.topic.writeSummary(ctx, timelineFolder, s.before, &brief)
	}
	if s.isFull = errors.Is(err, objstore.ErrFull); s.isFull {
		return nil
	}
	return err
}

func (m *Manifest) moment() Moment {
	return Moment{
		Version: m.Version, Time: m.Time, Last: m.Last, MaxRead: m.MaxRead, Horizon: m.Horizon, ValuesSince: m.ValuesSince,
		Fold: m.Settings.Fold, EventTimeOrder: m.Settings.EventTimeOrder,
		Expired: m.Report != nil && m.Report.Rows.Expired+m.Report.Older.Expired > 0,
		Rebuilt: m.RebuiltIn == m.Version && m.RebuiltIn != 0, ExpiredSince: min(m.ValuesSince, m.Settings.ValuesSince(m.Time)),
	}
}

// The flags of a stored moment.
const (
	momentExpired = 1 << iota
	momentByEvent
	momentPartial
	momentFirst
	momentRebuilt
	momentAll
)

// leastMomentColumns is the length of the rows that earlier releases have saved. They lack ExpiredSince.
const leastMomentColumns = 11

func (m Moment) row() []int64 {
	var flags int64
	for bit, is := range []bool{m.Expired, m.EventTimeOrder, m.Fold == FoldPartial, m.Fold == FoldFirst, m.Rebuilt, m.Fold == FoldAll} {
		if is {
			flags |= 1 << bit
		}
	}
	return []int64{
		int64(m.Version), m.Time.Unix(), int64(m.Time.Nanosecond()), m.Last.Ledger, m.Last.Entry,
		m.MaxRead.Ledger, m.MaxRead.Entry, m.Horizon.Ledger, m.Horizon.Entry, int64(m.ValuesSince), flags, int64(m.ExpiredSince),
	}
}

func momentOfRow(n []int64, texts []string) Moment {
	m := Moment{
		Version: Version(n[0]), Time: time.Unix(n[1], n[2]).UTC(), Last: segments.At(n[3], n[4]),
		MaxRead: segments.At(n[5], n[6]), Horizon: segments.At(n[7], n[8]), ValuesSince: segments.Millis(n[9]),
		Expired: n[10]&momentExpired != 0, EventTimeOrder: n[10]&momentByEvent != 0, Rebuilt: n[10]&momentRebuilt != 0,
		ExpiredSince: segments.Millis(n[9]),
	}
	if len(n) > leastMomentColumns {
		m.ExpiredSince = segments.Millis(n[11])
		m.Details = detailsOfRow(n[12:], texts)
	}
	switch {
	case n[10]&momentPartial != 0:
		m.Fold = FoldPartial
	case n[10]&momentFirst != 0:
		m.Fold = FoldFirst
	case n[10]&momentAll != 0:
		m.Fold = FoldAll
	}
	return m
}
