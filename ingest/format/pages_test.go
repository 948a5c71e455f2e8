package format_test

import (
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	pq "github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/encoding/delta"

	"github.com/ledgerfold/ledgerfold/ingest/format"
)

// wideDeltas subtracts 32-bit integers without overflow, as DuckDB does.
type wideDeltas struct{ delta.BinaryPackedEncoding }

func (e *wideDeltas) EncodeInt32(dst []byte, src []int32) ([]byte, error) {
	wide := make([]int64, len(src))
	for i, n := range src {
		wide[i] = int64(n)
	}
	return e.EncodeInt64(dst, wide)
}

func TestDeltasOf32BitIntegersCanHave33Bits(t *testing.T) {
	type numbers struct {
		ID       int32   `json:"id" parquet:"id"`
		List     []int32 `json:"list" parquet:"list,list"`
		Optional *int32  `json:"optional" parquet:"optional,optional"`
		Unsigned uint32  `json:"unsigned" parquet:"unsigned"`
	}
	d := rand.New(rand.NewPCG(1, 4))
	table := make([]numbers, 1000)
	for i := range table {
		table[i] = numbers{ID: int32(d.Uint32()), List: []int32{}, Unsigned: d.Uint32()}
		for range d.IntN(3) {
			table[i].List = append(table[i].List, int32(d.Uint32()))
			table[i].Optional = new(int32(d.Uint32()))
		}
	}
	for _, deltas := range []encoding.Encoding{&pq.DeltaBinaryPacked, &wideDeltas{}} {
		for _, codec := range []compress.Codec{&pq.Uncompressed, &pq.Snappy, &pq.Gzip, &pq.Zstd, &pq.Lz4Raw} {
			for version := 1; version <= 2; version++ {
				file := parquetOf(table, pq.DefaultEncodingFor(pq.Int32, deltas), pq.Compression(codec), pq.DataPageVersion(version), pq.PageBufferSize(1500))
				o := read(t, file, settings{Name: format.Parquet, Key: "id"})
				if len(o.messages) != len(table) {
					t.Fatalf("%T, %s, version %d: %d rows, %q", deltas, codec, version, len(o.messages), o.said)
				}
				for i, r := range table {
					if want := fmt.Sprintf("%d %s", r.ID, must(json.Marshal(r))); o.messages[i] != want {
						t.Fatalf("%T, %s, version %d: got %s, want %s", deltas, codec, version, o.messages[i], want)
					}
				}
			}
		}
	}
}

// countedFile counts the bytes that are read.
type countedFile struct {
	*strings.Reader
	bytes int
}

func (f *countedFile) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.Reader.ReadAt(p, at)
	f.bytes += n
	return n, err
}

type deltaRow struct {
	ID int32 `parquet:"id,delta"`
}

func randomDeltaRows(seed uint64, n int) []deltaRow {
	d := rand.New(rand.NewPCG(1, seed))
	table := make([]deltaRow, n)
	for i := range table {
		table[i].ID = d.Int32()
	}
	return table
}

func TestAPageOfDeltasIsReadOnce(t *testing.T) {
	table := randomDeltaRows(5, 200_000)
	file := &countedFile{Reader: strings.NewReader(parquetOf(table, pq.PageBufferSize(1<<20)))}
	r := must(format.Open(file, settings{Name: format.Parquet, Key: "id"}))
	defer r.Close()
	for range table {
		if err := r.Next(new(format.Record)); err != nil {
			t.Fatal(err)
		}
	}
	if size := int(file.Size()); file.bytes < size*9/10 || file.bytes > size*12/10 {
		t.Errorf("%d bytes were read of a file of %d", file.bytes, size)
	}
}

// cutFile has lost the bytes from one place on, but still has its footer.
type cutFile struct {
	*strings.Reader
	from, footer int64
}

func (f cutFile) ReadAt(p []byte, at int64) (int, error) {
	if at >= f.footer || at+int64(len(p)) <= f.from {
		return f.Reader.ReadAt(p, at)
	}
	n, _ := f.Reader.ReadAt(p[:max(f.from-at, 0)], at)
	return n, io.EOF
}

func TestAPageThatIsCutOffIsNotTheEndOfItsColumn(t *testing.T) {
	table := randomDeltaRows(6, 1000)
	file := cutFile{Reader: strings.NewReader(parquetOf(table)), from: 1000, footer: 3000}
	r := must(format.Open(file, settings{Name: format.Parquet, Key: "id"}))
	defer r.Close()
	if err := r.Next(new(format.Record)); err == nil || !strings.Contains(err.Error(), "unexpected EOF") {
		t.Errorf("got %v", err)
	}
}

// pyarrow has written the file, with data_page_version="2.0", data_page_size=1 and write_batch_size=1.
func TestAPageOfAListCanBeEmpty(t *testing.T) {
	o := read(t, string(must(os.ReadFile("testdata/empty-page.parquet"))), settings{Name: format.Parquet, Key: "id"})
	if got, want := fmt.Sprint(o.messages), `[0 {"id":0,"v":[1,2,3]} 1 {"id":1,"v":[4]}]`; got != want {
		t.Fatalf("got %s, want %s; %q", got, want, o.said)
	}
}
