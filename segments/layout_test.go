package segments

import (
	"bytes"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/jsongen"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// jsonRows is someRows with the values of a seeded producer.
func jsonRows(seed uint64, n int) []Message {
	rows, values := someRows(seed, n), jsongen.New(seed, false)
	for i := range rows {
		if m := &rows[i]; m.Kind == KindMessage && m.Value != nil {
			m.Value = values.Next()
		}
	}
	return rows
}

// rowsWith returns a message for each value, with its number as its key.
func rowsWith(values ...string) (rows []Message) {
	for i, v := range values {
		rows = append(rows, Message{Position: At(1, int64(i)), BatchSize: 1, Key: fmt.Append(nil, "k", i), Value: []byte(v)})
	}
	return rows
}

func repeated(n int, value func(i int) string) []Message {
	values := make([]string, n)
	for i := range values {
		values[i] = value(i)
	}
	return rowsWith(values...)
}

// arrowTable reads a segment with the reader of arrow-go, and returns the text of each cell by the name of its column.
func arrowTable(t rapid.TB, s *stored) (*arrow.Schema, map[string][]string) {
	t.Helper()
	file, err := ipc.NewFileReader(bytes.NewReader(s.data.bytes))
	if err != nil {
		t.Fatal(err)
	}
	cells := make(map[string][]string)
	for b := range file.NumRecords() {
		batch, err := file.RecordBatch(b)
		if err != nil {
			t.Fatal(err)
		}
		for c, column := range batch.Columns() {
			for i := range column.Len() {
				cells[batch.ColumnName(c)] = append(cells[batch.ColumnName(c)], strings.Clone(column.ValueStr(i)))
			}
		}
	}
	return file.Schema(), cells
}

func countWhole(cells map[string][]string) int {
	return len(slices.DeleteFunc(slices.Clone(cells[wholeColumnName]), func(cell string) bool { return cell == "(null)" }))
}

// readsBackInAllWays is readsBack, and the ways to read that differ between the layouts.
func readsBackInAllWays(t rapid.TB, s *stored, rows []Message, rnd *rand.Rand) {
	t.Helper()
	readsBack(t, s, rows, rnd)
	ctx, f := context.Background(), s.open(t)

	last := len(f.Blocks()) - 1
	loaded, err := f.Load(ctx, []int{last})
	if err != nil || int64(len(loaded[0])) != f.LoadBytes(last) {
		t.Fatalf("load: %v", err)
	}
	decoded, err := s.open(t).Decode(last, loaded[0]) // as after a cache
	if err != nil {
		t.Fatal(err)
	}
	sameRows(t, "decoded block", messages([]*Rows{decoded}), rows[f.Blocks()[last].FirstRow:])

	some := roaring.New()
	var want, picked, typed []Message
	for i := rnd.IntN(len(rows)); i < len(rows); i += 1 + rnd.IntN(12) {
		some.Add(uint32(i))
		want = append(want, rows[i])
	}
	var picks Picks
	if err := picks.Read(ctx, s.open(t), some); err != nil {
		t.Fatal(err)
	}
	for _, m := range picks.All() {
		picked = append(picked, m)
	}
	sameRows(t, "picks", picked, want)
	for row, err := range s.open(t).GatherTyped(ctx, some) {
		if err != nil {
			t.Fatal(err)
		}
		m, err := row.Rebuilt(new([]byte))
		if err != nil {
			t.Fatal(err)
		}
		typed = append(typed, m)
	}
	sameRows(t, "typed rows", typed, want)

	index, err := Reindex(ctx, "object-1", s.data, s.info, testHasher())
	if err != nil || !bytes.Equal(all(t, index), s.index.bytes) {
		t.Fatalf("the index made anew has other bytes: %v", err)
	}
	reader, i := NewArrowReader("object-1", bytes.NewReader(s.data.bytes), 64<<20), 0
	for batch, err := reader.Next(); err != io.EOF; batch, err = reader.Next() {
		if err != nil {
			t.Fatal(err)
		}
		for n := range batch.Len() {
			var m Message
			if err := batch.Read(n, &m); err != nil || m.Position != rows[i].Position || !bytes.Equal(m.Value, rows[i].Value) || (m.Value == nil) != (rows[i].Value == nil) {
				t.Fatalf("as an Arrow file, row %d is %q, want %q: %v", i, m.Value, rows[i].Value, err)
			}
			i++
		}
	}
	if _, cells := arrowTable(t, s); i != len(rows) || len(cells["entry"]) != len(rows) {
		t.Fatalf("readers of Arrow find %d and %d rows, want %d", i, len(cells["entry"]), len(rows))
	}
}

func TestShreddedValuesComeBackByteForByte(t *testing.T) {
	tier.Slow(t)
	tier.FirstChecks(t, 40)
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		rows := jsonRows(seed, rapid.SampledFrom([]int{1, 5, 60, 400}).Draw(t, "rows"))
		if rapid.Bool().Draw(t, "has nanos") {
			rows[0].SetEventTime(Instant{Millis: 1, Nanos: 2})
		}
		settings := WriterSettings{
			Layout: LayoutColumns, IsOriginal: rapid.Bool().Draw(t, "is original"),
			BatchBytes:  rapid.SampledFrom([]int64{0, 300, 5000}).Draw(t, "batch bytes"),
			Compression: rapid.SampledFrom(compressions()).Draw(t, "compression"),
		}
		readsBackInAllWays(t, store(t, settings, rows), rows, rand.New(rand.NewPCG(seed, 0)))
	})
}

// In long segments, numbers outgrow their widths and texts their dictionaries after some batches are encoded.
func TestLongShreddedSegmentsComeBackAndAreTheSameOnAnyCores(t *testing.T) {
	tier.Slow(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	rows := repeated(20_000, func(i int) string {
		late := ""
		if i > 15_000 {
			late = `,"late":true`
		}
		return fmt.Sprintf(`{"id":"k%d","n":%d,"x":%s,"few":"t%d","more":"t%d","many":"t%d"%s}`,
			i, i*i*i, []string{"1", "-2.5", "0.125"}[i/7000], i%3, i/20, i/2, late)
	})
	settings := WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4, BatchBytes: 100_000}
	runtime.GOMAXPROCS(1)
	one := store(t, settings, rows)
	runtime.GOMAXPROCS(4)
	s := store(t, settings, rows)
	if s.info.SHA256 != one.info.SHA256 {
		t.Error("the bytes depend on the number of cores")
	}
	readsBackInAllWays(t, s, rows, rand.New(rand.NewPCG(1, 0)))
	schema, _ := arrowTable(t, s)
	wantFields(t, schema, "value.id: utf8", "value.n: int64", "value.x: decimal(38, 3)",
		"value.few: dictionary<values=utf8, indices=int8, ordered=false>", "value.more: dictionary<values=utf8, indices=int16, ordered=false>",
		"value.many: utf8", "value.late: bool")
}

func wantFields(t *testing.T, schema *arrow.Schema, want ...string) {
	t.Helper()
	var got []string
	for _, f := range schema.Fields() {
		if strings.HasPrefix(f.Name, fieldPrefix) {
			got = append(got, fmt.Sprintf("%s: %s", f.Name, f.Type))
		}
	}
	if !slices.Equal(got, want) || schema.HasField("value") {
		t.Errorf("got the columns %q, want %q and none called value", got, want)
	}
}

func TestMembersAreColumnsThatOtherProgramsCanUse(t *testing.T) {
	s := store(t, WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4}, rowsWith(
		`{"id":"k0","price":12.50,"size":{"w":1,"h":null},"tags":["a"],"note":"caf\u00e9\n"}`,
		`{ "price": 3, "id": "k1", "note": "x" }`,
		`{"id":"k2","price":"free","size.w":true}`,
		`not JSON`,
		`{"id":"k4","id":"twice"}`,
	))
	schema, cells := arrowTable(t, s)
	wantFields(t, schema, "value.id: utf8", "value.price: decimal(38, 2)", "value.price:string: utf8", "value.size.w: int8",
		"value.tags: utf8", "value.note: utf8", "value.size.w:boolean: bool")
	for name, want := range map[string]string{
		"value.id": "k0 k1 k2 (null) (null)", "value.price": "12.5 3 (null) (null) (null)", "value.tags": `["a"] (null) (null) (null) (null)`,
		"value.note": "café\n x (null) (null) (null)",
	} {
		if got := strings.Join(cells[name], " "); got != want {
			t.Errorf("%s is %q, want %q", name, got, want)
		}
	}
	if n := countWhole(cells); n != 2 {
		t.Errorf("%d values are whole, want 2", n)
	}
}

func TestEachValidObjectIsShredded(t *testing.T) {
	for seed := range uint64(200) {
		values := jsongen.New(seed, true)
		rows := repeated(40, func(int) string { return string(values.Next()) })
		_, cells := arrowTable(t, store(t, WriterSettings{Layout: LayoutColumns}, rows))
		if n := countWhole(cells); n > 0 {
			t.Errorf("seed %d: %d values are whole", seed, n)
		}
	}
}

func TestNamesThatAreDataMakeNoColumns(t *testing.T) {
	tier.Slow(t)
	settings := WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4}
	nested := repeated(3000, func(i int) string { return fmt.Sprintf(`{"n":%d,"by user":{"u%d":1}}`, i, i) })
	s := store(t, settings, nested)
	readsBackInAllWays(t, s, nested, rand.New(rand.NewPCG(1, 0)))
	schema, _ := arrowTable(t, s)
	wantFields(t, schema, "value.n: int16", "value.by user: utf8")

	// The first batches have columns before the names begin.
	flat := repeated(30_000, func(i int) string { return fmt.Sprintf(`{"u%d":1}`, max(i, 27_000)) })
	settings.BatchBytes = 100_000
	s = store(t, settings, flat)
	readsBackInAllWays(t, s, flat, rand.New(rand.NewPCG(1, 0)))
	schema, _ = arrowTable(t, s)
	wantFields(t, schema, "value.u27000: int8")
}

// orders are rows as a shop has them.
func orders(n int) []Message {
	r := rand.New(rand.NewPCG(1, 2))
	rows := repeated(n, func(i int) string {
		return fmt.Sprintf(`{"id":"order-%d","seq":%d,"status":"%s","amount":%d.%02d,"updated_at":"2026-01-01 %02d:%02d:%02d"}`,
			r.IntN(1e6), i, []string{"new", "paid", "shipped"}[r.IntN(3)], r.IntN(1000), r.IntN(100), i/3600, i/60%60, i%60)
	})
	for i := range rows {
		rows[i].Key = bytes.Split(rows[i].Value, []byte(`"`))[3]
	}
	return rows
}

func TestAnOriginalInColumnsTakesAQuarterOfTheBytes(t *testing.T) {
	rows := orders(30_000)
	size := func(l Layout) int {
		s := store(t, WriterSettings{Layout: l, Compression: CompressionLZ4, IsOriginal: true}, rows)
		return len(s.data.bytes) + len(s.index.bytes)
	}
	if columns, whole := size(LayoutColumns), size(LayoutRows); 4*columns > whole || columns > 15*len(rows) {
		t.Errorf("%d rows take %d bytes in columns, and %d as rows", len(rows), columns, whole)
	}
}

// Texts of one length have an encoder of their own, which finds no repeats.
func TestKeysOfOneLengthThatRepeatAreStoredOnce(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	rows := repeated(8000, func(int) string { return `{"n":1}` })
	for i := range rows {
		rows[i].Key = fmt.Appendf(nil, "%x", sha256.Sum224([]byte{byte(r.IntN(4)), byte(r.IntN(256))}))[:32]
	}
	if s := store(t, WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4}, rows); len(s.data.bytes) > 10*len(rows) {
		t.Errorf("%d rows with 1,024 keys take %d bytes", len(rows), len(s.data.bytes))
	}
}

func TestAnIndexWithoutPagesAnswersFromFilterAndKeys(t *testing.T) {
	rows := orders(30_000)
	s := store(t, WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4, IsOriginal: true}, rows)
	if !s.info.Index.HasNoPages || len(s.index.bytes) > 3*len(rows) {
		t.Fatalf("the index has %d bytes: %+v", len(s.index.bytes), s.info.Index)
	}
	f, ctx := s.open(t), t.Context()
	if found, err := f.Lookup(ctx, []Digest{testHasher().Digest([]byte("none"))}); err != nil || len(found[0]) > 0 || s.data.reads.Load() > 0 {
		t.Errorf("a missing key: got %v after %d reads of the segment: %v", found, s.data.reads.Load(), err)
	}
	key := []Digest{testHasher().Digest(rows[7].Key)}

	body, info, err := f.LiveIndex(ctx, roaring.BitmapOf(7, 29_999))
	if err != nil {
		t.Fatal(err)
	}
	live, err := f.WithIndex(ctx, body.Source(), info)
	if err != nil {
		t.Fatal(err)
	}
	entries, _ := collect(live.Entries(ctx, AllDigests()))
	if found, err := live.Lookup(ctx, key); err != nil || !slices.Equal(found[0], []uint32{7}) || len(entries) != 2 {
		t.Errorf("the live index has %d entries, and finds %v: %v", len(entries), found, err)
	}
}

func TestAnOriginalKeepsItsPagesIfMostRowsAreOfASnapshot(t *testing.T) {
	const batches, batchRows = 3, 5000
	rows := orders(batches * batchRows)
	for ofSnapshot := range batches + 1 {
		w := NewWriter(WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4, IsOriginal: true}, testHasher())
		for n := range batches {
			b := NewBatch()
			for _, m := range rows[n*batchRows:][:batchRows] {
				b.Add(&Message{Kind: KindMessage, Key: m.Key, Value: []byte(`{"n":1}`)})
			}
			b.Finish(DefaultBatchBytes)
			b.IsOfSnapshot = n < ofSnapshot
			if err := w.AppendBatch(b, At(0, int64(n*batchRows)), 1); err != nil {
				t.Fatal(err)
			}
		}
		sealed, err := w.Seal(Range{After: None, Through: At(0, batches*batchRows)})
		if err != nil {
			t.Fatal(err)
		}
		if sealed.Info.Index.HasNoPages != (ofSnapshot < 2) {
			t.Errorf("with %d of %d batches from a snapshot, the index is %+v", ofSnapshot, batches, sealed.Info.Index)
		}
	}
}

func TestLookupNeedsNoCallButOpen(t *testing.T) {
	rows, ctx := orders(30_000), t.Context()
	for _, layout := range []Layout{LayoutRows, LayoutColumns} {
		s := store(t, WriterSettings{Layout: layout, Compression: CompressionLZ4, IsOriginal: true}, rows)
		if s.info.Index.HasNoPages != (layout == LayoutColumns) {
			t.Fatalf("%v: the index is %+v", layout, s.info.Index)
		}
		f, err := Open(ctx, "object-1", s.data, s.index, s.info)
		if err != nil {
			t.Fatal(err)
		}
		if found, err := f.Lookup(ctx, []Digest{testHasher().Digest(rows[7].Key)}); err != nil || !slices.Equal(found[0], []uint32{7}) {
			t.Errorf("%v: Lookup finds %v: %v", layout, found, err)
		}
		if entries, err := collect(f.Entries(ctx, AllDigests())); err != nil || len(entries) != len(rows) {
			t.Errorf("%v: %d entries: %v", layout, len(entries), err)
		}
		index, err := Reindex(ctx, "object-1", s.data, s.info, testHasher())
		if err != nil || string(all(t, index)) != string(s.index.bytes) {
			t.Errorf("%v: the index made anew has other bytes, or %v", layout, err)
		}
	}
}

func TestAnIndexOfRelease040WithoutPagesAsksForItsHasher(t *testing.T) {
	s := readGolden(t, filepath.Join("testdata", "golden-v2"))
	f, err := Open(t.Context(), "object-1", s.data, s.index, s.info)
	if err != nil {
		t.Fatal(err)
	}
	key := []Digest{testHasher().Digest(goldenValues()[7].Key)}
	if _, err := f.Lookup(t.Context(), key); !errors.Is(err, errNoHasher) {
		t.Errorf("without a hasher: got %v", err)
	}
	f.UseHasher(testHasher())
	if found, err := f.Lookup(t.Context(), key); err != nil || !slices.Contains(found[0], 7) {
		t.Errorf("with a hasher: got %v, %v", found, err)
	}
}

func TestOneRowTakesTheFrontAndOneBlock(t *testing.T) {
	s := store(t, WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4}, orders(60_000))
	f := s.open(t)
	for _, c := range []struct {
		row   uint32
		reads int64
	}{{59_999, 2}, {30_000, 1}} {
		s.data.reads.Store(0)
		if _, err := collect(f.Gather(t.Context(), roaring.BitmapOf(c.row))); err != nil || s.data.reads.Load() != c.reads {
			t.Errorf("row %d took %d reads, want %d: %v", c.row, s.data.reads.Load(), c.reads, err)
		}
	}
}

// The checksums of the blocks are made right again, as after a fault of the writer.
func TestAChangedLeafFailsTheChecksumOfTheValues(t *testing.T) {
	s := store(t, WriterSettings{Layout: LayoutColumns}, rowsWith(`{"name":"Ada"}`, `{"name":"Grace"}`))
	s.data.bytes = bytes.Replace(s.data.bytes, []byte("Grace"), []byte("Grade"), 1)
	reseal(t, s)
	if err := verifyWhole(s); !errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "rebuilt values") {
		t.Errorf("got %v", err)
	}
}

// FuzzValues stores any lines as the values of a segment, each twice, so that the second one meets what the first one has taught.
func FuzzValues(f *testing.F) {
	for seed := range uint64(20) {
		values := jsongen.New(seed, false)
		f.Add(bytes.Join([][]byte{values.Next(), values.Next(), values.Next()}, []byte{0x1E}), seed%2 == 0)
	}
	f.Fuzz(func(t *testing.T, data []byte, isOneBatch bool) {
		values := strings.Split(string(data), "\x1E")
		rows := rowsWith(append(values, values...)...)
		settings := WriterSettings{Layout: LayoutColumns, BatchBytes: 150}
		if isOneBatch {
			settings.BatchBytes = 0
		}
		file := store(t, settings, rows).open(t)
		got, err := collect(file.ScanAll(t.Context(), All))
		if err != nil {
			t.Fatal(err)
		}
		sameRows(t, "values", messages(got), rows)
	})
}

// wideObject has so many members, whose names end with a suffix.
func wideObject(members int, suffix string) string {
	list := make([]string, members)
	for i := range list {
		list[i] = fmt.Sprintf(`"%04d%s":1.5`, i, suffix)
	}
	return "{" + strings.Join(list, ",") + "}"
}

// A batch has all columns of its segment, also those that only other batches use.
func TestNarrowRowsAfterWideOnesAreReadInLittleMemory(t *testing.T) {
	const batchBytes, wide = 4 << 20, 2000
	rows := repeated(90_000, func(int) string { return `{"n":1}` })
	rows[0].Value = []byte(wideObject(wide, ""))
	rows[1].Value = bytes.Repeat([]byte("x"), 3*batchBytes) // ends the first batch
	s := store(t, WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4, BatchBytes: batchBytes}, rows)
	var got []*Rows
	var err error
	f := s.open(t)
	if n := allocated(func() { got, err = collect(f.ScanAll(t.Context(), All)) }); err != nil || n > 128<<20 {
		t.Fatalf("a scan has allocated %d MiB: %v", n>>20, err)
	}
	sameRows(t, "rows", messages(got), rows)
}

func TestTombstonesAfterAWideRowAreWrittenInLittleMemory(t *testing.T) {
	rows := repeated(15_000, func(int) string { return "" })
	for i := range rows {
		rows[i].Kind, rows[i].Value = KindTombstone, nil
	}
	rows[0].Kind, rows[0].Value = KindMessage, []byte(wideObject(2000, ""))
	var s *stored
	if n := allocated(func() { s = store(t, WriterSettings{Layout: LayoutColumns, Compression: CompressionLZ4}, rows) }); n > 64<<20 {
		t.Errorf("the writer has allocated %d MiB", n>>20)
	}
	readsBack(t, s, rows, rand.New(rand.NewPCG(1, 0)))
}

// Each name of a column repeats the names of the objects around its member, so a schema can be much larger than its values.
func TestLongPathsLeaveTheSchemaReadable(t *testing.T) {
	const depth = 7
	name := strings.Repeat("n", 1015)
	lists := strings.ReplaceAll(wideObject(shred.MostColumns-depth-1, name), "1.5", "[]")
	rows := rowsWith(strings.Repeat(`{"x":1,"`+name+`":`, depth) + `{"x":1,` + lists[1:] + strings.Repeat("}", depth))
	readsBackInAllWays(t, store(t, WriterSettings{Layout: LayoutColumns}, rows), rows, rand.New(rand.NewPCG(1, 0)))
}
