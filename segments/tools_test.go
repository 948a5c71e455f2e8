package segments

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"strings"
	"testing"

	_ "embed"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// readSegmentPy prints the rows of a segment as lines of JSON, as one of
// pyarrow and Polars sees them.
//
//go:embed testdata/read_segment.py
var readSegmentPy []byte

// toolRow is a row as it is printed. Bytes are in base64.
type toolRow struct {
	Ledger      int64          `json:"ledger"`
	Entry       int64          `json:"entry"`
	BatchIndex  int32          `json:"batch_index"`
	BatchSize   int32          `json:"batch_size"`
	Kind        uint8          `json:"kind"`
	Key         []byte         `json:"key"`
	TxnMost     *uint64        `json:"txn_most"`
	TxnLeast    *uint64        `json:"txn_least"`
	PublishTime int64          `json:"publish_time"`
	EventTime   *int64         `json:"event_time"`
	Producer    *string        `json:"producer"`
	Sequence    *int64         `json:"sequence"`
	Epoch       *int32         `json:"epoch"`
	OrderingKey []byte         `json:"ordering_key"`
	Value       []byte         `json:"value"`
	Properties  []toolProperty `json:"properties"`
}

type toolProperty struct {
	Key   string `json:"key"`
	Value []byte `json:"value"`
}

// message is r as we would have read it.
func (r *toolRow) message() Message {
	m := Message{
		Position:    Position{r.Ledger, r.Entry, r.BatchIndex},
		BatchSize:   r.BatchSize,
		Kind:        Kind(r.Kind),
		Key:         r.Key,
		PublishTime: Millis(r.PublishTime),
		OrderingKey: r.OrderingKey,
		Value:       r.Value,
	}
	if r.TxnMost != nil && r.TxnLeast != nil {
		m.Txn = Some(TxnID{*r.TxnMost, *r.TxnLeast})
	}
	if r.EventTime != nil {
		m.EventTime = Some(Millis(*r.EventTime))
	}
	if r.Producer != nil {
		m.Producer = Some(*r.Producer)
	}
	if r.Sequence != nil {
		m.Sequence = Some(*r.Sequence)
	}
	if r.Epoch != nil {
		m.Epoch = Some(*r.Epoch)
	}
	if r.Properties != nil {
		m.Properties = []Property{}
		for _, p := range r.Properties {
			m.Properties = append(m.Properties, Property(p))
		}
	}
	return m
}

// writeTablesPy writes tables as pyarrow and Polars write them.
//
//go:embed testdata/write_tables.py
var writeTablesPy []byte

// TestTablesOfOtherToolsAreRead reads what pyarrow and Polars write, in every
// layout and compression that they have, and compares every row.
func TestTablesOfOtherToolsAreRead(t *testing.T) {
	tier.Second(t)
	dir := t.TempDir()
	script := filepath.Join(dir, "write_tables.py")
	if err := os.WriteFile(script, writeTablesPy, 0o644); err != nil {
		t.Fatal(err)
	}
	python := peers.Python(t, script, dir)
	if out, err := python.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	want := make([]Message, 5000)
	for i := range want {
		m := &want[i]
		*m = blank
		m.PublishTime = Millis(1000 * (1700000000 + i))
		if i%7 != 3 {
			m.Key = fmt.Appendf(nil, "key %d", i%50)
		}
		switch {
		case i%11 == 5:
		case i%5 == 0:
			m.Value = []byte{}
		default:
			m.Value = fmt.Appendf(nil, "\xff value %d of some length", i)
		}
		m.Sequence, m.Producer = Some(int64(i)), Some(fmt.Sprintf("p%d", i%3))
		if i%2 == 0 {
			m.Properties = []Property{{"k", fmt.Appendf(nil, "v%d", i)}, {"k", nil}}
		}
	}
	files, err := filepath.Glob(filepath.Join(dir, "*.arrow"))
	if err != nil || len(files) != 33 {
		t.Fatalf("found %d files, %v", len(files), err)
	}
	for _, name := range files {
		data, err := os.ReadFile(name)
		if err != nil {
			t.Fatal(err)
		}
		got, err := readArrow(bytes.NewReader(data))
		if err != nil {
			t.Errorf("%s: %v", filepath.Base(name), err)
			continue
		}
		sameRows(t, filepath.Base(name), got, want)
	}
}

// TestOtherToolsReadSegments lets pyarrow and Polars print segments of every
// compression, and compares every row, null and empty told apart.
func TestOtherToolsReadSegments(t *testing.T) {
	tier.Second(t)
	rows := goldenRows()
	rows = rows[:len(rows)-1] // Python has no year 292277026
	for _, m := range someRows(12, 500) {
		m.Position.Ledger += 10
		rows = append(rows, m)
	}
	dir := t.TempDir()
	script := filepath.Join(dir, "read_segment.py")
	if err := os.WriteFile(script, readSegmentPy, 0o644); err != nil {
		t.Fatal(err)
	}
	for _, c := range compressions() {
		s := store(t, WriterSettings{Topic: "topic-1", BatchBytes: 10000, Compression: c}, rows)
		file := filepath.Join(dir, string(c)+".arrow")
		if err := os.WriteFile(file, s.data.bytes, 0o644); err != nil {
			t.Fatal(err)
		}
		for _, tool := range []string{"pyarrow", "polars"} {
			t.Run(tool+"/"+string(c), func(t *testing.T) {
				python := peers.Python(t, script, tool, file)
				var stderr bytes.Buffer
				python.Stderr = &stderr
				out, err := python.Output()
				if err != nil {
					t.Fatalf("%v\n%s", err, stderr.String())
				}
				var got []Message
				lines := bufio.NewScanner(bytes.NewReader(out))
				lines.Buffer(nil, math.MaxInt32)
				for lines.Scan() {
					var r toolRow
					if err := json.Unmarshal(lines.Bytes(), &r); err != nil {
						t.Fatalf("%s: %v", lines.Text(), err)
					}
					got = append(got, r.message())
				}
				sameRows(t, tool, got, rows)
				t.Log(stderr.String())
			})
		}
	}
}

func TestOtherToolsComputeWithTheColumnsOfValues(t *testing.T) {
	tier.Second(t)
	for _, n := range []int{3, 20_000} { // in the small one, the keys that two columns share are most of the file
		cents, key := 0, ""
		rows := repeated(n, func(i int) string {
			late, status := "", []string{"paid", "new"}[i%2]
			if i == n-1 {
				late = `,"late":1`
			}
			if status == "paid" {
				cents += 100*i + 25
			}
			return fmt.Sprintf(`{"id":"%s","seq":%d,"status":"%s","amount":%d.25%s}`, longKey(i, n), i, status, i, late)
		})
		for i := range rows {
			key = longKey(i, n)
			rows[i].Key = []byte(key)
		}
		want := fmt.Sprintf("%d.%02d %d %s %d\n", cents/100, cents%100, n*(n-1)/2, key, n-1)
		for _, c := range compressions() {
			file := filepath.Join(t.TempDir(), "segment.arrow")
			if err := os.WriteFile(file, store(t, WriterSettings{Layout: LayoutColumns, BatchBytes: 100_000, Compression: c}, rows).data.bytes, 0o644); err != nil {
				t.Fatal(err)
			}
			for _, tool := range []string{"pyarrow", "polars"} {
				out, err := peers.Python(t, filepath.Join("testdata", "read_columns.py"), tool, file).CombinedOutput()
				if err != nil || string(out) != want {
					t.Errorf("%s, %d rows, %s: got %.2000q, want %.100q: %v", tool, n, c, out, want, err)
				}
			}
		}
	}
}

func longKey(i, rows int) string { return fmt.Sprint("k", i, strings.Repeat("x", 30_000/rows)) }
