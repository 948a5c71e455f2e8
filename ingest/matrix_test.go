package ingest_test

import (
	"cmp"
	"context"
	"encoding/base64"
	"encoding/binary"
	"encoding/csv"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	pq "github.com/parquet-go/parquet-go"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/broker"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	live "github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The matrix sends the same changes through each source, in each encoding, with each mapping.

// change is a record of a table with the columns id, at and mail, in an envelope with op and after.
type change struct {
	op     string
	id, at int
}

var changes = []change{{"c", 0, 100}, {"c", 2, 101}, {"u", 0, 102}, {"d", 2, 103}}

func (c change) seconds() int { return 1_700_000_000 + c.at }
func (c change) key() string  { return fmt.Sprintf(`{"id":%d}`, c.id) }

var encodings = []struct {
	name, file, schema string
	encode             func(change) string
}{
	{"JSON", "", "", func(c change) string {
		return fmt.Sprintf(`{"op":%q, "after":{"id":%d, "at":%d, "mail":"m"}}`, c.op, c.id, c.seconds())
	}},
	{"Avro", "c.avsc", `{"type":"record","name":"C","fields":[{"name":"op","type":"string"},{"name":"after","type":{"type":"record","name":"R",
		"fields":[{"name":"id","type":"int"},{"name":"at","type":"int"},{"name":"mail","type":"string"}]}}]}`, func(c change) string {
		return string(binary.AppendVarint(binary.AppendVarint([]byte("\x02"+c.op), int64(c.id)), int64(c.seconds()))) + "\x02m"
	}},
	{"Protobuf", "c.proto:C", `syntax = "proto3"; message C { string op = 1; R after = 2; } message R { int32 id = 1; int32 at = 2; string mail = 3; }`, func(c change) string {
		row := field(2, c.seconds()).with(3, "m")
		if c.id != 0 { // proto3 leaves out a zero
			row = row.with(1, c.id)
		}
		return string(field(1, c.op).with(2, row).bytes())
	}},
}

// mappings have the state that each leaves, without quotes, and with the seconds of event times.
var mappings = []struct {
	name     string
	settings format.Settings
	want     string
}{
	{"key", format.Settings{Key: "after.id"},
		"0={op:u,after:{id:0,at:102,mail:m}} 2={op:d,after:{id:2,at:103,mail:m}}"},
	{"value, event time and deletes", format.Settings{Key: "after.id", Value: "after", EventTime: "after.at", DeleteWhen: []string{"op=d"}},
		"0={id:0,at:102,mail:m}@102"},
	{"drop", format.Settings{Key: "after.id", Value: "after", DeleteWhen: []string{"op=d"}, Drop: []string{"mail", "after.at"}},
		"0={id:0}"},
	{"change events", format.Settings{Value: format.Debezium},
		"{id:0}={id:0,at:102,mail:m}"},
	{"change events with rules", format.Settings{Value: format.Debezium, EventTime: "at", DeleteWhen: []string{"id=2"}, Drop: []string{"mail"}},
		"{id:0}={id:0,at:102}@102"},
}

// matrixSource adds encoded changes to the topic of a world.
type matrixSource func(w *world, values []string, s ingest.Settings) (ingest.Result, error)

// ofFile returns a source whose input is its records, one after the other.
func ofFile(name string, record func(i int, key, value string, s format.Settings) string) matrixSource {
	return func(w *world, values []string, s ingest.Settings) (ingest.Result, error) {
		var input strings.Builder
		for i, value := range values {
			input.WriteString(record(i, changes[i].key(), value, s.Format))
		}
		return w.runAs(name, input.String(), s)
	}
}

func (w *world) runAs(name, input string, s ingest.Settings) (ingest.Result, error) {
	s.Format.Name = name
	return ingest.Run(w.t.(*testing.T).Context(), w.topic, strings.NewReader(input), s)
}

// wantsRows reports whether a file is read as rows, and not as messages.
func wantsRows(s format.Settings) bool { return s.Schemas == nil && s.Value != format.Debezium }

func base64Of(value string) string { return base64.StdEncoding.EncodeToString([]byte(value)) }

// asRows returns a source of tables. Their rows are the changes where these have no key and value of their own, or always.
func asRows(write func(w *world, values []string, s ingest.Settings, hasRows bool) (ingest.Result, error), always bool) matrixSource {
	return func(w *world, values []string, s ingest.Settings) (ingest.Result, error) {
		if always {
			s.Format.Key = "id" // such events have no key of their own
		}
		return write(w, values, s, always || wantsRows(s.Format))
	}
}

func parquetSource(w *world, values []string, s ingest.Settings, hasRows bool) (ingest.Result, error) {
	type after struct {
		ID   int    `parquet:"id"`
		At   int    `parquet:"at"`
		Mail string `parquet:"mail"`
	}
	type row struct {
		Op    string `parquet:"op"`
		After after  `parquet:"after"`
	}
	type event struct {
		row
		Before after `parquet:"before"`
	}
	var events []event
	type message struct {
		Key   string `parquet:"key"`
		Value []byte `parquet:"value"`
	}
	var rows []row
	var messages []message
	for i, c := range changes {
		rows = append(rows, row{c.op, after{c.id, c.seconds(), "m"}})
		events = append(events, event{rows[i], rows[i].After})
		messages = append(messages, message{c.key(), []byte(values[i])})
	}
	var file strings.Builder
	var err error
	switch {
	case !hasRows:
		err = pq.Write(&file, messages)
	case s.Format.HasEvents():
		err = pq.Write(&file, events)
	default:
		err = pq.Write(&file, rows)
	}
	if err != nil {
		return ingest.Result{}, err
	}
	return w.runAs(format.Parquet, file.String(), s)
}

// csvSource has a flat column for each member. Where the value is a part of the row, one more column has it as JSON.
func csvSource(w *world, values []string, s ingest.Settings) (ingest.Result, error) {
	header := []string{"op", "after.id", "after.at", "after.mail"}
	switch {
	case !wantsRows(s.Format):
		header = []string{"key", "value"}
	case s.Format.Value != "":
		header = append(header, "after")
	}
	lines := [][]string{header}
	for i, c := range changes {
		cells := []string{c.key(), values[i]}
		if wantsRows(s.Format) {
			cells = []string{c.op, fmt.Sprint(c.id), fmt.Sprint(c.seconds()), "m", fmt.Sprintf(`{"id":%d,"at":%d,"mail":"m"}`, c.id, c.seconds())}
		}
		lines = append(lines, cells[:len(header)])
	}
	var file strings.Builder
	if err := csv.NewWriter(&file).WriteAll(lines); err != nil {
		return ingest.Result{}, err
	}
	return w.runAs(format.CSV, file.String(), s)
}

func arrowSource(w *world, values []string, s ingest.Settings, hasRows bool) (ingest.Result, error) {
	if !hasRows {
		var messages []segments.Message
		for i, c := range changes {
			messages = append(messages, segments.Message{Key: []byte(c.key()), Value: []byte(values[i])})
		}
		return w.runAs(format.Arrow, string(arrowFile(w.t.(*testing.T), messages, "key", "value")), s)
	}
	text, number := arrow.BinaryTypes.String, arrow.PrimitiveTypes.Int64
	after := arrow.StructOf(arrow.Field{Name: "id", Type: number}, arrow.Field{Name: "at", Type: number}, arrow.Field{Name: "mail", Type: text})
	fields := []arrow.Field{{Name: "op", Type: text}, {Name: "after", Type: after}}
	if s.Format.HasEvents() {
		fields, values = append(fields, arrow.Field{Name: "before", Type: after}), slices.Clone(values)
		for i, c := range changes {
			values[i] = fmt.Sprintf(`{"before":{"id":%d, "at":0, "mail":""},%s`, c.id, values[i][1:])
		}
	}
	columns := arrow.NewSchema(fields, nil)
	rows, _, err := array.RecordFromJSON(memory.DefaultAllocator, columns, strings.NewReader("["+strings.Join(values, ",")+"]"))
	if err != nil {
		return ingest.Result{}, err
	}
	defer rows.Release()
	var file strings.Builder
	writer := ipc.NewWriter(&file, ipc.WithSchema(columns))
	if err := cmp.Or(writer.Write(rows), writer.Close()); err != nil {
		return ingest.Result{}, err
	}
	return w.runAs(format.Arrow, file.String(), s)
}

func pulsarSource(w *world, values []string, s ingest.Settings) (ingest.Result, error) {
	var batch []any
	for i, value := range values {
		batch = append(batch, ofKey(changes[i].key()), value)
	}
	s.Format.Ledgers = []int64{3}
	return w.runAs(format.PulsarOffload, string(offloaded(1<<16, entry(sentBy("p", 0).with(11, len(values)), batched(batch...)))), s)
}

// liveSource sends the records to a topic of a broker, unless it has them, and imports it.
func liveSource(broker *kfake.Cluster, merges bool) matrixSource {
	topics := make(map[string]string) // by the first value
	return func(w *world, values []string, s ingest.Settings) (ingest.Result, error) {
		ctx := w.t.(*testing.T).Context()
		if topics[values[0]] == "" {
			topics[values[0]] = fmt.Sprintf("%t%d", merges, len(topics))
			producer, err := kgo.NewClient(kgo.SeedBrokers(broker.ListenAddrs()...), kgo.RecordPartitioner(kgo.ManualPartitioner()))
			if err != nil {
				return ingest.Result{}, err
			}
			defer producer.Close()
			var records []*kgo.Record
			for i, value := range values {
				r := &kgo.Record{Topic: topics[values[0]], Key: []byte(changes[i].key()), Value: []byte(value), Timestamp: now}
				if merges {
					r.Partition = int32(changes[i].id / 2)
				}
				records = append(records, r)
			}
			if err := producer.ProduceSync(ctx, records...).FirstErr(); err != nil {
				return ingest.Result{}, err
			}
		}
		client, err := live.Connect(ctx, live.Address{Brokers: broker.ListenAddrs(), Topic: topics[values[0]]}, nil)
		if err != nil {
			return ingest.Result{}, err
		}
		defer client.Close()
		if merges {
			return client.Merge(ctx, w.topic, s, live.MergeSettings{})
		}
		ends, err := client.Ends(ctx, now)
		if err != nil {
			return ingest.Result{}, err
		}
		return client.Import(ctx, w.topic, 0, ends[0], s)
	}
}

// brokerSource is liveSource for Pulsar. schemaFiles has the file of each decoder.
func brokerSource(server *brokertest.Broker, schemaFiles map[*schema.Decoder]string) matrixSource {
	topics := make(map[string]string) // by the first value
	return func(w *world, values []string, s ingest.Settings) (result ingest.Result, _ error) {
		if topics[values[0]] == "" {
			topics[values[0]] = fmt.Sprint("t", len(topics))
			var batch []brokertest.Message
			for i, value := range values {
				batch = append(batch, brokertest.Text(changes[i].key(), value))
			}
			server.Create(topics[values[0]], 0)
			server.Send(topics[values[0]], brokertest.Batch(batch...))
		}
		o := source.Options{From: server.Address(topics[values[0]]), Format: s.Format, Schema: schemaFiles[s.Format.Schemas]}
		env := source.Env{Store: w.topic.Objects(), Each: func(_ context.Context, _ []string, work source.Work) error {
			added, err := work(w.topic)
			result = added.Result
			return err
		}}
		err := broker.Driver{}.Ingest(w.t.(*testing.T).Context(), source.NewJob(o, env), w.topic.Name())
		return result, err
	}
}

// lastValues returns the last value of each key.
func (w *world) lastValues() string {
	last := make(map[string]string)
	for _, m := range w.rows() {
		row := fmt.Sprintf("%s=%s", m.Key, m.Value)
		if m.EventTime.Valid {
			row += fmt.Sprint("@", m.EventTime.V.Time().Unix())
		}
		last[string(m.Key)] = strings.NewReplacer(`"`, "", "1700000", "").Replace(row)
		if m.Value == nil {
			delete(last, string(m.Key))
		}
	}
	var rows []string
	for _, row := range last {
		rows = append(rows, row)
	}
	slices.Sort(rows)
	return strings.Join(rows, " ")
}

func TestEachSourceWorksWithEachDecodingAndMapping(t *testing.T) {
	tier.Slow(t)
	broker := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(2, "true0", "true1", "true2", "false0", "false1", "false2"))
	defer broker.Close()
	schemaFiles := make(map[*schema.Decoder]string)
	sources := map[string]matrixSource{
		"JSON file": ofFile(format.NDJSON, func(_ int, key, value string, s format.Settings) string {
			if wantsRows(s) {
				return value + "\n"
			}
			return fmt.Sprintf(`{"key":%s,"value_base64":%q}`+"\n", key, base64Of(value))
		}),
		"CSV file":               csvSource,
		"Parquet file":           asRows(parquetSource, false),
		"Arrow file":             asRows(arrowSource, false),
		"Parquet file of events": asRows(parquetSource, true),
		"Arrow file of events":   asRows(arrowSource, true),
		"Debezium file": ofFile(format.Debezium, func(_ int, key, value string, _ format.Settings) string {
			return fmt.Sprintf(`{"key":%s,"value":%s}`+"\n", key, value)
		}),
		"Kafka log": ofFile(format.KafkaLog, func(i int, key, value string, _ format.Settings) string {
			return string(plainBatch(int64(i), sent(0, key, value)).bytes())
		}),
		"kcat": ofFile(format.Kcat, func(i int, key, value string, _ format.Settings) string {
			var escaped strings.Builder // kcat prints other bytes as they are
			for _, c := range []byte(value) {
				if c < ' ' || c == '"' || c == '\\' {
					fmt.Fprintf(&escaped, `\u%04x`, c)
				} else {
					escaped.WriteByte(c)
				}
			}
			return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"ts":1,"key":%q,"payload":"%s"}`+"\n", i, key, &escaped)
		}),
		"rpk": ofFile(format.Rpk, func(i int, key, value string, _ format.Settings) string {
			return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"timestamp":1,"key":%q,"value":%q}`+"\n", i, key, value)
		}),
		"Kafka partition": liveSource(broker, false),
		"Kafka merged":    liveSource(broker, true),
		"Pulsar broker":   brokerSource(brokertest.Start(t, nil), schemaFiles),
		"Pulsar ledger":   pulsarSource,
		"Pulsar client": ofFile(format.Pulsar, func(i int, key, value string, _ format.Settings) string {
			return printed(head(key, "") + value + detail(fmt.Sprintf("3:%d:-1", i), fmt.Sprint(i)))
		}),
	}
	// excluded returns why no input can exist for a cell, or "".
	excluded := func(source, encoding string, s format.Settings) string {
		switch {
		case source == "Debezium file" && s.Value != format.Debezium:
			return "the format says that its lines are change events; as ndjson they are rows"
		case strings.HasSuffix(source, "of events") && (s.Value != format.Debezium || encoding != "JSON"):
			return "its rows are change events in the file's own encoding; the other cells are those of the plain file"
		case (source == "rpk" || source == "Pulsar client") && encoding != "JSON":
			return "the program prints values as text, which loses bytes"
		}
		return ""
	}
	// refused returns the error of a cell that is refused, or "".
	refused := func(source, encoding string) string {
		if (source == "Debezium file" || source == "CSV file") && encoding != "JSON" {
			return "is text, and has no values in Avro or Protobuf"
		}
		return ""
	}
	for _, encoding := range encodings {
		var decoder *schema.Decoder
		if encoding.file != "" {
			path := filepath.Join(t.TempDir(), encoding.file)
			err := os.WriteFile(strings.TrimSuffix(path, ":C"), []byte(encoding.schema), 0o600)
			var openErr error
			if decoder, openErr = schema.Open(path); cmp.Or(err, openErr) != nil {
				t.Fatal(err, openErr)
			}
			schemaFiles[decoder] = path
		}
		var values []string
		for _, c := range changes {
			values = append(values, encoding.encode(c))
		}
		for name, add := range sources {
			for _, mapping := range mappings {
				cell := fmt.Sprintf("%s, %s, %s", name, encoding.name, mapping.name)
				if reason := excluded(name, encoding.name, mapping.settings); reason != "" {
					t.Logf("%s: %s", cell, reason)
					continue
				}
				w, s := newWorld(t), ingest.Settings{Source: "s", Format: mapping.settings}
				s.Format.Schemas = decoder
				_, err := add(w, values, s)
				if reason := refused(name, encoding.name); reason != "" {
					if !strings.Contains(fmt.Sprint(err), reason) {
						t.Errorf("%s: got %v, want %q", cell, err, reason)
					}
					continue
				}
				want := mapping.want
				if name == "CSV file" && mapping.name == "key" { // the whole row is the value, and it is flat
					want = "0={op:u,after.id:0,after.at:102,after.mail:m} 2={op:d,after.id:2,after.at:103,after.mail:m}"
				}
				if got := w.lastValues(); err != nil || got != want {
					t.Errorf("%s: got %s and %v, want %s", cell, got, err, want)
					continue
				}
				if again, err := add(w, values, s); err != nil || again.Messages != 0 {
					t.Errorf("%s, again: got %s and %v", cell, brief(again), err)
				}
			}
		}
	}
}

func TestANullValueWithoutARowIsSkippedOnce(t *testing.T) {
	keyed := ingest.Settings{Source: "s", Format: format.Settings{Key: "id"}}
	null := func(offset, producer int64, sequence int32) kafkaBatch {
		b := inTxn(offset, producer, sequence, "")
		b.records[0] = kafkaRecord{}
		return b
	}
	open := []kafkaBatch{null(0, 7, 0), inTxn(1, 7, 1, `{"id":1}`), null(2, 7, 2)}
	ended := append(slices.Clone(open), marker(3, 7, 1), null(4, 8, 0), marker(5, 8, 1))
	ledger := offloaded(1<<16,
		entry(sentBy("p", 0).with(11, 3), batched(field(9, 1), "", ofKey("k"), `{"id":1}`, ofKey("1").with(9, 1), "")),
		entry(sentBy("p", 3), `{"id":2}`))
	for _, c := range []struct {
		format  string
		inputs  []string
		skipped int64
		want    string
	}{
		{format.KafkaLog, []string{string(kafkaLog(open...)), string(kafkaLog(ended...))}, 3, "1={id:1}"},
		{format.PulsarOffload, []string{string(ledger)}, 2, "1={id:1} 2={id:2}"},
	} {
		w, s, skipped := newWorld(t), keyed, int64(0)
		if c.format == format.PulsarOffload {
			s.Format.Ledgers = []int64{3}
		}
		for _, input := range c.inputs {
			skipped += w.must(w.runAs(c.format, input, s)).Skipped
			if again := w.must(w.runAs(c.format, input, s)); again.Skipped+again.Messages != 0 {
				t.Errorf("%s, again: got %+v", c.format, again)
			}
		}
		if got := w.lastValues(); got != c.want || skipped != c.skipped {
			t.Errorf("%s: got %s with %d skipped, want %s with %d", c.format, got, skipped, c.want, c.skipped)
		}
	}
}
