package broker_test

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

const (
	realKeySchema   = `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`
	realOrderFields = `{"name":"id","type":"long"},{"name":"count","type":"float"},{"name":"price","type":"double"}`

	// The counts in the tests are whole numbers, so only the schema can make their column a float.
	realOrderColumns = "_key string, id int53, count float, price double"
)

func recordOf(name, fields string) string {
	return fmt.Sprintf(`{"type":"record","name":%q,"fields":[%s]}`, name, fields)
}

// hasColumns checks the columns of the table, and their types.
func (m *mirror) hasColumns(want string) {
	m.Helper()
	columns, err := m.latest().TableColumns(m.Context())
	m.must(err)
	if got := columns.String(); got != want {
		m.Errorf("the columns are\n%s, want\n%s", got, want)
	}
}

func TestRealAvroIsDecodedByTheVersionOfEachMessage(t *testing.T) {
	m := newMirror(t, 0)
	first := &peers.PulsarSchema{Type: "AVRO", Definition: recordOf("Order", realOrderFields)}
	second := &peers.PulsarSchema{Type: "AVRO", Definition: recordOf("Order",
		`{"name":"day","type":["null",{"type":"int","logicalType":"date"}],"default":null},`+realOrderFields)}
	m.source.Produce(peers.PulsarSend{Schema: first, Messages: written(`a={"id":1,"count":2,"price":3} gone={"id":0,"count":0,"price":0}`), Batch: 2})
	m.source.Produce(peers.PulsarSend{Schema: second, Messages: written(`b={"day":{"int":20454},"id":2,"count":4,"price":0.5} gone`)})
	m.source.Produce(peers.PulsarSend{Schema: first, Messages: written(`c={"id":3,"count":6,"price":7}`), Compression: "ZSTD"})
	if synced := m.sync(); synced.Rows == nil || *synced.Rows != 3 {
		t.Errorf("the table does not have 3 rows: %+v", synced)
	}
	m.hasLive(`a={"id":1,"count":2,"price":3} b={"day":"2026-01-01","id":2,"count":4,"price":0.5} c={"id":3,"count":6,"price":7}`)
	m.hasColumns(realOrderColumns + ", day date, *")
	m.hasDoubts()
}

func TestRealJSONGetsTheDeclaredTypes(t *testing.T) {
	m := newMirror(t, 0)
	schema := &peers.PulsarSchema{Type: "JSON", Definition: recordOf("Order", realOrderFields)}
	m.source.Produce(peers.PulsarSend{Schema: schema, Messages: written(`a={"id":1,"count":2,"price":3}`)})
	m.sync()
	m.equalsReader()
	m.hasColumns(realOrderColumns + ", *")
}

func TestRealStringsStayAsTheyAre(t *testing.T) {
	m := newMirror(t, 0)
	m.source.Produce(peers.PulsarSend{Schema: &peers.PulsarSchema{Type: "STRING"}, Messages: written("a=größe b= c")})
	m.ingest()
	m.has("a=größe b= c")
}

func TestRealKeyValuePairsBecomeKeysAndValues(t *testing.T) {
	peers.Pulsar(t)
	for _, encoding := range []string{"SEPARATED", "INLINE"} {
		for _, kind := range []string{"AVRO", "JSON"} {
			for _, batch := range []int{0, 4} {
				t.Run(fmt.Sprint(encoding, "/", kind, "/batch=", batch), func(t *testing.T) {
					m := newMirror(t, 0)
					schema := &peers.PulsarSchema{
						Type: "KEY_VALUE", Encoding: encoding,
						Key:   &peers.PulsarSchema{Type: kind, Definition: realKeySchema},
						Value: &peers.PulsarSchema{Type: kind, Definition: recordOf("Order", realOrderFields)},
					}
					const all = `{"id":1}={"id":1,"count":2,"price":0.5} {"id":2}={"id":2,"count":3,"price":1.5} {"id":1}`
					m.source.Produce(peers.PulsarSend{Schema: schema, Messages: written(all), Batch: batch})
					m.sync()
					m.has(all)
					m.hasColumns(realOrderColumns + ", *")
					m.hasDoubts()
				})
			}
		}
	}
}

// changeEvents returns events of Debezium for a list such as "c 1 7, d 1, t": an op, the id and the column v. An update
// of the id is written "u 2 7 1", with the old id last. These events are made here, and not by a connector.
func changeEvents(firstLSN int, list string) (messages []peers.PulsarMessage) {
	for i, event := range strings.Split(list, ", ") {
		w := strings.Fields(event)
		var m peers.PulsarMessage
		before, after := "null", "null"
		if len(w) > 1 {
			m.Key = fmt.Appendf(nil, `{"id":%s}`, w[1])
		}
		if len(w) > 2 {
			after = fmt.Sprintf(`{"id":%s,"v":%s}`, w[1], w[2])
		}
		if len(w) > 3 {
			before = fmt.Sprintf(`{"id":%s,"v":%s}`, w[3], w[2])
		}
		m.Value = fmt.Appendf(nil, `{"op":%q,"before":%s,"after":%s,"source":{"connector":"postgresql","table":"orders","lsn":%d},"ts_ms":%d}`,
			w[0], before, after, firstLSN+i, 1_767_225_600_000+firstLSN+i)
		messages = append(messages, m)
		if w[0] == "d" {
			messages = append(messages, peers.PulsarMessage{Key: m.Key})
		}
	}
	return messages
}

func TestRealChangeEventsCanDeleteOtherKeysInsideABatch(t *testing.T) {
	peers.Pulsar(t)
	for name, c := range map[string]struct{ events, want string }{
		"a delete":      {"u 1 5, d 2, c 3 6", `{"id":1}={"id":1,"v":5} {"id":3}={"id":3,"v":6}`},
		"a TRUNCATE":    {"c 3 5, t, c 2 6", `{"id":2}={"id":2,"v":6}`},
		"two TRUNCATEs": {"t, c 3 5, t, c 4 6", `{"id":4}={"id":4,"v":6}`},
	} {
		for _, partitions := range []int{0, 3} {
			for _, batch := range []int{0, 10} {
				t.Run(fmt.Sprint(name, "/partitions=", partitions, "/batch=", batch), func(t *testing.T) {
					m := newMirror(t, partitions)
					m.source.Produce(peers.PulsarSend{Messages: changeEvents(1, "c 1 1, c 2 2"), Batch: batch})
					m.sync("value: debezium")
					m.source.Produce(peers.PulsarSend{Messages: changeEvents(10, c.events), Batch: batch})
					for range 2 {
						m.sync("value: debezium")
						m.hasLive(c.want)
						m.hasDoubts()
					}
				})
			}
		}
	}
}

func TestRealUpdatesOfAKeyInsideABatchDeleteTheOldKey(t *testing.T) {
	peers.Pulsar(t)
	for _, batch := range []int{0, 10} {
		t.Run(fmt.Sprint("batch=", batch), func(t *testing.T) {
			m := newMirror(t, 0)
			events := changeEvents(1, "c 1 1, c 2 2, u 3 1 1, u 2 4 2")
			for i := range events {
				events[i].Key = nil // the table has no primary key
			}
			m.source.Produce(peers.PulsarSend{Messages: events, Batch: batch})
			m.ingest("value=debezium", "key=id")
			m.hasLive(`{"id":2}={"id":2,"v":4} {"id":3}={"id":3,"v":1}`)
		})
	}
}

func TestRealChangesOfThePrimaryKeyInsideABatchStopAndCanBeRekeyed(t *testing.T) {
	m := newMirror(t, 0)
	events := changeEvents(1, "c 1 7, c 2 8, u 1 7, c 3 9")
	events[2].Key, events[3].Key = []byte(`{"id":1,"v":7}`), []byte(`{"id":3,"v":9}`)
	m.source.Produce(peers.PulsarSend{Messages: events, Batch: 10})
	for range 2 {
		if _, err := m.try("value=debezium"); !errors.Is(err, ledgerfold.ErrBadInput) || !strings.Contains(err.Error(), "the primary key has changed") {
			t.Fatalf("got %v, want a stop at the new primary key", err)
		}
		m.hasLive(`{"id":1}={"id":1,"v":7} {"id":2}={"id":2,"v":8}`)
	}
	m.ingest("value=debezium", "on-key-change=rekey")
	m.source.Produce(peers.PulsarSend{Messages: written(`{"id":2,"v":8}`)})
	m.ingest("value=debezium")
	m.hasLive(`{"id":1,"v":7}={"id":1,"v":7} {"id":3,"v":9}={"id":3,"v":9}`)
}

// Pulsar's connector for Debezium sends KeyValue pairs. With the JSON converter, their parts are plain bytes.
func TestRealChangeEventsArriveAsKeyValuePairs(t *testing.T) {
	peers.Pulsar(t)
	for _, encoding := range []string{"SEPARATED", "INLINE"} {
		t.Run(encoding, func(t *testing.T) {
			m := newMirror(t, 0)
			schema := &peers.PulsarSchema{Type: "KEY_VALUE", Encoding: encoding}
			m.source.Produce(peers.PulsarSend{Schema: schema, Messages: changeEvents(1, "c 1 1, t, c 2 2, c 3 3, d 2"), Batch: 10})
			m.sync("value: debezium")
			m.hasLive(`{"id":3}={"id":3,"v":3}`)
			m.hasDoubts()
		})
	}
}

func TestRealChangeEventsInAvroGetTheDeclaredTypes(t *testing.T) {
	m := newMirror(t, 0)
	envelope := recordOf("Envelope", `{"name":"before","type":["null",`+recordOf("Value", realOrderFields)+`]},{"name":"after","type":["null","Value"]},
		{"name":"source","type":`+recordOf("Source", `{"name":"table","type":"string"}`)+`},{"name":"op","type":"string"}`)
	schema := &peers.PulsarSchema{
		Type: "KEY_VALUE", Encoding: "SEPARATED",
		Key: &peers.PulsarSchema{Type: "AVRO", Definition: realKeySchema}, Value: &peers.PulsarSchema{Type: "AVRO", Definition: envelope},
	}
	event := func(op string, id int) peers.PulsarMessage {
		m := peers.PulsarMessage{Key: fmt.Appendf(nil, `{"id":%d}`, id)}
		after := fmt.Sprintf(`{"Value":{"id":%d,"count":1,"price":0.5}}`, id)
		if op != "c" {
			after = "null"
		}
		if op == "t" {
			m.Key = nil
		}
		m.Value = fmt.Appendf(nil, `{"before":null,"after":%s,"source":{"table":"orders"},"op":%q}`, after, op)
		return m
	}
	m.source.Produce(peers.PulsarSend{Schema: schema, Messages: []peers.PulsarMessage{event("c", 1), event("t", 0), event("c", 2), event("c", 3), event("d", 2)}, Batch: 10})
	m.sync("value: debezium")
	m.hasLive(`{"id":3}={"id":3,"count":1,"price":0.5}`)
	m.hasColumns(realOrderColumns + ", *")
	m.hasDoubts()
}

func TestRealNativeProtobufIsDecoded(t *testing.T) {
	definition := brokertest.NativeProtobuf(t, `package: "shop" message_type {name: "Order" field {name: "id" number: 1 type: TYPE_INT64 label: LABEL_OPTIONAL}}`, "shop.Order")
	native := &peers.PulsarSchema{Type: "PROTOBUF_NATIVE", Definition: string(definition)}
	m := newMirror(t, 0)
	m.source.Produce(peers.PulsarSend{Schema: native, Messages: written("a=\x08\x01")})
	m.send("b=\x08\x02")
	m.ingest()
	m.has(`a={"id":1} b={"id":2}`)

	m = newMirror(t, 0)
	pair := &peers.PulsarSchema{Type: "KEY_VALUE", Encoding: "SEPARATED", Key: native, Value: native}
	m.source.Produce(peers.PulsarSend{Schema: pair, Messages: written("\x08\x01=\x08\x02")})
	m.ingest()
	m.has(`{"id":1}={"id":2}`)
}

func TestRealDeletedSchemasMakeBadRecordsAndLaterOnesAreUsed(t *testing.T) {
	peers.Pulsar(t)
	const id, day = `{"name":"id","type":"long"}`, `{"name":"day","type":"int","default":0}`
	avro := func(fields string) *peers.PulsarSchema {
		return &peers.PulsarSchema{Type: "AVRO", Definition: recordOf("Order", fields)}
	}
	for _, force := range []string{"false", "true"} {
		m := newMirror(t, 0)
		m.source.Produce(peers.PulsarSend{Schema: avro(id), Messages: written(`a={"id":1}`)})
		m.cluster.Administer(t, "DELETE", "schemas/"+m.source.Name+"/schema?force="+force, "")
		if _, err := m.try(); !errors.Is(err, ledgerfold.ErrBadInput) || !strings.Contains(err.Error(), "was deleted") {
			t.Fatal(err)
		}
		_, _ = m.try("rejects=" + filepath.Join(t.TempDir(), "rejects.ndjson"))

		m.source.Produce(peers.PulsarSend{Schema: avro(id), Messages: written(`b={"id":2}`)})
		m.source.Produce(peers.PulsarSend{Schema: avro(id + "," + day), Messages: written(`c={"id":3,"day":4}`)})
		m.send("d=\x08 e=\x02\x02 b=")
		_, err := m.try()
		m.must(err)
		m.hasLive(`c={"id":3,"day":4} d={"id":4,"day":0} e={"id":1,"day":1}`) // d has the first schema, and gets the default
	}
}
