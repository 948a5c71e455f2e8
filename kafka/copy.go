package kafka

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// CopySettings say which messages Copy writes, and where to. Only To is needed.
type CopySettings struct {
	To         Address
	Connection Settings

	// Read has the view, the version and the start. From names the start for later runs, which must have the same.
	Read readerlib.Options
	From string

	// Each of these, if it is not nil, leaves out the messages that do not match it.
	Key, KeyPrefix []byte
	Value          *regexp.Regexp

	// Partition gets all messages, and ByKey places them as Kafka's producers do. By default they go to the
	// partitions that they came from if Kafka has as many as it had then, and else by key.
	Partition segments.Null[int32]
	ByKey     bool

	// Siblings are the topics of all partitions, if the topic has one of several: see PartitionTopics. Their
	// copies may share the topic of Kafka.
	Siblings []*manifest.Topic

	Opened func(*readerlib.Reader) error // is called before the first message is read, as to pin its version; may be nil
	Wrote  func()                        // is called for each record; may be nil
	Warn   func(string)                  // is told how the copy differs from what its consumers may expect; may be nil
}

// Copied is what a run of Copy has written.
type Copied struct {
	Records int64             // of this run
	Last    segments.Position // message that Kafka has now
	Version manifest.Version  // that was read
}

// Copy writes the messages of a topic to a topic of Kafka, which must be empty at first. The last record of each
// key is its state under the topic's fold and order. A later call continues the same copy, so that each message
// is written exactly once. Errors are those of Connect, Restore and package readerlib.
func Copy(ctx context.Context, t *manifest.Topic, s CopySettings) (Copied, error) {
	if s.Read.Isolation != readerlib.ReadCommitted || s.Read.HeadersOnly {
		return Copied{}, wrong("a copy has whole messages of committed transactions")
	}
	if s.Warn == nil {
		s.Warn = func(string) {}
	}
	c := &copying{CopySettings: s, topic: t}
	if err := c.connect(ctx); err != nil {
		return Copied{}, err
	}
	defer c.to.Close()
	if err := c.open(ctx); err != nil {
		return Copied{}, err
	}
	if c.memory.Decodes() {
		s.Warn("Kafka gets keys and values as they were decoded: JSON instead of Avro or Protobuf, and rows instead of change events. " +
			"For a backup that the same consumers can read, import without --registry, --schema and --value")
	}
	version := c.reader.Snapshot().Version
	err := c.eachFolded(ctx, func(at segments.Position, messages ...*segments.Message) error {
		if err := c.to.advance(ctx, version, at); err != nil {
			return err
		}
		for _, m := range messages {
			if s.Value != nil && (m.Value == nil || !s.Value.Match(m.Value)) {
				continue
			}
			if err := c.route(ctx, m); err != nil {
				return err
			}
		}
		return nil
	})
	if err == nil {
		c.to.place.Through = c.reader.Snapshot().MaxRead
		err = c.to.Commit(ctx)
	}
	if err != nil {
		return Copied{}, err
	}
	c.warn()
	return Copied{Records: c.records, Last: c.to.place.Last, Version: version}, nil
}

// copying is a run of Copy.
type copying struct {
	CopySettings
	routing
	topic     *manifest.Topic
	newest    *manifest.Manifest
	memory    reading.Memory
	to        *Restore
	reader    *readerlib.Reader
	isResumed bool
	records   int64
}

// connect chooses how partitions are filled, and finds the place of the copy.
func (c *copying) connect(ctx context.Context) (err error) {
	if c.newest, err = c.topic.Latest(ctx); err != nil {
		return err
	}
	if c.memory, err = reading.Of(ctx, c.newest); err != nil {
		return err
	}
	client, err := Connect(ctx, c.To, c.Connection)
	if err != nil {
		return err
	}
	defer client.Close()
	if err := c.chooseRoutes(ctx, len(client.Topic.Partitions)); err != nil {
		return err
	}
	if err := c.keepRoutes(ctx, client); err != nil {
		return err
	}
	var siblings []manifest.TopicID
	for _, t := range c.Siblings {
		if t.ID() != c.topic.ID() && !c.Partition.Valid {
			siblings = append(siblings, t.ID())
		}
	}
	c.to, err = client.openRestore(ctx, c.Connection, RestoreSettings{Topic: c.topic.ID(), View: c.name(), Partition: c.Partition, Now: c.topic.Now()}, siblings)
	return err
}

// name says which copy this is. It is stored in Kafka, which has little room for it, and which erase does not reach.
func (c *copying) name() string {
	var words []string
	add := func(is bool, word string) {
		if is {
			words = append(words, word)
		}
	}
	digest := func(b []byte) string { return fmt.Sprintf("sha256:%.8x", sha256.Sum256(b)) }
	add(c.Read.View == readerlib.Latest, "--latest")
	add(c.Read.View == readerlib.Compacted, "--compacted")
	add(c.From != "", c.From)
	add(c.From == "" && c.Read.Start != readerlib.Earliest(), fmt.Sprint("from ", c.Read.Start))
	prefix := string(c.KeyPrefix)
	if strings.ToValidUTF8(prefix, "") != prefix {
		prefix = digest(c.KeyPrefix)
	}
	add(c.KeyPrefix != nil, "--key-prefix "+prefix)
	add(c.Key != nil, "--key "+digest(c.Key))
	if c.Value != nil {
		words = append(words, "--grep "+digest([]byte(c.Value.String())))
	}
	add(len(words) == 0, "all messages")
	add(c.restores, "in their partitions")
	return strings.Join(words, " ")
}

// open opens the reader behind the place.
func (c *copying) open(ctx context.Context) (err error) {
	o, place := c.Read, c.to.place
	isRaw := o.View == readerlib.Raw
	if c.isResumed = !place.Last.IsNone(); c.isResumed {
		o.Start = readerlib.After(place.Last)
		if !isRaw && o.Version == readerlib.Newest() { // in a later version, messages before the place may be missing
			o.Version = readerlib.Numbered(place.Version)
		}
	}
	if c.reader, err = readerlib.Open(ctx, c.topic, o); err != nil {
		return err
	}
	if c.Opened != nil {
		if err := c.Opened(c.reader); err != nil {
			return err
		}
	}
	switch m := c.reader.Snapshot(); {
	case !c.isResumed:
	case !isRaw && m.Version != place.Version:
		return wrong("%s has messages of version %d, not %d; use --version %[2]d, or an empty topic of Kafka", c.To, place.Version, m.Version)
	case !isRaw && c.to.hasLost:
		return fmt.Errorf("%w than the copy has left: its retention has removed some", ErrNotEmpty)
	case isRaw && place.Last.EntryPosition().After(m.Last):
		return fmt.Errorf("%w: it has messages through %s, and version %d ends at %s", ErrNotEmpty, place.Last, m.Version, m.Last)
	case isRaw && m.RetainedAfter.After(place.Last) && m.RetainedAfter.After(place.Through):
		return fmt.Errorf("%w: they end at %s, and the messages through %s were trimmed since", ErrNotEmpty, place.Last, m.RetainedAfter)
	}
	return nil
}

// hasKey reports whether the messages of a key are copied.
func (c *copying) hasKey(key []byte) bool {
	if key == nil {
		return c.Key == nil && c.KeyPrefix == nil
	}
	return (c.Key == nil || bytes.Equal(key, c.Key)) && bytes.HasPrefix(key, c.KeyPrefix)
}

// send writes one record.
func (c *copying) send(ctx context.Context, m *segments.Message, partition int32) error {
	if c.records++; c.Wrote != nil {
		c.Wrote()
	}
	return c.to.send(ctx, m, partition)
}

// warn says in what Kafka differs from the topic after a run.
func (c *copying) warn() {
	m, isRaw := c.reader.Snapshot(), c.Read.View == readerlib.Raw
	if c.to.isUnchecked {
		c.Warn("an older program began this copy, and did not note --key, --grep or its offsets; if the topic of Kafka may lack records or have others, copy to an empty one")
	}
	if !isRaw && c.Read.Version == readerlib.Newest() && c.newest.Last.After(m.Last) {
		c.Warn(fmt.Sprintf("the topic has newer messages than version %d, which a copy of this view does not get; use an empty topic of Kafka for them", m.Version))
	}
	if isRaw && !c.isResumed && c.Read.Start == readerlib.Earliest() && !m.RetainedAfter.IsNone() {
		c.Warn(fmt.Sprintf("the messages through %s were trimmed, so Kafka lacks the keys that have no later one; --compacted copies all keys", m.RetainedAfter))
	}
	if isRaw && c.isResumed && m.ValuesSince != 0 {
		c.Warn("values that value_retention has removed after they were copied stay in Kafka")
	}
	if isRaw && c.isResumed && m.RebuiltIn != 0 {
		c.Warn("keys that compact rebuild has changed after they were copied keep their earlier values in Kafka; copy to an empty topic to get the new ones")
	}
	if c.misplaced > 0 {
		c.Warn(fmt.Sprintf("%d records went to another partition than Kafka's Java producers choose for their keys; --partition key places them as those do", c.misplaced))
	}
}
