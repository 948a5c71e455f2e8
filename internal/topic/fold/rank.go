package fold

import (
	"math"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Untimed is the rank of a message without an event time. It is before all others.
var Untimed = segments.Instant{Millis: math.MinInt64}

// Rank returns the event time by which a message is ordered, at its full precision.
func Rank(m *segments.Message) segments.Instant { return RankOf(m.EventTime, m.EventNanos) }

// RankAt returns the Rank of row i.
func RankAt(rows *segments.Rows, i int) segments.Instant {
	return RankOf(rows.EventTime(i), rows.EventNanos(i))
}

// RankOf returns the Rank of a message with this EventTime and EventNanos.
func RankOf(event segments.Null[segments.Millis], nanos int32) segments.Instant {
	if !event.Valid {
		return Untimed
	}
	return segments.Instant{Millis: event.V, Nanos: nanos}
}

// SetRank gives a message the event time that has a rank.
func SetRank(m *segments.Message, rank segments.Instant) {
	if rank == Untimed {
		m.EventTime, m.EventNanos = segments.Null[segments.Millis]{}, 0
		return
	}
	m.SetEventTime(rank)
}

// MaxRank returns a rank that no row of a segment exceeds. Its description has only milliseconds.
func MaxRank(info *segments.Info) segments.Instant {
	return RankOf(info.MaxEvent, segments.NanosPerMilli-1)
}

// JustBefore returns a rank that loses to another one, which must not be Untimed. It is a nanosecond earlier, or a millisecond if
// the other has no finer part.
func JustBefore(rank segments.Instant) segments.Instant {
	if rank.Nanos > 0 {
		return segments.Instant{Millis: rank.Millis, Nanos: rank.Nanos - 1}
	}
	return segments.Instant{Millis: rank.Millis - 1}
}

// Later returns the later of two ranks. A new message with it replaces messages with either.
func Later(a, b segments.Instant) segments.Instant {
	if a.Before(b) {
		return b
	}
	return a
}
