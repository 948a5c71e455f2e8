package wire

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Subscription says what a Consumer attaches to.
type Subscription struct {
	Topic string // without partitions, or one partition
	Name  string

	// IsDurable makes a subscription that outlives its consumers, and keeps Pulsar from trimming what it has not acknowledged.
	// Any number of consumers can acknowledge there.
	IsDurable bool

	// IsAtEnd makes a new subscription begin behind the last entry that was ever written. Otherwise a durable one begins at
	// the earliest entry, and another one at From.
	IsAtEnd bool

	// The other fields are for subscriptions that are not durable.
	From        segments.Position // the first entry, or the next one that is or will be there; None for the earliest one
	IsCompacted bool              // read the compacted view
	QueueBytes  int64             // of the entries that wait for Receive

	isImpossible bool // see CheckDurable
}

// Entry is a message, a batch or a chunk, as the broker has stored it.
type Entry struct {
	At   segments.Position
	Data []byte
}

// Consumer is attached to a subscription. It gets no entries before the first Receive. After an ErrInterrupted it is of no
// more use. One goroutine at a time can use it.
type Consumer struct {
	Subscription
	conn *conn
	id   int64

	ctx       context.Context // ends with the consumer; its cause says why
	interrupt context.CancelCauseFunc

	window  int64 // how many messages may be on their way or in the queue
	granted int64 // messages that the broker may send or has sent, and that Took has not seen
	largest int64 // bytes of a message, lately

	mu      sync.Mutex
	queue   []Entry
	bytes   int64
	arrived chan struct{}
}

// Subscribe looks the topic up, and attaches a consumer, which the caller closes. It never creates the topic.
func (c *Client) Subscribe(ctx context.Context, s Subscription) (*Consumer, error) {
	owner, err := c.owner(ctx, s.Topic)
	if err != nil {
		return nil, fmt.Errorf("look up %s: %w", s.Topic, err)
	}
	consumer := &Consumer{Subscription: s, conn: owner, window: 1, arrived: make(chan struct{}, 1)}
	consumer.ctx, consumer.interrupt = context.WithCancelCause(owner.ctx)
	owner.mu.Lock()
	owner.lastID++
	consumer.id = owner.lastID
	owner.consumers[consumer.id] = consumer
	owner.mu.Unlock()
	if _, err := consumer.request(ctx, Subscribe, s.command(consumer.id)); err != nil {
		consumer.Close()
		return nil, fmt.Errorf("subscribe to %s as %q: %w", s.Topic, s.Name, err)
	}
	return consumer, nil
}

// CheckDurable returns the error that a durable subscription would meet, as far as a broker tells that without creating it.
//
// The protocol has no such question. But a broker checks permissions, the name, its limit on consumers and whether clients may
// create subscriptions before it looks at the options, and creates a subscription only after that. So the request has options
// that no broker accepts.
func (c *Client) CheckDurable(ctx context.Context, topic, name string) error {
	consumer, err := c.Subscribe(ctx, Subscription{Topic: topic, Name: name, IsDurable: true, IsAtEnd: true, isImpossible: true})
	if err == nil {
		consumer.Close()
	}
	if errors.Is(err, errSharedCompacted) {
		return nil
	}
	return err
}

func (s Subscription) command(consumer int64) Fields {
	const (
		subType, durable, start, readCompacted, isEarliest, mayCreate = 3, 8, 9, 11, 13, 15
		exclusive, shared, failover                                   = 0, 1, 2
	)
	body := Fields(nil).WithText(1, s.Topic).WithText(2, s.Name).WithInt(4, consumer).
		WithBool(durable, s.IsDurable).WithBool(isEarliest, s.IsDurable && !s.IsAtEnd).WithBool(mayCreate, false)
	switch {
	case s.isImpossible:
		return body.WithInt(subType, shared).WithBool(readCompacted, true)
	case s.IsDurable:
		return body.WithInt(subType, failover) // an exclusive one would refuse a second job
	case s.IsAtEnd:
		return body.WithInt(subType, exclusive)
	}
	from := Fields(nil).WithInt(1, s.From.Ledger).WithInt(2, s.From.Entry)
	if !s.From.IsNone() {
		from = from.WithInt(4, 0) // a batch index makes the start inclusive
	}
	return body.WithInt(subType, exclusive).WithBytes(start, from).WithBool(readCompacted, s.IsCompacted)
}

func (c *Consumer) request(ctx context.Context, command Command, body Fields) (Fields, error) {
	if c.ctx.Err() != nil {
		return nil, context.Cause(c.ctx)
	}
	return c.conn.request(ctx, c.ctx, command, body)
}

// Last returns the last entry that the consumer can read, or None, and the entry through which the subscription is
// acknowledged. That one's entry is -1 at the beginning of a ledger.
func (c *Consumer) Last(ctx context.Context) (last, acknowledged segments.Position, _ error) {
	answer, err := c.request(ctx, LastMessageID, Fields(nil).WithInt(1, c.id))
	if err != nil {
		return last, acknowledged, fmt.Errorf("get the last message id of %s: %w", c.Topic, err)
	}
	if last = answer.Position(1); last.Entry < 0 {
		last = segments.None
	}
	return last, answer.Position(3), nil
}

// Backlog returns how many entries the subscription has not acknowledged, including markers.
func (c *Consumer) Backlog(ctx context.Context) (int64, error) {
	answer, err := c.request(ctx, Stats, Fields(nil).WithInt(4, c.id))
	if err != nil {
		return 0, fmt.Errorf("get the backlog of %s: %w", c.Topic, err)
	}
	return max(0, answer.Int(15)), nil
}

// Acknowledge acknowledges all entries through a position, and waits for the broker's answer.
func (c *Consumer) Acknowledge(ctx context.Context, through segments.Position) error {
	const cumulative = 1
	if _, err := c.request(ctx, Ack, Fields(nil).WithInt(1, c.id).WithInt(2, cumulative).WithPosition(3, through)); err != nil {
		return fmt.Errorf("acknowledge %s of %s: %w", through, c.Topic, err)
	}
	return nil
}

// Unsubscribe removes the subscription. The error is ErrBusy if it has other consumers.
func (c *Consumer) Unsubscribe(ctx context.Context) error {
	_, err := c.conn.request(ctx, c.conn.ctx, Unsubscribe, Fields(nil).WithInt(1, c.id))
	if err != nil {
		return fmt.Errorf("remove the subscription %s of %s: %w", c.Name, c.Topic, err)
	}
	return nil
}

// Close detaches the consumer without waiting for the broker.
func (c *Consumer) Close() {
	c.interrupt(fmt.Errorf("%w: the consumer is closed", ErrInterrupted))
	c.conn.mu.Lock()
	delete(c.conn.consumers, c.id)
	c.conn.lastID++
	request := c.conn.lastID
	c.conn.mu.Unlock()
	if c.conn.ctx.Err() == nil {
		_ = c.conn.send(CloseConsumer, Fields(nil).WithInt(1, c.id).WithInt(2, request)) // a lost connection closes it, too
	}
}

// Permits count messages, so they bound the memory only while messages keep their size. If the queue grows to this many
// times its size all the same, the consumer is interrupted, and the next one begins with small steps again.
const overflow = 4

func (c *Consumer) push(e Entry) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes > overflow*c.QueueBytes {
		c.interrupt(fmt.Errorf("%w: it sends more than the queue holds", ErrInterrupted))
	}
	if c.ctx.Err() != nil {
		return
	}
	c.queue = append(c.queue, e)
	c.bytes += e.bytes()
	select {
	case c.arrived <- struct{}{}:
	default:
	}
}

func (e Entry) bytes() int64 { return int64(len(e.Data)) + 100 }

func (c *Consumer) pop() (e Entry, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.queue) == 0 {
		return e, false
	}
	e, c.queue[0] = c.queue[0], Entry{}
	c.queue = c.queue[1:]
	c.bytes -= e.bytes()
	return e, true
}

// ErrSilence says that no entry has arrived in time. The consumer can go on.
var ErrSilence = errors.New("no entry has arrived")

// Receive returns the next entry, which the caller owns, or ErrSilence after a wait. Call Took for each entry.
func (c *Consumer) Receive(ctx context.Context, wait time.Duration) (Entry, error) {
	if c.granted <= c.window/2 && c.ctx.Err() == nil {
		_ = c.conn.send(Flow, Fields(nil).WithInt(1, c.id).WithInt(2, c.window-c.granted)) // a failure ends c.ctx
		c.granted = c.window
	}
	for {
		isOver := c.ctx.Err() != nil // before the queue, so that all its entries come first
		if e, ok := c.pop(); ok {
			return e, nil
		}
		if isOver {
			return Entry{}, context.Cause(c.ctx)
		}
		select {
		case <-c.arrived:
		case <-c.ctx.Done():
		case <-ctx.Done():
			return Entry{}, context.Cause(ctx)
		case <-time.After(wait):
			return Entry{}, ErrSilence
		}
	}
}

// Took tells the flow control how many messages an entry had. The window grows until it stands for QueueBytes.
func (c *Consumer) Took(e Entry, messages int) {
	const maxWindow, growth = 1 << 18, 16
	c.granted -= int64(messages)
	c.largest = max(c.largest-c.largest/64, e.bytes()/int64(messages), 1)
	c.window = max(1, min(c.window+growth*int64(messages), c.QueueBytes/c.largest, maxWindow))
}
