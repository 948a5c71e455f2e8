package model_test

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/offload"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// dialect is a kind of input beside message lines.
type dialect struct {
	name   string
	format format.Settings
	has    traits
	encode func([]segments.Message) []byte // nil: it is no file
}

// traits say what the records of a source have.
type traits int

const (
	deletes traits = 1 << iota
	publishTimes
	eventTimes
	offsets // of one partition, which later imports continue
	changes // values are events of Debezium
	merged  // they are in several partitions; those of one import in the same
	mapped  // values are envelopes, from which the rules of mappedAs take key, row and deletes
)

var sources = []dialect{
	{"a program", format.Settings{}, deletes | publishTimes | eventTimes, nil},
	{"a broker", format.Settings{Name: format.KafkaLog}, deletes | publishTimes | offsets, nil},
	{"changes in a broker", format.Settings{Name: format.KafkaLog, Value: format.Debezium}, deletes | publishTimes | eventTimes | offsets | changes, nil},
	{"merged partitions", format.Settings{Name: format.KafkaLog}, deletes | publishTimes | merged, nil},
	{"changes in merged partitions", format.Settings{Name: format.KafkaLog, Value: format.Debezium}, deletes | publishTimes | eventTimes | merged | changes, nil},
	{"kcat", format.Settings{Name: format.Kcat}, deletes | publishTimes | offsets, dump("ts", "payload")},
	{"rpk", format.Settings{Name: format.Rpk}, deletes | publishTimes | offsets, dump("timestamp", "value")},
	{"changes by kcat", format.Settings{Name: format.Kcat, Value: format.Debezium}, deletes | publishTimes | eventTimes | offsets | changes, dump("ts", "payload")},
	{"changes in a file", format.Settings{Name: format.Debezium}, deletes | eventTimes | changes, lines("", func(m *segments.Message) string {
		return fmt.Sprintf(`{"key":%s,"value":%s}`, m.Key, cmp.Or(string(m.Value), "null"))
	})},
	{"rows of JSON", format.Settings{Name: format.NDJSON, Key: "id", Value: ".v"}, 0, lines("", func(m *segments.Message) string {
		return fmt.Sprintf(`{"id":%q,"v":%s}`, m.Key, m.Value)
	})},
	{"CSV", format.Settings{Name: format.CSV, Key: "id", Value: ".v"}, 0, lines("id,v\n", func(m *segments.Message) string {
		return fmt.Sprintf(`%s,"%s"`, m.Key, strings.ReplaceAll(string(m.Value), `"`, `""`))
	})},
	{"a change file", format.Settings{
		Name: format.CSV, Columns: []string{"Op", "id", "at", "v"}, Key: "id", Value: ".v", EventTime: "at", DeleteWhen: []string{"Op=D"},
	}, deletes | eventTimes, lines("", func(m *segments.Message) string {
		if m.Value == nil {
			return fmt.Sprintf("D,%s,%s,old", m.Key, m.EventTime.V)
		}
		return fmt.Sprintf(`U,%s,%s,"%s"`, m.Key, m.EventTime.V, strings.ReplaceAll(string(m.Value), `"`, `""`))
	})},
	{"Parquet", format.Settings{Name: format.Parquet, Key: "id", Value: ".v"}, 0, parquetFile},
	{"Arrow", format.Settings{Name: format.Arrow}, deletes | publishTimes | eventTimes, arrowFile},
	{"pulsar-client", format.Settings{Name: format.Pulsar, Null: "delete"}, deletes | publishTimes, lines("", func(m *segments.Message) string {
		return fmt.Sprintf("----- got message -----\npublishTime:[%d], eventTime:[0], key:[%s], properties:[], content:%s",
			m.PublishTime, m.Key, cmp.Or(string(m.Value), "null"))
	})},
	{"a ledger of Pulsar", format.Settings{Name: format.PulsarOffload}, deletes | publishTimes, offload.Ledger},
	{"envelopes in a file", mappedAs(format.NDJSON), deletes | mapped, lines("", func(m *segments.Message) string { return string(m.Value) })},
	{"envelopes in a broker", mappedAs(format.KafkaLog), deletes | publishTimes | offsets | mapped, nil},
	{"envelopes in merged partitions", mappedAs(format.KafkaLog), deletes | publishTimes | merged | mapped, nil},
	{"envelopes by kcat", mappedAs(format.Kcat), deletes | publishTimes | offsets | mapped, dump("ts", "payload")},
}

func mappedAs(name string) format.Settings {
	return format.Settings{Name: name, Key: "id", Value: "row", DeleteWhen: []string{"gone!="}, Drop: []string{"row.mail"}}
}

// mappedKeys are the settings of mappedAs in a sync file.
const mappedKeys = "key: id, value: row, delete-when: 'gone!=', drop: [row.mail]"

// envelope returns the key and the value of a record of a mapped source that means a message. The record of a log has no
// key, the plain key of its row, or one that names the column. A null value deletes where the product can trust that key.
func (w *world) envelope(d dice, s *dialect, m *segments.Message) (key, value []byte) {
	w.drops = true
	named := fmt.Appendf(nil, `{"id":%q}`, m.Key)
	if s.has&(offsets|merged) != 0 {
		key = pick(d, nil, m.Key, named)
	}
	isPlain := bytes.Equal(key, m.Key)
	if m.Value == nil && (bytes.Equal(key, named) || isPlain && w.keysAgree) && !d.oneIn(3) {
		w.reach("a null value deletes by the key of its record")
		return key, nil
	}
	w.keysAgree = w.keysAgree || isPlain
	if m.Value == nil {
		return key, fmt.Appendf(nil, `{"id":%q,"gone":%s,"row":{"mail":"m"}}`, m.Key, pick(d, `"2026-01-01"`, "0", "false"))
	}
	return key, fmt.Appendf(nil, `{"id":%q,%s"row":{"mail":"m",%s}`, m.Key, pick(d, "", `"gone":null,`), m.Value[1:])
}

// takeImport adds a few records of the source of the history.
func (w *world) takeImport(d dice) {
	s := w.nature.source
	records, want, lacks := w.drawRecords(d, s)
	w.tell("import from %s\n%s", s.name, model.Text(want))
	var log bytes.Buffer
	o := source.Options{Format: s.format}
	env := source.Env{Store: w.Store, Topics: w.Env(), Log: slog.New(slog.NewTextHandler(&log, nil))}
	if s.format.Name == format.PulsarOffload {
		o.Format.Ledgers = []int64{records[0].Position.Ledger}
	}
	switch {
	case s.encode != nil:
		env.Stdin = bytes.NewReader(s.encode(records))
		must(drivers.Ingest(ctx, w.Name(), o, env))
	case s.has&merged != 0:
		o.From, o.Format.Name, o.MergePartitions = w.produceToMerge(d, records, want).String(), "", true
		must(drivers.Ingest(ctx, w.Name(), o, env))
	case s.has&offsets != 0:
		o.From, o.Format.Name = w.produce(records, d.oneIn(8)).String(), ""
		must(drivers.Ingest(ctx, w.Name(), o, env))
	default:
		_, err := ingest.Append(ctx, w.Topic.Topic, slices.Values(records), ingest.Settings{})
		must(err)
	}
	w.appended(want)
	w.reach("import from " + s.name)
	if lacks {
		same("the doubt of a column that is lost", w.Head().HasDoubt(manifest.DoubtLostValue), true)
		w.reach("a column that is lost")
	}
}

// appended adds lines with positions to the model, in as many versions as the product has made.
func (w *world) appended(lines []model.Line) {
	for head := w.Head().Version; w.newest().number < head; {
		m, err := w.At(ctx, w.newest().number+1)
		must(err)
		lines = w.appendedIn(m, lines)
	}
	same("the number of records that were not added", len(lines), 0)
}

// appendedIn adds the lines of the next version, and returns the others.
func (w *world) appendedIn(m *manifest.Manifest, lines []model.Line) []model.Line {
	n := sort.Search(len(lines), func(i int) bool { return lines[i].ID.V.EntryPosition().After(m.Last) })
	t := w.t.Clone()
	if _, bad := t.Ingest(lines[:n], "", w.Now); bad > 0 {
		fail("the model refuses %s", model.Text(lines[bad-1:bad]))
	}
	w.commit(t)
	return lines[n:]
}

// drawRecords returns records, and the lines that say the same. lacks says that the last one is an update
// without a column, which its row does not have either.
func (w *world) drawRecords(d dice, s *dialect) (records []segments.Message, want []model.Line, lacks bool) {
	at := segments.At(w.t.Last().Ledger+1, 0)
	if s.has&offsets != 0 {
		at.Entry = w.imported.Entry + 1
	}
	t := w.t.Clone()
	add := func(m segments.Message, sent []byte) {
		if s.has&changes != 0 && sent == nil && t.KeepsAll() && t.IsDeleted(m.Key) {
			m.Position = segments.None
			if s.has&offsets != 0 {
				m.Position = at
				w.imported.Entry = at.Entry
				at = at.NextEntry()
			}
			records = append(records, m)
			w.reach("a null that repeats a delete")
			return
		}
		// A partition goes on in its ledger if that is the last one, and has not passed the first offset that gives a row.
		last := w.t.Last()
		if len(want) == 0 && s.has&offsets != 0 && !w.imported.IsNone() && last.Ledger == w.imported.Ledger && last.Entry < at.Entry {
			at.Ledger = last.Ledger
			w.continued[at.Ledger] = true
		}
		m.Position, w.imported, at = at, at, at.NextEntry()
		line := model.Line{ID: segments.Some(m.Position), Messages: []segments.Message{m}}
		if s.has&changes != 0 && sent != nil && t.Settings.EventTimeOrder {
			w.orderChange(t, s, &line.Messages[0])
		}
		if s.has&changes != 0 && t.Settings.Fold == manifest.FoldPartial && m.Value != nil {
			line = wholeRow(line, membersOf(t.Get(m.Key, true)), t.IsUndecided(m.Key))
		}
		want = append(want, line)
		t.Ingest(want[len(want)-1:], "", w.Now)
		m.Value, m.Exactness = sent, segments.Exact
		records = append(records, m)
	}
	for range 1 + d.IntN(8) {
		w.values++
		m := segments.Message{BatchSize: 1, Key: []byte(pick(d, "a", "b", "c")), PublishTime: segments.MillisOf(w.Now)}
		if s.has&deletes == 0 || !d.oneIn(3) {
			m.Value = fmt.Appendf(nil, `{"%s":%d,"c":"%s"}`, pick(d, "a", "b", "d"), w.values, strings.Repeat("x", pick(d, 1, 400)))
		}
		if s.has&publishTimes != 0 {
			m.PublishTime -= pick[segments.Millis](d, 0, 0, 1000, 3*3600_000)
		}
		if s.has&eventTimes != 0 {
			m.EventTime = segments.Some(segments.Millis(1000 * d.IntN(8)))
		}
		if s.format.Name == format.PulsarOffload {
			m.Producer, m.Sequence = segments.Some("pulsar"), segments.Some(int64(w.values))
		}
		lacks = false
		if s.has&mapped != 0 {
			if s.has&offsets != 0 && d.oneIn(6) {
				skipped := segments.Message{Position: at, PublishTime: m.PublishTime}
				if !w.keysAgree {
					skipped.Key = m.Key
				}
				records, at = append(records, skipped), at.NextEntry()
				w.reach("a null value that identifies no row")
			}
			if m.Value == nil && !t.EndsWithDelete(m.Key) {
				m.EventTime, m.EventNanos = t.TimeOfDelete(m.Key)
			}
			key, value := w.envelope(d, s, &m)
			add(m, value)
			records[len(records)-1].Key = key
			continue
		}
		if s.has&changes == 0 {
			add(m, m.Value)
			continue
		}
		m.Key = []byte(pick(d, `{"id":1}`, `{"id":2}`))
		event := func(op string, row []byte) []byte {
			return fmt.Appendf(nil, `{"op":%q,"after":%s,"source":{"ts_ms":%d}}`, op, row, m.EventTime.V)
		}
		switch {
		case m.Value == nil && d.oneIn(2):
			add(m, event("d", []byte("null")))
			m.EventTime = segments.Null[segments.Millis]{}
			add(m, nil)
		case m.Value == nil && t.Settings.EventTimeOrder && t.EndsWithDelete(m.Key):
			m.EventTime = segments.Null[segments.Millis]{}
			add(m, nil)
		case m.Value == nil:
			m.EventTime, m.EventNanos = t.TimeOfDelete(m.Key)
			add(m, nil)
			same("a row is deleted by a null", t.Get(m.Key, true) == nil, true)
		case t.Settings.Fold != manifest.FoldFirst && d.oneIn(2):
			m.Value = fmt.Appendf(nil, `{"a":%d}`, w.values)
			older := membersOf(t.Get(m.Key, true))["c"]
			if older != nil && string(older) != `"__debezium_unavailable_value"` {
				m.Value = fmt.Appendf(nil, `{"a":%d,"c":%s}`, w.values, older)
			}
			if !bytes.Contains(m.Value, []byte(`"c":`)) {
				m.Exactness = segments.Incomplete
			}
			add(m, event("u", fmt.Appendf(nil, `{"a":%d,"c":"__debezium_unavailable_value"}`, w.values)))
			row := t.Get(m.Key, true)
			lacks = row != nil && bytes.Equal(row.Value, m.Value) && !bytes.Contains(m.Value, []byte(`"c":`))
		default:
			add(m, event("u", m.Value))
		}
	}
	return records, want, lacks
}

// orderChange makes the message of a change event what a topic with order=event_time stores. The events have no position in a log.
func (w *world) orderChange(t *model.Topic, s *dialect, m *segments.Message) {
	m.Change = segments.ChangeID{Time: m.EventTime.V, LSN: record.NoPositionLSN}
	w.reach("a change with an ordering id")
	if s.has&publishTimes != 0 && t.IsOlderOfTie(m) {
		m.EventTime.V--
		w.reach("the older change of a tie")
	}
}

// membersOf returns the members of a row's value. The row may be nil, and its value need not be an object.
func membersOf(row *model.Row) (members map[string]json.RawMessage) {
	if row != nil {
		_ = json.Unmarshal(row.Value, &members)
	}
	return members
}

// wholeRow puts a delete before the message of a line, if it lacks one of the older members.
// An abort can bring back any older row, so it also has that delete if the key is undecided.
func wholeRow(line model.Line, older map[string]json.RawMessage, isUndecided bool) model.Line {
	m := line.Messages[0]
	sent := membersOf(&model.Row{Message: m})
	needsDelete := isUndecided
	for name := range older {
		needsDelete = needsDelete || sent[name] == nil
	}
	if needsDelete {
		m.BatchSize = 2
		deleted := m
		deleted.Value, deleted.Position.Batch, m.Position.Batch = nil, 0, 1
		deleted.Exactness = segments.Exact
		line.Messages, line.Batch = []segments.Message{deleted, m}, true
	}
	return line
}

func lines(header string, line func(*segments.Message) string) func([]segments.Message) []byte {
	return func(records []segments.Message) []byte {
		text := []byte(header)
		for i := range records {
			text = fmt.Appendln(text, line(&records[i]))
		}
		return text
	}
}

// dump prints records of Kafka, with the names that a tool has for their time and their value.
func dump(time, value string) func([]segments.Message) []byte {
	return lines("", func(m *segments.Message) string {
		text := func(b []byte) string {
			if b == nil {
				return "null"
			}
			return strconv.Quote(string(b))
		}
		return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,%q:%d,"key":%s,%q:%s}`, m.Position.Entry, time, m.PublishTime, text(m.Key), value, text(m.Value))
	})
}

func arrowFile(records []segments.Message) []byte {
	var b bytes.Buffer
	names := []string{segments.EventNanosColumn}
	for _, f := range segments.Schema(segments.All).Fields() {
		names = append(names, f.Name)
	}
	file, err := segments.NewArrowWriter(&b, nil, names...)
	must(err)
	for _, m := range records {
		if m.Txn = (segments.Null[segments.TxnID]{}); m.Key != nil && m.Value == nil {
			m.Kind = segments.KindTombstone
		}
		must(file.Write(&m))
	}
	must(file.Close())
	return b.Bytes()
}

func parquetFile(records []segments.Message) []byte {
	type row struct {
		ID string `parquet:"id"`
		V  string `parquet:"v"`
	}
	var rows []row
	for _, m := range records {
		rows = append(rows, row{string(m.Key), string(m.Value)})
	}
	var b bytes.Buffer
	must(parquet.Write(&b, rows))
	return b.Bytes()
}
