package segments

import (
	"bytes"
	"math"
	"testing"

	"github.com/apache/arrow-go/v18/arrow/ipc"
)

// changedRows have ids and marks only in their middle, so some batches have no change list.
func changedRows() []Message {
	rows := fineRows()
	for i := range rows {
		rows[i].Value = []byte(`{"n":1}`)
	}
	rows[24].Change = ChangeID{Time: 1767225600000, LSN: math.MaxInt64}
	rows[25].Change, rows[25].Exactness = ChangeID{Time: 0, LSN: 1}, Guessed
	rows[31].Exactness = Incomplete
	return rows
}

func TestASegmentKeepsChangeIDsAndMarksAmongItsHeaders(t *testing.T) {
	rows := changedRows()
	for _, compression := range compressions() {
		for _, layout := range []Layout{LayoutRows, LayoutColumns} {
			stored := store(t, WriterSettings{Compression: compression, Layout: layout, BatchBytes: 1000}, rows)
			file := stored.open(t)
			for _, cols := range []Columns{Headers, All} {
				batches, err := collect(file.Scan(t.Context(), blockNumbers(file), cols))
				if err != nil || len(batches) < 3 {
					t.Fatalf("%s, %s: got %d batches, %v", compression, layout, len(batches), err)
				}
				for i, m := range messages(batches) {
					if m.Change != rows[i].Change || m.Exactness != rows[i].Exactness {
						t.Errorf("%s, %s: row %d has %v and the mark %d", compression, layout, i, m.Change, m.Exactness)
					}
				}
			}
			if marked, err := file.Inexact(); err != nil || marked.String() != "{25,31}" {
				t.Errorf("%s, %s: the marked rows are %v, %v", compression, layout, marked, err)
			}
		}
	}
}

func TestArrowPassesOverAChangeList(t *testing.T) {
	rows := changedRows()
	for _, compression := range compressions() {
		file, err := ipc.NewFileReader(bytes.NewReader(store(t, WriterSettings{Compression: compression, BatchBytes: 1000}, rows).data.bytes))
		if err != nil {
			t.Fatal(err)
		}
		row := 0
		for i := range file.NumRecords() {
			batch, err := file.RecordBatch(i)
			if err != nil {
				t.Fatal(err)
			}
			keys := batch.Column(batch.Schema().FieldIndices("key")[0]).(interface{ Value(int) []byte })
			for j := range int(batch.NumRows()) {
				if !bytes.Equal(keys.Value(j), rows[row].Key) {
					t.Errorf("%s: row %d has the key %v", compression, row, keys.Value(j))
				}
				row++
			}
		}
		if row != len(rows) {
			t.Errorf("%s: Arrow reads %d rows", compression, row)
		}
	}
}
