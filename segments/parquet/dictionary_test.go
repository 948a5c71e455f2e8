package parquet

import (
	stdbytes "bytes"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// stretch is how the batches of a column are made for a while.
type stretch struct {
	among, padding int
	nullShare      float64
	dictionary     arrow.Array // of all texts, if the batches are dictionary arrays
}

const nullText = "(null)"

func newStretch(r *rand.Rand) stretch {
	s := stretch{
		among: []int{1, 5, 3000, 1e9}[r.IntN(4)], padding: []int{0, 0, 20, 600}[r.IntN(4)], nullShare: []float64{0, 0, 0.3, 1}[r.IntN(4)],
	}
	if s.among <= 3000 && r.IntN(2) == 0 {
		b := array.NewStringBuilder(memory.DefaultAllocator)
		for n := range s.among {
			b.Append(s.text(n))
		}
		s.dictionary = b.NewArray()
	}
	return s
}

func (s stretch) text(n int) string { return strings.Repeat("x", s.padding) + fmt.Sprint(n) }

// next returns a column of texts, one of numbers, and what each has.
func (s stretch) next(r *rand.Rand, rows int) (texts, numbers arrow.Array, textsWant, numbersWant []string) {
	const skipped = 3 // so that the arrays have an offset
	plain, indexes := array.NewStringBuilder(memory.DefaultAllocator), array.NewInt32Builder(memory.DefaultAllocator)
	longs := array.NewInt64Builder(memory.DefaultAllocator)
	for range skipped + rows {
		if n := r.IntN(s.among); r.Float64() >= s.nullShare {
			plain.Append(s.text(n))
			indexes.Append(int32(n))
			longs.Append(int64(2 - n))
			textsWant, numbersWant = append(textsWant, s.text(n)), append(numbersWant, fmt.Sprint(2-n))
			continue
		}
		plain.AppendNull()
		indexes.AppendNull()
		longs.AppendNull()
		textsWant, numbersWant = append(textsWant, nullText), append(numbersWant, nullText)
	}
	texts = plain.NewArray()
	if s.dictionary != nil {
		t := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int32, ValueType: arrow.BinaryTypes.String}
		texts = array.NewDictionaryArray(t, indexes.NewArray(), s.dictionary)
	}
	end := int64(skipped + rows)
	return array.NewSlice(texts, skipped, end), array.NewSlice(longs.NewArray(), skipped, end), textsWant[skipped:], numbersWant[skipped:]
}

// The values change their kind between batches, so chunks pass through all their states, and the second column stops being a copy of the first.
func TestAnyBatchesAreReadAsTheyWereWritten(t *testing.T) {
	tier.Slow(t)
	fields := []arrow.Field{{Name: "key", Type: arrow.BinaryTypes.String}, {Name: "id", Type: arrow.BinaryTypes.String}, {Name: "n", Type: arrow.PrimitiveTypes.Int64}}
	mixedChunks := 0
	for seed := range uint64(40) {
		r := rand.New(rand.NewPCG(seed, 1))
		var file stdbytes.Buffer
		w := NewTableWriter(&file, arrow.NewSchema(fields, nil))
		w.LimitRowGroups([]int64{100 << 10, groupBytes}[r.IntN(2)])
		var want [3][]string
		keys, others, isCopy := newStretch(r), newStretch(r), true
		for range 8 {
			if r.IntN(3) == 0 {
				keys, others, isCopy = newStretch(r), newStretch(r), isCopy && r.IntN(2) == 0
			}
			rows := []int{1, 700, 5000, 11_000}[r.IntN(4)]
			key, n, keyWant, nWant := keys.next(r, rows)
			id, idWant := key, keyWant
			if !isCopy {
				id, _, idWant, _ = others.next(r, rows)
			}
			actual := slices.Clone(fields)
			actual[0].Type, actual[1].Type = key.DataType(), id.DataType()
			if err := w.Write(array.NewRecordBatch(arrow.NewSchema(actual, nil), []arrow.Array{key, id, n}, int64(rows))); err != nil {
				t.Fatal(err)
			}
			want = [3][]string{append(want[0], keyWant...), append(want[1], idWant...), append(want[2], nWant...)}
		}
		if err := w.Close(); err != nil {
			t.Fatal(err)
		}

		f, err := parquet.OpenFile(stdbytes.NewReader(file.Bytes()), int64(file.Len()))
		if err != nil {
			t.Fatal(err)
		}
		var got [3][]string
		for g, group := range f.RowGroups() {
			for i, chunk := range group.ColumnChunks() {
				got[i] = append(got[i], readChunk(t, chunk.(*parquet.FileColumnChunk))...)
				if pages := f.Metadata().RowGroups[g].Columns[i].MetaData.EncodingStats; len(pages) == 3 && pages[2].Encoding == format.Plain {
					mixedChunks++
				}
			}
		}
		for i := range want {
			if !slices.Equal(got[i], want[i]) {
				t.Errorf("seed %d: column %s has other values", seed, fields[i].Name)
			}
		}
	}
	if mixedChunks == 0 {
		t.Error("no dictionary has become full")
	}
}

// readChunk returns the values of a chunk, and compares them with its bounds and its page index.
func readChunk(t *testing.T, chunk *parquet.FileColumnChunk) (texts []string) {
	t.Helper()
	offsets, err := chunk.OffsetIndex()
	if err != nil {
		t.Fatal(err)
	}
	var present []parquet.Value
	pages := chunk.Pages()
	defer pages.Close()
	for i := range offsets.NumPages() {
		page, err := pages.ReadPage()
		if err != nil || offsets.FirstRowIndex(i) != int64(len(texts)) {
			t.Fatalf("page %d begins at row %d, want %d: %v", i, offsets.FirstRowIndex(i), len(texts), err)
		}
		values := make([]parquet.Value, page.NumValues())
		if n, err := page.Values().ReadValues(values); n < len(values) || err != nil && err != io.EOF {
			t.Fatal(n, err)
		}
		for _, v := range values {
			if v.IsNull() {
				texts = append(texts, nullText)
			} else {
				texts, present = append(texts, v.String()), append(present, v.Clone())
			}
		}
	}
	compare := chunk.Type().Compare
	lower, upper, hasBounds := chunk.Bounds()
	if len(present) > 0 && (!hasBounds || compare(lower, slices.MinFunc(present, compare)) != 0 || compare(upper, slices.MaxFunc(present, compare)) != 0) {
		t.Errorf("column %d has the wrong bounds %.20v and %.20v", chunk.Column(), lower, upper)
	}
	if want := int64(len(texts) - len(present)); chunk.NullCount() != want {
		t.Errorf("column %d counts %d nulls, want %d", chunk.Column(), chunk.NullCount(), want)
	}
	return texts
}
