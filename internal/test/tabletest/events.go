package tabletest

import (
	"bytes"
	"context"
	"slices"
	"testing"

	parquetgo "github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

type eventRow struct {
	Entry int64  `parquet:"_entry,optional"`
	Op    string `parquet:"_op,optional"`
	Key   string `parquet:"_key,optional"`
	X     int64  `parquet:"x,optional"`
	Rest  string `parquet:"_rest,optional"`
}

// wantEvents publishes the table, and compares the rows of its files. Engines find the columns of Iceberg by their
// ids, so those of each file must be the table's.
func (w *world) wantEvents(want ...eventRow) {
	w.Helper()
	ctx := context.Background()
	_, err := w.publish(w.table)
	w.Must(err)
	snapshot, err := w.format.Log(w.table, Address).Latest(ctx)
	w.Must(err)
	schema, err := columns.Decode(snapshot.Schema)
	w.Must(err)
	var got []eventRow
	for _, f := range snapshot.Files {
		body, err := w.table.Get(ctx, f.Path, f.Size)
		w.Must(err)
		rows, err := parquetgo.Read[eventRow](bytes.NewReader(body), f.Size)
		w.Must(err)
		got = append(got, rows...)
		if snapshot.Number == nil {
			continue
		}
		footer, err := parquet.ReadFooter(bytes.NewReader(body), f.Size)
		w.Must(err)
		for _, c := range snapshot.Number(schema.Arrow()).Fields() {
			id, _ := c.Metadata.GetValue(parquet.FieldID)
			if inFile, has := footer.FieldIDs[c.Name]; has && inFile != id {
				w.Fatalf("column %s has the id %s in the table, and %s in a file", c.Name, id, inFile)
			}
		}
	}
	slices.SortFunc(got, func(a, b eventRow) int { return int(a.Entry - b.Entry) })
	if !slices.Equal(got, want) {
		w.Fatalf("the table has %v, want %v", got, want)
	}
}

// AnEventTableHasARowForEachMessage begins without keys, gets keys and columns later, and changes its fold in both directions.
func AnEventTableHasARowForEachMessage(t *testing.T, format Format) {
	events := []eventRow{
		{0, "upsert", "", 1, ""}, {1, "upsert", "a", 2, ""}, {2, "upsert", "a", 3, `{"_op":"mine"}`},
		{3, "upsert", "b", 4, ""}, {4, "delete", "b", 0, ""},
	}
	state := eventRow{2, "mine", "a", 3, ""}
	for _, mode := range []string{"typed", "json"} {
		w := newWorld(t, format, "fold=all", "columns="+mode)
		rebuild := func() {
			_, err := compactor.Rebuild(t.Context(), w.Topic.Topic, compactor.RebuildOptions{})
			w.Must(err)
		}
		w.add(`={"x":1}`)
		w.wantEvents(events[0])
		w.add(`a={"x":2,"y":true}`, `a={"x":3,"_op":"mine"}`, `b={"x":4}`, "b")
		w.wantEvents(events...)

		w.Set("fold=last")
		w.wantEvents(events...)
		rebuild()
		w.wantEvents(state)

		w.Set("fold=all")
		w.wantEvents(events[0], events[2], events[4])
		rebuild()
		w.wantEvents(events...)
	}
}
