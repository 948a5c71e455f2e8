package model_test

import (
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// lake is the address of the table outside the store. That in the store has the address "".
const lake = "s3://lake/orders"

// table is a Delta table of the topic.
type table struct {
	objstore.Store
	want    []segments.Message
	checked []objstore.Entry // its objects when it was compared with want

	// whole has the rows of the files that were cut. What is left of such a file may have any of them.
	whole map[string][]row

	takeover string // the log entry of the last rebuild that replaced another history
}

func (w *world) takePublish(d dice) {
	o := jobs.PublishOptions{To: pick(d, "", "", lake), Purge: d.oneIn(3), ResetTypes: d.oneIn(5)}
	w.tell("publish to %q, purge %v, reset types %v", o.To, o.Purge, o.ResetTypes)
	_, err := w.jobs.Publish(ctx, w.Topic.Topic, o)
	if o.ResetTypes = false; errors.Is(err, manifest.ErrUntyped) {
		_, err = w.jobs.Publish(ctx, w.Topic.Topic, o)
	}
	must(err)
	w.compacted()
	w.published(o.To)
}

// published notes that a table has what is compacted now. Others put their files into a new one.
func (w *world) published(address string) {
	w.catchUp()
	t := w.tables[address]
	if t == nil {
		t = &table{Store: w.lake, whole: make(map[string][]row)}
		if address == "" {
			t.Store = objstore.Below(w.Store, "tables/"+w.Name())
		}
		w.tables[address] = t
		w.plant(t.Store, "report.csv", "sales/2024.parquet", "_delta_log/notes.txt")
	}
	t.want, t.checked = messages(w.t.Table()), nil
}

// checkTables reads each table as an engine does, if it should have changed or has.
func (w *world) checkTables() {
	for address, t := range w.tables {
		if objects := collect(t.List(ctx, "", "")); t.checked == nil || !slices.Equal(objects, t.checked) {
			if wrong := differs(t.rows(), t.want); wrong != "" {
				fail("the table at %q: %s", address, wrong)
			}
			t.checked = objects
			w.reach("a table read")
		}
	}
}

// erasedInTables wants no file of a table to have a key. The erasure may have published the table.
func (w *world) erasedInTables(key []byte) {
	for address, t := range w.tables {
		for _, e := range collect(t.List(ctx, "", "")) {
			isData := strings.HasSuffix(e.Key, ".parquet") && !strings.HasPrefix(e.Key, "_delta_log/") && e.Bytes != int64(len(foreignText))
			rows, isCut := t.whole[e.Key]
			if isData && !isCut {
				rows = t.file(e.Key)
			}
			if slices.ContainsFunc(rows, func(r row) bool {
				own, hasKey := r["_key"]
				return hasKey && own == string(key)
			}) {
				fail("%s of the table at %q has the erased key", e.Key, address)
			}
		}
		w.reach("an erasure in a table")
	}
}

// mayBePublished accepts that an erasure has brought tables up to date.
func (w *world) mayBePublished() {
	for address, t := range w.tables {
		if differs(t.rows(), t.want) != "" {
			w.published(address)
		}
	}
}

// row has the text of each column that is not null.
type row map[string]string

// unfitKey is the field of _rest with a key that is no text, if the schema has no column for it.
const unfitKey = "_key_base64"

func (t *table) rows() (rows []row) {
	snapshot, err := publish.NewDeltaLog(t.Store).Latest(ctx)
	must(err)
	for _, f := range snapshot.Own.(*delta.State).Files {
		deleted := roaring64.New()
		if v := f.Vector; v != nil {
			body, err := t.Get(ctx, v.Key(), 1<<20)
			must(err)
			must(deleted.UnmarshalBinary(body[v.Offset+8:][:v.Bytes-4]))
		}
		for i, r := range t.file(f.Path) {
			if !deleted.Contains(uint64(i)) {
				rows = append(rows, r)
			}
		}
	}
	return rows
}

func (t *table) file(path string) (rows []row) {
	body, err := t.Get(ctx, path, 1<<30)
	must(err)
	r := parquet.NewReader(bytes.NewReader(body))
	defer r.Close()
	names, one := r.Schema().Columns(), make([]parquet.Row, 1)
	for range r.NumRows() {
		if n, err := r.ReadRows(one); n != 1 {
			fail("read %s: %v", path, err)
		}
		cells := row{}
		for _, v := range one[0] {
			if !v.IsNull() {
				cells[names[v.Column()][0]] = textOf(r.Schema(), names[v.Column()], v)
			}
		}
		if text, ok := cellsOf([]byte(cells["_rest"]))[unfitKey]; ok {
			key, err := base64.StdEncoding.DecodeString(text)
			must(err)
			cells["_key"] = string(key)
		}
		rows = append(rows, cells)
	}
	return rows
}

// textOf returns a cell as the values of histories spell it. Their times are whole milliseconds, and a table has microseconds.
func textOf(schema *parquet.Schema, column []string, v parquet.Value) string {
	leaf, _ := schema.Lookup(column...)
	isOfValue := column[0][0] != '_'
	if isOfValue && strings.HasPrefix(leaf.Node.Type().String(), "TIMESTAMP") && v.Int64()%1000 == 0 {
		return segments.Millis(v.Int64() / 1000).String()
	}
	return v.String()
}

// differs says how rows differ from messages in keys, positions or values, or returns "".
func differs(rows []row, want []segments.Message) string {
	if len(rows) != len(want) {
		return fmt.Sprintf("%d rows, want %d", len(rows), len(want))
	}
	for _, m := range want {
		i := slices.IndexFunc(rows, func(r row) bool {
			key, hasKey := r["_key"]
			isAt := r["_ledger"]+":"+r["_entry"] == m.Position.EntryPosition().String() && cmp.Or(r["_batch_index"], "-1") == fmt.Sprint(m.Position.Batch)
			return isAt && key == string(m.Key) && hasKey == (m.Key != nil)
		})
		if i < 0 {
			return fmt.Sprintf("no row has the key %q at %s", m.Key, m.Position)
		}
		got := cellsOf([]byte(rows[i]["_rest"]))
		delete(got, unfitKey)
		for name, text := range rows[i] {
			if name[0] != '_' && text != "" {
				got[name] = text
			}
		}
		if (rows[i]["_op"] == "delete") != (m.Kind == segments.KindTombstone) || !maps.Equal(got, cellsOf(m.Value)) {
			return fmt.Sprintf("row %.90q, want %s", rows[i], model.Show(&m))
		}
	}
	return ""
}

// cellsOf returns the fields of a value that are neither null nor empty. What is no object is the field "value".
func cellsOf(value []byte) row {
	var members map[string]json.RawMessage
	if json.Unmarshal(value, &members) != nil {
		members = map[string]json.RawMessage{"value": value}
	}
	cells := row{}
	for name, raw := range members {
		if text := strings.Trim(string(raw), `"`); text != "" && text != "null" {
			cells[name] = text
		}
	}
	return cells
}

// foreign is an object of somebody else.
type foreign struct {
	in  objstore.Store
	key string
}

const foreignText = "precious"

func (w *world) plant(in objstore.Store, keys ...string) {
	for _, key := range keys {
		must(in.Put(ctx, key, strings.NewReader(foreignText)))
		w.foreign = append(w.foreign, foreign{in, key})
	}
}

func (w *world) checkForeign() {
	for _, f := range w.foreign {
		if body, err := f.in.Get(ctx, f.key, 100); string(body) != foreignText {
			fail("the foreign object %s has %q, %v", f.key, body, err)
		}
	}
}
