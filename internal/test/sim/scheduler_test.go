package sim

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing/synctest"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// dice is a source of random numbers from a seed.
type dice struct{ *rand.Rand }

func newDice(seed, stream uint64) dice { return dice{rand.New(rand.NewPCG(seed, stream))} }

// oneIn is true once in n times, and never if n is 0.
func (d dice) oneIn(n int) bool { return n > 0 && d.IntN(n) == 0 }

// perMille is true n times in a thousand.
func (d dice) perMille(n int) bool { return d.IntN(1000) < n }

func pick[T any](d dice, from ...T) T { return from[d.IntN(len(from))] }

// world is one simulation.
//
// Its actors are goroutines that run the real code. Each request to the store, and
// each pause between two tries, waits for its turn. When all actors wait, the
// scheduler picks one request, makes it and answers it. Its actor then runs until its
// next request, while the others still wait. So the seed decides the order of all
// requests, and two goroutines never touch the world at the same time.
type world struct {
	seed    uint64
	dice    dice
	profile profile
	rules   rules

	store mem.Store
	now   time.Time // the right time; each actor has a clock of its own
	step  int

	actors  []*actor // that are running, in the order in which they began
	begun   int
	ids     int
	late    []lateCall
	calm    bool // no more faults, stalls and kills
	clients []*client
	ops     map[string]*operation
	truth   truth

	rowIDs    map[string]string // of the operations of files; see idOf
	folder    []*client         // the files that cycles import, in the order of their names
	delivered int               // so many of them are there

	batchingCycles atomic.Int64 // that are running, and have taken column batches

	exports   []*export // the last one is current
	snapshots map[manifest.JobID]*snapshotRun

	counting sync.Mutex
	counts   map[string]int
	trace    *strings.Builder // nil: no trace
	broken   string           // the first violation; empty: none
}

// call is a request or a pause that waits for its turn.
type call struct {
	verb  fault.Verb
	key   string
	more  string       // tells it from other calls of its actor with the same key
	do    func() error // makes the request; nil for a pause
	halve func()       // drops half of the answer, after do; nil if that is not possible
	let   chan error
}

// pausing is the verb of a pause.
const pausing fault.Verb = "pause"

func (c *call) compare(other *call) int {
	return cmp.Or(cmp.Compare(c.verb, other.verb), cmp.Compare(c.key, other.key), cmp.Compare(c.more, other.more))
}

// lateCall is a request that takes effect after its sender has given up.
type lateCall struct {
	what string
	do   func() error
}

// actor is a process that does one job, and maybe others after it.
type actor struct {
	w    *world
	name string
	kind string
	dice dice
	ctx  context.Context
	stop context.CancelFunc

	topic   *manifest.Topic // that it has opened
	newID   func() string   // nil: as commit
	skew    time.Duration   // of its clock
	since   time.Time       // the right time when it began
	pace    int             // of its clock: 1 is normal, 0 stands still, and -1 runs backward
	tries   int             // of a commit, before it gives up
	stalled int             // until this step
	dead    bool            // it was killed: its next requests are never made
	ended   bool
	notice  string // that it has not put yet, see rules

	mu      sync.Mutex
	waiting []*call
}

// errKilled is the answer to the requests of a killed actor, so that its goroutine
// ends.
var errKilled = errors.New("this actor was killed")

// start begins an actor.
func (w *world) start(kind string, work func(*actor)) *actor {
	w.begun++
	a := &actor{w: w, kind: kind, name: fmt.Sprintf("%s-%d", kind, w.begun)}
	a.dice = newDice(w.seed, uint64(w.begun))
	a.ctx, a.stop = context.WithCancel(context.Background())
	a.since, a.pace = w.now, 1
	if !w.calm {
		a.skew, a.pace = w.profile.skew(a.dice), pick(a.dice, w.profile.paces...)
	}
	a.tries = 1 + a.dice.IntN(w.profile.maxTries)
	w.actors = append(w.actors, a)
	w.count(kind)
	w.log("%s begins", a.name)
	go func() {
		defer func() {
			if r := recover(); r != nil {
				w.fail("%s: panic: %v\n%s", a.name, r, debug.Stack())
			}
			a.stop()
			a.ended = true
		}()
		work(a)
	}()
	synctest.Wait() // for its first request
	return a
}

// clock is what the actor's clock shows.
func (a *actor) clock() time.Time {
	return a.since.Add(a.w.now.Sub(a.since)*time.Duration(a.pace) + a.skew)
}

// pass waits for the turn of c and returns its answer.
func (a *actor) pass(c *call) error {
	if a.dead {
		return errKilled
	}
	c.let = make(chan error)
	a.mu.Lock()
	a.waiting = append(a.waiting, c)
	a.mu.Unlock()
	return <-c.let
}

// pause is the Pause of the actor's manifest.Env.
func (a *actor) pause(ctx context.Context, n int) error {
	if n >= a.tries {
		return fmt.Errorf("gave up after %d tries", n)
	}
	if err := a.pass(&call{verb: pausing, key: fmt.Sprint(n)}); err != nil {
		return err
	}
	return ctx.Err()
}

// sleep is the Sleep of the actor's manifest.Env.
func (a *actor) sleep(ctx context.Context, _ time.Duration) error {
	if err := a.pass(&call{verb: pausing, key: "turn"}); err != nil {
		return err
	}
	return ctx.Err()
}

// newID makes a new id. Ids of a later time sort after those of an earlier one.
func (w *world) newID(kind string, at time.Time) string {
	w.ids++
	return fmt.Sprintf("%s%013d.%06d", kind, at.UnixMilli(), w.ids)
}

// turn answers one call, or lets time pass if all actors are stalled. It reports
// whether any actor is left.
func (w *world) turn() bool {
	w.actors = slices.DeleteFunc(w.actors, func(a *actor) bool { return a.ended })
	w.step++
	w.now = w.now.Add(w.profile.tick)
	if len(w.actors) == 0 || w.broken != "" {
		return false
	}
	var ready []*actor
	next := w.actors[0].stalled
	for _, a := range w.actors {
		if len(a.waiting) == 0 {
			w.fail("%s waits for something that is no request", a.name)
			return false
		}
		if a.stalled <= w.step || w.calm {
			ready = append(ready, a)
		}
		next = min(next, a.stalled)
	}
	if len(ready) == 0 {
		w.now = w.now.Add(time.Duration(next-w.step) * w.profile.tick)
		w.step = next
		return true
	}
	a := pick(w.dice, ready...)
	slices.SortFunc(a.waiting, (*call).compare)
	i := w.dice.IntN(len(a.waiting))
	c := a.waiting[i]
	if answer, ok := w.answer(a, c); ok {
		a.waiting = slices.Delete(a.waiting, i, i+1)
		c.let <- answer
		synctest.Wait() // for its next request
	}
	return true
}

// kill ends an actor. Its waiting requests are never made.
func (w *world) kill(a *actor) {
	a.dead = true
	a.stop()
	waiting := a.waiting
	a.waiting = nil
	for _, c := range waiting {
		c.let <- errKilled
	}
	synctest.Wait()
}

// end kills all actors that are left, so that no goroutine stays.
func (w *world) end() {
	for _, a := range w.actors {
		if !a.ended {
			w.kill(a)
		}
	}
	w.actors = nil
}

// fail records a violation. Only the first one counts: others may follow from it.
func (w *world) fail(format string, args ...any) {
	if w.broken == "" {
		w.broken = fmt.Sprintf(format, args...)
		w.log("BROKEN: %s", w.broken)
	}
}

// count counts an event. Actors may call it at the same time.
func (w *world) count(what string) {
	w.counting.Lock()
	defer w.counting.Unlock()
	w.counts[what]++
}

func (w *world) log(format string, args ...any) {
	if w.trace != nil {
		fmt.Fprintf(w.trace, "%5d %s\n", w.step, fmt.Sprintf(format, args...))
	}
}
