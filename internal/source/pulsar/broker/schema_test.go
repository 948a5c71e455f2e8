package broker

import (
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/source/resync"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The types of schemas in the protocol.
const (
	jsonSchema     = 2
	avroSchema     = 4
	keyValueSchema = 15
)

func record(fields string) []byte {
	return fmt.Appendf(nil, `{"type":"record","name":"R","fields":[%s]}`, fields)
}

const (
	idField  = `{"name":"id","type":"int"}`
	dayField = `{"name":"day","type":{"type":"int","logicalType":"date"}}`
)

func (w *world) hasTypes(want ...declared.Kind) {
	w.Helper()
	types, err := w.latest().DeclaredTypes(w.Context())
	w.ok(err)
	var kinds []declared.Kind
	for _, f := range types.Fields {
		kinds = append(kinds, f.Type.Kind)
	}
	w.equal("the declared types", kinds, want)
}

func TestEachEntryIsDecodedByItsVersionOfTheSchema(t *testing.T) {
	w := newWorld(t, 0)
	first, second := w.AddSchema(avroSchema, record(idField)), w.AddSchema(avroSchema, record(idField+","+dayField))
	w.Send("in",
		brokertest.Batch(messages("a=\x02 b=\x04")...).WithSchema(first),
		brokertest.Single(brokertest.Text("c", "\x06\x02")).WithSchema(second),
		brokertest.Single(brokertest.Text("a", "-")).WithSchema(second))
	w.add()
	w.hasState(`b={"id":2} c={"id":3,"day":"1970-01-02"}`)
	w.hasTypes(declared.Int, declared.Date)

	w.Send("in", brokertest.Single(brokertest.Text("d", "\x06")).WithSchema(second))
	w.fails(ingest.ErrBadRecord, "entry 13:3")
}

func TestJSONStaysAsItIsAndDeclaresOnlyWhatAllClientsWriteAlike(t *testing.T) {
	w := newWorld(t, 0, "key=id")
	w.Send("in", brokertest.Single(brokertest.Message{Value: []byte(`{"id":1,"day":20000}`)}).WithSchema(w.AddSchema(jsonSchema, record(idField+","+dayField))))
	w.add()
	w.hasState(`1={"id":1,"day":20000}`)
	w.hasTypes(declared.Int, declared.Any)
}

func TestKeyValueSchemasGiveKeyAndValue(t *testing.T) {
	for _, c := range []struct{ keyType, keySchema, key, want string }{
		{"STRING", "", "k", "k"},
		{"INT32", "", "\xff\xff\xff\xfe", "-2"},
		{"AVRO", string(record(idField)), "\x02", `{"id":1}`},
		{"JSON", string(record(idField)), `{ "id": 1 }`, `{"id":1}`},
	} {
		for _, encoding := range []string{"INLINE", "SEPARATED"} {
			w := newWorld(t, 0)
			version := w.AddSchema(keyValueSchema, brokertest.Pair([]byte(c.keySchema), record(idField)),
				"key.schema.type", c.keyType, "value.schema.type", "AVRO", "kv.encoding.type", encoding)
			for _, value := range [][]byte{{0x0e}, nil} {
				m := brokertest.Message{Key: []byte(c.key), Value: value}
				if encoding == "INLINE" {
					m = brokertest.Message{Value: brokertest.Pair(m.Key, value)}
				}
				w.Send("in", brokertest.Single(m).WithSchema(version))
			}
			w.add()
			w.hasLog(fmt.Sprintf(`13:0 %s={"id":7}, 13:1 %[1]s=-`, c.want))
		}
	}
}

// event returns a change event of Debezium, made at a time, in which the id of a row goes from one number to another.
func event(op string, at, from, to int) brokertest.Message {
	source := fmt.Sprintf(`"source":{"connector":"postgresql","name":"s","db":"d","schema":"p","table":"t","lsn":%d},"ts_ms":%[1]d`, at)
	if op == "t" {
		return brokertest.Message{Value: fmt.Appendf(nil, `{"op":"t","before":null,"after":null,%s}`, source)}
	}
	return brokertest.Message{Value: fmt.Appendf(nil, `{"op":%q,"before":{"id":%d},"after":{"id":%d},%s}`, op, from, to, source)}
}

func TestABatchHasRoomForTheDeletesOfItsEvents(t *testing.T) {
	w := newWorld(t, 0, "value=debezium", "key=id")
	w.Send("in",
		brokertest.Single(event("c", 1, 1, 1)),
		brokertest.Batch(event("c", 2, 2, 2), event("t", 3, 0, 0), event("c", 4, 3, 3)),
		brokertest.Batch(event("u", 5, 3, 4), event("c", 6, 5, 5)),
		brokertest.Batch(event("c", 7, 6, 6)))
	w.add()
	w.hasLog(`13:0 {"id":1}={"id":1}, ` +
		`13:1:0 {"id":2}={"id":2}, 13:1:1 {"id":1}=-, 13:1:2 {"id":2}=-, 13:1:3 {"id":3}={"id":3}, ` +
		`13:2:0 {"id":3}=-, 13:2:1 {"id":4}={"id":4}, 13:2:2 {"id":5}={"id":5}, ` +
		`13:3:0 {"id":6}={"id":6}`)
}

func TestATruncateIsMergedByTheTimeOfItsEvent(t *testing.T) {
	w := newWorld(t, 2, "value=debezium", "key=id")
	w.Send("in-partition-0", brokertest.Batch(event("c", 1, 1, 1), event("c", 3, 2, 2)))
	w.Send("in-partition-1", brokertest.Single(event("t", 2, 0, 0)))
	w.add()
	w.hasState(`{"id":2}={"id":2}`)
	w.hasDoubts()

	w.Send("in-partition-1", brokertest.Single(event("t", 5, 0, 0)))
	w.add()
	w.Send("in-partition-0", brokertest.Single(event("c", 4, 3, 3)))
	w.add()
	w.hasDoubts(manifest.DoubtInput)
	w.ok(w.resync(resync.Options{}))
	w.hasState("")
	w.hasDoubts()
}
