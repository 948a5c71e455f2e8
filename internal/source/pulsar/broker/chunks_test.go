package broker

import (
	"fmt"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
)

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

func TestAChunkThatIsSentAgainIsNoDoubt(t *testing.T) {
	w := newWorld(t, 0)
	big := brokertest.Chunks(brokertest.Text("big", "xyz"))
	w.Send("in", big[0], big[1], big[2], big[1], big[2])
	w.add()
	w.hasLog("13:2 big=xyz")
	w.hasDoubts()
}

func TestChunksAroundAnEntryOfALaterClockAreJoined(t *testing.T) {
	w := newWorld(t, 0)
	big := brokertest.Chunks(brokertest.Text("big", "xy"))
	w.Send("in", big[0])
	w.now = w.now.Add(time.Hour)
	w.SetTime(w.now)
	w.send("a=1")
	w.Send("in", big[1])
	w.add()
	w.hasState("a=1 big=xy")
}

func TestTheChunkOfADeadProducerIsAcknowledgedLater(t *testing.T) {
	w := newWorld(t, 0)
	w.Send("in", brokertest.Chunks(brokertest.Text("big", "xy"))[0])
	w.send("a=1")
	w.add()
	w.isAcknowledged("13:-1")
	w.now = w.now.Add(time.Hour)
	w.add()
	w.isAcknowledged("13:1")
	w.hasDoubts()
}

func TestManyWholeMessagesDoNotPushOutAnUnfinishedOne(t *testing.T) {
	w := newWorld(t, 0)
	slow := brokertest.Chunks(brokertest.Text("slow", "xy"))
	w.Send("in", slow[0])
	for i := range 600 {
		w.Send("in", brokertest.Chunks(brokertest.Text(fmt.Sprint(i), "xy"))...)
	}
	w.Send("in", slow[1])
	w.equal("messages", w.add().Messages, 601)
	w.hasDoubts()
}
