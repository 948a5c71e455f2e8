package change

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/fold"
	"github.com/ledgerfold/ledgerfold/segments"
)

// lateEvents handles the events that arrive after later ones of their key, which order=event_time allows. rowBefore takes such an
// event for the beginning of a resent stream. It is none if the next change skips the newer messages:
//
//	2 1 3        the changes of one key, as they arrive; 3 must inherit from 2
//
// So each incomplete row is also compared with the newest message that its key had when the row arrived. Where times alone say that
// the two differ, they may be wrong: a column can go back, and a snapshot row has only the time of its snapshot. The row then has a
// source and a rival, and is marked unless they give it the same values.
type lateEvents struct{ rows []lateRow }

type lateRow struct {
	*message
	key       *key
	isAborted bool
}

// newest is the message of a key that no other one is known to follow in the database.
type newest struct {
	*message
	since segments.Instant // its event time; a delete without one has that of the row that it deletes
}

// correct changes the sources that have come late.
func (l *lateEvents) correct(ctx context.Context, e *earlier) error {
	var keys []*key
	for _, row := range l.rows {
		if mayFollowLateEvent(row.fill) {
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
	for _, row := range l.rows {
		if f := row.fill; mayFollowLateEvent(f) {
			byKey[f.from].correct(f)
		}
		if !row.isAborted {
			byKey[row.key] = byKey[row.key].add(row.message)
		}
	}
	return nil
}

// mayFollowLateEvent reports whether a row is incomplete, and has an id or a time that tells its place among the changes.
func mayFollowLateEvent(f *fill) bool {
	if f == nil || f.from == nil || f.IsInsert {
		return false
	}
	return f.hasID() || f.time != fold.Untimed
}

// add returns the newest message after another one has arrived.
func (n newest) add(m *message) newest {
	switch {
	case n.message == nil:
	case m.deletes && m.time == fold.Untimed:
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
	switch {
	case n.message == nil, n.message == f.source:
	case !f.hasID() && !f.hasColumnTime:
		n.replaceSource(f)
	case f.source == nil, f.hasID() && f.source.id == f.id:
	case f.hasID() && n.hasID() && f.source.hasID():
		n.correctByIDs(f)
	case f.hasID() && f.source.hasID() && f.hasColumnTime: // the ids of the log say more than a column
	case n.deletes, !n.isLaterThan(f.source), n.isLaterThan(f.message):
	case f.source.hasID(): // usually a change that was made during the snapshot
		f.rival = n.message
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

func (n newest) correctByIDs(f *fill) {
	isBetween := n.isAfter(f.source) && f.isAfter(n.message)
	switch {
	case isBetween && n.deletes:
		f.trust = guessed
	case isBetween:
		f.choice = choice{source: n.message, trust: certain}
	}
}
