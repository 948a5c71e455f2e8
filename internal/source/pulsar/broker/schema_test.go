package broker

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The types of schemas in the protocol.
const (
	stringSchema   = 1
	jsonSchema     = 2
	protobufSchema = 3
	avroSchema     = 4
	int32Schema    = 8
	keyValueSchema = 15
	nativeSchema   = 20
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
		{"PROTOBUF_NATIVE", string(itemSchema(t)), "\x08\x01", `{"id":1,"tags":[]}`},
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

func TestMessagesWithoutAVersionAreDecodedByTheSchemaOfTheTopic(t *testing.T) {
	w := newWorld(t, 0)
	w.AddSchema(stringSchema, nil)
	w.AddSchema(avroSchema, record(idField))
	w.AddSchema(avroSchema, record(idField+","+dayField))
	w.send("latest=\x02\x02 earlier=\x04 " + `json={"id":3}`)
	w.add()
	w.hasState(`earlier={"id":2} json={"id":3} latest={"id":1,"day":"1970-01-02"}`)
	w.hasDoubts()

	w.send("none=\x02\x02\x02")
	w.add()
	w.hasState(`earlier={"id":2} json={"id":3} latest={"id":1,"day":"1970-01-02"} ` + "none=\x02\x02\x02")
	w.hasDoubts(manifest.DoubtInput)
}

func TestTextWithoutAVersionIsNotTakenForBinaryInSilence(t *testing.T) {
	w := newWorld(t, 0)
	w.AddSchema(avroSchema, record(idField+`,{"name":"name","type":"string"}`))
	w.send(`a={"id":1,"name":"a"}`) // also fits the schema
	w.add()
	w.hasState(`a={"id":1,"name":"a"}`)
	w.hasDoubts()

	w = newWorld(t, 0)
	w.AddSchema(avroSchema, record(`{"name":"text","type":"string"}`))
	w.Send("in", brokertest.Single(brokertest.Text("a", ` {"id":1,"n":222}`))) // the length 16 is a space
	w.add()
	w.hasState(`a={"text":"{\"id\":1,\"n\":222}"}`)

	w = newWorld(t, 0)
	w.AddSchema(int32Schema, nil)
	w.send("a=\x00\x00\x04\xd2")
	w.add()
	w.hasState("a=1234")
	w.hasDoubts()
	w.send("b=1234")
	w.add()
	w.hasDoubts(manifest.DoubtInput)
}

func TestATopicWithUndecodedKeysKeepsTheirSpellingUntilAResync(t *testing.T) {
	w := newWorld(t, 0)
	w.send("\x02=\x02 \x04=\x02")
	w.add()
	w.AddSchema(keyValueSchema, brokertest.Pair(record(idField), record(idField)), "key.schema.type", "AVRO", "value.schema.type", "AVRO", "kv.encoding.type", "SEPARATED")
	w.send("\x02=\x06 \x04=-")
	w.add()
	w.hasState("\x02=\x06")
	w.hasWarned("--resync")

	w.ok(w.resync(resync.Options{}))
	w.send("\x06=\x02")
	w.add()
	w.hasState(`{"id":1}={"id":3} {"id":3}={"id":1}`)
}

func TestATopicThatBeginsWithVersionsAlsoDecodesMessagesWithoutOne(t *testing.T) {
	w := newWorld(t, 0)
	w.Send("in", brokertest.Single(brokertest.Text("a", "\x02")).WithSchema(w.AddSchema(avroSchema, record(idField))))
	w.add()
	w.send("b=\x04")
	w.add()
	w.hasState(`a={"id":1} b={"id":2}`)
	w.hasWarned()
}

func TestAMessageThatVersionsReadDifferentlyIsADoubt(t *testing.T) {
	w := newWorld(t, 0)
	w.AddSchema(avroSchema, record(dayField+","+idField))
	w.AddSchema(avroSchema, record(idField+","+dayField))
	w.send("a=\x02\x04")
	w.add()
	w.hasState(`a={"id":1,"day":"1970-01-03"}`)
	w.hasDoubts(manifest.DoubtInput)
}

func TestADeletedSchemaMakesBadRecords(t *testing.T) {
	w := newWorld(t, 0)
	version := w.AddSchema(avroSchema, record(idField))
	w.Send("in", brokertest.Batch(messages("a=\x02")...).WithSchema(version))
	w.add()
	w.Send("in", brokertest.Batch(messages("b=\x04 c=\x06")...).WithSchema(version))
	w.DeleteSchemas()
	w.send(`d={"id":4}`)
	w.fails(ingest.ErrBadRecord, "schema version 0 was deleted")

	w.set("rejects=" + filepath.Join(t.TempDir(), "rejects.ndjson"))
	added, err := w.try()
	if !errors.Is(err, ingest.ErrRejected) || added.Rejected != 2 {
		t.Fatalf("%d records were rejected: %v", added.Rejected, err)
	}
	w.isAcknowledged("13:2")
	if err := w.resync(resync.Options{}); !errors.Is(err, resync.ErrRefused) { // it cannot read a any more
		t.Errorf("the resync: %v", err)
	}
	w.hasState(`a={"id":1} d={"id":4}`)
}

func itemSchema(t *testing.T) []byte {
	return brokertest.NativeProtobuf(t, `package: "shop" message_type {name: "Other"} message_type {name: "Order" nested_type {name: "Item"
		field {name: "id" number: 1 type: TYPE_INT32 label: LABEL_OPTIONAL}
		field {name: "tags" number: 2 type: TYPE_STRING label: LABEL_REPEATED}
		field {name: "at" number: 3 type: TYPE_MESSAGE label: LABEL_OPTIONAL type_name: ".google.protobuf.Timestamp"}}}`, "shop.Order.Item")
}

func TestNativeProtobufIsDecoded(t *testing.T) {
	w := newWorld(t, 0)
	version := w.AddSchema(nativeSchema, itemSchema(t))
	w.Send("in", brokertest.Single(brokertest.Text("a", "\x08\x07\x12\x01x\x1a\x02\x08\x01")).WithSchema(version))
	w.add()
	w.send("b=\x08\x02")
	w.add()
	w.hasState(`a={"id":7,"tags":["x"],"at":"1970-01-01T00:00:01Z"} b={"id":2,"tags":[]}`)
	w.hasTypes(declared.Int, declared.List, declared.Timestamp)
	w.equal("it names the feature", strings.Contains(fmt.Sprint(w.latest().Features()), "pulsar_decoding"), true)
	w.hasWarned()
}

func TestATopicWithUndecodedProtobufKeepsItUntilAResync(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=\x08\x01")
	w.add()
	w.Send("in", brokertest.Single(brokertest.Text("b", "\x08\x02")).WithSchema(w.AddSchema(nativeSchema, itemSchema(t))))
	w.add()
	w.hasState("a=\x08\x01 b=\x08\x02")
	w.hasWarned("--resync")

	w.ok(w.resync(resync.Options{}))
	w.send("c=\x08\x03")
	w.add()
	w.hasState(`a={"id":1,"tags":[]} b={"id":2,"tags":[]} c={"id":3,"tags":[]}`)
}

func TestAResyncDoesNotBringBackAnErasedKeyByDecodingIt(t *testing.T) {
	w := newWorld(t, 0)
	w.send("\x08\x01=erased \x08\x02=kept")
	w.add()
	_, err := erase.Keys(t.Context(), w.topic, [][]byte{[]byte("\x08\x01")}, erase.Settings{})
	w.ok(err)
	w.AddSchema(keyValueSchema, brokertest.Pair(itemSchema(t), nil), "key.schema.type", "PROTOBUF_NATIVE", "value.schema.type", "STRING", "kv.encoding.type", "SEPARATED")
	w.ok(w.resync(resync.Options{}))
	w.hasState("\x08\x02=kept")
}

func TestProtobufThatPulsarDescribesIncompletelyIsWarnedOf(t *testing.T) {
	w := newWorld(t, 0)
	w.Send("in", brokertest.Single(brokertest.Text("a", "\x08\x01")).WithSchema(w.AddSchema(protobufSchema, record(idField))))
	w.ok(w.withMatch(func(m *source.Match) error {
		sample, err := m.Source.(source.Sampler).Sample(t.Context(), source.NewJob(m.Options, w.env), 10)
		w.equal("the warnings of a sample", len(sample.Warnings), 1)
		return err
	}))
	w.add()
	w.hasState("a=\x08\x01")
	w.hasWarned("--schema")
}

// Each case is imported at once, and message by message.
func TestAnEmptyPayloadDeletesUnlessItCanBeAValue(t *testing.T) {
	avroFile := filepath.Join(t.TempDir(), "r.avsc")
	if err := os.WriteFile(avroFile, record(idField), 0o600); err != nil {
		t.Fatal(err)
	}
	const row, event = `{"id":1}`, `{"op":"c","after":{"id":1},"source":{"table":"t"}}`
	for _, c := range []struct {
		name, value     string
		kind            int64
		definition      []byte
		option, setting string
		want            string
		isDoubt         bool
	}{
		{name: "Avro", value: "\x02", kind: avroSchema, definition: record(idField)},
		{name: "Avro in a file", value: "\x02", option: "schema=" + avroFile},
		{name: "JSON", value: row, kind: jsonSchema, definition: record(idField)},
		{name: "a number", value: "\x00\x00\x00\x01", kind: int32Schema},
		{name: "rows without a schema", value: row},
		{name: "rows as strings", value: row, kind: stringSchema},
		{name: "rows with their keys", value: row, option: "key=id"},
		{name: "rows that are merged", value: row, setting: "fold=partial"},
		{name: "rows of an event table", value: row, setting: "fold=all"},
		{name: "change events", value: event, option: "value=debezium"},
		{name: "texts without a schema", value: "text", want: "1="},
		{name: "strings", value: "text", kind: stringSchema, want: "1="},
		{name: "Protobuf", value: "\x08\x01", kind: nativeSchema, definition: itemSchema(t), want: `1={"id":0,"tags":[]}`, isDoubt: true},
		{name: "Protobuf with the setting", value: "\x08\x01", kind: nativeSchema, definition: itemSchema(t), setting: "empty_is_tombstone=true"},
	} {
		for _, isAtOnce := range []bool{true, false} {
			t.Run(fmt.Sprint(c.name, "/", isAtOnce), func(t *testing.T) {
				w := newWorld(t, 0, strings.Fields(c.option)...)
				if c.setting != "" {
					w.configure(c.setting)
				}
				if c.kind != 0 {
					w.AddSchema(c.kind, c.definition)
				}
				w.send("1=" + c.value)
				if !isAtOnce {
					w.add()
				}
				w.send("1=")
				w.add()
				w.hasState(c.want)
				w.equal("a doubt", len(w.latest().Doubts) > 0, c.isDoubt)
			})
		}
	}
}

func TestAnEmptyPayloadIsADoubtIfTheOtherValuesDoNotTell(t *testing.T) {
	for _, c := range []struct {
		name, stored, sent, want string
		isDoubt                  bool
	}{
		{name: "a new set of keys", sent: "a= b=", want: "a= b=", isDoubt: true},
		{name: "an existing set of keys", stored: "a= b=", sent: "a= c=", want: "a= b= c="},
		{name: "rows after empty values", stored: `a= b={"id":1}`, sent: "a=", want: `b={"id":1}`},
		{name: "rows among texts", sent: `a=text b={"id":1} a=`, want: `b={"id":1}`, isDoubt: true},
		{name: "rows after a text and an empty value", stored: "j=ping", sent: `a= b={"id":1}`, want: `a= b={"id":1} j=ping`, isDoubt: true},
		{name: "rows that are all deleted", stored: `a={"id":1} a=`, sent: "a=", want: ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t, 0)
			w.send(c.stored)
			w.add()
			w.env.NeedsKeys = true
			w.send(c.sent)
			w.add()
			w.hasState(c.want)
			w.equal("a doubt", w.latest().HasDoubt(manifest.DoubtInput), c.isDoubt)
		})
	}
}

func TestAResyncRemovesTheRowThatAnEmptyPayloadHasLeft(t *testing.T) {
	w := newWorld(t, 0)
	w.send("a=\x02 b=\x04 a=")
	w.add()
	w.hasState("a= b=\x04")
	w.AddSchema(avroSchema, record(idField))
	w.ok(w.resync(resync.Options{}))
	w.hasState(`b={"id":2}`)
}
