package columns

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/test/jsongen"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestShreddedRowsAddTheSameAsTheirJSON(t *testing.T) {
	given := []string{"", "", "a long, b double, id string", "a double, n decimal(10,2), when timestamp, b boolean, *", "value string, n long, id double, *"}
	rapid.Check(t, func(t *rapid.T) {
		values := jsongen.New(rapid.Uint64().Draw(t, "seed"), rapid.Bool().Draw(t, "is valid"))
		var w Widener
		if text := rapid.SampledFrom(given).Draw(t, "schema"); text != "" {
			var err error
			if w.Schema, err = Parse(text); err != nil {
				t.Fatal(err)
			}
		}
		w.Schema = w.Schema.WithDetection(rapid.Bool().Draw(t, "detects"))
		next := values.Next
		if rapid.Bool().Draw(t, "is regular") { // so that whole columns are gathered, and a few leaves do not fit
			leaves := [][]string{{"1", "-70000", "null"}, {"1.5", "2", "0.250"}, {`"a"`, `"é\n"`, "null", `""`}, {`"2026-01-02 03:04:05"`}, {"true", "false"}}
			odd := []string{"3.0", "9007199254740993", "0.1234567890123456789", `"2026-01-02 03:04:05.000000001"`, `"x"`, "[1]", `{"a":1}`}
			r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "leaves"), 0))
			next = func() []byte {
				var row []any
				for _, usual := range leaves {
					if r.IntN(100) == 0 {
						usual = odd
					}
					row = append(row, usual[r.IntN(len(usual))])
				}
				return fmt.Appendf(nil, `{"a":%s,"n":%s,"id":%s,"when":%s,"b":%s}`, row...)
			}
		}
		if rapid.Bool().Draw(t, "declares bytes") {
			w.Schema = w.Schema.WithDeclared(declared.Type{Kind: declared.Struct, Fields: []declared.Field{{Name: "x", Type: declared.Type{Kind: declared.Binary}}}})
			withBytes := rapid.SampledFrom([]string{
				"", "", `{"n":1,"x_base64":"/w=="}`, `{"x_base64":"no base64"}`, `{"x_base64":null}`, `{"x_base64":7}`,
				`{"x":"YQ=="}`, `{"x":"a","x_base64":"/w=="}`, `{"x_base64":"/w==","x":"a"}`,
			})
			next = func() []byte {
				if value := withBytes.Draw(t, "value"); value != "" {
					return []byte(value)
				}
				return values.Next()
			}
		}
		checkShreddedRows(t, &w, next)
	})
}

// partLeaves has leaves that fit the parts of a struct.
var partLeaves = map[declared.Kind][]string{
	declared.Long: {"1", "-70000", "9007199254740993"}, declared.Int: {"7", "-3"}, declared.Boolean: {"true", "false"},
	declared.Double: {"1.5", "2", "51.285714285714285"}, declared.Float: {"0.1", "3"}, declared.Decimal: {"1.50", "-20.25"},
	declared.String: {`"a"`, `"é\n"`, `""`}, declared.Any: {`"a"`, "1"}, declared.Binary: {`"a"`}, declared.Time: {`"03:04:05"`},
	declared.Date: {`"2026-01-02"`}, declared.Timestamp: {`"2026-01-02T03:04:05Z"`}, declared.LocalTimestamp: {`"2026-01-02T03:04:05"`},
}

// drawPart returns a type, and a function that draws its values. One in oddEach does not fit, and one in nullEach is null or missing.
func drawPart(r *rand.Rand, depth, oddEach, nullEach int) (declared.Type, func() string) {
	odd := []string{
		"3.0", "1e400", "3000000000", "0.1234567890123456789", `"2026-01-02 03:04:05.000000001"`, `"12"`, `""`, "[1]", "{}", `{"z":1}`,
		`{"m0_base64":"/w=="}`, `{"M0":1}`, `{"m0":{"m0":{"m0":1}}}`, `{"m1":null,"m0":null}`,
	}
	kind := slices.Sorted(maps.Keys(partLeaves))[r.IntN(len(partLeaves))]
	t := declared.Type{Kind: kind}
	if kind == declared.Decimal {
		t.Precision, t.Scale = 10, 2
	}
	usual := func() string { return partLeaves[kind][r.IntN(len(partLeaves[kind]))] }
	switch {
	case depth == 0 || r.IntN(2+2*depth) == 0:
		t = declared.Type{Kind: declared.Struct}
		var draws []func() string
		for i := range 1 + r.IntN(4) {
			member, draw := drawPart(r, depth+1, oddEach, nullEach)
			t.Fields, draws = append(t.Fields, declared.Field{Name: fmt.Sprint("m", i), Type: member}), append(draws, draw)
		}
		usual = func() string {
			var members []string
			for i, draw := range draws {
				if r.IntN(nullEach) > 0 {
					members = append(members, fmt.Sprintf(`"m%d":%s`, i, draw()))
				}
			}
			return "{" + strings.Join(members, ",") + "}"
		}
	case r.IntN(6) == 0:
		element, draw := drawPart(r, depth+1, oddEach, nullEach)
		t = declared.Type{Kind: declared.List, Fields: []declared.Field{{Type: element}}}
		usual = func() string { return "[" + strings.Join([]string{draw(), draw()}[:r.IntN(3)], ",") + "]" }
	}
	return t, func() string {
		switch {
		case r.IntN(oddEach) == 0:
			return odd[r.IntN(len(odd))]
		case r.IntN(nullEach) == 0:
			return "null"
		}
		return usual()
	}
}

func TestGatheredStructsAreThoseOfTheirJSON(t *testing.T) {
	tier.FirstChecks(t, 25)
	rapid.Check(t, func(t *rapid.T) {
		for range 4 {
			r := rand.New(rand.NewPCG(rapid.Uint64().Draw(t, "seed"), 0))
			row, draw := drawPart(r, 0, 8<<r.IntN(12), 2<<r.IntN(10))
			other, drawOther := drawPart(r, 0, 1<<20, 50)
			w := Widener{Schema: new(Schema).WithDeclared(declared.Type{Kind: declared.Struct, Fields: []declared.Field{{Name: "s", Type: row}, {Name: "o", Type: other}}})}
			checkShreddedRows(t, &w, func() []byte {
				return fmt.Appendf(nil, `{"n":%s,"o":%s,"s":%s}`, []string{"1.5", "2"}[min(r.IntN(100), 1)], drawOther(), draw())
			})
		}
	})
}

// checkShreddedRows adds some values from a segment, and as JSON. Both must give the same.
func checkShreddedRows(t *rapid.T, w *Widener, next func() []byte) {
	messages, sample := make([]segments.Message, 150), rapid.SampledFrom([]int{1, 10, 150}).Draw(t, "rows that the schema has seen")
	for i := range messages {
		messages[i] = segments.Message{Position: segments.At(0, int64(i)), BatchSize: 1, Key: fmt.Append(nil, i), Value: next()}
		if i < sample {
			w.Add(&messages[i])
		}
	}
	direct, parsed := NewBuilder(w.Schema), NewBuilder(w.Schema)
	var rows []segments.Row
	step := rapid.SampledFrom([]int{1, 1, 3}).Draw(t, "rows of which one is picked")
	for i, row := range storedRows(t, messages, 4000) {
		if i%step == 0 {
			rows = append(rows, row)
			parsed.Add(&messages[i])
		}
	}
	for some := range slices.Chunk(rows, rapid.SampledFrom([]int{1, 7, 150}).Draw(t, "rows of a call")) {
		if err := direct.AddRows(some); err != nil {
			t.Fatal(err)
		}
	}
	checkEqualBuilders(t, direct, parsed)
}

// storedRows returns messages as they are read from a segment with layout=columns.
func storedRows(t rapid.TB, messages []segments.Message, batchBytes int64) (all []segments.Row) {
	writer := segments.NewWriter(segments.WriterSettings{Layout: segments.LayoutColumns, BatchBytes: batchBytes}, segments.Hasher{})
	for i := range messages {
		if err := writer.Append(&messages[i]); err != nil {
			t.Fatal(err)
		}
	}
	sealed, err := writer.Seal(segments.Range{After: segments.None, Through: segments.At(1, 0)})
	if err != nil {
		t.Fatal(err)
	}
	file, err := segments.Open(context.Background(), "segment", sealed.Data.Source(), sealed.Index.Source(), sealed.Info)
	if err != nil {
		t.Fatal(err)
	}
	for rows, err := range file.ScanAll(context.Background(), segments.Typed) {
		if err != nil {
			t.Fatal(err)
		}
		for i := range rows.Len() {
			all = append(all, segments.Row{})
			rows.Row(i, &all[len(all)-1])
		}
	}
	return all
}

func withoutDictionary(a arrow.Array) arrow.Array {
	indexed, ok := a.(*array.Dictionary)
	if !ok {
		return a
	}
	b := array.NewStringBuilder(memory.DefaultAllocator)
	for row := range a.Len() {
		if a.IsNull(row) {
			b.AppendNull()
		} else {
			b.Append(indexed.Dictionary().(*array.String).Value(indexed.GetValueIndex(row)))
		}
	}
	return b.NewArray()
}

func TestAColumnKeepsItsDictionaryUntilAnotherTextComes(t *testing.T) {
	var w Widener
	messages := make([]segments.Message, 300)
	for i := range messages {
		value := []string{`{"state":null}`, `{"state":"new"}`, `{"state":""}`, `{"state":"paid"}`}[i%4]
		messages[i] = segments.Message{Position: segments.At(0, int64(i)), BatchSize: 1, Key: fmt.Append(nil, i), Value: []byte(value)}
		w.Add(&messages[i])
	}
	other := segments.Message{Key: []byte("k"), Value: []byte(`{"state":"lost"}`)}
	direct, parsed := NewBuilder(w.Schema), NewBuilder(w.Schema)
	add := func() {
		if err := direct.AddRows(storedRows(t, messages, 1<<20)); err != nil { // each call has another dictionary
			t.Fatal(err)
		}
		for i := range messages {
			parsed.Add(&messages[i])
		}
	}
	addOther := func() {
		direct.Add(&other)
		parsed.Add(&other)
	}
	for n, steps := range [][]func(){{add}, {add}, {add, add}, {add, addOther}, {addOther, add}, {add}} {
		for _, step := range steps {
			step()
		}
		if hasDictionary := direct.vectors[1].dictionary != nil; hasDictionary != (len(steps) == 1) {
			t.Errorf("batch %d has a dictionary: %v", n, hasDictionary)
		}
		checkEqualBuilders(t, direct, parsed)
	}
}

func checkEqualBuilders(t rapid.TB, direct, parsed *Builder) {
	got, want := direct.LendBatch(), parsed.Batch()
	for i := range want.Columns() {
		if !array.ApproxEqual(withoutDictionary(got.Column(i)), want.Column(i), array.WithAbsTolerance(0), array.WithNaNsEqual(true)) {
			t.Fatalf("column %s of %s: got %v, want %v", want.ColumnName(i), direct.schema.Encode(), got.Column(i), want.Column(i))
		}
	}
	facts := func(b *Builder) string {
		needed, isWider := b.Needed()
		return fmt.Sprint(needed.Encode(), isWider, b.Unfit(), b.UnfitField(), b.Unparsed())
	}
	if facts(direct) != facts(parsed) {
		t.Fatalf("got %s, want %s", facts(direct), facts(parsed))
	}
}
