package appender

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A record that cannot be added stops the run, since the records after it may replace it. A caller can
// keep such records elsewhere (Options.Reject). Then the cursor counts them like those that were added.
// They are kept before the commit that counts them: a run that is killed in between rejects them again,
// and none is lost.

// The properties of a reject come after those of its message.
const (
	rejectTopic  = "reject.topic" // that did not get it
	RejectPlace  = "reject.place" // in the input, as in "line 3"
	rejectReason = "reject.reason"
	rejectTxn    = "reject.txn" // its transaction, which may have been aborted
)

const (
	DefaultMaxRejects = 1000
	heldRejectBytes   = 4 << 20 // that are kept at once, so that they take little memory
)

// Rejects collects the bad records of one input.
type Rejects struct {
	topic string
	now   time.Time
	keep  func(context.Context, []segments.Message) error
	limit int64

	held      []segments.Message // not kept so far
	heldBytes int64
	kept      int64
}

// NewRejects returns a collector for a topic. keep and limit are as Options.Reject and Options.MaxRejects.
// Rejects without a publish time get now.
func NewRejects(topic string, now time.Time, keep func(context.Context, []segments.Message) error, limit int64) *Rejects {
	return &Rejects{topic: topic, now: now, keep: keep, limit: cmp.Or(limit, DefaultMaxRejects)}
}

// Add takes a record with its error. It returns that error if it is no record.ErrBadRecord, if rejects are not
// kept, or if there are too many.
func (r *Rejects) Add(ctx context.Context, rec *Record, err error) error {
	bad, ok := errors.AsType[*record.Error](err)
	if r.keep == nil || !ok || !errors.Is(err, record.ErrBadRecord) {
		return err
	}
	if r.kept+int64(len(r.held)) >= r.limit {
		return &record.Error{Place: bad.Place, Err: option.Errorf("%w; %d were rejected before it, and {rejects-max} allows no more", bad.Err, r.limit)}
	}
	for _, m := range rejected(rec, bad, r.topic) {
		if m.PublishTime == record.Untimed {
			m.PublishTime = segments.MillisOf(r.now)
		}
		r.held = append(r.held, m)
		r.heldBytes += m.Bytes()
	}
	lacksValue := errors.As(bad.Err, new(limits.NeedsMemory))
	if r.heldBytes <= heldRejectBytes && !lacksValue {
		return nil
	}
	err = r.Flush(ctx)
	if refusal, ok := errors.AsType[valueRequired](err); ok {
		return &record.Error{Place: bad.Place, Err: fmt.Errorf("%w; %w", bad.Err, refusal.error)}
	}
	return err
}

// Flush makes the rejects durable that have come since the last call.
func (r *Rejects) Flush(ctx context.Context) error {
	if len(r.held) == 0 {
		return nil
	}
	if err := r.keep(ctx, r.held); err != nil {
		return fmt.Errorf("keep %d rejects: %w", len(r.held), err)
	}
	r.kept += int64(len(r.held))
	r.held, r.heldBytes = nil, 0
	return nil
}

// Kept returns how many messages are durable.
func (r *Rejects) Kept() int64 { return r.kept }

// rejected returns what is kept of a record: one message with its text as the value, or if it is no text
// its messages, as far as they could be read. Producers, sequences and transactions would have a meaning
// where they are kept, so they have none.
func rejected(rec *Record, bad *record.Error, topic string) (list []segments.Message) {
	if errors.As(bad.Err, new(limits.NeedsMemory)) {
		rec = withoutLargeValues(rec)
	} else if rec.Redact != nil {
		rec = rec.Redact(rec)
	}
	messages := rec.Messages
	if rec.Text != nil || len(messages) == 0 {
		messages = []segments.Message{{PublishTime: record.Untimed, Value: rec.Text}}
	}
	for _, from := range messages {
		m := segments.Message{
			Position: segments.None, BatchSize: 1, Key: from.Key, OrderingKey: from.OrderingKey, Value: from.Value,
			PublishTime: from.PublishTime, EventTime: from.EventTime, EventNanos: from.EventNanos, Properties: from.Properties,
		}.Clone()
		add := func(name, value string) {
			m.Properties = append(m.Properties, segments.Property{Key: name, Value: []byte(value)})
		}
		add(rejectTopic, topic)
		add(RejectPlace, bad.Place)
		add(rejectReason, bad.Err.Error())
		if from.Txn.Valid {
			add(rejectTxn, from.Txn.V.String())
		}
		list = append(list, m)
	}
	return list
}
