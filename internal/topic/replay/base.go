package replay

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The base has the row that each key held, and the rows without a key, as a replay of its first version finds them if it stops at the
// end of the base. A value that a losing message has renewed is followed by that message, so that later replays know when it expires.
//
// The next base is replayed from the last one, like any version. Only the keys that have a message in between are folded, and those
// whose rows may have expired. So the cost of a trim follows what it trims, as that of a compaction follows what it compacts.

// BaseGoal says how far a base must move.
type BaseGoal struct {
	Through segments.Position // the entries through it are going to be trimmed
	Since   time.Time         // no earlier state is needed; may be zero

	// KeepsRenewals says that losing messages still renew values after they are trimmed.
	KeepsRenewals bool
}

// NextBase is a base, with its rows in the files that have them today.
type NextBase struct {
	manifest.Base
	Pieces []Piece // they cover everything through its end, in order
	Values *Values // of the rows that are merged, or nil
}

// Piece is the rows of a base within a range of one file.
type Piece struct {
	Segment    *manifest.Segment // of the last base, or an original
	IsOriginal bool
	Range      segments.Range
	Rows       *roaring.Bitmap // nil: those that Segment shows
	HasMerged  bool            // some of them have other values than the file
}

// maxChangedKeys is the number of keys up to which they are looked up. With more, the whole base is read.
const maxChangedKeys = 200_000

// PlanBase returns the base that follows that of m, or the first one. If it would not be exact, the error is an UnknownError.
func PlanBase(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, goal BaseGoal) (*NextBase, error) {
	h, err := loadForBase(ctx, t, m, goal)
	if err != nil {
		return nil, err
	}
	p := h.pastAt(h.firstServed(goal), Query{Goal: State})
	if p.isTrimmed() {
		return nil, errTrimmed(m)
	}
	p.end = endOf(slices.MaxFunc([]segments.Position{goal.Through, p.then.Horizon}, segments.Position.Compare))
	next, err := h.foldBase(ctx, p, goal, false)
	if errors.Is(err, ErrUnknown) { // today's compacted view may settle the doubt
		return h.foldBase(ctx, p, goal, true)
	}
	return next, err
}

// loadForBase reads the timeline as far as the next base depends on it. With a long retention, that is only its saved part.
func loadForBase(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, goal BaseGoal) (*History, error) {
	first := manifest.Version(0)
	if old := m.Base(); old != nil {
		first = old.Since
	}
	moments, err := t.Timeline(ctx)
	if err != nil {
		return nil, err
	}
	moments = slices.DeleteFunc(moments, func(other manifest.Moment) bool { return other.Version < first || other.Version > m.Version })
	if n := len(moments); n > 0 {
		last := &moments[n-1]
		isEnough := !last.Horizon.Before(goal.Through) && last.Time.After(goal.Since) && last.Version >= m.RebuiltIn
		if hasNoGap := last.Version-first == manifest.Version(n-1); isEnough && hasNoGap {
			return &History{t, m, moments}, nil
		}
	}
	moments, err = t.TimelineBetween(ctx, first, m)
	return &History{t, m, moments}, err
}

// firstServed returns the index of the first moment that the next base can serve.
//
// That is usually the first one that had all the trimmed messages. It had not compacted them all, and the base folds them in advance.
// So it must also come after whatever has happened until their compaction that would give another result.
func (h *History) firstServed(goal BaseGoal) int {
	first := slices.IndexFunc(h.moments, func(m manifest.Moment) bool { return !m.MaxRead.Before(goal.Through) })
	first = max(first, h.countThrough(goal.Since)-1, h.indexOf(h.newest.RebuiltIn))
	for i := first + 1; i < len(h.moments) && h.moments[i-1].Horizon.Before(goal.Through); i++ {
		m := &h.moments[i]
		hasOtherRule := followsGap(h.moments, i) || ruleOf(m) != ruleOf(&h.moments[i-1])
		expiresEarlier := m.Expired && m.Horizon.Before(goal.Through) && !ruleOf(m).IsPlain()
		if hasOtherRule || expiresEarlier {
			first = i
		}
	}
	return first
}

func (h *History) foldBase(ctx context.Context, p *past, goal BaseGoal, isComplete bool) (*NextBase, error) {
	e := newEvidence(h, p, isComplete)
	defer e.sorter.Close()
	if !isComplete && p.base != nil {
		if err := e.wantChanges(ctx, p); err != nil {
			return nil, err
		}
	}
	if err := e.read(ctx, p.then.Last); err != nil {
		return nil, err
	}
	next := &NextBase{Base: manifest.Base{UnsureTombstones: segments.None}}
	if p.base != nil {
		next.Base = *p.base
	}
	next.Since, next.Time, next.Horizon = p.then.Version, p.then.Time, p.then.Horizon
	next.Through, next.IsEvents = p.end.EntryPosition(), p.isEventTable

	pieces := make([]Piece, len(e.segments))
	for i := range pieces {
		pieces[i].Rows = roaring.New()
	}
	merged := spill.NewSorter(sorterBytes)
	defer merged.Close()
	err := e.eachKey(ctx, p, func(k *key, _ segments.Digest) error {
		k.complete()
		if reason := e.doubtForBase(k); reason != "" {
			return k.unknown(reason)
		}
		if k.held.id == 0 {
			return nil
		}
		next.noteUnsure(k)
		piece := &pieces[k.held.id.Segment()]
		piece.Rows.Add(k.held.id.Row())
		switch hasRenewer := k.renewer.id != 0; {
		case hasRenewer && goal.KeepsRenewals && k.renewer.At.After(k.held.At):
			pieces[k.renewer.id.Segment()].Rows.Add(k.renewer.id.Row())
		case hasRenewer:
			next.Renewed = max(next.Renewed, k.renewed)
		}
		if !k.held.isMerged {
			return nil
		}
		piece.HasMerged = true
		return merged.Add(sortKey(k.held.At), k.held.value)
	})
	if err != nil {
		return nil, err
	}
	if isComplete { // today's view has decided some rows, and does not tell what has renewed them
		next.Renewed = max(next.Renewed, LatestRenewal(h.newest))
	}
	if next.Pieces, err = e.completePieces(ctx, pieces, next.Through); err != nil {
		return nil, err
	}
	next.Values, err = storeValues(ctx, merged)
	return next, err
}

// LatestRenewal returns the latest publish time that a message of m can have which has lost against an earlier one, or 0.
func LatestRenewal(m *manifest.Manifest) segments.Millis {
	if !fold.HasKept(m) && !fold.Of(m.Settings).Keeps() {
		return 0
	}
	return max(segments.MillisOf(m.Time), m.OriginalTotals().MaxPublish.V)
}

// doubtForBase returns why a base cannot have the row of a key. That it may have expired is no reason: see noteUnsure.
func (e *evidence) doubtForBase(k *key) doubt {
	switch {
	case e.isOnlyToday(&k.held):
		return doubtTrimmed
	case k.hidesRival:
		return doubtExpired
	case k.held.id != 0 && !k.held.IsTimed && k.held.Event != fold.Untimed:
		return doubtUntimed // its file lacks the event time that a rebuild has given it
	}
	return k.doubt
}

// noteUnsure passes on to later replays that the row of a key may have expired.
func (b *NextBase) noteUnsure(k *key) {
	switch entry := k.held.At.EntryPosition(); {
	case !k.mayBeGone:
	case !k.held.Deletes || k.isEventTable:
		b.UnsureValues = max(b.UnsureValues, k.renewed+1)
	case entry.After(b.UnsureTombstones):
		b.UnsureTombstones = entry
	}
}

// completePieces adds the rows that were not looked at to those that were selected of each segment, and returns the pieces of the base.
func (e *evidence) completePieces(ctx context.Context, pieces []Piece, through segments.Position) (all []Piece, _ error) {
	for i := e.compacted; i < len(pieces); i++ {
		p := pieces[i]
		p.Segment, p.IsOriginal = e.segments[i], i >= e.logFrom
		p.Range = p.Segment.Range.Clip(e.beforeLog())
		switch {
		case p.IsOriginal:
			p.Range = p.Segment.Range.Clip(segments.Range{After: e.beforeLog().Through, Through: through})
		case e.wanted[i] == nil || e.wanted[i].Equals(p.Rows):
			p.Rows = nil
		default:
			untouched, err := LiveRows(ctx, e.topic, p.Segment)
			if err != nil {
				return nil, err
			}
			untouched.AndNot(e.wanted[i])
			p.Rows.Or(untouched)
		}
		if !p.Range.IsEmpty() {
			all = append(all, p)
		}
	}
	return all, nil
}

// LiveRows returns the rows that a segment shows.
func LiveRows(ctx context.Context, t *manifest.Topic, s *manifest.Segment) (*roaring.Bitmap, error) {
	rows, err := t.Deletions(ctx, s)
	if err == nil {
		rows.Flip(0, uint64(s.Info.Counts.Rows()))
	}
	return rows, err
}

// wantChanges restricts the evidence to the messages that the base gets, and to those of its rows that these or an expiry can affect.
func (e *evidence) wantChanges(ctx context.Context, p *past) error {
	e.keys, e.alone = make(map[segments.Digest]bool), make(map[string]*roaring.Bitmap)
	added := segments.Range{After: e.base.Through, Through: p.end.EntryPosition()}
	if p.alwaysReplaces() {
		e.replaced = make(map[segments.Digest]bool)
	}
	for s, err := range e.newest.Originals(ctx, added) {
		if err == nil {
			err = e.wantAdded(ctx, s, added)
		}
		if err != nil {
			return err
		}
	}
	valuesExpire := p.then.ValuesSince > 0 && len(p.valuesExpired)+len(p.valuesMayExpire) > 0
	tombstonesExpire := !p.isEventTable && len(p.tombstonesExpired)+len(p.tombstonesMayGo) > 0
	for s, err := range e.newest.BaseSegments(ctx, e.beforeLog()) {
		if err != nil {
			return err
		}
		hasOld := valuesExpire && fold.IsOld(s.Info.MinPublish, p.then.ValuesSince)
		hasUndecided := s.Info.Counts.Keyless > 0 && s.Range.Through.After(e.base.Horizon) // their compaction may drop them
		if !hasOld && !hasUndecided && !(tombstonesExpire && s.Info.Counts.Tombstones > 0) {
			continue
		}
		err := e.want(ctx, s, e.beforeLog(), !hasOld && !hasUndecided, func(rows *segments.Rows, i int) bool {
			isOld := hasOld && fold.IsOld(rows.PublishTime(i), p.then.ValuesSince)
			isUndecided := rows.Key(i) == nil && rows.Position(i).After(endOf(e.base.Horizon))
			return isOld || isUndecided || (tombstonesExpire && rows.Kind(i) == segments.KindTombstone)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// alwaysReplaces reports whether each committed message has replaced the row of its key, whatever that was.
func (p *past) alwaysReplaces() bool {
	foldsOtherwise := func(m manifest.Moment) bool { return !ruleOf(&m).IsPlain() || isEventTable(&m) }
	return fold.IsPlain(p.newest) && !slices.ContainsFunc(p.moments, foldsOtherwise)
}

// wantAdded wants all messages of an original within a range.
func (e *evidence) wantAdded(ctx context.Context, s *manifest.Segment, in segments.Range) error {
	aborted, err := e.newest.AbortedOf(ctx, s)
	if err != nil {
		return err
	}
	return e.want(ctx, s, in, false, func(rows *segments.Rows, i int) bool {
		isCommitted := !rows.Kind(i).IsMarker() && !aborted.Hides(rows.Kind(i), rows.Txn(i))
		if e.replaced != nil && isCommitted && rows.Key(i) != nil {
			e.replaced[e.topic.Hasher().Digest(rows.Key(i))] = true
		}
		return true
	})
}

// want adds the keys of some live rows of a segment to those that are read, or the rows themselves if they are folded alone.
func (e *evidence) want(ctx context.Context, s *manifest.Segment, in segments.Range, onlyTombstones bool, is func(*segments.Rows, int) bool) error {
	if e.keys == nil || s.LiveRows() == 0 {
		return nil
	}
	file, err := e.topic.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	live, err := LiveRows(ctx, e.topic, s)
	if err != nil {
		return err
	}
	if onlyTombstones {
		tombstones, err := file.Tombstones(ctx)
		if err != nil {
			return err
		}
		live.And(tombstones)
	}
	for rows, err := range file.Scan(ctx, BlocksOf(file, live, in), segments.Headers) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			row := rows.First() + uint32(i)
			switch {
			case !live.Contains(row) || !in.Contains(rows.Position(i)) || !is(rows, i):
			case rows.Key(i) != nil && !e.isByPosition:
				e.keys[e.topic.Hasher().Digest(rows.Key(i))] = true
			case e.alone[s.Object] == nil:
				e.alone[s.Object] = roaring.BitmapOf(row)
			default:
				e.alone[s.Object].Add(row)
			}
		}
		if len(e.keys) > maxChangedKeys {
			e.keys = nil
			return nil
		}
	}
	return nil
}
