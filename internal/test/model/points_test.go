package model_test

import (
	"fmt"
	"math"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// addPoints gives some histories a source with consistent points. All their other steps are those of other writers.
func (h *history) addPoints() {
	d := newDice(h.seed ^ 0x9017)
	if !d.oneIn(4) {
		return
	}
	if d.oneIn(2) {
		h.steps = slices.Insert(h.steps, 0, step{kind: "point"})
	}
	for range 1 + d.IntN(3) {
		h.steps = slices.Insert(h.steps, d.IntN(len(h.steps)), step{kind: "point"})
	}
}

// takePoint says that the topic equals a state of its source. A source does that only when no transaction is open.
func (w *world) takePoint() {
	mayAwaitCompaction := w.t.Horizon.IsNone() && !w.t.Last().IsNone() // package tabletest has the tables that wait
	if w.t.MaxRead() != w.t.Last() || mayAwaitCompaction {
		return
	}
	position := fmt.Sprintf("0/%X", len(w.versions))
	w.tell("the topic is consistent at %s", position)
	m := w.Apply(manifest.Append{After: w.t.Last(), ProducerCutoff: math.MinInt64, ConsistentAt: position})
	w.commit(w.t)
	p, _ := m.PointThrough(m.Last)
	same("the last point", p, manifest.Point{Through: w.t.Last(), Version: w.newest().number, Source: position})
	w.reach("a consistent point")
}

// learnPoints gives the model the points of the product, which decides where a large input is cut and which points
// are thinned out.
func (w *world) learnPoints() {
	w.t.Points = nil
	for _, p := range w.Head().Points {
		w.t.Points = append(w.t.Points, p.Through)
	}
}

// checkPoints wants that no writer leaves a table stuck: the horizon is at a point, and so is the end of the topic unless
// a transaction is open.
func (w *world) checkPoints() {
	w.learnPoints()
	m := w.Head()
	if len(m.Points) == 0 {
		return
	}
	if _, ok := m.HorizonPoint(); !ok {
		fail("the horizon %s is at none of the points %v", m.Horizon, m.Points)
	}
	last := m.Points[len(m.Points)-1]
	if m.MaxRead == m.Last {
		same("the last point", last.Through, m.Last)
	}
	if last.Source == "" {
		w.reach("a point of another writer")
	}
}
