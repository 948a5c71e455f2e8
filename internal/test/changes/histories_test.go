// Package changes_test leads random histories of a changing source through Sync, and checks this rule after each quiet cycle:
//
//	The topic and its table equal the source, or the topic is stopped or suspect. Then following the remedy that
//	it names, and nothing else, makes it right and healthy.
//
// It also checks the converse: a topic whose source and sync file have behaved well is never stopped or suspect.
//
//	database   the table that is copied                           database_test.go
//	feed       how its rows arrive: change events, change files,  events_test.go, changefiles_test.go, exports_test.go
//	           or daily exports
//	world      the store, the sync file, and what a user does     world_test.go, remedy_test.go
//	published  reads the topic and the Delta table                published_test.go
package changes_test

import (
	"flag"
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

var (
	histories = flag.Int("histories", 0, "number of random histories; 0: as the tier says")
	firstSeed = flag.Uint64("seed", 1, "of the first history; the others have the seeds after it")
)

const stepsPerHistory = 24

func TestATableIsRightOrItsTopicNamesTheRemedy(t *testing.T) {
	tier.Slow(t)
	n := *histories
	if n == 0 {
		n = tier.Rounds(t, 4, 16, 50)
	}
	for i := range uint64(n) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			newWorld(t, seed).lead()
		})
	}
}

// step is one thing that can happen. It does nothing if it does not apply at the moment.
type step struct {
	weight int
	take   func()

	// misbehaves says that the step may stop the topic or make it suspect. A third of the histories have no such steps.
	misbehaves bool
}

// lead runs the history of a world.
func (w *world) lead() {
	steps := append(w.feed.steps(), w.steps()...)
	var choices []func()
	for _, s := range steps {
		if !s.misbehaves || !w.behaves {
			for range s.weight {
				choices = append(choices, s.take)
			}
		}
	}
	w.feed.start()
	for range stepsPerHistory {
		pick(w, choices...)()
		if w.oneIn(2) {
			w.check(w.oneIn(4))
		}
	}
	w.check(false)
}
