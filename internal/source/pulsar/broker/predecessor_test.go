package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// offload imports a ledger with one message from the offloader of a topic.
func (w *world) offload(topic string, ledger int64, m brokertest.Message, published segments.Millis) error {
	folder := w.TempDir()
	object := offload.Ledger([]segments.Message{{Position: segments.At(ledger, 0), Key: m.Key, Value: m.Value, PublishTime: published, Producer: segments.Some("p")}})
	name := filepath.Join(folder, fmt.Sprint("id-ledger-", ledger))
	w.ok(os.WriteFile(name, object, 0o600))
	w.ok(os.WriteFile(name+"-index", offload.Index("public/default/persistent/"+topic, object, 1), 0o600))
	o := source.Options{From: folder}
	o.Format.Name = "pulsar-offload"
	o.SetValue("topic-name", topic)
	return pulsar.Offload{}.Ingest(w.Context(), source.NewJob(o, w.env), "t")
}

// offloadedWorld has a=1 in the closed ledger 13, and the same message from an offloader in its topic.
func offloadedWorld(t *testing.T, topic string, published segments.Millis) *world {
	w := newWorld(t, 0)
	w.send("a=1")
	w.Roll("in")
	w.ok(w.offload(topic, 13, brokertest.Text("a", "1"), published))
	return w
}

func TestATopicOfOffloadedLedgersContinuesLive(t *testing.T) {
	w := offloadedWorld(t, "in", firstPublishTime)
	w.add()
	w.isAcknowledged("13:0")
	w.send("b=1")
	w.add()
	w.hasLog("13:0 a=1, 16:0 b=1")
	w.hasDoubts()
	if err := w.offload("in", 19, brokertest.Text("c", "1"), firstPublishTime); !errors.Is(err, ingest.ErrBadInput) {
		t.Fatalf("a later ledger, which the broker sends too, gives %v", err)
	}
}

func TestTheLedgersOfAnotherTopicOrClusterAreNotContinued(t *testing.T) {
	offloadedWorld(t, "other", firstPublishTime).fails(ingest.ErrBadInput, "has the offloaded ledgers of persistent://public/default/other")

	w := offloadedWorld(t, "in", firstPublishTime+999)
	w.send("b=1")
	w.fails(failure.ErrLost, "its ledger 13 is not the one that the topic has")
	w.ok(w.resync(resync.Options{Missing: resync.Delete}))
	w.equal("messages after the resync", w.add().Messages, 0)
	w.hasState("a=1 b=1")
}

func TestLedgersThatTheTopicHasOpenedAreNotTakenForThoseOfPulsar(t *testing.T) {
	w := offloadedWorld(t, "in", firstPublishTime)
	for _, key := range []string{"w", "x", "y", "z"} { // in the ledgers 14 to 17
		w.appendOwn(key)
	}
	w.send("b=1")
	w.add()
	w.hasState("a=1 b=1 w=1 x=1 y=1 z=1")
}

func TestOffloadedLedgersWithASchemaAreADoubt(t *testing.T) {
	w := offloadedWorld(t, "in", firstPublishTime)
	w.AddSchema(avroSchema, record(idField))
	w.add()
	w.hasDoubts(manifest.DoubtInput)
}

const pulsarDump = "----- got message -----\npublishTime:[1767225600001], eventTime:[0], key:[a], properties:[], content:1, " +
	"publish-time:2026-01-01T00:00:00.001Z, event-time:1970-01-01T00:00:00.000Z, message-id:13:0:-1, producer-name:p, sequence-id:0, " +
	"replicated-from:null, redelivery-count:0, ordering-key:, schema-version:\n"

func TestTheOutputOfTheClientIsContinued(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=1 b=1")
	var s ingest.Settings
	s.Format.Name = "pulsar"
	_, err := ingest.Run(t.Context(), w.topic, strings.NewReader(pulsarDump), s)
	w.ok(err)
	w.hasLog("13:0 a=1")
	w.add()
	w.hasDoubts()
	w.hasLog("13:0 a=1, 13:1 b=1")
}
