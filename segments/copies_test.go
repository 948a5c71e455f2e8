package segments

import (
	"context"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/RoaringBitmap/roaring/v2"
	"pgregory.net/rapid"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// copyRows writes some rows of a segment into a new one, a few reads after each other. It returns how many came in batches.
func copyRows(t rapid.TB, from *stored, picked []uint32, w *Writer, copies Copies, readRows int) (inBatches int) {
	picks, f := Picks{Copies: copies}, from.open(t)
	for some := range slices.Chunk(picked, readRows) {
		if err := picks.Read(context.Background(), f, roaring.BitmapOf(some...)); err != nil {
			t.Fatal(err)
		}
		for _, b := range picks.Batches() {
			inBatches += b.Len()
			if err := w.AppendCopy(b); err != nil {
				t.Fatal(err)
			}
		}
		for _, m := range picks.All() {
			if err := w.Append(&m); err != nil {
				t.Fatal(err)
			}
		}
	}
	return inBatches
}

// The rows have all kinds of headers, and values of any shape.
func TestRowsThatAreCopiedByColumnsStayTheSame(t *testing.T) {
	tier.Slow(t)
	inBatches := 0
	rapid.Check(t, func(t *rapid.T) {
		seed := rapid.Uint64().Draw(t, "seed")
		r, rows := rand.New(rand.NewPCG(seed, 0)), jsonRows(seed, 400)
		if r.IntN(2) > 0 { // one ledger
			for i := range rows {
				at := &rows[i].Position
				at.Ledger, at.Entry = 0, at.Ledger<<20+at.Entry
			}
		}
		if r.IntN(2) == 0 {
			rows[r.IntN(len(rows))].SetEventTime(Instant{Millis: 1, Nanos: 2})
		}
		settings := WriterSettings{Layout: LayoutColumns, BatchBytes: 4000 << r.IntN(3), Compression: CompressionZstd}
		from := store(t, settings, rows)
		var picked []uint32
		var want []Message
		for i, step := 0, 1+r.IntN(4); i < len(rows); i += 1 + r.IntN(step) {
			picked, want = append(picked, uint32(i)), append(want, rows[i])
		}

		w := NewWriter(settings, testHasher())
		inBatches += copyRows(t, from, picked, w, Copies{BatchBytes: settings.BatchBytes, MostBytes: 6 * settings.BatchBytes}, 20<<r.IntN(5))
		var size int64
		for i := range want {
			size += want[i].Bytes()
		}
		if w.Bytes() != size {
			t.Fatalf("the copy counts %d bytes, want %d", w.Bytes(), size)
		}
		got, oracle := seal(t, w, want[len(want)-1].Position), store(t, settings, want)
		readsBackInAllWays(t, got, want, r)
		got.info.Bytes, got.info.SHA256, got.info.Index = oracle.info.Bytes, oracle.info.SHA256, oracle.info.Index
		if got.info != oracle.info || !reflect.DeepEqual(got.ledgers, oracle.ledgers) {
			t.Fatalf("the copy has %+v and %+v, want %+v and %+v", got.info, got.ledgers, oracle.info, oracle.ledgers)
		}
	})
	if inBatches < 1000 {
		t.Errorf("only %d rows were copied by columns", inBatches)
	}
}

// The strings of a stored row lie in the memory that the next read takes.
func TestACloneOutlivesTheReadOfItsRow(t *testing.T) {
	rows := rowsWith("{}", "{}", "{}")
	for i, name := range []string{"first", "other", "third"} {
		rows[i].Producer, rows[i].Properties = Some(name), []Property{{Key: name}}
	}
	f := store(t, WriterSettings{BatchBytes: 1}, rows).open(t)
	var picks Picks
	var clones []Message
	for row := range uint32(len(rows)) {
		if err := picks.Read(t.Context(), f, roaring.BitmapOf(row)); err != nil {
			t.Fatal(err)
		}
		for _, m := range picks.All() {
			clones = append(clones, m.Clone())
		}
	}
	sameRows(t, "clones", clones, rows)
}
