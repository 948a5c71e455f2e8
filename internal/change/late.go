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
// So each incomplete row is also compared with the newest message that its key had when the row arrived.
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
	return f.hasID() || (!f.hasColumnTime && f.time != fold.Untimed)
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

// correct makes the newest message the source of a row, if the chosen one may be older. Without ids, a resent stream cannot be told
// from late events, so the newest message is always taken.
func (n newest) correct(f *fill) {
	if n.message == nil || n.message == f.source {
		return
	}
	if f.hasID() {
		hasIDs := n.hasID() && f.source != nil && f.source.hasID()
		isBetween := hasIDs && n.isAfter(f.source) && f.isAfter(n.message)
		switch {
		case isBetween && n.deletes:
			f.trust = guessed
		case isBetween:
			f.choice = choice{source: n.message, trust: certain}
		}
		return
	}
	switch {
	case n.deletes:
		f.choice = choice{}
	case n.isLaterThan(f.message):
		f.choice = choice{source: n.message, trust: overlapping}
	default:
		f.choice = choice{source: n.message, trust: certain}
	}
}
