package changes_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// This file makes the events that Debezium sends for a table of Postgres with two large columns, and delivers them as a
// connector and Kafka may.

// wideRow is a row of that table.
type wideRow struct {
	ID    int    `json:"id"`
	N     int    `json:"n"` // numbers the change that has written the row, so that a stored copy can be checked
	Doc   string `json:"doc"`
	Blob  string `json:"blob"`
	Extra int    `json:"extra,omitempty"` // only some changes have this field
}

// sentEvent is one record of Kafka.
type sentEvent struct {
	id    int // the key; 0 if it has none
	oldID int // the header that names the old key; 0 if it has none
	value string
}

// wideTable changes at random, and records the events of its changes.
type wideTable struct {
	rand      *rand.Rand
	keys      int  // there are few, so that they are often reused
	truncates bool // an event without a key reaches only one partition, so only streams with one have it

	rows    map[int]wideRow
	written map[int]wideRow // by N
	persons map[int]int     // by N, the N of the insert that has made the row
	events  []sentEvent

	millis, lsn int
}

func newWideTable(r *rand.Rand, truncates bool, keys int) *wideTable {
	d := &wideTable{rand: r, keys: keys, truncates: truncates, rows: map[int]wideRow{}, written: map[int]wideRow{}, millis: 1e12}
	d.persons = map[int]int{}
	if r.IntN(2) == 0 {
		d.insert(1)
		d.insert(2)
		d.events = nil // the connector begins later, with a snapshot
		d.snapshot()
	}
	for range 8 + r.IntN(20) {
		d.change()
	}
	return d
}

func (d *wideTable) change() {
	if d.rand.IntN(3) == 0 {
		d.millis++
	}
	id, other := 1+d.rand.IntN(d.keys), 1+d.rand.IntN(d.keys)
	_, exists := d.rows[id]
	_, isTaken := d.rows[other]
	switch choice := d.rand.IntN(40); {
	case choice == 0:
		d.snapshot()
	case choice == 1 && d.truncates:
		d.lsn += 10
		clear(d.rows)
		d.send(sentEvent{}, "t", "null", "false")
	case !exists:
		d.insert(id)
	case choice < 7:
		d.lsn += 10
		d.delete(id)
	case choice < 26 && !isTaken:
		d.update(id, other)
	default:
		d.update(id, id)
	}
}

// write stores a row under a new number.
func (d *wideTable) write(r wideRow) wideRow {
	before := r.N
	r.N = len(d.written) + 1
	d.persons[r.N] = cmp.Or(d.persons[before], r.N)
	d.rows[r.ID], d.written[r.N] = r, r
	return r
}

func (d *wideTable) insert(id int) {
	d.lsn += 10
	r := d.write(wideRow{ID: id, Doc: fmt.Sprint("doc", d.lsn), Blob: fmt.Sprint("blob", d.lsn), Extra: d.rand.IntN(2)})
	d.send(sentEvent{id: id}, "c", r.json(), "false")
}

func (d *wideTable) delete(id int) {
	delete(d.rows, id)
	d.send(sentEvent{id: id}, "d", "null", "false")
	d.events = append(d.events, sentEvent{id: id, value: "null"})
}

// update changes a row, which gets the key to. The large columns that it leaves as they are, it does not send.
func (d *wideTable) update(from, to int) {
	const unsent = "__debezium_unavailable_value"
	d.lsn += 10
	r := d.rows[from]
	r.ID, r.Extra = to, d.rand.IntN(2)
	sentDoc, sentBlob := unsent, unsent
	if d.rand.IntN(4) == 0 {
		r.Doc = fmt.Sprint("doc", d.lsn)
		sentDoc = r.Doc
	}
	if d.rand.IntN(4) == 0 {
		r.Blob = fmt.Sprint("blob", d.lsn)
		sentBlob = r.Blob
	}
	sent := d.write(r)
	sent.Doc, sent.Blob = sentDoc, sentBlob
	if from == to {
		d.send(sentEvent{id: to}, "u", sent.json(), "false")
		return
	}
	d.delete(from)
	d.send(sentEvent{id: to, oldID: from}, "c", sent.json(), "false")
}

// snapshot sends all rows, as a blocking snapshot does. No change happens in its millisecond.
func (d *wideTable) snapshot() {
	d.millis++
	ids := slices.Sorted(maps.Keys(d.rows))
	for i, id := range ids {
		step := "true"
		switch i {
		case len(ids) - 1:
			step = "last"
		case 0:
			step = "first"
		}
		d.send(sentEvent{id: id}, "r", d.rows[id].json(), step)
	}
	d.millis++
}

func (d *wideTable) send(e sentEvent, op, after, snapshot string) {
	e.value = fmt.Sprintf(`{"op":%q,"after":%s,"source":{"connector":"postgresql","lsn":%d,"ts_ms":%d,"snapshot":%q}}`, op, after, d.lsn, d.millis, snapshot)
	d.events = append(d.events, e)
}

func (r wideRow) json() string {
	extra := ""
	if r.Extra != 0 {
		extra = fmt.Sprintf(`,"extra":%d`, r.Extra)
	}
	return fmt.Sprintf(`{"id":%d,"n":%d,"doc":%q,"blob":%q%s}`, r.ID, r.N, r.Doc, r.Blob, extra)
}

// withRestarts returns what a connector sends that is killed some times. Each time it goes back to the offset that it has
// committed, which can be any one up to where it was killed.
func withRestarts(r *rand.Rand, events []sentEvent, restarts int) (sent []sentEvent) {
	committed := 0
	for range restarts {
		killed := committed + r.IntN(len(events)-committed+1)
		sent = append(sent, events[committed:killed]...)
		committed += r.IntN(killed - committed + 1)
	}
	return append(sent, events[committed:]...)
}

// interleaved spreads events over partitions by their keys, and merges these in a random order.
func interleaved(r *rand.Rand, events []sentEvent, partitions int) (merged []sentEvent) {
	queues := make([][]sentEvent, partitions)
	for _, e := range events {
		queues[e.id%partitions] = append(queues[e.id%partitions], e)
	}
	for len(merged) < len(events) {
		q := &queues[r.IntN(partitions)]
		n := min(len(*q), 1+r.IntN(3))
		merged, *q = append(merged, (*q)[:n]...), (*q)[n:]
	}
	return merged
}

// line returns the event as a message line.
func (e sentEvent) line(hasHeaders bool) string {
	key, headers := "null", ""
	if e.id != 0 {
		key = fmt.Sprintf(`{"id":%d}`, e.id)
	}
	if hasHeaders && e.oldID != 0 {
		headers = fmt.Sprintf(`"properties":[{"key":"__debezium.oldkey","value":"{\"id\":%d}"}],`, e.oldID)
	}
	return fmt.Sprintf(`{"key":%s,%s"value":%s}`+"\n", key, headers, e.value)
}

func linesOf(events []sentEvent, haveHeaders bool) (lines []string) {
	for _, e := range events {
		lines = append(lines, e.line(haveHeaders))
	}
	return lines
}
