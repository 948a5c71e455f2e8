package change

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// timeline puts the messages of a key that have arrived so far in the order of the database.
type timeline struct {
	winner  *message
	leader  *message   // the row with the greatest time since the last delete, or nil; it may have lost to that delete
	loser   *message   // the one with the greatest id that has lost to the winner, or nil
	changes []copies   // the messages with ids, by id
	others  []*message // the rows without ids, by time and then by arrival
}

// copies are the first and the last message with one id.
type copies struct{ first, last *message }

func (t *timeline) add(m *message) {
	if t.winner == nil || !m.time.Before(t.winner.time) {
		t.winner, t.loser = m, nil
	} else if m.hasID() && (t.loser == nil || !t.loser.isAfter(m)) {
		t.loser = m
	}
	if m.deletes {
		t.leader = nil
	} else if t.leader == nil || !m.time.Before(t.leader.time) {
		t.leader = m
	}
	switch at, isCopy := t.find(m.id); {
	case m.isNull():
	case !m.hasID():
		t.others = slices.Insert(t.others, t.othersThrough(m.time), m)
	case isCopy:
		t.changes[at].last = m
	default:
		t.changes = slices.Insert(t.changes, at, copies{m, m})
	}
}

func (t *timeline) find(id segments.ChangeID) (at int, isFound bool) {
	return slices.BinarySearchFunc(t.changes, id, func(c copies, id segments.ChangeID) int { return c.first.id.Compare(id) })
}

// othersThrough returns how many rows without ids have at most a time.
func (t *timeline) othersThrough(time segments.Instant) int {
	n, _ := slices.BinarySearchFunc(t.others, time, func(m *message, time segments.Instant) int {
		if time.Before(m.time) {
			return 1
		}
		return -1
	})
	return n
}

// changeBefore returns the message with the greatest id before another, or nil.
func (t *timeline) changeBefore(id segments.ChangeID) *message {
	if at, _ := t.find(id); at > 0 {
		return t.changes[at-1].last
	}
	return nil
}

// before returns the newest message that a change may follow, or nil. A change is preferred to a row without an id that has its time.
func (t *timeline) before(m *message) *message {
	change := t.changeBefore(m.id)
	n := t.othersThrough(m.time)
	if n > 0 && (change == nil || t.others[n-1].isNewerThan(change)) {
		return t.others[n-1]
	}
	return change
}

// firstCopy returns the first row with an id, or nil.
func (t *timeline) firstCopy(id segments.ChangeID) *message {
	if at, isFound := t.find(id); isFound && !t.changes[at].first.deletes {
		return t.changes[at].first
	}
	return nil
}
