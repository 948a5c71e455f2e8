package format

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/segments"
)

// decode reads a line.
func (f *messageLines) read(text string) (rec Record, err error) {
	f.reset()
	err = f.decode([]byte(text), &rec)
	return rec, err
}

func at(text string) segments.Null[segments.Position] {
	p, err := segments.ParsePosition(text)
	if err != nil {
		panic(err)
	}
	return segments.Some(p)
}

// message is a message as a line gives it, with more set by f.
func message(f func(*segments.Message)) segments.Message {
	m := segments.Message{Position: segments.None, BatchSize: 1, PublishTime: Untimed}
	if f != nil {
		f(&m)
	}
	return m
}

func keyed(key, value string) segments.Message {
	return message(func(m *segments.Message) { m.Key, m.Value = []byte(key), []byte(value) })
}

func line(ms ...segments.Message) Record { return Record{Messages: ms} }

// TestALineSaysWhatItSays decodes lines that are right.
func TestALineSaysWhatItSays(t *testing.T) {
	for text, want := range map[string]Record{
		`{"key":"k","value":"v"}`:                                line(keyed("k", "v")),
		" {\t\"key\" : \"k\" , \"value\" : \"v\" } \r":           line(keyed("k", "v")),
		`{"k\u0065y":"\u006B","value":"v"}`:                      line(keyed("k", "v")),
		`{"Key":"x","KEY":"y","key":"k","value":"v"}`:            line(keyed("k", "v")),
		`{"a":{"key":[1,{"b":null}]},"key":"k","value":"v"}`:     line(keyed("k", "v")),
		`{"a":1,"a":-2.5e+7,"a":0.1E-2,"key":"k","value":"v"}`:   line(keyed("k", "v")),
		`{"a":[],"b":{},"c":true,"d":false,"key":"","value":""}`: line(keyed("", "")),
		`{"key":"a\"\\\/\b\f\n\r\t\u0000\u00e9\uD83D\ude00z","value":"é😀"}`: line(
			keyed("a\"\\/\b\f\n\r\t\x00é😀z", "é😀")),

		// Null, empty and absent are three things.
		`{"value":null}`:                         line(message(nil)),
		`{"value_base64":null}`:                  line(message(nil)),
		`{"value":""}`:                           line(message(func(m *segments.Message) { m.Value = []byte{} })),
		`{"value_base64":""}`:                    line(message(func(m *segments.Message) { m.Value = []byte{} })),
		`{"key":null,"value":"v"}`:               line(message(func(m *segments.Message) { m.Value = []byte("v") })),
		`{"key":"","value":null}`:                line(message(func(m *segments.Message) { m.Key = []byte{} })),
		`{"key_base64":"","value":null}`:         line(message(func(m *segments.Message) { m.Key = []byte{} })),
		`{"ordering_key":"","value":null}`:       line(message(func(m *segments.Message) { m.OrderingKey = []byte{} })),
		`{"ordering_key_base64":"","value":"v"}`: line(message(func(m *segments.Message) { m.OrderingKey, m.Value = []byte{}, []byte("v") })),
		`{"id":null,"batch":null,"batch_size":null,"key":null,"value":null,"publish_time":null,"event_time":null,` +
			`"producer":null,"sequence":null,"epoch":null,"txn":null,"ordering_key":null,"properties":null,"marker":null,` +
			`"low_water_mark":null}`: line(message(nil)),

		`{"key_base64":"/w==","value_base64":"AAE=","ordering_key_base64":"/+8="}`: line(message(func(m *segments.Message) {
			m.Key, m.Value, m.OrderingKey = []byte{0xff}, []byte{0, 1}, []byte{0xff, 0xef}
		})),
		`{"value":null,"publish_time":"2026-01-02T03:04:05.678Z","event_time":"2026-01-02T04:04:05.6789999+01:00"}`: line(
			message(func(m *segments.Message) {
				m.PublishTime, m.EventTime = 1767323045678, segments.Some[segments.Millis](1767323045678)
				m.EventNanos = 999_900
			})),
		`{"value":null,"publish_time":"1969-12-31T23:59:59.9999Z","event_time":"0000-01-01T00:00:00Z"}`: line(
			message(func(m *segments.Message) {
				m.PublishTime, m.EventTime = -1, segments.Some[segments.Millis](-62167219200000)
			})),
		`{"value":null,"producer":"","sequence":"-9223372036854775808","epoch":-2147483648}`: line(message(func(m *segments.Message) {
			m.Producer, m.Sequence, m.Epoch = segments.Some(""), segments.Some[int64](-1<<63), segments.Some[int32](-1<<31)
		})),
		`{"value":null,"producer":"p","sequence":9223372036854775807,"epoch":2147483647}`: line(message(func(m *segments.Message) {
			m.Producer, m.Sequence, m.Epoch = segments.Some("p"), segments.Some[int64](1<<63-1), segments.Some[int32](1<<31-1)
		})),
		`{"value":null,"txn":"18446744073709551615,0"}`: line(message(func(m *segments.Message) {
			m.Txn = segments.Some(segments.TxnID{Most: 1<<64 - 1})
		})),
		`{"value":null,"properties":[]}`: line(message(nil)),
		`{"value":null,"properties":[{"key":"x","value":"1"},{"value":"","key":"x","a":1,"txn":2},{"key":"","value":null},{"key":"y","value_base64":"/w=="}]}`: line(
			message(func(m *segments.Message) {
				m.Properties = []segments.Property{{Key: "x", Value: []byte("1")}, {Key: "x", Value: []byte{}}, {Key: ""}, {Key: "y", Value: []byte{0xff}}}
			})),

		// Keys and values that are no strings, but other JSON.
		`{"key":{"b":"\u0061","a":1.0},"value":{"b": 1.50, "a":["\u0061"]}}`: line(keyed(`{"a":1.0,"b":"a"}`, `{"b":1.50,"a":["\u0061"]}`)),
		`{"key":7,"value":false}`: line(keyed("7", "false")),

		// Positions, batches and markers.
		`{"id":"3:0","key":"k","value":"v"}`:                {ID: at("3:0"), Messages: []segments.Message{keyed("k", "v")}},
		`{"id":"3:0","batch_size":1,"key":"k","value":"v"}`: {ID: at("3:0"), Messages: []segments.Message{keyed("k", "v")}},
		`{"id":"3:0:1","batch_size":2,"value":null}`: {ID: at("3:0:1"), Messages: []segments.Message{
			message(func(m *segments.Message) { m.BatchSize = 2 })}},
		`{"batch":[{"value":null}]}`: {Batch: true, Messages: []segments.Message{message(nil)}},
		`{"id":"9223372036854775807:0","batch":[{"value":null,"txn":"1,4"} , {"value":"v","properties":[{"key":"a","value":"b"}]}]}`: {
			ID: at("9223372036854775807:0"), Batch: true, Messages: []segments.Message{
				message(func(m *segments.Message) { m.BatchSize, m.Txn = 2, segments.Some(segments.TxnID{Most: 1, Least: 4}) }),
				message(func(m *segments.Message) {
					m.BatchSize, m.Value, m.Properties = 2, []byte("v"), []segments.Property{{Key: "a", Value: []byte("b")}}
				}),
			}},
		`{"txn":"1,4","marker":"commit"}`: {Kind: segments.KindCommit, Txn: segments.TxnID{Most: 1, Least: 4}},
		`{"marker":"abort","txn":"1,4","id":"3:2","low_water_mark":"18446744073709551615","publish_time":"2026-01-02T03:04:05Z","x":1}`: {
			ID: at("3:2"), Kind: segments.KindAbort, Txn: segments.TxnID{Most: 1, Least: 4}, Mark: segments.Some[uint64](1<<64 - 1)},
		`{"txn":"1,4","marker":"commit","low_water_mark":0}`: {
			Kind: segments.KindCommit, Txn: segments.TxnID{Most: 1, Least: 4}, Mark: segments.Some[uint64](0)},
	} {
		d := messageLines{}
		// Twice with one decoder, and something else between: nothing is left.
		for range 2 {
			got, err := d.read(text)
			if err != nil {
				t.Errorf("%s: %v", text, err)
				break
			}
			if len(got.Messages) == 0 {
				got.Messages = nil
			}
			for i := range got.Messages {
				got.Messages[i].Position = segments.None // which has the index of a batch
			}
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%s\ngot  %+v\nwant %+v", text, got, want)
			}
			other := `{"id":"1:1:0","batch_size":3,"key_base64":"AAAA","value":"x","properties":[{"key":"q","value":"q"}]}`
			if _, err := d.read(other); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestABadLineIsRefused(t *testing.T) {
	for want, list := range map[string][]string{
		"": { // what is no JSON
			"", `{"key":"k1","value":`, `{"key":"k1","value":"v`, `{"key":"k1","value":"v\`, `{"key":"k1","value":"v"`, `{"key":"k1" "value":"v"}`,
			`{"key":"k1","value":"v",}`, `{"key" "k1"}`, `{key:"k1"}`, "{\"value\":\"a\nb\"}", `{"value":"\x"}`, `{"value":nul}`, `{"value":null,"x":tru}`,
			`{"value":null,"x":01}`, `{"value":null,"x":nan}`, `{"value":null,"x":[1,]}`,
		},
		"something follows the object": {`{"value":null} {"value":null}`, `{"value":null}]`, "{\"value\":null}\x00"},
		"want an object":               {"null", "7", `[{"value":null}]`, `"x"`},
		"invalid UTF-8":                {"{\"value\":\"\xff\"}", "{\"x\":\"\xc3\",\"value\":null}", "{\"value\":\"\xed\xa0\x80\"}"},
		"invalid surrogate pair":       {`{"value":"\ud800"}`, `{"value":"\ud83dx"}`, `{"value":"\ude00\ud83d"}`, `{"value":null,"x":{"a":"\ud800"}}`},

		`neither "value" nor "value_base64"`: {`{"key":"k8","valu":"1"}`, `{}`, `{"batch":[{"value":null},{"key":"a"}]}`},
		`"key" is there twice`:               {`{"key":"a","key":"a","value":null}`, `{"key":null,"key":null,"value":null}`, `{"key":"a","k\u0065y":"a","value":null}`},
		"a text and its base64": {
			`{"key":"a","key_base64":"YQ==","value":null}`, `{"value":null,"value_base64":"YQ=="}`, `{"ordering_key":"a","ordering_key_base64":"YQ==","value":null}`,
		},

		`"producer": a number, want a string`: {`{"value":null,"producer":1}`},
		"want a string":                       {`{"key_base64":1,"value":null}`, `{"value":null,"ordering_key":{}}`, `{"value":null,"id":3}`, `{"value":null,"properties":[{"key":null,"value":"b"}]}`},
		"not base64":                          {`{"value_base64":"AAE"}`, `{"value_base64":"AAF="}`, `{"value_base64":"A*E="}`, `{"value_base64":"AA\nE="}`, `{"value_base64":"_w=="}`},
		"whole number of 32 bits":             {`{"value":null,"epoch":1.0}`, `{"value":null,"epoch":1e3}`, `{"value":null,"epoch":2147483648}`},
		"whole number of 64 bits":             {`{"value":null,"sequence":"9223372036854775808"}`, `{"value":null,"sequence":""}`, `{"marker":"commit","txn":"1,4","low_water_mark":-1}`},
		"not a transaction id":                {`{"value":null,"txn":"1"}`, `{"value":null,"txn":"01,4"}`},
		"not a position":                      {`{"value":null,"id":"3"}`, `{"value":null,"id":"03:0"}`, `{"value":null,"id":"3:9223372036854775808"}`},
		"no place for a message":              {`{"value":null,"id":"-1:-1"}`},
		"not a time": {
			`{"value":null,"publish_time":""}`, `{"value":null,"publish_time":"2026-01-02"}`, `{"value":null,"publish_time":"2026-01-02T03:04:05"}`,
			`{"value":null,"publish_time":"2026-02-30T03:04:05Z"}`, `{"value":null,"publish_time":"999999999-01-02T03:04:05Z"}`, `{"value":null,"event_time":"+2026-01-01T00:00:00Z"}`,
		},
		"an object, want a list": {`{"value":null,"properties":{"a":"b"}}`, `{"batch":{}}`},
		`property 1: want a "key"`: {
			`{"value":null,"properties":[{"key":"a","value":"b"},{"value":"b"}]}`, `{"value":null,"properties":[{"key":"a","value":"b"},{"key":"a"}]}`,
			`{"value":null,"properties":[{"key":"a","value":"b"},{"key":"a","value":"b","value_base64":"YQ=="}]}`,
		},

		`needs a "batch_size"`:                {`{"id":"3:1:0","value":null}`},
		"does not fit into a batch of 2":      {`{"id":"3:1:2","batch_size":2,"value":null}`},
		`needs an "id" with an index`:         {`{"id":"3:1","batch_size":2,"value":null}`, `{"batch_size":2,"value":null}`},
		"0 is not 1 to":                       {`{"id":"3:1:0","batch_size":0,"value":null}`},
		`"batch": no messages`:                {`{"batch":[]}`},
		"message 0: ":                         {`{"batch":[null]}`, `{"batch":[{"id":"3:1","value":null}]}`, `{"batch":[{"batch":[{"value":null}]}]}`, `{"batch":[{"txn":"1,4","marker":"commit"}]}`, `{"batch":[{"value":null,"batch_size":1}]}`},
		`goes inside the messages of a batch`: {`{"batch":[{"value":null}],"key":"a"}`, `{"batch":[{"value":null}],"value":null}`},
		"an entry of its own":                 {`{"id":"3:1:0","batch":[{"value":null}]}`, `{"marker":"commit","txn":"1,4","id":"3:1:0"}`},
		`a marker needs a "txn"`:              {`{"marker":"commit"}`},
		"neither commit nor abort":            {`{"marker":"rollback","txn":"1,4"}`},
		`a marker has no "value"`:             {`{"marker":"commit","txn":"1,4","value":null}`},
		`without a "marker"`:                  {`{"value":null,"low_water_mark":"3"}`},
	} {
		for _, text := range list {
			var d messageLines
			if got, err := d.read(text); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%s: got %+v, %v, want an error that says %q", text, got, err, want)
			}
		}
	}
}

// TestDeepNestingIsRefusedAndHarmless nests far deeper than a stack goes.
func TestDeepNestingIsRefusedAndHarmless(t *testing.T) {
	for _, c := range []struct{ open, close string }{{"[", "]"}, {`{"a":`, "}"}} {
		for depth, ok := range map[int]bool{900: true, 1_000_000: false} {
			text := `{"value":null,"x":` + strings.Repeat(c.open, depth) + "1" + strings.Repeat(c.close, depth) + "}"
			var d messageLines
			if _, err := d.read(text); (err == nil) != ok {
				t.Errorf("%s %d times: got %v", c.open, depth, err)
			}
		}
	}
}

// TestALongTextIsNotRepeatedInAnError makes errors about texts of a megabyte.
func TestALongTextIsNotRepeatedInAnError(t *testing.T) {
	long := strings.Repeat("é", 1<<19)
	for _, form := range []string{`{"id":%q}`, `{"txn":%q}`, `{"sequence":%q}`, `{"publish_time":%q}`, `{"marker":%q}`} {
		var d messageLines
		if _, err := d.read(fmt.Sprintf(form, long)); err == nil || len(err.Error()) > 300 {
			t.Errorf("%s: got an error of %d bytes", form, len(fmt.Sprint(err)))
		}
	}
}
