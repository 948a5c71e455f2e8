package lag

import (
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func TestAPatternIsPendingUntilItMatchesOrIsCorrected(t *testing.T) {
	store, now := new(mem.Store), time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for i, cycle := range []struct{ file, pattern string }{{"first", "shpo.*"}, {"edited", "shop.*"}, {"edited", ""}} {
		now = now.Add(time.Second)
		board := Open(t.Context(), store, cycle.file, Schedule{Program: "compact"})
		if cycle.pattern != "" {
			board.Unmatched(cycle.pattern, now, nil)
		}
		if _, err := board.Save(t.Context(), now); err != nil {
			t.Fatal(err)
		}
		reports, err := Read(t.Context(), store)
		got := ""
		for _, p := range reports.Pending(nil, now) {
			got += p.From + p.Cause
		}
		if err != nil || got != cycle.pattern {
			t.Errorf("cycle %d: %q is pending, %v; want %q", i, got, err, cycle.pattern)
		}
		if late := reports.Pending(nil, now.Add(2*StuckAfter)); len(late) > 0 {
			t.Errorf("cycle %d: %v is pending after the sync has stopped", i, late)
		}
	}
}
