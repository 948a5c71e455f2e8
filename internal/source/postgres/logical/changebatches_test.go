package logical

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// typedColumns has the columns of a changeHistory, with values for those that are no key. - is null.
var typedColumns = []struct {
	name   string
	oid    uint32
	values []string
}{
	{"id", textOID, nil},
	{"n", 20, nil},
	{"large", textOID, []string{"-", "", "x", `q"\`, "ä\x01<", strings.Repeat("long", 30)}},
	{"amount", 1700, []string{"-", "0", "1.50", "-12.345", "NaN", "123456789012345678901234567890.1"}},
	{"weight", 701, []string{"-", "1.5", "-0", "1e+300", "Infinity"}},
	{"at", 1184, []string{"-", "2026-01-02 03:04:05.678+00", "infinity"}},
	{"paid", 16, []string{"-", "t", "f"}},
	{"bytes", 17, []string{"-", `\x`, `\x00ff`}},
}

// changeHistory makes the random changes of a table with typedColumns.
type changeHistory struct {
	*rand.Rand
	keyColumns int // from the first
	isFull     bool
	filter     string
	truncates  uint32 // the OID that a TRUNCATE names
	oddEvery   int    // about one of so many changes is not plain

	rows    map[int][]string // by the number from which their key is made
	isWhole map[int]bool     // the row was sent whole since the last erasure, so no update loses a value and starts a repair
	at      uint64
}

func (h *changeHistory) table() *catalog.Table {
	record := catalog.Record{Name: "public.t", ColumnCount: len(typedColumns)}
	for i, c := range typedColumns {
		record.Columns = append(record.Columns, catalog.RecordedColumn{Number: i + 1, Name: c.name, IsKey: i < h.keyColumns, Type: c.oid, Modifier: -1})
	}
	t := record.Table(tableOID, nil)
	t.Parts = []catalog.Part{{ID: "p", OID: partOID, Filter: h.filter}}
	return t
}

// order returns the columns as a relation has them. The partition has another order than its table.
func (h *changeHistory) order(oid uint32) []int {
	if oid == partOID {
		return []int{7, 1, 0, 3, 2, 4, 5, 6}
	}
	return []int{0, 1, 2, 3, 4, 5, 6, 7}
}

func (h *changeHistory) relation(oid uint32) []byte {
	identity := "d"
	if h.isFull {
		identity = "f"
	}
	data := encode("R", oid, "public\x00t\x00"+identity, uint16(len(typedColumns)))
	for _, i := range h.order(oid) {
		data = append(data, encode(h.isFull || i < h.keyColumns, typedColumns[i].name+"\x00", typedColumns[i].oid, int32(-1))...)
	}
	return data
}

func (h *changeHistory) tuple(oid uint32, row []string) []byte {
	data := encode(uint16(len(row)))
	for _, i := range h.order(oid) {
		switch row[i] {
		case "-":
			data = append(data, 'n')
		case "~":
			data = append(data, 'u')
		default:
			data = append(data, encode("t", uint32(len(row[i])), row[i])...)
		}
	}
	return data
}

// old returns the replica identity of a row.
func (h *changeHistory) old(oid uint32, row []string) []byte {
	if h.isFull {
		return encode("O", h.tuple(oid, row))
	}
	return encode("K", h.tuple(oid, slices.Concat(row[:h.keyColumns], slices.Repeat([]string{"-"}, len(row)-h.keyColumns))))
}

func (h *changeHistory) newRow(number int) []string {
	row := []string{[]string{"", "k", `"ö`}[number%3] + strings.TrimPrefix(fmt.Sprint(number), "0"), fmt.Sprint(number % 7)}
	for _, c := range typedColumns[len(row):] {
		row = append(row, c.values[h.IntN(len(c.values))])
	}
	return row
}

func (h *changeHistory) change() []byte {
	const keys = 200
	oid, number := []uint32{tableOID, partOID}[h.IntN(2)], h.IntN(keys)
	old, row := h.rows[number], h.newRow(number)
	if old == nil {
		h.rows[number], h.isWhole[number] = row, true
		return encode("I", oid, "N", h.tuple(oid, row))
	}
	if h.IntN(4) == 0 {
		delete(h.rows, number)
		return encode("D", oid, h.old(oid, old))
	}

	odd, other, wasWhole := -1, h.IntN(keys), h.isWhole[number]
	if h.IntN(h.oddEvery) == 0 {
		odd = h.IntN(10)
	}
	switch {
	case odd == 0:
		clear(h.rows)
		return truncateTable(h.truncates)
	case odd == 1:
		return h.relation(oid)
	case odd == 2:
		row[2] = strings.Repeat("larger than a batch", 1000)
	case 3 <= odd && odd < 6 && h.rows[other] == nil:
		delete(h.rows, number)
		number, row = other, h.newRow(other)
	}
	sent := slices.Clone(row)
	if wasWhole && (odd >= 5 || (h.isFull && h.IntN(4) == 0)) {
		row[2], sent[2] = old[2], "~"
	}
	h.rows[number], h.isWhole[number] = row, true
	if h.isFull || row[0] != old[0] {
		return encode("U", oid, h.old(oid, old), "N", h.tuple(oid, sent))
	}
	return encode("U", oid, "N", h.tuple(oid, sent))
}

// window returns a stream with at least so many changes, and its end. Commit times may go back.
func (h *changeHistory) window(changes int) (s script, end manifest.LSN) {
	messages := []any{h.relation(tableOID), h.relation(partOID), h.relation(tableOID)}
	s = script{}
	for changes > 0 {
		size := 1 + h.IntN([]int{1, 20, 600}[h.IntN(3)])
		for range size {
			messages = append(messages, h.change())
		}
		h.at += 10
		micros := 1000*h.at + h.Uint64N(30_000)
		s = append(append(append(s, encode("B", h.at, micros, uint32(0))), messages...), encode("C\x00", h.at, h.at+1, micros))
		changes, messages = changes-size, nil
	}
	h.at += 10
	return append(s, manifest.LSN(h.at)), manifest.LSN(h.at)
}

// replica is a topic that follows a changeHistory.
type replica struct {
	*testing.T
	table *catalog.Table
	drop  []string
	store *mem.Store
	topic *manifest.Topic
	paths input.Paths

	hasBatches    bool
	sectionBytes  int
	earlySections int
}

func newReplica(t *testing.T, table *catalog.Table, settings, drop []string, job manifest.PostgresCopy) *replica {
	r := &replica{T: t, table: table, drop: drop, store: new(mem.Store)}
	var err error
	r.topic, err = manifest.Create(t.Context(), r.store, manifest.NewTopic{Name: "t", Set: settings, Secret: [32]byte{1}}, manifest.Env{})
	r.ok(err)
	cursor := &manifest.Postgres{Turn: 1, Position: 10, Last: manifest.PostgresCommit{LSN: 10}, Table: tables.FingerprintOf(table).PostgresTable, Copy: job}
	_, err = r.topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: r.latest().Last, Postgres: cursor}})
	r.ok(err)
	return r
}

func (r *replica) ok(err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

func (r *replica) latest() *manifest.Manifest {
	m, err := r.topic.Latest(r.Context())
	r.ok(err)
	return m
}

// endlessCopy is a snapshot that has each large value, and whose copy never gets a row.
type endlessCopy struct{ heap }

func (*endlessCopy) Scan(context.Context, catalog.Part, uint64, []snapshot.Field, server.UseRows) error {
	return database.ErrPaused
}

func (*endlessCopy) Fill(_ context.Context, row []pgoutput.Value, _, fields []snapshot.Field) (bool, error) {
	for _, f := range fields {
		row[f.At] = pgoutput.Value{Text: []byte("of the snapshot")}
	}
	return true, nil
}

// attempt is how one cycle differs from the usual one.
type attempt struct {
	store     objstore.Store
	stops     bool
	isEarly   bool
	earlyDrop []string // which the stream expects
	givesUpAt int      // the early runs, at so many ends of transactions; 0: never
}

func (r *replica) cycle(s script, w tables.Window, how attempt) error {
	f := feedWithoutServer(w, new(endlessCopy))
	defer f.spool.Close()
	f.early = newEarlyDecoding(0)
	f.Snapshot = &server.Snapshot{At: w.End}
	one := f.newTable(tables.Target{}, false, how.earlyDrop)
	one.lane = &lane{table: r.table, from: r.latest().Postgres.Position, sectionBytes: r.sectionBytes}
	one.Settings = r.latest().Settings
	one.Define(r.table)
	var err error
	one.Loaded, err = tables.StateOf(r.Context(), r.latest(), f.Progress)
	r.ok(err)
	router := newRouter(f.spool, nil)
	router.add(one.lane)
	if how.isEarly {
		f.early.workers = make(chan struct{}, 1000)
		one.Settings.SegmentBytes = 4 << 20 // as if the import could have less memory than was expected
		one.decodeEarly(f.early)
	}
	transactions := 0
	_, err = router.read(&s, w.End, func() bool {
		transactions++
		if transactions%5 == 0 && one.lane.queue != nil { // as when other tables fill the spool's memory
			r.ok(one.lane.queue.Flush())
		}
		if transactions == how.givesUpAt {
			f.early.giveUp()
		}
		return false
	})
	r.ok(err)
	f.early.wait()
	for _, s := range one.lane.sections {
		if runs := s.early; len(runs) > 0 && runs[0].values != nil {
			defer func() {
				if runs[0].values == nil { // the import has taken them
					r.earlySections++
				}
			}()
		}
	}

	env := source.Env{Store: how.store, Paths: &r.paths, Stop: func() bool { return how.stops }}
	if !r.hasBatches { // a run that looks at each message takes no batches
		env.Omit = func(context.Context, string, *format.Record, int) (bool, error) { return false, nil }
	}
	topic, err := manifest.Open(r.Context(), how.store, "t", manifest.Env{
		Now:   func() time.Time { return time.Unix(2e9, 0) },
		Pause: func(context.Context, int) error { return errors.New("gave up") },
	})
	if err != nil {
		return err
	}
	match := source.Match{Source: one}
	match.Options.Format.Drop = r.drop
	_, err = match.Import(r.Context(), env, topic)
	return err
}

// hasCommitted reports whether all changes before a position are stored, with their marker unless a copy goes on. A killed import can
// store the last of them without it.
func (r *replica) hasCommitted(end manifest.LSN) bool {
	txn, err := database.TxnOf(r.Context(), r.latest())
	r.ok(err)
	cursor := r.latest().Postgres
	return cursor.Position >= end && (!txn.IsOpen || cursor.Copy.IsActive)
}

// state returns all that must not depend on the path of the changes. Positions depend on where imports have ended, so they are left out
// unless withPositions is set.
func (r *replica) state(withPositions bool) (lines []string) {
	m := r.latest()
	cursor := m.Postgres.Clone()
	cursor.Turn, cursor.Table.Definition = 0, nil
	lines = append(lines, fmt.Sprintf("cursor %+v", cursor), fmt.Sprintf("gaps %+v", m.LatentGaps))
	for _, d := range m.Doubts {
		lines = append(lines, fmt.Sprint("doubt ", d.Kind, d.Reason))
	}
	for e, err := range m.Erasures(r.Context()) {
		r.ok(err)
		lines = append(lines, fmt.Sprint("erasure ", e.Digest, e.WasDeleted))
	}
	for m, err := range source.Read(r.Context(), r.topic, readerlib.Options{View: readerlib.Raw, Isolation: readerlib.ReadUncommitted}) {
		r.ok(err)
		if !withPositions {
			m.Position = segments.Position{Batch: m.Position.Batch}
		}
		text := fmt.Sprintf("%q = %q", m.Key, m.Value)
		m.Key, m.Value = m.Key[:0], m.Value[:0]
		lines = append(lines, fmt.Sprintf("%s, with a key: %t, %+v", text, m.Key != nil, m))
	}
	if !withPositions && m.IsEventTable() { // its rows have their positions in other columns
		return lines
	}

	_, err := compactor.Run(r.Context(), r.topic, compactor.Job{})
	r.ok(err)
	reader, err := readerlib.Open(r.Context(), r.topic, readerlib.Options{View: readerlib.Latest})
	r.ok(err)
	schema, err := reader.Columns(r.Context())
	r.ok(err)
	lines = append(lines, fmt.Sprintf("schema %s", schema.Encode()))
	table := columns.TextFile{Row: func(texts [][]byte) error {
		if !withPositions {
			texts = texts[:len(texts)-3] // the ledger, the entry and the batch index
		}
		var line strings.Builder
		for _, text := range texts {
			fmt.Fprintf(&line, "%t:%q ", text == nil, text)
		}
		lines = append(lines, line.String())
		return nil
	}}
	for batch, err := range reader.Rows(r.Context(), schema) {
		r.ok(err)
		r.ok(table.Write(batch))
	}
	return lines
}

// One replica takes each change by itself, and is never disturbed. The other one takes batches, and may be paused or killed.
func TestBatchesOfChangesEqualSingleChanges(t *testing.T) {
	tier.Slow(t)
	folds := []string{"fold=last", "fold=partial", "fold=first", "fold=all", "order=event_time"}
	var all input.PathCounts
	var earlySections, halves int
	for seed := range uint64(tier.Depth(t, 5, 25)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 98))
			h := &changeHistory{Rand: random, rows: make(map[int][]string), isWhole: make(map[int]bool), at: 10, truncates: tableOID}
			h.filter = []string{"true", "true", "n >= 0"}[random.IntN(3)]
			h.keyColumns, h.isFull, h.oddEvery = 1+random.IntN(2), random.IntN(3) == 0, []int{40, 300, 3000}[random.IntN(3)]
			settings := []string{folds[int(seed)%len(folds)], "batch_bytes=4KiB", []string{"segment_bytes=128KiB", "segment_bytes=4MiB"}[random.IntN(2)]}
			drops := [][]string{nil, {"amount"}}
			drop := drops[random.IntN(2)]
			isDisturbed := seed%2 == 0
			var job manifest.PostgresCopy
			if seed%4 == 3 { // large values come from the snapshot, and a TRUNCATE leaves keys that are inserted again
				job, h.truncates = manifest.PostgresCopy{IsActive: true, Parts: []string{"p"}, Unaltered: h.table().ColumnNames()}, partOID
			}
			single, batched := newReplica(t, h.table(), settings, drop, job), newReplica(t, h.table(), settings, drop, job)
			batched.hasBatches, batched.sectionBytes = true, []int{0, 10_000, 50_000}[random.IntN(3)]

			for round := range 3 {
				w := tables.Window{Confirmed: manifest.LSN(h.at)}
				s, end := h.window([]int{100, 1500, 1500}[random.IntN(3)])
				w.End, w.Flushed = end, end
				single.ok(single.cycle(s, w, attempt{store: single.store}))
				for try := 0; !batched.hasCommitted(end); try++ {
					how := attempt{store: batched.store, isEarly: random.IntN(3) > 0, earlyDrop: drops[random.IntN(2)], givesUpAt: random.IntN(100)}
					mayFail := isDisturbed && try < 3 && random.IntN(2) == 0
					how.stops = isDisturbed && !mayFail
					if mayFail {
						last := random.Int64N(25)
						how.store = fault.New(batched.store, func(op fault.Op) fault.Fault {
							if op.N < last {
								return fault.None
							}
							return fault.Before
						})
					}
					if err := batched.cycle(s, w, how); (err != nil && !mayFail) || try > 20 {
						t.Fatalf("round %d, try %d: %v", round, try, err)
					}
					if batched.latest().Postgres.Changes > 0 {
						halves++
					}
				}

				got, want := batched.state(!isDisturbed), single.state(!isDisturbed)
				for i := range max(len(got), len(want)) {
					if i >= len(got) || i >= len(want) || got[i] != want[i] {
						t.Fatalf("round %d, %v: line %d is\n%.900q, want\n%.900q", round, settings, i, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
					}
				}
				if random.IntN(3) == 0 {
					clear(h.isWhole)
					var keys [][]byte
					for m, err := range source.Read(t.Context(), single.topic, readerlib.Options{View: readerlib.Latest}) {
						single.ok(err)
						if len(keys) < 20 && len(m.Key) > 0 {
							keys = append(keys, slices.Clone(m.Key))
						}
					}
					for _, r := range []*replica{single, batched} {
						_, err := erase.Keys(t.Context(), r.topic, keys, erase.Settings{})
						r.ok(err)
					}
				}
			}
			if counts := single.paths.Counts(); counts.InBatches > 0 {
				t.Errorf("the replica without batches has read %+v", counts)
			}
			all.Add(batched.paths.Counts())
			earlySections += batched.earlySections
		})
	}
	t.Logf("%+v; %d early sections; %d imports have ended within a transaction", all, earlySections, halves)
	if !t.Failed() && (all.InBatches < 3*all.OneByOne || earlySections == 0 || halves == 0) {
		t.Error("too few changes have taken the paths under test")
	}
}

func TestAnOddChangeLeavesItsNeighboursInBatches(t *testing.T) {
	const neighbours = 2 * database.LeastBatchRows
	omitted := "~\x00ledgerfold: omitted bytes: 100000000"
	for name, c := range map[string]struct {
		change  []byte
		why     input.Reason
		isError bool
	}{
		"an unsent column":      {change: update("0 ~ b"), why: input.UnsentColumns},
		"a new key":             {change: rekey("0 - -", "new a b"), why: input.KeyChange},
		"a large row":           {change: insert("large b " + strings.Repeat("x", sectionBytes)), why: input.LargeRows},
		"a value that was lost": {change: encode("I", tableOID, "N", uint16(3), "t", uint32(1), "k", "n", "t", uint32(len(omitted)), omitted), isError: true},
	} {
		messages := []any{described}
		for i := range 2 * neighbours {
			if i == neighbours {
				messages = append(messages, c.change, c.change) // so they outnumber the marker of the transaction
			}
			messages = append(messages, insert(fmt.Sprint(i, " a b")))
		}
		r := newReplica(t, testTable(), nil, nil, manifest.PostgresCopy{})
		r.hasBatches = true
		err := r.cycle(append(txn(20, messages...), manifest.LSN(100)), tables.Window{Confirmed: 10, End: 100, Flushed: 100}, attempt{store: r.store, isEarly: true})
		if c.isError {
			if !errors.Is(err, input.ErrBadRecord) {
				t.Errorf("%s: got %v, want a bad record", name, err)
			}
			continue
		}
		if got := r.paths.Counts(); err != nil || got.InBatches != 2*neighbours || got.Reason != string(c.why) {
			t.Errorf("%s: got %+v, %v; want %d in batches, and the reason %q", name, got, err, 2*neighbours, c.why)
		}
	}
}

// The stream knows only the columns to drop that the options name. The topic may remember others.
func TestEarlyBatchesAreTakenOnlyWithTheRightColumns(t *testing.T) {
	messages := []any{described}
	for i := range 4 * database.LeastBatchRows {
		messages = append(messages, insert(fmt.Sprint(i, " a secret")))
	}
	for _, expected := range [][]string{nil, {"b"}} {
		r := newReplica(t, testTable(), nil, []string{"b"}, manifest.PostgresCopy{})
		r.hasBatches, r.sectionBytes = true, 60*database.LeastBatchRows
		how := attempt{store: r.store, isEarly: true, earlyDrop: expected}
		r.ok(r.cycle(append(txn(20, messages...), manifest.LSN(100)), tables.Window{Confirmed: 10, End: 100, Flushed: 100}, how))
		log := logOf(t, r.topic)
		if len(log) != 4*database.LeastBatchRows || strings.Contains(strings.Join(log, ""), "secret") || (r.earlySections > 0) != (expected != nil) {
			t.Errorf("the stream drops %q: %d early sections were taken, and the log has %d rows: %.200q", expected, r.earlySections, len(log), fmt.Sprint(log))
		}
	}
}

// All runs of a section are in memory at once, and a null grows from one byte to a name and a cell.
func TestTheNullsOfAWideTableEndASectionEarly(t *testing.T) {
	const columns, changes = 500, 1500
	record := catalog.Record{Name: "public.t", ColumnCount: columns}
	var names []string
	for i := range columns {
		names = append(names, fmt.Sprint("a_column_that_is_mostly_null_", i))
		record.Columns = append(record.Columns, catalog.RecordedColumn{Number: i + 1, Name: names[i], IsKey: i == 0, Type: textOID, Modifier: -1})
	}
	messages := []any{describeTable(tableOID, names...)}
	for i := range changes {
		messages = append(messages, insert(fmt.Sprint(i, strings.Repeat(" -", columns-1))))
	}
	stream := append(txn(20, messages...), manifest.LSN(100))

	f := feedWithoutServer(tables.Window{}, nil)
	defer f.spool.Close()
	wide := f.newTable(tables.Target{}, false, nil)
	wide.lane = &lane{table: record.Table(tableOID, nil), from: 10}
	wide.Define(wide.lane.table)
	router := newRouter(f.spool, nil)
	router.add(wide.lane)
	if _, err := router.read(&stream, 100, func() bool { return false }); err != nil {
		t.Fatal(err)
	}

	decoder, _ := wide.newRunDecoder(rows.Batching{Setting: 1 << 20, MostBytes: 2 << 20}, nil)
	inBatches := 0
	for i, s := range wide.lane.allSections() {
		decoded := decodedSection{section: s}
		decoded.decode(decoder)
		var size int64
		for _, r := range decoded.runs {
			size += r.memoryBytes()
			inBatches += len(r.deletes)
		}
		decoded.release()
		if size > 6*sectionBytes {
			t.Errorf("the runs of section %d have %d bytes", i, size)
		}
	}
	if inBatches < changes*99/100 {
		t.Errorf("only %d of %d changes are in batches", inBatches, changes)
	}
}
