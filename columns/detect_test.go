package columns

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/segments"
)

func withMember(value string) *segments.Message {
	return &segments.Message{Value: []byte(`{"x":` + value + `}`)}
}

// detect returns the schema for rows whose member x has these values.
func detect(values ...string) *Schema {
	w := Widener{Schema: new(Schema).WithDetection(true)}
	for _, v := range values {
		w.Add(withMember(v))
	}
	return &w.Schema
}

func sketch(t arrow.DataType) string {
	switch t := t.(type) {
	case *arrow.ListType:
		return "[" + sketch(t.Elem()) + "]"
	case *arrow.StructType:
		var fields []string
		for _, f := range t.Fields() {
			fields = append(fields, f.Name+" "+sketch(f.Type))
		}
		return "{" + strings.Join(fields, ", ") + "}"
	}
	return t.Name()
}

func objectOf(members int, value string) string {
	var all []string
	for i := range members {
		all = append(all, fmt.Sprintf(`"m%d":%s`, i, value))
	}
	return "{" + strings.Join(all, ",") + "}"
}

func TestDetectionFindsTheLowestTypeOfAllValues(t *testing.T) {
	for _, c := range [][2]string{
		{`"2026-03-04" null`, "date32"},
		{`"2026-03-04" "2026-03-04T10:15:00+01:00"`, "timestamp"},
		{`"2026-03-04" ""`, "utf8"},
		{`"2026-03-04" 20455`, "utf8"},
		{`"2026-02-30"`, "utf8"},
		{`"2026-03-04T10:15:00.123456789Z"`, "utf8"},
		{`"17"`, "utf8"},
		{`[] [null] [1] [2.5,NaN]`, "[float64]"},
		{`[9007199254740993] [0.5]`, "[utf8]"},
		{`[1] {"a":1}`, "utf8"},
		{`{}`, "utf8"},
		{`{"ann@example.com":1}`, "utf8"},
		{`{"a":{"+4915112345":1},"b":{"1.1.1.1":1},"@type":1,"iso27001":1}`, "{a utf8, b utf8, @type int64, iso27001 int64}"},
		{`{} {"a":1,"b":null} {"c":[{"at":"2026-03-04"}],"a":2,"A":true}`, "{a int64, c [{at date32}], A_2 bool}"},
		{`{"a":1} {"A":2.5}`, "{a float64}"},
		{`{"a":{"b":1},"c":1} {"a":7}`, "{a utf8, c int64}"},
		{`[[[[[[[[[1]]]]]]]]]`, "[[[[[[[[utf8]]]]]]]]"},
		{`[` + objectOf(maxDetectedFields+1, "1") + `]`, "[utf8]"},
		{objectOf(50, objectOf(50, "1")), "utf8"},
	} {
		if got := sketch(detect(strings.Fields(c[0])...).Arrow().Field(0).Type); got != c[1] {
			t.Errorf("%.80s: got %.80s, want %s", c[0], got, c[1])
		}
	}
}

func TestAChangedTypeInsideAColumnIsASurprise(t *testing.T) {
	first := `{"items":[{"n":1}],"tags":[]}`
	got := detect(first, `{"items":[{"n":"many"}],"tags":[1],"new":1}`).Surprises(detect(first))
	if want := []string{"x.items[].n was long and is string"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// drawNested draws a value. form has a letter for each level, list or object, which most values follow.
func drawNested(t *rapid.T, form string, leaves []string) string {
	if form == "" || rapid.IntRange(0, 20).Draw(t, "stray") == 13 {
		return rapid.SampledFrom(leaves).Draw(t, "leaf")
	}
	var parts []string
	for _, name := range rapid.SliceOfDistinct(rapid.SampledFrom([]string{`"a":`, `"b" : `, `"\u00e9":`}), rapid.ID).Draw(t, "names") {
		if form[0] == 'l' {
			name = " "
		}
		parts = append(parts, name+drawNested(t, form[1:], leaves))
	}
	if form[0] == 'l' {
		return "[" + strings.Join(parts, ",") + "]"
	}
	return "{" + strings.Join(parts, ",") + "}"
}

// cellHas reports whether a cell has exactly a JSON value, as encoding/json reads it.
func cellHas(column arrow.Array, row int, value json.RawMessage) bool {
	if isNull := value == nil || string(value) == "null"; isNull || column.IsNull(row) {
		return isNull == column.IsNull(row)
	}
	var text string
	isText := json.Unmarshal(value, &text) == nil
	isTime := func(got time.Time) bool {
		want, err := segments.ParseTime(text)
		return err == nil && got.Equal(want)
	}
	switch column := column.(type) {
	case *array.Struct:
		var members map[string]json.RawMessage
		ok := json.Unmarshal(value, &members) == nil
		for i, f := range column.DataType().(*arrow.StructType).Fields() {
			ok = ok && cellHas(column.Field(i), row, members[f.Name])
			delete(members, f.Name)
		}
		for _, left := range members {
			ok = ok && string(left) == "null"
		}
		return ok
	case *array.List:
		var elements []json.RawMessage
		from, to := column.ValueOffsets(row)
		ok := json.Unmarshal(value, &elements) == nil && len(elements) == int(to-from)
		for i, e := range elements {
			ok = ok && cellHas(column.ListValues(), int(from)+i, e)
		}
		return ok
	case *array.String:
		return isText && column.Value(row) == text || !isText && column.Value(row) == string(value)
	case *array.Date32:
		return isTime(column.Value(row).ToTime())
	case *array.Timestamp:
		return isTime(column.Value(row).ToTime(arrow.Microsecond))
	case *array.Boolean:
		return bytes.Equal(textOf(column, row), value)
	}
	got, _ := new(big.Rat).SetString(string(textOf(column, row)))
	want, isNumber := new(big.Rat).SetString(string(value))
	return isNumber && got.Cmp(want) == 0
}

func TestDetectedColumnsLoseNothing(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		form := rapid.StringMatching("[lo]{0,3}").Draw(t, "form")
		leaves := rapid.SliceOfN(rapid.SampledFrom(jsonValues), 1, 3).Draw(t, "leaves")
		values := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) string { return drawNested(t, form, leaves) }), 1, 6).Draw(t, "values")
		all := detect(values...)

		seen := rapid.IntRange(0, len(values)).Draw(t, "values that the builder's schema has seen")
		first, err := Decode(detect(values[:seen]...).Encode())
		if err != nil {
			t.Fatal(err)
		}
		if joined := first.Join(detect(values[seen:]...)); !joined.Equal(all) {
			t.Fatalf("joined: got %s, want %s", joined.Encode(), all.Encode())
		}
		narrow, wide := NewBuilder(first), NewBuilder(*all)
		for _, v := range values {
			narrow.Add(withMember(v))
			wide.Add(withMember(v))
		}
		if needed, isWider := narrow.Needed(); !needed.Equal(all) || isWider == first.Equal(all) || isWider != (narrow.Unfit() > 0) {
			t.Fatalf("needed: got %s (%v, %d unfit), want %s", needed.Encode(), isWider, narrow.Unfit(), all.Encode())
		}
		batch := wide.Batch()
		for row, v := range values {
			if wide.Unfit() > 0 || !cellHas(batch.Column(0), row, []byte(v)) {
				t.Fatalf("row %d is not %s: %v", row, v, batch)
			}
		}
	})
}
