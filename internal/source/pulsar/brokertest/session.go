package brokertest

import (
	"encoding/binary"
	"maps"
	"net"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/wire"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Session is the broker's side of a connection.
type Session struct {
	broker    *Broker
	socket    net.Conn
	consumers map[int64]*consumer
}

type consumer struct {
	*topic
	subscription string
	isDurable    bool
	isCompacted  bool
	sent         segments.Position // or passed over
	acknowledged segments.Position // unless it is durable
	permits      int64
}

// Send sends a command.
func (s *Session) Send(command wire.Command, body wire.Fields) {
	s.Write(wire.Frame{Command: command, Body: body}.Append(nil))
}

// Write sends any bytes. An error shows when the session reads next.
func (s *Session) Write(b []byte) { _, _ = s.socket.Write(b) }

// Refuse answers a request with an error.
func (s *Session) Refuse(request, code int64, text string) {
	s.Send(wire.Error, wire.Fields(nil).WithInt(1, request).WithInt(2, code).WithText(3, text))
}

func (s *Session) serve() {
	defer s.socket.Close()
	defer s.broker.locked(func() { delete(s.broker.sessions, s) })
	for {
		f, err := wire.ReadFrame(s.socket, 1<<20)
		if err != nil {
			return
		}
		var intercept func(*Session, wire.Frame) bool
		s.broker.locked(func() { intercept = s.broker.intercept })
		if intercept == nil || !intercept(s, f) {
			s.broker.locked(func() { s.handle(f.Command, f.Body) })
		}
	}
}

func (s *Session) handle(command wire.Command, in wire.Fields) {
	b, out := s.broker, wire.Fields(nil)
	switch command {
	case wire.Connect:
		s.Send(wire.Connected, out.WithText(1, "stand-in").WithInt(2, 21))
	case wire.Partitions:
		out = out.WithInt(2, in.Int(2)).WithInt(1, int64(b.partitions[in.Text(1)]))
		if b.partitions[in.Text(1)] == 0 && b.topics[in.Text(1)] == nil {
			out = out.WithInt(4, wire.CodeTopicNotFound)
		}
		s.Send(wire.PartitionsAnswer, out)
	case wire.Lookup:
		s.Send(wire.LookupAnswer, out.WithText(1, "pulsar://"+b.Host).WithText(2, "pulsar+ssl://"+b.Host).WithInt(3, 1).WithInt(4, in.Int(2)))
	case wire.Topics:
		for _, name := range slices.Sorted(maps.Keys(b.topics)) {
			out = out.WithText(2, name)
		}
		s.Send(wire.TopicsAnswer, out.WithInt(1, in.Int(1)))
	case wire.GetSchema:
		version := len(b.schemas) - 1
		if in.Has(3) {
			version = int(binary.BigEndian.Uint64(in.Bytes(3)))
		}
		if version < 0 || version >= len(b.schemas) || b.schemas[version] == nil {
			s.Send(wire.GetSchemaAnswer, out.WithInt(1, in.Int(1)).WithInt(2, wire.CodeTopicNotFound))
		} else {
			s.Send(wire.GetSchemaAnswer, out.WithInt(1, in.Int(1)).WithBytes(4, b.schemas[version]))
		}
	case wire.Subscribe:
		s.subscribe(in)
	case wire.Stats:
		if c := s.consumers[in.Int(4)]; c != nil {
			s.Send(wire.StatsAnswer, out.WithInt(1, in.Int(1)).WithInt(15, int64(len(after(c.entries, c.acknowledged)))))
		}
	case wire.Flow, wire.LastMessageID, wire.Ack, wire.Unsubscribe, wire.CloseConsumer:
		if c := s.consumers[in.Int(1)]; c != nil {
			s.handleFor(in.Int(1), c, command, in)
		}
	}
}

func (s *Session) subscribe(in wire.Fields) {
	t := s.broker.topics[in.Text(1)]
	if t == nil {
		s.Refuse(in.Int(5), wire.CodeTopicNotFound, "no such topic")
		return
	}
	_, exists := t.cursors[in.Text(2)]
	const shared = 1
	switch {
	case t.maxConsumers > 0 && s.broker.consumersOf(t) >= t.maxConsumers:
		s.Refuse(in.Int(5), wire.CodeConsumerBusy, "Topic reached max consumers limit")
		return
	case in.Int(8) == 1 && !exists && t.forbidsSubscriptions:
		s.Refuse(in.Int(5), wire.CodeUnknown, "Subscription does not exist")
		return
	case in.Int(3) == shared && in.Int(11) == 1:
		s.Refuse(in.Int(5), wire.CodeNotAllowed, "readCompacted only allowed on failover or exclusive subscriptions")
		return
	}
	c := &consumer{topic: t, subscription: in.Text(2), isDurable: in.Int(8) == 1, isCompacted: in.Int(11) == 1, sent: segments.None}
	beginning := segments.At(t.first, -1)
	switch start := in.Position(9); {
	case c.isDurable && in.Int(13) == 1:
		beginning.Ledger = min(beginning.Ledger, t.written.Ledger) // even if that ledger is trimmed
	case !in.Has(9) || start.After(t.written.NextEntry()):
		c.sent, beginning = t.written, t.written
	case !start.IsNone():
		c.sent = segments.At(start.Ledger, start.Entry-1)
		beginning = slices.MaxFunc([]segments.Position{beginning, c.sent}, segments.Position.Compare)
	}
	c.acknowledged = beginning
	if c.isDurable && !exists {
		t.cursors[c.subscription] = beginning
	}
	s.consumers[in.Int(4)] = c
	s.Send(wire.Success, wire.Fields(nil).WithInt(1, in.Int(5)))
}

func (b *Broker) consumersOf(t *topic) (n int) {
	for s := range b.sessions {
		for _, c := range s.consumers {
			if c.topic == t {
				n++
			}
		}
	}
	return n
}

func (s *Session) handleFor(id int64, c *consumer, command wire.Command, in wire.Fields) {
	var out wire.Fields
	switch command {
	case wire.Flow:
		c.permits += in.Int(2)
		s.dispatch(id, c)
	case wire.LastMessageID:
		last, acknowledged := segments.None, c.acknowledged
		for _, e := range c.readable() {
			if e.messages > 0 {
				last = e.at
			}
		}
		if c.isDurable {
			acknowledged = c.cursors[c.subscription]
		}
		s.Send(wire.LastMessageIDAnswer, out.WithPosition(1, last).WithInt(2, in.Int(2)).WithPosition(3, acknowledged))
	case wire.Ack:
		c.acknowledge(in.Position(3))
		s.Send(wire.AckAnswer, out.WithInt(1, id).WithInt(6, in.Int(8)))
	case wire.Unsubscribe, wire.CloseConsumer:
		if command == wire.Unsubscribe {
			delete(c.cursors, c.subscription)
		}
		delete(s.consumers, id)
		s.Send(wire.Success, out.WithInt(1, in.Int(2)))
	}
}

// readable returns the entries before the first open transaction.
func (c *consumer) readable() []stored {
	entries := c.entries
	if c.isCompacted {
		entries = c.view()
	}
	if i := slices.IndexFunc(entries, func(e stored) bool { return e.isOpen }); i >= 0 {
		return entries[:i]
	}
	return entries
}

// dispatch sends entries while there are permits, which count messages. It acknowledges hidden entries for a reader.
func (s *Session) dispatch(id int64, c *consumer) {
	for _, e := range after(c.readable(), c.sent) {
		if c.permits <= 0 {
			return
		}
		if e.messages == 0 && !c.acknowledged.Before(c.sent) {
			c.acknowledged = e.at
		}
		c.sent = e.at
		c.permits -= int64(e.messages)
		if e.messages > 0 {
			s.Write(wire.Frame{Command: wire.Message, Body: wire.Fields(nil).WithInt(1, id).WithPosition(2, e.at), Entry: e.data}.Append(nil))
		}
	}
}

// acknowledge moves a durable cursor forward.
func (c *consumer) acknowledge(through segments.Position) {
	if c.isDurable && through.After(c.cursors[c.subscription]) {
		c.cursors[c.subscription] = through
	}
}
