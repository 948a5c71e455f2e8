package broker

import (
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestLossIsAStopIfItIsCertainAndADoubtIfItIsPossible(t *testing.T) {
	const stop, doubt, healthy = "stop", "doubt", "healthy"
	for _, c := range []struct{ name, steps, want, state string }{
		{"expired, but retained", "b=1 expire", healthy, "a=1 b=1"},
		{"trimmed while the subscription holds the rest", "b=1 trim c=1", healthy, "a=1 b=1 c=1"},
		{"an idle import has seen that nothing came before the trim", "trim import b=1", healthy, "a=1 b=1"},
		{"trimmed at the cursor", "trim b=1", doubt, "a=1 b=1"},
		{"expired and trimmed", "b=1 expire trim", doubt, "a=1"},
		{"expired into a later ledger", "b=1 roll c=1 expire keep d=1", stop, "a=1 c=1 d=1"},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 0)
			for step := range strings.FieldsSeq("a=1 import " + c.steps) {
				switch step {
				case "import":
					w.add()
				case "expire":
					w.Expire("in")
				case "roll":
					w.Roll("in")
				case "trim":
					w.trim()
				case "keep": // only the open ledger
					w.Trim("in")
				default:
					w.send(step)
				}
			}
			if c.want == stop {
				w.fails(failure.ErrLost, "after 13:0, through 16:0")
				w.hasState("a=1")
				w.set("allow-incomplete=true")
			}
			w.add()
			w.hasState(c.state)
			if c.want == healthy {
				w.hasDoubts()
				return
			}
			w.hasDoubts(manifest.DoubtMissedRecords)

			w.settleDoubts()
			w.send("z=1")
			w.add()
			w.hasDoubts() // the same loss is reported once
		})
	}
}

// atFrame does something before the broker handles the nth frame with a command.
func (w *world) atFrame(command wire.Command, n int, do func()) {
	var mu sync.Mutex
	w.Intercept(func(_ *brokertest.Session, f wire.Frame) bool {
		mu.Lock()
		defer mu.Unlock()
		if f.Command == command {
			if n--; n == 0 {
				do()
			}
		}
		return false
	})
}

func TestATrimUnderAReaderIsNoticed(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.send("b=1")
	w.Roll("in")
	w.send("c=1")
	w.atFrame(wire.Flow, 2, func() { // a has been sent again, and b has not
		w.Expire("in")
		w.Trim("in")
	})
	w.fails(failure.ErrLost, "after 13:0, through 16:0")
}

func TestAnImportEndsIfItsLastEntryIsTrimmed(t *testing.T) {
	tier.Slow(t)
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.send("b=1")
	w.atFrame(wire.Flow, 1, func() {
		w.Expire("in")
		w.trim()
	})
	w.add()
	w.hasDoubts(manifest.DoubtMissedRecords)
}

func TestTheFirstImportTakesTrimmedKeysFromTheCompactedView(t *testing.T) {
	for _, originals := range []string{"", "b=- d=2 d=3"} {
		for _, stops := range []bool{false, true} {
			w := newWorld(t, 0)
			w.send("a=1 b=1 c=1 c=2 x=1 x=-")
			w.Compact("in")
			w.trim()
			w.send(originals)
			w.env.Stop = func() bool { return stops }
			for w.add().Lag.Records > 0 {
				w.Compact("in") // which removes the delete from the view
			}
			w.send("e=1")
			w.add()
			if originals == "" {
				w.hasLog("13:0 a=1, 13:1 b=1, 13:3 c=2, 16:0 e=1")
			} else {
				w.hasState("a=1 c=2 d=3 e=1")
			}
			w.hasDoubts()
		}
	}
}

func TestAnImportEndsIfACompactionRemovesTheLastMessage(t *testing.T) {
	tier.Slow(t)
	w := newWorld(t, 0)
	w.send("a=1 b=1")
	w.Compact("in")
	w.trim()
	w.atFrame(wire.Flow, 1, func() {
		w.send("b=-")
		w.Compact("in")
	})
	w.add()
	w.add()
	w.hasLog("13:0 a=1, 16:0 b=-")
	w.hasDoubts()
}

func TestAMessageWhoseChunksACompactionHasDestroyedIsADoubt(t *testing.T) {
	w := newWorld(t, 0)
	w.Send("in", brokertest.Chunks(brokertest.Text("big", "xyz"))...)
	w.send("a=1")
	w.Compact("in")
	w.trim()
	w.equal("skipped", w.add().Skipped, 1)
	w.hasState("a=1")
	w.hasDoubts(manifest.DoubtMissedRecords)
}

func TestATrimmedBeginningIsADoubtThatADryRunReports(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.trim()
	w.send("b=1")
	var found []manifest.DoubtKind
	env := w.env
	env.Doubted = func(d manifest.Doubt) { found = append(found, d.Kind) }
	w.ok(w.withMatch(func(m *source.Match) error { return m.DryRun(t.Context(), env, nil, source.Backlog{}) }))
	w.equal("the doubts of the dry run", found, "[missing_beginning]")
	w.isAcknowledged()
	w.add()
	w.hasDoubts(manifest.DoubtBeginning)
}

func TestATopicThatEndsBeforeTheCursorIsAnotherOne(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1 b=1")
	w.add()
	w.Clear("in")
	w.send("c=1")
	w.fails(failure.ErrLost, "it ends at 13:0, and was read through 13:1")
}

func TestExpiryAfterAnImportOfAnEmptyTopicIsADoubt(t *testing.T) {
	for _, later := range []string{"", "b=1"} {
		w := newWorld(t, 0)
		w.add()
		w.send("a=1")
		w.Expire("in")
		w.trim()
		w.send(later)
		w.add()
		if !w.latest().HasDoubt(manifest.DoubtMissedRecords) {
			t.Errorf("with the later messages %q, the doubts are %v", later, w.latest().Doubts)
		}
	}
}

func TestAnEmptyTopicStaysHealthyWhenItsLedgerIsReplaced(t *testing.T) {
	w := newWorld(t, 0)
	w.add()
	w.trim()
	w.add()
	w.send("a=1")
	w.add()
	w.hasDoubts()
}

func TestATopicWhoseEntriesAreAllTrimmedLacksItsBeginning(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.trim()
	w.add()
	w.hasDoubts(manifest.DoubtBeginning)
}

func TestBatchesByKeyShowWhetherTheBeginningIsThere(t *testing.T) {
	for _, keys := range []string{"a=0 b=1 a=2 b=3", "a=0 b=1 b=2 a=3", "a=0 b=1 c=2 a=3"} {
		w := newWorld(t, 0)
		w.SendByKey("in", messages(keys)...)
		w.equal("messages", w.add().Messages, 4)
		w.hasDoubts()

		w = newWorld(t, 0)
		w.send("x=1")
		w.trim()
		w.SendByKey("in", messages(keys)...)
		w.RestartProducer("in")
		w.SendByKey("in", messages(keys)...)
		w.add()
		w.hasDoubts(manifest.DoubtBeginning)
	}
}
