package model_test

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/segments"
)

// checkStatus compares what the manifest says, which status shows.
func (w *world) checkStatus(v *version) {
	m, err := w.Latest(ctx)
	must(err)
	open, err := m.OpenTransactions(ctx)
	must(err)
	var live int64
	for _, c := range testtopic.Tier(m.Compacted).All() {
		live += c.LiveRows()
		for _, r := range v.Rows { // the retention of a tombstone counts from the time of its segment; an event table has none
			if !v.Unfolded && r.Live && r.Kind == segments.KindTombstone && c.Range.Contains(r.Position) && !c.CompactedAt.Equal(r.Compacted) {
				fail("tombstone %s was first compacted at %s, and its segment %s says %s", r.Position, r.Compacted, c.Range, c.CompactedAt)
			}
		}
	}
	same("version", m.Version, v.number)
	same("time", m.Time, v.Time)
	same("last position", m.Last, v.Last())
	same("max read position", m.MaxRead, v.MaxRead())
	same("horizon", m.Horizon, v.Horizon)
	same("retained after", m.RetainedAfter, v.Trimmed)
	// Inside a ledger, a trim cannot tell the entries of erased messages from gaps.
	first := v.FirstRetained()
	isErased := v.Count(func(r *model.Row) bool { return r.Entry() == first && !r.Erased }) == 0
	skipped := v.Count(func(r *model.Row) bool {
		return !r.Erased && r.Entry().After(v.Trimmed) && r.Entry().Before(m.FirstRetained)
	})
	if !isErased || skipped > 0 || m.FirstRetained.Ledger != v.Trimmed.Ledger || !m.FirstRetained.After(v.Trimmed) {
		same("first retained", m.FirstRetained, first)
	}
	same("settings", m.Settings, v.Settings)
	same("live rows", int(live), v.Count(func(r *model.Row) bool { return r.Live }))
	sameList("open transactions", open, v.OpenTransactions())
	for _, want := range v.Producers() {
		got, _, err := m.Producer(ctx, want.Name)
		must(err)
		sameList("epochs of producer "+want.Name, got.Epochs, want.Epochs)
	}
	for name, want := range v.Sources {
		got, _, err := m.Source(ctx, name)
		must(err)
		same("lines of source "+name, int(got.Lines), want.Lines)
	}
}

func same[T comparable](what string, got, want T) {
	if got != want {
		fail("%s is %v, want %v", what, got, want)
	}
}

func sameList[T comparable](what string, got, want []T) {
	if !slices.Equal(got, want) {
		fail("%s are %v, want %v", what, got, want)
	}
}
