package kafka

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Restore copies messages of a topic of Ledgerfold to one of Kafka. Each is written exactly once,
// however often the copy is stopped and started again:
//
//	OpenRestore    ends the transaction that an earlier run has left open, and reads the place
//	Write          sends a record, as a part of a transaction
//	Commit         commits these records, and the place behind them
//
// The place is in the metadata of an offset, which a consumer group without members keeps. So Kafka
// commits it in the same transaction. If two runs copy the same topic, the older one fails.
type Restore struct {
	client   *Client
	settings RestoreSettings
	target   topicSettings
	place    storedPlace
	next     Place // has the version and position of what is sent next
	open     int   // bytes in the transaction; 0: none is open
	openedAt time.Time
	*sending

	isUnchecked bool // the place did not tell what Kafka should have
	hasLost     bool // the retention of Kafka has removed records of the copy
}

// sending is what a Restore knows of the records that it has sent.
type sending struct {
	byKey    kgo.TopicPartitioner
	buffered []int // bytes for each partition since the last flush
	flushes  int

	mutex  sync.Mutex
	ends   []int64 // offset after the last record in each partition
	failed error   // why the first record that failed was not written
}

// RestoreSettings say what is copied, and where to.
type RestoreSettings struct {
	Topic     manifest.TopicID
	View      string               // names the messages that are copied; a later run must have the same
	Partition segments.Null[int32] // for all messages; none: by key, as Kafka's producers do
	Now       time.Time            // decides which messages are too old for the retention of Kafka
}

// The errors of Restore, beside those of Connect.
var (
	ErrNotEmpty = exit.New(exit.Conflict, "the topic of Kafka has other records",
		"nothing was written. Use an empty topic")
	ErrExpired = exit.New(exit.Usage, "the topic of Kafka would remove the message at once",
		"messages that were committed before stay. Keep them: `kafka-configs.sh --bootstrap-server HOST:PORT --alter --entity-type topics --entity-name TOPIC --add-config retention.ms=-1`; then run the same command again")
	ErrTakenOver = exit.New(exit.Conflict, "another run copies the same topic",
		"no data is lost, and the other run continues")
)

const (
	// transactionBytes is how much is committed at once. Consumers see nothing of a transaction before.
	transactionBytes = 16 << 20

	// recordBytes is what a record takes in memory beside its message.
	recordBytes = 200

	// maxRequestBytes is the most that franz-go sends at once.
	maxRequestBytes = 1 << 30

	// flushFor is how long the records of a transaction may take.
	flushFor = 2 * time.Minute

	// transactionFor is after how long the broker aborts a transaction whose run has died.
	transactionFor = 5 * time.Minute
)

// OpenRestore begins a copy, or goes on with it. The caller closes it.
func OpenRestore(ctx context.Context, a Address, s Settings, r RestoreSettings) (*Restore, error) {
	asking, err := Connect(ctx, a, s) // a producer has to know the settings of the topic
	if err != nil {
		return nil, err
	}
	defer asking.Close()
	return asking.openRestore(ctx, s, r, nil)
}

// openRestore is OpenRestore to the topic of c, which may also have the copies of some siblings.
func (c *Client) openRestore(ctx context.Context, s Settings, r RestoreSettings, siblings []manifest.TopicID) (*Restore, error) {
	target := c.describe(ctx)
	client, err := Connect(ctx, c.Address, s,
		kgo.TransactionalID(groupOf(r.Topic)+"-"+c.Address.Topic),
		kgo.TransactionTimeout(transactionFor),
		kgo.MaxBufferedRecords(math.MaxInt32),                                                // Commit bounds them
		kgo.ProducerBatchMaxBytes(maxRequestBytes), kgo.BrokerMaxWriteBytes(maxRequestBytes), // send bounds batches
		kgo.WithCompressor(compressor{limit: int(target.maxBytes) - batchHeaderBytes}),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
	)
	if err != nil {
		return nil, err
	}
	n := len(client.Topic.Partitions)
	copying := &Restore{client: client, settings: r, target: target, sending: &sending{
		byKey: kgo.StickyKeyPartitioner(nil).ForTopic(c.Address.Topic), buffered: make([]int, n), ends: make([]int64, n),
	}}
	if err := copying.begin(ctx, siblings); err != nil {
		client.Close()
		return nil, err
	}
	return copying, nil
}

// Place is behind the last message that was committed; its Last is none if nothing was.
func (r *Restore) Place() Place { return r.place.Place }

// Write sends a message of a version. Messages come in the order of their positions, and must not be
// changed afterwards.
func (r *Restore) Write(ctx context.Context, v manifest.Version, m *segments.Message) error {
	if err := r.advance(ctx, v, m.Position); err != nil {
		return err
	}
	return r.send(ctx, m, r.partitionFor(m.Key))
}

// advance moves the place to a position. All that is sent until the next call is committed together.
func (r *Restore) advance(ctx context.Context, v manifest.Version, to segments.Position) error {
	if r.open >= transactionBytes || r.open > 0 && time.Since(r.openedAt) > transactionFor/5 {
		if err := r.Commit(ctx); err != nil {
			return err
		}
	}
	r.next.Version, r.next.Last = v, to
	return nil
}

// partitionFor is the partition of the settings, or else producersChoice.
func (r *Restore) partitionFor(key []byte) int32 {
	if r.settings.Partition.Valid {
		return r.settings.Partition.V
	}
	return r.producersChoice(key)
}

// producersChoice is the partition to which Kafka's own producers send a key: by its murmur2.
func (r *Restore) producersChoice(key []byte) int32 {
	if key == nil {
		return int32(r.flushes % len(r.ends))
	}
	return int32(r.byKey.Partition(&kgo.Record{Key: key}, len(r.ends)))
}

// send adds a record to the transaction.
//
// Kafka limits a batch after compression, and franz-go before it. So franz-go has no limit, and is flushed
// before a batch could pass that of Kafka. A larger record is a batch of its own, which the broker judges.
func (r *Restore) send(ctx context.Context, m *segments.Message, partition int32) error {
	stamp := m.PublishTime
	if r.target.setsTimes {
		stamp = segments.MillisOf(r.settings.Now)
	} else if r.target.removes(stamp, r.settings.Now) {
		return fmt.Errorf("message %s of %s: %w, because retention.ms of %s is %d", m.Position, m.PublishTime, ErrExpired, r.client.Address.Topic, r.target.retention.Milliseconds())
	}
	if r.open == 0 {
		if err := r.client.kgo.BeginTransaction(); err != nil {
			return r.explain(err)
		}
		r.openedAt = time.Now()
	}
	size := int(m.Bytes()) + recordBytes + len(m.Properties)*2*binary.MaxVarintLen32
	r.open += size
	if r.buffered[partition]+size > min(int(r.target.maxBytes), transactionBytes) {
		if err := r.flush(ctx); err != nil {
			return err
		}
	}
	r.buffered[partition] += size
	r.place.Version, r.place.Last = r.next.Version, r.next.Last
	if !r.place.Oldest.Valid || stamp < r.place.Oldest.V {
		r.place.Oldest = segments.Some(stamp)
	}
	at, record := m.Position, r.record(m)
	record.Partition = partition
	r.client.kgo.Produce(ctx, record, func(record *kgo.Record, err error) {
		r.mutex.Lock()
		defer r.mutex.Unlock()
		if err == nil {
			r.ends[partition] = record.Offset + 1
		} else if r.failed == nil {
			r.failed = fmt.Errorf("message %s: %w", at, err)
		}
	})
	return r.explain(r.failure())
}

// flush waits until the brokers have all records that were sent.
func (r *Restore) flush(ctx context.Context) error {
	limited, cancel := context.WithTimeout(ctx, flushFor)
	defer cancel()
	flushed := r.client.kgo.Flush(limited)
	clear(r.buffered)
	r.flushes++
	return r.explain(cmp.Or(r.failure(), context.Cause(ctx), flushed))
}

func (r *Restore) failure() error {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	return r.failed
}

// record is the record of Kafka for a message. Its time is the publish time. A delete of a topic with
// empty_is_tombstone has an empty value, where Kafka wants null.
func (r *Restore) record(m *segments.Message) *kgo.Record {
	record := &kgo.Record{
		Topic: r.client.Address.Topic, Key: m.Key, Value: m.Value, Timestamp: m.PublishTime.Time(),
	}
	if m.Kind == segments.KindTombstone {
		record.Value = nil
	}
	for _, p := range m.Properties {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: p.Key, Value: p.Value})
	}
	return record
}

// Commit commits what was written since the last time. Without an error, all of it is there.
func (r *Restore) Commit(ctx context.Context) error {
	if r.open == 0 {
		return nil
	}
	if err := r.flush(ctx); err != nil {
		return err
	}
	if err := r.commitPlace(ctx); err != nil {
		return r.explain(err)
	}
	if err := r.client.kgo.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return r.explain(err)
	}
	r.open = 0
	return nil
}

// explain is the error for one of franz-go.
func (r *Restore) explain(err error) error {
	switch {
	case errors.Is(err, kerr.ProducerFenced), errors.Is(err, kerr.InvalidProducerEpoch):
		return fmt.Errorf("%w: %w", ErrTakenOver, err)
	case errors.Is(err, kerr.InvalidRecord):
		return fmt.Errorf("%w; a topic that is compacted takes no message without a key", err)
	case errors.Is(err, kerr.InvalidTimestamp):
		return fmt.Errorf("%w; raise message.timestamp.before.max.ms or message.timestamp.after.max.ms of the topic", err)
	case errors.Is(err, kerr.MessageTooLarge):
		return fmt.Errorf("%w; max.message.bytes of the topic is %d", err, r.target.maxBytes)
	}
	return r.client.explain(err)
}

// abortFor is how long Close tries to end a transaction that is open.
const abortFor = 5 * time.Second

// Close ends the copy. What was not committed is not there.
func (r *Restore) Close() {
	if r.open > 0 {
		ctx, cancel := context.WithTimeout(context.Background(), abortFor)
		defer cancel()
		_ = r.client.kgo.AbortBufferedRecords(ctx)
		_ = r.client.kgo.EndTransaction(ctx, kgo.TryAbort) // or the next run does it, or the broker after transactionFor
	}
	r.client.Close()
}
