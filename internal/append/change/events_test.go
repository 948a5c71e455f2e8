package change_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The tests send Debezium events of a table with the key id and the large column doc. They use package ingest, which runs the
// stage as every source does, and compare what it has stored in a short form:
//
//	1=A          the row with id 1 has the doc A, and is exact
//	1 inexact    the row is marked
//	1 deleted

func init() { tier.Economize() }

// unsent is what Debezium sends for a column that the database has left out.
const unsent = "__debezium_unavailable_value"

// event is a change that the database has made at a step. The step gives it its time and its LSN.
type event struct {
	op    string // "" for a null
	step  int
	id    int
	doc   string
	more  string // further members of the row, each after a comma
	noLSN bool

	earlier int // how many milliseconds its time lies before that of its step
	sentAt  int // the step at which the connector has sent it, or 0 if the event does not say

	loggedEarlier int // by how much its LSN lies before that of its step

	binlogFile int // if it is not 0, the event is of MySQL, and its LSN is the offset in that file
}

func insert(step, id int, doc string) event { return event{op: "c", step: step, id: id, doc: doc} }
func update(step, id int, doc string) event { return event{op: "u", step: step, id: id, doc: doc} }
func remove(step, id int) event             { return event{op: "d", step: step, id: id} }
func truncate(step int) event               { return event{op: "t", step: step} }
func null(id int) event                     { return event{id: id} }

// snapshot is a row that a snapshot has read. It has no change id.
func snapshot(step, id int, doc string) event { return event{op: "r", step: step, id: id, doc: doc} }

func (e event) with(members string) event {
	e.more += "," + members
	return e
}

func withoutLSNs(events ...event) []event {
	for i := range events {
		events[i].noLSN = true
	}
	return events
}

func (e event) inBinlog(file int) event {
	e.binlogFile = file
	return e
}

func ofMySQL(events ...event) []event {
	for i := range events {
		events[i].binlogFile = 1
	}
	return events
}

func timeOf(step int) segments.Millis {
	return segments.MillisOf(testtopic.Start) + segments.Millis(step)
}

func (e event) hasColumnTime() bool { return strings.Contains(e.more, `"at":`) }

func (e event) time() int { return e.step - e.earlier }

func (e event) lsn() int { return 100 + 10*e.step - e.loggedEarlier }

func (e event) row() string { return fmt.Sprintf(`{"id":%d,"doc":%q%s}`, e.id, e.doc, e.more) }

func (e event) String() string {
	key, after, lsn := fmt.Sprintf(`{"id":%d}`, e.id), e.row(), fmt.Sprint(e.lsn())
	switch e.op {
	case "":
		return fmt.Sprintf(`{"key":%s,"value":null}`, key)
	case "d":
		after = "null"
	case "t":
		key, after = "null", "null"
	}
	if e.noLSN {
		lsn = "null"
	}
	source := fmt.Sprintf(`{"connector":"postgresql","table":"docs","ts_ms":%d,"lsn":%s,"snapshot":"%t"}`, timeOf(e.step-e.earlier), lsn, e.op == "r")
	if e.binlogFile != 0 {
		source = fmt.Sprintf(`{"connector":"mysql","table":"docs","ts_ms":%d,"file":"bin.%06d","pos":%s,"snapshot":"%t"}`, timeOf(e.time()), e.binlogFile, lsn, e.op == "r")
	}
	if e.sentAt != 0 {
		source += fmt.Sprintf(`,"ts_ms":%d`, timeOf(e.sentAt))
	}
	return fmt.Sprintf(`{"key":%s,"value":{"op":%q,"after":%s,"source":%s}}`, key, e.op, after, source)
}

// topic is a topic that gets change events.
type topic struct {
	*testtopic.Topic
	settings ingest.Settings
}

func newTopic(tb testtopic.TB, settings ...string) *topic {
	tb.Helper()
	to := testtopic.New(tb, settings...)
	to.Now = to.Now.Add(time.Minute) // no event is published before its change
	return &topic{to, ingest.Settings{Format: format.Settings{Name: format.Debezium}}}
}

func linesOf(events []event) *strings.Reader {
	var text strings.Builder
	for _, e := range events {
		fmt.Fprintln(&text, e)
	}
	return strings.NewReader(text.String())
}

// send imports events as one input.
func (t *topic) send(events ...event) {
	t.Helper()
	_, err := ingest.Run(context.Background(), t.Topic.Topic, linesOf(events), t.settings)
	t.Must(err)
}

func (t *topic) compact() {
	t.Helper()
	_, err := compactor.Run(context.Background(), t.Topic.Topic, compactor.Job{})
	t.Must(err)
}

// trim lets two days pass, inserts the row 2=C, and removes the expired messages from the log.
func (t *topic) trim() {
	t.Helper()
	t.Now = t.Now.Add(48 * time.Hour)
	t.send(insert(4, 2, "C"))
	t.compact()
	_, err := compactor.Trim(context.Background(), t.Topic.Topic, compactor.Job{})
	t.Must(err)
}

// inEachLayout sends events to new topics, and calls check for each. No rule may depend on whether the earlier messages of a key are
// in the same segment, in the log or compacted.
func inEachLayout(t *testing.T, settings []string, events []event, check func(*topic)) {
	t.Helper()
	last := len(events) - 1
	for _, layout := range []struct {
		name string
		send func(*topic)
	}{
		{"in one segment", func(to *topic) { to.send(events...) }},
		{"in a segment each", func(to *topic) {
			for _, e := range events {
				to.send(e)
			}
		}},
		{"compacted before the last", func(to *topic) {
			to.send(events[:last]...)
			to.compact()
			to.send(events[last])
		}},
	} {
		t.Run(layout.name, func(t *testing.T) {
			to := newTopic(t, settings...)
			if slices.ContainsFunc(events, event.hasColumnTime) {
				to.settings.Format.EventTime = "at"
			}
			layout.send(to)
			check(to)
		})
	}
}

// wantLog compares all stored messages with their short forms, which have commas between them.
func (t *topic) wantLog(want string) {
	t.Helper()
	if got := t.describe(t.Originals()); got != want {
		t.Fatalf("the log is\n  %s\nwant\n  %s", got, want)
	}
}

// rows returns the values that a table would show after a compaction, in the order of their keys.
func (t *topic) rows() (rows []segments.Message) {
	t.Helper()
	t.compact()
	reader, err := readerlib.Open(context.Background(), t.Topic.Topic, readerlib.Options{View: readerlib.Compacted})
	t.Must(err)
	for m, err := range reader.Messages(context.Background()) {
		t.Must(err)
		if m.Kind == segments.KindMessage {
			rows = append(rows, m.Clone())
		}
	}
	slices.SortFunc(rows, func(a, b segments.Message) int { return slices.Compare(a.Key, b.Key) })
	return rows
}

func (t *topic) wantRows(want string) {
	t.Helper()
	if got := t.describe(t.rows()); got != want {
		t.Fatalf("the rows are %q, want %q", got, want)
	}
}

func (t *topic) wantDoubt(kind manifest.DoubtKind, want bool) {
	t.Helper()
	if m := t.Head(); m.HasDoubt(kind) != want {
		t.Fatalf("the doubts are %v; want %s: %t", m.Doubts, kind, want)
	}
}

func (t *topic) describe(messages []segments.Message) string {
	t.Helper()
	var parts []string
	for _, m := range messages {
		var row struct {
			ID  int
			Doc string
		}
		if m.Key == nil { // the end of a transaction
			continue
		}
		t.Must(json.Unmarshal(m.Key, &row))
		switch {
		case m.Kind == segments.KindTombstone:
			parts = append(parts, fmt.Sprintf("%d deleted", row.ID))
		case m.Exactness != segments.Exact:
			parts = append(parts, fmt.Sprintf("%d inexact", row.ID))
		default:
			t.Must(json.Unmarshal(m.Value, &row))
			parts = append(parts, fmt.Sprintf("%d=%s", row.ID, row.Doc))
		}
	}
	return strings.Join(parts, ", ")
}

// logCase is some events with the log that they must leave.
type logCase struct {
	name   string
	events []event
	want   string
}

func checkLogs(t *testing.T, settings []string, cases []logCase) {
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			inEachLayout(t, settings, c.events, func(to *topic) {
				to.wantLog(c.want)
				to.wantDoubt(manifest.DoubtLostValue, strings.Contains(c.want, "inexact"))
			})
		})
	}
}
