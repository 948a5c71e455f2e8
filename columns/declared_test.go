package columns

import (
	"bytes"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

// of returns a type with parts, which are called x, y and z.
func of(kind declared.Kind, parts ...declared.Type) declared.Type {
	t := declared.Type{Kind: kind}
	for i, part := range parts {
		t.Fields = append(t.Fields, declared.Field{Name: "xyz"[i : i+1], Type: part})
	}
	return t
}

// tableOf returns the schema that some values need, and their rows as far as _rest.
func tableOf(t rapid.TB, s Schema, values ...string) string {
	all := Widener{Schema: s}
	for _, v := range values {
		all.Add(&segments.Message{Value: []byte(v)})
	}
	if again, err := Decode(all.Schema.Encode()); err != nil || !all.Schema.CanRead(&again, true) {
		t.Fatalf("%s is read as %s, %v", all.Schema.Encode(), again.Encode(), err)
	}
	lines := []string{strings.TrimSuffix(all.Schema.String(), ", *")}
	w := NewWriter(all.Schema, TextFile{Row: func(texts [][]byte) error {
		lines = append(lines, strings.TrimSuffix(string(bytes.Join(texts[:len(texts)-5], []byte("|"))), "|"))
		return nil
	}})
	for _, v := range values {
		w.Add(&segments.Message{Value: []byte(v)})
	}
	if needed, isWider := w.Needed(); isWider || w.Close() != nil {
		t.Fatalf("%s needs %s", all.Schema, needed)
	}
	return strings.Join(lines, "; ")
}

func TestDeclaredTypesMakeTheColumns(t *testing.T) {
	cell, long, money := of(declared.Cell), of(declared.Long), declared.Type{Kind: declared.Decimal, Precision: 4, Scale: 2}
	for _, c := range []struct {
		x            declared.Type
		values, want string
	}{
		{cell, `"9.5" "100" "" 7`, "x double; 9.5; 100; ; 7"},
		{cell, `"53111" "01067"`, "x string; 53111; 01067"},
		{cell, `"1" "12E3"`, "x string; 1; 12E3"},
		{cell, `"True" "FALSE"`, "x boolean; true; false"},
		{cell, `"2026-01-02"`, "x date; 2026-01-02"},
		{cell, `null`, "x none; "},
		{long, `null`, "x int53; "},
		{long.Join(cell), `1 "2"`, "x int53; 1; 2"},
		{of(declared.Double), `2 "NaN" "-Infinity" 100000000000000000 "n/a"`, `x double; 2; NaN; -Inf; 1e+17; |{"x":"n/a"}`},
		{of(declared.Float), `0.1 "NaN"`, "x float; 0.1; NaN"},
		{of(declared.Float), `0.1 0.123456789012`, "x double; 0.1; 0.123456789012"},
		{money, `0.10 0`, "x decimal(4,2); 0.10; 0.00"},
		{money, `0.10 100.125`, "x decimal(6,3); 0.100; 100.125"},
		{money.Join(long), `1`, "x decimal(21,2); 1.00"},
		{of(declared.Date).Join(long), `1 "2026-01-02"`, "x string; 1; 2026-01-02"},
		{of(declared.Timestamp), `"2026-01-02T03:04:05.000001999Z"`, `x timestamp; 2026-01-02T03:04:05.000001Z|{"x":"2026-01-02T03:04:05.000001999Z"}`},
		{of(declared.Binary), `"YQ==" null,"x_base64":"YQ=="`, "x binary; YQ==; a"},
		{of(declared.Base64), `"YQ=="`, "x binary; a"},
		{of(declared.List, money), `[1,null] [1,"x"] []`, `x nested; [1.00,null]; |{"x":[1,"x"]}; []`},
		{of(declared.Map, long, of(declared.Double)), `{"1":"NaN"} {"":1}`, `x nested; {"1":"NaN"}; |{"x":{"":1}}`},
		{of(declared.Struct, long).Join(of(declared.Struct, long, of(declared.Binary))), `{"x":1} null {"y_base64":"/w=="} {"z":1}`,
			`x nested; {"x":1,"y":null}; ; {"x":null,"y":"/w=="}; {"x":null,"y":null}|{"x":{"z":1}}`},
		{of(declared.Struct, of(declared.List, long), long), `{"x":[1,"a"],"y":2}`, `x nested; {"x":null,"y":2}|{"x":{"x":[1,"a"],"y":2}}`},
		{of(declared.List, of(declared.Timestamp)), `["2026-01-02T03:04:05.0000019Z"]`, `x nested; ["2026-01-02T03:04:05.000001Z"]|{"x":["2026-01-02T03:04:05.0000019Z"]}`},
		{of(declared.Map, long, money), `[[1,2]] [[1]] [[null,1]]`, `x nested; {"1":2.00}; |{"x":[[1]]}; |{"x":[[null,1]]}`},
		{of(declared.Date), `"2026-01-02Z"`, "x date; 2026-01-02"},
		{of(declared.Date), `"infinity" "-infinity" "never"`, `x date; 9999-12-31|{"x":"infinity"}; 0001-01-01|{"x":"-infinity"}; |{"x":"never"}`},
		{of(declared.Timestamp), `"infinity"`, `x timestamp; 9999-12-31T23:59:59.999999Z|{"x":"infinity"}`},
		{of(declared.LocalTimestamp), `"-infinity"`, `x timestamp; 0001-01-01T00:00:00.000Z|{"x":"-infinity"}`},
		{of(declared.Zoneless), `"2026-01-02T03:04:05.000006" "infinity"`, `x timestamp; 2026-01-02T03:04:05.000006; 9999-12-31T23:59:59.999999|{"x":"infinity"}`},
		{declared.WithZonelessTimes(of(declared.Date).Join(of(declared.LocalTimestamp))), `"2026-01-02"`, `x timestamp; 2026-01-02T00:00:00.000`},
		{declared.WithZonelessTimes(of(declared.Timestamp).Join(of(declared.LocalTimestamp))), `"2026-01-02T03:04:05"`, `x timestamp; 2026-01-02T03:04:05.000Z`},
		{declared.WithZonelessTimes(of(declared.List, of(declared.LocalTimestamp))), `["2026-01-02T03:04:05"]`, `x nested; ["2026-01-02T03:04:05.000"]`},
		{of(declared.Double), `19.989999999999998`, "x double; 19.99"},
		{of(declared.Float), `0.100000001 0.10000000149011612`, "x float; 0.1; 0.1"},
		{of(declared.List, of(declared.Date)), `["infinity"]`, `x nested; ["9999-12-31"]|{"x":["infinity"]}`},
		{of(declared.Float), `"Infinity" "-Infinity"`, "x float; +Inf; -Inf"},
		{money, `"NaN" 1`, `x decimal(4,2); |{"x":"NaN"}; 1.00`},
		{of(declared.Decimal), `"Infinity" "-Infinity" 1`, `x decimal(18,2); |{"x":"Infinity"}; |{"x":"-Infinity"}; 1.00`},
		{cell, `"2026-01-02" "2026-01-02T03:04:05"`, "x timestamp; 2026-01-02T00:00:00.000Z; 2026-01-02T03:04:05.000Z"},
		{cell.Join(of(declared.Base64)), `"test"`, "x string; test"},
		{money.Join(declared.Type{Kind: declared.Decimal, Precision: 38}), `1`, "x decimal(38,2); 1.00"},
		{cell, `"1" null,"X":"2"`, "x int53; 1; 2"},
		{cell, `null,"X":"new","x":"old"`, `x string; new|{"x":"old"}`},
		{long, `1,"X":2,"a(b)":3,"a_b":4`, "x int53, X_2 int53, a_b int53, a_b_2 int53; 1|2|3|4"},
	} {
		var values []string
		for v := range strings.FieldsSeq(c.values) {
			values = append(values, `{"x":`+v+`}`)
		}
		if got := tableOf(t, new(Schema).WithDeclared(of(declared.Struct, c.x)), values...); got != c.want {
			t.Errorf("%s:\n got %s\nwant %s", c.values, got, c.want)
		}
	}
}

// TestCellsAlwaysFitTheirColumn, and a column that was inferred from some of them takes no other one that
// would have made it wider: a table and a file of the same rows agree.
func TestCellsAlwaysFitTheirColumn(t *testing.T) {
	cells := rapid.SampledFrom(append([]string{`"007"`, `"1,5"`, `"3.0"`, `"NaN"`, `"TRUE"`, `"1"`, `"9007199254740993"`, `" 1"`}, jsonValues...))
	rapid.Check(t, func(t *rapid.T) {
		first, second := `{"x":`+cells.Draw(t, "first")+`}`, `{"x":`+cells.Draw(t, "second")+`}`
		w := Widener{Schema: new(Schema).WithDeclared(of(declared.Struct, of(declared.Cell)))}
		w.Add(&segments.Message{Value: []byte(first)})
		b := NewBuilder(w.Schema)
		b.Add(&segments.Message{Value: []byte(second)})
		w.Add(&segments.Message{Value: []byte(second)})
		needed, _ := b.Needed()
		if got := tableOf(t, w.Schema, first, second); !needed.Equal(&w.Schema) || strings.Contains(got, "|") {
			t.Fatalf("got %s, and the builder needs %s", got, needed)
		}
	})
}

func TestGivenColumnsTakeTheSpellingsOfSpreadsheets(t *testing.T) {
	for _, c := range []struct{ typ, text, want string }{
		{"boolean", "FALSE", "false"}, {"boolean", "yes", "true"}, {"long", "3.0", "3"}, {"long", "3.5", ""}, {"long", "1,234,567", "1234567"},
		{"double", "9,5", "9.5"}, {"double", "0,125", "0.125"}, {"double", "1,234", ""}, {"double", "nan", "NaN"}, {"double", "-.5", "-0.5"},
		{"double", "19,989999999999998", "19.99"}, {"double", "19.989999999999998", "19.99"}, {"double", "18446744073709551616", "1.8446744073709552e+19"},
		{"double", "9007199254740993", ""}, {"double", "0.1234567890123456789", ""}, {"double", "1e-400", ""},
		{"decimal(9,2)", "1.234,56", "1234.56"}, {"decimal(9,2)", " 1,234.56 ", "1234.56"}, {"decimal(9,2)", "1,2,3", ""},
		{"date", "2026-03-04 00:00:00", "2026-03-04"}, {"date", "2026-03-04 10:00:00", ""}, {"date", "03/04/2026", ""},
		{"timestamp", "2026-03-04 10:15", "2026-03-04T10:15:00.000Z"},
	} {
		s, err := Parse(`"Unit Price" ` + c.typ)
		if err != nil {
			t.Fatal(err)
		}
		value := `{"Unit Price":"` + c.text + `"}`
		if c.want == "" {
			c.want = "|" + value
		}
		if got, want := tableOf(t, s, value), "Unit_Price "+c.typ+"; "+c.want; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestAHugeListStaysJSON(t *testing.T) {
	b := NewBuilder(new(Schema).WithDeclared(of(declared.Struct, of(declared.List, of(declared.Long)))))
	for _, n := range []int{maxValues, 2} {
		b.Add(&segments.Message{Value: []byte(`{"x":[` + strings.Repeat("1,", n) + `1]}`)})
	}
	if x := b.Batch().Column(0); b.Unfit() != 1 || x.IsValid(0) || string(textOf(x, 1)) != "[1,1,1]" {
		t.Errorf("%d rows do not fit, and the second one is %s", b.Unfit(), textOf(x, 1))
	}
}

func TestOnlyOpenTypesWidenInASchemaOfDeclaredColumns(t *testing.T) {
	money := declared.Type{Kind: declared.Decimal, Precision: 4, Scale: 2}
	was := Widener{Schema: new(Schema).WithDeclared(of(declared.Struct, of(declared.String), money, of(declared.Decimal)))}
	was.Add(&segments.Message{Value: []byte(`{"x":"a","y":123.456,"z":0.1234,"dropped":1}`)})
	s := was.Schema.OnlyDeclared(of(declared.Struct, of(declared.Long), money, of(declared.Decimal)))
	if got, want := s.String(), "x long, y decimal(4,2), z decimal(20,4), *"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	got := tableOf(t, s, `{"x":9007199254740993,"y":1,"z":0.12345}`, `{"x":"a","y":123.456,"dropped":1}`)
	want := `x long, y decimal(4,2), z decimal(21,5); 9007199254740993|1.00|0.12345; |||{"x":"a","y":123.456,"dropped":1}`
	if got != want {
		t.Errorf(" got %s\nwant %s", got, want)
	}
}
