package segments

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

const lowMemory = 12 << 20 // all of which can be held; a batch is divided from 4 MiB

// largeBatch returns a batch of messages with further columns of all layouts, and with nulls at each level. Its values have about a size.
func largeBatch(seed uint64, size int) arrow.RecordBatch {
	const rows = 3001
	text := arrow.BinaryTypes.String
	var fields []arrow.Field
	for i, t := range []arrow.DataType{
		text, arrow.BinaryTypes.LargeString, arrow.BinaryTypes.StringView, arrow.FixedWidthTypes.Boolean, arrow.Null,
		arrow.LargeListOf(arrow.ListOf(text)), arrow.FixedSizeListOf(3, arrow.PrimitiveTypes.Int16),
		arrow.StructOf(arrow.Field{Name: "a", Type: arrow.BinaryTypes.StringView, Nullable: true}),
		&arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int16, ValueType: text},
	} {
		fields = append(fields, arrow.Field{Name: fmt.Sprint("c", i), Type: t, Nullable: true})
	}
	fields[0].Name, fields[1].Name = "key", "value"
	random := rand.New(rand.NewPCG(seed, 0))
	var add func(b array.Builder)
	add = func(b array.Builder) {
		if random.IntN(7) == 0 || b.Type().ID() == arrow.NULL {
			b.AppendNull()
			return
		}
		switch b := b.(type) {
		case *array.LargeStringBuilder:
			b.Append(strings.Repeat(fmt.Sprint(random.IntN(10)), random.IntN(size/rows*7/3)))
		case *array.BooleanBuilder:
			b.Append(random.IntN(2) == 0)
		case *array.Int16Builder:
			b.Append(int16(random.Int()))
		case *array.StructBuilder:
			b.Append(true)
			add(b.FieldBuilder(0))
		case *array.FixedSizeListBuilder:
			b.Append(true)
			for range 3 {
				add(b.ValueBuilder())
			}
		case array.ListLikeBuilder:
			b.Append(true)
			for range random.IntN(3) {
				add(b.ValueBuilder())
			}
		default:
			_ = b.AppendValueFromString(strings.Repeat(fmt.Sprint(random.IntN(99)), random.IntN(20))) // any text will do
		}
	}
	b := array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema(fields, nil))
	for range rows {
		for _, field := range b.Fields() {
			add(field)
		}
	}
	return b.NewRecordBatch()
}

func streamOfBatches(t *testing.T, option ipc.Option, batches ...arrow.RecordBatch) []byte {
	t.Helper()
	var stream bytes.Buffer
	w := ipc.NewWriter(&stream, ipc.WithSchema(batches[0].Schema()), option)
	for _, b := range batches {
		if err := w.Write(b); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return stream.Bytes()
}

func readerUnder(stream []byte, limit limits.Memory) *ArrowReader {
	return NewArrowReader("input", limits.Input{Reader: bytes.NewReader(stream), Memory: limit}, limits.BatchBytes)
}

var batchCodecs = map[string]ipc.Option{"none": ipc.WithDictionaryDeltas(false), "lz4": ipc.WithLZ4(), "zstd": ipc.WithZstd()}

func TestABatchInPiecesHasTheRowsOfTheWholeBatch(t *testing.T) {
	t.Parallel()
	want := largeBatch(1, 5<<20)
	for name, codec := range batchCodecs {
		stream := streamOfBatches(t, codec, want, want)
		r := readerUnder(stream, lowMemory)
		for read := int64(0); read < 2*want.NumRows(); {
			piece, err := r.NextBatch()
			if err != nil {
				t.Fatalf("%s, row %d: %v", name, read, err)
			}
			from, n := read%want.NumRows(), piece.NumRows()
			if n == want.NumRows() || !array.RecordEqual(piece, want.NewSlice(from, from+n)) {
				t.Fatalf("%s: the %d rows from %d differ, or are no piece", name, n, read)
			}
			read += n
		}
		if _, err := r.NextBatch(); err != io.EOF {
			t.Errorf("%s, at the end: %v", name, err)
		}

		r = readerUnder(stream, lowMemory)
		for read := 0; read < 2*int(want.NumRows()); {
			rows, err := r.Next()
			if err != nil {
				t.Fatalf("%s, message %d: %v", name, read, err)
			}
			for i := range rows.Len() {
				var m Message
				if err := rows.Read(i, &m); err != nil || !bytes.Equal(m.Value, valueAt(want.Column(1), read%int(want.NumRows()))) {
					t.Fatalf("%s: message %d differs: %v", name, read, err)
				}
				read++
			}
		}

		if _, err := readerUnder(stream[:len(stream)/4], lowMemory).Next(); !errors.Is(err, ErrCorrupt) {
			t.Errorf("%s, cut off: %v", name, err)
		}
	}
}

func TestWithoutATemporaryFileABatchIsReadWholeIfItFits(t *testing.T) {
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	batch := largeBatch(2, 14<<20)
	for name, codec := range batchCodecs {
		stream := streamOfBatches(t, codec, batch)
		_, err := readerUnder(stream, lowMemory).NextBatch()
		needs, _ := errors.AsType[limits.NeedsMemory](err)
		if needs.What != limits.ArrowBatch || errors.Is(err, ErrCorrupt) || !strings.Contains(err.Error(), "TMPDIR") {
			t.Fatalf("%s: %v", name, err)
		}
		if got, err := readerUnder(stream, limits.Memory(needs.Bytes+8<<20)).NextBatch(); err != nil || !array.RecordEqual(got, batch) {
			t.Errorf("%s, with the bytes that the error names: %v", name, err)
		}
	}
}

func TestADictionaryThatCannotFitIsRefused(t *testing.T) {
	t.Parallel()
	kind := &arrow.DictionaryType{IndexType: arrow.PrimitiveTypes.Int16, ValueType: arrow.BinaryTypes.String}
	b := array.NewRecordBuilder(memory.DefaultAllocator, arrow.NewSchema([]arrow.Field{{Name: "a", Type: kind}, {Name: "b", Type: kind}}, nil))
	for i := range 2 * 7000 { // each of the two fits alone
		if err := b.Field(i % 2).AppendValueFromString(fmt.Sprintf("%01000d", i)); err != nil {
			t.Fatal(err)
		}
	}
	batch := b.NewRecordBatch()
	for name, codec := range batchCodecs {
		stream := streamOfBatches(t, codec, batch)
		if _, err := readerUnder(stream, lowMemory).NextBatch(); !errors.As(err, new(limits.NeedsMemory)) || errors.Is(err, ErrCorrupt) {
			t.Errorf("%s: %v", name, err)
		}
		if _, err := readerUnder(stream, 2*lowMemory).NextBatch(); err != nil {
			t.Errorf("%s, with room for both: %v", name, err)
		}
	}
}
