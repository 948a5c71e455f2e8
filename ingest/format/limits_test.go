package format_test

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/dustin/go-humanize"
	pq "github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// endless is a text of one letter without an end.
type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	e.read += len(p)
	return len(p), nil
}

func TestALongRowIsRefusedBeforeItIsRead(t *testing.T) {
	const most = 1 << 20
	for begin, name := range map[string]string{
		"id\n": format.CSV, "id\n\"\n": format.CSV, "{\"id\":1}\n{\"id\":\"": format.NDJSON, "[\n{\"id\":\"": format.NDJSON, "\n{\"op\":\"": format.Debezium,
	} {
		var rest endless
		o := readFrom(t, io.MultiReader(strings.NewReader(begin), &rest), settings{Name: name, Key: "id", MaxLineBytes: most})
		if said := fmt.Sprint(o.said); !strings.HasPrefix(said, "[line 2: ") || !strings.Contains(said, "--max-line") || rest.read > 2*most {
			t.Errorf("%q: %s after %d bytes", begin, said, rest.read)
		}
	}
}

func TestWhatIsBeyondALimitIsRefusedByItsName(t *testing.T) {
	nested := func(depth int) string {
		return `{"id":1,"value":` + strings.Repeat("[", depth-1) + strings.Repeat("]", depth-1) + "}\n"
	}
	wide := func(columns int) string { return `{"id":1` + strings.Repeat(`,"":0`, columns-1) + "}\n" }
	id, short := settings{Value: "id"}, settings{Value: "id", MaxLineBytes: 1000}
	check(t, format.NDJSON, []example{
		{input: nested(limits.Depth) + nested(limits.Depth+1), s: id, want: "1 1", says: "line 2: " + limits.ErrDepth.Error()},
		{input: "\n" + strings.Replace(nested(limits.Depth+1), "id", "key", 1), s: settings{Key: "-"}, says: limits.ErrDepth.Error()},
		{input: wide(limits.Columns) + wide(limits.Columns+1), s: id, want: "1 1", says: "line 2: " + limits.ErrColumns.Error()},
	})
	check(t, format.CSV, []example{{input: "id,v\n1" + strings.Repeat(",", limits.Columns) + "\n2,b\n", s: id, want: "2 2", says: limits.ErrColumns.Error()}})
	check(t, format.Parquet, []example{
		{input: parquetOf([]row{{ID: 1}, {Region: strings.Repeat("x", 1000)}}), s: short, want: "1 1", says: "a row is longer than 1000"},
		{input: parquetOf([]row{{Region: strings.Repeat("x", 2<<20)}}, pq.Compression(&pq.Snappy)), s: short, says: `column "region": a value is longer than 1000`},
	})
}

func TestTheManualHasTheLimits(t *testing.T) {
	page := string(must(os.ReadFile("../../docs/reference/file-formats.md")))
	for what, limit := range map[string]string{
		"line or row": humanize.IBytes(limits.LineBytes), "value": humanize.IBytes(limits.LineBytes), "batch": humanize.IBytes(limits.BatchBytes),
		"nesting": humanize.Comma(limits.Depth), "columns": humanize.Comma(limits.Columns), "CSV header": humanize.IBytes(limits.HeaderBytes),
		"Parquet page": humanize.IBytes(uint64(limits.PageBytes(limits.LineBytes))), "Parquet list": humanize.Comma(limits.ListValues),
		"Zstandard window": humanize.IBytes(limits.WindowBytes),
	} {
		if row := fmt.Sprintf("| %s | %s ", what, limit); !strings.Contains(page, row) {
			t.Errorf("the table lacks %q", row)
		}
	}
}
