package parquetrows

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

const lowLimit, roomyLimit = 12 << 20, 26 << 20 // the first holds 12 MiB, the second 18 MiB; both divide a page of 9 MiB

type mixedRow struct {
	ID   int64    `parquet:"id,plain"`
	Text *string  `parquet:"text,optional,plain"`
	List []string `parquet:"list,list" parquet-element:",plain"`
}

// mixedRows returns rows with about 7 MB in each of two columns. Texts repeat at all distances.
func mixedRows(seed uint64) []mixedRow {
	random := rand.New(rand.NewPCG(seed, 0))
	text := func() string { return strings.Repeat(fmt.Sprint(random.IntN(5000), "-"), random.IntN(800)) }
	list := make([]mixedRow, 4500)
	for i := range list {
		list[i].ID = int64(i)
		if i < 100 || random.IntN(5) > 0 {
			list[i].Text = new(text())
		}
		for range random.IntN(3) {
			list[i].List = append(list[i].List, text())
		}
	}
	return list
}

func fileOf[T any](t *testing.T, list []T, options ...parquet.WriterOption) []byte {
	t.Helper()
	var file bytes.Buffer
	options = append([]parquet.WriterOption{parquet.PageBufferSize(64 << 20), parquet.DefaultEncodingFor(parquet.ByteArray, &parquet.Plain)}, options...)
	if err := parquet.Write(&file, list, options...); err != nil {
		t.Fatal(err)
	}
	return file.Bytes()
}

// outcome is what reading a file gives.
type outcome struct {
	rows       int
	sum        uint32
	wasDivided bool
	err        error
}

func readUnder(file []byte, limit limits.Memory) (o outcome) {
	f, err := Open(bytes.NewReader(file), int64(len(file)), limits.LineBytes, rows.Batching{})
	if err != nil {
		return outcome{err: err}
	}
	defer f.Close()
	f.LimitMemory(limit)
	var c rows.Chunk
	var room []byte
	for {
		if c, err = f.Next(c); err != nil {
			if err != io.EOF {
				o.err = err
			}
			o.wasDivided = f.pieceFile != nil
			return o
		}
		for row := (rows.Row{}); c.Next(&row, &room); room = room[:0] {
			if row.Err != nil {
				return outcome{err: row.Err}
			}
			o.rows, o.sum = o.rows+1, crc32.Update(o.sum, crc32.IEEETable, row.JSON)
		}
	}
}

func TestPagesInPiecesHaveTheRowsOfWholePages(t *testing.T) {
	list := mixedRows(1)
	want := readUnder(fileOf(t, list), 0)
	if want.rows != len(list) || want.sum == 0 || want.wasDivided {
		t.Fatalf("without a limit: %+v", want)
	}
	want.wasDivided = true
	for i, codec := range []compress.Codec{&parquet.Uncompressed, &parquet.Snappy, &parquet.Gzip, &parquet.Zstd, &parquet.Lz4Raw} {
		for version := 1; version <= 2; version++ {
			t.Run(fmt.Sprint(codec, version), func(t *testing.T) {
				t.Parallel()
				pageBytes := []int{64 << 20, 5 << 20}[(i+version)%2] // with the second, a small page follows the large one
				file := fileOf(t, list, parquet.Compression(codec), parquet.DataPageVersion(version), parquet.PageBufferSize(pageBytes))
				if got := readUnder(file, lowLimit); got != want {
					t.Errorf("got %+v, want %+v", got, want)
				}
			})
		}
	}
}

func TestADamagedPageInPiecesGivesNoRow(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	file := fileOf(t, mixedRows(2), parquet.Compression(&parquet.Snappy))
	footer, err := ReadFooter(bytes.NewReader(file), int64(len(file)))
	if err != nil {
		t.Fatal(err)
	}
	texts := footer.metadata.RowGroups[0].Columns[1].MetaData
	half := texts.TotalCompressedSize / 2 // the second one has no header
	random := rand.New(rand.NewPCG(2, 0))
	for range 5 {
		damaged, at := bytes.Clone(file), texts.DataPageOffset+half+random.Int64N(half)
		damaged[at] ^= 1 << random.IntN(8)
		if got := readUnder(damaged, lowLimit); got.rows > 0 || !errors.Is(got.err, ErrFile) {
			t.Errorf("byte %d: %+v", at, got)
		}
	}
}

func TestWithoutATemporaryFilePagesAreReadWholeIfTheyFitTogether(t *testing.T) {
	file := fileOf(t, mixedRows(3))
	t.Setenv("TMPDIR", filepath.Join(t.TempDir(), "missing"))
	if got := readUnder(file, roomyLimit); got.err != nil {
		t.Errorf("with room for both columns: %v", got.err)
	}
	err := readUnder(file, lowLimit).err
	if needs, _ := errors.AsType[limits.NeedsMemory](err); needs.What != limits.Pages || !strings.Contains(err.Error(), "TMPDIR") {
		t.Errorf("with room for one: %v", err)
	}
}

func TestPagesThatCannotBeDividedAreRefusedWithTheSizeOfAllColumns(t *testing.T) {
	t.Parallel()
	type dictionaries struct {
		A string `parquet:"a,dict,snappy"`
		B string `parquet:"b,dict,snappy"`
	}
	texts := make([]dictionaries, 7000)
	for i := range texts {
		text := fmt.Sprintf("%01000d", i)
		texts[i] = dictionaries{text, text}
	}
	type deltas struct {
		N int64 `parquet:"n,delta"`
	}
	for name, file := range map[string][]byte{"dictionaries": fileOf(t, texts), "deltas": fileOf(t, make([]deltas, 1_700_000))} {
		got := readUnder(file, lowLimit)
		needs, _ := errors.AsType[limits.NeedsMemory](got.err)
		if needs.What != limits.Pages || errors.Is(got.err, ErrFile) || got.rows > 0 {
			t.Errorf("%s: %+v", name, got)
		}
		if name != "dictionaries" {
			continue
		}
		if got := readUnder(file, limits.Memory(needs.Bytes+8<<20)); got.rows != len(texts) {
			t.Errorf("with the bytes that the error names: %+v", got)
		}
	}
}
