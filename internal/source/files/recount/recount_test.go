package recount

import (
	"bytes"
	"compress/gzip"
	"errors"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

func TestOnlyPlainFilesAreCounted(t *testing.T) {
	for text, want := range map[string]int64{
		"id,n\n1,2\n3,4\n":                        2,
		"id;n\r\n1;\"a\nb\"\r\n\r\n;\r\nid;n\r\n": 1,
		"\ufeff\"id\",n\n1,2\n3,4":                1, // the last row may be unfinished
		"title\nid,n\n1,2\n":                      0,
		"Report,\nid,n\n1,2\n":                    0,
		"sep=,\nid,n\n1,2\n":                      0,
		"id,All\nid,n\n1,2\n":                     0,
		"Report,\nid,n\n" + strings.Repeat("1,2\n", 100) + "3,4\nid,n\n": 1,
		"id,n\n1,2\n\ufeffid,n\nTotal,2\n":                               1,
		"id,n\n1,2,3\n":                                                  0,
		"id,n\n1,5\" disk\n":                                             0,
		"i\x00d\x00,\x00n\x00\n\x001\x00,\x00\n":                         0,
	} {
		if got := CSV(strings.NewReader(text), nil, "id", 1<<20); got != want {
			t.Errorf("%q has %d rows, want %d", text, got, want)
		}
	}
	long := `{"a":"` + strings.Repeat("x", 200_000) + `"}`
	for text, want := range map[string]int64{
		"{}\n\n \n" + long + "\r\n{}":            2,
		"\ufeff [\n{},\n" + long + "\n]\n":       2,
		`[{"a":"}\"{\\","b":[{},{"c":"]"}]},{}]`: 2,
		"[{},{}":                                 0,
		"[{},[{}]]":                              0,
		`[{},"{}"]`:                              0,
		"{\n\"a\":\n{}\n}\n":                     0,
	} {
		var packed bytes.Buffer
		w := gzip.NewWriter(&packed)
		_, _ = w.Write([]byte(text))
		_ = w.Close()
		if got, inGzip := JSON(strings.NewReader(text)), JSON(&packed); got != want || inGzip != want {
			t.Errorf("%.40q has %d objects, and %d in gzip, want %d", text, got, inGzip, want)
		}
	}
}

func TestEventsWithARowAndDeletesAreCounted(t *testing.T) {
	const lines = `{"value":{"after":{"id":1},"op":"c"}}
{"value": {"after": {"id": 1}, "op": "u"}}
{"value":{"before":{"id":1},"after":null,"op":"d"}}
{"key":{"id":1},"value":null}
{"value":{"after":null,"op":"t"}}
{"value":{"ts_ms":1}}
`
	if got := Events(strings.NewReader(lines)); got != 3 {
		t.Errorf("%d events were counted, want 3", got)
	}
}

func TestTheWholeBatchesOfArrowAreCounted(t *testing.T) {
	schema := arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(`[{"n":1},{"n":2},{"n":3}]`))
	if err != nil {
		t.Fatal(err)
	}
	var file bytes.Buffer
	w, err := ipc.NewFileWriter(&file, ipc.WithSchema(schema), ipc.WithZstd())
	if err := errors.Join(err, w.Write(batch), w.Write(batch), w.Close()); err != nil {
		t.Fatal(err)
	}
	if got := Arrow(bytes.NewReader(file.Bytes())); got != 6 {
		t.Errorf("the file has %d rows", got)
	}
	unframed := append([]byte("ARROW1\x00\x00"), file.Bytes()[16:]...) // as Polars writes the schema
	if got := Arrow(bytes.NewReader(unframed)); got != 6 {
		t.Errorf("the file with an unframed schema has %d rows", got)
	}
	for end := range file.Len() {
		if got := Arrow(bytes.NewReader(file.Bytes()[:end])); got%3 != 0 || got > 6 {
			t.Fatalf("its first %d bytes have %d rows", end, got)
		}
	}
}
