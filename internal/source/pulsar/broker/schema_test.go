package broker

import (
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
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
