package drivers

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func kcat(offset int, key, value string) string {
	if value != "null" {
		value = strconv.Quote(value)
	}
	return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"ts":1,"key":%q,"payload":%s}|`, offset, key, value)
}

func TestATopicRemembersHowItIsRead(t *testing.T) {
	type step struct{ file, text, options string }
	csv := step{"a.csv", "id,v|1,a|2,b|", "key=id"}
	timed := step{"a.csv", "id,at,to|1,2026-01-02,2026-01-02|", "key=id event-time=at"}
	events := step{"e", `{"key":{"id":1},"value":{"op":"c","after":{"id":1}}}|`, "format=debezium"}
	log := step{"k", kcat(0, `{"r":"eu","id":1}`, `{"op":"c","after":{"id":1}}`), "format=kcat value=debezium"}
	headless := step{"a.csv", "1,en|", "key=id columns=id,language"}
	const refused = "conflict with earlier imports"
	for name, c := range map[string]struct {
		first, next step
		want        string
	}{
		"the same format":       {csv, step{"b.csv", "v,ID|c,1|", ""}, "1={v:c,ID:1} 2={id:2,v:b}"},
		"another format":        {csv, step{"b", `{"id":1.0,"value":5}|`, ""}, "1={id:1.0,value:5} 2={id:2,v:b}"},
		"a stream":              {csv, step{"-", `{"id":1}`, ""}, "1={id:1} 2={id:2,v:b}"},
		"message lines":         {csv, step{"-", `{"key":"1","value":null,"note":1}`, ""}, "2={id:2,v:b}"},
		"message lines with id": {csv, step{"b", `{"id":"5:0","key":"1","value":null}|`, ""}, "2={id:2,v:b}"},
		"messages as CSV":       {csv, step{"b.csv", `id,key,value|5:0,1,|`, ""}, "2={id:2,v:b}"},
		"a table of key, value": {step{"a.csv", "key,value|1,a|", "key=key"}, step{"b.csv", "key,value|1,b|", ""}, "1={key:1,value:b}"},
		"a table of id, value":  {step{"a.csv", "id,value|1,a|", "key=id"}, step{"b.csv", "id,value|1,b|", ""}, "1={id:1,value:b}"},
		"rows in envelopes":     {csv, step{"b", `{"row":{"id":1}}|`, "key=row.id value=row"}, "1={id:1} 2={id:2,v:b}"},
		"events after rows":     {csv, step{"b", `{"op":"d","before":{"id":1}}|`, "format=debezium"}, "2={id:2,v:b}"},
		"rows after events":     {events, step{"b.csv", "id,v|1,a|", ""}, "{id:1}={id:1,v:a}"},
		"events without format": {events, step{"b", `{"key":{"id":1},"value":{"op":"u","after":{"id":1,"v":2}}}|`, ""}, "{id:1}={id:1,v:2}"},
		"messages after events": {events, step{"b", `{"key":"{\"id\":1}","value":null}|`, ""}, ""},
		"a log":                 {log, step{"b", kcat(1, `{"r":"eu","id":1}`, "null"), "format=kcat"}, ""},
		"the event time":        {timed, step{"b.csv", "id,at|1,2026-01-03|1,2026-01-01|", "key=id"}, "1={id:1,at:2026-01-03}"},
		"keys from before":      {step{"a", `{"key":{"id":1,"r":"eu"},"value":"x"}|`, ""}, step{"b.csv", "r,id|eu,1|", "key=r,id"}, "{id:1,r:eu}={r:eu,id:1}"},
		"a renamed key":         {csv, step{"b.csv", "customer,v|1,c|", "key=customer"}, "1={customer:1,v:c} 2={id:2,v:b}"},
		"a cell like a name":    {headless, step{"b.csv", "1,id|2,de|", ""}, "1={id:1,language:id} 2={id:2,language:de}"},
		"a header at last":      {headless, step{"b.csv", "language,ID|de,1|", ""}, "1={language:de,ID:1}"},
		"maybe a header":        {headless, step{"b.csv", "v,id|a,1|", "key=id"}, refused},
		"other times":           {step{"a.csv", "id,at|1,46085|", "key=id event-time=at time-format=excel"}, step{"b.csv", "id,at|1,1867323040|", ""}, "1={id:1,at:1867323040}"},
		"maybe other times":     {step{"a.csv", "id,at|1,5|", "key=id event-time=at time-format=ms"}, step{"b.csv", "id,at|1,1867323040|", "key=id event-time=at"}, refused},
		"unnamed events":        {csv, step{"e", events.text, ""}, refused},
		"another key":           {csv, step{"a.csv", csv.text, "key=v"}, refused},
		"id is not _id":         {step{"a", `{"_id":"a","id":1}|`, "key=_id"}, step{"b", `{"_id":"a","id":1}|`, "key=id"}, refused},
		"a column alike":        {step{"a", `{"ID":"a","id":1}|`, "key=ID"}, step{"b", `{"ID":"a","id":1}|`, "key=id"}, refused},
		"a name with a dash":    {step{"a.csv", "r,order_id|x,1|", "key=r,order_id"}, step{"b.csv", "r,Order-ID|x,1|", "key=Order-ID,r"}, "{order_id:1,r:x}={r:x,Order-ID:1}"},
		"a longer key":          {csv, step{"a.csv", csv.text, "key=id,v"}, refused},
		"another path of a key": {csv, step{"b", `{"id":1,"c":{"id":2}}|`, "key=c.id"}, refused},
		"another key of events": {events, step{"a.csv", csv.text, "key=v"}, refused},
		"another value":         {csv, step{"a.csv", csv.text, "key=id value=v"}, refused},
		"another event time":    {timed, step{"a.csv", timed.text, "event-time=to"}, refused},
		"another decoding":      {step{"k", log.text, "format=kcat"}, step{"b", kcat(1, `{"id":1}`, "null"), log.options}, refused},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			if c.first == timed {
				w = newWorld(t, "order=event_time")
			}
			w.add(w.write(c.first.file, c.first.text), strings.Fields(c.first.options)...)
			w.env.Stdin = strings.NewReader(c.next.text)
			file, options := w.write(c.next.file, c.next.text), strings.Fields(c.next.options)
			if c.want != refused {
				w.add(file, options...)
				w.has(c.want)
				return
			}
			w.refuses(refused, file, options...)
			w.add(file, append(options, "reset-reading")...)
			w.add(file, options...)
		})
	}
}

func TestOfTwoFirstImportsOneDecidesTheKey(t *testing.T) {
	for key, want := range map[string]error{"id": nil, "v": manifest.ErrConflict} {
		w := newWorld(t)
		w.beforeCommit(0, func() error { w.add(w.write("b", `{"id":2,"v":"b"}`), "key="+key); return nil })
		if _, err := w.try(w.write("a.csv", "id,v|1,a|"), "key=id"); !errors.Is(err, want) {
			t.Errorf("after key %s: got %v, want %v", key, err, want)
		}
	}
}

func TestARegistryIsRememberedWithoutItsSecret(t *testing.T) {
	registry := httptest.NewServer(http.NotFoundHandler())
	defer registry.Close()
	w := newWorld(t, "layout=rows")
	w.add(w.write("a", kcat(0, "k", "null")), "format=kcat", "registry="+registry.URL, "registry-secret=ann:sesame")
	if text, _ := w.latest().Reading(t.Context()); strings.Contains(text, "sesame") || !strings.Contains(text, registry.URL) || len(w.latest().Features()) > 0 {
		t.Errorf("the topic has %s and the features %v", text, w.latest().Features())
	}
	w.refuses("only to an address that the command names", "a", "format=kcat", "registry-secret=ann:sesame")
}

func TestAnOlderRowThatWinsByPositionIsTold(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id,at|1,2026-01-05|2,2026-01-01|2,2026-01-02|"), "key=id", "event-time=at")
	w.warned("")
	for _, rows := range []string{"3,2026-01-02|3,2026-01-01|", "1,2026-01-04|"} {
		w.add(w.write("a.csv", "id,at|"+rows))
		w.warned("order=event_time")
	}
}
