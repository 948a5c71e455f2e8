package model

import (
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// expiry is a version that has dropped messages because of their age.
type expiry struct {
	horizon, last segments.Position
	since         segments.Millis // values that were published earlier were too old
}

// NoteExpiry records that the version which is made at now drops messages because of their age.
func (t *Topic) NoteExpiry(now time.Time) {
	if t.Time.After(now) {
		now = t.Time
	}
	t.expiries = append(slices.Clip(t.expiries), expiry{t.Horizon, t.Last(), min(t.ValuesSince, t.Settings.ValuesSince(now))})
}

// Rebuild folds all messages through the horizon again, under the current settings. What has expired stays away. In a
// change stream, a delete without an event time has that of the value before it, unless it follows a delete that has one.
func (t *Topic) Rebuild(now time.Time, isChangeStream bool) {
	byKey := map[string][]*Row{}
	for _, r := range t.List(View{}) {
		if r.Key != nil && !r.Entry().After(t.Horizon) {
			byKey[string(r.Key)] = append(byKey[string(r.Key)], r)
		}
	}
	for _, rows := range byKey {
		if t.Unfolded && slices.ContainsFunc(rows, func(r *Row) bool { return r.Live }) {
			rows = slices.DeleteFunc(rows, t.isExpiredEvent)
		}
		winner := t.refold(rows, isChangeStream)
		for _, r := range rows {
			r.Live, r.Folded = false, nil
			r.Timed = segments.Null[segments.Instant]{}
			if winner != nil && r.Position == winner.Position {
				r.Live, r.Folded, r.Compacted = true, winner.Value, now
				if t.Settings.EventTimeOrder && !r.EventTime.Valid && winner.EventTime.Valid {
					r.Timed = segments.Some(segments.Instant{Millis: winner.EventTime.V, Nanos: winner.EventNanos})
				}
			}
		}
	}
	t.Unfolded = false
}

// refold returns what the rows of one key come to, or nil if that has expired.
func (t *Topic) refold(rows []*Row, isChangeStream bool) *Row {
	shown := slices.IndexFunc(rows, func(r *Row) bool { return r.Live })
	var held *Row
	isOld := func(end int, since segments.Millis) bool {
		return !slices.ContainsFunc(rows[:end], func(r *Row) bool { return !r.Position.Before(held.Position) && r.PublishTime >= since })
	}
	for i, r := range rows {
		hasValue := held != nil && held.Kind != segments.KindTombstone
		followsDelete := i > 0 && rows[i-1].Kind == segments.KindTombstone && rows[i-1].EventTime.Valid
		if hasValue && isChangeStream && r.Kind == segments.KindTombstone && !r.EventTime.Valid && !followsDelete {
			timed := *held
			timed.Position, timed.Kind, timed.Value = r.Position, r.Kind, r.Value
			held = &timed
			continue
		}
		hasExpired := hasValue && (shown < 0 || shown >= i && !t.Unfolded) && slices.ContainsFunc(t.expiries, func(e expiry) bool {
			return !e.horizon.Before(rows[i-1].Entry()) && e.last.Before(r.Entry()) && isOld(i, e.since)
		})
		if held == nil || hasExpired {
			held = r
		} else {
			held = t.winner([]*Row{held, r}, r.Key)
		}
	}
	if shown < 0 && (held.Kind == segments.KindTombstone || isOld(len(rows), t.ValuesSince)) {
		return nil
	}
	return held
}
