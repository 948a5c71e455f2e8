package change

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// lateEvents handles the events that arrive after later ones of their key, which order=event_time allows. rowBefore takes such an
// event for the beginning of a resent stream. It is none if the next change skips the newer messages:
//
//	2 1 3        the changes of one key, as they arrive; 3 must inherit from 2
//
// So a change inherits from the newest message of its key, by ids or else by times. Times alone can be wrong, however: a column can go
// back, and a snapshot row has only the time of its snapshot. Unless ids decide, the choice of rowBefore stays as a rival, and the row
// is marked if that would give it other values.
type lateEvents struct{ rows []lateRow }

type lateRow struct {
	*message
	key       *key
	isAborted bool
	takesTime bool // it is a delete that gets the event time of its row; the null after a delete event gets none
}

// newest is the message of a key that no other one is known to follow in the database.
type newest struct {
	*message
	since segments.Instant // its event time, or the one that it takes
}

// correct changes the sources that have come late.
func (l *lateEvents) correct(ctx context.Context, e *earlier) error {
	var keys []*key
	for _, row := range l.rows {
		if hasKnownPlace(row.fill) {
			keys = append(keys, row.fill.from)
		}
	}
	if err := e.lookUp(ctx, keys); err != nil {
		return err
	}
	byKey := make(map[*key]newest)
	for _, k := range keys {
		if k.winner != nil {
			byKey[k] = newest{k.winner, k.winner.time}
		}
	}
	deletedBy := make(map[*message]newest) // the row that each delete has found; a null has that of its delete event
	for _, row := range l.rows {
		if f := row.fill; hasKnownPlace(f) && !f.IsInsert {
			byKey[f.from].correct(f)
		}
		if row.isAborted {
			continue
		}
		held := byKey[row.key]
		byKey[row.key] = held.add(row)
		if row.deletes && held.message != nil && held.deletes {
			held = deletedBy[held.message]
		}
		if row.deletes {
			deletedBy[row.message] = held
		}
	}
	for _, row := range l.rows {
		f := row.fill
		if !hasKnownPlace(f) || !f.IsInsert || f.trust != certain {
			continue
		}
		if moved := deletedBy[f.last]; moved.message != nil && !moved.isLaterThan(f.message) {
			moved.correct(f)
		}
	}
	return nil
}

// hasKnownPlace reports whether a row is incomplete, and has an id or a time that tells its place among the changes of a known key.
func hasKnownPlace(f *fill) bool {
	return f != nil && f.from != nil && (f.hasID() || f.time != fold.Untimed)
}

// add returns the newest message after another one has arrived.
func (n newest) add(row lateRow) newest {
	m := row.message
	switch {
	case n.message == nil:
	case row.takesTime:
		return newest{m, n.since}
	case n.isLaterThan(m):
		return n
	}
	return newest{m, m.time}
}

func (n newest) isLaterThan(m *message) bool {
	if n.hasID() && m.hasID() {
		return n.isAfter(m)
	}
	return m.time.Before(n.since)
}

// correct makes the newest message the source of a row, if the chosen one may be older.
func (n newest) correct(f *fill) {
	if n.message == nil || n.message == f.source {
		return
	}
	if !f.hasID() && !f.hasColumnTime {
		n.replaceSource(f)
		return
	}
	isSameChange := func(m *message) bool { return m != nil && f.hasID() && m.id == f.id }
	isResent := n.isLaterThan(f.message) || isSameChange(n.message) || isSameChange(f.source)
	isLate := f.source == nil || n.isLaterThan(f.source)
	isProven := n.hasID() && f.source != nil && f.source.hasID()
	// Only the time of a column can make a later change lose to one with an id. So earlier.readLast does not even look for other messages
	// that have lost, such as a late delete or a row of an older snapshot.
	followsLoser := n.hasID() && !f.hasColumnTime
	switch {
	case isResent, !isLate:
	case n.deletes && isProven:
		f.choice = choice{} // the insert between the two is missing, and the source is of the deleted row
	case n.deletes:
	case isProven, followsLoser:
		f.choice = choice{source: n.message, trust: certain}
	case f.source == nil: // the delete that has lost may be a soft one, behind which the column has changed
		f.source, f.trust, f.isDisputed = n.message, certain, true
	default:
		f.source, f.rival = n.message, f.source
	}
}

// replaceSource is for a log without ids. A resent stream cannot be told from late events there, so the newest message always counts.
func (n newest) replaceSource(f *fill) {
	switch {
	case n.deletes:
		f.choice = choice{}
	case n.isLaterThan(f.message):
		f.choice = choice{source: n.message, trust: overlapping}
	default:
		f.choice = choice{source: n.message, trust: certain}
	}
}
