package format

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/arena"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

const (
	sampleRow = `{"id":7,"region":"eu","price":"BNI=","day":20000,"at":1700000000123456,"note":"a \"b\" é","tags":["x",{"y":1}],"ratio":-1.5e3,"rate":{"scale":1,"value":"AQ=="}}`
	sampleKey = `{"region":"eu","id":7}`

	sampleEvent = `{"before":` + sampleRow + `,"after":` + sampleRow + `,"source":{"version":"3.5.0.Final","connector":"postgresql","name":"shop",` +
		`"ts_ms":1700000000000,"db":"shop","schema":"public","table":"orders","lsn":24023128,"pos":null},"transaction":null,"op":"u","ts_ms":1700000000100,"ts_ns":1700000000100000001}`

	connectRow = `"type":"struct","fields":[{"field":"id","type":"int64"},{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},` +
		`{"field":"day","type":"int32","name":"io.debezium.time.Date"},{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"},` +
		`{"field":"rate","type":"struct","name":"io.debezium.data.VariableScaleDecimal"},` +
		`{"field":"days","type":"array","items":{"type":"int32","name":"io.debezium.time.Date"}}]`
	connectEvent = `"type":"struct","fields":[{"field":"before",` + connectRow + `},{"field":"after",` + connectRow + `}]`
)

func wrapped(schema, payload string) string {
	return `{"schema":{` + schema + `},"payload":` + payload + `}`
}

var avroSchemas = []string{
	1: `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`,
	2: `{"type":"record","name":"Envelope","fields":[{"name":"before","type":["null",{"type":"record","name":"Row","fields":[{"name":"id","type":"long"},
		{"name":"region","type":["null","string"]},{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}},
		{"name":"day","type":{"type":"int","logicalType":"date"}},{"name":"photo","type":["null","bytes"]},{"name":"tags","type":{"type":"array","items":"string"}}]}]},
		{"name":"after","type":["null","Row"]},{"name":"source","type":["null",{"type":"record","name":"Source","fields":[{"name":"connector","type":"string"},
		{"name":"ts_ms","type":"long"},{"name":"table","type":["string","int"]},{"name":"lsn","type":["null","long"]}]}]},{"name":"op","type":"string"},{"name":"ts_ms","type":["null","long","string"]}]}`,
	3: `"bytes"`,
	4: `"long"`,
}

var sampleRegistry = schema.Registered(func(id int) (schema.Text, error) {
	if id >= len(avroSchemas) {
		return schema.Text{}, schema.ErrData
	}
	return schema.Text{Text: avroSchemas[id]}, nil
})

// varints writes numbers, and texts after their lengths, as Avro and the records of Kafka have them.
func varints(values ...any) string {
	var b []byte
	for _, v := range values {
		if text, ok := v.(string); ok {
			b = append(binary.AppendVarint(b, int64(len(text))), text...)
		} else {
			b = binary.AppendVarint(b, int64(v.(int)))
		}
	}
	return string(b)
}

func avroOf(id byte, values ...any) string { return string([]byte{4: id}) + varints(values...) }

func avroEvent(op, region string) string {
	row := varints(1, 7, 1, region, "\xfb\x2e", 20000, 1, "\xff", 1, "x", 0)
	return avroOf(2) + row + row + varints(1, "postgresql", 1700000000, 0, "orders", 1, 24023128, op, 1, 1700000100)
}

// keyValue is a key and a value, of which "-" is null.
type keyValue [2]string

// inputOf writes records in the format of some settings.
func inputOf(s Settings, records []keyValue) (in []byte) {
	for i, r := range records {
		switch {
		case s.Name == Debezium && r[0] == "-":
			in = append(in, r[1]+"\n"...)
		case s.Name == Debezium:
			in = fmt.Appendf(in, `{"key":%s,"value":%s}`+"\n", r[0], r[1])
		default:
			fields := []any{0, 0, i, r[0], r[1], 1, "header", "h"}
			for j, field := range fields {
				if field == "-" {
					fields[j] = -1
				}
			}
			in = append(in, varints(varints(fields...))...)
		}
	}
	if s.Name == Debezium {
		return in
	}
	n := int32(len(records))
	batch, _ := binary.Append(nil, binary.BigEndian, batchHeader{Length: int32(headerBytes - lengthEnd + len(in)), Magic: 2, LastOffsetDelta: n - 1, ProducerID: -1, Count: n})
	batch = append(batch, in...)
	binary.BigEndian.PutUint32(batch[sumEnd-4:], crc32.Checksum(batch[sumEnd:], castagnoli))
	return batch
}

// settingsOf has a setting for each bit.
func settingsOf(bits uint16) Settings {
	is := func(bit int) bool { return bits>>bit&1 == 1 }
	s := Settings{Name: KafkaLog, Value: Debezium, Unwrapped: is(2) && is(3), Partial: is(4), KeysAsWritten: is(5) && is(6), EmptyDeletes: is(7), NoNullKeys: is(8), BytesByContent: is(9)}
	if is(10) {
		s.Key = "id,region"
	}
	if is(11) && is(12) {
		s.Unavailable = "x"
	}
	switch {
	case is(0) && is(1) && is(2):
		s.Value, s.Key, s.Unwrapped, s.Unavailable = "", "", false, ""
		fallthrough
	case is(0):
		s.Schemas = sampleRegistry
	case is(1):
		s.Name = Debezium
	}
	return s
}

// outcomes describes all that a reader returns. It reads so many chunks ahead, or with -1 asks the oracle.
// With isBatched, some of the records are joined into batches.
func outcomes(s Settings, in []byte, chunks int, isBatched bool) (all []string) {
	s.Warn = func(text string) { all = append(all, text) }
	r, err := Open(bytes.NewReader(in), s)
	if err != nil {
		return []string{err.Error()}
	}
	defer r.Close()
	inner := r.format.(*interruptible).format
	if changes, ok := inner.(changeStream); ok {
		inner = changes.format
	}
	keys := inner.(*eventKeys)
	f := keys.format.(*decoding)
	if isBatched {
		f.ahead.in = &batching{format: f.ahead.in}
	}
	f.ahead.maxChunks = chunks
	if chunks < 0 {
		keys.format = oracleOf(f, s.withDefaults())
	}
	types := make(map[any]int) // pointers must be the same in the same places
	for {
		var rec Record
		err := r.Next(&rec)
		if err != nil && !errors.Is(err, ErrBadRecord) {
			return append(all, err.Error(), r.KeySpelling())
		}
		if types[rec.Types] == 0 {
			types[rec.Types], all = len(types)+1, append(all, fmt.Sprint(rec.Types))
		}
		text := fmt.Sprintln(err, rec.Line, rec.Offset, rec.Batch, rec.IsRevised, record.NotesOf(&rec).HasTypedKeys, rec.Order, rec.Unsent, types[rec.Types], string(rec.Text))
		if rec.Truncates != nil {
			text += fmt.Sprintln(rec.Truncates([]byte(sampleKey)))
		}
		for _, m := range rec.Messages {
			text += fmt.Sprintln(m.Key == nil, string(m.Key), m.Value == nil, string(m.Value), m.Position.Batch, m.BatchSize, int64(m.PublishTime), m.EventTime.Valid, int64(m.EventTime.V), m.Properties)
		}
		all = append(all, text)
	}
}

// oracleOf decodes the input of f without workers, and its change events with the oracle.
func oracleOf(f *decoding, s Settings) format {
	in := plainDecoding{f}
	if !s.HasEvents() {
		return in
	}
	return newOracle(in, &s)
}

// plainDecoding splits lines and decodes schemas.
type plainDecoding struct{ *decoding }

func (f plainDecoding) Next(rec *Record) error {
	if err := f.ahead.in.Next(rec); err != nil {
		return err
	}
	if f.isOfLines {
		m := lineMessage
		m.Key, m.Value = splitLine(rec.Text, f.events.decoder.isUnwrapped)
		rec.Messages = []segments.Message{m}
	}
	if f.schemas != nil {
		return f.schemas.decodeRecord(rec)
	}
	return nil
}

// batching gives records the shapes that Pulsar has: in turn a message of its own, a part of a batch, and a whole
// batch, which repeats the messages of the two records before it.
type batching struct {
	format
	earlier []segments.Message
	memory  arena.Messages
}

func (f *batching) Next(rec *Record) error {
	if err := f.format.Next(rec); err != nil {
		return err
	}
	f.earlier = append(f.earlier, f.memory.Clone(rec.Messages)...)
	switch len(f.earlier) {
	case 2:
		rec.ID = segments.Some(segments.Position{Batch: 1})
	case 3:
		rec.Messages, rec.Batch = f.earlier, true
		f.earlier = nil
	}
	return nil
}

func wantSameOutcomes(t *testing.T, bits uint16, records []keyValue) {
	s := settingsOf(bits)
	in := inputOf(s, records)
	isBatched := s.Name != Debezium && bits>>13&3 == 3
	want := outcomes(s, in, -1, isBatched)
	for _, chunks := range []int{0, 3} {
		got := outcomes(s, in, chunks, isBatched)
		for i := range max(len(got), len(want)) {
			if i >= min(len(got), len(want)) || got[i] != want[i] {
				t.Fatalf("%+v, %d chunks ahead:\n got %q\nwant %q", s, chunks, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
			}
		}
	}
}

var jsonSamples = []keyValue{
	{sampleKey, sampleEvent}, {"-", sampleEvent}, {sampleKey, "null"}, {sampleKey, "-"}, {"7", sampleEvent},
	{wrapped(connectRow, `{"id":7,"day":3}`), wrapped(connectEvent, sampleEvent)}, {"null", wrapped(connectEvent, sampleEvent)},
	{`{"schema": null, "payload": {"id": 7}}`, `{"schema": null, "payload": {"op": "d", "before": {"id": 7, "region": null}}}`},
	{sampleKey, `{"op":"c","after":{"id":7,"region":"__debezium_unavailable_value"}}`}, {"-", `{"op":"t","source":{"table":"orders"}}`},
	{sampleKey, `{"op":"u","after":"{\"id\": 7}","source":{"connector":"mongodb"}}`}, {sampleKey, `{"op":"u","source":{"connector":"mongodb"}}`},
	{"-", `{"id":7,"region":"eu","__deleted":"true","__op":"c","__ts_ms":5,"__source_ts_ms":4}`}, {"-", "null"},
	{sampleKey, wrapped(connectRow, `{"id":7,"price":"AQ==","days":[1, 2]}`)}, {`{"payload":{"id":7},"schema":{}}`, `{"payload":{"id":7},"schema":null}`},
}

var avroSamples = []keyValue{
	{avroOf(1, 7), avroEvent("u", "eu")}, {avroOf(1, 70000), avroEvent("c", "eu")}, {avroOf(1, 70000), "-"}, {"-", avroEvent("d", "eu")}, {"-", avroEvent("t", "eu")},
	{avroOf(4, 7), avroEvent("u", "__debezium_unavailable_value")}, {avroOf(3, "\xff"), avroOf(3, "x")}, {"text", avroOf(1, 7)}, {avroOf(1, 7), ""},
}

var (
	jsonToken   = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|[-\w.]+`)
	otherTokens = strings.Fields(`null true 0 -1 1.0 1e3 9223372036854775808 "" "c" "d" "t" "op" "id" "\u0069d" "after" "source" "ts_ms" "schema" "payload" "value" "key" "\/" "\ud800" "é"
		{} [] {"a":1,"a":2} [{"b":1,"a":2}] "__debezium_unavailable_value" "\u005f_debezium_unavailable_value" "X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ==" , }`)
)

// varied returns a text with another token, or with another byte.
func varied(random *rand.Rand, text string) string {
	if text == "" || random.IntN(2) == 0 {
		return text
	}
	at := random.IntN(len(text))
	if tokens := jsonToken.FindAllStringIndex(text, -1); text[0] == '{' && random.IntN(5) > 0 {
		token := tokens[random.IntN(len(tokens))]
		return text[:token[0]] + " "[random.IntN(2):] + otherTokens[random.IntN(len(otherTokens))] + text[token[1]:]
	}
	return text[:at] + string([]byte{byte(random.IntN(1 << random.IntN(9)))}) + text[at+1:]
}

func TestDamagedEventsAreDecodedAsByTheOracle(t *testing.T) {
	for seed := range uint64(tier.Rounds(t, 35, 140, 140)) {
		random := rand.New(rand.NewPCG(seed, 1))
		bits, samples := uint16(random.Uint32()), jsonSamples
		if settingsOf(bits).Schemas != nil {
			samples = avroSamples
		}
		records := slices.Clone(samples[:2])
		for range random.IntN(1 << (4 + seed%7)) {
			r := samples[random.IntN(len(samples))]
			part := min(1, random.IntN(4))
			r[part] = varied(random, r[part])
			records = append(records, r)
		}
		wantSameOutcomes(t, bits, records)
	}
}

func TestALargeRecordKeepsItsPlace(t *testing.T) {
	large := keyValue{sampleKey, `{"op":"c","after":{"a":"` + strings.Repeat("a", workerBytes) + `"}}`}
	wantSameOutcomes(t, 0, []keyValue{jsonSamples[0], large, jsonSamples[2]})
}

func FuzzDecoding(f *testing.F) {
	for i, r := range jsonSamples {
		f.Add(uint16(i*0x406), r[0], r[1])
	}
	for i, r := range avroSamples {
		f.Add(uint16(i*0x406+1), r[0], r[1])
	}
	f.Fuzz(func(t *testing.T, bits uint16, key, value string) {
		usual := jsonSamples[0]
		if settingsOf(bits).Schemas != nil {
			usual = avroSamples[1]
		}
		wantSameOutcomes(t, bits, []keyValue{usual, {key, value}, {key, value}, usual})
	})
}

// ordinary are the records that must be fast.
var ordinary = map[string]struct {
	Settings
	record keyValue
}{
	"events":      {Settings{Name: KafkaLog, Value: Debezium}, jsonSamples[0]},
	"with schema": {Settings{Name: KafkaLog, Value: Debezium}, jsonSamples[5]},
	"unwrapped":   {Settings{Name: KafkaLog, Value: Debezium, Unwrapped: true}, keyValue{sampleKey, sampleRow}},
	"lines":       {Settings{Name: Debezium}, jsonSamples[5]},
	"without key": {Settings{Name: Debezium, Key: "id"}, jsonSamples[1]},
	"Avro":        {Settings{Name: KafkaLog, Schemas: sampleRegistry}, avroSamples[1]},
	"Avro events": {Settings{Name: KafkaLog, Schemas: sampleRegistry, Value: Debezium}, avroSamples[1]},
}

func readToEnd(t testing.TB, s Settings, in []byte) {
	r, err := Open(bytes.NewReader(in), s)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	for rec := new(Record); err == nil; {
		err = r.Next(rec)
	}
	if err != io.EOF {
		t.Fatal(err)
	}
}

func TestOrdinaryRecordsCostNoAllocations(t *testing.T) {
	for name, c := range ordinary {
		allocations := func(records int) float64 {
			in := inputOf(c.Settings, slices.Repeat([]keyValue{c.record}, records))
			return testing.AllocsPerRun(1, func() { readToEnd(t, c.Settings, in) })
		}
		if more := allocations(1100) - allocations(100); more > 200 {
			t.Errorf("%s: %v allocations for 1000 records", name, more)
		}
	}
}

func BenchmarkOrdinaryRecords(b *testing.B) {
	for name, c := range ordinary {
		b.Run(name, func(b *testing.B) {
			const records = 10_000
			in := inputOf(c.Settings, slices.Repeat([]keyValue{c.record}, records))
			for b.Loop() {
				readToEnd(b, c.Settings, in)
			}
			b.ReportMetric(float64(b.Elapsed())/float64(b.N*records), "ns/record")
		})
	}
}

func TestANullInTheColumnsOfTheKeyCanBeRefused(t *testing.T) {
	const event = `{"op":"c","after":{"id":1,"region":null}}`
	s := Settings{Key: "id,region", NoNullKeys: true}
	if _, err := changesOf(s, event); !errors.Is(err, ErrBadRecord) || !strings.Contains(err.Error(), `"region" is null`) {
		t.Errorf("got %v", err)
	}
	if _, err := changesOf(s, `{"key":{"id":1,"region":null},"value":`+event+`}`); err != nil {
		t.Errorf("with a key of the connector: %v", err)
	}
}
