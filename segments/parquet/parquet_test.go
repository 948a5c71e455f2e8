package parquet_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"testing"

	pq "github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// written is rows as a Parquet file.
func written(t *testing.T, rows []segments.Message, names ...string) []byte {
	t.Helper()
	var b bytes.Buffer
	w, err := parquet.NewWriter(&b, nil, names...)
	if err != nil {
		t.Fatal(err)
	}
	for i := range rows {
		if err := w.Write(&rows[i]); err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	return b.Bytes()
}

// rows are messages with everything there can be, and with nothing.
func rows() []segments.Message {
	full := segments.Message{
		Position: segments.Position{Ledger: 3, Entry: 1, Batch: 2}, BatchSize: 4, Key: []byte("k"), Value: []byte{0xff, 0},
		Txn:         segments.Some(segments.TxnID{Most: 1<<64 - 1, Least: 7}),
		PublishTime: 1700000000123, EventTime: segments.Some(segments.Millis(-5)), OrderingKey: []byte("o"),
		Producer: segments.Some("p"), Sequence: segments.Some(int64(1 << 62)), Epoch: segments.Some(int32(-1)),
		Properties: []segments.Property{{Key: "a", Value: []byte("1")}, {Key: "a", Value: []byte{}}, {Key: "n"}},
	}
	list := []segments.Message{full}
	for i := range 3000 {
		m := segments.Message{Position: segments.At(4, int64(i)), BatchSize: 1, PublishTime: segments.Millis(i)}
		switch i % 4 {
		case 0:
			m.Key, m.Value = fmt.Appendf(nil, "key %d", i%7), fmt.Appendf(nil, "value %d", i)
		case 1:
			m.Key, m.Value = []byte{}, []byte{}
		case 2:
			m.Key, m.Kind = []byte("k"), segments.KindTombstone
		}
		list = append(list, m)
	}
	return list
}

// fromArrow is the messages in an Arrow file.
func fromArrow(t *testing.T, r io.Reader) (list []segments.Message) {
	t.Helper()
	in := segments.NewArrowReader("table", r, 1<<30)
	for {
		some, err := in.Next()
		if err == io.EOF {
			return list
		}
		if err != nil {
			t.Fatal(err)
		}
		for i := range some.Len() {
			m := segments.Message{Position: segments.None, BatchSize: 1}
			if err := some.Read(i, &m); err != nil {
				t.Fatal(err)
			}
			list = append(list, m.Clone())
		}
	}
}

func same(t *testing.T, what string, got, want []segments.Message) {
	t.Helper()
	if len(got) != len(want) {
		t.Fatalf("%s: got %d messages, want %d", what, len(got), len(want))
	}
	for i := range want {
		if !reflect.DeepEqual(got[i], want[i]) {
			t.Fatalf("%s, message %d: got\n%.300v, want\n%.300v", what, i, got[i], want[i])
		}
	}
}

// read is what a file holds: its row groups, and the columns of its rows.
func read(t *testing.T, b []byte) (groups int, columns [][]string) {
	t.Helper()
	f, err := pq.OpenFile(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	for _, group := range f.RowGroups() {
		rows := group.Rows()
		defer rows.Close()
		for {
			row := make([]pq.Row, 1)
			n, err := rows.ReadRows(row)
			if n == 1 {
				var cells []string
				row[0].Range(func(_ int, values []pq.Value) bool {
					cells = append(cells, fmt.Sprintf("%.20v", values))
					return true
				})
				columns = append(columns, cells)
			}
			if err == io.EOF {
				break
			}
			if err != nil {
				t.Fatal(err)
			}
		}
	}
	return len(f.RowGroups()), columns
}

func TestWhatIsWrittenIsReadBack(t *testing.T) {
	_, got := read(t, written(t, rows()[:3]))
	want := [][]string{
		{"[3]", "[1]", "[2]", "[4]", "[0]", "[k]", "[-1]", "[7]", "[1700000000123]", "[-5]", "[p]", "[4611686018427387904]", "[-1]", "[o]", "[\xff\x00]", "[a a n]", "[1  <null>]"},
		{"[4]", "[0]", "[-1]", "[1]", "[0]", "[key 0]", "[<null>]", "[<null>]", "[0]", "[<null>]", "[<null>]", "[<null>]", "[<null>]", "[<null>]", "[value 0]", "[<null>]", "[<null>]"},
		{"[4]", "[1]", "[-1]", "[1]", "[0]", "[]", "[<null>]", "[<null>]", "[1]", "[<null>]", "[<null>]", "[<null>]", "[<null>]", "[<null>]", "[]", "[<null>]", "[<null>]"},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got\n%q, want\n%q", got, want)
	}
	if _, got := read(t, written(t, rows()[:1], "value", "key", "value")); !reflect.DeepEqual(got, [][]string{{"[\xff\x00]", "[k]"}}) {
		t.Errorf("two columns: got %q", got)
	}
	if groups, got := read(t, written(t, nil)); groups > 1 || len(got) > 0 {
		t.Errorf("no messages: got %q", got)
	}
	if _, err := parquet.NewWriter(io.Discard, nil, "nothing"); err == nil {
		t.Error("a column that there is not was taken")
	}
}

// TestTheColumnsAreThoseOfASegment, and so of -o arrow.
func TestTheColumnsAreThoseOfASegment(t *testing.T) {
	b := written(t, rows()[:1])
	f, err := pq.OpenFile(bytes.NewReader(b), int64(len(b)))
	if err != nil {
		t.Fatal(err)
	}
	fields := segments.Schema(segments.All).Fields()
	for i, got := range f.Schema().Fields() {
		if want := fields[i]; got.Name() != want.Name || got.Optional() != want.Nullable {
			t.Errorf("column %d is %s, optional %t, want %s, %t", i, got.Name(), got.Optional(), want.Name, want.Nullable)
		}
	}
	if n := len(f.Schema().Fields()); n != len(fields) {
		t.Errorf("%d columns, want %d", n, len(fields))
	}
}

// TestRowGroupsAreBounded writes more than fits into one, and a message that is
// larger than one should be.
func TestRowGroupsAreBounded(t *testing.T) {
	tier.Slow(t)
	var list []segments.Message
	for i := range 60 {
		list = append(list, segments.Message{Position: segments.At(0, int64(i)), BatchSize: 1, Value: make([]byte, 1<<20)})
	}
	list[20].Value = make([]byte, 40<<20)
	if groups, got := read(t, written(t, list, "entry", "value")); groups != 4 || len(got) != len(list) {
		t.Errorf("%d rows in %d row groups, want %d in 4", len(got), groups, len(list))
	}
}

// TestAFullDiskIsTold: the error is that of the writer below.
func TestAFullDiskIsTold(t *testing.T) {
	full := errors.New("no space left")
	for _, room := range []int{0, 4, 100, 5000} {
		w, err := parquet.NewWriter(&small{room, full}, nil)
		if err == nil {
			for _, m := range rows() {
				if err = w.Write(&m); err != nil {
					break
				}
			}
			err = errors.Join(err, w.Close())
		}
		if !errors.Is(err, full) {
			t.Errorf("room for %d bytes: got %v", room, err)
		}
	}
}

// small takes so many bytes and then fails.
type small struct {
	room int
	err  error
}

func (s *small) Write(b []byte) (int, error) {
	if len(b) > s.room {
		return 0, s.err
	}
	s.room -= len(b)
	return len(b), nil
}

// TestOtherToolsReadParquet has pyarrow and Polars make Arrow files of some, which
// must hold the same messages.
func TestOtherToolsReadParquet(t *testing.T) {
	tier.Second(t)
	dir := t.TempDir()
	name := filepath.Join(dir, "messages.parquet")
	for _, n := range []int{0, 1, 3001} {
		if err := os.WriteFile(name, written(t, rows()[:n]), 0o644); err != nil {
			t.Fatal(err)
		}
		for tool, script := range map[string]string{
			"pyarrow": "import sys, pyarrow.feather, pyarrow.parquet\npyarrow.feather.write_feather(pyarrow.parquet.read_table(sys.argv[1]), sys.argv[2])",
			"polars":  "import sys, polars\npolars.read_parquet(sys.argv[1]).write_ipc(sys.argv[2])",
		} {
			out := filepath.Join(dir, tool+".arrow")
			python := peers.Python(t, "-c", script, name, out)
			if text, err := python.CombinedOutput(); err != nil {
				t.Fatalf("%s, %d messages: %v\n%s", tool, n, err, text)
			}
			f, err := os.Open(out)
			if err != nil {
				t.Fatal(err)
			}
			defer f.Close()
			same(t, fmt.Sprintf("%s, %d messages", tool, n), fromArrow(t, f), rows()[:n])
		}
	}
}
