package manifest

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// A table must never show half of a transaction of a database. A topic hides such a half from its readers, but a
// compaction can stop at any entry, and a table has what is compacted. So the topic remembers the entries at which
// it equals a state of its source:
//
//	entries   1 2 3 | 4 5 6 7 | 8 9 | 10 11
//	points          A         B     C
//
// Tables are published only while the horizon is at a point. Compactions aim at points and never pass the last one,
// so a run that stops between two leaves the next run a point to reach. Topics without points, which are most, are
// compacted and published at any entry.

// Point is an entry through which the committed messages of a topic make a consistent state.
type Point struct {
	Through segments.Position `json:"through"` // None: the state is empty
	Version Version           `json:"version,string"`

	// Source is the position of this state in the log of the source; see Append.ConsistentAt. It is empty if another
	// writer has made the state, as a restore does.
	Source string `json:"source,omitempty"`
}

// maxPoints bounds Manifest.Points. They only pile up while nothing is compacted, or behind min_lag.
const maxPoints = 64

var consistentPoints = feature{name: "consistent_points", need: byWriters, isUsed: func(m *Manifest) bool { return len(m.Points) > 0 }}

// AwaitsSnapshot reports whether the topic is in the first snapshot of its source, and so has no consistent state yet.
func (m *Manifest) AwaitsSnapshot() bool { return m.Database() != nil && len(m.Points) == 0 }

// PointThrough returns the last point that is not after an entry, or false if there is none.
func (m *Manifest) PointThrough(entry segments.Position) (Point, bool) {
	for _, p := range slices.Backward(m.Points) {
		if !p.Through.After(entry) {
			return p, true
		}
	}
	return Point{}, false
}

// HorizonPoint returns the point at the horizon, or false if tables must not show what is compacted now. In a topic
// that needs no points, each horizon is one.
func (m *Manifest) HorizonPoint() (Point, bool) {
	if len(m.Points) == 0 && !m.AwaitsSnapshot() {
		return Point{Through: m.Horizon, Version: m.Version}, true
	}
	p, ok := m.PointThrough(m.Horizon)
	if !ok || p.Through != m.Horizon {
		return Point{}, false
	}
	return p, true
}

// isInsideImport reports whether the cursor of a table is inside a snapshot, a repair or a transaction of the database.
func (m *Manifest) isInsideImport() bool {
	d := m.Database()
	return d != nil && (d.IsCopying || d.IsInsideTransaction)
}

// lastPoint returns the point at the end of the topic that a resync has filled, or false if there is none. e can be nil.
func (e *Takeover) lastPoint() (Point, bool) {
	if e == nil {
		return Point{}, false
	}
	p, ok := e.From.PointThrough(e.From.MaxRead)
	return p, ok && p.Through == e.From.MaxRead
}

// abandonsImport reports whether a resync from another kind of source ends an import from a database that is not complete.
// Nothing would complete it, so the tables would wait for ever. e can be nil.
func (e *Takeover) abandonsImport(m *Manifest) bool {
	return e != nil && e.From.Database() == nil && (m.AwaitsSnapshot() || m.isInsideImport())
}

// keepHorizon makes the horizon a point if the append brings points to a topic that was compacted without them. Its tables
// have that state already, and could not be purged or repaired otherwise until the source is at a point. m is still unchanged.
func (e Append) keepHorizon(m *Manifest) {
	_, isTaken := e.Takeover.lastPoint()
	bringsPoints := e.hasDatabase() || e.ConsistentAt != "" || isTaken
	if bringsPoints && m.Database() == nil && len(m.Points) == 0 && !m.Horizon.IsNone() {
		m.Points = []Point{{Through: m.Horizon, Version: m.Version}}
	}
}

// notePoint adds the point that the append has reached, if any. m has the rest of the append already.
func (e Append) notePoint(m *Manifest) {
	if e.Takeover.abandonsImport(m) {
		m.forgetDatabase()
		m.Points = nil
	}
	if m.MaxRead.Before(e.After) {
		return // an earlier transaction is open and hides the append; the append that ends it makes the point
	}
	taken, isTaken := e.Takeover.lastPoint()
	switch {
	case e.ConsistentAt != "":
		m.addPoint(e.ConsistentAt)
	case isTaken:
		m.addPoint(taken.Source)
	case len(m.Points) > 0 && m.Points[len(m.Points)-1].Through != m.Last && e.endsOtherWork(m):
		m.addPoint("")
	}
}

// endsOtherWork reports whether the append is not of the source, and leaves nothing half done in m. Without a point
// after it, its rows would not be published until the source changes.
func (e Append) endsOtherWork(m *Manifest) bool {
	switch {
	case e.hasDatabase(), m.MaxRead != m.Last:
		return false
	case m.isInsideImport():
		return false // the point at the end of the import includes these rows
	case e.Comparison != nil:
		return e.Comparison.IsComplete || e.Takeover != nil
	}
	return len(e.Segments) > 0
}

// addPoint adds a point at the max read position, in place of one that is there.
func (m *Manifest) addPoint(source string) {
	points := slices.DeleteFunc(slices.Clone(m.Points), func(p Point) bool { return p.Through == m.MaxRead })
	m.Points = thinned(append(points, Point{Through: m.MaxRead, Version: m.Version, Source: source}))
}

// thinned drops a point if there are too many: the one whose neighbours are the fewest versions apart. So the
// points stay evenly spread, and the first and the last one stay. Dropping every second point would starve a topic with
// a long min_lag, because no point would live long enough for the horizon to reach it.
func thinned(points []Point) []Point {
	if len(points) <= maxPoints {
		return points
	}
	gap := func(i int) Version { return points[i+1].Version - points[i-1].Version }
	drop := 1
	for i := 2; i < len(points)-1; i++ {
		if gap(i) <= gap(drop) {
			drop = i
		}
	}
	return slices.Delete(points, drop, drop+1)
}

// forgetPassedPoints drops the points before the horizon. The last one always stays, or the topic would seem to be in
// its first snapshot again.
func (m *Manifest) forgetPassedPoints() {
	for len(m.Points) > 1 && m.Points[0].Through.Before(m.Horizon) {
		m.Points = m.Points[1:]
	}
}
