package parquet_test

import (
	"bytes"
	"fmt"
	"io"
	"strings"
	"testing"

	parquetgo "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

type messageWriter interface {
	Write(*segments.Message) error
	Close() error
}

// writeValues writes messages with w, which writes to body, and opens the file.
func writeValues(t *testing.T, w messageWriter, body *bytes.Buffer, values ...string) *parquetgo.File {
	t.Helper()
	for _, v := range values {
		if err := w.Write(&segments.Message{Value: []byte(v)}); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	if err := parquet.CheckPages(bytes.NewReader(body.Bytes()), int64(body.Len())); err != nil {
		t.Fatal(err)
	}
	f, err := parquetgo.OpenFile(bytes.NewReader(body.Bytes()), int64(body.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func tableFile(t *testing.T, schema string, values ...string) *parquetgo.File {
	t.Helper()
	s, err := columns.Parse(schema)
	if err != nil {
		t.Fatal(err)
	}
	var body bytes.Buffer
	return writeValues(t, columns.NewWriter(s, parquet.NewTableWriter(&body, s.Arrow())), &body, values...)
}

func TestFilesHaveOnlyEncodingsThatOldReadersKnow(t *testing.T) {
	const value = `{"n":1,"s":"a","b":true,"d":1.5,"day":"2026-01-02"}`
	var body bytes.Buffer
	messages, err := parquet.NewWriter(&body, []string{"value"})
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range []*parquetgo.File{writeValues(t, messages, &body, value), tableFile(t, "n long, s string, b boolean, d decimal(30,2), day date", value)} {
		for _, c := range f.Metadata().RowGroups[0].Columns {
			for _, page := range c.MetaData.EncodingStats {
				if page.PageType == format.DataPageV2 || page.Encoding != format.Plain && page.Encoding != format.RLEDictionary {
					t.Errorf("column %v has a %v in %v", c.MetaData.PathInSchema, page.PageType, page.Encoding)
				}
			}
		}
	}
}

func TestALongValueIsNotRepeatedInTheFooter(t *testing.T) {
	long := strings.Repeat("x", 1<<20)
	f := tableFile(t, "n long, s string", `{"n":1,"s":"a"}`, fmt.Sprintf(`{"n":2,"s":%q}`, long))
	type row struct {
		S string `parquet:"s,optional"`
	}
	rows, err := parquetgo.Read[row](f, f.Size())
	if err != nil || len(rows) != 2 || rows[1].S != long {
		t.Errorf("got %d rows, %v", len(rows), err)
	}
	if bound := f.Metadata().RowGroups[0].Columns[0].MetaData.Statistics.MaxValue; f.Size() > 10_000 || bound == nil {
		t.Errorf("the file has %d bytes, and the other column the bound %v", f.Size(), bound)
	}
}

func TestNestedColumnsAreReadAsTheyWereWritten(t *testing.T) {
	long := declared.Field{Name: "n", Type: declared.Type{Kind: declared.Long}}
	of := func(name string, kind declared.Kind, parts ...declared.Field) declared.Field {
		return declared.Field{Name: name, Type: declared.Type{Kind: kind, Fields: parts}}
	}
	list := of("l", declared.List, of("", declared.Struct, long, of("m", declared.Map, long, of("", declared.List, long))))
	s := new(columns.Schema).WithDeclared(of("", declared.Struct, list).Type)
	values := []string{`{"l":null}`, `{"l":[]}`, `{"l":[null,{"n":null,"m":null},{"n":1,"m":{}}]}`, `{"l":[{"n":2,"m":{"1":null,"2":[],"3":[4,null,5]}}]}`}
	var body bytes.Buffer
	f := writeValues(t, columns.NewWriter(s, parquet.NewTableWriter(&body, s.Arrow())), &body, values...)
	checkRows(t, f, values)
}

// checkRows checks that the rows of a file are these JSON objects, which have a field for each column.
func checkRows(t *testing.T, f *parquetgo.File, values []string) {
	t.Helper()
	for i, c := range f.Metadata().RowGroups[0].Columns { // Spark finds columns by these, and others by their order
		if got, want := fmt.Sprint(c.MetaData.PathInSchema), fmt.Sprint(f.Schema().Columns()[i]); got != want {
			t.Errorf("column %s has the path %s", want, got)
		}
	}
	rows, err := parquet.NewRows(f, f.Size())
	if err != nil {
		t.Fatal(err)
	}
	defer rows.Close()
	text, err := io.ReadAll(rows)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	if err != nil || len(lines) != len(values) {
		t.Fatalf("got %d rows, %v", len(lines), err)
	}
	for i, v := range values {
		if !strings.HasPrefix(lines[i], strings.TrimSuffix(v, "}")+`,"_rest":null`) {
			t.Fatalf("got %s, want %s", lines[i], v)
		}
	}
}
