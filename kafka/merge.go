package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/store/conflict"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// MergeSettings bound a Merge. The zero value reads to the end.
type MergeSettings struct {
	BufferBytes int64       // of the records that wait for their turn, beside one for each partition; when 0, 64 MiB or an eighth of MaxMemory
	Stop        func() bool // is asked after each record; true commits what was read, and ends the import. May be nil
}

// settleFor is how long a TRUNCATE waits. Events that were sent before it may reach other partitions after it.
const settleFor = 2 * time.Second

// Merge adds all partitions to one topic, from the first records that it lacks to the ends that the brokers name
// now. Each committed record is added exactly once, however often an import is stopped, and however many run at once.
// Each partition keeps its order, and partitions are merged by the times of their records.
//
// Errors and settings are those of Import; it needs no Keys. The topic notes its lag, see manifest.Merged.
func (c *Client) Merge(ctx context.Context, t *manifest.Topic, s ingest.Settings, bounds MergeSettings) (sum ingest.Result, _ error) {
	var m *merger
	var settled map[int32]End
	pass := func() error {
		fetchCtx, cancel := context.WithCancel(ctx)
		m = &merger{Client: c, MergeSettings: bounds, ingest: s, now: t.Now(), settled: settled, fetchCtx: fetchCtx}
		m.runs.making = ahead.NewPool[appender.Offer]()
		s.Keys = func(ctx context.Context) iter.Seq2[[]byte, error] { return m.truncated(ctx, t) }
		result, err := ingest.Merge(ctx, t, m, s)
		cancel()
		m.runs.making.Close()
		m.fetches.Wait()
		m.spill.close()
		sum = add(sum, result)
		if errors.Is(err, ErrRemoved) && result.State != ingest.Ingested && m.isOvertaken(ctx, t) {
			return ingest.ErrSourceMoved // another import may have read the records before Kafka removed them
		}
		return err
	}
	for {
		err := conflict.Policy{On: []error{ingest.ErrSourceMoved}}.Retry(ctx, t, pass)
		switch {
		case errors.Is(err, ingest.ErrSourceMoved):
			return sum, err
		case err != nil:
			m.noteFailure(ctx, t)
			return sum, err
		case m.stopped != nil && !m.stopped.isOpen() && settled == nil:
			settled = m.ends
			select {
			case <-ctx.Done():
				return sum, context.Cause(ctx)
			case <-time.After(settleFor):
			}
		default:
			if q := m.stopped; q != nil && q.isOpen() && m.now.Sub(q.time.Time()) > time.Minute && s.Format.Warn != nil {
				s.Format.Warn(fmt.Sprintf("the open transaction at offset %d of partition %d holds back the records after %s in all partitions", q.offset, m.waiting[0].number, q.time))
			}
			return sum, nil
		}
	}
}

// IsMerged reports whether a version has all records of a source through some Ends, so that Merge would have
// nothing to add, to note or to refuse. It makes no request to the store.
func (c *Client) IsMerged(ctx context.Context, m *manifest.Manifest, source string, ends map[int32]End) bool {
	if !m.IsMerged(source) {
		return false
	}
	s, _, _ := m.MergedSource(ctx, source)
	if s.Topic != c.Address.Topic || s.ID != c.id() || len(s.Partitions) != len(ends) || s.Lag.Records > 0 || !s.Lag.Failing.IsZero() {
		return false
	}
	settings := c.describe(ctx)
	for i, p := range s.Partitions {
		end := ends[int32(i)]
		if p.Next != end.Log || p.Epoch.Valid && p.Epoch.V != end.Epoch || settings.log(end.At).IsDue(p.ReadAt.Time()) {
			return false
		}
	}
	return true
}

// add is the result of two passes.
func add(a, b ingest.Result) ingest.Result {
	if a.State == ingest.Ingested {
		if b.State != ingest.Ingested {
			b.Last, b.Version = a.Last, a.Version
		}
		b.State, b.First = a.State, a.First
	}
	b.Skipped += a.Skipped
	b.Messages, b.Rejected, b.Ahead = a.Messages+b.Messages, a.Rejected+b.Rejected, max(a.Ahead, b.Ahead)
	return b
}

// truncated yields the keys of a topic. During a TRUNCATE it leaves out those that got a later message from another
// partition: an earlier import can have read that before the TRUNCATE had reached Kafka.
func (m *merger) truncated(ctx context.Context, t *manifest.Topic) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		r, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: true})
		if err != nil {
			yield(nil, err)
			return
		}
		isOlder := make(map[string]bool)
		var later [][]byte
		for message, err := range r.Messages(ctx) {
			switch {
			case err != nil:
				yield(nil, err)
				return
			case message.Key == nil || message.Kind != segments.KindMessage:
			case m.taken == nil:
				if !yield(message.Key, nil) {
					return
				}
			default:
				isOlder[string(message.Key)] = !m.isLater(&message)
			}
		}
		for key, is := range isOlder {
			if !is {
				later = append(later, []byte(key))
			} else if !yield([]byte(key), nil) {
				return
			}
		}
		states, err := r.GetMany(ctx, later)
		if err != nil {
			yield(nil, err)
		}
		for i, state := range states {
			if p, ok := takePartition(&state.V); (!ok || p == m.waiting[0].number) && !yield(later[i], nil) {
				return
			}
		}
	}
}

// isLater reports whether a message is later than the record that was taken by one of their times, and earlier by none.
func (m *merger) isLater(message *segments.Message) bool {
	taken := &m.taken.Messages[0]
	sent, happened := cmp.Compare(message.PublishTime, taken.PublishTime), 0
	if message.EventTime.Valid && taken.EventTime.Valid {
		happened = fold.Rank(message).Compare(fold.Rank(taken))
	}
	return sent+happened > 0 && taken.PublishTime >= 0 && message.PublishTime <= m.latest
}

// isOvertaken reports whether another import has read further in a partition since this pass began.
func (m *merger) isOvertaken(ctx context.Context, t *manifest.Topic) bool {
	latest, err := t.Latest(ctx)
	if err != nil {
		return false
	}
	now, _, _ := latest.MergedSource(ctx, m.ingest.Source)
	return !slices.EqualFunc(now.Partitions, m.source.Partitions, func(a, b manifest.Partition) bool { return a.Next == b.Next })
}

// noteFailure lets the topic know that its source is stuck. If that fails, too, the next import does it.
func (m *merger) noteFailure(ctx context.Context, t *manifest.Topic) {
	latest, err := t.Latest(ctx)
	if err != nil || !latest.IsMerged(m.ingest.Source) {
		return
	}
	s, _, _ := latest.MergedSource(ctx, m.ingest.Source) // which reads nothing then
	was := s.Lag
	if m.ends != nil {
		s.Lag = m.lagOf(s)
	}
	if s.Topic != m.Address.Topic || !was.Failing.IsZero() && was.Records == s.Lag.Records {
		return
	}
	s.Turn, s.Lag.Oldest, s.Lag.Failing = s.Turn+1, was.Oldest, cmp.Or(was.Failing, m.now.UTC())
	_, _ = t.Commit(ctx, manifest.Change{
		Commit: t.NewCommitID(), Job: t.NewJobID(latest), Base: latest,
		Edit: manifest.Append{After: latest.Last, ProducerCutoff: math.MinInt64, Merged: &s},
	})
}
