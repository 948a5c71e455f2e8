// Package brokertest is a stand-in for a broker of Pulsar, for the first tier of tests. It has ledgers, durable cursors,
// trimming and a compacted view, as the second tier finds them in a real broker.
package brokertest

import (
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Namespace begins the full name of each topic. The methods of a Broker take the rest.
const Namespace = "persistent://public/default/"

// Broker listens on the loopback interface until its test ends. It is safe for concurrent use.
type Broker struct {
	Host string // and port

	mu         sync.Mutex
	intercept  func(*Session, wire.Frame) bool
	topics     map[string]*topic
	partitions map[string]int
	schemas    []wire.Fields
	sessions   map[*Session]bool
	lastLedger int64
	now        int64 // publish time, which rises with each entry
}

type topic struct {
	entries   []stored // that are not trimmed
	compacted []stored
	horizon   segments.Position
	first     int64             // ledger
	next      segments.Position // of the next entry
	written   segments.Position // the last entry, or the beginning of the first ledger
	sequence  int64
	cursors   map[string]segments.Position // acknowledged, by subscription

	forbidsSubscriptions bool
	maxConsumers         int // 0 for no limit
}

type stored struct {
	Entry
	at   segments.Position
	data []byte
}

// Start starts a broker. config is nil for one without TLS.
func Start(t testing.TB, config *tls.Config) *Broker {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b := &Broker{
		Host: listener.Addr().String(), now: 1767225600000, lastLedger: 10,
		topics: make(map[string]*topic), partitions: make(map[string]int), sessions: make(map[*Session]bool),
	}
	if config != nil {
		listener = tls.NewListener(listener, config)
	}
	var serving sync.WaitGroup
	serving.Go(func() {
		for {
			socket, err := listener.Accept()
			if err != nil {
				return
			}
			s := &Session{broker: b, socket: socket, consumers: make(map[int64]*consumer)}
			b.locked(func() { b.sessions[s] = true })
			serving.Go(s.serve)
		}
	})
	t.Cleanup(func() {
		_ = listener.Close()
		b.HangUp()
		serving.Wait()
	})
	return b
}

func (b *Broker) locked(do func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	do()
}

// Address returns the address of a topic without TLS.
func (b *Broker) Address(name string) string { return "pulsar://" + b.Host + "/public/default/" + name }

// Intercept makes a function see each frame first. If it returns true, the broker ignores the frame. It can call all methods.
func (b *Broker) Intercept(see func(*Session, wire.Frame) bool) {
	b.locked(func() { b.intercept = see })
}

// Create creates a topic, or raises its number of partitions. 0 is a topic without partitions.
func (b *Broker) Create(name string, partitions int) {
	b.locked(func() {
		names := []string{name}
		if partitions > 0 {
			names = nil
			for p := b.partitions[Namespace+name]; p < partitions; p++ {
				names = append(names, fmt.Sprint(name, "-partition-", p))
			}
			b.partitions[Namespace+name] = partitions
		}
		for _, name := range names {
			b.lastLedger += 3
			start := segments.At(b.lastLedger, -1)
			b.topics[Namespace+name] = &topic{
				first: start.Ledger, next: start.NextEntry(), written: start, horizon: segments.None, cursors: make(map[string]segments.Position),
			}
		}
	})
}

func (b *Broker) change(name string, do func(*topic)) {
	b.locked(func() { do(b.topics[Namespace+name]) })
}

// Send appends entries to a topic without partitions, or to a partition.
func (b *Broker) Send(name string, entries ...Entry) {
	b.change(name, func(t *topic) {
		for _, e := range entries {
			b.now++
			t.entries = append(t.entries, stored{Entry: e, at: t.next, data: e.encode(t.sequence, b.now)})
			t.written, t.next = t.next, t.next.NextEntry()
			t.sequence += int64(e.messages)
		}
	})
}

// SendByKey appends one batch of a producer that batches by key: an entry for each key, in the order of their last messages.
func (b *Broker) SendByKey(name string, messages ...Message) {
	b.change(name, func(t *topic) {
		for last, m := range messages {
			hasKey := func(other Message) bool { return string(other.Key) == string(m.Key) }
			if slices.ContainsFunc(messages[last+1:], hasKey) {
				continue
			}
			var batch []Message
			for i, other := range messages {
				if hasKey(other) {
					other.sequence = segments.Some(t.sequence + int64(i))
					batch = append(batch, other)
				}
			}
			e := Batch(batch...)
			published := b.now + 1 + int64(slices.IndexFunc(messages, hasKey))
			t.entries = append(t.entries, stored{Entry: e, at: t.next, data: e.encode(t.sequence+int64(last), published)})
			t.written, t.next = t.next, t.next.NextEntry()
		}
		t.sequence += int64(len(messages))
		b.now += int64(len(messages))
	})
}

// RestartProducer makes the sequence ids of a topic begin at 0 again.
func (b *Broker) RestartProducer(name string) { b.change(name, func(t *topic) { t.sequence = 0 }) }

// SetTime makes the next entries have publish times from one on, unless they have passed it.
func (b *Broker) SetTime(at time.Time) { b.locked(func() { b.now = max(b.now, at.UnixMilli()-1) }) }

// Clear removes the entries of a topic, so that later ones get the same ids, as in another cluster.
func (b *Broker) Clear(name string) {
	b.change(name, func(t *topic) {
		t.entries, t.written, t.next = nil, segments.At(t.first, -1), segments.At(t.first, 0)
	})
}

// Roll begins a new ledger. Only an unload replaces an empty one, after which a broker has forgotten trimmed entries.
func (b *Broker) Roll(name string) {
	b.change(name, func(t *topic) {
		b.lastLedger += 3
		if len(t.entries) == 0 {
			t.written = segments.At(b.lastLedger, -1)
		}
		t.next = segments.At(b.lastLedger, 0)
	})
}

// Trim deletes the closed ledgers that no subscription needs. A cursor at the end of one moves to the next ledger.
func (b *Broker) Trim(name string) {
	b.change(name, func(t *topic) {
		t.first = t.next.Ledger
		for _, at := range t.cursors {
			if needed := after(t.entries, at); len(needed) > 0 {
				t.first = min(t.first, needed[0].at.Ledger)
			}
		}
		start := segments.At(t.first, -1)
		t.entries = after(t.entries, start)
		for name, at := range t.cursors {
			if at.Before(start) {
				t.cursors[name] = start
			}
		}
	})
}

// Expire moves all durable subscriptions to the last entry, as a message TTL does.
func (b *Broker) Expire(name string) {
	b.change(name, func(t *topic) {
		for name := range t.cursors {
			t.cursors[name] = t.written
		}
	})
}

// Compact makes the compacted view of a topic without batches.
func (b *Broker) Compact(name string) {
	b.change(name, func(t *topic) {
		var kept []stored
		for _, e := range t.view() {
			kept = slices.DeleteFunc(kept, func(old stored) bool { return string(old.key) == string(e.key) })
			if e.messages > 0 && !e.isDelete {
				kept = append(kept, e)
			}
		}
		t.compacted, t.horizon = kept, t.written
	})
}

func (t *topic) view() []stored { return slices.Concat(t.compacted, after(t.entries, t.horizon)) }

func after(entries []stored, at segments.Position) []stored {
	i, _ := slices.BinarySearchFunc(entries, at.NextEntry(), func(e stored, at segments.Position) int { return e.at.Compare(at) })
	return entries[i:]
}

// Cursors returns through which entry each durable subscription of a topic is acknowledged.
func (b *Broker) Cursors(name string) (cursors map[string]segments.Position) {
	b.change(name, func(t *topic) { cursors = maps.Clone(t.cursors) })
	return cursors
}

// Subscribe creates a durable subscription that is acknowledged through a position, as an administrator does.
func (b *Broker) Subscribe(name, subscription string, through segments.Position) {
	b.change(name, func(t *topic) { t.cursors[subscription] = through })
}

// ForbidSubscriptions keeps clients from creating durable subscriptions.
func (b *Broker) ForbidSubscriptions(name string) {
	b.change(name, func(t *topic) { t.forbidsSubscriptions = true })
}

// LimitConsumers sets how many consumers a topic can have at once.
func (b *Broker) LimitConsumers(name string, n int) {
	b.change(name, func(t *topic) { t.maxConsumers = n })
}

// AddSchema registers a schema for all topics, and returns its version. kind is a Schema.Type of the protocol, and properties
// are pairs of a name and a value.
func (b *Broker) AddSchema(kind int64, definition []byte, properties ...string) (version []byte) {
	schema := wire.Fields(nil).WithBytes(3, definition).WithInt(4, kind)
	for pair := range slices.Chunk(properties, 2) {
		schema = schema.WithBytes(5, wire.Fields(nil).WithText(1, pair[0]).WithText(2, pair[1]))
	}
	b.locked(func() {
		version = binary.BigEndian.AppendUint64(nil, uint64(len(b.schemas)))
		b.schemas = append(b.schemas, schema)
	})
	return version
}

// DeleteSchemas deletes all versions of the schema. Their numbers are not used again.
func (b *Broker) DeleteSchemas() { b.locked(func() { clear(b.schemas) }) }

// Unload closes all consumers, as a broker does when a topic moves to another one.
func (b *Broker) Unload() {
	b.locked(func() {
		for s := range b.sessions {
			for id := range s.consumers {
				delete(s.consumers, id)
				s.Send(wire.CloseConsumer, wire.Fields(nil).WithInt(1, id))
			}
		}
	})
}

// HangUp closes all connections.
func (b *Broker) HangUp() {
	b.locked(func() {
		for s := range b.sessions {
			_ = s.socket.Close()
		}
	})
}
