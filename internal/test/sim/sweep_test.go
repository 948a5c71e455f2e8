package sim

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

var (
	sweepAll  = flag.Bool("sweep", false, "fail every call of every command, and many pairs of calls, instead of some")
	sweepOnly = flag.String("command", "", "sweep the commands whose names match this expression")
)

// sweepKind is a way in which a call fails, named by what services show.
type sweepKind struct {
	name  string
	fault fault.Fault

	cured bool // one such failure does not matter if there are retries
}

var sweepKinds = []sweepKind{
	{"500, 503, 409, before", fault.Before, true},
	{"500, reset, after", fault.After, true},
	{"timeout, lands late", fault.Late, true},
	{"412 of its own write", fault.Twice, true},
	{"short body", fault.Short, true},
	{"wrong bytes, list twice", fault.Wrong, false},
	{"404 of what is there", fault.Missing, false},
	{"403", fault.Denied, false},
}

// struck is a failure of a sweep: the nth call, from 0, and how it fails.
type struck struct {
	n    int64
	kind sweepKind
}

// TestNoFaultMakesAWrongAnswer runs each command many times on a store that fails one
// or two of its calls. A command that succeeds gives the same answer and leaves the
// same topic as without a fault. A command that fails has a documented error, and
// succeeds when it runs again without faults. Listings are never wrong, since the
// protocol relies on them.
//
// All calls in all ways:
//
//	go test ./internal/test/sim -run TestNoFaultMakesAWrongAnswer -v -sweep
func TestNoFaultMakesAWrongAnswer(t *testing.T) {
	tier.Slow(t)
	start, err := sweepStart()
	if err != nil {
		t.Fatal(err)
	}
	singles, pairs := 8, 3 // of each command, bare and with retries
	if *sweepAll {
		pairs = 50
	}
	d := newDice(*firstSeed, 1<<61)
	var table strings.Builder
	total := 0
	var sweeps []*sweep
	for _, what := range slices.Concat(commands, repairs) {
		if regexp.MustCompile(*sweepOnly).MatchString(what.name) {
			sweeps = append(sweeps, newSweep(t, start, what))
		}
	}
	for _, retries := range []bool{false, true} {
		fmt.Fprintf(&table, "\n%-28s %5s %8s", map[bool]string{false: "bare", true: "with retries"}[retries], "calls", "faults")
		for _, k := range sweepKinds {
			fmt.Fprintf(&table, "  %23s", k.name)
		}
		fmt.Fprintf(&table, "  %10s\n", "pairs")
		for _, s := range sweeps {
			s.retries, s.done, s.counts = retries, 0, map[string]*sweepCount{}
			var singly []struck
			for n := range s.calls {
				for _, k := range sweepKinds {
					singly = append(singly, struck{n, k})
				}
			}
			if !*sweepAll {
				d.Shuffle(len(singly), func(i, j int) { singly[i], singly[j] = singly[j], singly[i] })
				singly = singly[:min(singles, len(singly))]
			}
			for _, f := range singly {
				s.fail(f)
			}
			for range pairs {
				s.fail(struck{d.Int64N(s.calls), pick(d, sweepKinds...)}, struck{d.Int64N(s.calls + 3), pick(d, sweepKinds...)})
			}
			total += s.done
			fmt.Fprintf(&table, "%-28s %5d %8d", s.name, s.calls, s.done)
			for _, k := range sweepKinds {
				fmt.Fprintf(&table, "  %23s", s.counts[k.name])
			}
			fmt.Fprintf(&table, "  %10s\n", s.counts["pairs"])
		}
	}
	t.Logf("seed %d: %d faults; in each column: right answers / errors\n%s", *firstSeed, total, table.String())
}

// sweep is one command with its result without faults.
type sweep struct {
	*testing.T
	command
	start         *mem.Store
	retries       bool
	calls         int64
	answer, state string

	done   int
	counts map[string]*sweepCount
}

type sweepCount struct{ right, failed int }

func (c *sweepCount) String() string {
	if c == nil {
		return "-"
	}
	return fmt.Sprintf("%d / %d", c.right, c.failed)
}

func newSweep(t *testing.T, start *mem.Store, what command) *sweep {
	t.Helper()
	if what.begin != nil {
		start = copyOf(start)
		if _, err := what.begin(&process{ctx: t.Context(), store: start, ids: 500}); err != nil {
			t.Fatalf("%s, before it begins: %v", what.name, err)
		}
	}
	s := &sweep{T: t, command: what, start: start}
	store := copyOf(start)
	counted := fault.New(store, nil)
	var err error
	if s.answer, err = what.do(&process{ctx: t.Context(), store: counted, ids: 1000}); err == nil {
		s.calls = counted.Calls()
		s.state, err = stateOf(store)
	}
	if err != nil {
		t.Fatalf("%s, without a fault: %v", what.name, err)
	}
	return s
}

// known are the errors that a command may end with when its store fails.
var known = []error{
	fault.ErrInjected, objstore.ErrDenied, objstore.ErrExists, objstore.ErrNotFound,
	manifest.ErrUnknown, manifest.ErrConflict, manifest.ErrMissing, manifest.ErrUnsupported,
	manifest.ErrTopicNotFound, manifest.ErrTopicExists, manifest.ErrVersionNotFound, manifest.ErrTagExists,
	segments.ErrCorrupt, readerlib.ErrSnapshotExpired, compactor.ErrQuarantined,
	manifest.ErrGroupNotFound, manifest.ErrTakenOver, compactor.ErrNoPlan, compactor.ErrNotDone,
}

// fail runs the command with some failing calls, and checks the result.
func (s *sweep) fail(faults ...struck) {
	s.Helper()
	ctx := context.Background()
	store := copyOf(s.start)
	faulty := fault.New(store, func(op fault.Op) fault.Fault {
		for _, f := range faults {
			if f.n == op.N && (op.Verb != fault.List || f.kind.fault != fault.Missing) {
				return f.kind.fault
			}
		}
		return fault.None
	})
	h := &process{ctx: ctx, store: faulty, ids: 1000}
	if s.retries {
		h.store = retry.New(faulty, retry.Tries(5))
	}
	what := func() string {
		var b strings.Builder
		fmt.Fprintf(&b, "%s (retries: %v)", s.name, s.retries)
		for _, f := range faults {
			fmt.Fprintf(&b, ", call %d: %s", f.n, f.kind.name)
		}
		return b.String()
	}
	answer, err := s.do(h)
	if faulty.Injected() == 0 {
		return
	}
	s.done++
	column := faults[0].kind.name
	if len(faults) > 1 {
		column = "pairs"
	}
	if s.counts[column] == nil {
		s.counts[column] = new(sweepCount)
	}
	if err == nil {
		s.counts[column].right++
	} else {
		s.counts[column].failed++
	}
	land := func() {
		if err := faulty.Deliver(ctx); err != nil && !errors.Is(err, objstore.ErrExists) {
			s.Fatal(err)
		}
	}
	landsFirst := faults[0].n%2 == 0
	if landsFirst {
		land()
	}
	switch {
	case err == nil && answer != s.answer:
		s.Errorf("%s: the answer is\n%s\nwant\n%s", what(), answer, s.answer)
	case err == nil:
		s.wantState(store, what(), "")
	case s.retries && len(faults) == 1 && faults[0].kind.cured:
		s.Errorf("%s: %v, though there are retries", what(), err)
	case !isOne(err, known):
		s.Errorf("%s: %v, which is no error that it may have", what(), err)
	}
	if _, err := s.do(&process{ctx: ctx, store: store, ids: 2000}); err != nil && (s.then == nil || !errors.Is(err, s.then)) {
		s.Errorf("%s: %v, when it is done again", what(), err)
	}
	if !landsFirst {
		land()
	}
	s.wantState(store, what(), " once it is done again")
}

func isOne(err error, of []error) bool {
	for _, one := range of {
		if errors.Is(err, one) {
			return true
		}
	}
	return false
}

func (s *sweep) wantState(store *mem.Store, what, when string) {
	s.Helper()
	state, err := stateOf(store)
	if err != nil {
		s.Errorf("%s: the topic%s: %v", what, when, err)
	} else if state != s.state {
		s.Errorf("%s: the topic is%s\n%s\nwant\n%s", what, when, state, s.state)
	}
}
