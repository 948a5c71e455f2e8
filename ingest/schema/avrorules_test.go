package schema

import (
	"encoding/json"
	"testing"
)

func TestADefaultIsWrittenAsAValueOfItsType(t *testing.T) {
	for _, c := range []struct{ typ, fallback, want string }{
		{`"long"`, `9007199254740993`, `9007199254740993`},
		{`{"type":"int","logicalType":"date"}`, `20000`, `"2024-10-04"`},
		{`{"type":"bytes","logicalType":"decimal","precision":9,"scale":2}`, `"\u0004\u00d2"`, `12.34`},
		{`{"type":"enum","name":"E","symbols":["A","B"]}`, `"B"`, `"B"`},
		{`{"type":"array","items":"double"}`, `[1.5,2]`, `[1.5,2]`},
		{`{"type":"map","values":"boolean"}`, `{"b":true,"a":false}`, `{"a":false,"b":true}`},
		{`{"type":"record","name":"R","fields":[{"name":"x","type":"string","default":"y"}]}`, `{}`, `{"x":"y"}`},
		{`["string","null"]`, `"a"`, `"a"`},
		{`["null","string"]`, `null`, ``},
		{`"int"`, `"wrong"`, ``},
	} {
		d, err := newAvro(Text{Text: `{"type":"record","name":"T","fields":[{"name":"f","type":` + c.typ + `,"default":` + c.fallback + `}]}`})
		if err != nil {
			t.Fatal(err)
		}
		var got json.RawMessage
		if rules := d.root.rules(nil); rules != nil {
			got = json.RawMessage(rules.Fields[0].Default)
		}
		if string(got) != c.want {
			t.Errorf("the default %s of %s is %s, want %s", c.fallback, c.typ, got, c.want)
		}
	}
}
