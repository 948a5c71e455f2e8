package change

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// streamSpan sums up the change events of a segment while it fills, to tell whether the rules of contested.go can apply. A change can lose
// a tie only if it was not committed after all changes before it, and can overlap only with a snapshot row that is dated after it. So a
// stream in the order of its commits needs no pass over the segment, and looks up only the keys of its first millisecond.
type streamSpan struct {
	times manifest.StreamTimes // the latest ones

	firstCommit segments.Null[segments.Millis] // the earliest time of an id
	firstChange segments.Null[segments.Millis] // the earliest event time that a connector has given to a change

	isDisordered bool // a change may lose a tie to an earlier row of the segment

	// The LSNs of concurrent transactions interleave, which matters only if they have a key in common. These are the first changes at
	// times.Commit, and the greatest LSN of all.
	lastChanges []keyedLSN
	lastLSN     int64
}

type keyedLSN struct {
	keyHash uint64
	lsn     int64
}

// maxLastChanges bounds the search in streamSpan.lastChanges.
const maxLastChanges = 256

func earlierOf(known segments.Null[segments.Millis], time segments.Millis) segments.Null[segments.Millis] {
	if known.Valid && known.V <= time {
		return known
	}
	return segments.Some(time)
}

// add takes the next message with a key, or a TRUNCATE.
func (s *streamSpan) add(rec *appender.Record, m *segments.Message) {
	from := provenance{rec.IsChange, rec.Event, rec.Timing}
	if from.isDatedBySnapshot(m) {
		s.times.Snapshot = max(s.times.Snapshot, m.EventTime.V)
	}
	if m.Change.Time != 0 { // a replayed change loses no tie, but can win one
		s.addID(m.Change, m.Key)
	}
	if !from.isFromLog(m) {
		return
	}
	if from.timing == format.TimingOfRecord && m.EventTime.Valid {
		s.firstChange = earlierOf(s.firstChange, m.EventTime.V)
	}
	if m.Change.Time != 0 {
		s.firstCommit = earlierOf(s.firstCommit, m.Change.Time)
	}
}

// addID takes a change with an id. The key is nil for a TRUNCATE.
func (s *streamSpan) addID(id segments.ChangeID, key []byte) {
	if id.Time > s.times.Commit {
		s.times.Commit, s.lastChanges, s.lastLSN = id.Time, s.lastChanges[:0], 0
	}
	if s.isDisordered {
		return
	}
	change := keyedLSN{xxhash.Sum64(key), id.LSN}
	isComplete := len(s.lastChanges) < maxLastChanges
	switch {
	case id.Time < s.times.Commit, key == nil:
		s.isDisordered = true
	case id.LSN < s.lastLSN:
		isLater := func(other keyedLSN) bool { return other.keyHash == change.keyHash && other.lsn > change.lsn }
		s.isDisordered = !isComplete || slices.ContainsFunc(s.lastChanges, isLater)
	}
	s.lastLSN = max(s.lastLSN, id.LSN)
	if isComplete {
		s.lastChanges = append(s.lastChanges, change)
	}
}

func (s *streamSpan) hasChanges() bool { return s.firstCommit.Valid || s.firstChange.Valid }

// isThrough reports whether a time is not after a latest one, which is 0 if there is none.
func isThrough(time segments.Null[segments.Millis], latest segments.Millis) bool {
	return time.Valid && latest != 0 && time.V <= latest
}

// findContested returns the keys of a segment that may have a tie or an overlap.
func (d *draft) findContested(ctx context.Context, rows appender.Rows, aborted txnfilter.IDs, edit *manifest.Append) ([]string, error) {
	span, stored := &d.times.stream, rows.Base.StreamTimes
	edit.StreamTimes = span.times
	if !span.hasChanges() { // MayGrow has then not bounded the number of keys
		return nil, nil
	}
	snapshotTime := max(stored.Snapshot, span.times.Snapshot) // held never has a later one, so no key is missed
	comparesWithin := span.isDisordered || isThrough(span.firstChange, snapshotTime)
	if !comparesWithin && !isThrough(span.firstCommit, stored.Commit) {
		return nil, nil
	}

	mayContestStored := func(row *appender.Row) bool {
		mayTie := row.Change.Time != 0 && row.Change.Time <= stored.Commit
		mayOverlap := row.Timing == format.TimingOfRecord && isThrough(row.EventTime, snapshotTime)
		return (mayTie || mayOverlap) && provenanceOf(row).isFromLog(&row.Message)
	}
	search := order.Contest{
		Base: rows.Base, Rows: orderedRows(ctx, rows, aborted, mayContestStored), ComparesWithin: comparesWithin,
		Contests: func(row, held order.Row) bool {
			return losesTie(row, held) || mayLoseToSnapshot(row, held, snapshotTime)
		},
	}
	if !comparesWithin {
		search.Rows = throughCommit(search.Rows, stored.Commit)
	}
	keys, err := search.Keys(ctx, d.order, d.run.Topic())
	if isDamage(err) {
		reason := fmt.Sprintf("the changes after position %s could not be compared with rows that lie in a damaged segment", rows.Covers.After)
		edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason})
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check the order of change events: %w", err)
	}
	return keys, nil
}

// throughCommit ends some rows at the first one that was committed after a time.
func throughCommit(rows iter.Seq2[order.Row, error], time segments.Millis) iter.Seq2[order.Row, error] {
	return func(yield func(order.Row, error) bool) {
		for row, err := range rows {
			if row.Change.Time > time || !yield(row, err) {
				return
			}
		}
	}
}
