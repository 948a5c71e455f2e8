package model_test

import (
	"cmp"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// Few histories have both change events and order=event_time, and the seeds of the gate may have none. This test leads only those.
func TestHistoriesOfChangesInEventOrder(t *testing.T) {
	left, ties := cmp.Or(*histories, tier.Rounds(t, 2, 4, 20)), 0
	for seed := *firstSeed; left > 0 && (*keepGoing || !t.Failed()); seed++ {
		h := newHistory(seed)
		importsChanges := h.nature.source.has&changes != 0 && slices.ContainsFunc(h.steps, func(s step) bool { return s.kind == "import" })
		if !importsChanges || !slices.Contains(h.settings, "order=event_time") {
			continue
		}
		left--
		o := lead(h, nil)
		if o.failure != "" {
			t.Errorf("%s\nto see it again: go test ./internal/test/model -run %s -histories 1 -seed %d", report(h, nil), t.Name(), seed)
		}
		ties += o.reached["the older change of a tie"]
	}
	if isDefault := *histories == 0 && *firstSeed == 1; isDefault && !t.Failed() && ties == 0 {
		t.Error("no history has a tie that the earlier arrival wins")
	}
}
