package segments

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"runtime/metrics"
	"slices"
	"strings"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// mutations is how many damaged inputs each test makes.
var mutations = flag.Int("mutations", 1500, "damaged inputs that each test of corruption makes")

// attemptBytes is what one look at damaged bytes may allocate.
const attemptBytes = 64 << 20

// allocated is the bytes that do allocates, but for what is small.
func allocated(do func()) int64 {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}}
	metrics.Read(sample)
	before := sample[0].Value.Uint64()
	do()
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64() - before)
}

// touch reads everything of every row, as a user would, and counts the rows.
func touch(rows *Rows) int {
	sum := 0
	for i := range rows.Len() {
		m := rows.Message(i)
		c := m.Clone()
		sum += len(c.Key) + len(c.Value) + len(c.OrderingKey) + len(c.Producer.V)
		for _, p := range c.Properties {
			sum += len(p.Key) + len(p.Value)
		}
	}
	_ = sum
	return rows.Len()
}

// readWhole reads everything of s that there is.
func readWhole(s *stored) error {
	ctx := context.Background()
	f, err := Open(ctx, "object-1", s.data, s.index, s.info)
	if err != nil {
		return err
	}
	for _, cols := range []Columns{Headers, All} {
		for rows, err := range f.Scan(ctx, blockNumbers(f), cols) {
			if err != nil {
				return err
			}
			touch(rows)
		}
	}
	f.UseHasher(testHasher())
	everything := roaring.New()
	everything.AddRange(0, uint64(f.head.Rows))
	for row, err := range f.GatherTyped(ctx, everything) {
		if err == nil {
			_, err = row.Rebuilt(new([]byte))
		}
		if err != nil {
			return err
		}
	}
	var p Picks
	if err := p.Read(ctx, f, everything); err != nil {
		return err
	}
	for _, m := range p.All() {
		m.Clone()
	}
	for _, err := range f.Entries(ctx, AllDigests()) {
		if err != nil {
			return err
		}
	}
	if _, err := f.Filter(ctx); err != nil {
		return err
	}
	_, err = f.Tombstones(ctx)
	return err
}

// verifyWhole opens s and verifies it.
func verifyWhole(s *stored) error {
	f, err := Open(context.Background(), "object-1", s.data, s.index, s.info)
	if err != nil {
		return err
	}
	return f.Verify(context.Background())
}

// namesObject fails unless err is about object-1, and ErrCorrupt if it must be.
func namesObject(t testing.TB, err error, corrupt bool) {
	t.Helper()
	if !strings.Contains(err.Error(), "object-1") {
		t.Fatalf("error does not name the object: %v", err)
	}
	if corrupt && !errors.Is(err, ErrCorrupt) {
		t.Fatalf("error is not ErrCorrupt: %v", err)
	}
}

// bounded fails if do allocates more than it may.
func bounded(t testing.TB, what string, do func()) {
	t.Helper()
	if n := allocated(do); n > attemptBytes {
		t.Fatalf("%s: %d bytes allocated", what, n)
	}
}

// lookAtArrow reads data, which may be anything, as messages and as whatever it
// is, and touches every value. The error is that of the messages.
func lookAtArrow(t testing.TB, data []byte, what string) (err error) {
	t.Helper()
	bounded(t, what, func() { _, err = readArrow(bytes.NewReader(data)) })
	if err != nil {
		namesObject(t, err, !errors.Is(err, ErrNotMessages))
	}
	var all error
	bounded(t, what, func() {
		all = readAllColumns(data, func(_ int, columns []arrow.Array) {
			for _, c := range columns {
				for i := range min(c.Len(), 1000) {
					_ = valueAt(c, i)
					_, _, _ = integerAt(c, i)
				}
			}
		})
	})
	if all != nil {
		namesObject(t, all, !errors.Is(all, ErrNotMessages))
	}
	return err
}

// TestCorruptArrowIsNamedAndHarmless reads good files and streams of every kind
// that are changed in many ways.
func TestCorruptArrowIsNamedAndHarmless(t *testing.T) {
	const seed = 11
	rnd := rand.New(rand.NewPCG(seed, 0))
	seeds, _ := arrowSeeds(t)
	good := [][]byte{writeArrow(t, someRows(seed, 30))}
	for _, c := range compressions() {
		good = append(good, store(t, WriterSettings{BatchBytes: 3000, Compression: c}, someRows(seed, 30)).data.bytes, shreddedSegment(t, c).data.bytes)
	}
	for _, name := range slices.Sorted(maps.Keys(seeds)) {
		good = append(good, seeds[name])
	}
	refused := 0
	for i := range *mutations {
		bad, what := mutate(rnd, good[i%len(good)])
		if err := lookAtArrow(t, bad, fmt.Sprintf("seed %d, mutation %d (%s)", seed, i, what)); err != nil {
			refused++
		}
	}
	t.Logf("%d of %d refused", refused, *mutations)
}

// shreddedSegment returns a small segment with layout=columns that has each type of column, and whole values.
func shreddedSegment(t *testing.T, c Compression) *stored {
	return store(t, WriterSettings{Layout: LayoutColumns, BatchBytes: 3000, Compression: c}, repeated(150, func(i int) string {
		if i%40 == 0 {
			return "whole"
		}
		return fmt.Sprintf(`{"id":"k%d","n":%d,"x":%d.5,"o":{"s":"a\\n%d","b":%v},"l":[%d]}`, i, i, i, i%3, i%2 == 0, i)
	}))
}

// mutate changes data in one of the ways that disks, networks and fuzzers
// have. Half of the changes are near the ends, where the structure is.
func mutate(rnd *rand.Rand, data []byte) (mutated []byte, what string) {
	data = slices.Clone(data)
	place := func(width int) int {
		n := len(data) - width
		if rnd.IntN(2) == 0 {
			return rnd.IntN(n)
		}
		if edge := min(1500, n); rnd.IntN(2) == 0 {
			return rnd.IntN(edge)
		} else {
			return n - edge + rnd.IntN(edge)
		}
	}
	word := func() uint64 {
		special := []uint64{0, 1, 1<<31 - 1, 1 << 31, 1 << 33, 1 << 40, 1 << 62, 1<<64 - 1, 1<<64 - 2}
		if rnd.IntN(2) == 0 {
			return special[rnd.IntN(len(special))]
		}
		return rnd.Uint64() >> rnd.IntN(64)
	}
	switch rnd.IntN(5) {
	case 0:
		n := 1 + rnd.IntN(4)
		what = fmt.Sprintf("%d bits flipped at", n)
		for range n {
			at := place(1)
			data[at] ^= 1 << rnd.IntN(8)
			what += fmt.Sprintf(" %d", at)
		}
	case 1:
		at := place(1)
		data[at] = byte(rnd.IntN(256))
		what = fmt.Sprintf("byte written at %d", at)
	case 2:
		at := place(4) &^ 3
		binary.LittleEndian.PutUint32(data[at:], uint32(word()))
		what = fmt.Sprintf("uint32 written at %d", at)
	case 3:
		at := place(8) &^ 3
		binary.LittleEndian.PutUint64(data[at:], word())
		what = fmt.Sprintf("uint64 written at %d", at)
	default:
		at := place(1)
		data = data[:at]
		what = fmt.Sprintf("cut at %d", at)
	}
	return data, what
}

// reseal makes every checksum of s right again, so that only the checks of the decoder are
// left.
func reseal(tb testing.TB, s *stored) {
	tb.Helper()
	var h head
	if err := json.Unmarshal(s.index.bytes[:s.info.Index.HeadBytes], &h); err != nil {
		tb.Fatal(err)
	}
	crc := func(e byteRange) uint32 {
		end := min(e.end(), int64(len(s.data.bytes)))
		return crc32c(s.data.bytes[min(e.off, end):end])
	}
	for i := range h.Blocks {
		b := &h.Blocks[i]
		b.HeaderCRC, b.CRC = crc(b.byteRange(Headers)), crc(b.byteRange(All))
	}
	if h.Front.Bytes > 0 {
		h.Front.CRC = crc(byteRange{0, h.Front.Bytes})
	}
	text, err := h.marshal()
	if err != nil {
		tb.Fatal(err)
	}
	rest := s.index.bytes[s.info.Index.HeadBytes:]
	s.index = &source{bytes: slices.Concat(text, rest)}
	sum := sha256.Sum256(text)
	s.info.Index.Bytes += int64(len(text)) - s.info.Index.HeadBytes
	s.info.Index.HeadBytes, s.info.Index.HeadSHA256 = int64(len(text)), hex.EncodeToString(sum[:])
	sum = sha256.Sum256(s.data.bytes)
	s.info.SHA256 = hex.EncodeToString(sum[:])
}

// TestCorruptSegmentsAreNamedAndHarmless changes segments and their indexes in
// many ways. Every change of bytes that are read is an error. Then it makes all
// checksums right again, so that the decoder sees the damage.
func TestCorruptSegmentsAreNamedAndHarmless(t *testing.T) {
	tier.Slow(t)
	const seed = 7
	rnd := rand.New(rand.NewPCG(seed, 0))
	var good []*stored
	for _, c := range compressions() {
		// Small, so that every byte has its turn.
		good = append(good, store(t, WriterSettings{Topic: "topic", BatchBytes: 4000, Compression: c}, someRows(seed, 60)), shreddedSegment(t, c))
	}
	forged, refused := 0, 0
	for i := range *mutations {
		s := good[i%len(good)]
		bad := &stored{data: s.data, index: s.index, info: s.info}
		var what string
		inIndex := i/len(good)%4 == 0
		if inIndex {
			bad.index = new(source)
			bad.index.bytes, what = mutate(rnd, s.index.bytes)
		} else {
			bad.data = new(source)
			bad.data.bytes, what = mutate(rnd, s.data.bytes)
		}
		if string(bad.data.bytes) == string(s.data.bytes) && string(bad.index.bytes) == string(s.index.bytes) {
			continue
		}
		what = fmt.Sprintf("seed %d, mutation %d (%s)", seed, i, what)
		cut := len(bad.data.bytes)+len(bad.index.bytes) < len(s.data.bytes)+len(s.index.bytes)
		var err error
		bounded(t, what, func() { err = readWhole(bad) })
		if err != nil {
			namesObject(t, err, !cut)
		} else if inIndex || blocksDiffer(s, bad) {
			t.Fatalf("%s: read without an error", what)
		}
		bounded(t, what, func() { err = verifyWhole(bad) })
		if err == nil {
			t.Fatalf("%s: verified without an error", what)
		}
		namesObject(t, err, !cut)
		if inIndex {
			continue
		}
		reseal(t, bad)
		forged++
		bounded(t, what, func() { err = readWhole(bad) })
		if err != nil {
			refused++
			namesObject(t, err, !cut)
		}
		bounded(t, what, func() { _ = verifyWhole(bad) })
	}
	t.Logf("%d of %d with forged checksums refused", refused, forged)
}

// blocksDiffer reports whether b differs from a in bytes that a scan reads.
func blocksDiffer(a, b *stored) bool {
	first, end := blockBytes(a)
	return len(b.data.bytes) < int(end) || string(a.data.bytes[first:end]) != string(b.data.bytes[first:end])
}

// blockBytes is where the blocks of s begin and end.
func blockBytes(s *stored) (first, end int64) {
	var h head
	if err := json.Unmarshal(s.index.bytes[:s.info.Index.HeadBytes], &h); err != nil {
		panic(err)
	}
	return h.Blocks[0].Offset, h.Blocks[len(h.Blocks)-1].byteRange(All).end()
}

// TestWrongLengthsAreRefused writes impossible lengths into a segment: the place
// and the length of each buffer, and the length in front of each compressed one.
// The checksums are made right again.
func TestWrongLengthsAreRefused(t *testing.T) {
	for _, c := range compressions() {
		good := store(t, WriterSettings{Compression: c}, someRows(3, 300))
		block := good.open(t).head.Blocks[0]
		metadata := good.data.bytes[block.Offset+frameBytes : block.Offset+block.Metadata]
		m, err := parseMessage(metadata)
		if err != nil {
			t.Fatal(err)
		}
		buffers := m.header.vector(2, pairBytes)
		first := block.Offset + frameBytes + int64(m.header.Vector(m.header.field(2)))
		var places []int64
		for i := range int64(len(buffers) / pairBytes) {
			off, n := pair(buffers, int(i))
			if n == 0 {
				continue
			}
			places = append(places, first+i*pairBytes, first+i*pairBytes+8)
			if c != CompressionNone {
				places = append(places, block.Offset+block.Metadata+off)
			}
		}
		for _, place := range places {
			for _, length := range []uint64{1 << 33, 1 << 62, math.MaxUint64 - 1} {
				bad := &stored{data: &source{bytes: slices.Clone(good.data.bytes)}, index: good.index, info: good.info}
				binary.LittleEndian.PutUint64(bad.data.bytes[place:], length)
				reseal(t, bad)
				var err error
				bounded(t, "a wrong length", func() { err = readWhole(bad) })
				var corrupt *CorruptError
				if err != nil && (!errors.As(err, &corrupt) || corrupt.Object != "object-1" || corrupt.Batch != 0 || corrupt.Column == "") {
					t.Fatalf("%s: %x at %d: the error names no place: %v", c, length, place, err)
				}
				if err == nil {
					t.Errorf("%s: %x at %d: no error", c, length, place)
				}
			}
		}
	}
}
