package ingest_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// bulkRow is a row of a bulkFile.
type bulkRow struct {
	ID   string `parquet:"id"`
	Op   string `parquet:"op"`
	Text string `parquet:"text,plain,uncompressed"`
}

const (
	bulkRows     = 600
	bulkSegments = "segment_bytes=96KiB" // the rows fill four
	longRow      = 250                   // is too large for a batch, so its chunk takes the row path
)

// bulkFile is an input whose rows come as column batches. It has more than 256 KiB, so other goroutines make them ahead.
type bulkFile struct {
	format format.Settings
	rows   []bulkRow
}

// eachBulkFile runs a test for each format. With a condition for deletes, the batches are made of rows, and otherwise of columns.
func eachBulkFile(t *testing.T, test func(*testing.T, *bulkFile)) {
	var rows []bulkRow
	for i := range bulkRows {
		row := bulkRow{ID: fmt.Sprint("k", i), Op: "U", Text: fmt.Sprint(i, strings.Repeat("x", 440))}
		if i%7 == 3 {
			row.Op = "D"
		}
		if i == longRow {
			row.Text = strings.Repeat("y", 13<<10)
		}
		rows = append(rows, row)
	}
	for name, s := range map[string]format.Settings{
		"JSON lines":       {Name: format.NDJSON, Key: "id"},
		"CSV":              {Name: format.CSV, Key: "id"},
		"Parquet":          {Name: format.Parquet, Key: "id"},
		"CSV with deletes": {Name: format.CSV, Key: "id", DeleteWhen: []string{"op=D"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, &bulkFile{s, rows})
		})
	}
}

// encode returns the file with its first n rows.
func (f *bulkFile) encode(t *testing.T, n int) []byte {
	var b bytes.Buffer
	switch f.format.Name {
	case format.Parquet:
		if err := parquet.Write(&b, f.rows[:n]); err != nil {
			t.Fatal(err)
		}
	case format.CSV:
		b.WriteString("id,op,text\n")
		for _, row := range f.rows[:n] {
			fmt.Fprintf(&b, "%s,%s,%s\n", row.ID, row.Op, row.Text)
		}
	default:
		for _, row := range f.rows[:n] {
			b.WriteString(row.json() + "\n")
		}
	}
	return b.Bytes()
}

func (r *bulkRow) json() string {
	return `{"id":"` + r.ID + `","op":"` + r.Op + `","text":"` + r.Text + `"}`
}

// batchCounter counts the column batches of a run.
type batchCounter struct {
	listener
	batches    int
	passedOver int // batches of duplicates before the first new row
}

func (c *batchCounter) Progressed(p ingest.Progress) {
	if !testtopic.IsAfterBatch() {
		return
	}
	c.batches++
	if p.Messages == 0 {
		c.passedOver++
	}
}

// run imports a version of the file, and also returns the number of its batches.
func (f *bulkFile) run(ctx context.Context, topic *manifest.Topic, file []byte) (ingest.Result, int, error) {
	var counter batchCounter
	r, err := ingest.Run(ctx, topic, bytes.NewReader(file), ingest.Settings{Source: "file", Format: f.format, Observer: &counter})
	return r, counter.batches, err
}

// rowsIn checks that the topic has the first rows of the file, once and in order, and returns how many. It passes over messages
// with the key "other".
func (f *bulkFile) rowsIn(t *testing.T, what string, topic *testtopic.Topic) int {
	t.Helper()
	got := slices.DeleteFunc(topic.Originals(), func(m segments.Message) bool { return string(m.Key) == "other" })
	if len(got) > len(f.rows) {
		t.Fatalf("%s: the topic has %d messages for %d rows", what, len(got), len(f.rows))
	}
	for i, m := range got {
		row := &f.rows[i]
		value, isDelete := row.json(), row.Op == "D" && f.format.DeleteWhen != nil
		if isDelete {
			value = ""
		}
		if string(m.Key) != row.ID || string(m.Value) != value || (m.Kind == segments.KindTombstone) != isDelete {
			t.Fatalf("%s: message %d at %s is %s=%.50q, want %s=%.50q", what, i, m.Position, m.Key, m.Value, row.ID, value)
		}
	}
	return len(got)
}

// finish imports the whole file without faults. The run must add just the rows that the topic lacks.
func (f *bulkFile) finish(t *testing.T, what string, topic *testtopic.Topic, file []byte) {
	t.Helper()
	had := f.rowsIn(t, what, topic)
	r, batches, err := f.run(t.Context(), topic.Through(topic.Store), file)
	if err != nil || int(r.Duplicates) != had || int(r.Messages) != bulkRows-had {
		t.Fatalf("%s: behind %d rows, the next run came to %s, %v", what, had, brief(r), err)
	}
	if r.Messages > 50 && batches == 0 {
		t.Fatalf("%s: the next run has added %d rows without a batch", what, r.Messages)
	}
	if r.Messages > 0 && f.rowsIn(t, what+", and another run", topic) != bulkRows {
		t.Fatalf("%s: after the next run, rows are missing", what)
	}
}
