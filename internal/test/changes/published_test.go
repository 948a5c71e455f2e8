package changes_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
)

// wantRows compares the topic and its table with the rows of the source.
func (w *world) wantRows(rows []row) {
	want := textOf(rows, w.entry["drop"])
	if got := textOf(slices.Collect(maps.Values(w.latest())), ""); got != want {
		w.fail("the topic is healthy, but has\n%s\nand the source has\n%s", got, want)
	}
	if got := textOf(w.published(), ""); got != want {
		w.fail("the topic is right, but its table has\n%s\nand the source has\n%s", got, want)
	}
}

// textOf returns rows in a form that can be compared. It leaves out a dropped column, those that only describe a change,
// and those that a table adds.
func textOf(rows []row, dropped string) string {
	var lines []string
	for _, r := range rows {
		r = maps.Clone(r)
		maps.DeleteFunc(r, func(name, _ string) bool { return name == dropped || name == "Op" || name == "at" || name[0] == '_' })
		lines = append(lines, fmt.Sprint(r))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// set sets a column. Stored rows may have the key column under either of its names.
func (r row) set(name string, value any) {
	if name == "no" {
		name = "id"
	}
	r[name] = fmt.Sprint(value)
}

// addJSON adds the members of an object to a row.
func (w *world) addJSON(r row, object []byte) {
	var members map[string]any
	w.must(json.Unmarshal(object, &members))
	for name, value := range members {
		if value != nil {
			r.set(name, value)
		}
	}
}

// latest returns the rows of the topic by their keys.
func (w *world) latest() map[string]row {
	rows := make(map[string]row)
	for m, err := range w.topic().Latest(w.Context()) {
		w.must(err)
		rows[string(m.Key)] = row{}
		w.addJSON(rows[string(m.Key)], m.Value)
	}
	return rows
}

// published reads the table as an engine does: the files in its log, without their deleted rows.
func (w *world) published() (rows []row) {
	table := objstore.Below(w.store, "tables/t")
	snapshot, err := publish.NewDeltaLog(table).Latest(w.Context())
	w.must(err)
	for _, f := range snapshot.Own.(*delta.State).Files {
		deleted := roaring64.New()
		if v := f.Vector; v != nil {
			body, err := table.Get(w.Context(), v.Key(), 1<<20)
			w.must(err)
			w.must(deleted.UnmarshalBinary(body[v.Offset+8:][:v.Bytes-4]))
		}
		body, err := table.Get(w.Context(), f.Path, 1<<20)
		w.must(err)
		for i, r := range w.rowsOfParquet(body) {
			if !deleted.Contains(uint64(i)) {
				rows = append(rows, r)
			}
		}
	}
	return rows
}

func (w *world) rowsOfParquet(body []byte) (rows []row) {
	file := parquet.NewReader(bytes.NewReader(body))
	defer file.Close()
	names, one := file.Schema().Columns(), make([]parquet.Row, 1)
	for range file.NumRows() {
		if n, err := file.ReadRows(one); n != 1 {
			w.fail("read a file of the table: %v", err)
		}
		r := row{}
		for _, cell := range one[0] {
			switch name := names[cell.Column()][0]; {
			case cell.IsNull():
			case name == "_rest":
				w.addJSON(r, cell.ByteArray())
			default:
				r.set(name, cell.String())
			}
		}
		rows = append(rows, r)
	}
	return rows
}
