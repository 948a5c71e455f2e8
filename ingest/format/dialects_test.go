package format_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	pq "github.com/parquet-go/parquet-go"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// row is a row of the random table.
type row struct {
	ID     int64   `json:"id" parquet:"id"`
	Region string  `json:"region" parquet:"region,dict"`
	Note   *string `json:"note" parquet:"note,optional"`
}

func oneOf[T any](d *rand.Rand, list ...T) T { return list[d.IntN(len(list))] }

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func randomTable(d *rand.Rand, n int) []row {
	text := func() (s string) {
		for range d.IntN(12) {
			s += oneOf(d, "a", "Zebra crossing", "0", "17", " ", ",", ";", "|", "\t", `"`, "\n", "\r", "\r\n", "{", "]", `\`, "és", "€1")
		}
		return s
	}
	table := make([]row, n)
	for i := range table {
		table[i] = row{d.Int64N(2000) - 1000, text(), oneOf(d, nil, new(text()), new(text()))}
	}
	return table
}

// writers write a table in a random dialect of their format, and set what must be said of it.
var writers = []func(*rand.Rand, []row, *settings) string{writeCSV, writeCSV, writeJSON, writeJSON, writeParquet, writeArrow, writeEvents}

func encoded(d *rand.Rand, text string) string {
	return must(oneOf(d, encoding.Nop, encoding.Nop, unicode.UTF8BOM, encoding.Encoding(charmap.Windows1252),
		unicode.UTF16(unicode.LittleEndian, unicode.UseBOM), unicode.UTF16(unicode.BigEndian, unicode.IgnoreBOM)).NewEncoder().String(text))
}

func writeCSV(d *rand.Rand, table []row, s *settings) string {
	s.Name = format.CSV
	delimiter, end, quotesAll := oneOf(d, ",", ";", "\t", "|"), oneOf(d, "\n", "\r\n", "\r"), d.IntN(3) == 0
	between, after := delimiter, strings.Repeat(delimiter, oneOf(d, 0, 0, 2))
	var lines []string
	add := func(cells ...*string) {
		texts := make([]string, len(cells))
		for i, c := range cells {
			if c != nil && (quotesAll || *c == "" || strings.ContainsAny(*c, ",;\t|\r\n") || strings.ContainsAny((*c)[:1], `" `)) {
				texts[i] = `"` + strings.ReplaceAll(*c, `"`, `""`) + `"`
			} else if c != nil {
				texts[i] = *c
			}
		}
		lines = append(lines, strings.Join(texts, between)+after)
	}
	if d.IntN(4) == 0 {
		s.Columns, after = []string{"id", "region", "note"}, ""
	} else {
		between += oneOf(d, "", "", " ")
		lines = oneOf(d, nil, []string{"sep=" + delimiter}, []string{"Orders" + after, after})
		add(new("id"), new("region"), new("note"))
	}
	for _, r := range table {
		if add(new(fmt.Sprint(r.ID)), &r.Region, r.Note); d.IntN(9) == 0 {
			lines = append(lines, oneOf(d, "", "  ", delimiter+delimiter))
		}
	}
	return encoded(d, strings.Join(lines, end)+oneOf(d, end, ""))
}

func writeJSON(d *rand.Rand, table []row, s *settings) string {
	s.Name = format.NDJSON
	var objects []string
	isIndented := d.IntN(3) == 0
	for _, r := range table {
		if objects = append(objects, string(must(json.Marshal(r)))); isIndented {
			objects[len(objects)-1] = string(must(json.MarshalIndent(r, "", "\t")))
		}
	}
	if d.IntN(3) == 0 {
		return encoded(d, "["+strings.Join(objects, oneOf(d, ",", ",\n"))+"]")
	}
	return encoded(d, strings.Join(objects, oneOf(d, "\n", "\n", "\r\n", "\r", "", "\n \n"))+oneOf(d, "\n", ""))
}

func writeParquet(d *rand.Rand, table []row, s *settings) string {
	s.Name = format.Parquet
	return parquetOf(table, pq.MaxRowsPerRowGroup(int64(1+len(table)/(1+d.IntN(3)))), pq.DataPageVersion(1+d.IntN(2)), pq.PageBufferSize(200<<d.IntN(9)),
		oneOf(d, pq.Compression(&pq.Snappy), pq.Compression(&pq.Uncompressed)))
}

func parquetOf[T any](table []T, options ...pq.WriterOption) string {
	var file bytes.Buffer
	must(0, pq.Write(&file, table, options...))
	return file.String()
}

func writeArrow(d *rand.Rand, table []row, s *settings) string {
	s.Name = format.Arrow
	var batches []string
	for part := range slices.Chunk(table, 1+len(table)/(1+d.IntN(3))) {
		batches = append(batches, string(must(json.Marshal(part))))
	}
	text := oneOf[arrow.DataType](d, arrow.BinaryTypes.String, arrow.BinaryTypes.LargeString, arrow.BinaryTypes.StringView)
	return arrowOf([]arrow.Field{{Name: "id", Type: arrow.PrimitiveTypes.Int64}, {Name: "region", Type: text}, {Name: "note", Type: text, Nullable: true}}, batches...)
}

func arrowOf(fields []arrow.Field, batches ...string) string {
	var file bytes.Buffer
	w := ipc.NewWriter(&file)
	for _, text := range batches {
		batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, arrow.NewSchema(fields, nil), strings.NewReader(text))
		must(0, w.Write(must(batch, err)))
	}
	must(0, w.Close())
	return file.String()
}

func writeEvents(_ *rand.Rand, table []row, s *settings) string {
	s.Name = format.Debezium
	var b strings.Builder
	for _, r := range table {
		fmt.Fprintf(&b, `{"op":"c","after":%s}`+"\n", must(json.Marshal(r)))
	}
	return b.String()
}

// The inputs of a topic come in a random order, and each gets the spelling that the first has left.
func TestATableHasTheSameKeysAndRowsInEachFormatAndDialect(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Rounds(t, 15, 40, 1000)) {
		d := rand.New(rand.NewPCG(seed, 0))
		n := 1 + d.IntN(20)
		if seed%250 == 0 {
			n = 12_000 // several chunks
		}
		table, key, spelling := randomTable(d, n), oneOf(d, "id", "region", "region,id"), ""
		var keys []string
		for _, w := range d.Perm(len(writers)) {
			s := settings{Key: key, KeySpelling: spelling}
			input := writers[w](d, table, &s)
			o := read(t, input, s)
			if spelling = o.spelling; len(o.messages) != n || o.said != nil {
				t.Fatalf("seed %d, %s: %d of %d rows, %.200q, of %.400q", seed, s.Name, len(o.messages), n, o.said, input)
			}
			for i, r := range table {
				value := string(must(json.Marshal(r)))
				if s.Name == format.CSV {
					value = strings.Replace(value, fmt.Sprint(r.ID), fmt.Sprintf(`"%d"`, r.ID), 1)
				}
				key, ok := strings.CutSuffix(o.messages[i], " "+value)
				if len(keys) < n {
					keys = append(keys, key)
				}
				if !ok || key != keys[i] {
					t.Fatalf("seed %d, %s, row %d: got %q, want %q %s", seed, s.Name, i, o.messages[i], keys[i], value)
				}
			}
		}
	}
}

// A file that is still written gives the first rows of the whole one, at the same lines. Only an unended row may differ.
func TestATextThatIsCutOffGivesItsFirstRows(t *testing.T) {
	for seed := range uint64(tier.Depth(t, 30, 600)) {
		d := rand.New(rand.NewPCG(seed, 1))
		s := settings{Key: "id"}
		input := oneOf(d, writeCSV, writeJSON)(d, randomTable(d, 12), &s)
		whole := readFrom(t, strings.NewReader(input), s)
		for range 15 {
			text := input[:len(input)/2+d.IntN(len(input)/2)]
			o := readFrom(t, strings.NewReader(text), s)
			n := len(o.messages)
			if o.unended && !o.isCut {
				n--
			}
			if len(o.said) > 1 || len(o.said) == 1 && !o.isCut || !slices.Equal(o.messages[:n], whole.messages[:n]) || !slices.Equal(o.lines[:n], whole.lines[:n]) {
				t.Fatalf("seed %d: %q gives %+v", seed, text, o)
			}
		}
	}
}

// Any bytes are rows or an error of the input, the same from a pipe. A list of objects gives those that encoding/json finds.
func FuzzJSON(f *testing.F) {
	for _, text := range []string{
		`[{"id":1,"t":"4 Mar 2026 10:15 pm +1"}, {"ID":"\u00e4","t":20260304}]`, "{\n\"id\":1.0,\"t\":1}{\"id\":2e1,\"t\":null,\"a\":{\"b\":1}}", "{\"id\":\n{}{},\n7\n{\"a",
		`{"id":{"b":1,"a":[]},"t":"2026-03-04 10:15:00"}` + "\n" + `{"id_base64":"/w==","t":"2026-03-04T10:15:00Z","value":1}`,
		` {"id":0,"t":"` + strings.Repeat("0", 34) + `"} {"id":"\uX0`,
	} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		readFrom(t, strings.NewReader(text), settings{})
		readFrom(t, strings.NewReader(text), settings{Key: "id,t", Constants: []format.Constant{{Name: "t"}}})
		readFrom(t, strings.NewReader(text), settings{Key: "id", EventTime: "t", DeleteWhen: []string{"a.b=1"}})
		o := read(t, text, settings{Value: ".", Encoding: "utf-8"})
		var list []json.RawMessage
		if o.said != nil || json.Unmarshal([]byte(text), &list) != nil {
			return
		}
		var want []string
		for _, object := range list {
			b := bytes.NewBufferString(" ")
			want = append(want, must(b, json.Compact(b, object)).String())
		}
		if !slices.Equal(o.messages, want) {
			t.Fatalf("got %q, want %q", o.messages, want)
		}
	})
}

func TestRowsAreReadWithoutAllocating(t *testing.T) {
	tier.Slow(t)
	d := rand.New(rand.NewPCG(1, 2))
	const n = 20_000
	table := randomTable(d, n)
	for _, c := range []struct{ name, time, input string }{
		{format.CSV, "t", "id,region,t\n" + strings.Repeat("17,\"a \"\"b\"\"\",2026-03-04 10:15:00\n", n)},
		{format.NDJSON, "t", strings.Repeat(`{"id": 17, "region": "é", "t": 1772619300}`+"\n", n)},
		{format.NDJSON, "t", strings.Repeat(`{"id":17,"region":"é","t":"2026-03-04T10:15:00Z"}`, n)},
		{format.Parquet, "", parquetOf(table)},
		{format.Arrow, "", writeArrow(d, table, new(settings))},
	} {
		s, rows := settings{Name: c.name, Key: "id,region", EventTime: c.time}, 0
		allocations := testing.AllocsPerRun(1, func() {
			r := must(format.Open(strings.NewReader(c.input), s))
			defer r.Close()
			var rec format.Record
			for rows = 0; r.Next(&rec) == nil; rows++ {
			}
		})
		if rows != n || allocations > n/10 {
			t.Errorf("%s: %d rows with %.0f allocations", c.name, rows, allocations)
		}
	}
}
