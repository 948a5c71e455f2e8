package broker_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// mirror is a topic of a real broker, and the topic "t" in memory that imports it. The files real_*_test.go are the
// second tier of this package.
type mirror struct {
	*testing.T
	cluster    *peers.PulsarCluster
	namespace  *peers.PulsarNamespace
	source     *peers.PulsarTopic
	partitions int    // of the source; 0 if it has none
	service    string // the address that imports connect to
	store      objstore.Store
}

// mirrorSubscription is the durable subscription of the imports of a mirror.
const mirrorSubscription = "mirror"

// newMirror creates an empty topic on each side. Anybody may read that of Pulsar.
func newMirror(t *testing.T, partitions int) *mirror { return newMirrorIn(t, "public", partitions) }

func newMirrorIn(t *testing.T, tenant string, partitions int) *mirror {
	m := &mirror{T: t, cluster: peers.Pulsar(t), partitions: partitions}
	m.service = m.cluster.Plain
	m.namespace = m.cluster.Namespace(t, tenant)
	m.source = m.namespace.Create("orders", partitions)
	return m.withNewStore()
}

// withNewStore returns a mirror of the same topic of Pulsar that has imported nothing.
func (m *mirror) withNewStore() *mirror {
	other := *m
	other.store = new(mem.Store)
	_, err := storeOn(other.store).Create(m.Context(), "t")
	m.must(err)
	return &other
}

// storeOn returns a store that does not wait before it tries a commit again.
func storeOn(objects objstore.Store) *ledgerfold.Store {
	return ledgerfold.New(objects, manifest.Env{
		Sleep: func(context.Context, time.Duration) error { return nil },
		Pause: func(_ context.Context, try int) error {
			if try > 3 {
				return errors.New("gave up")
			}
			return nil
		},
	})
}

func (m *mirror) must(err error) {
	m.Helper()
	if err != nil {
		m.Fatal(err)
	}
}

func (m *mirror) from() string { return m.service + "/" + m.source.Name }

// logs returns the partitions of the source, or the source itself if it has none.
func (m *mirror) logs() (all []*peers.PulsarTopic) {
	if m.partitions == 0 {
		return []*peers.PulsarTopic{m.source}
	}
	for n := range m.partitions {
		all = append(all, m.source.Partition(n))
	}
	return all
}

func (m *mirror) topic() *ledgerfold.Topic {
	topic, err := storeOn(m.store).Topic(m.Context(), "t")
	m.must(err)
	return topic
}

// tryWith imports through a store whose requests call a hook first.
func (m *mirror) tryWith(hook fault.Hook, options ...string) (ledgerfold.Ingested, error) {
	topic, err := storeOn(fault.New(m.store, hook)).Topic(m.Context(), "t")
	if err != nil {
		return ledgerfold.Ingested{}, err
	}
	return topic.Ingest(m.Context(), m.from(), append([]string{"pulsar-subscription=" + mirrorSubscription}, options...)...)
}

func (m *mirror) try(options ...string) (ledgerfold.Ingested, error) {
	return m.tryWith(nil, options...)
}

// ingest imports, and wants no doubt.
func (m *mirror) ingest(options ...string) ledgerfold.Ingested {
	m.Helper()
	added, err := m.try(options...)
	m.must(err)
	m.hasDoubts()
	return added
}

// ingestUntilAcknowledged wants the subscription to reach the last entry. An import waits only briefly for the broker to
// pass hidden entries, and leaves the rest to the next one.
func (m *mirror) ingestUntilAcknowledged() {
	m.Helper()
	for range 10 {
		m.ingest()
		if m.acknowledged() == m.source.State().Last {
			return
		}
	}
	m.Fatalf("the cursor stays at %v, before the last entry %v", m.acknowledged(), m.source.State().Last)
}

// syncFile has the mirror's source, with more of its options in YAML.
func (m *mirror) syncFile(options ...string) []byte {
	return fmt.Appendf(nil, "sources: [{topic: t, from: '%s', %s}]", m.from(), strings.Join(options, ", "))
}

// sync runs one cycle of a [mirror.syncFile].
func (m *mirror) sync(options ...string) ledgerfold.Synced {
	m.Helper()
	results, err := storeOn(m.store).Sync(m.Context(), "sync.yaml", ledgerfold.SyncOptions{Text: m.syncFile(options...)})
	m.must(err)
	return results[0]
}

// send produces messages, each as its own entry. See [written] for the notation.
func (m *mirror) send(list string) {
	m.Helper()
	m.source.Produce(peers.PulsarSend{Messages: written(list)})
}

// produceIn is send within a transaction.
func (m *mirror) produceIn(transaction, list string) {
	m.Helper()
	m.source.Produce(peers.PulsarSend{Messages: written(list), Transaction: transaction})
}

// written returns the messages of a list such as "a=1 b= c", in which b has an empty value and c a null one.
func written(list string) (messages []peers.PulsarMessage) {
	for word := range strings.FieldsSeq(list) {
		key, value, hasValue := strings.Cut(word, "=")
		message := peers.PulsarMessage{Key: []byte(key)}
		if hasValue {
			message.Value = []byte(value)
		}
		messages = append(messages, message)
	}
	return messages
}

func (m *mirror) messages() (all []segments.Message) {
	m.Helper()
	for message, err := range m.topic().Read(m.Context(), ledgerfold.Earliest()) {
		m.must(err)
		all = append(all, message.Clone())
	}
	return all
}

func (m *mirror) latest() *manifest.Manifest {
	latest, err := m.topic().Manifest().Latest(m.Context())
	m.must(err)
	return latest
}

// has checks all messages of the topic, in the notation of [written].
func (m *mirror) has(want string) {
	m.Helper()
	var words []string
	for _, message := range m.messages() {
		words = append(words, wordOf(message.Key, message.Value))
	}
	if got := strings.Join(words, " "); got != want {
		m.Fatalf("the topic has\n%s, want\n%s", got, want)
	}
}

// hasLive checks the keys that have a value, in the order of the keys.
func (m *mirror) hasLive(want string) {
	m.Helper()
	var words []string
	for message, err := range m.topic().Latest(m.Context()) {
		m.must(err)
		words = append(words, wordOf(message.Key, message.Value))
	}
	slices.Sort(words)
	if got := strings.Join(words, " "); got != want {
		m.Fatalf("the live keys are\n%s, want\n%s", got, want)
	}
}

func wordOf(key, value []byte) string {
	if value == nil {
		return string(key)
	}
	return string(key) + "=" + string(value)
}

func (m *mirror) hasDoubts(want ...manifest.DoubtKind) {
	m.Helper()
	doubts := m.latest().Doubts
	if !slices.EqualFunc(doubts, want, func(d manifest.Doubt, kind manifest.DoubtKind) bool { return d.Kind == kind }) {
		m.Fatalf("the doubts are %+v, want %v", doubts, want)
	}
}

// equalsReader compares a topic without partitions with what the Java reader gets now.
func (m *mirror) equalsReader() {
	m.Helper()
	m.equal(m.messages(), m.source.Read())
}

// equal compares messages field by field.
func (m *mirror) equal(got []segments.Message, want []peers.PulsarReceived) {
	m.Helper()
	for i := range max(len(got), len(want)) {
		ours, java := "nothing", "nothing"
		if i < len(got) {
			ours = fieldsOf(got[i])
		}
		if i < len(want) {
			java = fieldsOf(asStored(want[i]))
		}
		if ours != java {
			m.Fatalf("message %d of %d is\n%s\nand of the Java reader's %d it is\n%s", i, len(got), ours, len(want), java)
		}
	}
}

// asStored returns the message that a topic must have for one of the Java reader.
func asStored(r peers.PulsarReceived) segments.Message {
	message := segments.Message{
		Position: segments.Position{Ledger: r.Ledger, Entry: r.Entry, Batch: r.BatchIndex}, BatchSize: max(r.BatchSize, 1),
		Key: r.Key, Value: r.Value, OrderingKey: r.OrderingKey, PublishTime: segments.Millis(r.PublishTime),
		Producer: segments.Some(r.Producer), Sequence: segments.Some(r.Sequence),
	}
	if r.Key != nil && r.Value == nil {
		message.Kind = segments.KindTombstone
	}
	if r.EventTime != 0 {
		message.EventTime = segments.Some(segments.Millis(r.EventTime))
	}
	for name, value := range r.Properties {
		message.Properties = append(message.Properties, segments.Property{Key: name, Value: []byte(value)})
	}
	return message
}

// fieldsOf prints all fields. Properties are sorted, because the Java reader has them in a map.
func fieldsOf(m segments.Message) string {
	quote := func(b []byte) string {
		if b == nil {
			return "null"
		}
		return fmt.Sprintf("%q", b)
	}
	properties := make(map[string]string)
	for _, p := range m.Properties {
		properties[p.Key] += quote(p.Value)
	}
	text := fmt.Sprintf("kind %v, key %s, ordering key %s, published %d, event time %v, producer %v, sequence %v, transaction %v",
		m.Kind, quote(m.Key), quote(m.OrderingKey), m.PublishTime, m.EventTime, m.Producer, m.Sequence, m.Txn.Valid)
	for _, name := range slices.Sorted(maps.Keys(properties)) {
		text += fmt.Sprintf(", property %q %s", name, properties[name])
	}
	return fmt.Sprintf("%s in a batch of %d, %s, value %s", m.Position, m.BatchSize, text, quote(m.Value))
}

// acknowledged returns the cursor of the mirror's subscription.
func (m *mirror) acknowledged() peers.PulsarEntry {
	m.Helper()
	cursor, exists := m.source.State().Cursors[mirrorSubscription]
	if !exists {
		m.Fatal("the topic has no subscription")
	}
	return cursor
}

// isCommit reports whether a request writes a manifest.
func isCommit(op fault.Op) bool { return op.Verb == fault.Put && strings.Contains(op.Key, "/m/") }
