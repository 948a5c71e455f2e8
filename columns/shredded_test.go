package columns

import (
	"fmt"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/array"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/test/jsongen"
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
		writer := segments.NewWriter(segments.WriterSettings{Layout: segments.LayoutColumns, BatchBytes: 4000}, segments.Hasher{})
		messages, sample := make([]segments.Message, 150), rapid.SampledFrom([]int{1, 10, 150}).Draw(t, "rows that the schema has seen")
		for i := range messages {
			messages[i] = segments.Message{Position: segments.At(0, int64(i)), BatchSize: 1, Key: fmt.Append(nil, i), Value: next()}
			if err := writer.Append(&messages[i]); err != nil {
				t.Fatal(err)
			}
			if i < sample {
				w.Add(&messages[i])
			}
		}
		sealed, err := writer.Seal(segments.Range{After: segments.None, Through: segments.At(1, 0)})
		if err != nil {
			t.Fatal(err)
		}
		file, err := segments.Open(t.Context(), "segment", sealed.Data.Source(), sealed.Index.Source(), sealed.Info)
		if err != nil {
			t.Fatal(err)
		}
		direct, parsed := NewBuilder(w.Schema), NewBuilder(w.Schema)
		for rows, err := range file.ScanAll(t.Context(), segments.Typed) {
			for i := 0; err == nil && i < rows.Len(); i++ {
				var row segments.Row
				rows.Row(i, &row)
				err = direct.AddRow(&row)
				parsed.Add(&messages[int(rows.First())+i])
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		got, want := direct.Batch(), parsed.Batch()
		for i := range want.Columns() {
			if !array.ApproxEqual(got.Column(i), want.Column(i), array.WithAbsTolerance(0), array.WithNaNsEqual(true)) {
				t.Fatalf("column %s: got %v, want %v", want.ColumnName(i), got.Column(i), want.Column(i))
			}
		}
		facts := func(b *Builder) string {
			needed, isWider := b.Needed()
			return fmt.Sprint(needed.Encode(), isWider, b.Unfit(), b.UnfitField(), b.Unparsed())
		}
		if facts(direct) != facts(parsed) {
			t.Fatalf("got %s, want %s", facts(direct), facts(parsed))
		}
	})
}
