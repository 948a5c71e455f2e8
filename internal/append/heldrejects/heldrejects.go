// Package heldrejects keeps the rejects of a backfill's tasks until its commit. A task may be repeated, or its split may not count, and it
// cannot know the numbers of its lines. So it saves its rejects with the checkpoints of the plan, where an erasure finds them, too.
package heldrejects

import (
	"context"
	"iter"
	"path"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

const (
	namePrefix = "rejects-"
	listBytes  = 4 << 20
)

// list is one checkpoint.
type list struct {
	Rejects []reject `json:"rejects"`
}

// reject has the fields of a message that a reject can have.
type reject struct {
	Key         []byte                         `json:"key"`
	OrderingKey []byte                         `json:"ordering_key"`
	Value       []byte                         `json:"value"`
	PublishTime segments.Millis                `json:"publish_time"`
	EventTime   segments.Null[segments.Millis] `json:"event_time"`
	EventNanos  int32                          `json:"event_nanos"`
	Properties  [][2][]byte                    `json:"properties"`
}

// Writer saves the rejects of one attempt at a split. Set Topic and Plan, and call Flush after the last Add.
type Writer struct {
	Topic *manifest.Topic
	Plan  manifest.JobID
	Names []string // of the checkpoints so far

	FirstPlace string // of the first reject, with the name of its file

	next  list
	bytes int64
}

// Add takes some messages over.
func (w *Writer) Add(ctx context.Context, messages []segments.Message) error {
	for _, m := range messages {
		r := reject{m.Key, m.OrderingKey, m.Value, m.PublishTime, m.EventTime, m.EventNanos, nil}
		for _, p := range m.Properties {
			r.Properties = append(r.Properties, [2][]byte{[]byte(p.Key), p.Value})
			if p.Key == appender.RejectPlace && w.FirstPlace == "" {
				w.FirstPlace = string(p.Value)
			}
		}
		w.next.Rejects = append(w.next.Rejects, r)
		w.bytes += m.Bytes()
	}
	if w.bytes < listBytes {
		return nil
	}
	return w.Flush(ctx)
}

// Flush saves what was added since the last call.
func (w *Writer) Flush(ctx context.Context) error {
	if len(w.next.Rejects) == 0 {
		return nil
	}
	name := namePrefix + string(w.Topic.NewCommitID())
	w.Names = append(w.Names, name)
	_, err := w.Topic.SaveCheckpoint(ctx, w.Plan, name, w.next)
	w.next, w.bytes = list{}, 0
	return err
}

// Load returns the rejects in a checkpoint, or nil if that is gone. It adds shift to the numbers of their lines or rows.
func Load(ctx context.Context, t *manifest.Topic, plan manifest.JobID, name string, shift int64) (messages []segments.Message, _ error) {
	var saved list
	if _, err := t.LoadCheckpoint(ctx, plan, name, &saved); err != nil {
		return nil, err
	}
	for _, r := range saved.Rejects {
		m := segments.Message{
			Position: segments.None, BatchSize: 1, Key: r.Key, OrderingKey: r.OrderingKey, Value: r.Value,
			PublishTime: r.PublishTime, EventTime: r.EventTime, EventNanos: r.EventNanos,
		}
		for _, pair := range r.Properties {
			p := segments.Property{Key: string(pair[0]), Value: pair[1]}
			if p.Key == appender.RejectPlace {
				p.Value = []byte(record.PlaceAfter(string(p.Value), shift))
			}
			m.Properties = append(m.Properties, p)
		}
		messages = append(messages, m)
	}
	return messages, nil
}

// Held is the rejects in one checkpoint.
type Held struct {
	Plan     manifest.JobID
	Messages []segments.Message
}

// All yields the rejects that any plan of a topic still has.
func All(ctx context.Context, t *manifest.Topic) iter.Seq2[Held, error] {
	return func(yield func(Held, error) bool) {
		folder := string(t.ID()) + "/"
		for entry, err := range t.Objects().List(ctx, folder+"j/", "") {
			var held Held
			held.Plan, _ = manifest.JobOf(strings.TrimPrefix(entry.Key, folder))
			if name := path.Base(entry.Key); err == nil && strings.HasPrefix(name, namePrefix) {
				held.Messages, err = Load(ctx, t, held.Plan, name, 0)
			}
			if (err != nil || held.Messages != nil) && !yield(held, err) {
				return
			}
		}
	}
}
