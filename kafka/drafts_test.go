package kafka

import (
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"io"
	"math"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/ingest/schema"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/partial"
	"github.com/ledgerfold/ledgerfold/manifest"
)

var draftSeeds = flag.Int("draft-seeds", 0, "inputs of TestDraftsEqualRecordsThatAreDecodedInTurn (default: by the tier)")

// The ids of draftSchemas. The second row and the second envelope have one more column.
const (
	idOfKey = 1 + iota
	idOfTextKey
	idOfRow
	idOfWiderRow
	idOfEnvelope
	idOfWiderEnvelope
	idOfProtobuf // has two messages
	idOfJSON
)

func draftSchemas(id int) (schema.Text, error) {
	switch id {
	case idOfProtobuf:
		return schema.Text{Type: "PROTOBUF", Text: `syntax = "proto3"; message Row { int64 id = 1; } message Other { int64 number = 1; string note = 2; }`}, nil
	case idOfJSON:
		return schema.Text{Type: "JSON", Text: `{"type":"object","properties":{"id":{"type":"integer"}}}`}, nil
	}
	const row = `{"type":"record","name":"Value","fields":[{"name":"id","type":"long"},{"name":"note","type":"string"}%s]}`
	const envelope = `{"type":"record","name":"Envelope","fields":[{"name":"before","type":"null"},{"name":"after","type":["null",%s]},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"connector","type":"string"},{"name":"snapshot","type":"string"},
		{"name":"table","type":"string"},{"name":"ts_ms","type":"long"},{"name":"lsn","type":["null","long"]},{"name":"pos","type":"long"},
		{"name":"file","type":"string"}]}},
		{"name":"op","type":"string"},{"name":"ts_ms","type":"long"}]}`
	narrow, wide := fmt.Sprintf(row, ""), fmt.Sprintf(row, `,{"name":"more","type":"long"}`)
	return schema.Text{Text: map[int]string{
		idOfKey: `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`, idOfTextKey: `"string"`,
		idOfRow: narrow, idOfWiderRow: wide, idOfEnvelope: fmt.Sprintf(envelope, narrow), idOfWiderEnvelope: fmt.Sprintf(envelope, wide),
	}[id]}, nil
}

func inAvro(id byte, values ...any) []byte {
	b := []byte{4: id}
	for _, v := range values {
		if text, ok := v.(string); ok {
			b = append(binary.AppendVarint(b, int64(len(text))), text...)
		} else {
			b = binary.AppendVarint(b, int64(v.(int)))
		}
	}
	return b
}

// changeMaker draws the records of one input. Most are ordinary, and each trait is odd now and then.
type changeMaker struct {
	*rand.Rand
	isAvro, hasEvents, isUnwrapped bool
	connector, lastOp              string
	oddEach                        int
}

func (g *changeMaker) either(usual string, odd ...string) string {
	if g.IntN(g.oddEach) > 0 {
		return usual
	}
	return odd[g.IntN(len(odd))]
}

func (g *changeMaker) key(id int) (key []byte, headers []kgo.RecordHeader) {
	switch kind := g.either("", "none", "text", "number", "binary", "header", "wrapped"); {
	case kind == "none":
		return nil, nil
	case kind == "number":
		return fmt.Append(nil, id), nil
	case !g.isAvro && kind == "text":
		return fmt.Appendf(nil, `{"id":"%03d"}`, id), nil
	case !g.isAvro && kind == "wrapped":
		return fmt.Appendf(nil, `{"schema":{"type":"struct","fields":[{"field":"id","type":"int64"}]},"payload":{"id":%d}}`, id), nil
	case !g.isAvro:
		return fmt.Appendf(nil, `{"id":%d}`, id), nil
	case kind == "text":
		return inAvro(idOfTextKey, fmt.Sprint("k", id)), nil
	case kind == "binary":
		return []byte{0xff, byte(id)}, nil
	case kind == "header":
		return inAvro(0, id)[5:], []kgo.RecordHeader{{Key: schema.KeyHeader, Value: inAvro(idOfKey)}}
	}
	return inAvro(idOfKey, id), nil // with a large id it has eight bytes, like a plain long
}

func (g *changeMaker) value(n, id int) []byte {
	op := g.either([]string{"c", "u", "u", "d"}[g.IntN(4)], "r", "t", "m", "x")
	note := g.either(fmt.Sprint("note ", n), partial.Unavailable, strings.Repeat("long ", 1000))
	if g.lastOp == "d" && g.IntN(g.oddEach) < 20 { // as after an update of the key
		op, note = "c", partial.Unavailable
	}
	g.lastOp = op
	table, snapshot, isWide := g.either("orders", "items", ""), g.either("false", "true", "first", "last"), g.either("", "wide") != ""
	switch kind := g.either([]string{"", "", "", "null"}[g.IntN(4)], "empty", "junk"); {
	case kind == "null":
		return nil
	case kind == "empty":
		return []byte{}
	case kind == "junk":
		return inAvro(byte(g.IntN(idOfWiderEnvelope)), "junk")
	case g.isAvro:
		return g.avroValue(n, []any{id, note, 7}, isWide, op, table, snapshot)
	}
	row := fmt.Sprintf(`"id":%d,"note":%q`, id, note)
	if g.isUnwrapped {
		return fmt.Appendf(nil, `{%s,"__op":%q,"__table":%q,"__source_ts_ms":%d%s}`, row, op, table, n, g.either("", `,"__deleted":"true"`, `,"__deleted":"false"`))
	}
	place := map[string]string{"postgresql": "lsn", "mysql": "pos"}[g.connector]
	event := fmt.Sprintf(`{"before":%s,"after":{%s},"source":{"connector":%q,"snapshot":%q,"table":%q,"ts_ms":%d,%q:%d,"file":%q},"op":%q,"ts_ms":%d}`,
		g.either("null", `{"id":1}`), row, g.connector, snapshot, table, n, place, 1+n/2, binlogFile(n), op, n+1)
	if isWide {
		const after = `{"field":"after","type":"struct","fields":[{"field":"id","type":"int64"},{"field":"note","type":"string"}]}`
		event = `{"schema":{"type":"struct","fields":[` + after + `]},"payload":` + event + `}`
	}
	return []byte(event)
}

func (g *changeMaker) avroValue(n int, row []any, isWide bool, op, table, snapshot string) []byte {
	var wider byte = 1
	if !isWide {
		row, wider = row[:2], 0
	}
	if !g.hasEvents {
		return [][]byte{
			inAvro(idOfRow+wider, row...),
			append(inAvro(idOfProtobuf, 1, int(wider)), 1<<3, byte(n%100)),
			fmt.Appendf(inAvro(idOfJSON), g.either(`{"id":%d}`, `"%d"`, `[%d]`, `{%d`), n),
		}[g.IntN(3)]
	}
	place := []any{1, 1 + n/2, 0}
	if g.connector == "mysql" {
		place = []any{0, 1 + n/2}
	}
	return inAvro(idOfEnvelope+wider, slices.Concat([]any{1}, row, []any{g.connector, snapshot, table, n}, place, []any{binlogFile(n), op, n + 1})...)
}

func binlogFile(n int) string { return fmt.Sprintf("bin.%06d", 1+n/400) }

func (g *changeMaker) record(topic string, n int) *kgo.Record {
	id := g.IntN(50) << (10 * g.IntN(2))
	r := &kgo.Record{Topic: topic, Timestamp: time.UnixMilli(int64(1000 + n/3)), Value: g.value(n, id)}
	r.Key, r.Headers = g.key(id)
	if g.IntN(9) == 0 {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: "trace", Value: fmt.Append(nil, n)})
	}
	return r
}

func (g *changeMaker) settings() format.Settings {
	s := format.Settings{Name: format.KafkaLog, Unwrapped: g.isUnwrapped, AcceptUnsent: g.IntN(3) > 0, NeedsKeys: g.IntN(2) == 0, PassesOtherKeys: g.IntN(2) == 0}
	s.KeySpelling = []string{
		"", "", "", "", `{"shape":"object","parts":[{"name":"id","literal":true}]}`, `{"shape":"bare","parts":[{"name":"id"}],"inferred":true}`,
		`{"shape":"object","parts":[{"name":"id","literal":true}],"of_rows":true}`,
	}[g.IntN(7)]
	s.Partial = g.IntN(4) == 0
	s.IsForEventOrder = !s.Partial && g.IntN(2) == 0
	if g.hasEvents {
		s.Value, s.Key = format.Debezium, []string{"", "id"}[g.IntN(2)]
	}
	return s
}

// describe prints all that the appender can learn from a record.
func describe(rec *format.Record, err error) string {
	notes := record.NotesOf(rec)
	traits := []any{
		err, rec.Batch, rec.Order, rec.IsChange, rec.Timing, rec.Event, rec.Unsure, rec.HasBareNull, rec.Unsent, rec.Omissions, rec.WasRefused,
		rec.Table, rec.IsUpdate, rec.IsRespelled, rec.Columns, rec.ColumnsOf, rec.ChangedAt, rec.Truncates != nil,
		notes.HasTypedKeys, notes.Server, notes.StaleKeys, notes.Place, notes.Schema != nil,
	}
	if rec.Types != nil {
		traits = append(traits, len(rec.Types.Fields))
	}
	for _, m := range rec.Messages {
		length := len(m.Value)
		m.Value = m.Value[:min(length, 8<<10)]
		traits = append(traits, m.Key == nil, m.Value == nil, length, m)
	}
	return fmt.Sprint(traits)
}

// readAll returns what a merger makes of a topic.
func (c *cluster) readAll(m *merger, from Address, s format.Settings, isAvro bool) (lines []string) {
	client, err := Connect(c.Context(), from, nil)
	c.must(err)
	defer client.Close()
	if isAvro {
		s.Schemas = schema.Registered(draftSchemas)
	}
	pieces := new(format.Fetched)
	reader, err := format.Open(pieces, s)
	c.must(err)
	defer reader.Close()
	m.Client, m.ingest, m.now, m.fetchCtx = client, ingest.Settings{Format: s}, time.Now(), c.Context()
	defer m.spill.close()
	defer m.fetches.Wait()

	err = m.Open(c.Context(), manifest.Merged{}, pieces, reader)
	for err == nil {
		rec, nextErr := m.Next(c.Context())
		if rec == nil {
			err = nextErr
			break
		}
		lines = append(lines, describe(rec, nextErr))
	}
	if !errors.Is(err, io.EOF) {
		return []string{err.Error()} // how many records precede it depends on the loads
	}
	return append(lines, reader.KeySpelling())
}

// produceInTransactions writes records in large batches, and aborts some of them.
func (c *cluster) produceInTransactions(records []*kgo.Record, random *rand.Rand) {
	producer := c.connect(kgo.TransactionalID(records[0].Topic))
	for some := range slices.Chunk(records, 150) {
		c.must(producer.BeginTransaction())
		c.must(producer.ProduceSync(c.Context(), some...).FirstErr())
		c.must(producer.EndTransaction(c.Context(), random.IntN(3) > 0))
	}
}

// The decoder sees the records of several partitions in the order of their loads, so only one partition has an oracle.
func TestDraftsEqualRecordsThatAreDecodedInTurn(t *testing.T) {
	const count = 1500
	c := newCluster(t)
	producer := c.connect(kgo.ProducerBatchMaxBytes(8 << 10))
	seeds := max(*draftSeeds, tier.Rounds(t, 6, 20, 60))
	var confirmed int64
	for seed := range uint64(seeds) {
		g := &changeMaker{Rand: rand.New(rand.NewPCG(seed, 98)), isAvro: seed%2 == 0, hasEvents: seed%6 != 0, isUnwrapped: seed%6 == 1}
		g.connector, g.oddEach = []string{"postgresql", "postgresql", "mysql"}[g.IntN(3)], 40<<g.IntN(7)
		from := c.create(1, forever)
		records := make([]*kgo.Record, count)
		for n := range records {
			records[n] = g.record(from.Topic, n)
		}
		if seed%5 == 0 {
			c.produceInTransactions(records, g.Rand)
			c.consume(from) // a broker writes the last marker later
		} else {
			c.must(producer.ProduceSync(c.Context(), records...).FirstErr())
		}

		s, bounds := g.settings(), MergeSettings{BufferBytes: 40_000 << g.IntN(4)}
		drafting := &merger{MergeSettings: bounds}
		if g.IntN(4) > 0 { // each load has drafts, however useless the last ones were
			drafting.Stop = func() bool {
				drafting.undraftedLoads = 0
				return false
			}
		}
		got := c.readAll(drafting, from, s, g.isAvro)
		want := c.readAll(&merger{MergeSettings: bounds, undraftedLoads: math.MaxInt}, from, s, g.isAvro)
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d:\n%.3000s", seed, difference(got, want))
		}
		confirmed += drafting.confirmedDrafts
	}
	t.Logf("%d of %d records were only drafted", confirmed, seeds*count)
	if 10*confirmed < int64(seeds*count) {
		t.Errorf("only %d of %d records were drafted", confirmed, seeds*count)
	}
}

// eventOfOrders returns a record with a change event whose row has a note.
func eventOfOrders(topic, key, snapshot, note string) *kgo.Record {
	const event = `{"after":{"note":%q},"source":{"connector":"postgresql","snapshot":%q,"table":"orders"},"op":"r"}`
	return &kgo.Record{Topic: topic, Timestamp: time.UnixMilli(1000), Key: []byte(key), Value: fmt.Appendf(nil, event, note, snapshot)}
}

// The last row of a snapshot does not end it if its key says that several tables share the topic.
func TestEachEndOfASnapshotIsJudgedByItsOwnKey(t *testing.T) {
	c := newCluster(t)
	from := c.create(1, forever)
	var records []*kgo.Record
	for n := range 200 {
		key := []string{`{"id":1,"__dbz__physicalTableIdentifier":"db.public.orders"}`, `{"id":1}`}[n%2]
		records = append(records, eventOfOrders(from.Topic, key, "last", ""))
	}
	c.must(c.client.ProduceSync(c.Context(), records...).FirstErr())

	s, bounds := format.Settings{Name: format.KafkaLog, Value: format.Debezium}, MergeSettings{BufferBytes: 40_000}
	got := c.readAll(&merger{MergeSettings: bounds}, from, s, false)
	want := c.readAll(&merger{MergeSettings: bounds, undraftedLoads: math.MaxInt}, from, s, false)
	if !slices.Equal(got, want) {
		t.Errorf("%.1000s", difference(got, want))
	}
}

// A large record gets no draft, so a twin that read its batch would only add a copy for each core.
func TestTwinsHoldNoLargeBatches(t *testing.T) {
	tier.Slow(t)
	const cores, largeBytes = 4, 6 << 20
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(cores))
	for name, codec := range map[string]kgo.CompressionCodec{"plain": kgo.NoCompression(), "compressed": kgo.Lz4Compression()} {
		t.Run(name, func(t *testing.T) {
			c := newCluster(t)
			from := c.create(cores, map[string]string{"retention.ms": "-1", "max.message.bytes": fmt.Sprint(2 * largeBytes)})
			producer := c.connect(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(codec), kgo.ProducerBatchMaxBytes(2*largeBytes))
			for partition := range int32(cores) {
				for _, note := range []string{"small", strings.Repeat("x", largeBytes)} {
					r := eventOfOrders(from.Topic, `{"id":1}`, "true", note)
					r.Partition = partition
					c.must(producer.ProduceSync(c.Context(), r).FirstErr())
				}
			}
			producer.Close()

			s, bounds := format.Settings{Name: format.KafkaLog, Value: format.Debezium}, MergeSettings{BufferBytes: 40_000}
			m := &merger{MergeSettings: bounds}
			got := c.readAll(m, from, s, false)
			if want := c.readAll(&merger{MergeSettings: bounds, undraftedLoads: math.MaxInt}, from, s, false); !slices.Equal(got, want) {
				t.Errorf("%.1000s", difference(got, want))
			}
			if m.twins == nil {
				t.Fatal("no twin has made a load")
			}
			withTwins := liveBytes()
			m.twins = nil
			if held := withTwins - liveBytes(); held > largeBytes/2 {
				t.Errorf("the idle twins hold %d MiB", held>>20)
			}
			runtime.KeepAlive(m)
		})
	}
}

func liveBytes() int64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // empties the pools
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}
