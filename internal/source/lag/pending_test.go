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
		board := Open(t.Context(), store, cycle.file, Schedule{})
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

func TestUndoingAnEditEndsItsFailure(t *testing.T) {
	store, now := new(mem.Store), time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for i, file := range []string{"right", "wrong", "right", "wrong", "right"} {
		now = now.Add(time.Second)
		board := Open(t.Context(), store, file, Schedule{File: "/sync.yaml", IsWatched: true})
		if file == "wrong" {
			board.Unmatched("acounts", now, Cause("input not found"))
		} else {
			board.Imported("accounts", "accounts", now, Backlog{}, nil)
		}
		if _, err := board.Save(t.Context(), now); err != nil {
			t.Fatal(err)
		}
		reports, err := Read(t.Context(), store)
		if pending := reports.Pending([]string{"accounts"}, now); err != nil || (len(pending) > 0) != (file == "wrong") {
			t.Errorf("cycle %d of the %s file: %v is pending, %v", i, file, pending, err)
		}
	}
}
