package broker_test

import (
	"bytes"
	"errors"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Committed entries keep their transaction id, but no marker follows. Stored with the id, they would stay invisible.
func TestRealCommittedMessagesAreReadableWithoutMarkers(t *testing.T) {
	m := newMirror(t, 0)
	m.source.Produce(peers.PulsarSend{Messages: written("a=1 b=1"), Transaction: "kept", Batch: 2})
	m.source.Produce(peers.PulsarSend{Messages: written("a=2 c=2"), Transaction: "undone"})
	m.source.Produce(peers.PulsarSend{Messages: written("b d=1"), Transaction: "kept"})
	m.source.Abort("undone")
	m.source.Commit("kept")
	m.send("e=3")
	m.ingest()
	m.has("a=1 b=1 b d=1 e=3")
	m.hasLive("a=1 d=1 e=3")
	m.equalsReader()
}

func TestRealEmptyAndNullValuesStayApart(t *testing.T) {
	m := newMirror(t, 0)
	for _, codec := range []string{"", "LZ4", "ZLIB", "ZSTD", "SNAPPY"} {
		for _, batch := range []int{0, 3} {
			m.source.Produce(peers.PulsarSend{Messages: written("a=1 empty= null"), Batch: batch, Compression: codec})
		}
	}
	m.ingest()
	m.equalsReader()
	m.hasLive("a=1 empty=")
}

func TestRealTrimsBehindTheCursorLoseNothing(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.source.Roll()
	m.send("b=2")
	m.ingest()
	m.send("c=3")
	m.source.Trim()
	if left := m.source.Read(); len(left) != 2 {
		t.Fatalf("the trim has left %d messages, want those of the second ledger", len(left))
	}
	m.ingest()
	m.has("a=1 b=2 c=3")
}

// The broker gives no error for a start beyond the end, as after a move to a cluster with lower ledger numbers. One cluster
// never lowers them, so the test points the stored cursor to an older topic.
func TestRealStartsBeyondTheEndStop(t *testing.T) {
	m := newMirror(t, 0)
	m.send("old=1")
	older := m.source
	m.source = m.namespace.Create("newer", 0)
	m.send("a=1 b=2")
	m.ingest()

	latest := m.latest()
	moved := latest.Merged[0]
	moved.Topic = "persistent://" + older.Name
	moved.Turn++
	_, err := m.topic().Manifest().Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: latest.Last, Merged: &moved}})
	m.must(err)
	m.source = older
	if _, err := m.try(); !errors.Is(err, failure.ErrLost) {
		t.Errorf("got %v, want a loss", err)
	}
	m.has("a=1 b=2")
}

// The broker gives no error for a start that is gone, and the new topic has higher ids.
func TestRealTopicsThatAreCreatedAgainHaveADoubt(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.ingest()
	m.source.Delete()
	m.namespace.Create("orders", 0)
	m.send("b=2")
	_, err := m.try()
	m.must(err)
	m.has("a=1 b=2")
	m.hasDoubts(manifest.DoubtMissedRecords)
}

func TestRealFirstImportsOfATrimmedTopicHaveADoubt(t *testing.T) {
	m := newMirror(t, 0)
	m.source.Produce(peers.PulsarSend{Messages: written("a=1"), Producer: "p"})
	m.source.Trim()
	m.source.Produce(peers.PulsarSend{Messages: written("b=2"), Producer: "p", FirstSequence: 1})
	_, err := m.try()
	m.must(err)
	m.has("b=2")
	m.hasDoubts(manifest.DoubtBeginning)
}

func TestRealFirstImportsGetAllLiveKeysOfACompactedTopic(t *testing.T) {
	peers.Pulsar(t)
	for name, batch := range map[string]int{"single messages": 0, "batches": 3} {
		for ending, news := range map[string]string{"originals follow": "d=2 b", "nothing follows": ""} {
			t.Run(name+"/"+ending, func(t *testing.T) {
				m := newMirror(t, 0)
				m.source.Produce(peers.PulsarSend{Messages: written("a=1 b=1 gone=1 c=1 a=2 gone= d=1"), Batch: batch})
				m.source.KeepOnlyCompacted()
				m.send(news)
				m.ingest()
				m.equal(m.messages(), m.source.ReadCompacted())
				if news == "" {
					m.send("d=2 b")
					m.ingest()
				}
				m.hasLive("a=2 c=1 d=2")
			})
		}
	}
}

// The compacted view has no deletes, so only the first import may use it.
func TestRealLaterImportsSeeDeletesThatACompactionHasDropped(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1 b=1")
	m.source.KeepOnlyCompacted()
	m.ingest()
	m.send("a b=2")
	m.source.Compact()
	m.source.Trim()
	m.ingest()
	m.has("a=1 b=1 a b=2")
}

func TestRealChunksThatACompactionHasDestroyedAreReported(t *testing.T) {
	m := newMirror(t, 0)
	m.source.Produce(peers.PulsarSend{Messages: []peers.PulsarMessage{{Key: []byte("large"), Value: bytes.Repeat([]byte("x"), 2000)}}, ChunkBytes: 300})
	m.send("small=1")
	m.source.KeepOnlyCompacted()
	added, err := m.try()
	m.must(err)
	m.hasDoubts(manifest.DoubtMissedRecords)
	if added.Skipped != 1 {
		t.Errorf("%d messages were skipped, want 1", added.Skipped)
	}
	m.has("small=1")
}

func TestRealChunksSurviveOurCompaction(t *testing.T) {
	m := newMirror(t, 0)
	large := bytes.Repeat([]byte("x"), 2000)
	m.source.Produce(peers.PulsarSend{Messages: []peers.PulsarMessage{{Key: []byte("large"), Value: large}}, ChunkBytes: 300})
	m.source.Compact()
	m.ingest()
	_, err := m.topic().Compact(t.Context())
	m.must(err)
	m.hasLive("large=" + string(large))
}

func TestRealUnfinishedChunksAreKeptAndResumed(t *testing.T) {
	m := newMirror(t, 0)
	large := written("large=111222333")[0]
	m.send("a=1")
	before := m.source.State().Last
	m.source.Roll()
	m.source.ProduceChunk("slow", large, 0, 3)
	m.ingest()
	m.send("b=2")
	m.source.ProduceChunk("slow", large, 1, 3)
	m.ingest()
	m.has("a=1 b=2")
	if cursor := m.acknowledged(); cursor.Ledger > before.Ledger && cursor.Entry >= 0 {
		t.Errorf("the cursor %v has passed the first chunk", cursor)
	}

	m.source.Trim()
	m.source.ProduceChunk("slow", large, 2, 3)
	m.ingest()
	m.has("a=1 b=2 large=111222333")
	if cursor, last := m.acknowledged(), m.source.State().Last; cursor != last {
		t.Errorf("the cursor is %v, want %v", cursor, last)
	}
}

func TestRealExpiryStopsTheTopicIfTheLossIsCertain(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.ingest()
	m.send("lost=2")
	m.source.Roll()
	m.send("b=3 c=4")
	m.source.Expire(2)
	m.source.Trim()
	for range 2 {
		if _, err := m.try(); !errors.Is(err, failure.ErrLost) {
			t.Fatalf("got %v, want a loss", err)
		}
		m.has("a=1")
	}
	_, err := m.try("allow-incomplete")
	m.must(err)
	m.has("a=1 b=3 c=4")
	m.hasDoubts(manifest.DoubtMissedRecords)
}

// A cursor at the start of a ledger is where both an expiry and a mere unload leave it.
func TestRealExpiryIsNeverSilent(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.ingest()
	m.send("lost=2")
	m.source.Expire(0)
	m.source.Trim()
	m.source.Unload()
	m.send("b=3")
	if cursor := m.acknowledged(); cursor.Entry != -1 {
		t.Fatalf("the cursor is %v, want one at the start of a ledger", cursor)
	}
	_, err := m.try()
	m.must(err)
	m.has("a=1 b=3")
	m.hasDoubts(manifest.DoubtMissedRecords)
}

func TestRealExpiryWithoutATrimLosesNothing(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.ingest()
	m.send("b=2 c=3")
	m.source.Expire(0)
	m.ingest()
	m.has("a=1 b=2 c=3")
}

func TestRealUnloadsAloneAreNoDoubt(t *testing.T) {
	m := newMirror(t, 0)
	m.send("a=1")
	m.ingest()
	m.source.Unload()
	m.source.Roll()
	m.send("b=2")
	m.source.Unload()
	m.ingest()
	m.has("a=1 b=2")
}

// An unload deletes the empty ledger in which the first import has found the topic, also with unlimited retention.
// The broker then looks as if messages had expired in that ledger.
func TestRealUnloadsBeforeTheFirstMessageAreADoubt(t *testing.T) {
	m := newMirror(t, 0)
	m.ingest()
	m.source.Unload()
	m.send("a=1")
	_, err := m.try()
	m.must(err)
	m.has("a=1")
	m.hasDoubts(manifest.DoubtMissedRecords)
}

// An import that finds nothing written behind the trimmed ledger has the proof that nothing is lost. After the next
// message there is none: the broker then looks exactly as in TestRealExpiryIsNeverSilent.
func TestRealTrimsOfAnIdleTopicAreADoubtUnlessAnImportSeesItIdle(t *testing.T) {
	peers.Pulsar(t)
	for name, c := range map[string]struct {
		idleImports int
		want        []manifest.DoubtKind
	}{
		"seen":   {1, nil},
		"unseen": {0, []manifest.DoubtKind{manifest.DoubtMissedRecords}},
	} {
		t.Run(name, func(t *testing.T) {
			m := newMirror(t, 0)
			m.send("a=1")
			m.ingest()
			m.source.Unload()
			m.source.Trim()
			for range c.idleImports {
				m.ingest()
			}
			m.send("b=2")
			_, err := m.try()
			m.must(err)
			m.has("a=1 b=2")
			m.hasDoubts(c.want...)
		})
	}
}

// Permits count messages, and one batch can have more of them than were granted.
func TestRealLargeBatchesAndMessagesArrive(t *testing.T) {
	m := newMirror(t, 0)
	m.source.Produce(peers.PulsarSend{Messages: slices.Repeat(written("a=1"), 6000), Batch: 2000})
	m.source.Produce(peers.PulsarSend{Messages: []peers.PulsarMessage{{Key: []byte("large"), Value: make([]byte, 5<<20-1000)}}})
	m.source.Produce(peers.PulsarSend{Messages: slices.Repeat(written("b=2"), 500)})
	m.ingest()
	m.equalsReader()
}

// The ledger of the last message is gone here. But the cursor is in a later one, which has only hidden entries and still exists.
func TestRealLedgersWithoutMessagesProveThatNothingIsLost(t *testing.T) {
	m := newMirror(t, 0)
	m.produceIn("x", "a=1")
	m.source.Roll()
	m.source.Commit("x")
	m.ingestUntilAcknowledged()
	m.produceIn("y", "undone=1")
	m.source.Abort("y")
	m.source.Trim()
	m.source.Expire(0)
	m.send("b=2")
	m.ingest()
	m.has("a=1 b=2")
}
