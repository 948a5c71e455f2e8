package schema

import (
	"bytes"
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"math/big"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/avro"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/dynamicpb"
)

func compacted(t *testing.T, json []byte) string {
	t.Helper()
	v := jsontext.Value(json)
	if err := v.Compact(); err != nil {
		t.Fatalf("%s is no JSON: %v", json, err)
	}
	return string(v)
}

func avroFile(text string) (*Decoder, error) {
	d, err := newAvro(Text{Text: text})
	return &Decoder{file: d}, err
}

// TestAvroValuesKeepTheirDigits, whatever type they have.
func TestAvroValuesKeepTheirDigits(t *testing.T) {
	at := time.Date(2026, 1, 2, 3, 4, 5, 678901000, time.UTC)
	for _, c := range []struct {
		schema string
		value  any
		want   string
	}{
		{`"long"`, int64(9007199254740993), "9007199254740993"},
		{`"float"`, float32(0.1), "0.1"},
		{`"string"`, "é", `"é"`},
		{`{"type":"bytes","logicalType":"decimal","precision":30,"scale":2}`, big.NewRat(-1250, 100), "-12.50"},
		{`{"type":"fixed","name":"d","size":16,"logicalType":"decimal","precision":38,"scale":0}`, new(big.Rat).SetInt(new(big.Int).Exp(big.NewInt(7), big.NewInt(40), nil)), "6366805760909027985741435139224001"},
		{`{"type":"int","logicalType":"date"}`, at, `"2026-01-02"`},
		{`{"type":"long","logicalType":"timestamp-micros"}`, at, `"2026-01-02T03:04:05.678901Z"`},
		{`{"type":"long","logicalType":"local-timestamp-millis"}`, at, `"2026-01-02T03:04:05.678"`},
		{`{"type":"long","logicalType":"time-micros"}`, 3*time.Hour + time.Microsecond, `"03:00:00.000001"`},
		{`{"type":"string","logicalType":"uuid"}`, "6b29fc40-ca47-1067-b31d-00dd010662da", `"6b29fc40-ca47-1067-b31d-00dd010662da"`},
		{`{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}`, at.UnixMicro(), `"2026-01-02T03:04:05.678901"`},
		{`{"type":"long","connect.name":"io.debezium.time.MicroTime"}`, -int64(838*time.Hour+59*time.Minute) / 1000, `"-838:59:00"`},
		{`{"type":"record","name":"io.debezium.data.VariableScaleDecimal","fields":[{"name":"scale","type":"int"},{"name":"value","type":"bytes"}]}`,
			map[string]any{"scale": int32(3), "value": []byte{0xff}}, "-0.001"},
		{`{"type":"map","values":["null","int","string"]}`, map[string]any{"b": nil, "a": "x"}, `{"a":"x","b":null}`},
		{`{"type":"array","items":["null","double",{"type":"enum","name":"n.E","symbols":["A"]},{"type":"fixed","name":"F","size":2},{"type":"record","name":"n.R","fields":[{"name":"r","type":"int"}]},
			{"type":"map","values":"n.R"},{"type":"array","items":"n.E"},{"type":"long","logicalType":"timestamp-millis"},{"type":"bytes","logicalType":"decimal","precision":4,"scale":1}]}`,
			[]any{nil, 0.5, map[string]any{"n.E": "A"}, map[string]any{"F": [2]byte{'a', 'b'}}, map[string]any{"n.R": map[string]any{"r": 1}},
				map[string]any{"map": map[string]any{"x": map[string]any{"r": 2}}}, []any{"A"}, at, big.NewRat(15, 10)},
			`[null,{"double":0.5},{"E":"A"},{"F":"ab"},{"R":{"r":1}},{"map":{"x":{"r":2}}},{"array":["A"]},{"long":"2026-01-02T03:04:05.678Z"},{"bytes":1.5}]`},
		{`{"type":"record","name":"shop.T","fields":[{"name":"z","type":"bytes"},{"name":"photo","type":"bytes"},{"name":"list","type":{"type":"array","items":"int"}},
			{"name":"next","type":["null","T"]},{"name":"kind","type":{"type":"enum","name":"K","symbols":["A","B"]}}]}`,
			map[string]any{"z": []byte("text"), "photo": []byte{0xff, 0}, "list": []any{1, 2}, "kind": "B", "next": map[string]any{
				"z": []byte{}, "photo": []byte{}, "list": []any{}, "kind": "A", "next": nil}},
			`{"z":"text","photo_base64":"/wA=","list":[1,2],"next":{"z":"","photo":"","list":[],"next":null,"kind":"A"},"kind":"B"}`},
	} {
		data, err := avro.MustParse(c.schema).Encode(c.value)
		if err != nil {
			t.Fatal(c.schema, err)
		}
		d, err := avroFile(c.schema)
		if err != nil {
			t.Fatal(c.schema, err)
		}
		got, err := d.Value(data)
		if err != nil || compacted(t, got) != c.want {
			t.Errorf("%s: got %s, %v, want %s", c.schema, got, err, c.want)
		}
		if _, err := d.Value(append(data, 0)); !errors.Is(err, ErrData) {
			t.Errorf("%s: a byte more is no error: %v", c.schema, err)
		}
		for i := range 8 * len(data) { // damaged data is an error or another value, and never a panic
			damaged := bytes.Clone(data)
			damaged[i/8] ^= 1 << (i % 8)
			_, _ = d.Value(damaged)
			_, _ = d.Value(damaged[:i/8])
		}
	}
}

const shop = `syntax = "proto3"; package shop;
import "google/protobuf/timestamp.proto"; import "google/protobuf/wrappers.proto"; import "confluent/type/decimal.proto";
message Other {}
message Order {
	int64 id = 1; uint64 big = 2; optional int32 unset = 3; bytes photo = 4; Kind kind = 5; float share = 6;
	google.protobuf.Timestamp at = 7; google.protobuf.Int64Value many = 8; confluent.type.Decimal price = 9;
	repeated Line lines = 10; map<int32, string> names = 11; string note = 12;
	message Line { string sku = 1; }
}
enum Kind { NEW = 0; PAID = 1; }`

func TestProtobufMessagesKeepTheirDigits(t *testing.T) {
	file := filepath.Join(t.TempDir(), "shop.proto")
	if err := os.WriteFile(file, []byte(shop), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(file); err == nil || !strings.Contains(err.Error(), "Other, Order") {
		t.Errorf("two messages, and none is named: got %v", err)
	}
	d, err := Open(file + ":Order")
	if err != nil {
		t.Fatal(err)
	}
	m := dynamicpb.NewMessage(d.file.(*protobuf).file.Messages().ByName("Order"))
	err = protojson.Unmarshal([]byte(`{"id":"-9007199254740993","big":"18446744073709551615","photo":"/w==","kind":"PAID","share":0.1,
		"at":"2026-01-02T03:04:05.678901Z","many":"7","price":{"value":"BNI=","scale":2},"lines":[{"sku":"a"},{}],"names":{"7":"x"}}`), m)
	if err != nil {
		t.Fatal(err)
	}
	data, err := proto.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	const want = `{"id":-9007199254740993,"big":18446744073709551615,"photo_base64":"/w==","kind":"PAID","share":0.1,` +
		`"at":"2026-01-02T03:04:05.678901Z","many":7,"price":12.34,"lines":[{"sku":"a"},{"sku":""}],"names":{"7":"x"},"note":""}`
	if got, err := d.Value(data); err != nil || compacted(t, got) != want {
		t.Errorf("got %s, %v", got, err)
	}
	if _, err := d.Value(append(data, 0xa0, 1, 1)); !errors.Is(err, ErrData) { // field 20
		t.Errorf("a field without a schema is no error: %v", err)
	}

	r := Registered(func(id int) (Text, error) { return Text{Type: "PROTOBUF", Text: shop}, nil })
	line := append([]byte{0, 0, 0, 0, 7, 4, 2, 0}, "\n\x01a"...) // message 1 of the file, and 0 of that
	if got, err := r.Value(line); err != nil || string(got) != `{"sku":"a"}` {
		t.Errorf("got %s, %v", got, err)
	}
	for _, wrong := range []string{"", "\x00", "{}", "\x00\x00\x00\x00\x07", "\x00\x00\x00\x00\x07\x02\x10", "\x00\x00\x00\x00\x07\x03"} {
		if _, err := r.Value([]byte(wrong)); !errors.Is(err, ErrData) {
			t.Errorf("%q: got %v", wrong, err)
		}
	}
}

func TestKeysWithoutASchemaStay(t *testing.T) {
	r := Registered(func(id int) (Text, error) { return Text{Text: `"string"`}, nil })
	for _, key := range [][]byte{nil, []byte("k1"), {0, 0, 0, 7}, binary.BigEndian.AppendUint64(nil, 7)} {
		if _, ok, err := r.Key(key); ok || err != nil {
			t.Errorf("%q: got %v, %v", key, ok, err)
		}
	}
	if got, ok, err := r.Key([]byte("\x00\x00\x00\x00\x07\x04k1")); string(got) != `"k1"` || !ok || err != nil {
		t.Errorf("got %s, %v, %v", got, ok, err)
	}
}

// TestConnectIsMadePlain, but for what a database did not send.
func TestConnectIsMadePlain(t *testing.T) {
	const schema = `{"type":"struct","fields":[
		{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},
		{"field":"any","type":"struct","name":"io.debezium.data.VariableScaleDecimal"},
		{"field":"day","type":"int32","name":"io.debezium.time.Date"},
		{"field":"at","type":"int64","name":"io.debezium.time.ZonedTimestamp"},
		{"field":"local","type":"int64","name":"io.debezium.time.NanoTimestamp"},
		{"field":"instant","type":"int64","name":"org.apache.kafka.connect.data.Timestamp"},
		{"field":"days","type":"array","items":{"type":"int32","name":"org.apache.kafka.connect.data.Date"}},
		{"field":"map","type":"map","keys":{"type":"int32"},"values":{"type":"int32","name":"org.apache.kafka.connect.data.Time"}},
		{"field":"unsent","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"0"}}]}`
	const payload = `{"price": "BNI=", "any":{"scale":0,"value":"AQ=="},"day":null,"at":"2026-01-02T03:04:05+02:00","local":1767323045678901234,
		"instant":1767323045678,"days":[0, -1],"map":[[1,1000]],"unsent":"Xw==","other":[1]}`
	c := Connect{Keep: func(v jsontext.Value) bool { return string(v) == `"Xw=="` }}
	got, err := c.Plain(jsontext.Value(schema), jsontext.Value(payload))
	const want = `{"price":12.34,"any":1,"day":null,"at":"2026-01-02T03:04:05+02:00","local":"2026-01-02T03:04:05.678901234",` +
		`"instant":"2026-01-02T03:04:05.678Z","days":["1970-01-01","1969-12-31"],"map":[[1,"00:00:01"]],"unsent":"Xw==","other":[1]}`
	if err != nil || compacted(t, got) != want {
		t.Errorf("got %s, %v", got, err)
	}
	for _, wrong := range []string{`{"price":true}`, `{"day":"x"}`, `{"any":7}`, `{"price":""}`} {
		if got, err := c.Plain(jsontext.Value(schema), jsontext.Value(wrong)); !errors.Is(err, ErrData) {
			t.Errorf("%s: got %s, %v", wrong, got, err)
		}
	}
}

func BenchmarkAvro(b *testing.B) {
	const schema = `{"type":"record","name":"Order","fields":[{"name":"customer","type":"long"},{"name":"price","type":{"type":"bytes","logicalType":"decimal","precision":10,"scale":2}},
		{"name":"status","type":["null","string"]},{"name":"at","type":{"type":"long","logicalType":"timestamp-micros"}},{"name":"note","type":"string"}]}`
	data, err := avro.MustParse(schema).Encode(map[string]any{"customer": 1234, "price": big.NewRat(125, 10), "status": "paid", "at": time.Unix(1e9, 0), "note": "a short text"})
	if err != nil {
		b.Fatal(err)
	}
	d, err := avroFile(schema)
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		if _, err := d.Value(data); err != nil {
			b.Fatal(err)
		}
	}
}
