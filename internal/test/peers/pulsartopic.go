package peers

import (
	"context"
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// PulsarNamespace belongs to one test. Its methods and those of its topics fail that test on an error.
type PulsarNamespace struct {
	Name string // tenant/namespace

	t       testing.TB
	cluster *PulsarCluster
}

// Namespace creates a namespace with a new name in the tenant "public" or "secure".
func (c *PulsarCluster) Namespace(t testing.TB, tenant string) *PulsarNamespace {
	t.Helper()
	n := &PulsarNamespace{Name: tenant + "/" + strings.ToLower(rand.Text()[:12]), t: t, cluster: c}
	c.must(t, "namespace", map[string]any{"namespace": n.Name}, nil)
	return n
}

// Topics returns the sorted short names of all topics and partitions, without those that Pulsar keeps for itself.
func (n *PulsarNamespace) Topics() (names []string) {
	n.t.Helper()
	n.cluster.must(n.t, "topics", map[string]any{"namespace": n.Name}, &names)
	for i, name := range names {
		names[i] = strings.TrimPrefix(name, "persistent://"+n.Name+"/")
	}
	return slices.DeleteFunc(names, func(name string) bool { return strings.HasPrefix(name, "__") })
}

// Create creates a topic, which has no partitions if their number is 0. The topic is deleted after the test.
func (n *PulsarNamespace) Create(name string, partitions int) *PulsarTopic {
	n.t.Helper()
	topic := &PulsarTopic{Name: n.Name + "/" + name, t: n.t, cluster: n.cluster}
	topic.do("create", map[string]any{"partitions": partitions}, nil)
	n.t.Cleanup(func() {
		// The test may have deleted the topic itself.
		_ = n.cluster.Do(context.Background(), "delete", map[string]any{"topic": topic.Name}, nil)
	})
	return topic
}

// PulsarTopic is a topic or one partition. Each method returns when its effect is complete.
type PulsarTopic struct {
	Name string // tenant/namespace/name

	t       testing.TB
	cluster *PulsarCluster
}

// PulsarSend is the work of one Java producer.
type PulsarSend struct {
	Messages    []PulsarMessage `json:"messages"`
	Batch       int             `json:"batch,omitempty"`       // messages in a batch, or 0 for no batches
	ByKey       bool            `json:"byKey,omitempty"`       // a Batch is split into one entry for each key
	ChunkBytes  int             `json:"chunkBytes,omitempty"`  // larger messages are split; not with Batch
	Compression string          `json:"compression,omitempty"` // LZ4, ZLIB, ZSTD or SNAPPY
	Producer    string          `json:"producer,omitempty"`    // the broker chooses a name otherwise
	Schema      *PulsarSchema   `json:"schema,omitempty"`

	FirstSequence int64 `json:"firstSequence,omitempty"` // lets the producer continue an earlier one

	// Transaction names a transaction of this topic, which begins at its first use and is open until Commit or Abort.
	Transaction string `json:"transaction,omitempty"`

	Topic string `json:"topic"` // Produce sets it
}

// PulsarSchema is the schema of a producer. Values for AVRO are given in Avro's JSON encoding, and all others as they
// are stored. For KEY_VALUE, the key and the value of a message are the two parts of the pair.
type PulsarSchema struct {
	Type       string        `json:"type"` // such as STRING, AVRO, JSON or KEY_VALUE
	Definition string        `json:"definition,omitempty"`
	Key        *PulsarSchema `json:"key,omitempty"`
	Value      *PulsarSchema `json:"value,omitempty"`
	Encoding   string        `json:"encoding,omitempty"` // SEPARATED or INLINE
}

// PulsarMessage has the fields that a producer chooses. Nil bytes are absent or null, which differs from empty ones.
type PulsarMessage struct {
	Key          []byte            `json:"key"`
	BinaryKey    bool              `json:"binaryKey,omitempty"`
	Value        []byte            `json:"value"`
	OrderingKey  []byte            `json:"orderingKey"`
	Properties   map[string]string `json:"properties,omitempty"`
	EventTime    int64             `json:"eventTime,omitempty"`
	DelaySeconds int               `json:"delaySeconds,omitempty"` // a reader does not report it
}

// PulsarReceived is a message as the Java reader returns it.
type PulsarReceived struct {
	PulsarMessage
	PulsarEntry
	Partition, BatchIndex int32 // -1 if there is none
	BatchSize             int32
	PublishTime, Sequence int64
	Producer              string
	SchemaVersion         []byte
}

// PulsarEntry is the position of an entry.
type PulsarEntry struct{ Ledger, Entry int64 }

// PulsarState is what the broker knows about a topic without partitions, or about one partition.
type PulsarState struct {
	Ledgers   []int64
	Last      PulsarEntry            // also if it is a marker or aborted
	Cursors   map[string]PulsarEntry // the last acknowledged entry of each durable subscription
	Consumers int
}

// Partition returns one partition of the topic.
func (p *PulsarTopic) Partition(n int) *PulsarTopic {
	return &PulsarTopic{Name: fmt.Sprint(p.Name, "-partition-", n), t: p.t, cluster: p.cluster}
}

// Produce sends messages. A partitioned topic routes them by their keys.
func (p *PulsarTopic) Produce(send PulsarSend) {
	p.t.Helper()
	send.Topic = p.Name
	if send.Transaction != "" {
		send.Transaction = p.Name + " " + send.Transaction
	}
	p.cluster.must(p.t, "produce", send, nil)
}

// ProduceChunk writes one of count chunks of a message. The chunks of a message have the same producer.
func (p *PulsarTopic) ProduceChunk(producer string, m PulsarMessage, index, count int) {
	p.t.Helper()
	p.do("chunk", map[string]any{"producer": producer, "key": m.Key, "value": m.Value, "index": index, "count": count}, nil)
}

// Commit commits a transaction that Produce has begun.
func (p *PulsarTopic) Commit(transaction string) {
	p.t.Helper()
	p.do("end", map[string]any{"transaction": p.Name + " " + transaction, "commit": true}, nil)
}

// Abort aborts a transaction that Produce has begun.
func (p *PulsarTopic) Abort(transaction string) {
	p.t.Helper()
	p.do("end", map[string]any{"transaction": p.Name + " " + transaction}, nil)
}

// Read returns what the Java reader gets from the start of the topic.
func (p *PulsarTopic) Read() (messages []PulsarReceived) {
	p.t.Helper()
	p.do("read", map[string]any{}, &messages)
	return messages
}

// ReadCompacted is Read for the compacted view.
func (p *PulsarTopic) ReadCompacted() (messages []PulsarReceived) {
	p.t.Helper()
	p.do("read", map[string]any{"compacted": true}, &messages)
	return messages
}

// State returns the state of a topic without partitions, or of a partition.
func (p *PulsarTopic) State() PulsarState {
	p.t.Helper()
	var states []PulsarState
	p.do("state", map[string]any{}, &states)
	return states[0]
}

// Grow raises the number of partitions.
func (p *PulsarTopic) Grow(partitions int) {
	p.t.Helper()
	p.do("grow", map[string]any{"partitions": partitions}, nil)
}

// Delete deletes the topic with its subscriptions and schemas.
func (p *PulsarTopic) Delete() {
	p.t.Helper()
	p.do("delete", map[string]any{}, nil)
}

// Unload closes the topic and its consumers. The next use loads it again, with a new ledger.
func (p *PulsarTopic) Unload() {
	p.t.Helper()
	p.do("unload", map[string]any{}, nil)
}

// Compact runs Pulsar's compaction.
func (p *PulsarTopic) Compact() {
	p.t.Helper()
	p.do("compact", map[string]any{}, nil)
}

// Roll begins a new ledger, unless the current one is empty.
func (p *PulsarTopic) Roll() {
	p.t.Helper()
	p.do("roll", map[string]any{}, nil)
}

// Trim rolls, and deletes the ledgers that no subscription needs.
func (p *PulsarTopic) Trim() {
	p.t.Helper()
	p.do("trim", map[string]any{}, nil)
}

// KeepOnlyCompacted compacts the topic and trims all its original messages. It fails the test if a subscription retains them.
func (p *PulsarTopic) KeepOnlyCompacted() {
	p.t.Helper()
	p.Compact()
	// The compactor returns before the broker has moved its cursor, and until then a trim keeps the originals.
	deadline := time.Now().Add(time.Minute)
	for {
		p.Trim()
		originals := p.Read()
		if len(originals) == 0 {
			return
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("trims have left %d original messages in %s", len(originals), p.Name)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

// Expire moves each durable subscription past some entries, or past all if their number is 0, as a TTL does.
func (p *PulsarTopic) Expire(entries int) {
	p.t.Helper()
	p.do("expire", map[string]any{"entries": entries}, nil)
}

// LimitBacklog makes the topic's namespace refuse producers while a backlog is older than some seconds. It reports
// whether the topic refuses them now.
func (p *PulsarTopic) LimitBacklog(seconds int) (isBlocked bool) {
	p.t.Helper()
	p.do("quota", map[string]any{"seconds": seconds}, &isBlocked)
	return isBlocked
}

// Offload rolls, offloads all closed ledgers with Pulsar's offloader, and copies their objects into a folder.
func (p *PulsarTopic) Offload(folder string) {
	p.t.Helper()
	p.do("offload", map[string]any{"folder": folder}, nil)
}

func (p *PulsarTopic) do(command string, arguments map[string]any, reply any) {
	p.t.Helper()
	arguments["topic"] = p.Name
	p.cluster.must(p.t, command, arguments, reply)
}
