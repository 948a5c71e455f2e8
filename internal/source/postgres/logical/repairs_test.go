package logical

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5/pgproto3"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// heap is a table with the columns id, a and b, without a server. As in Postgres, an update gives a row a new id.
type heap struct {
	rows [][]string // by their ids from 1 on; nil for a dead one

	// A scan is overtaken by DDL after so many rows, unless it is 0.
	pausesAfter int
}

var heapColumns = []string{"id", "a", "b"}

func (h *heap) Scan(_ context.Context, _ catalog.Part, after uint64, fields []snapshot.Field, use server.UseRows) error {
	for i := int(after); i < len(h.rows); i++ {
		if h.rows[i] == nil {
			continue
		}
		h.pausesAfter--
		if h.pausesAfter == 0 {
			return database.ErrPaused
		}
		var values [][]byte
		for _, f := range fields {
			values = append(values, []byte(h.rows[i][slices.Index(heapColumns, f.Name)]))
		}
		row, err := (&pgproto3.DataRow{Values: append(values, fmt.Appendf(nil, "(0,%d)", i+1))}).Encode(nil)
		if err != nil {
			return err
		}
		if err := use(row, 1); err != nil {
			return err
		}
	}
	return nil
}

func (h *heap) SendsBinary() bool { return false }

func (h *heap) HasRows(context.Context, catalog.Part) (bool, error) { return len(h.state()) > 0, nil }

func (h *heap) Fill(_ context.Context, row []pgoutput.Value, key, fields []snapshot.Field) (bool, error) {
	i := h.indexOf(string(row[key[0].At].Text))
	for _, f := range fields {
		if i >= 0 {
			row[f.At] = pgoutput.Value{Text: []byte(h.rows[i][f.At])}
		}
	}
	return i >= 0, nil
}

func (h *heap) MayHold(context.Context, []uint32, [][]byte) (bool, error) { return true, nil }

func (h *heap) Release() {}

func (h *heap) indexOf(id string) int {
	return slices.IndexFunc(h.rows, func(row []string) bool { return row != nil && row[0] == id })
}

func (h *heap) state() (rows []string) {
	for _, row := range h.rows {
		if row != nil {
			rows = append(rows, fmt.Sprintf(`{"id":%q,"a":%q,"b":%q}`, row[0], row[1], row[2]))
		}
	}
	slices.Sort(rows)
	return rows
}

// change inserts, updates or deletes a row, and returns the message of the stream. The column a is large.
func (h *heap) change(random *rand.Rand, hasKey bool) []byte {
	row := []string{fmt.Sprint(random.IntN(12)), fmt.Sprint("a", random.IntN(2)), fmt.Sprint("b", random.IntN(2))}
	i := h.indexOf(row[0])
	if i < 0 || (!hasKey && random.IntN(2) == 0) {
		h.rows = append(h.rows, row)
		return insert(strings.Join(row, " "))
	}
	old := h.rows[i]
	h.rows[i] = nil
	switch {
	case !hasKey:
		return encode("D", tableOID, "O", tuple(strings.Join(old, " ")))
	case random.IntN(3) == 0:
		return remove(row[0] + " - -")
	}
	row[1] = old[1]
	h.rows = append(h.rows, row)
	return update(row[0] + " ~ " + row[2])
}

// replicator runs cycles of a heap. Each has a window of 100 positions.
type replicator struct {
	*testing.T
	*heap
	hasKey bool
	store  *mem.Store
	topic  *manifest.Topic
	at     manifest.LSN
}

func newReplicator(t *testing.T, hasKey bool) *replicator {
	r := &replicator{T: t, heap: new(heap), hasKey: hasKey, store: new(mem.Store)}
	var err error
	r.topic, err = manifest.Create(t.Context(), r.store, manifest.NewTopic{Name: "t", Set: []string{"compression=none"}}, manifest.Env{})
	r.ok(err)
	return r
}

func (r *replicator) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *replicator) latest() *manifest.Manifest {
	m, err := r.topic.Latest(r.Context())
	r.ok(err)
	return m
}

// cycle imports some changes, and returns the number of messages. With isLost, the slot no longer has them.
func (r *replicator) cycle(changes []any, isLost bool) int64 {
	w := tables.Window{Confirmed: r.at, End: r.at + 100, Flushed: r.at + 100}
	relation, definition := described, testTable()
	definition.Parts = []catalog.Part{{ID: "p", OID: tableOID}}
	if !r.hasKey {
		definition.Key = nil
		relation = bytes.Replace(described, []byte("t\x00d"), []byte("t\x00f"), 1) // REPLICA IDENTITY FULL
	}
	s := append(txn(uint64(r.at+50), append([]any{relation}, changes...)...), w.End)
	if isLost {
		w.Confirmed, w.IsNewSlot, s = r.at+60, true, script{w.End}
	}
	f := feedWithoutServer(w, r.heap)
	f.Snapshot = &server.Snapshot{At: w.End}
	one := f.newTable(tables.Target{}, false, nil)
	one.lane = &lane{table: definition, from: w.Confirmed}
	one.Define(definition)
	router := newRouter(new(database.Spool), nil)
	defer router.spool.Close()
	var err error
	one.Loaded, err = tables.StateOf(r.Context(), r.latest(), f.Progress)
	r.ok(err)
	if one.Loaded.Cursor != nil {
		router.add(one.lane)
		_, err = router.read(&s, w.End, func() bool { return false })
		r.ok(err)
	}
	added, err := (&source.Match{Source: one}).Import(r.Context(), source.Env{Store: r.store}, r.topic)
	r.ok(err)
	r.at = r.latest().Postgres.Position
	return added.Messages
}

func (r *replicator) stored() (rows []string) {
	for m, err := range source.Read(r.Context(), r.topic, readerlib.Options{View: readerlib.Latest}) {
		r.ok(err)
		rows = append(rows, string(m.Value))
	}
	slices.Sort(rows)
	return rows
}

func TestSnapshotsAndRepairsPauseAnywhereAndEndWithTheTable(t *testing.T) {
	for seed := range uint64(tier.Rounds(t, 15, 60, 60)) {
		random := rand.New(rand.NewPCG(seed, 9))
		r := newReplicator(t, seed%3 > 0)
		var shown []string
		for round := range 8 {
			var changes []any
			for range 1 + random.IntN(10) {
				changes = append(changes, r.change(random, r.hasKey))
			}
			isLost := round > 0 && random.IntN(4) == 0
			r.pausesAfter = random.IntN(2) * random.IntN(12)
			r.cycle(changes, isLost)
			m := r.latest()
			if isLost && !m.HasDoubt(manifest.DoubtLogGap) {
				t.Fatalf("seed %d, round %d: a lost slot has left the doubts %v", seed, round, m.Doubts)
			}
			if !m.Postgres.Copy.IsActive {
				shown = r.state()
			}
			if got := r.stored(); !slices.Equal(got, shown) && !m.HasDoubt(manifest.DoubtLostValue) {
				t.Fatalf("seed %d, round %d: readers see %q, want %q", seed, round, got, shown)
			}
		}
		r.pausesAfter = 0
		r.cycle(nil, false)
		r.cycle(nil, false)
		if got := r.stored(); !slices.Equal(got, r.state()) {
			t.Fatalf("seed %d: the topic has %q, want %q", seed, got, r.state())
		}
	}
}

func TestARepairAddsOnlyTheDifferences(t *testing.T) {
	for hasKey, want := range map[bool]int64{true: 3, false: 4} { // without a key, an update is a delete and an insert
		r := newReplicator(t, hasKey)
		r.rows = [][]string{{"1", "a", "b"}, {"2", "a", "b"}, {"3", "a", "b"}}
		r.cycle(nil, false)
		r.rows = [][]string{{"1", "a", "b"}, nil, nil, {"3", "a", "c"}, {"4", "a", "b"}}
		if got := r.cycle(nil, true); got != want || !slices.Equal(r.stored(), r.state()) {
			t.Errorf("with a key: %t; %d messages have left %q", hasKey, got, r.stored())
		}
	}
}
