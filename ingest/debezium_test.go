package ingest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestEventsOfDebeziumBecomeRows(t *testing.T) {
	const source = `"source":{"connector":"postgresql","ts_ms":1700000000000,"table":"t"}`
	w := newWorld(t)
	in := `/*
 * A licence, with {"key":1,"value":null} in it.
 */
{"key":{"id":1},"value":{"before":null,"after":{"id":1,"n":1.50,"t":"a  \u00e9\"b"},` + source + `,"op":"c","ts_ms":1700000000100,"transaction":null}}
{ "key" : { "id" : 2 } , "value" : { "op" : "r" , "after" : { "id" : 2 , "big" : 12345678901234567890.000 } } }
/* one line */
{"key":{"schema":{"type":"struct"},"payload":{"id":1}},"value":{"schema":{"type":"struct"},"payload":{"before":{"id":1},"after":{"id":1,"n":2},` + source + `,"op":"u","ts_ms":1700000000200}}}
{"key":{"id":1},"value":{"before":{"id":1,"n":2},"after":null,` + source + `,"op":"d","ts_ms":1700000000300}}
{"key":{"id":1},"value":null}
{"key":{"id":3},"value":{"before":null,"after":{"id":3,"n":2},` + source + `,"op":"c","ts_ms":1700000000300}}
{"key":{"schema":null,"payload":{"id":2}},"value":{"schema":null,"payload":null}}
{"key":"text","value":{"op":"c","after":{"schema":1,"payload":2}}}
{"key":{"schema":1,"payload":2,"id":3},"value":{"op":"c","after":"{\"_id\": {\"$oid\": \"5\"}}"}}
`
	r := w.must(w.as(format.Debezium, []byte(in)))
	wantResult(t, r, "ingested 0:0..0:8, 9 messages, 0 duplicates, version 1")
	w.wantLog("debezium",
		`{"id":"0:0","key":"{\"id\":1}","value":"{\"id\":1,\"n\":1.50,\"t\":\"a  \\u00e9\\\"b\"}","publish_time":"2023-11-14T22:13:20.100Z","event_time":"2023-11-14T22:13:20.000Z"}`,
		`{"id":"0:1","key":"{\"id\":2}","value":"{\"id\":2,\"big\":12345678901234567890.000}"}`,
		`{"id":"0:2","key":"{\"id\":1}","value":"{\"id\":1,\"n\":2}","publish_time":"2023-11-14T22:13:20.200Z","event_time":"2023-11-14T22:13:20.000Z"}`,
		`tombstone {"id":"0:3","key":"{\"id\":1}","value":null,"publish_time":"2023-11-14T22:13:20.300Z","event_time":"2023-11-14T22:13:20.000Z"}`,
		`tombstone {"id":"0:4","key":"{\"id\":1}","value":null}`,
		`{"id":"0:5","key":"{\"id\":3}","value":"{\"id\":3,\"n\":2}","publish_time":"2023-11-14T22:13:20.300Z","event_time":"2023-11-14T22:13:20.000Z"}`,
		`tombstone {"id":"0:6","key":"{\"id\":2}","value":null}`,
		`{"id":"0:7","key":"\"text\"","value":"{\"schema\":1,\"payload\":2}"}`,
		`{"id":"0:8","key":"{\"id\":3,\"payload\":2,\"schema\":1}","value":"{\"_id\": {\"$oid\": \"5\"}}"}`,
	)
	// Under a name, comments count as the lines they are.
	wantResult(t, w.must(w.as(format.Debezium, []byte(in), named("db"))), "ingested 1:0..1:8, 9 messages, 0 duplicates, version 2")
	wantResult(t, w.must(w.as(format.Debezium, []byte(in+`{"key":9,"value":null}`), named("db"))), "ingested 2:0..2:0, 1 messages, 9 duplicates, version 3")
}

// TestDecimalsAndTimesArePlainIfTheirSchemaIsThere, in keys too, and a value that was not sent is noticed.
func TestDecimalsAndTimesArePlainIfTheirSchemaIsThere(t *testing.T) {
	const id = `{"field":"id","type":"struct","name":"io.debezium.data.VariableScaleDecimal"}`
	const row = `"type":"struct","fields":[` + id + `,{"field":"price","type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"}},` +
		`{"field":"at","type":"int64","name":"io.debezium.time.MicroTimestamp"}]`
	event := func(price string) string {
		return `{"key":{"schema":{"type":"struct","fields":[` + id + `]},"payload":{"id":{"scale":0,"value":"Bw=="}}},` +
			`"value":{"schema":{"type":"struct","fields":[{"field":"before",` + row + `},{"field":"after",` + row + `}]},` +
			`"payload":{"before":null,"after":{"id":{"scale":0,"value":"Bw=="},"price":"` + price + `","at":1767323045678901},"op":"c"}}}`
	}
	w := newWorld(t)
	w.must(w.as(format.Debezium, []byte(event("BNI="))))
	w.wantLog("decimals", `{"id":"0:0","key":"{\"id\":7}","value":"{\"id\":7,\"price\":12.34,\"at\":\"2026-01-02T03:04:05.678901\"}"}`)
	w.must(w.as(format.Debezium, []byte(event("X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="))))
	equal(t, "an unsent decimal", w.state(), []string{`{"id":7}={"at":"2026-01-02T03:04:05.678901","id":7,"price":12.34}`})
}

func TestEventsThatAreAboutNoRowAreSkipped(t *testing.T) {
	w := newWorld(t)
	in := `{"key":{"serverName":"db"},"value":{"ts_ms":1700000000000,"ts_us":1}}
{"key":{"id":"571:53195829"},"value":{"status":"BEGIN","id":"571:53195829","ts_ms":1486500577125,"event_count":null,"data_collections":null}}
{"key":{"databaseName":"inventory"},"value":{"source":{"ts_ms":1},"ts_ms":2,"databaseName":"inventory","schemaName":null,"ddl":"CREATE TABLE t","tableChanges":[]}}
{"key":{"prefix":"p"},"value":{"op":"m","ts_ms":2,"message":{"prefix":"p","content":"Zm9v"},"source":{"ts_ms":1}}}
`
	wantResult(t, w.must(w.as(format.Debezium, []byte(in))), "already_ingested -1:-1..-1:-1, 0 messages, 0 duplicates, version 0")
}

func TestValuesAloneNeedAKey(t *testing.T) {
	w := newWorld(t)
	in := `{"before":null,"after":{"id":1,"region":"eu","at":{"zip":"007"}},"op":"c"}
{"schema":null,"payload":{"before":{"id":1,"region":"eu","at":{"zip":"007"}},"after":{"id":1,"region":"us","at":{"zip":"007"}},"op":"u"}}
{"before":{"id":1},"after":{"id":1,"region":"us","at":{"zip" : "008"}},"op":"u"}
{"key":null,"value":{"before":null,"after":"{\"id\":2,\"region\":null,\"at\":{\"zip\":1.0}}","op":"r"}}
{"before":{"id":1,"region":"us","at":{"zip":"007"}},"after":null,"op":"d"}
{"key":{"k":1},"value":{"before":null,"after":{"id":1},"op":"c"}}
`
	r := w.must(w.as(format.Debezium, []byte(in), keyed("region,id,at.zip")))
	wantResult(t, r, "ingested 0:0..0:5, 7 messages, 0 duplicates, version 1")
	w.wantLog("keyed",
		`{"id":"0:0","key":"{\"id\":1,\"region\":\"eu\",\"zip\":\"007\"}","value":"{\"id\":1,\"region\":\"eu\",\"at\":{\"zip\":\"007\"}}"}`,
		`tombstone {"id":"0:1:0","batch_size":2,"key":"{\"id\":1,\"region\":\"eu\",\"zip\":\"007\"}","value":null}`,
		`{"id":"0:1:1","batch_size":2,"key":"{\"id\":1,\"region\":\"us\",\"zip\":\"007\"}","value":"{\"id\":1,\"region\":\"us\",\"at\":{\"zip\":\"007\"}}"}`,
		`{"id":"0:2","key":"{\"id\":1,\"region\":\"us\",\"zip\":\"008\"}","value":"{\"id\":1,\"region\":\"us\",\"at\":{\"zip\":\"008\"}}"}`,
		`{"id":"0:3","key":"{\"id\":2,\"region\":null,\"zip\":1.0}","value":"{\"id\":2,\"region\":null,\"at\":{\"zip\":1.0}}"}`,
		`tombstone {"id":"0:4","key":"{\"id\":1,\"region\":\"us\",\"zip\":\"007\"}","value":null}`,
		`{"id":"0:5","key":"{\"k\":1}","value":"{\"id\":1}"}`,
	)
	refuse(t, format.Debezium, []refused{
		{`{"before":null,"after":{"id":1},"op":"c"}`, `line 1: after: there is no "region"; its members are "id"`},
		{`{"before":null,"after":null,"op":"d"}`, "line 1: before: there is no row"},
		{`{"before":null,"after":[1],"op":"c"}`, "line 1: after: a row is an object"},
		{`{"before":null,"after":"[1]","op":"c"}`, `a row is an object`},
		{`{"before":null,"after":"{","op":"c"}`, "line 1: after: "},
	}, keyed("region"))
	refuse(t, format.Debezium, []refused{
		{`{"before":null,"after":{"id":1},"op":"c"}`, "line 1: after: the event has no key; name the key columns, as in --key id"},
		{`{"key":null,"value":{"before":{"id":1},"after":null,"op":"d"}}`, "line 1: before: the event has no key"},
		{`{"key":{"schema":null,"payload":null},"value":{"before":{"id":1},"after":null,"op":"d"}}`, "the event has no key"},
		{`null`, "line 1: a null without a key"},
		{`{"key":null,"value":null}`, "line 1: a null without a key"},
		{`{"value":null}`, "line 1: a null without a key"},
		{`{"key":{"id":1},"value":{"op":"x","after":{}}}`, `op "x" is none of`},
		{`{"key":{"id":1},"value":{"op":7}}`, `"op": a number`},
		{`{"key":{"id":1},"value":{"id":1,"name":"a"}}`, `line 1: no "op"`},
		{`{"id":1,"name":"a"}`, `line 1: no "op"`},
		{`{"key":{"id":1},"value":"text"}`, "line 1: a string, want an object"},
		{`{"key":{"id":1},"value":{}}`, `line 1: no "op"`},
		{`{"key":{"id":1},"value":{"op":"u","after":null}}`, "line 1: op u without a row"},
		{`{"key":{"id":1},"value":{"op":"c","op":"d","after":{}}}`, `"op" is there twice`},
		{`{"key":{"id":1},"key":{"id":2},"value":null}`, `"key" is there twice`},
		{`{"key":{"id":1},"value":{"op":"c","after":{},"ts_ms":"x"}}`, `"ts_ms": a string`},
		{`{"key":{"id":1},"value":{"op":"c","after":{},"source":{"ts_ms":1.5}}}`, `"ts_ms": 1.5 does not`},
		{`{"key":{"id":1},"value":`, "line 1: the text ends"},
		{`{"key":{"id":1},"value":null} x`, "after top-level value"},
		{"{\"key\":{\"id\":\"\xff\"},\"value\":null}", "invalid UTF-8"},
	})
	for _, path := range []string{",", "a,", "a..b", `a"b`, "\xff"} {
		s := newWorld(t).settings()
		s.Format.Name = format.Debezium
		keyed(path)(&s)
		if err := s.Validate(); err == nil || !strings.Contains(err.Error(), "key is") {
			t.Errorf("key %q: got %v", path, err)
		}
	}
}

// TestSamplesOfDebeziumAreRead reads a file of events in several forms. The second tier adds those of other
// projects: events one a line behind their licence, and events over many lines, put on one.
func TestSamplesOfDebeziumAreRead(t *testing.T) {
	w := newWorld(t)
	w.must(w.as(format.Debezium, read(t, "testdata/debezium/parcels.txt"), keyed("id")))
	var got []string
	for _, m := range w.rows() {
		got = append(got, fmt.Sprintf("%s=%s", m.Key, m.Value))
	}
	if want := []string{
		`{"id":1}={"id":1,"city":"Oslo","kg":2.5}`, `{"id":2}={"id":2,"city":"Lima","kg":0.25}`,
		`{"id":1}={"id":1,"city":"Oslo","kg":2.5,"floor":3}`, `{"id":2}=`,
	}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	for _, folder := range tier.Outside(t, "debezium") {
		readOutsideSamples(t, folder)
	}
}

func readOutsideSamples(t *testing.T, folder string) {
	for _, name := range tier.Outside(t, "debezium/table-*.txt") {
		w := newWorld(t)
		w.must(w.as(format.Debezium, read(t, name), keyed("id")))
		for _, m := range w.rows() {
			if !strings.HasPrefix(string(m.Key), `{"id":10`) || m.Value != nil && !json.Valid(m.Value) || strings.Contains(name, "with-delete") != (m.Value == nil) {
				t.Errorf("%s: got %s", name, show(&m))
			}
		}
	}
	one := func(name string) []byte {
		var b bytes.Buffer
		if err := json.Compact(&b, read(t, filepath.Join(folder, name))); err != nil {
			t.Fatal(err)
		}
		return b.Bytes()
	}
	const row = `{"id":"0:0","key":"{\"id\":1004}","value":"{\"id\":1004,\"first_name\":\"Anne\",\"last_name\":\"Kretchmar\",\"email\":\"annek@noanswer.org\"}","publish_time":"2016-06-09T16:56:51.815Z","event_time":"1970-01-01T00:00:00.000Z"}`
	for _, name := range []string{"serde-with-schema.json", "serde-without-schema.json", "serde-update.json"} {
		w := newWorld(t)
		w.must(w.as(format.Debezium, one(name), keyed("id")))
		w.wantLog(name, row)
	}
	refuse(t, format.Debezium, []refused{{string(one("serde-unwrapped.json")), "--unwrapped reads"}}, keyed("id"))
	w := newWorld(t)
	w.must(w.as(format.Debezium, one("serde-unwrapped.json"), keyed("id"), unwrapped))
	w.wantLog("serde-unwrapped", `{"id":"0:0","key":"{\"id\":1004}","value":"{\"id\":1004,\"first_name\":\"Anne\",\"last_name\":\"Kretchmar\",\"email\":\"annek@noanswer.org\"}"}`)
}

func unwrapped(s *ingest.Settings) { s.Format.Unwrapped = true }

func TestRowsWithoutTheirEvents(t *testing.T) {
	w := newWorld(t)
	in := `{"key":{"id":1},"value":{"id":1,"n":"a","__op":"c","__source_ts_ms":5,"__ts_ms":7}}
{"key":{"schema":{},"payload":{"id":1}},"value":{"schema":{},"payload":{"id":1,"n":null,"__deleted":"true"}}}
{"key":{"id":1},"value":null}
{"key":null,"value":{"id":2,"__deleted":true}}
{"key":null,"value":null}
{"id":3,"__op":"d"}
{"id":4,"key":"a","value":"b"}
`
	w.must(w.as(format.Debezium, []byte(in), keyed("id"), unwrapped))
	w.wantLog("rows",
		`{"id":"0:0","key":"{\"id\":1}","value":"{\"id\":1,\"n\":\"a\",\"__op\":\"c\",\"__source_ts_ms\":5,\"__ts_ms\":7}","publish_time":"1970-01-01T00:00:00.007Z","event_time":"1970-01-01T00:00:00.005Z"}`,
		`tombstone {"id":"0:1","key":"{\"id\":1}","value":null}`,
		`tombstone {"id":"0:2","key":"{\"id\":1}","value":null}`,
		`tombstone {"id":"0:3","key":"{\"id\":2}","value":null}`,
		`tombstone {"id":"0:4","key":"{\"id\":3}","value":null}`,
		`{"id":"0:5","key":"{\"id\":4}","value":"{\"id\":4,\"key\":\"a\",\"value\":\"b\"}"}`,
	)
	settings := newWorld(t) // a table whose columns have the names of a pair
	settings.must(settings.as(format.Debezium, []byte(`{"key":"a","value":null}`), keyed("key"), unwrapped))
	settings.wantLog("settings", `{"id":"0:0","key":"{\"key\":\"a\"}","value":"{\"key\":\"a\",\"value\":null}"}`)

	refuse(t, format.Debezium, []refused{
		{`{"key":null,"value":null}`, "line 1: a null without a key: nothing says which row was deleted; set delete.tombstone.handling.mode=rewrite"},
		{`{"key":{"id":1},"value":{"before":null,"after":{"id":1},"source":{"ts_ms":5},"op":"c"}}`, "line 1: it is a whole change event; leave out --unwrapped"},
		{`{"key":null,"value":{"id":"__debezium_unavailable_value","n":1}}`, `line 1: after: there is no "id"`},
		{`[1]`, "one list of JSON"},
	}, keyed("id"), unwrapped)
}

// TestAColumnThatWasNotSentKeepsItsValue has each form of the value that Debezium writes in its place,
// as io.debezium.connector.postgresql.UnchangedToastedPlaceholder makes them of its word.
func TestAColumnThatWasNotSentKeepsItsValue(t *testing.T) {
	wantKept := func(word, form string) {
		t.Helper()
		w := newWorld(t)
		in := text([]string{changeLine("c", 1, `{"big":7}`, 1), changeLine("u", 1, `{"a":"y\n","big":`+form+`}`, 2)})
		w.must(w.as(format.Debezium, []byte(in), func(s *ingest.Settings) { s.Format.Unavailable = word }))
		equal(t, form, w.state(), []string{`{"id":1}={"a":"y\n","big":7}`})
	}
	for word, forms := range map[string][]string{
		"": {
			`"__debezium_unavailable_value"`, `["__debezium_unavailable_value"]`, `"__debezium\u005funavailable_value"`,
			`{"__debezium_unavailable_value":"__debezium_unavailable_value"}`,
			`"{\"__debezium_unavailable_value\":\"__debezium_unavailable_value\"}"`,
			`"X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="`, `["X19kZWJleml1bV91bmF2YWlsYWJsZV92YWx1ZQ=="]`,
			`"5f5f646562657a69756d5f756e617661696c61626c655f76616c7565"`,
			`[95, 95, 100, 101, 98, 101, 122, 105, 117, 109, 95, 117, 110, 97, 118, 97, 105, 108, 97, 98, 108, 101, 95, 118, 97, 108, 117, 101]`,
		},
		"né":       {`"né"`, `"n\u00e9"`, `[110,-61,-87]`, `[110.0,-61.0,-87.0]`, `["bg==","ww==","qQ=="]`, `["4b412f21-7a89-313f-be32-1f48d3273a0a"]`},
		"hex:fbff": {`"+/8="`, `"-_8="`, `"fbff"`, `[-5,-1]`},
	} {
		for _, form := range forms {
			wantKept(word, form)
		}
	}
	var sent struct {
		Value struct{ After map[string]json.RawMessage }
	}
	if err := json.Unmarshal(read(t, "testdata/debezium/engine-unsent.json"), &sent); err != nil {
		t.Fatal(err)
	}
	for name, value := range sent.Value.After {
		if name != "id" && name != "n" && string(value) != "null" {
			wantKept("", string(value))
		}
	}
	w := newWorld(t)
	w.must(w.as(format.Debezium, []byte(`{"key":1,"value":{"after":{"a":"__debezium_unavailable_value is a word","b":[95,95]},"op":"u"}}`)))
	w.wantLostValue("values that only resemble the word", false)
}

// TestTruncateDeletesTheKeysOfItsTable has tables of a topic of their own, and such that share one.
func TestTruncateDeletesTheKeysOfItsTable(t *testing.T) {
	event := func(op, key, table string) string {
		return fmt.Sprintf(`{"key":%s,"value":{"after":{"a":1},"source":{"name":"db","db":"shop","schema":"public","table":%q},"op":%q}}`+"\n", key, table, op)
	}
	routed := func(id, table string) string {
		return fmt.Sprintf(`{"__dbz__physicalTableIdentifier":"db.public.%s","id":%s}`, table, id)
	}
	for _, c := range []struct{ in, left, err string }{
		{event("c", `{"id":1}`, "a") + event("t", "null", "a") + event("c", `{"id":2}`, "a"), `{"id":2}`, ""},
		{event("t", "null", "a"), "", ""},
		{event("c", routed("1", "a_b"), "a b") + event("c", routed("1", "b"), "b") + event("t", "null", "a b"), routed("1", "b"), ""},
		{event("c", `{"id":1}`, "a") + event("c", `{"no":1}`, "b") + event("t", "null", "b"), `{"id":1} {"no":1}`, "line 3: op t empties table"},
		{event("c", `{"__dbz__sourceIdentifier":"shard7","id":1}`, "a") + event("t", "null", "a"), `{"__dbz__sourceIdentifier":"shard7","id":1}`, "line 2: op t empties table"},
	} {
		w := newWorld(t)
		_, err := w.as(format.Debezium, []byte(c.in), func(s *ingest.Settings) { s.Keys = w.keys })
		if c.err == "" && err != nil || c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)) {
			t.Errorf("%s: got %v, want %s", c.in, err, c.err)
		}
		if got := strings.Join(slices.Sorted(maps.Keys(w.table())), " "); got != c.left {
			t.Errorf("%s: got %s, want %s", c.in, got, c.left)
		}
	}
}

// TestRecordsThatSayNothingCount has a partition that ends with a heartbeat.
func TestRecordsThatSayNothingCount(t *testing.T) {
	w := newWorld(t)
	in := []byte(`{"topic":"t","partition":0,"offset":7,"key":"{\"id\":1}","payload":"{\"after\":{\"id\":1},\"op\":\"c\"}"}
{"topic":"t","partition":0,"offset":9,"key":"{\"serverName\":\"db\"}","payload":"{\"ts_ms\":5}"}
`)
	w.must(w.as(format.Kcat, in, named("db"), changeEvents))
	w.wantLog("kcat", `{"id":"0:7","key":"{\"id\":1}","value":"{\"id\":1}"}`)
	if got := w.source("db").Lines; got != 10 {
		t.Errorf("the next offset is %d, want 10", got)
	}
	refuse(t, format.Kcat, []refused{
		{`{"topic":"t","partition":0,"offset":7,"key":null,"payload":"\u0000\u0000\u0000\u0000\u0001x"}`, "offset 7: the value is not JSON, but looks like Avro"},
		{`{"topic":"t","partition":0,"offset":7,"key":"k","payload":"nothing"}`, "offset 7: "},
	}, changeEvents)
}

// TestEventsOfABatchKeepTheirPlaces has a batch as Debezium Server sends it to Pulsar.
func TestEventsOfABatchKeepTheirPlaces(t *testing.T) {
	w := newWorld(t)
	in := `{"batch":[{"key":"default","value":{"op":"c","after":{"id":1}}},{"value":{"ts_ms":5}},{"key":"default","value":{"op":"c","after":{"id":3}}}]}
{"batch":[{"value":{"op":"u","before":{"id":3},"after":{"id":4}}}]}
`
	w.must(w.as(format.NDJSON, []byte(in), keyed("id"), changeEvents))
	w.wantLog("batch",
		`{"id":"0:0:0","batch_size":3,"key":"{\"id\":1}","value":"{\"id\":1}"}`,
		`{"id":"0:0:2","batch_size":3,"key":"{\"id\":3}","value":"{\"id\":3}"}`,
		`tombstone {"id":"0:1:0","batch_size":2,"key":"{\"id\":3}","value":null}`,
		`{"id":"0:1:1","batch_size":2,"key":"{\"id\":4}","value":"{\"id\":4}"}`,
	)
	const noPlace = "line 1: the event deletes another key, for which its batch has no place"
	refuse(t, format.NDJSON, []refused{
		{`{"batch":[{"value":{"ts_ms":5}},{"value":{"op":"u","before":{"id":3},"after":{"id":4}}}]}`, noPlace},
		{`{"batch":[{"value":{"ts_ms":5}},{"value":{"op":"t"}}]}`, noPlace},
		{`{"id":"1:2:0","batch_size":3,"value":{"op":"t"}}`, noPlace},
	}, keyed("id"), changeEvents)
}

// TestARejectedEventStaysAsItCame has blanks, which messages lose.
func TestARejectedEventStaysAsItCame(t *testing.T) {
	w := newWorld(t)
	const key, value = `{ "id" : 1 }`, `{ "id" : 1, "op" : "c", "source" : { } }`
	var got []string
	w.must(w.as(format.KafkaLog, plainBatch(7, sent(0, key, value)).bytes(), changeEvents, unwrapped, func(s *ingest.Settings) {
		s.Reject = func(_ context.Context, rejects []segments.Message) error {
			for _, m := range rejects {
				got = append(got, string(m.Key), string(m.Value))
			}
			return nil
		}
	}))
	equal(t, "rejects", got, []string{key, value})
}

func changeEvents(s *ingest.Settings) { s.Format.Value = format.Debezium }

func FuzzDebezium(f *testing.F) {
	f.Add([]byte(`{"key":{"schema":{},"payload":{"id":1}},"value":{"before":null,"after":{"id":1,"n":1.50,"t":"a  \u00e9"},"source":{"ts_ms":5},"op":"c","ts_ms":7}}`))
	f.Add([]byte("/* c\n*/\n{\"key\":1,\"value\":null}\n{\"after\":\"{\\\"id\\\":1}\",\"op\":\"u\",\"before\":{\"id\":2}}\n"))
	f.Add([]byte(`{"ts_ms":5}` + "\n" + `{"op":"d","before":{"id":{"id":[]}}}`))
	fuzzFormat(f, format.Debezium, keyed("id"))
}
