package segments

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// arrowLimit is what ingest allows.
var arrowLimit = int64(512 << 20)

// blank is a message as ingest hands it to Read.
var blank = Message{Position: None, BatchSize: 1, PublishTime: -7}

// readArrow is all messages in data.
func readArrow(data io.Reader) ([]Message, error) {
	var list []Message
	r := NewArrowReader("object-1", data, arrowLimit)
	for {
		rows, err := r.Next()
		if err == io.EOF {
			return list, nil
		}
		if err != nil {
			return list, err
		}
		for i := range rows.Len() {
			m := blank
			if err := rows.Read(i, &m); err != nil {
				return list, err
			}
			list = append(list, m.Clone())
		}
	}
}

// asRead is rows as they come back: an empty list of properties is none.
func asRead(rows []Message) []Message {
	rows = slices.Clone(rows)
	for i := range rows {
		if len(rows[i].Properties) == 0 {
			rows[i].Properties = nil
		}
	}
	return rows
}

func writeArrow(tb rapid.TB, rows []Message, names ...string) []byte {
	tb.Helper()
	var b bytes.Buffer
	w, err := NewArrowWriter(&b, nil, names...)
	if err != nil {
		tb.Fatal(err)
	}
	for i := range rows {
		if err := w.Write(&rows[i]); err != nil {
			tb.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// TestMessagesComeBackFromArrow writes messages as a segment and with ArrowWriter,
// and reads them from a pipe that gives a few bytes at a time.
func TestMessagesComeBackFromArrow(t *testing.T) {
	var names []string
	for _, f := range fieldsWithNanos() {
		names = append(names, f.Name)
	}
	rapid.Check(t, func(t *rapid.T) {
		rows := drawRows(t)
		segment := store(t, WriterSettings{BatchBytes: 1000, Compression: rapid.SampledFrom(compressions()).Draw(t, "compression")}, rows)
		for _, data := range [][]byte{segment.data.bytes, writeArrow(t, rows, names...)} {
			got, err := readArrow(iotest.HalfReader(bytes.NewReader(data)))
			if err != nil {
				t.Fatal(err)
			}
			sameRows(t, "drawn", got, asRead(rows))
		}
		want := make([]Message, len(rows))
		for i := range rows {
			want[i] = blank
			want[i].Key, want[i].Value = rows[i].Key, rows[i].Value
		}
		got, err := readArrow(bytes.NewReader(writeArrow(t, rows, "value", "key")))
		if err != nil {
			t.Fatal(err)
		}
		sameRows(t, "key and value", got, want)
	})
	if got, err := readArrow(bytes.NewReader(writeArrow(t, nil))); err != nil || len(got) != 0 {
		t.Errorf("a file of nothing: got %d rows, %v", len(got), err)
	}
	if _, err := NewArrowWriter(io.Discard, nil, "key", "keys"); err == nil {
		t.Error("an unknown column was taken")
	}
}

// others is a table as others would write it: each column in another layout
// than ours, and between them columns of every type that are passed over.
func others(mem memory.Allocator) (*arrow.Schema, arrow.RecordBatch) {
	type column struct {
		arrow.Field
		json string // of four rows
	}
	pair := arrow.StructOf(arrow.Field{Name: "value", Type: arrow.BinaryTypes.LargeBinary, Nullable: true}, arrow.Field{Name: "key", Type: arrow.BinaryTypes.LargeString})
	columns := []column{
		{arrow.Field{Name: "a null", Type: arrow.Null}, `[null,null,null,null]`},
		{arrow.Field{Name: "a struct", Type: arrow.StructOf(arrow.Field{Name: "key", Type: arrow.PrimitiveTypes.Float64}, arrow.Field{Name: "v", Type: arrow.BinaryTypes.StringView})}, `[{"key":1,"v":"a view that is long enough"},null,null,null]`},
		{arrow.Field{Name: "sequence", Type: arrow.PrimitiveTypes.Uint8, Nullable: true}, `[255,0,null,7]`},
		{arrow.Field{Name: "a list view", Type: arrow.ListViewOf(arrow.FixedWidthTypes.Boolean)}, `[[true],[],null,[false,true]]`},
		{arrow.Field{Name: "key", Type: arrow.BinaryTypes.StringView, Nullable: true}, `["short","a key that is too long for a view",null,""]`},
		{arrow.Field{Name: "a map", Type: arrow.MapOf(arrow.BinaryTypes.String, arrow.PrimitiveTypes.Int8)}, `[[{"key":"a","value":1}],null,[],null]`},
		{arrow.Field{Name: "value", Type: arrow.BinaryTypes.LargeString, Nullable: true}, `["1",null,"","four"]`},
		{arrow.Field{Name: "a decimal", Type: &arrow.Decimal128Type{Precision: 10, Scale: 2}}, `["1.25",null,"0","3"]`},
		{arrow.Field{Name: "properties", Type: arrow.LargeListOf(pair), Nullable: true}, `[[{"key":"x","value":"YQ=="},{"key":"x","value":null}],null,[],[{"key":"","value":""}]]`},
		{arrow.Field{Name: "publish_time", Type: &arrow.TimestampType{Unit: arrow.Nanosecond}, Nullable: true}, `["2026-01-02 03:04:05.678999999",null,"1969-12-31 23:59:59.999999999","2026-01-02 03:04:05"]`},
		{arrow.Field{Name: "a fixed list", Type: arrow.FixedSizeListOf(2, arrow.PrimitiveTypes.Int16)}, `[[1,2],null,[3,4],null]`},
		{arrow.Field{Name: "event_time", Type: &arrow.TimestampType{Unit: arrow.Second, TimeZone: "Europe/Berlin"}, Nullable: true}, `["2026-01-02 03:04:05Z",null,"1969-12-31 23:59:59Z",null]`},
		{arrow.Field{Name: "ordering_key", Type: &arrow.FixedSizeBinaryType{ByteWidth: 2}, Nullable: true}, `["AAE=",null,"/w8=",null]`},
		{arrow.Field{Name: "epoch", Type: arrow.PrimitiveTypes.Int16, Nullable: true}, `[-1,null,5,null]`},
		{arrow.Field{Name: "producer", Type: arrow.Null}, `[null,null,null,null]`},
		{arrow.Field{Name: "an interval", Type: arrow.FixedWidthTypes.MonthDayNanoInterval}, `[null,null,null,null]`},
	}
	var fields []arrow.Field
	var arrays []arrow.Array
	for _, c := range columns {
		c.Nullable = true
		a, _, err := array.FromJSON(mem, c.Type, strings.NewReader(c.json))
		if err != nil {
			panic(fmt.Sprintf("%s: %v", c.Name, err))
		}
		fields, arrays = append(fields, c.Field), append(arrays, a)
	}
	schema := arrow.NewSchema(fields, nil)
	return schema, array.NewRecordBatch(schema, arrays, 4)
}

// othersRows is what it says.
func othersRows() []Message {
	rows := []Message{blank, blank, blank, blank}
	r := &rows[0]
	r.Key, r.Value, r.Sequence = []byte("short"), []byte("1"), Some(int64(255))
	r.Properties = []Property{{"x", []byte("a")}, {"x", nil}}
	r.PublishTime, r.EventTime = 1767323045678, Some(Millis(1767323045000))
	r.OrderingKey, r.Epoch = []byte{0, 1}, Some(int32(-1))
	r = &rows[1]
	r.Key, r.Sequence = []byte("a key that is too long for a view"), Some(int64(0))
	r = &rows[2]
	r.Value, r.PublishTime, r.EventTime = []byte{}, -1, Some(Millis(-1000))
	r.OrderingKey, r.Epoch = []byte{0xff, 0x0f}, Some(int32(5))
	r = &rows[3]
	r.Key, r.Value, r.Sequence = []byte{}, []byte("four"), Some(int64(7))
	r.Properties = []Property{{"", []byte{}}}
	r.PublishTime = 1767323045000
	return rows
}

// written is batches in one of Arrow's forms.
func written(tb testing.TB, schema *arrow.Schema, isFile bool, batches []arrow.RecordBatch, options ...ipc.Option) []byte {
	tb.Helper()
	var b bytes.Buffer
	options = append(options, ipc.WithSchema(schema))
	var w interface {
		Write(arrow.RecordBatch) error
		Close() error
	} = ipc.NewWriter(&b, options...)
	if isFile {
		file, err := ipc.NewFileWriter(&b, options...)
		if err != nil {
			tb.Fatal(err)
		}
		w = file
	}
	for _, batch := range batches {
		if err := w.Write(batch); err != nil {
			tb.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// dictionaries is a table whose keys, values and properties are in
// dictionaries that grow from batch to batch.
func dictionaries(mem memory.Allocator) (*arrow.Schema, []arrow.RecordBatch, []Message) {
	key := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int8, ValueType: arrow.BinaryTypes.String}
	value := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Uint32, ValueType: arrow.BinaryTypes.Binary}
	schema := arrow.NewSchema([]arrow.Field{
		{Name: "key", Type: key, Nullable: true}, {Name: "other", Type: key, Nullable: true}, {Name: "value", Type: value, Nullable: true},
	}, nil)
	builder := array.NewRecordBuilder(mem, schema)
	var batches []arrow.RecordBatch
	var want []Message
	for batch := range 3 {
		for row := range 10 {
			m := blank
			if row != 3 {
				m.Key = fmt.Appendf(nil, "key %d", row%(batch+2))
			}
			m.Value = fmt.Appendf(nil, "%d", row*batch)
			want = append(want, m)
			for c, text := range [][]byte{m.Key, []byte("not read"), m.Value} {
				b := builder.Field(c)
				var err error
				switch b := b.(type) {
				case *array.BinaryDictionaryBuilder:
					if text == nil {
						b.AppendNull()
					} else {
						err = b.Append(text)
					}
				default:
					panic(fmt.Sprintf("%T", b))
				}
				if err != nil {
					panic(err)
				}
			}
		}
		batches = append(batches, builder.NewRecordBatch())
	}
	return schema, batches, want
}

// arrowSeeds are good inputs of many kinds, with what they say.
func arrowSeeds(tb testing.TB) (data map[string][]byte, want map[string][]Message) {
	mem := memory.NewGoAllocator()
	schema, batch := others(mem)
	dictSchema, dictBatches, dictWant := dictionaries(mem)
	data, want = make(map[string][]byte), make(map[string][]Message)
	for _, isFile := range []bool{false, true} {
		if isFile {
			file := written(tb, schema, true, []arrow.RecordBatch{batch})
			length := binary.LittleEndian.Uint32(file[12:])
			data["without a frame, as Polars"] = slices.Concat(file[:8], file[16:16+length], make([]byte, 8), file[16+length:])
			data["without a schema in front"] = slices.Concat(file[:8], make([]byte, 8+length), file[16+length:])
			want["without a frame, as Polars"], want["without a schema in front"] = othersRows(), othersRows()
		}
		for name, options := range map[string][]ipc.Option{"none": nil, "lz4": {ipc.WithLZ4()}, "zstd": {ipc.WithZstd()}} {
			name := fmt.Sprintf("%s, file %v", name, isFile)
			data["others, "+name] = written(tb, schema, isFile, []arrow.RecordBatch{batch, batch}, options...)
			want["others, "+name] = append(othersRows(), othersRows()...)
			data["dictionaries, "+name] = written(tb, dictSchema, isFile, dictBatches[:1], options...)
			want["dictionaries, "+name] = dictWant[:10]
			if isFile {
				continue // whose dictionaries must not be replaced
			}
			data["replaced, "+name] = written(tb, dictSchema, isFile, dictBatches, options...)
			want["replaced, "+name] = dictWant
			data["grown, "+name] = written(tb, dictSchema, isFile, dictBatches, append(options, ipc.WithDictionaryDeltas(true))...)
			want["grown, "+name] = dictWant
		}
	}
	return data, want
}

// TestTablesOfOthersAreRead reads columns in every layout they may have.
func TestTablesOfOthersAreRead(t *testing.T) {
	data, want := arrowSeeds(t)
	for name, b := range data {
		got, err := readArrow(bytes.NewReader(b))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		sameRows(t, name, got, want[name])
	}
	javaScript, err := os.ReadFile("testdata/javascript.arrow") // has its schema in the footer only
	if err != nil {
		t.Fatal(err)
	}
	got, err := readArrow(bytes.NewReader(javaScript))
	if err != nil || len(got) != 100 || string(got[42].Key) != "key 2" || got[45].Key != nil || string(got[99].Value) != "value 99" {
		t.Errorf("Arrow for JavaScript: got %d rows, %v", len(got), err)
	}
	stream := data["others, none, file false"]
	withoutEnd := bytes.TrimSuffix(stream, []byte("\xff\xff\xff\xff\x00\x00\x00\x00"))
	if got, err := readArrow(bytes.NewReader(withoutEnd)); err != nil || len(got) != 8 || len(withoutEnd) == len(stream) {
		t.Errorf("a stream that just stops: got %d rows, %v", len(got), err)
	}
}

// TestWhatIsNoTableOfMessagesSaysWhy refuses columns by name and type.
func TestWhatIsNoTableOfMessagesSaysWhy(t *testing.T) {
	mem := memory.NewGoAllocator()
	text := arrow.BinaryTypes.String
	field := func(name string, t arrow.DataType) arrow.Field {
		return arrow.Field{Name: name, Type: t, Nullable: true}
	}
	key, value := field("key", text), field("value", text)
	for want, fields := range map[string][]arrow.Field{
		`no column "key"`:                              {value, field("Key", text)},
		`no column "value"`:                            {key},
		`no column "entry"`:                            {key, value, field("ledger", arrow.PrimitiveTypes.Int64)},
		`no column "txn_most"`:                         {key, value, field("txn_least", arrow.PrimitiveTypes.Uint64)},
		`no column "batch_size"`:                       {key, value, field("batch_index", arrow.PrimitiveTypes.Int32)},
		"key and value are both of type null":          {field("key", arrow.Null), field("value", arrow.Null)},
		"column key is there twice":                    {key, value, key},
		"key is of type int64, want binary":            {field("key", arrow.PrimitiveTypes.Int64), value},
		"value is of type struct":                      {key, field("value", arrow.StructOf(key))},
		"value is of type run_end_encoded":             {key, field("value", arrow.RunEndEncodedOf(arrow.PrimitiveTypes.Int32, text))},
		"publish_time is of type int64, want timest":   {key, value, field("publish_time", arrow.PrimitiveTypes.Int64)},
		"epoch is of type float64, want int32":         {key, value, field("epoch", arrow.PrimitiveTypes.Float64)},
		"sequence is of type dictionary":               {key, value, field("sequence", &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int8, ValueType: arrow.PrimitiveTypes.Int64})},
		"properties is of type list<item: utf8, nulla": {key, value, field("properties", arrow.ListOf(text))},
		"properties is of type utf8, want":             {key, value, field("properties", text)},
	} {
		schema := arrow.NewSchema(fields, nil)
		data := written(t, schema, true, nil)
		_, err := readArrow(bytes.NewReader(data))
		if !errors.Is(err, ErrNotMessages) || errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "object-1") {
			t.Errorf("want %q, got %v", want, err)
		}
	}
	number := func(name string, t arrow.DataType, json string) arrow.RecordBatch {
		fields := []arrow.Field{key, value, field("ledger", arrow.PrimitiveTypes.Int64), field("entry", arrow.PrimitiveTypes.Int64)}
		texts := []string{`["a"]`, `["1"]`, `[0]`, `[0]`}
		if i := slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == name }); i >= 0 {
			fields[i].Type, texts[i] = t, json
		} else {
			fields, texts = append(fields, field(name, t)), append(texts, json)
		}
		if name == "batch_index" {
			fields, texts = append(fields, field("batch_size", arrow.PrimitiveTypes.Int32)), append(texts, "[1]")
		}
		if name == "txn_most" {
			fields, texts = append(fields, field("txn_least", arrow.PrimitiveTypes.Int32)), append(texts, "[1]")
		}
		var arrays []arrow.Array
		for i, f := range fields {
			a, _, err := array.FromJSON(mem, f.Type, strings.NewReader(texts[i]))
			if err != nil {
				panic(err)
			}
			arrays = append(arrays, a)
		}
		return array.NewRecordBatch(arrow.NewSchema(fields, nil), arrays, 1)
	}
	for want, batch := range map[string]arrow.RecordBatch{
		"column ledger: corrupt: row 0: -1 is not in 0 to":    number("ledger", arrow.PrimitiveTypes.Int32, "[-1]"),
		"column ledger: corrupt: row 0: 18446744073709551615": number("ledger", arrow.PrimitiveTypes.Uint64, "[18446744073709551615]"),
		"column ledger: corrupt: row 0: ledger or entry":      number("entry", arrow.PrimitiveTypes.Int64, "[null]"),
		"column batch_index: corrupt: row 0: -2":              number("batch_index", arrow.PrimitiveTypes.Int32, "[-2]"),
		"column batch_size: corrupt: row 0: 0":                number("batch_size", arrow.PrimitiveTypes.Int8, "[0]"),
		"column kind: corrupt: row 0: 4":                      number("kind", arrow.PrimitiveTypes.Int64, "[4]"),
		"column epoch: corrupt: row 0: 2147483648":            number("epoch", arrow.PrimitiveTypes.Int64, "[2147483648]"),
		"column sequence: corrupt: row 0: 9223372036854775808": number("sequence", arrow.PrimitiveTypes.Uint64,
			"[9223372036854775808]"),
		"column txn_most: corrupt: row 0: half":  number("txn_most", arrow.PrimitiveTypes.Uint64, "[null]"),
		"column txn_most: corrupt: row 0: a tra": number("txn_most", arrow.PrimitiveTypes.Int8, "[-1]"),
		"column event_time: corrupt: row 0: a time of": number("event_time", &arrow.TimestampType{Unit: arrow.Second},
			"[9223372036854775807]"),
		"column producer: corrupt: row 0: not UTF-8": number("producer", arrow.BinaryTypes.Binary, `["/w=="]`),
		"column properties: corrupt: row 0: the key of property 0 is null or not UTF-8": number("properties",
			arrow.ListOf(arrow.StructOf(field("key", arrow.BinaryTypes.Binary), value)), `[[{"key":"/w==","value":"a"}]]`),
		"column properties: corrupt: row 0: the key of property 0 is null ": number("properties",
			arrow.ListOf(arrow.StructOf(key, value)), `[[{"key":null,"value":"a"}]]`),
	} {
		data := written(t, batch.Schema(), false, []arrow.RecordBatch{batch})
		_, err := readArrow(bytes.NewReader(data))
		if !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "object-1, batch 0, "+want) {
			t.Errorf("want %q, got %v", want, err)
		}
	}
}

// readAllColumns reads the first columns of any table as if they were those of a
// message, and gives each batch to look.
func readAllColumns(data []byte, look func(batch int, columns []arrow.Array)) error {
	r := NewArrowReader("object-1", bytes.NewReader(data), arrowLimit)
	begin := func() (err error) {
		defer recoverAs(&err)
		if err := r.begin(); err != nil && !errors.Is(err, ErrNotMessages) {
			return err
		}
		for i := range r.wanted {
			r.wanted[i] = -1
			if i < len(r.schema) {
				r.wanted[i] = i
				if err := r.findDictionaries(&r.schema[i]); err != nil {
					return err
				}
			}
		}
		r.batch = 0
		return nil
	}
	if err := begin(); err != nil {
		return r.explain(err)
	}
	for {
		rows, err := r.Next()
		if err == io.EOF {
			return nil
		}
		if err != nil {
			return err
		}
		look(r.batch-1, rows.columns[:min(len(r.schema), columnCount)])
	}
}

// TestGoodFilesReadAsArrowReadsThem compares every column with what arrow-go's reader of files makes of it. The
// second tier adds files that Arrow's other implementations have written.
func TestGoodFilesReadAsArrowReadsThem(t *testing.T) {
	seeds, _ := arrowSeeds(t)
	files := map[string][]byte{"dictionaries": seeds["dictionaries, lz4, file true"]}
	schema := arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int32, Nullable: true}, {Name: "text", Type: arrow.BinaryTypes.String}}, nil)
	batch, _, err := array.RecordFromJSON(memory.DefaultAllocator, schema, strings.NewReader(`[{"n":7,"text":"`+strings.Repeat("a", 999)+`"},{"n":null,"text":""}]`))
	if err != nil {
		t.Fatal(err)
	}
	for name, codec := range map[string]ipc.Option{"lz4": ipc.WithLZ4(), "zstd": ipc.WithZstd()} {
		files[name] = written(t, schema, true, []arrow.RecordBatch{batch, batch}, codec)
		files[name+", small buffers as they are"] = written(t, schema, true, []arrow.RecordBatch{batch}, codec, ipc.WithMinSpaceSavings(0.5))
	}
	for _, name := range tier.Outside(t, "arrow-good/*.arrow_file") {
		if files[name], err = os.ReadFile(name); err != nil {
			t.Fatal(err)
		}
	}
	for name, data := range files {
		file, err := ipc.NewFileReader(bytes.NewReader(data))
		if err != nil {
			t.Fatal(err)
		}
		batches := 0
		err = readAllColumns(data, func(batch int, columns []arrow.Array) {
			batches++
			want, err := file.RecordBatchAt(batch)
			if err != nil {
				t.Fatal(err)
			}
			if len(columns) != int(want.NumCols()) {
				t.Fatalf("%s: %d columns, want %d", name, len(columns), want.NumCols())
			}
			for i, c := range columns {
				if !array.Equal(c, want.Column(i)) {
					t.Errorf("%s: batch %d, column %d: got %v, want %v", name, batch, i, c, want.Column(i))
				}
			}
		})
		if err != nil || batches != file.NumRecords() {
			t.Errorf("%s: %d batches, %v, want %d", name, batches, err, file.NumRecords())
		}
	}
}

// TestArrowBoundsHold has bodies, dictionaries and bombs that are too large.
func TestArrowBoundsHold(t *testing.T) {
	tier.Slow(t)
	rows := make([]Message, 64)
	for i := range rows {
		rows[i] = Message{Position: At(0, int64(i)), BatchSize: 1, Key: []byte{1}, Value: make([]byte, 1<<20)}
	}
	for _, c := range []Compression{CompressionZstd, CompressionLZ4, CompressionNone} {
		data := store(t, WriterSettings{BatchBytes: 1 << 30, Compression: c}, rows).data.bytes
		var err error
		n := allocated(func() {
			r := NewArrowReader("object-1", bytes.NewReader(data), 16<<20)
			_, err = r.Next()
		})
		if !errors.Is(err, ErrCorrupt) || n > 20<<20 {
			t.Errorf("%s: %d bytes for %d: %d bytes allocated, error %v", c, len(data), 64<<20, n, err)
		}
	}
	// A table of one row whose list holds properties without end.
	mem := memory.NewGoAllocator()
	pair := arrow.StructOf(arrow.Field{Name: "key", Type: &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int8, ValueType: arrow.BinaryTypes.String}}, arrow.Field{Name: "value", Type: arrow.Null})
	schema := arrow.NewSchema([]arrow.Field{{Name: "key", Type: arrow.BinaryTypes.String, Nullable: true}, {Name: "value", Type: arrow.BinaryTypes.String, Nullable: true}, {Name: "properties", Type: arrow.ListOf(pair)}}, nil)
	b := array.NewRecordBuilder(mem, schema)
	b.Field(0).AppendNull()
	b.Field(1).AppendNull()
	list := b.Field(2).(*array.ListBuilder)
	list.Append(true)
	structs := list.ValueBuilder().(*array.StructBuilder)
	for range 1 << 19 {
		structs.Append(true)
		structs.FieldBuilder(1).AppendNull()
		if err := structs.FieldBuilder(0).(*array.BinaryDictionaryBuilder).AppendString("k"); err != nil {
			t.Fatal(err)
		}
	}
	data := written(t, schema, false, []arrow.RecordBatch{b.NewRecordBatch()})
	r := NewArrowReader("object-1", bytes.NewReader(data), 8<<20)
	got, err := r.Next()
	if err != nil {
		t.Fatal(err)
	}
	m := blank
	if n := allocated(func() { err = got.Read(0, &m) }); err == nil || n > 1<<20 {
		t.Errorf("%d properties: %d bytes allocated, error %v", 1<<19, n, err)
	}
}

// FuzzArrowReader reads any bytes: they are refused with an error that names
// the object, or messages come of them that can be written and come back.
func FuzzArrowReader(f *testing.F) {
	seeds, _ := arrowSeeds(f)
	for _, data := range seeds {
		f.Add(data)
	}
	f.Add(writeArrow(f, someRows(5, 8)))
	f.Fuzz(func(t *testing.T, data []byte) {
		lookAtArrow(t, data, "any bytes")
		rows, err := readArrow(bytes.NewReader(data))
		if err != nil {
			return
		}
		back, err := readArrow(bytes.NewReader(writeArrow(t, rows)))
		if err != nil || len(back) != len(rows) {
			for i := range rows {
				if rows[i].Position.Ledger < 0 {
					return // the file gave no positions, and a file with the column needs them
				}
			}
			t.Fatalf("got %d rows, want %d: %v", len(back), len(rows), err)
		}
	})
}

// TestReadingThatFailsIsNotTheInputsFault tells an input that is wrong from one
// that cannot be read.
func TestReadingThatFailsIsNotTheInputsFault(t *testing.T) {
	broken := errors.New("the disk is gone")
	data := writeArrow(t, someRows(5, 100))
	for _, n := range []int{0, 3, 8, 100, len(data) / 2, len(data) - 3} {
		_, err := readArrow(io.MultiReader(bytes.NewReader(data[:n]), iotest.ErrReader(broken)))
		if !errors.Is(err, broken) || errors.Is(err, ErrCorrupt) {
			t.Errorf("after %d bytes: got %v", n, err)
		}
		if _, err := readArrow(bytes.NewReader(data[:n])); !errors.Is(err, ErrCorrupt) {
			t.Errorf("cut after %d bytes: got %v", n, err)
		}
	}
}
