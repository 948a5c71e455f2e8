package segments

// tally sums rows up to what Info tells of them.
type tally struct {
	counts     Counts
	minPublish Millis
	maxPublish Millis
	minEvent   Null[Millis]
	maxEvent   Null[Millis]
}

// add counts one row; rows come in position order. Markers have a publish time
// like any row.
func (t *tally) add(m *Message) {
	if t.counts.Rows() == 0 {
		t.minPublish, t.maxPublish = m.PublishTime, m.PublishTime
	}
	t.minPublish = min(t.minPublish, m.PublishTime)
	t.maxPublish = max(t.maxPublish, m.PublishTime)
	t.addEvent(m.EventTime)
	switch m.Kind {
	case KindMessage:
		t.counts.Messages++
		if m.Key == nil {
			t.counts.Keyless++
		}
	case KindTombstone:
		t.counts.Tombstones++
	case KindCommit:
		t.counts.Commits++
	case KindAbort:
		t.counts.Aborts++
	}
	if m.Txn.Valid && !m.Kind.IsMarker() {
		t.counts.InTxn++
	}
	if m.Exactness != Exact {
		t.counts.Inexact++
	}
}

// addBatch counts the rows of a batch.
func (t *tally) addBatch(rows *tally) {
	if t.counts.Rows() == 0 {
		t.minPublish, t.maxPublish = rows.minPublish, rows.maxPublish
	}
	t.minPublish = min(t.minPublish, rows.minPublish)
	t.maxPublish = max(t.maxPublish, rows.maxPublish)
	t.addEvent(rows.minEvent)
	t.addEvent(rows.maxEvent)
	t.counts.Add(rows.counts)
}

func (t *tally) addEvent(at Null[Millis]) {
	if !at.Valid {
		return
	}
	if !t.minEvent.Valid {
		t.minEvent, t.maxEvent = at, at
	}
	t.minEvent.V = min(t.minEvent.V, at.V)
	t.maxEvent.V = max(t.maxEvent.V, at.V)
}

// fill puts the sums into info.
func (t *tally) fill(info *Info) {
	info.Counts = t.counts
	info.MinPublish, info.MaxPublish = t.minPublish, t.maxPublish
	info.MinEvent, info.MaxEvent = t.minEvent, t.maxEvent
}
