package columns

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestTypesFormALattice(t *testing.T) {
	for a := None; a <= Binary; a++ {
		for b := None; b <= Binary; b++ {
			if a.Join(b) != b.Join(a) || !a.Join(b).holds(a) {
				t.Errorf("%v and %v join as %v and %v", a, b, a.Join(b), b.Join(a))
			}
			for c := None; c <= Binary; c++ {
				if a.Join(b).Join(c) != a.Join(b.Join(c)) {
					t.Errorf("%v, %v and %v: the order matters", a, b, c)
				}
			}
		}
	}
}

func TestNumbersGetTheLowestTypeThatIsExact(t *testing.T) {
	for text, want := range map[string]Type{
		"0": Int53, "-9007199254740992": Int53, "9007199254740993": Long, "-9223372036854775808": Long,
		"9223372036854775808": String, "1e3": Double, "1.50": Double, "0.1": Double, "0.30000000000000004": Double,
		"0.3000000000000000400001": String, "1e400": String, "1e-400": String, "5e-324": Double, "0.0e9": Double,
		"1e22": Double, "123456789012345678901": String, "1.7976931348623157e308": Double, "3e-324": String,
		"19.989999999999998": Double, "1.998999999999999844e+01": Double, "4.9E-324": Double, "1.9999999999999998E23": Double,
		"19.989999999999997": String, "18446744073709551616": String, "18446744073709551616.0": String, "9007199254740993.0": String,
		"1234567890123456.2": Double, "1234567890123456.25": String,
	} {
		if got := numberType([]byte(text)); got != want {
			t.Errorf("%s is %v, want %v", text, got, want)
		}
	}
}

func TestAFloatColumnTakesEverySpellingOfItsValues(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want, size, precision := rapid.Float64().Draw(t, "double"), 64, rapid.IntRange(16, 40).Draw(t, "precision")
		given, err := Parse("x double")
		if err != nil {
			t.Fatal(err)
		}
		row := func(k declared.Kind) Schema { return new(Schema).WithDeclared(of(declared.Struct, of(k))) }
		all, name := []Schema{given, {}, row(declared.Double), row(declared.Cell)}, "double"
		if rapid.Bool().Draw(t, "is float") {
			want, size, precision = float64(rapid.Float32().Draw(t, "float")), 32, precision-8
			all, name = []Schema{row(declared.Float)}, "float"
		}
		text := strconv.FormatFloat(want, rapid.SampledFrom([]byte("eE")).Draw(t, "form"), precision, 64)
		if 1e-3 < math.Abs(want) && math.Abs(want) < 1e30 && rapid.Bool().Draw(t, "without exponent") {
			text = strconv.FormatFloat(want, 'f', precision+3, 64)
			if size == 64 {
				all = []Schema{given, row(declared.Double)} // an inferred column takes so many digits for a decimal
			}
		}
		for i, s := range all {
			value := text
			if i == 3 {
				value = strconv.Quote(text) // as in CSV
			}
			if got := tableOf(t, s, `{"x":`+value+`}`); strings.TrimPrefix(got, "x "+name+"; ") != strconv.FormatFloat(want, 'g', -1, size) {
				t.Fatalf("%s in schema %d: got %s", value, i, got)
			}
		}
	})
}

func TestADoubleColumnRoundsNoNumber(t *testing.T) {
	for text, want := range map[string]bool{
		"9007199254740992.5": false, "99999999999999.991": false, "9007199254740993e10": false, "9007199254740.993": false,
		"19.989999999999997": false, "19.989999999999998": true, "1234567890123456.25": true, "0.100000000000000006": true,
		"9223372036854775808": true, "9223372036854775807": false, "9223372036854775809": false,
	} {
		if got := isFloat([]byte(text), 64); got != want {
			t.Errorf("%s fits: %t, want %t", text, got, want)
		}
	}
}

// jsonValues are values of all types, near the bounds of each.
var jsonValues = []string{
	"null", "true", "false", "0", "-7", "9007199254740993", "9223372036854775808", "1.5", "1e3", "0.1234567890123456789",
	`""`, `"text"`, `"\u00e9 \"quoted\"\n"`, `{"a":{"b":[1, 2]}}`, `[]`, `"12"`, `"true"`,
	"12.50", `"-0.005"`, "1e5", "99999999999999999999999999999999999999", "1767323045000", "1767323045.0001", "1767323045123456789", "20455",
	`"2026-01-02"`, `"2026-01-02T03:04:05.123456Z"`, `"2026-01-02T03:04:05.1234567+02:00"`, `"2026-02-30"`, `"1969-12-31 23:59:59.999999"`,
	`"2026-01-02T03:04:05.0000000001Z"`,
}

// givenTypes are those of columns that a user has set.
var givenTypes = rapid.Custom(func(t *rapid.T) Type {
	if digits := rapid.IntRange(0, MaxDigits).Draw(t, "digits"); digits > 0 {
		return Decimal(digits, rapid.IntRange(0, digits).Draw(t, "scale"))
	}
	return Type(rapid.IntRange(int(Long), int(TimestampNanos)).Draw(t, "type"))
})

// schemas are given, with or without other columns.
var schemas = rapid.Custom(func(t *rapid.T) Schema {
	s := Schema{isClosed: rapid.Bool().Draw(t, "closed")}
	for _, name := range rapid.SliceOfDistinct(rapid.SampledFrom([]string{"a", "b", "value", "_key", "é"}), rapid.ID).Draw(t, "names") {
		s.add(Column{name, givenTypes.Draw(t, name), true})
	}
	return s
})

var memberNames = []string{"a", "A", "b", "value", "é", "with space", "_key", "_Rest", "", `q"uote`, "_id"}

// messages are of JSON objects, and some others.
var messages = rapid.Custom(func(t *rapid.T) segments.Message {
	m := segments.Message{Position: segments.At(3, 1), PublishTime: 1000}
	m.Key = rapid.SampledFrom([][]byte{nil, {}, []byte("k"), []byte("\xff")}).Draw(t, "key")
	if !rapid.Bool().Draw(t, "object") {
		m.Value = []byte(rapid.SampledFrom(append([]string{"plain", "\xff\x00", "", " 12 ", `{"a":1`, `{"a":1}}`, "007"}, jsonValues...)).Draw(t, "value"))
		return m
	}
	var members []string
	for range rapid.IntRange(0, 6).Draw(t, "members") {
		name, _ := jsontext.AppendQuote(nil, rapid.SampledFrom(memberNames).Draw(t, "name"))
		members = append(members, string(name)+" : "+rapid.SampledFrom(jsonValues).Draw(t, "member"))
	}
	m.Value = []byte(" {" + strings.Join(members, ", ") + "}")
	return m
})

// TestNothingIsLost: whatever the schema, each field of a message is in its column with its
// exact value, or in _rest.
func TestNothingIsLost(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(messages, 1, 8).Draw(t, "messages")
		known := Widener{Schema: schemas.Draw(t, "given")}
		for i := range rapid.IntRange(0, len(all)).Draw(t, "known") {
			known.Add(&all[i])
		}
		b := NewBuilder(known.Schema)
		for i := range all {
			b.Add(&all[i])
		}
		batch := b.Batch()
		for i := range all {
			want := fieldsOf(&all[i])
			isObject := json.Valid(all[i].Value) && bytes.HasPrefix(bytes.TrimSpace(all[i].Value), []byte("{"))
			if n := known.Schema.find(valueName); n >= 0 && known.Schema.columns[n].Type == Binary && all[i].Value != nil && !isObject {
				want = append(fieldsOf(&segments.Message{Key: all[i].Key}), bytesMember("value", all[i].Value)) // its very bytes
			}
			got := rowOf(&known.Schema, batch, i)
			// Match the untyped fields of _rest first: a column's false stands for either member of {"a":0,"a":false}.
			slices.SortStableFunc(got, func(a, b member) int { return cmp.Compare(a.typ, b.typ) })
			for _, f := range want {
				at := slices.IndexFunc(got, func(g member) bool { return g.name == f.name && same(g, f) })
				if n := known.Schema.find([]byte(f.name)); at < 0 && f.json == `""` && n >= 0 && known.Schema.columns[n].Type != String {
					continue // an empty cell is a null
				}
				if at < 0 {
					t.Fatalf("%s = %s of %s is lost in %v (schema %s)", f.name, f.json, all[i].Value, got, known.Schema)
				}
				got = slices.Delete(got, at, at+1)
			}
			if len(got) > 0 {
				t.Fatalf("%s became %v, too", all[i].Value, got)
			}
		}
	})
}

// TestAnInferredSchemaHoldsItsMessages, in whatever order it met them, and widening it with more
// messages keeps it valid for the first ones.
func TestAnInferredSchemaHoldsItsMessages(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfN(messages, 1, 8).Draw(t, "messages")
		given := schemas.Draw(t, "given")
		given.isClosed = false
		one, other := Widener{Schema: given.Clone()}, Widener{Schema: given.Clone()}
		for i := range all {
			one.Add(&all[i])
			other.Add(&all[len(all)-1-i])
		}
		sorted := func(s Schema) (list []string) {
			for _, c := range s.Columns() {
				if !strings.EqualFold(c.Name, "a") { // the first of a and A has the column
					list = append(list, fmt.Sprint(c))
				}
			}
			slices.Sort(list)
			return list
		}
		if a, b := sorted(one.Schema), sorted(other.Schema); !slices.Equal(a, b) {
			t.Fatalf("forward %v, backward %v", a, b)
		}
		both := one.Schema.Join(&other.Schema)
		if !both.Equal(&one.Schema) && slices.Equal(sorted(both), sorted(one.Schema)) == false {
			t.Fatalf("joined with itself, %s is %s", one.Schema, both)
		}
		b := NewBuilder(one.Schema)
		for i := range all {
			b.Add(&all[i])
		}
		if needed, isWider := b.Needed(); isWider || !needed.Equal(&one.Schema) {
			t.Fatalf("%s needs %s", one.Schema, needed)
		}
		inferred := one.Schema.Inferred()
		if again, err := ParseInferred(inferred.String()); err != nil || !again.Equal(&inferred) {
			t.Fatalf("%q is read as %q, %v", inferred, again, err)
		}
		if again, err := Parse(given.String()); err != nil || !again.Equal(&given) {
			t.Fatalf("%q is read as %q, %v", given, again, err)
		}
	})
}

// member is a field of a message as encoding/json sees it.
type member struct {
	name string
	json string // or "" for bytes
	typ  Type   // of the column that it was in
	text string
}

func fieldsOf(m *segments.Message) (list []member) {
	if m.Key != nil {
		list = append(list, bytesMember(keyColumn, m.Key))
	}
	d := json.NewDecoder(strings.NewReader(string(m.Value)))
	var object []member
	if tok, err := d.Token(); err == nil && tok == json.Delim('{') && json.Valid(m.Value) {
		for d.More() {
			name, _ := d.Token()
			var raw json.RawMessage
			if err := d.Decode(&raw); err != nil {
				panic(err)
			}
			if string(raw) != "null" {
				object = append(object, member{name: name.(string), json: string(raw)})
			}
		}
		return append(list, object...)
	}
	switch value := strings.TrimSpace(string(m.Value)); {
	case m.Value == nil || value == "null":
		return list
	case json.Valid([]byte(value)):
		return append(list, member{name: "value", json: value})
	}
	return append(list, bytesMember("value", m.Value))
}

func bytesMember(name string, b []byte) member {
	if f := textField(nil, b); f.typ == Binary {
		return member{name: name, typ: Binary, text: string(b)}
	}
	quoted, _ := jsontext.AppendQuote(nil, b)
	return member{name: name, json: string(quoted)}
}

// rowOf is what a row has: its columns, and the members of _rest.
func rowOf(s *Schema, batch arrow.RecordBatch, row int) (list []member) {
	for i, f := range batch.Schema().Fields() {
		column := batch.Column(i)
		if column.IsNull(row) {
			continue
		}
		m := member{name: f.Name}
		switch column := column.(type) {
		case *array.Int64:
			m.typ, m.text = Long, strconv.FormatInt(column.Value(row), 10)
		case *array.Float64:
			m.typ, m.text = Double, strconv.FormatFloat(column.Value(row), 'g', -1, 64)
		case *array.Boolean:
			m.typ, m.text = Boolean, strconv.FormatBool(column.Value(row))
		case *array.String:
			m.typ, m.text = String, column.Value(row)
		case *array.Binary:
			m.typ, m.text = Binary, string(column.Value(row))
		case *array.Date32:
			m.text = strconv.Itoa(int(column.Value(row)))
		case *array.Timestamp:
			m.text = strconv.FormatInt(int64(column.Value(row)), 10)
		case *array.Decimal128:
			m.text = column.ValueStr(row)
		}
		if f.Name == restColumn {
			for _, r := range fieldsOf(&segments.Message{Value: []byte(m.text)}) {
				if name, isBytes := strings.CutSuffix(r.name, "_base64"); isBytes {
					b, err := base64.StdEncoding.DecodeString(strings.Trim(r.json, `"`))
					if err != nil {
						panic(err)
					}
					r = member{name: name, typ: Binary, text: string(b)}
				}
				list = append(list, r)
			}
			continue
		}
		if n := s.find([]byte(f.Name)); n >= 0 {
			m.typ = s.columns[n].Type
		}
		if !slices.Contains(reserved[1:], f.Name) {
			list = append(list, m)
		}
	}
	return list
}

// same reports whether a field got has the exact value of want.
func same(got, want member) bool {
	if got.typ == None || want.json == "" {
		return got.json == want.json && got.text == want.text
	}
	text := want.json
	if text[0] == '"' {
		json.Unmarshal([]byte(text), &text)
	}
	value, _ := new(big.Rat).SetString(got.text)
	number, isNumber := new(big.Rat).SetString(text)
	isNumber = isNumber && json.Valid([]byte(text))
	in := func(unit time.Duration) bool { // of microseconds
		return isNumber && value.Cmp(number.Mul(number, big.NewRat(int64(unit), int64(time.Microsecond)))) == 0
	}
	switch got.typ {
	case Boolean:
		return got.text == text || got.text == "false" && text == "0"
	case Int53, Long:
		return isNumber && value.Cmp(number) == 0
	case Double: // its shortest digits, as for 0.1, or its exact value, as for 2^63
		double, _ := value.Float64()
		return isNumber && (value.Cmp(number) == 0 || new(big.Rat).SetFloat64(double).Cmp(number) == 0)
	case DateDays:
		return in(time.Microsecond) || want.json[0] == '"' && text == time.Unix(0, 0).AddDate(0, 0, int(value.Num().Int64())).UTC().Format(time.DateOnly)
	case Date:
		return text == time.Unix(0, 0).AddDate(0, 0, int(value.Num().Int64())).UTC().Format(time.DateOnly)
	case TimestampSeconds, TimestampMillis, TimestampMicros, TimestampNanos:
		unit := []time.Duration{time.Second, time.Millisecond, time.Microsecond, time.Nanosecond}[got.typ-TimestampSeconds]
		if isNumber {
			return in(unit)
		}
		fallthrough
	case Timestamp:
		at, err := segments.ParseTime(text)
		return err == nil && want.json[0] == '"' && value.Cmp(new(big.Rat).SetFrac64(at.UnixNano(), 1000)) == 0
	}
	if got.typ > decimals {
		return isNumber && value.Cmp(number) == 0
	}
	return got.text == text
}

func TestABadSchemaIsExplained(t *testing.T) {
	for text, want := range map[string]string{
		"":                    "no column",
		"a":                   "a name and a type",
		"a number":            `unknown type "number"`,
		"a decimal(39,2)":     "unknown type",
		"a decimal(2,3)":      "unknown type",
		"a decimal(2":         "no column",
		"*, a long":           "no column",
		"a long,":             "no column",
		"a long, A double":    "two columns",
		"_rest string":        "can't be the name",
		"a long b string":     "a name and a type",
		"a=b string":          "can't be the name",
		"_key binary, k none": "unknown type",
	} {
		if _, err := Parse(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func BenchmarkBuilder(b *testing.B) {
	m := segments.Message{Key: []byte("customer-1234"), Value: []byte(`{"customer":1234,"amount":12.5,"status":"paid","note":"a short text","open":false}`)}
	var w Widener
	w.Add(&m)
	builder := NewBuilder(w.Schema)
	b.ReportAllocs()
	for b.Loop() {
		if builder.Add(&m); builder.rows == 10000 {
			builder.Batch()
		}
	}
}

// TestAGivenColumnHasExactValuesOrNone: "" is one that goes into _rest.
func TestAGivenColumnHasExactValuesOrNone(t *testing.T) {
	for _, c := range []struct{ typ, json, want string }{
		{"timestamp", `"2026-01-02T03:04:05.123456+02:00"`, "2026-01-02T01:04:05.123456Z"},
		{"timestamp", `"2026-01-02 03:04:05"`, "2026-01-02T03:04:05.000Z"},
		{"timestamp", `"2026-01-02T03:04:05.1234567Z"`, ""},
		{"timestamp", `"2026-01-02T03:04:05.0000000001Z"`, ""},
		{"timestamp", `1767323045`, ""},
		{"timestamp(s)", `1767323045.5`, "2026-01-02T03:04:05.500Z"},
		{"timestamp(ms)", `-1`, "1969-12-31T23:59:59.999Z"},
		{"timestamp(us)", `"1767323045123456"`, "2026-01-02T03:04:05.123456Z"},
		{"timestamp(ns)", `1767323045123456000`, "2026-01-02T03:04:05.123456Z"},
		{"timestamp(ns)", `1767323045123456789`, ""},
		{"timestamp(s)", `1e300`, ""},
		{"date", `"2024-02-29"`, "2024-02-29"},
		{"date", `"2023-02-29"`, ""},
		{"date", `"2024-02-29T00:00:00Z"`, ""},
		{"date(d)", `-1`, "1969-12-31"},
		{"decimal(10,2)", `12.5`, "12.50"},
		{"decimal(10,2)", `"-0.05"`, "-0.05"},
		{"decimal(10,2)", `12.505`, ""},
		{"decimal(4,2)", `100`, ""},
		{"decimal(38,0)", `"99999999999999999999999999999999999999"`, "99999999999999999999999999999999999999"},
		{"decimal(38,38)", `1e-38`, "0.00000000000000000000000000000000000001"},
		{"long", `"17"`, "17"},
		{"long", `"017"`, ""},
		{"boolean", `"true"`, "true"},
		{"double", `"0.1234567890123456789"`, ""},
	} {
		schema, err := Parse("x " + c.typ)
		if err != nil {
			t.Fatal(err)
		}
		var got [][]byte
		w := NewWriter(schema, TextFile{Row: func(texts [][]byte) error { got = texts; return nil }})
		if err := w.Write(&segments.Message{Value: []byte(`{"x":` + c.json + `}`)}); err != nil {
			t.Fatal(err)
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}
		if string(got[0]) != c.want || (w.Unfit() == 0) != (c.want != "") {
			t.Errorf("%s in %s is %q with %q in _rest, want %q", c.json, c.typ, got[0], got[1], c.want)
		}
	}
}
