package logical

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/snapshot"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// script is a stream without a server. It has the messages of pgoutput, and a position for each keep-alive.
type script []any

func (s *script) Next() ([]byte, manifest.LSN, error) {
	if len(*s) == 0 {
		return nil, 0, io.ErrUnexpectedEOF
	}
	next := (*s)[0]
	*s = (*s)[1:]
	message, _ := next.([]byte)
	passed, _ := next.(manifest.LSN)
	return message, passed, nil
}

// encode joins numbers, and texts as they are.
func encode(parts ...any) (data []byte) {
	for _, part := range parts {
		if text, isText := part.(string); isText {
			part = []byte(text)
		}
		data, _ = binary.Append(data, binary.BigEndian, part)
	}
	return data
}

// txn is a transaction that commits at a position, and at as many milliseconds after the year 2000.
func txn(at uint64, messages ...any) script {
	return slices.Concat(script{encode("B", at, 1000*at, uint32(0))}, messages, script{encode("C\x00", at, at+1, 1000*at)})
}

const textOID, tableOID, partOID = uint32(25), uint32(100), uint32(101)

// describeTable is a Relation whose first column is the replica identity.
func describeTable(oid uint32, columns ...string) []byte {
	data := encode("R", oid, "public\x00t\x00d", uint16(len(columns)))
	for i, name := range columns {
		data = append(data, encode(i == 0, name+"\x00", textOID, int32(-1))...)
	}
	return data
}

// tuple encodes a row such as "1 a". - is null, and ~ unsent.
func tuple(row string) []byte {
	values := strings.Fields(row)
	data := encode(uint16(len(values)))
	for _, value := range values {
		switch value {
		case "-":
			data = append(data, 'n')
		case "~":
			data = append(data, 'u')
		default:
			data = append(data, encode("t", uint32(len(value)), value)...)
		}
	}
	return data
}

func insert(row string) []byte        { return encode("I", tableOID, "N", tuple(row)) }
func insertInPart(row string) []byte  { return encode("I", partOID, "N", tuple(row)) }
func update(row string) []byte        { return encode("U", tableOID, "N", tuple(row)) }
func rekey(old, row string) []byte    { return encode("U", tableOID, "K", tuple(old), "N", tuple(row)) }
func remove(old string) []byte        { return encode("D", tableOID, "K", tuple(old)) }
func truncateTable(oid uint32) []byte { return encode("T", uint32(1), "\x00", oid) }

var described = describeTable(tableOID, "id", "a", "b")

func testTable() *catalog.Table {
	record := catalog.Record{Name: "public.t", ColumnCount: 3}
	for i, name := range []string{"id", "a", "b"} {
		record.Columns = append(record.Columns, catalog.RecordedColumn{Number: i + 1, Name: name, IsKey: i == 0, Type: textOID, Modifier: -1})
	}
	t := record.Table(tableOID, nil)
	t.Parts = []catalog.Part{{ID: "p", OID: partOID}}
	return t
}

// route reads a script into a lane that begins at 10.
func feedWithoutServer(w tables.Window, rows snapshot.Scans) *feed {
	return &feed{Session: &tables.Session{Catalog: new(catalog.Catalog), Progress: new(tables.Progress), Window: w, ReplacedScans: rows}, spool: new(database.Spool)}
}

func route(t *testing.T, s script, end manifest.LSN, isEnough bool) (*lane, manifest.LSN, error) {
	r, l := newRouter(new(database.Spool), nil), &lane{table: testTable(), from: 10}
	t.Cleanup(r.spool.Close)
	r.add(l)
	reached, err := r.read(&s, end, func() bool { return isEnough })
	return l, reached, err
}

func TestWhereAStreamEnds(t *testing.T) {
	one := func(at uint64) script { return txn(at, described, insert("1 a b")) }
	for name, c := range map[string]struct {
		script   script
		isEnough bool
		reached  manifest.LSN
		changes  int64
	}{
		"before a transaction at the end":      {slices.Concat(one(20), one(50)), false, 50, 1},
		"behind a commit that reaches the end": {one(49), false, 50, 1},
		"at a keep-alive":                      {append(one(20), manifest.LSN(49), manifest.LSN(70)), false, 50, 1},
		"not at one within a transaction":      {txn(49, described, manifest.LSN(70), insert("1 a b")), false, 50, 1},
		"early, but behind what the topic has": {slices.Concat(one(5), one(10), one(20)), true, 11, 1},
		"without the changes of another table": {txn(49, describeTable(7, "id"), encode("I", uint32(7), "N", tuple("1"))), false, 50, 0},
	} {
		l, reached, err := route(t, c.script, 50, c.isEnough)
		if err != nil || reached != c.reached || l.changes != c.changes {
			t.Errorf("%s: it has reached %d with %d changes, %v; want %d with %d", name, reached, l.changes, err, c.reached, c.changes)
		}
	}
	for _, s := range []script{{described, insert("1 a b")}, txn(20, insert("1 a b")), {[]byte("?")}} {
		if _, _, err := route(t, s, 50, false); !errors.Is(err, failure.ErrProtocol) {
			t.Errorf("%q: got %v, want ErrProtocol", s, err)
		}
	}
}

func TestWhichChangesCallForARepair(t *testing.T) {
	for name, c := range map[string]struct {
		messages []any
		want     manifest.LSN
	}{
		"the columns of the table":  {[]any{described, describeTable(partOID, "id"), insert("1 a b")}, 0},
		"in another order":          {[]any{describeTable(partOID, "id", "b", "a"), insertInPart("1 b a")}, 0},
		"before a new column":       {[]any{describeTable(tableOID, "id", "a"), insert("1 a")}, 0},
		"a truncated table":         {[]any{described, truncateTable(tableOID)}, 0},
		"a truncated partition":     {[]any{truncateTable(partOID)}, 0},
		"an insert without a value": {[]any{described, insert("1 ~ b")}, 49},
		"a column in the middle":    {[]any{describeTable(tableOID, "id", "b"), insert("1 b")}, 49},
		"another name":              {[]any{describeTable(tableOID, "id", "a", "c"), insert("1 a b")}, 49},
		"another key":               {[]any{describeTable(tableOID, "a", "id", "b"), insert("a 1 b")}, 49},
		"a partition that is gone":  {[]any{described, describeTable(7, "id", "a", "b"), insert("1 a b")}, 49},
	} {
		if l, _, err := route(t, txn(49, c.messages...), 50, false); err != nil || l.misfit != c.want {
			t.Errorf("%s: the misfit is at %d, %v; want %d", name, l.misfit, err, c.want)
		}
	}
}

func TestAnotherHistoryIsNoticed(t *testing.T) {
	l, _, err := route(t, append(txn(5, described, insert("1 a b")), manifest.LSN(50)), 50, false)
	if err != nil {
		t.Fatal(err)
	}
	for last, want := range map[manifest.PostgresCommit]bool{
		l.before: false, {LSN: 6}: false, {LSN: 5}: true, {LSN: 5, Micros: 1}: true, {LSN: 7, Micros: 1}: true, {LSN: 2, Micros: 1}: true,
	} {
		if got := l.contradicts(last, 3); got != want {
			t.Errorf("a topic whose last transaction is %v: got %t, want %t", last, got, want)
		}
	}
}

// importScript imports a script through the position 100 into the topic t.
func importScript(t *testing.T, store objstore.Store, s script) (*table, error) {
	l, _, err := route(t, append(s, manifest.LSN(100)), 100, false)
	if err != nil {
		t.Fatal(err)
	}
	one := feedWithoutServer(tables.Window{Confirmed: 10, End: 100, Flushed: 100}, new(heap)).newTable(tables.Target{}, false, nil)
	one.lane, one.Loaded.Cursor = l, new(manifest.Postgres)
	one.Define(l.table)
	topic, err := manifest.Open(t.Context(), store, "t", manifest.Env{Pause: func(context.Context, int) error { return errors.New("gave up") }})
	if err == nil {
		_, err = (&source.Match{Source: one}).Import(t.Context(), source.Env{Store: store}, topic)
	}
	return one, err
}

// emptyTopic returns a topic whose snapshot has found no rows at the position 10.
func emptyTopic(t *testing.T, store objstore.Store) *manifest.Topic {
	topic, err := manifest.Create(t.Context(), store, manifest.NewTopic{Name: "t", Set: []string{"segment_bytes=1KiB", "compression=none"}}, manifest.Env{})
	if err != nil {
		t.Fatal(err)
	}
	cursor := &manifest.Postgres{Turn: 1, Position: 10, Last: manifest.PostgresCommit{LSN: 10}, Table: tables.FingerprintOf(testTable()).PostgresTable}
	m, err := topic.Latest(t.Context())
	if err == nil {
		_, err = topic.Commit(t.Context(), manifest.Change{Edit: manifest.Append{After: m.Last, Postgres: cursor}})
	}
	if err != nil {
		t.Fatal(err)
	}
	return topic
}

func logOf(t *testing.T, topic *manifest.Topic) (log []string) {
	for m, err := range source.Read(t.Context(), topic, readerlib.Options{}) {
		if err != nil {
			t.Fatal(err)
		}
		log = append(log, fmt.Sprintf("%d %s=%s", m.EventTime.V%1000, m.Key, strings.ReplaceAll(string(m.Value), `"`, "")))
	}
	return log
}

func TestChangesBecomeMessages(t *testing.T) {
	store := new(mem.Store)
	topic := emptyTopic(t, store)
	_, err := importScript(t, store, slices.Concat(
		txn(5, described, insert("0 old old")),
		txn(20, insert("1 large -"), insert("2 a b"), update("1 ~ b")),
		txn(30, rekey("1 - -", "3 ~ c"), remove("2 - -"), describeTable(partOID, "id", "b", "a"), insertInPart("4 b a")),
		txn(40, remove("4 - -"), truncateTable(tableOID), insert("5 - -")),
	))
	want := []string{
		"20 1={id:1,a:large,b:null}", "20 2={id:2,a:a,b:b}", "20 1={id:1,a:large,b:b}",
		"30 1=", "30 3={id:3,a:large,b:c}", "30 2=", "30 4={id:4,a:a,b:b}",
		"40 4=", "40 3=", "40 5={id:5,a:null,b:null}",
	}
	if got := logOf(t, topic); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
}

// An import of several commits is killed at each request. Readers see all of it or nothing, and the slot never passes what the topic lacks.
func TestAKilledImportGoesOnInsideItsTransaction(t *testing.T) {
	var s script
	var want []string
	for _, at := range []uint64{20, 30} {
		messages := []any{described}
		for i := range 12 {
			id, value := fmt.Sprint(at, "-", i), strings.Repeat("x", 100)
			messages = append(messages, insert(id+" "+value+" b"))
			want = append(want, fmt.Sprintf("%d %s={id:%[2]s,a:%s,b:b}", at, id, value))
		}
		s = append(s, txn(at, messages...)...)
	}
	halves := 0
	for n, isReached := int64(0), true; isReached; n++ {
		store := new(mem.Store)
		topic := emptyTopic(t, store)
		dying := fault.New(store, func(op fault.Op) fault.Fault {
			if op.N < n {
				return fault.None
			}
			return fault.Before
		})
		killed, _ := importScript(t, dying, s)
		m, err := topic.Latest(t.Context())
		if got := logOf(t, topic); err != nil || len(got) != 0 && len(got) != len(want) || killed.needsFrom() > m.Postgres.Position {
			t.Fatalf("after a kill at request %d: %d messages, the slot at %d and the topic at %d, %v", n, len(got), killed.needsFrom(), m.Postgres.Position, err)
		}
		if m.Postgres.Changes > 0 {
			halves++
		}
		again, err := importScript(t, store, s)
		if got := logOf(t, topic); err != nil || !slices.Equal(got, want) || again.needsFrom() != 100 {
			t.Fatalf("after a kill at request %d and another import: %q, the slot at %d, %v", n, got, again.needsFrom(), err)
		}
		isReached = dying.Injected() > 0
	}
	if halves == 0 {
		t.Error("no kill has come within a transaction")
	}
}

// A cycle whose time ends before it reaches its snapshot cannot copy. A new table must not hold the slot then, or no later cycle would get further.
func TestANewTableGetsItsCursorWithoutACopy(t *testing.T) {
	store := new(mem.Store)
	topic, err := manifest.Create(t.Context(), store, manifest.NewTopic{Name: "t"}, manifest.Env{})
	if err != nil {
		t.Fatal(err)
	}
	one, importErr := importScript(t, store, nil)
	m, err := topic.Latest(t.Context())
	if err := errors.Join(importErr, err); err != nil || !m.AwaitsSnapshot() || one.needsFrom() != 100 {
		t.Errorf("the cursor is %+v, and the slot may go to %d; %v", m.Postgres, one.needsFrom(), err)
	}
}
