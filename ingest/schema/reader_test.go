package schema

import (
	"encoding/binary"
	"encoding/json/jsontext"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/avro"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

// registryOf has schemas with the ids 1, 2 and so on. Those with a message are Protobuf.
func registryOf(texts ...string) Registry {
	return Registry{ByID: func(id int) (Text, error) {
		switch {
		case id > len(texts):
			return Text{}, ErrData
		case strings.Contains(texts[id-1], "message "):
			return Text{Type: "PROTOBUF", Text: `syntax = "proto3"; ` + texts[id-1]}, nil
		}
		return Text{Text: texts[id-1]}, nil
	}}
}

func framed(id byte, data string) []byte { return append([]byte{0, 0, 0, 0, id}, data...) }

// rowOf is the schema of a record with the field x.
func rowOf(typ string) string {
	return `{"type":"record","name":"Row","namespace":"shop-db.1st","fields":[{"name":"x","type":` + typ + `}]}`
}

const (
	entryMap   = `message R { repeated .R.Pair tags = 1; message Pair { option map_entry = true; int32 key = 1; string value = 2; } message In { int32 n = 1; } }`
	protoMoney = `import "confluent/type/decimal.proto"; message R { confluent.type.Decimal x = 1 [(confluent.field_meta) = {
		params: [ { value: "9", key: "precision" }, { key: "scale", value: "2" } ] }]; }`
	unset = `message R { optional string a = 1; oneof o { int32 b = 2; int32 c = 3; } }`
)

var older = Style{BytesByContent: true, IsMerged: true, IsUnsent: func(v jsontext.Value) bool { return string(v) == `"?"` }}

var shapes = []struct {
	schema, data string
	style        Style
	want         string
}{
	{schema: rowOf(`"string","default":null,"order":"up"`), data: "\x02a", want: `{"x":"a"}`},
	{schema: rowOf(`{"type":"string","logicalType":"date"}`), data: "\x02a", want: `{"x":"a"}`},
	{schema: rowOf(`{"type":"bytes","logicalType":"decimal","precision":1,"scale":2}`), data: "\x02\x05", want: `{"x":0.05}`},
	{schema: rowOf(`{"type":"bytes","logicalType":"big-decimal"}`), data: "\x08\x04\x04\xce\x04", want: `{"x":12.30}`},
	{schema: rowOf(`{"type":"map","values":["null","Row"]}`), data: "\x05\x14\x02b\x00\x02a\x00\x02b\x02\x00\x00", want: `{"x":{"a":null,"b":{"x":{}}}}`},
	{schema: rowOf(`["null","bytes"]`), data: "\x00", want: `{"x_base64":null}`},
	{schema: rowOf(`["null","bytes"]`), data: "\x02\x02a", want: `{"x_base64":"YQ=="}`},
	{schema: rowOf(`{"type":"array","items":"bytes"}`), data: "\x04\x02\xff\x08/w==\x00", want: `{"x_base64":["/w==","L3c9PQ=="]}`},
	{rowOf(`["null","bytes"]`), "\x00", older, `{"x":null,"x_base64":null}`},
	{rowOf(`"bytes"`), "\x02\xff", older, `{"x_base64":"/w==","x":null}`},
	{rowOf(`"bytes"`), "\x02?", older, `{"x":"?"}`},
	{schema: rowOf(`["float","double","boolean",{"type":"fixed","name":"D","size":12,"logicalType":"duration"},{"type":"enum","name":"E","symbols":["a-b"]}]`), data: "\x08\x00", want: `{"x":{"E":"a-b"}}`},
	{schema: entryMap, data: "\x00\x0a\x05\x08\x07\x12\x01a", want: `{"tags":{"7":"a"}}`},
	{schema: entryMap, data: "\x04\x00\x02\x08\x07", want: `{"n":7}`},
	{schema: protoMoney, data: "\x00\x0a\x05\x0a\x01\x05\x18\x02", want: `{"x":0.05}`},
	{schema: `option (a.b) = 1; message R { option (confluent.message_meta).doc = "x"; bytes x = 1 [(buf.validate.field).required = true]; }`, data: "\x00", want: `{"x_base64":""}`},
	{schema: `import "google/type/date.proto"; import "google/type/timeofday.proto"; import "google/type/money.proto";
		message R { google.type.Date d = 1; google.type.TimeOfDay t = 2; google.type.Money m = 3; }`,
		data: "\x00\x0a\x07\x08\xea\x0f\x10\x01\x18\x02\x12\x02\x08\x03\x1a\x02\x10\x05", want: `{"d":"2026-01-02","t":"03:00:00","m":{"currency_code":"","units":5,"nanos":0}}`},
	{unset, "\x00\x10\x01", Style{}, `{"b":1}`},
	{unset, "\x00\x10\x01", Style{IsMerged: true}, `{"b":1,"c":null}`},
	{unset, "\x00\x10\x01", Style{UnsetIsNull: true}, `{"a":null,"b":1,"c":null}`},
}

func TestSchemasAreReadAsRegistriesHaveThem(t *testing.T) {
	for _, s := range shapes {
		r := Reader{Decoder: FromRegistry(registryOf(s.schema)), Style: s.style}
		if got, err := r.Value(framed(1, s.data), nil); err != nil || string(got.JSON) != s.want {
			t.Errorf("%s: got %s, %v, want %s", s.schema, got.JSON, err, s.want)
		}
	}
	imports := `import "confluent/meta.proto"; import "google/protobuf/timestamp.proto"; `
	for name := range strings.FieldsSeq("calendar_period color date datetime dayofweek decimal expr fraction interval latlng money month phone_number postal_address quaternion timeofday") {
		imports += `import "google/type/` + name + `.proto"; `
	}
	if _, err := FromRegistry(registryOf(imports + "message R {}")).Value(framed(1, "\x00")); err != nil {
		t.Error(err)
	}
}

func TestAHeaderCanNameTheSchema(t *testing.T) {
	registry := registryOf(entryMap)
	registry.ByGUID = func(guid string) (Text, error) {
		if guid != "61616161-6161-6161-6161-616161616161" {
			return Text{}, ErrData
		}
		return registry.ByID(1)
	}
	r := Reader{Decoder: FromRegistry(registry)}
	for _, header := range [][]byte{framed(1, "\x04\x00\x02"), []byte("\x01aaaaaaaaaaaaaaaa\x04\x00\x02")} {
		key, keyErr := r.Key([]byte("\x08\x06"), header, nil)
		value, err := r.Value([]byte("\x08\x07"), header)
		if got := string(key.JSON) + string(value.JSON); got != `{"n":6}{"n":7}` {
			t.Errorf("%q: got %s, %v, %v", header, got, keyErr, err)
		}
	}
}

func TestALongIsNoKeyWithASchema(t *testing.T) {
	registry := registryOf(rowOf(`"long"`), `"long"`, `"int"`, "no schema", `"bytes"`)
	registry.Subjects = func(id int) ([]string, error) {
		return []string{"", "t-value", "t-key", "other-key", "", "t-key"}[id : id+1], nil
	}
	const number = "\x80\x80\x01" // 8192
	value := framed(1, number)
	for name, tt := range map[string]struct {
		key, value []byte
		earlier    string
		want       string
	}{
		"no such id":                 {binary.BigEndian.AppendUint64(nil, 1_700_000_000_000), value, "", ""},
		"other data":                 {framed(2, "\x00\x00\x00"), value, "", ""},
		"the schema of values":       {framed(1, number), nil, "", ""},
		"the keys of another topic":  {framed(3, number), value, "", ""},
		"a schema that is wrong":     {framed(4, number), value, "", ""},
		"after other longs":          {framed(2, number), nil, "\x00\x00\x00\x00\x00\x00\x00\x05", ""},
		"the keys of this topic":     {framed(2, number), value, "", "8192"},
		"after other decoded keys":   {framed(3, number), value, "7", "8192"},
		"bytes without their length": {framed(5, "\xff\xfe\xfd"), value, "\xff", "\xff\xfe\xfd"},
	} {
		r := Reader{Decoder: FromRegistry(registry)}
		if tt.earlier != "" {
			r.Earlier = func() ([][]byte, error) { return [][]byte{[]byte(tt.earlier)}, nil }
		}
		got, err := r.Key(tt.key, nil, tt.value)
		if got.Bare != nil {
			got.JSON = got.Bare
		}
		if err != nil || string(got.JSON) != tt.want {
			t.Errorf("%s: got %q, %v", name, got.JSON, err)
		}
	}
	down := errors.New("the registry is down")
	if _, _, err := Registered(func(int) (Text, error) { return Text{}, down }).Key(framed(2, number)); !errors.Is(err, down) {
		t.Errorf("without a registry: %v", err)
	}
}

func TestSmallDataCannotTakeMuchMemory(t *testing.T) {
	count := func(n int64) string { return string(binary.AppendVarint(nil, n)) }
	for _, tt := range []struct{ schema, data, want string }{
		{`{"type":"array","items":"null"}`, count(1<<40) + "\x00", "--max-line"},
		{`{"type":"array","items":"null"}`, count(900_000) + "\x00", "--max-line"},
		{`"string"`, count(500_000) + strings.Repeat("\x00", 500_000), "--max-line"},
		{rowOf(`["null","Row"]`), strings.Repeat("\x02", 20_000), "nested"},
		{`{"type":"bytes","logicalType":"decimal","precision":9}`, count(1<<17) + strings.Repeat("a", 1<<17), "a decimal has"},
		{`message R { repeated R r = 1; }`, "\x00" + strings.Repeat("\x0a\x00", 400_000), "memory"},
	} {
		r := Reader{Decoder: FromRegistry(registryOf(tt.schema)), Style: Style{MaxBytes: 1 << 20}}
		if _, err := r.Value(framed(1, tt.data), nil); !errors.Is(err, ErrData) || !strings.Contains(err.Error(), tt.want) || cap(r.value.out) > 2<<20 {
			t.Errorf("%s: %v after %d bytes", tt.schema, err, cap(r.value.out))
		}
	}
}

func TestSchemasDeclareTheirTypes(t *testing.T) {
	of := func(k declared.Kind) declared.Type { return declared.Type{Kind: k} }
	for _, tt := range []struct {
		avro, protobuf, connect string
		want                    declared.Type
	}{
		{`"double"`, `message R { double x = 1; }`, `"type":"double"`, of(declared.Double)},
		{`{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`, protoMoney,
			`"type":"bytes","name":"` + connectDecimal + `","parameters":{"scale":"2","connect.decimal.precision":"9"}`, declared.Type{Kind: declared.Decimal, Precision: 9, Scale: 2}},
		{`{"type":"long","logicalType":"timestamp-micros"}`, `import "google/protobuf/timestamp.proto"; message R { google.protobuf.Timestamp x = 1; }`,
			`"type":"string","name":"` + zonedTimestamp + `"`, of(declared.Timestamp)},
		{`{"type":"array","items":"int"}`, `message R { repeated sint32 x = 1; }`, `"type":"array","items":{"type":"int16"}`, listOf(of(declared.Int))},
		{`{"type":"map","values":"long"}`, `message R { map<string, int64> x = 1; }`, `"type":"map","keys":{"type":"string"},"values":{"type":"int64"}`, mapOf(of(declared.Long))},
		{`"Row"`, `message R { R x = 1; }`, `"type":"other"`, of(declared.Any)},
	} {
		r := Reader{Decoder: FromRegistry(registryOf(rowOf(`["null",`+tt.avro+`]`), tt.protobuf))}
		ofAvro, err1 := r.Value(framed(1, "\x00"), nil)
		ofProtobuf, err2 := r.Value(framed(2, "\x00"), nil)
		var c Connect
		_, err3 := c.Plain([]byte(`{"type":"struct","fields":[{"field":"x",`+tt.connect+`}]}`), []byte(`{"x":null}`))
		want := fmt.Sprint(&declared.Type{Kind: declared.Struct, Fields: []declared.Field{{Name: "x", Type: tt.want}}})
		for i, got := range []*declared.Type{ofAvro.Types, ofProtobuf.Types, c.Types()} {
			if fmt.Sprint(got) != want {
				t.Errorf("%s, format %d: got %v, %v, want %s", tt.avro, i, got, errors.Join(err1, err2, err3), want)
			}
		}
	}
}

// FuzzDecodersWriteJSON also wants the same JSON for Avro that the library has read and written again.
func FuzzDecodersWriteJSON(f *testing.F) {
	var readers []*Reader
	var peers []*avro.Schema
	for i, s := range shapes {
		s.style.MaxBytes = 1 << 16
		readers = append(readers, &Reader{Decoder: FromRegistry(registryOf(s.schema)), Style: s.style})
		peer, _ := avro.Parse(withoutChecks(s.schema), avro.WithLaxNames(nil)) // nil for Protobuf
		peers = append(peers, peer)
		f.Add(uint8(i), s.data)
	}
	f.Fuzz(func(t *testing.T, shape uint8, data string) {
		r, peer := readers[int(shape)%len(shapes)], peers[int(shape)%len(shapes)]
		d, err := r.Value(framed(1, data), nil)
		got := string(d.JSON)
		if err != nil && !errors.Is(err, ErrData) || err == nil && !jsontext.Value(got).IsValid() {
			t.Fatalf("got %q, %v", got, err)
		}
		if peer == nil || err != nil || strings.Contains(got, "\ufffd") {
			return
		}
		var v any
		if _, err := peer.Decode([]byte(data), &v, avro.TaggedUnions()); err != nil {
			return // it has other limits
		}
		again, err := peer.AppendEncode(framed(1, ""), v)
		if err == nil {
			d, err = r.Value(again, nil)
		}
		if err != nil || string(d.JSON) != got {
			t.Fatalf("got %s, and through the library %s, %v", got, d.JSON, err)
		}
	})
}
