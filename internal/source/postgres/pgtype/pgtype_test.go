package pgtype

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/declared"
)

const (
	boolean, bytea, bigint, integer, text, jsonb, real4, double, numeric = 16, 17, 20, 23, 25, 3802, 700, 701, 1700
	date, timeOfDay, timestamp, timestamptz, box                         = 1082, 1083, 1114, 1184, 603

	integers, texts, boxes, byteas, instants, price, prices, matrix, matrices = 1007, 1009, 1020, 1001, 1185, 20000, 20001, 20002, 20003
)

func modifier(precision, scale int32) int32 { return precision<<16 | scale&0x7ff + 4 }

var definitions = Definitions{
	integers: {Element: integer, Delimiter: ','}, texts: {Element: text, Delimiter: ','}, boxes: {Element: box, Delimiter: ';'},
	byteas: {Element: bytea, Delimiter: ','}, instants: {Element: timestamptz, Delimiter: ','},
	price: {Base: numeric, Modifier: modifier(8, 2)}, prices: {Element: price, Delimiter: ','},
	matrix: {Base: integers, Dimensions: 2}, matrices: {Element: matrix, Delimiter: ','},
}

func TestValuesBecomeJSON(t *testing.T) {
	for _, c := range []struct {
		oid        uint32
		text, want string
	}{
		{boolean, "t", "true"}, {boolean, "f", "false"},
		{bigint, "-9223372036854775808", "-9223372036854775808"},
		{numeric, "12345678901234567890.500", "12345678901234567890.500"}, {numeric, "NaN", `"NaN"`}, {numeric, "-Infinity", `"-Infinity"`},
		{double, "0.30000000000000004", "0.30000000000000004"}, {double, "1e-05", "0.00001"}, {double, "1e+300", "1e+300"}, {double, "-0", "-0"},
		{double, "NaN", `"NaN"`}, {real4, "-Infinity", `"-Infinity"`}, {real4, "1.6777216e+07", "16777216"},
		{text, "", `""`}, {text, "a\"\\\n\x01é", `"a\"\\\n\u0001é"`}, {jsonb, `{"a": 1}`, `"{\"a\": 1}"`},
		{bytea, `\x`, `""`}, {bytea, `\x00ff`, `"AP8="`},
		{bytea, `\x` + strings.Repeat("41", 2000), `"` + base64.StdEncoding.EncodeToString([]byte(strings.Repeat("A", 2000))) + `"`},
		{date, "2026-01-02", `"2026-01-02"`}, {date, "infinity", `"infinity"`}, {date, "0044-03-15 BC", `"0044-03-15 BC"`},
		{timeOfDay, "03:04:05.000006", `"03:04:05.000006"`},
		{timestamp, "2026-01-02 03:04:05", `"2026-01-02T03:04:05"`}, {timestamp, "-infinity", `"-infinity"`},
		{timestamp, "12026-01-02 03:04:05", `"12026-01-02 03:04:05"`}, {timestamp, "0044-03-15 12:00:00 BC", `"0044-03-15 12:00:00 BC"`},
		{timestamptz, "2026-01-02 03:04:05.678+00", `"2026-01-02T03:04:05.678Z"`}, {timestamptz, "0044-03-15 12:00:00+00 BC", `"0044-03-15 12:00:00+00 BC"`},
		{integers, "{}", "[]"}, {integers, "{1,NULL}", "[1,null]"}, {integers, "[0:1][2:2]={{1},{2}}", "[[1],[2]]"},
		{texts, `{a,"NULL",NULL,"","x,\"y\\}"}`, `["a","NULL",null,"","x,\"y\\}"]`},
		{boxes, "{(1,1),(0,0);(2,2),(1,1)}", `["(1,1),(0,0)","(2,2),(1,1)"]`},
		{byteas, `{"\\x00ff"}`, `["AP8="]`}, {instants, `{"2026-01-02 03:04:05+00",infinity}`, `["2026-01-02T03:04:05Z","infinity"]`},
		{prices, "{1.50,NaN}", `[1.50,"NaN"]`}, {matrices, `{"{{1,2}}",NULL}`, "[[[1,2]],null]"},
		{99999, "(1,a)", `"(1,a)"`},
	} {
		typ := definitions.Of(c.oid, -1, 0)
		if got := typ.AppendJSON([]byte(" "), []byte(c.text)); string(got) != " "+c.want || !json.Valid(got) {
			t.Errorf("%.40q of the type %d is %.60s, want %.60s", c.text, c.oid, got, c.want)
		}
		if got := typ.AppendJSON(nil, nil); string(got) != "null" {
			t.Errorf("NULL of the type %d is %s", c.oid, got)
		}
	}
}

func spell(t declared.Type) string {
	switch t.Kind {
	case declared.List:
		return spell(t.Fields[0].Type) + "[]"
	case declared.Decimal:
		return fmt.Sprintf("decimal(%d,%d)", t.Precision, t.Scale)
	}
	return t.Kind.String()
}

func TestDeclaredTypes(t *testing.T) {
	for _, c := range []struct {
		typ  Type
		want string
	}{
		{definitions.Of(numeric, -1, 0), "decimal(0,0)"},
		{definitions.Of(numeric, modifier(12, 2), 0), "decimal(12,2)"},
		{definitions.Of(numeric, modifier(2, -3), 0), "decimal(5,0)"},
		{definitions.Of(numeric, modifier(2, 4), 0), "decimal(4,4)"},
		{definitions.Of(prices, -1, 1), "decimal(8,2)[]"},
		{definitions.Of(integers, -1, 0), "int[]"},
		{definitions.Of(matrices, -1, 1), "int[][][]"},
		{definitions.Of(jsonb, -1, 0), "string"},
	} {
		if got := spell(c.typ.Declared); got != c.want {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
}
