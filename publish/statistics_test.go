package publish

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// measured returns the statistics of the column x, with a row group for each JSON value.
func measured(t rapid.TB, typ string, length int, values ...string) ColumnStatistics {
	s, err := columns.Parse("x " + typ)
	if err != nil {
		t.Fatal(err)
	}
	b, file := columns.NewBuilder(s), parquet.NewTableWriter(io.Discard, s.Arrow())
	file.LimitRowGroups(1)
	for _, v := range values {
		b.Add(&segments.Message{Value: []byte(`{"x":` + v + `}`)})
		if err := file.Write(b.Batch()); err != nil {
			t.Fatal(err)
		}
	}
	return statisticsOf(file, s.Arrow(), 1, func(int, string) Measure { return Measure{true, length} }).Columns[0]
}

func TestCutBoundsIncludeEveryText(t *testing.T) {
	text := rapid.StringOfN(rapid.SampledFrom([]rune{0, 'a', 'b', 0x7f, 'é', 0xd7ff, 0xffff, utf8.MaxRune}), 0, 6, -1)
	rapid.Check(t, func(t *rapid.T) {
		texts := rapid.SliceOfN(text, 1, 5).Draw(t, "texts")
		var values []string
		for _, text := range texts {
			quoted, _ := json.Marshal(text)
			values = append(values, string(quoted))
		}
		c := measured(t, "string", 3, values...)
		if c.Lower == nil && strings.ContainsAny(strings.Join(texts, ""), "\ud7ff\U0010ffff") {
			return // these have no next character
		}
		lower, upper := c.Lower.(string), c.Upper.(string)
		for _, text := range texts {
			if text < lower || text > upper || !utf8.ValidString(upper) || len([]rune(lower)) > 3 || len([]rune(upper)) > 3 {
				t.Fatalf("%q has the bounds %q and %q", text, lower, upper)
			}
		}
	})
}

func TestDeltaBoundsAreExactOrWide(t *testing.T) {
	for _, c := range []struct{ typ, values, want string }{
		{"long", `9007199254740993 null -1`, "-1 9007199254740993"},
		{"long", `null`, "<nil> <nil>"},
		{"double", `0 -0.0`, "-0e+00 0e+00"},
		{"decimal(30,2)", `-0.5 1234567890123456.5`, "-0.50 1234567890123556.50"},
		{"decimal(38,18)", `12.5`, "12.499999999999000000 12.500000000001000000"},
		{"decimal(16,0)", `1 9999999999999999`, "1 <nil>"},
		{"decimal(5,2)", `1 -0.5`, "-0.50 1.00"},
		{"date", `"1969-12-31" "2026-01-02"`, "1969-12-31 2026-01-02"},
		{"timestamp", `"1969-12-31T23:59:59.9995Z"`, "1969-12-31T23:59:59.999Z 1970-01-01T00:00:00.000Z"},
	} {
		s := measured(t, c.typ, 32, strings.Fields(c.values)...)
		if got := fmt.Sprintf("%v %v", deltaBound(s.Field.Type, s.Lower, false), deltaBound(s.Field.Type, s.Upper, true)); got != c.want {
			t.Errorf("%s %s: got %s, want %s", c.typ, c.values, got, c.want)
		}
	}
}
