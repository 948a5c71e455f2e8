package broker_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/segments"
)

// offloadAndImport lets Pulsar's offloader write all ledgers, and imports its objects.
func (m *mirror) offloadAndImport() {
	m.Helper()
	folder := m.TempDir()
	m.source.Offload(folder)
	_, err := m.topic().Ingest(m.Context(), "file://"+folder, "format=pulsar-offload", "topic-name=persistent://"+m.source.Name)
	m.must(err)
}

func TestRealOffloadedLedgersEqualALiveImport(t *testing.T) {
	live := newMirror(t, 0)
	messages := append(written("a=1 empty= null"),
		peers.PulsarMessage{Key: []byte{0xff}, BinaryKey: true, Value: bytes.Repeat([]byte("x"), 1000), OrderingKey: []byte("o")},
		peers.PulsarMessage{Value: []byte("no key"), EventTime: 5, Properties: map[string]string{"a": "b"}})
	for _, codec := range []string{"", "LZ4", "ZLIB", "ZSTD", "SNAPPY"} {
		live.source.Produce(peers.PulsarSend{Messages: messages, Compression: codec, ChunkBytes: 300})
		live.source.Produce(peers.PulsarSend{Messages: messages, Compression: codec, Batch: 3, Transaction: "kept"})
		live.source.Produce(peers.PulsarSend{Messages: messages, Compression: codec, Transaction: "undone"})
		live.source.Roll()
		live.source.Commit("kept")
		live.source.Abort("undone")
	}
	offloaded := live.withNewStore()
	offloaded.offloadAndImport()
	live.ingest() // the broker now reads the offloaded objects itself
	live.equalsReader()

	// Only ledgers have the markers, and so only their messages keep the ids of transactions.
	committed := slices.DeleteFunc(offloaded.messages(), func(m segments.Message) bool { return m.Kind.IsMarker() })
	for i := range committed {
		committed[i].Txn = segments.Null[segments.TxnID]{}
	}
	offloaded.equal(committed, live.source.Read())
}

func TestRealTopicsContinueLiveAfterOffloadedLedgers(t *testing.T) {
	m := newMirror(t, 0)
	large := written("large=111222")[0]
	m.send("a=1")
	m.source.Roll()
	m.source.Produce(peers.PulsarSend{Messages: written("b=2 c=3"), Batch: 2})
	m.source.ProduceChunk("slow", large, 0, 2)
	m.offloadAndImport()
	m.has("a=1 b=2 c=3")

	m.source.ProduceChunk("slow", large, 1, 2)
	m.send("a d=4")
	for range 2 {
		m.ingest()
		m.has("a=1 b=2 c=3 large=111222 a d=4")
	}
	m.equalsReader()
}

func TestRealTopicsContinueLiveAfterALedgerThatEndsWithAMarker(t *testing.T) {
	m := newMirror(t, 0)
	m.produceIn("x", "a=1")
	m.source.Commit("x")
	m.offloadAndImport()
	m.ingest()
	m.send("b=2")
	m.ingest()
	m.hasLive("a=1 b=2")
}

// The broker would never send the marker that the topic waits for.
func TestRealTopicsDoNotContinueLiveInsideATransaction(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.produceIn("x", "b=2")
	m.offloadAndImport()
	m.source.Commit("x")
	m.send("c=3")
	if _, err := m.try(); !errors.Is(err, ledgerfold.ErrBadInput) {
		t.Fatalf("got %v, want a refusal", err)
	}
	m.hasLive("a=1")

	m.offloadAndImport()
	m.send("d=4")
	m.ingest()
	m.hasLive("a=1 b=2 c=3 d=4")
}
