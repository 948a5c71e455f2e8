package kafka

import (
	"cmp"
	"context"
	"io"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// merger is the ingest.Partitions of one pass over a topic of Kafka. It always takes the earliest of the first records
// of the partitions. So wherever it stops, the next pass goes on in the same order.
//
// A key's record in its old partition must not be left for a later pass while the one in its new partition is
// taken. That could happen in two ways:
//
//   - The ends of the partitions are not of one instant. So they are listed twice. The pass takes all records below
//     the first ends, and those below the second ones that are earlier than one of these.
//   - An open transaction hides the rest of its partition. So the pass stops when it is that transaction's turn.
type merger struct {
	*Client
	MergeSettings
	ingest  ingest.Settings
	now     time.Time
	settled map[int32]End // ends that Kafka had settleFor ago, or nil

	ends       map[int32]End
	source     manifest.Merged
	log        ingest.Log       // when the partitions were read, and how long they keep deletes
	doubts     []manifest.Doubt // that no commit has taken yet
	latest     segments.Millis  // time that a record can have
	share      int64            // bytes of decoded records that a cursor may hold
	replyBytes int64            // bytes of batches that a cursor may hold in memory
	spill      spillFile

	decoder decoder
	twins   chan *decoder // that are idle; nil before the first is needed

	undraftedLoads  int   // how many of the next loads no twin makes
	confirmedDrafts int64 // that were not decoded again

	fetchCtx context.Context // ends with the pass
	fetches  sync.WaitGroup

	cursors    []*cursor // by partition
	waiting    []*cursor // those with records, in order
	behind     int       // how many have not reached their goals
	isAtRecord bool      // the last step has ended at the first record of waiting
	runs       runs
	taken      *format.Record // by the last Next; it is still the first of runs, or else of waiting
	stopped    *queued        // at which the pass has stopped, if it is not its turn yet

	// The memory of single records; see queued.go.
	restored format.Record
	message  [1]segments.Message
	maker    messageMaker
}

const (
	defaultBufferBytes = 64 << 20

	// firstFetches is how many partitions are asked at once while the size of their batches is unknown.
	firstFetches = 4

	// firstFetchBytes is how much each of them is asked for.
	firstFetchBytes = 64 << 10

	// maxAhead is by how much the clock of a producer may be fast.
	maxAhead = time.Hour
)

func (m *merger) Open(ctx context.Context, known manifest.Merged, pieces *format.Fetched, reader *format.Reader) error {
	m.source, m.decoder = known, decoder{pieces: pieces, reader: reader}
	if known.Topic != "" && known.Topic != m.Address.Topic {
		return &format.Error{Place: "topic " + m.Address.Topic, Err: option.Errorf("source %q is the topic %s of Kafka; to add this one too, use a new {source NAME}", known.Name, known.Topic)}
	}
	goals, err := m.Ends(ctx, m.now)
	if err != nil {
		return err
	}
	if m.ends, err = m.listEnds(ctx, m.now); err != nil {
		return err
	}
	had, readAt := partitionsOf(known, len(goals), m.now)
	starts, err := m.check(ctx, known.ID, had, m.ends, m.ingest.Format.AllowIncomplete)
	if err != nil {
		return err
	}
	m.source.Topic, m.source.ID = m.Address.Topic, cmp.Or(m.id(), known.ID)
	m.log = m.describe(ctx).log(m.now)
	m.latest = max(segments.MillisOf(time.Now().Add(maxAhead)), segments.MillisOf(m.now.Add(maxAhead)))
	var active int64
	for p := range int32(len(goals)) {
		c := &cursor{partition: m.partition(p), known: cmp.Or(had[p], manifest.Partition{ReadAt: readAt}), end: m.ends[p]}
		c.name = strconv.AppendInt(nil, int64(p), 10)
		c.goal, c.read = min(goals[p].Stable, c.end.Stable), max(c.known.Next, starts[p].Offset)
		c.queueEnd = c.read
		if m.cursors = append(m.cursors, c); c.read < c.end.Stable {
			active++
		}
	}
	buffer := cmp.Or(m.BufferBytes, min(m.ingest.MaxMemory/8, defaultBufferBytes), defaultBufferBytes)
	m.share = max(1, min(fetchBytes, buffer/max(active, 1)*2/3))
	m.share = max(1, m.share/3) // beside a cursor's queue there are its next load, and earlier queues that runs refer to
	m.runs.mostRetired = m.share * active
	m.replyBytes = max(1, min(fetchBytes, buffer/max(active, 1)/3))
	for _, c := range m.cursors {
		c.maxBytes = int32(min(m.replyBytes, firstFetchBytes))
		c.pieceBytes = m.share / 4
	}
	for i, c := range m.cursors {
		for _, soon := range m.cursors[i:min(i+firstFetches, len(m.cursors))] {
			m.prefetch(soon)
		}
		if err := m.enter(ctx, c); err != nil {
			return err
		}
	}
	m.doubtStarts(starts, len(had) == 0)
	return nil
}

// partitionsOf returns how far a source has read each of so many partitions, and the earliest of their ReadAt.
// Before the first import it has none.
func partitionsOf(known manifest.Merged, partitions int, now time.Time) (had map[int32]manifest.Partition, readAt segments.Millis) {
	had, readAt = make(map[int32]manifest.Partition), segments.MillisOf(now)
	for i, p := range known.Partitions {
		had[int32(i)], readAt = p, min(readAt, p.ReadAt)
	}
	for p := len(had); len(had) > 0 && p < partitions; p++ {
		had[int32(p)] = manifest.Partition{ReadAt: readAt} // a new partition must have all of its records
	}
	return had, readAt
}

// enter gives a cursor its place among those that wait.
func (m *merger) enter(ctx context.Context, c *cursor) error {
	if err := m.fill(ctx, c); err != nil || len(c.queue) == 0 {
		return err
	}
	if c.next() < c.goal {
		m.behind++
	}
	at, _ := slices.BinarySearchFunc(m.waiting, c, (*cursor).compare)
	m.waiting = slices.Insert(m.waiting, at, c)
	return nil
}

func (m *merger) Next(ctx context.Context) (*format.Record, error) {
	m.taken = nil
	next, isAhead := m.runs.next()
	if !isAhead {
		if err := m.takeStep(ctx); err != nil {
			return nil, err
		}
		next = placed{&m.waiting[0].queue[0], m.waiting[0]}
	}
	taken, err := m.recordOf(next)
	m.taken = taken
	return taken, err
}

// step makes the next record of the merge the first one of m.waiting, or returns io.EOF.
func (m *merger) step(ctx context.Context) error {
	if m.isAtRecord {
		m.isAtRecord = false
		if err := m.advance(ctx); err != nil {
			return err
		}
		if m.Stop != nil && m.Stop() {
			return io.EOF
		}
	}
	if m.behind == 0 {
		return io.EOF
	}
	c := m.waiting[0]
	q := &c.queue[0]
	if q.isOpen() || (q.truncates() && len(m.cursors) > 1 && q.offset >= m.settled[c.number].Log && m.now.Sub(q.time.Time()) < settleFor) {
		m.stopped = q
		return io.EOF
	}
	m.isAtRecord = true
	return nil
}

// advance passes the first record of the first cursor.
func (m *merger) advance(ctx context.Context) error {
	c := m.waiting[0]
	if c.next() < c.goal {
		m.behind--
	}
	c.queue = c.queue[1:]
	staysFirst := len(c.queue) > 0 && (len(m.waiting) == 1 || c.compare(m.waiting[1]) < 0)
	if !staysFirst {
		m.waiting = slices.Delete(m.waiting, 0, 1)
		return m.enter(ctx, c)
	}
	if c.next() < c.goal {
		m.behind++
	}
	return nil
}

func (m *merger) Source(stored manifest.Merged) (_ manifest.Merged, isNews bool) {
	s := m.source
	s.Partitions = make([]manifest.Partition, len(m.cursors))
	inRuns, oldest := m.runs.firstOffsets()
	for i, c := range m.cursors {
		p := c.known
		p.Next = c.next()
		if offset, ok := inRuns[c]; ok {
			p.Next = offset
		}
		if c.end.Epoch >= 0 {
			p.Epoch = segments.Some(c.end.Epoch)
		}
		if p.Next >= c.goal {
			p.ReadAt = segments.MillisOf(m.now)
		}
		s.Partitions[i] = p
	}
	if oldest == nil && len(m.waiting) > 0 {
		oldest = &m.waiting[0].queue[0]
	}
	s.Lag = m.lagOf(s)
	if oldest != nil && oldest.time > 0 {
		s.Lag.Oldest = segments.Some(oldest.time)
	}
	isSame := slices.EqualFunc(s.Partitions, stored.Partitions, func(now, was manifest.Partition) bool {
		return now.Next == was.Next && now.Epoch == was.Epoch && (now.ReadAt == was.ReadAt || !m.log.IsDue(was.ReadAt.Time()))
	})
	return s, !isSame || stored.Lag.At.IsZero() || s.Lag.Records != stored.Lag.Records || !stored.Lag.Failing.IsZero()
}

// lagOf is how many offsets a source lacks.
func (m *merger) lagOf(s manifest.Merged) manifest.Lag {
	return manifest.Lag{At: m.now.UTC(), Records: OffsetsBeyond(s, m.ends)}
}

// OffsetsBeyond counts the offsets below some Ends that a source lacks. Markers of transactions and records that
// Kafka has deleted count too, as in the lag of a consumer group.
func OffsetsBeyond(s manifest.Merged, ends map[int32]End) (n int64) {
	for p, end := range ends {
		if n += end.Log; int(p) < len(s.Partitions) {
			n -= min(end.Log, s.Partitions[p].Next)
		}
	}
	return n
}
