package format_test

import (
	"bytes"
	"strconv"
	"strings"
	"testing"

	pq "github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/declared"
)

func TestAColumnThatIsNotNullCanDelete(t *testing.T) {
	check(t, format.NDJSON, []example{{
		input: `{"id":1,"at":null} {"id":2,"at":""} {"id":3} {"id":4,"at":NaN} {"id":5,"at":"2026"} {"id":6,"at":0}`,
		s:     settings{DeleteWhen: []string{"at!="}, Value: "id"}, want: "1 1 | 2 2 | 3 3 | 4 4 | 5 deleted | 6 deleted",
	}})
}

func TestAMisspelledConditionGetsAHint(t *testing.T) {
	const input = `{"id":1,"Op":"D"}`
	check(t, format.NDJSON, []example{
		{input: input, s: settings{DeleteWhen: []string{"OP=D"}}, want: "1 deleted"},
		{input: input, s: settings{DeleteWhen: []string{"Op=d"}}, want: "1 " + input, warn: "in another case"},
		{input: input, s: settings{DeleteWhen: []string{"_op=D"}}, want: "1 " + input, warn: `the first row has "id", "Op"`},
	})
}

func TestATextForNullDoesNotDelete(t *testing.T) {
	s := settings{DeleteWhen: []string{"at!="}, Value: "id"}
	check(t, format.NDJSON, []example{{input: `{"id":1,"at":"NaN"}`, s: s, want: "1 1"}})
	check(t, format.CSV, []example{{input: "id,at\n1,NaN\n2,2026\n", s: s, want: "1 1 | 2 deleted"}})
	for _, null := range []string{"NULL", `\N`, "nan", "NaT", "0000-00-00 00:00:00"} {
		input, told := "id,at\n1,"+null+"\n2,\""+null+"\"\n", s
		told.NullText = []string{null}
		check(t, format.CSV, []example{{input: input, s: s, says: "null-text"}, {input: input, s: told, want: "1 1 | 2 2"}})
	}
}

func TestDecimalCommasChangeNothingThatIsInDoubt(t *testing.T) {
	s, remembered := settings{DecimalMark: "comma"}, settings{DecimalMark: "comma", MayHaveDecimalPoints: true}
	check(t, format.CSV, []example{
		{input: "id;a\n1;192.168.100.200\n", s: s, want: `1 {"id":"1","a":"192.168.100.200"}`, warn: "IP address"},
		{input: "id;a\n1;1.168.300.200\n", s: s, want: `1 {"id":"1","a":"1168300200"}`},
		{input: "id;a\n1;2.5\n2;3.125\n", s: remembered, want: `1 {"id":"1","a":"2.5"}`, says: "decimal-mark"},
		{input: "id;a;b\n1;3.125;2.5\n", s: remembered, says: "decimal-mark"},
		{input: "id;a;b\n1;3.125;2.5\n", s: s, want: `1 {"id":"1","a":"3125","b":"2.5"}`, warn: "is read as 3125"},
		{input: "id;p;q\n1;9,50 €;1.200\n", want: `1 {"id":"1","p":"9,50 €","q":"1.200"}`, warn: "--decimal-mark"},
	})
}

func TestTheParentOfTheValueCannotBeDropped(t *testing.T) {
	for _, name := range []string{"address", "address.home"} {
		err := settings{Name: format.NDJSON, Key: "id", Value: "address.home", Drop: []string{name}}.Validate()
		if err == nil || !strings.Contains(err.Error(), "cannot be dropped") {
			t.Errorf("%s: got %v", name, err)
		}
	}
}

func TestTheNaNOfPythonIsRead(t *testing.T) {
	const both = `1 {"id":1,"x":NaN} | 2 {"id":2,"x":[-Infinity,Infinity]}`
	check(t, format.NDJSON, []example{
		{input: "{\"id\": 1, \"x\": NaN}\n{\"id\": 2, \"x\": [-Infinity, Infinity]}\n", want: both},
		{input: `[{"id": 1, "x": NaN}, {"id": 2, "x": [-Infinity, Infinity]}]`, want: both},
		{input: "{\"id\": 1, \"x\": NaN\n}\n{\"id\": 2,\n\"x\": [-Infinity, Infinity]}", want: both},
		{input: `{"a":{"x":NaN,"id":1},"at":NaN}`, s: settings{Key: "a.id", Value: "a.x", EventTime: "at"}, want: "1 NaN"},
		{input: `{"id":NaN}`, says: `the key "id" is NaN`},
		{input: `{"id":1,"x":NaN,"y":Inf`, says: "the text ends"},
		{input: "{\"id\":1,\"x\":NaN,}\n", says: "a comma too many"},
		{input: "{\"id\":\"\\ud83d\",\"x\":NaN}\n", says: "surrogate"},
	})
}

func TestMessageLinesAndChangeEventsMayHaveNaN(t *testing.T) {
	const row, want = `{"id": 1, "x": [NaN, -Infinity]}`, `{"id":1} {"id":1,"x":[NaN,-Infinity]}`
	const event = `{"op": "c", "before": null, "after": ` + row + `}`
	const schema = `{"type":"struct","fields":[{"field":"op","type":"string"},{"field":"after","type":"struct","fields":[{"field":"id","type":"int32"},{"field":"x","type":"double"}]}]}`
	keyed := settings{Name: format.Debezium, Key: "id"}
	for _, c := range []struct {
		s                 settings
		input, want, says string
	}{
		{input: ` {"key": {"id": 1}, "value": ` + row + `}`, want: want},
		{input: `{"batch":[{"key":"a","value":1},{"key":"b","value":Infinity}]}`, want: "a 1 | b Infinity"},
		{input: `{"key":NaN,"value":1}`, says: "NaN is no key"},
		{input: `{"key":"a","value":1,"event_time":NaN}`, says: "NaN, want a string"},
		{input: `{"key":"a","value":{NaN:1}}`, says: "line 1"},
		{s: keyed, input: event, want: want},
		{s: keyed, input: `{"schema": null, "payload": ` + event + `}`, want: want},
		{s: keyed, input: `{"schema":` + schema + `,"payload":{"op":"c","after":{"id":1,"x":NaN}}}`, want: `{"id":1} {"id":1,"x":"NaN"}`},
		{s: keyed, input: `{"op":"d","before":` + row + `}`, want: `{"id":1} deleted`},
		{s: keyed, input: `{"op":"c","after":{"id":NaN}}`, says: `the key "id" is NaN`},
		{s: keyed, input: `{"op":"u","after":{"id":1,"x":NaN,"y":"__debezium_unavailable_value"}}`, says: `"y" was not sent`},
		{s: settings{Name: format.Debezium}, input: `{"key": {"id": 1}, "value": ` + event + `}`, want: want},
		{s: settings{Name: format.Debezium}, input: `{"key": {"id": NaN}, "value": ` + event + `}`, says: "the key has NaN"},
		{s: settings{Name: format.Debezium, Key: "id", Unwrapped: true}, input: row, want: want},
		{s: settings{Name: format.Kcat, Value: format.Debezium, Key: "id"}, want: want,
			input: `{"topic":"t","partition":0,"offset":0,"ts":1,"key":null,"payload":` + strconv.Quote(event) + `}`},
	} {
		o := read(t, c.input+"\n", c.s)
		said := strings.Join(o.said, " ")
		if got := strings.Join(o.messages, " | "); !strings.Contains(said, c.says) || c.says == "" && (said != "" || got != c.want) {
			t.Errorf("%s: got %q and %q", c.input, got, said)
		}
	}
	for n := 1; n < len(event); n++ {
		if o := read(t, event[:n], keyed); !o.isCut {
			t.Errorf("%s: got %q, want that it is cut off", event[:n], o.said)
		}
	}
}

func TestCellsCanHaveATextForNullAndDecimalCommas(t *testing.T) {
	check(t, format.CSV, []example{
		{input: "id,a,b,c\n1,\\N,\"\\N\",NULL\n", s: settings{NullText: []string{`\N`, "NULL"}}, want: `1 {"id":"1","a":null,"b":"\\N","c":null}`},
		{input: "id,a\nNULL,1\n", s: settings{NullText: []string{"NULL"}}, says: "is null"},
		{input: "id;a;b;c;d\n1.001;-1.234,50;1.200;1.2;2.1.2026\n", s: settings{DecimalMark: "comma"},
			want: `1.001 {"id":"1.001","a":"-1234.50","b":"1200","c":"1.2","d":"2.1.2026"}`},
		{input: "id;a\n1;1.200\n", s: settings{DecimalMark: "comma", Value: "a"}, want: "1 1200"},
		{input: "id;a;b\n1;9,5;1.200\n", s: settings{DecimalMark: "point"}, want: `1 {"id":"1","a":"9,5","b":"1.200"}`},
		{input: "id,a,b\n1,\"1,234\",1.200\n", want: `1 {"id":"1","a":"1,234","b":"1.200"}`},
	})
}

func TestAPointBesideDecimalCommasMakesItsColumnText(t *testing.T) {
	var warned string
	r := must(format.Open(strings.NewReader("id;a;b\n1;3;1.200\n2;9,5;4\n"), settings{Name: format.CSV, Key: "id", Warn: func(text string) { warned += text }}))
	defer r.Close()
	var rec format.Record
	must(0, r.Next(&rec))
	must(0, r.Next(&rec))
	if fields := rec.Types.Fields; fields[1].Type.Kind != declared.Cell || fields[2].Type.Kind != declared.String || !strings.Contains(warned, "--decimal-mark") {
		t.Errorf("got %+v and %q", fields, warned)
	}
}

func TestAColumnToDropMustBeThere(t *testing.T) {
	check(t, format.NDJSON, []example{
		{input: `{"id":1} {"id":2,"a":{"b":1,"c":2},"a.b":3}`, s: settings{Drop: []string{"a.b"}}, want: `1 {"id":1} | 2 {"id":2,"a":{"c":2}}`},
		{input: `{"id":1}`, s: settings{Drop: []string{"a"}}, want: `1 {"id":1}`, says: `no row has the column "a"`},
	})
}

func TestAVariantIsItsValue(t *testing.T) {
	type row struct {
		ID int `parquet:"id"`
		V  any `parquet:"v,variant"`
	}
	rows := []row{{1, map[string]any{"a": []any{int64(-2), 1.5, nil}}}, {2, strings.Repeat("x", 70)}, {3, map[string]any{"a": true, "n": int64(7)}}, {4, []any{"y"}}}
	for _, c := range []struct {
		node  pq.Node
		third string
	}{
		{pq.Variant(), `{"a":true,"n":7}`},
		{must(pq.ShreddedVariant(pq.Group{"n": pq.Int(64)})), `{"n":7,"a":true}`},
		{must(pq.ShreddedVariant(pq.List(pq.String()))), `{"a":true,"n":7}`},
	} {
		var file bytes.Buffer
		must(0, pq.Write(&file, rows, pq.NewSchema("rows", pq.Group{"id": pq.Int(64), "v": c.node})))
		want := `1 {"a":[-2,1.5,null]} | 2 ` + strings.Repeat("x", 70) + " | 3 " + c.third + ` | 4 ["y"]`
		check(t, format.Parquet, []example{{input: file.String(), s: settings{Value: "v"}, want: want}})
	}
}
