package change

import (
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/appender/order"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/txnfilter"
)

// streamSpan sums up the change events of a segment while it fills, to tell whether any can get a verdict. Most verdicts need an event
// that one of its witnesses puts before an earlier one. So a stream in the order of its log needs no pass over the segment. That of
// Postgres looks up the keys of its first millisecond.
type streamSpan struct {
	stream // of the segment alone
	start  manifest.StreamStart

	firstMade    segments.Null[segments.Millis] // the earliest time of any id
	hasChanges   bool                           // rather than only snapshot rows
	isDisordered bool                           // an event may contest an earlier row of the segment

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

// add takes the next row of a change stream that has a key, or a TRUNCATE.
func (s *streamSpan) add(row order.Row) {
	times, start := s.timesOf(row)
	earlier := manifest.StreamTimes{Commit: s.times.Commit, Sent: s.times.Sent, Binlog: s.times.Binlog}
	isTimedDelete := times.HasColumnDeletes && row.Time != fold.Untimed // held follows the key of any other anyway
	s.isDisordered = s.isDisordered || start.Overlaps(earlier) || isTimedDelete
	if id := row.Change; id.LSN > 0 && id.Time != 0 {
		s.addLSN(id, row.Key)
	}
	if made := row.Change.Time; made != 0 && (!s.firstMade.Valid || made < s.firstMade.V) {
		s.firstMade = segments.Some(made)
	}
	s.hasChanges = s.hasChanges || (isEvent(row) && isLogged(row.Change))
	s.times, s.start = s.times.Join(times), s.start.Join(start)
}

// addLSN takes a change of Postgres. The key is nil for a TRUNCATE.
func (s *streamSpan) addLSN(id segments.ChangeID, key []byte) {
	if id.Time > s.times.Commit {
		s.lastChanges, s.lastLSN = s.lastChanges[:0], 0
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

// mayPredateTruncate reports whether predatesTruncate can hold for a row, given the times of the last TRUNCATE.
func (s *streamSpan) mayPredateTruncate(last manifest.StreamTimes) bool {
	return (s.firstMade.Valid && s.firstMade.V <= last.Truncate) || (s.start.Sent != 0 && s.start.Sent < last.TruncateSent)
}

// mayHoldKeys reports whether findContested may have to hold the keys of the segment in memory, if it follows some events.
func (s *streamSpan) mayHoldKeys(stored manifest.StreamTimes) bool {
	return s.hasChanges || s.isDisordered || s.start.Overlaps(stored) || s.mayPredateTruncate(stored)
}

// storedTimes returns the times of the events before the segment.
func (d *draft) storedTimes(base *manifest.Manifest) manifest.StreamTimes {
	return base.StreamTimes.Join(d.truncated)
}

// findContested returns the keys of a segment that may get a verdict, in order.
func (d *draft) findContested(ctx context.Context, rows appender.Rows, aborted txnfilter.IDs, edit *manifest.Append) ([]string, error) {
	span, stored := &d.times.stream, d.storedTimes(rows.Base)
	edit.StreamTimes, edit.StreamStart = span.times.Join(d.truncated), span.start
	all := stream{times: stored.Join(span.times), runClock: span.runClock} // held never has later times, so no key is missed

	comparesWithin := span.isDisordered || span.start.Overlaps(manifest.StreamTimes{Snapshot: all.times.Snapshot})
	needsPass := comparesWithin || span.start.Overlaps(stored) || span.mayPredateTruncate(stored)
	sharesMillisecond := span.lastLSN != 0 && span.start.Commit != 0 && span.start.Commit == stored.Commit
	if !needsPass && (!sharesMillisecond || d.order.IsDeferred) { // any lookup would end a backfill
		return nil, nil
	}

	contested, before := make(map[string]bool), stream{times: stored, runClock: span.runClock}
	search := order.Contest{
		Base: rows.Base, Rows: orderedRows(ctx, rows, aborted), ComparesWithin: comparesWithin,
		Rivals: func(row order.Row) order.Rivals {
			if all.predatesTruncate(row) {
				contested[string(row.Key)] = true
			}
			rivals := all.rivalsOf(row, stored, before.times)
			before.follow(row)
			return rivals
		},
		Compare: func(row, held order.Row) {
			if all.verdictOn(row, held) != agrees {
				contested[string(row.Key)] = true
			}
		},
	}
	if !needsPass {
		search.Rows = throughCommit(search.Rows, stored.Commit)
	}
	err := search.Run(ctx, d.order, d.run.Topic())
	if isDamage(err) {
		reason := fmt.Sprintf("the changes after position %s could not be compared with rows that lie in a damaged segment", rows.Covers.After)
		edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason})
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("check the order of change events: %w", err)
	}
	return slices.Sorted(maps.Keys(contested)), nil
}

// rivalsOf returns the stored rows against which a row can get a verdict. stored sums up their events, and before also has the
// earlier rows of the segment.
func (s *stream) rivalsOf(row order.Row, stored, before manifest.StreamTimes) (rivals order.Rivals) {
	if !isEvent(row) {
		return rivals
	}
	_, own := s.timesOf(row)
	wasLoggedBefore := own.Binlog != 0 && own.Binlog < stored.Binlog
	sharesCommitTime := own.Commit == stored.Commit && (row.Change.LSN > 0 || wasLoggedBefore)
	mayBeOlder := own.Commit != 0 && (own.Commit < stored.Commit || sharesCommitTime || (wasLoggedBefore && own.Sent == 0))
	mayMeetSnapshot := own.Commit != 0 && own.Commit <= s.times.Snapshot && row.Timing == record.TimingOfRecord
	mayMeetDelete := stored.HasColumnDeletes && row.Timing == record.TimingOfColumn
	switch {
	case mayBeOlder, mayMeetSnapshot:
		rivals.Event = segments.Some(fold.JustBefore(row.Time))
	case mayMeetDelete && isLogged(row.Change):
		rivals.Event = segments.Some(row.Time)
	}

	mayUndoDelete := mayMeetDelete && (mayBeOlder || isBehind(own, before))
	switch {
	case own.Sent == 0 && mayUndoDelete:
		rivals.Publish = segments.Some(fold.Untimed)
	case own.Sent == 0:
	case own.Sent < before.Sent, own.Sent == before.Sent && (wasLoggedBefore || mayUndoDelete):
		rivals.Publish = segments.Some(segments.Instant{Millis: own.Sent - 1})
	}
	return rivals
}

// throughCommit ends some rows at the first one that was committed after a time.
func throughCommit(rows iter.Seq2[order.Row, error], time segments.Millis) iter.Seq2[order.Row, error] {
	return func(yield func(order.Row, error) bool) {
		for row, err := range rows {
			if (isLogged(row.Change) && row.Change.Time > time) || !yield(row, err) {
				return
			}
		}
	}
}

// noteTruncate takes a TRUNCATE, which may have deleted no key. It precedes all rows of its segment.
func (d *draft) noteTruncate(rec *appender.Record) {
	row := recordRowOf(rec, &rec.Messages[0])
	if d.rule.ByEvent() && isEvent(row) {
		own := manifest.StreamTimes{Truncate: row.Change.Time, TruncateSent: d.times.stream.sentAt(row), TruncatePosition: logPosition(row.Change)}
		d.truncated = d.truncated.Join(own)
	}
}

func (d *draft) CompleteEmpty(base *manifest.Manifest, edit *manifest.Append) bool {
	if d.storedTimes(base) == base.StreamTimes {
		return false
	}
	edit.StreamTimes = d.truncated
	return true
}
