package broker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/arena"
	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The last two properties of a message of merged partitions say where it was.
const (
	PartitionProperty = "pulsar.partition"
	IDProperty        = manifest.PulsarIDProperty
)

// chunksWait is how long the first chunks of a message stay unacknowledged for the sake of its last one. Pulsar's own consumers
// wait for a minute. If the rest comes later all the same, and in a later import, that is a doubt.
const chunksWait = segments.Millis(10 * time.Minute / time.Millisecond)

// lane has the decoded records of one entry of a partition, which wait for their turn.
type lane struct {
	*partition
	number int
	goal   segments.Position // the pass ends when all lanes are beyond theirs

	entry     entry
	queue     []queued
	eventTime manifest.Instant // of the last change event

	// Of the entry, in a topic that keeps ids; see batch.go.
	needsRoom bool
	losesIDs  bool
	numbers   renumbering

	// The memory of the queue is used again for the next entry.
	slots    []queued
	messages arena.Messages
}

// queued is a record that waits for its turn.
type queued struct {
	format.Record
	err  error // why it is a bad record
	time manifest.Instant

	// In a renumbered batch, each of these keys gets a delete before the record. A TRUNCATE is nothing but them.
	deletes      []string
	isTruncation bool
}

func (l *lane) isBehind() bool { return !l.entry.At.After(l.goal) }

func (l *lane) compare(other *lane) int {
	a, b := &l.queue[0], &other.queue[0]
	return cmp.Or(a.time.Compare(b.time), cmp.Compare(a.rank(), b.rank()), cmp.Compare(l.number, other.number))
}

// rank orders the records of one time. All rows of a snapshot can have the same time, and it counts as complete only if its last row
// follows its first one.
func (q *queued) rank() int {
	if q.Event == format.SnapshotEnd {
		return 1
	}
	return 0
}

// fill decodes entries until the lane has a record. It stays empty at the end of the partition.
func (m *merger) fill(ctx context.Context, l *lane) (err error) {
	for len(l.queue) == 0 {
		l.entry, err = l.next(ctx)
		if err == io.EOF {
			m.noteUnfinished(l, math.MaxInt64)
			return nil
		}
		if err != nil {
			return err
		}
		m.bytes += int64(len(l.entry.Data))
		if err := m.decode(l); err != nil {
			return err
		}
		if len(l.queue) == 0 {
			m.passEntry(l)
		}
	}
	return nil
}

// decode queues the records of the lane's entry that the cursor has not passed.
func (m *merger) decode(l *lane) error {
	after := l.cursor.Last
	if !l.entry.At.After(wholeThrough(l.cursor)) {
		after = l.entry.At.EndOfEntry()
	}
	m.entries.Set(l.number, l.entry.At, l.entry.Data, after)
	l.entry.Data = nil
	l.messages.Reset()
	clear(l.slots)
	l.slots = l.slots[:0]
	var place []segments.Property
	if !m.keepsIDs() {
		place = []segments.Property{{Key: PartitionProperty, Value: strconv.AppendInt(nil, int64(l.number), 10)}, {Key: IDProperty}}
	}
	for {
		l.slots = slices.Grow(l.slots, 1)
		q := &l.slots[:len(l.slots)+1][len(l.slots)]
		q.err = m.decoder.Next(&q.Record)
		if q.err == io.EOF {
			break
		}
		if bad, ok := errors.AsType[*format.Error](q.err); ok && !m.keepsIDs() {
			bad.Place = fmt.Sprintf("partition %d, %s", l.number, bad.Place)
		}
		if q.err != nil && !errors.Is(q.err, format.ErrBadRecord) {
			return q.err
		}
		if q.Missing != nil {
			m.reportIncomplete(l, q)
		}
		if input.NeedsPlace(&q.Record) {
			input.NotesOf(&q.Record).Place = fmt.Sprintf("partition %d, entry %s", l.number, q.ID.V)
		}
		if place != nil {
			place[1].Value = append(place[1].Value[:0], q.ID.V.String()...)
		}
		q.Former, q.Messages = nil, l.messages.Clone(q.Messages, place...)
		q.Copy = segments.Some(format.LogPlace{Partition: int32(l.number), ID: q.ID.V})
		q.time = l.timeOf(q)
		l.slots = l.slots[:len(l.slots)+1]
	}
	l.queue = l.slots
	l.needsRoom = m.keepsIDs() && slices.ContainsFunc(l.queue, outgrowsBatch)
	l.losesIDs, l.numbers = false, renumbering{}
	return nil
}

// reportIncomplete skips a message that lacks chunks. No import can get them any more, so stopping would not help.
func (m *merger) reportIncomplete(l *lane, q *queued) {
	q.Skip = fmt.Errorf("entry %s ends a message of %d chunks, and Pulsar no longer has all of them", q.ID.V, q.Missing.Count)
	if l.cursor.IsCompacted {
		q.Skip = fmt.Errorf("%w, because its compaction keeps only the last one", q.Skip)
	}
	q.Missing = nil
	m.raise(manifest.Doubt{Kind: manifest.DoubtMissedRecords, Reason: fmt.Sprintf("%s: %v", l.name, q.Skip)})
}

// timeOf returns the time by which a record is merged. All messages of a batch have the publish time of the first one, so
// change events go by their own times. A tombstone has none, and directly follows its delete.
func (l *lane) timeOf(q *queued) manifest.Instant {
	if nanos := q.eventNanos(); nanos != 0 {
		l.eventTime = manifest.Instant{Nanos: nanos, LogPosition: q.Order[1]}
	}
	return cmp.Or(l.eventTime, manifest.Instant{Nanos: int64(l.entry.PublishTime) * int64(time.Millisecond)})
}

// eventNanos returns when the connector has made a change event, or else when the database has made the change, or 0.
func (q *queued) eventNanos() int64 {
	return cmp.Or(q.Order[0], int64(q.ChangedAt)*int64(time.Millisecond))
}

// pass moves the cursor past the first record of a lane.
func (m *merger) pass(l *lane) {
	q := &l.queue[0]
	l.queue = l.queue[1:]
	if !m.keepsIDs() && l.eventTime != (manifest.Instant{}) {
		l.cursor.EventTime = q.time
	}
	if len(l.queue) == 0 {
		m.passEntry(l)
	} else {
		l.moveTo(q.ID.V, l.entry.At)
	}
}

// passEntry moves the cursor past the whole entry of a lane, unless that was only read again.
func (m *merger) passEntry(l *lane) {
	at := l.entry.At
	if at.Before(l.cursor.Last.EntryPosition()) {
		return
	}
	l.moveTo(at, at.NextEntry())
	m.noteUnfinished(l, l.entry.PublishTime)
}

// noteUnfinished sets the first chunk that must be read again, for a lane that has all entries published until a time.
func (m *merger) noteUnfinished(l *lane, until segments.Millis) {
	until = min(until, segments.MillisOf(m.run.Now()))
	l.cursor.Unfinished = m.entries.FirstUnfinished(l.number, until-chunksWait)
}

func (l *lane) moveTo(last, next segments.Position) {
	c := &l.cursor
	if c.First.IsNone() {
		c.First = l.entry.At
	}
	c.Last, c.Next, c.Checksum = last, later(c.Next, next), l.entry.Checksum
	if c.IsCompacted {
		c.Checksum = 0 // a compaction rewrites batches
	}
}
