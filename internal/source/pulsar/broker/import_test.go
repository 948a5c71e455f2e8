package broker

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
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
	w.equal("the features", w.latest().Features(), "[column_segments layout merged_partitions pulsar_cursor]")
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
	w.appendOwn("x")
	w.Send("in", brokertest.Batch(messages("b=1 c=1")...))
	w.add()
	w.send("d=1")
	w.Roll("in")
	w.send("e=1")
	w.add()
	w.hasLog("13:0 a=1, 14:0 x=1, 14:1 b=1 (13:1:0), 14:2 c=1 (13:1:1), 14:3 d=1 (13:2), 16:0 e=1")
}

func TestAnOpenTransactionShowsAsLag(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1")
	w.Send("in", brokertest.Hidden(), brokertest.Open())
	w.send("b=1")
	w.equal("the lag", w.add().Lag.Records, 2)
	w.hasLog("13:0 a=1")
	w.isAcknowledged("13:1")
}
