package manifest

import (
	"context"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Compact folds the originals of (From, To], or only older rows if To is From. It
// conflicts if the horizon is not From any more, if a segment that it has read or rewritten
// is gone, or if the deletion vector of one that it changes or rewrites has changed. Appends
// do not matter to it.
type Compact struct {
	// Was is the version that it was planned from, or nil. It also conflicts if the topic was rebuilt or erased from since, or has
	// another fold or order.
	Was *Manifest

	From, To  segments.Position
	Inputs    []string  // objects of the originals that it read
	Outputs   []Segment // they cover (From, To]
	Deletions []DeletionUpdate
	Reclaims  []Rewrite // of compacted segments that are not in Deletions
	Report    Report

	// RollUps are of originals through To, which keep all rows. Those through RolledUp are not
	// rolled up any more.
	RollUps  []Rewrite
	RolledUp segments.Position

	ValuesSince segments.Millis // values that were published earlier have expired

	// TombstonesExpired is the entry through which all tombstones have expired, if no others have.
	TombstonesExpired segments.Null[segments.Position]

	Locators *LocatorChange // nil: they stay

	IsSaved bool // its job has a saved plan, whose commit may be asked for again
}

// DeletionUpdate gives a compacted segment a new deletion vector.
type DeletionUpdate struct {
	Object         string          // of the segment
	Was            *DeletionVector // when the compaction was planned
	Now            DeletionVector
	LiveTombstones int64
}

// Rewrite replaces segments of one tier by Outputs, which have the rows that are left.
// No view changes by it: the rows that it loses are in the report of the compaction, and
// the retention of each tombstone counts from the same time as before.
type Rewrite struct {
	Inputs  []Rewritten // neighbours, in order
	Outputs []Segment   // they cover what the inputs cover
	Died    int64       // rows that are live in Inputs and not in Outputs
}

// Rewritten is a segment as it was when its rewriting was planned.
type Rewritten struct {
	Range     segments.Range
	Object    string // "" if it has no rows
	Deletions *DeletionVector
}

func (Compact) kind() string { return "compact" }

func (e Compact) apply(ctx context.Context, m *Manifest) error {
	if err := m.checkFoldsAs(e.Was); err != nil {
		return err
	}
	if e.Was != nil && m.ErasedIn != e.Was.ErasedIn { // an erased row may have won against a newer one
		return conflict("a key was erased")
	}
	if m.Horizon != e.From {
		return conflict("the horizon is %s, not %s", m.Horizon, e.From)
	}
	if err := m.CheckCompactable(); err != nil {
		return err
	}
	if through, frozen := m.FoldableThrough(); frozen || e.To.After(through) {
		return conflict("the segments after %s are quarantined", through)
	}
	if e.To == e.From && len(e.Deletions) == 0 && len(e.Reclaims) == 0 {
		return broken("a compaction that changes nothing")
	}
	for _, object := range e.Inputs {
		if _, err := m.original(ctx, object); err != nil {
			return err
		}
	}
	var changes []change[Segment]
	for _, d := range e.Deletions {
		s, err := m.compacted(ctx, d.Object)
		if err != nil {
			return err
		}
		if !s.Deletions.Equal(d.Was) {
			return conflict("the deletion vector of %s has changed", d.Object)
		}
		if s.Deletions != nil && d.Now.Rows < s.Deletions.Rows {
			return broken("deleted rows of %s come back", d.Object)
		}
		s.Deletions, s.LiveTombstones = &d.Now, d.LiveTombstones
		changes = append(changes, put(s))
	}
	for _, r := range e.Reclaims {
		c, err := r.change(ctx, m, m.lists.Compacted)
		if err != nil {
			return err
		}
		changes = append(changes, c)
	}
	if e.To != e.From {
		outputs, err := e.join(ctx, m)
		if err != nil {
			return err
		}
		changes = append(changes, change[Segment]{outputs[0].key(), endKey, outputs})
	}
	if err := e.Locators.apply(m); err != nil {
		return err
	}
	if e.IsSaved {
		m.Plans = append(slices.Clone(m.Plans[max(0, len(m.Plans)+1-maxPlans):]), m.Job)
	}
	staysFoldedAsSet := m.IsFoldedAsSet() && !m.hasOnlyHadDefaultFold()
	m.Horizon = e.To
	m.forgetPassedPoints()
	if staysFoldedAsSet {
		m.recordFolded()
	}
	m.CompactedAt = m.Time
	m.Report = &e.Report
	if e.TombstonesExpired.Valid && e.Report.Rows.Expired+e.Report.Older.Expired > 0 {
		m.TombstoneExpiry = TombstoneExpiry{In: m.Version, Through: e.TombstonesExpired.V}
	}
	m.noteExpired(e.ValuesSince, &e.Report)
	m.noteFold()
	m.Unfolded = m.Settings.Fold == FoldAll
	if err := changeList(ctx, m, &m.lists.Compacted, "compacted", changes...); err != nil {
		return err
	}
	return e.rollUp(ctx, m)
}

// rollUp replaces originals. It comes last, since one that is moved may be among them.
func (e Compact) rollUp(ctx context.Context, m *Manifest) error {
	var changes []change[Segment]
	for _, r := range e.RollUps {
		c, err := r.change(ctx, m, m.lists.Originals)
		if err != nil {
			return err
		}
		if positionKey(e.To).before(c.to) {
			return broken("originals above the horizon %s are rolled up", e.To)
		}
		changes = append(changes, c)
	}
	if e.RolledUp.After(m.RolledUp) {
		m.RolledUp = e.RolledUp
	}
	return changeList(ctx, m, &m.lists.Originals, "originals", changes...)
}

// join checks the outputs, and joins neighbours that have no rows. The last compacted segment
// may be the first of them.
func (e Compact) join(ctx context.Context, m *Manifest) ([]Segment, error) {
	if err := e.checkOutputs(ctx, m); err != nil {
		return nil, err
	}
	isReclaimed := slices.ContainsFunc(e.Reclaims, func(r Rewrite) bool { return r.Inputs[len(r.Inputs)-1].Range.Through == e.From })
	if hasNoItems(m.lists.Compacted) || isReclaimed {
		return joinEmpty(e.Outputs), nil
	}
	last, _, err := itemAt(ctx, m.nodes, m.lists.Compacted, endKey, endKey)
	if err != nil || last.Object != "" {
		return joinEmpty(e.Outputs), err
	}
	return joinEmpty(append([]Segment{last}, e.Outputs...)), nil
}

// checkOutputs checks that the outputs cover what is folded, and that a moved one is an
// original, but for its deletion vector.
func (e Compact) checkOutputs(ctx context.Context, m *Manifest) error {
	if err := checkSegments(e.Outputs, segments.Range{After: e.From, Through: e.To}); err != nil {
		return err
	}
	for i := range e.Outputs {
		if err := m.checkMoved(ctx, &e.Outputs[i]); err != nil {
			return err
		}
	}
	return nil
}

// checkMoved checks that a segment is an original of m, if it says that it was moved.
func (m *Manifest) checkMoved(ctx context.Context, s *Segment) error {
	if !s.Moved {
		return nil
	}
	o, err := m.original(ctx, s.Object)
	if err == nil && (o.Range != s.Range || o.Index != s.Index || !reflect.DeepEqual(o.Info, s.Info)) {
		return broken("%s of %s is moved as something else, %s", o.Object, o.Range, s.Range)
	}
	return err
}

// original returns the original with an object, or a conflict if it is gone.
func (m *Manifest) original(ctx context.Context, object string) (Segment, error) {
	return m.withObject(ctx, m.lists.Originals, "original", object)
}

// compacted returns the compacted segment with an object, or a conflict if it is gone.
func (m *Manifest) compacted(ctx context.Context, object string) (Segment, error) {
	return m.withObject(ctx, m.lists.Compacted, "compacted segment", object)
}

func (m *Manifest) withObject(ctx context.Context, l list[Segment], what, object string) (Segment, error) {
	place, _, err := m.place(ctx, object)
	if err != nil {
		return Segment{}, err
	}
	s, ok, err := getItem(ctx, m.nodes, l, positionKey(place))
	if err == nil && (!ok || s.Object != object) {
		err = conflict("%s %s is gone", what, object)
	}
	return s, err
}

// change checks that the inputs are in a list of m as they were, and replaces them.
func (r Rewrite) change(ctx context.Context, m *Manifest, l list[Segment]) (c change[Segment], err error) {
	if len(r.Inputs) == 0 {
		return c, broken("nothing is rewritten")
	}
	covers := segments.Range{After: r.Inputs[0].Range.After, Through: r.Inputs[len(r.Inputs)-1].Range.Through}
	inputs, err := Collect(m.overlapping(ctx, l, covers))
	if err != nil {
		return c, err
	}
	if len(inputs) != len(r.Inputs) {
		return c, conflict("the segments of %s have changed", covers)
	}
	var was, is int64
	for i, in := range r.Inputs {
		s := inputs[i]
		if s.Range != in.Range || s.Object != in.Object {
			return c, conflict("segment %s of %s is gone", in.Object, in.Range)
		}
		if !s.Deletions.Equal(in.Deletions) {
			return c, conflict("the deletion vector of %s has changed", in.Object)
		}
		was += s.LiveRows()
	}
	for i := range r.Outputs {
		out := &r.Outputs[i]
		is += out.LiveRows()
		if out.Moved {
			return c, broken("%s is both rewritten and moved", out.Range)
		}
		if out.LiveTombstones > 0 && !slices.ContainsFunc(inputs, func(s *Segment) bool {
			return s.LiveTombstones > 0 && s.CompactedAt.Equal(out.CompactedAt)
		}) {
			return c, broken("tombstones in %s get another age", out.Range)
		}
	}
	if is != was-r.Died {
		return c, broken("in %s, %d of %d rows died and %d are left", covers, r.Died, was, is)
	}
	return change[Segment]{positionKey(covers.After), positionKey(covers.Through), r.Outputs}, checkSegments(r.Outputs, covers)
}

// joinEmpty joins neighbours that have no rows.
func joinEmpty(list []Segment) []Segment {
	var joined []Segment
	for _, s := range list {
		if n := len(joined); n > 0 && s.Object == "" && joined[n-1].Object == "" {
			joined[n-1].Range.Through = s.Range.Through
			continue
		}
		joined = append(joined, s)
	}
	return joined
}
