package checkpoints

import (
	"math/rand/v2"
	"testing"
)

func TestACursorKnowsItsLinesAtEachErasureOrSaysThatItDoesNot(t *testing.T) {
	for seed := range uint64(20) {
		r := rand.New(rand.NewPCG(seed, 1))
		var text string
		var lines int64
		var erasedIn uint64
		had := make(map[uint64]int64)
		for version := uint64(1); version < 25*seed; version++ {
			if r.IntN(2) == 0 {
				erasedIn, had[version] = version, lines
				continue
			}
			text = Advance(text, erasedIn, lines)
			lines += 1 + r.Int64N(3)
		}
		isFull := len(parse(text)) == most
		for version, want := range had {
			if got := LinesAt(text, version, lines); got != want && (got != Unknown || !isFull || want == 0) {
				t.Errorf("seed %d: %d lines at version %d, want %d", seed, got, version, want)
			}
			if got := LinesAt(Rewritten(text), version, lines); got != want && got != Unknown {
				t.Errorf("seed %d: a rewritten file had %d lines at version %d, want %d", seed, got, version, want)
			}
		}
	}
}
