package model

import "github.com/ledgerfold/ledgerfold/segments"

// History lists the rows of the topic's history, if all its messages were folded under the current settings.
func (t *Topic) History() (rows []*Row) {
	var log []*Row
	last := map[string]*Row{}
	for i := range t.Rows {
		r := &t.Rows[i]
		if r.Key == nil || r.Aborted || r.Erased || r.Entry().After(t.Horizon) {
			continue
		}
		log = append(log, r)
		row := t.winner(log, r.Key)
		if t.Settings.EventTimeOrder {
			row = r // a late event is a part of the past
		}
		before := last[string(r.Key)]
		wasDeleted := before != nil && before.Kind == segments.KindTombstone
		if wasDeleted && r.Kind == segments.KindTombstone {
			hasOwnTime := r.EventTime.Valid && (r.EventTime != before.EventTime || r.EventNanos != before.EventNanos)
			if !t.Settings.EventTimeOrder || !hasOwnTime {
				continue
			}
		}
		if row.Position != r.Position {
			continue
		}
		if wasDeleted && t.Settings.Fold == "partial" && before.Entry() == r.Entry() && log[len(log)-2].Position == before.Position {
			rows = rows[:len(rows)-1] // the two are one update
		}
		last[string(r.Key)] = row
		rows = append(rows, row)
	}
	return rows
}

// awaitsHistory reports whether a trim must keep a row for the history.
func (t *Topic) awaitsHistory(r *Row) bool { return t.Copied.Valid && r.Entry().After(t.Copied.V) }
