package change

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// message is what the stage knows of one message of a key, in the topic or in the segment.
type message struct {
	id       segments.ChangeID
	time     segments.Instant // the event time, or fold.Untimed
	previous *message         // of the same key; nil if there is none, or if it has not been read

	deletes   bool
	takesTime bool // it is a delete of the segment that gets the event time of its row; the null after a delete event gets none
	exactness segments.Exactness

	// What a verdict needs.
	isChange   bool              // only for a row of the segment
	timing     record.Timing     // likewise
	orderID    segments.ChangeID // unlike id, it may be an ordering id
	published  segments.Millis
	latestSent segments.Millis // of the stream before a row of the segment

	readers int32 // that still need the value
	value   *value
	fill    *fill // nil unless it is a row of the segment with unsent columns
	row     int   // its number in the segment, or stored
}

// stored is the row of a message that the topic has.
const stored = -1

func messageOf(m *segments.Message, row int) message {
	return message{
		id: record.UniqueID(m), time: fold.Rank(m), deletes: m.Kind == segments.KindTombstone, exactness: m.Exactness, row: row,
		orderID: m.Change, published: m.PublishTime,
	}
}

func (m *message) hasID() bool { return m.id != segments.ChangeID{} }

// isNull reports whether m is a delete without an id, which has no place among the changes. It may have the time of any row that it has met.
func (m *message) isNull() bool { return m.deletes && !m.hasID() }

// isAfter reports whether the database is known to have made m after another change. Without ids, only event times can tell.
func (m *message) isAfter(other *message) bool {
	if m.hasID() && other.hasID() {
		return m.id.Compare(other.id) > 0
	}
	return other.time != fold.Untimed && other.time.Before(m.time)
}

// isNewerThan is isAfter for a topic with order=event_time, where a message without a time is older than all that have one.
func (m *message) isNewerThan(other *message) bool {
	if m.hasID() && other.hasID() {
		return m.isAfter(other)
	}
	return other.time.Before(m.time)
}

// trust says how sure it is that a message has the unsent columns of a change.
type trust int

const (
	guessed trust = iota // the result is marked

	// overlapping: the change is older than a row without an id, usually that of a snapshot. The changes that lead up to that row
	// follow, so the key ends with the right values. Only the log may have a wrong one.
	overlapping

	certain
)

// choice is the result of rowBefore.
type choice struct {
	source *message // nil if there is not even a guess
	trust  trust

	preceding  *message // the older message that the change, or the delete of its key update, directly follows; it may be a delete
	needsOlder bool     // the messages have ended before they decided
}

// rowBefore chooses the message from which a change takes its unsent columns. last is the last message of the key that the row had
// before the change. isMove says that the change is the insert of a key update, and so has a delete under that key.
//
// The messages of one key arrive in the order of the database, except that a connector which restarts goes back and repeats some:
//
//	1 2 3 4 | 3 4 5        the ids of one key's changes
//
// So they never skip a change. Going back from the last message, past all later changes, leads to one of these:
//
//   - A copy of the change itself, which already has the right columns.
//   - An older row with no later change behind it, which is the row before the change. For a key update, only its delete proves that:
//     the two keys may be in different partitions, so the last changes of the old key may still be under way.
//   - Anything else, such as a delete, or nothing. The change has then come out of order, or the earlier messages are gone.
//
// A delete without an id, such as the null after each delete event, says nothing about the order.
func rowBefore(change, last *message, isMove bool) choice {
	var (
		guess       *message // the last value that the key had
		isDeleted   bool     // a delete lies between the message and the end
		isConfirmed bool     // the next message is the delete of this key update
		hasLater    bool     // a later change follows the message
		hasLaterID  bool     // its id proves that
	)
	m := last
	for ; m != nil; m = m.previous {
		if guess == nil && !m.deletes && (isMove || !isDeleted) {
			guess = m
		}
		isSameChange := change.hasID() && m.id == change.id
		if isSameChange && !m.deletes {
			return choice{source: m, trust: certain}
		}
		if isSameChange {
			isConfirmed = true
		} else if m.isNull() {
			isConfirmed = isConfirmed || !hasLater // it may be that delete, from a source or a release without ids
		} else if m.isAfter(change) {
			isConfirmed, hasLater = false, true
			hasLaterID = hasLaterID || (m.hasID() && change.hasID())
		} else {
			break
		}
		isDeleted = isDeleted || m.deletes
		if hasLater && !change.hasID() {
			break // no copy could be recognized
		}
	}

	isNext := !hasLater && !isDeleted
	if isMove {
		isNext = isConfirmed
	}
	c := choice{source: guess, needsOlder: m == nil}
	if isNext {
		c.preceding = m
	}
	switch {
	case m != nil && !m.deletes && isNext:
		c.source, c.trust = m, certain
	case guess != nil && !isMove && !hasLaterID:
		c.trust = overlapping
	}
	return c
}
