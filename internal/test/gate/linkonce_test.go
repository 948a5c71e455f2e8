package main

import (
	"os"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestTheNextTierTakesAProgramOnlyIfItIsTheSame(t *testing.T) {
	tier.Slow(t)
	gate, folder := newGate(t), t.TempDir()
	for i, step := range []struct {
		linkerFlags string
		kept        int
	}{{"", 1}, {"-X main.unused=1", 2}, {"", 1}, {"-X main.unused=1", 0}} {
		r, printed := reportWith(t, "0", "-count=1", "-toolexec", gate+" link-once "+folder, "-ldflags="+step.linkerFlags, "-run", "GoodPeer")
		kept, err := os.ReadDir(folder)
		if err != nil || len(kept) != step.kept || len(r.faults) > 0 {
			t.Errorf("run %d keeps %d programs (%v), want %d; it has the faults %v, and prints\n%s", i, len(kept), err, step.kept, r.faults, printed)
		}
	}
}
