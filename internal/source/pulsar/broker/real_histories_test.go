package broker_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/segments"
)

var (
	historyCount = flag.Int("histories", 0, "number of random histories against a real broker; 0: as the tier says")
	firstSeed    = flag.Uint64("seed", 1, "of the first history; the others have the seeds after it")
)

// A seed decides what the producers, the operator and the kills do. It does not decide the broker's ids and times.
func TestRealHistoriesEqualTheJavaReader(t *testing.T) {
	peers.Pulsar(t)
	count, compared, doubts := cmp.Or(*historyCount, tier.Depth(t, 6, 25)), 0, 0
	for i := range uint64(count) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			h := &realHistory{random: rand.New(rand.NewPCG(seed, 37))}
			h.mirror = newMirror(t, []int{0, 0, 0, 1, 2, 3}[h.random.IntN(6)])
			h.run()
			compared += len(h.messages())
			doubts += h.doubts
		})
	}
	t.Logf("%d histories from seed %d, with %d messages and %d doubts where Pulsar had no proof", count, *firstSeed, compared, doubts)
}

// realHistory is a random life of a topic that never loses a message before it is imported.
type realHistory struct {
	*mirror
	random    *rand.Rand
	producers int      // that were used; each has a new name
	open      []string // transactions
	doubts    int      // that were raised where Pulsar had no proof
	finish    func()   // writes the last chunk of an unfinished message, or is nil

	wasTrimmed   bool
	isSubscribed bool                     // so a trim keeps what the mirror lacks
	seen         [][]peers.PulsarReceived // by the Java reader in each partition, including what was trimmed since
}

func (h *realHistory) run() {
	steps := []struct {
		name   string
		weight int
		do     func()
	}{
		{"produce", 6, func() { h.produce("") }},
		{"produce in a transaction", 3, h.produceInTransaction},
		{"end a transaction", 3, h.endTransaction},
		{"begin or finish chunks", 1, h.toggleChunks},
		{"import", 3, h.importAll},
		{"kill an import", 4, h.killImport},
		{"unload during an import", 1, h.unloadDuringImport},
		{"unload", 2, h.source.Unload},
		{"roll", 1, h.source.Roll},
		{"compact", 1, h.source.Compact},
		{"trim", 3, h.trim},
		{"add a partition", 1, h.grow},
	}
	var lots []int
	for i, step := range steps {
		lots = append(lots, slices.Repeat([]int{i}, step.weight)...)
	}
	var done []string
	defer func() {
		if h.Failed() {
			h.Logf("with %d partitions at the end: %s", h.partitions, strings.Join(done, ", "))
		}
	}()
	for range 30 {
		step := steps[lots[h.random.IntN(len(lots))]]
		done = append(done, step.name)
		step.do()
	}
	for len(h.open) > 0 {
		h.endTransaction()
	}
	h.finishChunks()
	h.importAll()
	if again := h.ingest(h.options()...); again.Messages > 0 {
		h.Errorf("an import without news has added %d messages", again.Messages)
	}
}

func (h *realHistory) options() []string {
	if h.partitions > 0 {
		return []string{"merge-partitions"}
	}
	return nil
}

func (h *realHistory) newProducer() string {
	h.producers++
	return fmt.Sprint("p", h.producers)
}

func (h *realHistory) produce(transaction string) {
	send := peers.PulsarSend{
		Producer: h.newProducer(), Transaction: transaction,
		Compression: []string{"", "LZ4", "ZLIB", "ZSTD", "SNAPPY"}[h.random.IntN(5)],
	}
	switch h.random.IntN(5) {
	case 0, 1:
		send.Batch = 1 + h.random.IntN(8)
	case 2:
		send.ChunkBytes = 300
	}
	for range 1 + h.random.IntN(12) {
		send.Messages = append(send.Messages, h.message())
	}
	h.source.Produce(send)
}

func (h *realHistory) message() peers.PulsarMessage {
	m := peers.PulsarMessage{Key: fmt.Append(nil, "k", h.random.IntN(10)), Value: h.bytes(1 + h.random.IntN(30))}
	switch h.random.IntN(10) {
	case 0:
		m.Key = nil
	case 1:
		m.Key, m.BinaryKey = h.bytes(1+h.random.IntN(4)), true
	}
	switch h.random.IntN(10) {
	case 0:
		m.Value = nil
	case 1:
		m.Value = []byte{}
	case 2:
		m.Value = h.bytes(300 + h.random.IntN(900))
	}
	if h.random.IntN(4) == 0 {
		m.OrderingKey = h.bytes(3)
	}
	if h.random.IntN(4) == 0 {
		m.EventTime = 1 + h.random.Int64N(1_700_000_000_000)
	}
	if h.random.IntN(4) == 0 {
		m.Properties = map[string]string{"empty": "", "größe": fmt.Sprint(h.random.IntN(100))}
	}
	if h.random.IntN(20) == 0 {
		m.DelaySeconds = 3600
	}
	return m
}

func (h *realHistory) bytes(n int) []byte {
	b := make([]byte, n)
	for i := range b {
		b[i] = byte(h.random.UintN(256))
	}
	return b
}

func (h *realHistory) produceInTransaction() {
	if len(h.open) == 0 || h.random.IntN(2) == 0 {
		h.open = append(h.open, fmt.Sprint("t", h.producers))
		h.produce(h.open[len(h.open)-1])
		return
	}
	h.produce(h.open[h.random.IntN(len(h.open))])
}

func (h *realHistory) endTransaction() {
	if len(h.open) == 0 {
		return
	}
	i := h.random.IntN(len(h.open))
	if h.random.IntN(3) == 0 {
		h.source.Abort(h.open[i])
	} else {
		h.source.Commit(h.open[i])
	}
	h.open = slices.Delete(h.open, i, i+1)
}

// toggleChunks lets other steps happen between the chunks of a message.
func (h *realHistory) toggleChunks() {
	if h.finish != nil {
		h.finishChunks()
		return
	}
	to, producer := h.logs()[h.random.IntN(max(h.partitions, 1))], h.newProducer()
	message := peers.PulsarMessage{Key: []byte("chunked"), Value: h.bytes(90)}
	to.ProduceChunk(producer, message, 0, 3)
	to.ProduceChunk(producer, message, 1, 3)
	// The Java reader would wait for a silence if the topic ended with a chunk.
	to.Produce(peers.PulsarSend{Producer: h.newProducer(), Messages: written("between=chunks")})
	h.finish = func() { to.ProduceChunk(producer, message, 2, 3) }
}

func (h *realHistory) finishChunks() {
	if h.finish != nil {
		h.finish()
		h.finish = nil
	}
}

func (h *realHistory) grow() {
	if h.partitions > 0 {
		h.partitions++
		h.source.Grow(h.partitions)
	}
}

func (h *realHistory) trim() {
	if h.isSubscribed {
		h.readWithJava()
		h.source.Trim()
		h.wasTrimmed = true
	}
}

// lacksProof reports whether Pulsar has deleted the ledger of a version's cursor, and has written or was unloaded since.
// Then no client can tell that nothing has expired, and an import may raise a doubt. In all other states it must not.
func (h *realHistory) lacksProof(version *manifest.Manifest) bool {
	for _, source := range version.Merged {
		for n, cursor := range source.Pulsar.Partitions {
			state := h.logs()[n].State()
			hasMoved := !segments.At(state.Last.Ledger, state.Last.Entry).Before(cursor.Next)
			mayBeDeleted := h.wasTrimmed || cursor.Last.IsNone() // an unload deletes an empty ledger
			if !cursor.Next.IsNone() && mayBeDeleted && state.Ledgers[0] > cursor.Next.Ledger && hasMoved {
				return true
			}
		}
	}
	return false
}

// importWith imports, checks the doubts, and compares the topic if the import has succeeded.
func (h *realHistory) importWith(hook fault.Hook) error {
	before := h.latest()
	_, err := h.tryWith(hook, h.options()...)
	if len(h.latest().Doubts) > 0 && h.lacksProof(before) {
		h.hasDoubts(manifest.DoubtMissedRecords)
		_, err := h.topic().Acknowledge(h.Context(), manifest.DoubtMissedRecords)
		h.must(err)
		h.doubts++
	}
	h.hasDoubts()
	if err == nil {
		h.isSubscribed = true
		h.compare()
	}
	return err
}

// killImport lets all requests fail from a random one on. That one may still take effect.
func (h *realHistory) killImport() {
	at, last := h.random.Int64N(12), []fault.Fault{fault.Before, fault.After}[h.random.IntN(2)]
	err := h.importWith(func(op fault.Op) fault.Fault {
		switch {
		case op.N < at:
			return fault.None
		case op.N == at:
			return last
		}
		return fault.Before
	})
	if err != nil && !strings.Contains(err.Error(), fault.ErrInjected.Error()) {
		h.Fatalf("an import that was killed at request %d has another error: %v", at, err)
	}
}

func (h *realHistory) unloadDuringImport() {
	at := h.random.Int64N(10)
	h.must(h.importWith(func(op fault.Op) fault.Fault {
		if op.N == at {
			h.source.Unload()
		}
		return fault.None
	}))
}

func (h *realHistory) importAll() { h.must(h.importWith(nil)) }

// readWithJava adds the new messages of each partition to those that were seen.
func (h *realHistory) readWithJava() {
	for n, log := range h.logs() {
		if n == len(h.seen) {
			h.seen = append(h.seen, nil)
		}
		last := segments.None
		if seen := h.seen[n]; len(seen) > 0 {
			last = asStored(seen[len(seen)-1]).Position
		}
		for _, message := range log.Read() {
			if asStored(message).Position.After(last) {
				h.seen[n] = append(h.seen[n], message)
			}
		}
	}
}

// compare checks the topic after a complete import. Merged partitions have other positions, but each keeps its order.
func (h *realHistory) compare() {
	h.Helper()
	h.readWithJava()
	if h.partitions == 0 {
		h.equal(h.messages(), h.seen[0])
		return
	}
	got := make([][]segments.Message, len(h.seen))
	for _, message := range h.messages() {
		n, original := h.unmerged(message)
		got[n] = append(got[n], original)
	}
	for n := range got {
		want := slices.Clone(h.seen[n])
		for i := range want {
			want[i].BatchSize = 1 // merging takes batches apart
		}
		h.equal(got[n], want)
	}
}

// unmerged returns the partition of a merged message, and the message with the id that it had there.
func (m *mirror) unmerged(message segments.Message) (partition int, _ segments.Message) {
	own := len(message.Properties) - 2
	if own < 0 || message.Properties[own].Key != "pulsar.partition" || message.Properties[own+1].Key != "pulsar.id" {
		m.Fatalf("a merged message does not say where it was: %s", fieldsOf(message))
	}
	partition, err := strconv.Atoi(string(message.Properties[own].Value))
	m.must(err)
	m.must(message.Position.UnmarshalText(message.Properties[own+1].Value))
	message.Properties = message.Properties[:own]
	return partition, message
}
