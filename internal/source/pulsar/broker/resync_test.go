package broker

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAResyncRepairsATopicThatKeepsIDsAndLeavesErasedKeysOut(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=2 b=1 c=1")
	w.add()
	w.appendOwn("a")
	_, err := erase.Keys(t.Context(), w.topic, [][]byte{[]byte("b")}, erase.Settings{})
	w.ok(err)
	w.send("d=1")
	w.ok(w.resync(resync.Options{}))
	w.send("e=1")
	w.add()
	w.hasState("a=2 c=1 d=1 e=1")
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

func TestAResyncTakesTheCursorOfItsOwnSource(t *testing.T) {
	w := newWorld(t, 0)
	w.Create("old", 0)
	w.send("a=1")
	w.add()
	in := w.options
	w.options.From, w.options.Source = w.Address("old"), "other" // a second log, which adds last
	w.sendTo("old", "x=1")
	w.add()
	w.options = in
	w.ok(w.resync(resync.Options{Missing: resync.Keep}))
	other, _, err := w.latest().MergedSource(t.Context(), "other")
	w.ok(err)
	w.equal("the topic of the other source", other.Topic, brokertest.Namespace+"old")
	w.equal("messages after the resync", w.add().Messages, 0)
}

func TestOnlyAWholeSnapshotLetsAResyncSettleALoss(t *testing.T) {
	row := func(id int, phase string) brokertest.Entry {
		key := fmt.Sprintf(`{"id":%d}`, id)
		return brokertest.Single(brokertest.Text(key, fmt.Sprintf(`{"op":"r","after":%s,"source":{"table":"t","snapshot":%q}}`, key, phase)))
	}
	w := newWorld(t, 0, "value=debezium")
	w.Send("in", row(1, "first"), row(2, "last"))
	w.add()
	w.Send("in", row(3, "incremental"))
	w.Roll("in")
	w.Send("in", brokertest.Hidden(), row(1, "incremental"), row(2, "incremental"))
	w.Expire("in")
	w.Trim("in")
	w.fails(failure.ErrLost, "Let the source send all rows again")
	w.ok(w.resync(resync.Options{}))
	w.hasDoubts(manifest.DoubtBeginning)

	w.Send("in", row(1, "first"), row(3, "last"))
	w.ok(w.resync(resync.Options{}))
	w.hasDoubts()
}

func TestASnapshotWhoseRowsHaveOneTimeIsWholeInAnyPartitions(t *testing.T) {
	const event = `{"op":"r","after":%s,"source":{"connector":"postgresql","table":"t","snapshot":%q,"lsn":%d,"ts_ms":1700000000000}}`
	row := func(id int, phase string, lsn int) brokertest.Entry {
		key := fmt.Sprintf(`{"id":%d}`, id)
		return brokertest.Single(brokertest.Text(key, fmt.Sprintf(event, key, phase, lsn)))
	}
	for _, logs := range [][2]string{{"in-partition-0", "in-partition-1"}, {"in-partition-1", "in-partition-0"}} {
		w := newWorld(t, 2, "value=debezium")
		w.Send(logs[0], row(1, "incremental", 1))
		w.Expire(logs[0])
		w.Roll(logs[0])
		w.Trim(logs[0])
		w.add()
		w.hasDoubts(manifest.DoubtBeginning)

		w.SetTime(time.Now().Add(time.Minute))
		w.Send(logs[0], row(1, "first", 2))
		w.Send(logs[1], row(2, "last", 2))
		w.add()
		w.hasDoubts()
	}
}

func TestAResyncLeavesAMessageAloneThatHasAnotherPosition(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=2")
	w.add()
	w.appendOwn("a")
	w.Send("in", brokertest.Single(brokertest.Message{Key: []byte("a"), Value: []byte("3"), Properties: map[string]string{"p": "1"}}))
	w.ok(w.resync(resync.Options{}))
	w.hasLog("13:0 a=2, 14:0 a=1, 14:1 a=3 (13:1)")
}
