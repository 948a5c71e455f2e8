package change_test

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// drawArbitraryFeed returns events of two keys whose times, positions and columns are unrelated, so no database explains them.
func drawArbitraryFeed(random *rand.Rand) *feed {
	f := &feed{database: []string{"postgres", "mysql", "other"}[random.IntN(3)], hasColumnTime: random.IntN(2) == 0}
	hasSendingTimes := random.IntN(4) > 0
	for i := range 3 + random.IntN(5) {
		step, id, doc := 4+random.IntN(8), 1+random.IntN(5)/4, fmt.Sprint("doc", i)
		kinds := []event{truncate(step), remove(step, id), remove(step, id), insert(step, id, doc), insert(step, id, doc), update(step, id, doc), update(step, id, doc)}
		e := kinds[random.IntN(len(kinds))].at(1 + random.IntN(3))
		e.noLSN = f.database == "other"
		if f.database == "mysql" {
			e = e.inBinlog(1 + random.IntN(2))
		}
		if f.hasColumnTime && e.doc != "" {
			e = e.inColumn(1 + random.IntN(3))
		}
		if hasSendingTimes {
			e = e.sent(20 + random.IntN(4))
		}
		f.arrivals = append(f.arrivals, e)
		if e.op == "d" {
			f.arrivals = append(f.arrivals, null(id))
		}
	}
	return f
}

// The search for stored rivals must find every row against which an event gets a verdict within one segment.
func TestVerdictsOnArbitraryEventsDoNotDependOnTheCuts(t *testing.T) {
	tier.Slow(t)
	eachSeed(t, func(t *testing.T, random *rand.Rand) {
		f := drawArbitraryFeed(random)
		f.wantSameInAllCuts(t, random, f.store(t, random, 0))
	})
}
