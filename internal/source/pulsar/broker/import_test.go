package broker

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/internal/source/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestMessagesKeepTheirIDsAndAreAcknowledgedWithTheirMarkers(t *testing.T) {
	w := newWorld(t, 0)
	w.Send("in", brokertest.Batch(messages("a=1 b= a=-")...), brokertest.Hidden())
	w.Roll("in")
	w.Send("in", brokertest.Single(brokertest.Text("c", "")).InTransaction(), brokertest.Hidden())
	w.add()
	w.hasLog("13:0:0 a=1, 13:0:1 b=, 13:0:2 a=-, 16:0 c=")
	w.isAcknowledged("16:1")
	w.hasDoubts()
	w.equal("the features", w.latest().Features(), "[merged_partitions pulsar_cursor]")
}

func TestHiddenEntriesAreAcknowledgedWithoutANewMessage(t *testing.T) {
	w := newWorld(t, 0)
	w.Send("in", brokertest.Single(brokertest.Text("a", "1")))
	w.add()
	w.Send("in", brokertest.Hidden(), brokertest.Hidden())
	w.add()
	w.isAcknowledged("13:2")
	w.hasDoubts()
}

func TestNothingIsAcknowledgedBeforeItsCommit(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.send("b=1")
	healthy := w.topic
	var err error
	w.topic, err = manifest.Open(t.Context(), fault.New(w.env.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put {
			return fault.Before
		}
		return fault.None
	}), "t", w.env.Topics)
	w.ok(err)
	if _, err := w.try(); err == nil {
		t.Fatal("an import has succeeded without a store")
	}
	w.isAcknowledged("13:0")

	// A kill between the commit and the acknowledgement is made up for by an import that adds nothing.
	w.topic = healthy
	w.Intercept(func(s *brokertest.Session, f wire.Frame) bool {
		if f.Command == wire.Ack {
			s.Refuse(f.Body.Int(8), wire.CodeAuthorization, "no")
		}
		return f.Command == wire.Ack
	})
	if _, err := w.try(); err == nil || !strings.Contains(err.Error(), "the messages are stored") {
		t.Fatal(err)
	}
	w.Intercept(nil)
	w.equal("new messages", w.add().Messages, 0)
	w.isAcknowledged("13:1")
}

func TestAMissingTopicIsNotFound(t *testing.T) {
	w := newWorld(t, 0)
	w.options.From = w.Address("other")
	w.fails(source.ErrMissing, "creates no topics")
}

func TestChunksAreKeptUntilTheirMessageIsWhole(t *testing.T) {
	w := newWorld(t, 0)
	big, other := brokertest.Chunks(brokertest.Text("big", "xyz")), brokertest.Chunks(brokertest.Text("other", "12"))
	w.send("a=1")
	w.Send("in", other[0], big[0], other[1], big[1])
	w.send("b=1")
	w.add()
	w.isAcknowledged("13:1")
	w.Send("in", big[2])
	w.add()
	w.hasLog("13:0 a=1, 13:3 other=12, 13:5 b=1, 13:6 big=xyz")
	w.isAcknowledged("13:6")
	w.hasDoubts()
}

func TestPartitionsAreMergedByTimeAlsoIfTheyAreAddedLater(t *testing.T) {
	w := newWorld(t, 2)
	w.sendTo("in-partition-1", "a=1")
	w.sendTo("in-partition-0", "b=1")
	w.add()
	w.sendTo("in-partition-1", "a=2")
	w.Create("in", 3)
	w.sendTo("in-partition-2", "a=3")
	w.add()
	w.hasLog("0:0 a=1 (16:0), 0:1 b=1 (13:0), 1:0 a=2 (16:1), 1:1 a=3 (19:0)")
	w.hasDoubts()
}

func TestAPartitionOfItsOwnIsSuspectWhenOthersAreAdded(t *testing.T) {
	w := newWorld(t, 2, "merge-partitions=false")
	w.sendTo("in-partition-0", "a=1")
	w.add()
	w.hasLog("13:0 a=1")
	w.Create("in", 3)
	w.add()
	w.hasDoubts(manifest.DoubtInput)
}

func TestAPatternNamesTopicsAndNotTheirPartitions(t *testing.T) {
	w := newWorld(t, 2)
	w.Create("index", 0)
	w.Create("__change_events", 0)
	names := func() (list []string) {
		var shared source.Shared
		defer shared.Close()
		matches, err := w.driver.Discover(t.Context(), w.options, &shared)
		w.ok(err)
		for _, m := range matches {
			list = append(list, pulsar.ShortName(m.Name)+m.Suffix)
		}
		return list
	}
	w.options.From = w.Address("*")
	w.equal("merged", names(), "[in index]")
	w.options.MergePartitions = false
	w.equal("not merged", names(), "[in-partition-0 in-partition-1 index]")
}

func TestMessagesWhoseIDsAreTakenGetTheNextPositions(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	_, err := ingest.Append(t.Context(), w.topic, slices.Values([]segments.Message{{Key: []byte("x"), Value: []byte("1")}}), ingest.Settings{})
	w.ok(err)
	w.Send("in", brokertest.Batch(messages("b=1 c=1")...))
	w.add()
	w.send("d=1")
	w.Roll("in")
	w.send("e=1")
	w.add()
	w.hasLog("13:0 a=1, 14:0 x=1, 14:1 b=1 (13:1:0), 14:2 c=1 (13:1:1), 14:3 d=1 (13:2), 16:0 e=1")
}

func TestAResyncRepairsATopicThatKeepsIDsAndLeavesErasedKeysOut(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1 b=1 c=1")
	w.add()
	_, err := ingest.Append(t.Context(), w.topic, slices.Values([]segments.Message{{Key: []byte("a"), Value: []byte("wrong")}}), ingest.Settings{})
	w.ok(err)
	_, err = erase.Keys(t.Context(), w.topic, [][]byte{[]byte("b")}, erase.Settings{})
	w.ok(err)
	w.send("d=1")
	w.ok(w.resync(resync.Options{}))
	w.send("e=1")
	w.add()
	w.hasState("a=1 c=1 d=1 e=1")
	w.isAcknowledged("13:4")
	w.hasDoubts()
}

func TestAResyncDeletesNoRowsThatPulsarHasTrimmed(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.Roll("in")
	w.send("b=1 c=1 d=1")
	w.add()
	w.Trim("in")
	if err := w.resync(resync.Options{}); !errors.Is(err, resync.ErrRefused) {
		t.Fatal(err)
	}
	w.hasState("a=1 b=1 c=1 d=1")
}

func TestATopicOfOffloadedLedgersContinuesLive(t *testing.T) {
	for name, c := range map[string]struct {
		origin    string
		published segments.Millis
		refusal   string
	}{
		"the same topic":  {"in", 1767225600001, ""},
		"another topic":   {"other", 1767225600001, "has the offloaded ledgers of persistent://public/default/other"},
		"another cluster": {"in", 1767225600999, "is not the one that the topic has"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 0)
			w.send("a=1")
			w.Roll("in")
			w.send("b=1")
			folder := t.TempDir()
			offloadLedger := func(at segments.Position, key string) error {
				object := offload.Ledger([]segments.Message{{Position: at, Key: []byte(key), Value: []byte("1"), PublishTime: c.published, Producer: segments.Some("p")}})
				name := filepath.Join(folder, fmt.Sprint("id-ledger-", at.Ledger))
				w.ok(os.WriteFile(name, object, 0o600))
				w.ok(os.WriteFile(name+"-index", offload.Index("public/default/persistent/"+c.origin, object, 1), 0o600))
				o := source.Options{From: folder}
				o.Format.Name = "pulsar-offload"
				o.SetValue("topic-name", c.origin)
				return pulsar.Offload{}.Ingest(t.Context(), source.NewJob(o, w.env), "t")
			}
			w.ok(offloadLedger(segments.At(13, 0), "a"))
			if _, err := w.try(); c.refusal != "" || err != nil {
				if c.refusal == "" || !strings.Contains(fmt.Sprint(err), c.refusal) {
					t.Fatalf("the error is %v, want %q", err, c.refusal)
				}
				return
			}
			w.hasLog("13:0 a=1, 16:0 b=1")
			w.hasDoubts()
			if err := offloadLedger(segments.At(19, 0), "c"); !errors.Is(err, ingest.ErrBadInput) {
				t.Fatalf("a later ledger, which the broker sends too, gives %v", err)
			}
		})
	}
}

func TestUnsubscribeLetsPulsarTrim(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.add()
	w.ok(w.withMatch(func(m *source.Match) error {
		_, err := m.Source.(source.Subscriber).Unsubscribe(t.Context(), source.NewJob(w.options, w.env), w.latest())
		return err
	}))
	w.isAcknowledged()
	w.send("b=1")
	w.trim()
	w.add()
	w.hasDoubts(manifest.DoubtMissedRecords)
}

// Imports are stopped after random records, while consumers are closed and connections are lost at random frames.
func TestInterruptedImportsAddEachMessageOnce(t *testing.T) {
	for seed := range uint64(30) {
		random := rand.New(rand.NewPCG(seed, 0))
		partitions := int(seed % 3)
		w := newWorld(t, partitions)
		var frames atomic.Uint64
		w.Intercept(func(*brokertest.Session, wire.Frame) bool {
			switch n := frames.Add(1); {
			case (n+seed)%41 == 0:
				w.Unload()
			case (n+seed)%97 == 0:
				w.HangUp()
			}
			return false
		})
		var sent []string
		for range 6 {
			for range random.IntN(5) {
				topic := "in"
				if partitions > 0 {
					topic += suffixOf(random.IntN(partitions))
				}
				first := len(sent)
				for range 1 + random.IntN(3) {
					sent = append(sent, fmt.Sprintf("k%d=xy", len(sent)))
				}
				list := messages(strings.Join(sent[first:], " "))
				if len(list) == 1 {
					w.Send(topic, brokertest.Chunks(list[0])...)
				} else {
					w.Send(topic, brokertest.Batch(list...), brokertest.Hidden())
				}
				if random.IntN(4) == 0 {
					w.Roll(topic)
				}
			}
			w.env.Stop = func() bool { return random.IntN(3) == 0 }
			w.add()
		}
		w.env.Stop = nil
		w.add()
		var got []string
		for _, m := range w.read() {
			got = append(got, show(m))
		}
		w.equal(fmt.Sprint("seed ", seed), got, sent)
		w.hasDoubts()
	}
}
