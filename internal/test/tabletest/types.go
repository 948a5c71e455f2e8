package tabletest

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/scan"
)

// rowType returns the type of rows with fields such as "id long".
func rowType(fields ...string) declared.Type {
	row := declared.Type{Kind: declared.Struct}
	for _, text := range fields {
		name, kind, _ := strings.Cut(text, " ")
		f := declared.Field{Name: name}
		_ = f.Type.Kind.UnmarshalText([]byte(kind)) // it knows no errors
		row.Fields = append(row.Fields, f)
	}
	return row
}

// replaceTypes completes a repair after which all rows have these fields.
func (w *world) replaceTypes(position string, fields ...string) {
	w.Helper()
	w.commitCursor(manifest.Append{ConsistentAt: position, ReplacesTypes: true, Types: rowType(fields...)}, false)
}

// wantTable publishes, and compares the columns of the table and the rows of its files, from _key through _rest.
func (w *world) wantTable(schema string, want ...string) {
	w.Helper()
	_, err := w.publish(w.table)
	w.Must(err)
	ctx := context.Background()
	snapshot, err := w.format.Log(w.table, Address).Latest(ctx)
	w.Must(err)
	s, err := columns.Decode(snapshot.Schema)
	w.Must(err)
	if got := s.String(); got != "_key string, "+schema+", *" {
		w.Fatalf("the table has the columns %s, want %s", got, schema)
	}
	vectors, err := w.format.Vectors(ctx, w.table, snapshot)
	w.Must(err)
	var got []string
	for _, f := range snapshot.Files {
		body, err := w.table.Get(ctx, f.Path, 1<<30)
		w.Must(err)
		rows, err := parquet.Read[any](bytes.NewReader(body), int64(len(body)))
		w.Must(err)
		for i, row := range rows {
			if deleted := vectors[f.Path]; deleted != nil && deleted.Contains(uint64(i)) {
				continue
			}
			var cells []string
			for _, name := range s.Names()[:len(s.Columns())+1] {
				if cell := row.(map[string]any)[name]; cell != nil {
					cells = append(cells, fmt.Sprintf("%s=%#v", name, cell))
				}
			}
			got = append(got, strings.Join(cells, " "))
		}
	}
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.Fatalf("the table has\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// ReplacedTypesAreThoseOfTheNextVersion drops, renames, changes and adds columns.
func ReplacedTypesAreThoseOfTheNextVersion(t *testing.T, format Format) {
	w := newWorld(t, format)
	w.copyRows(`a={"n":1,"s":"2","old":"x","gone":true}`, `b={"gone":false}`)
	w.commitCursor(manifest.Append{ConsistentAt: "0/1", Types: rowType("n long", "s string", "old string", "gone boolean")}, false)
	w.compact()
	w.wantTable("n int53, s string, old string, gone boolean", `_key="a" n=1 s="2" old="x" gone=true`, `_key="b" gone=false`)
	stale, err := w.Head().TableColumns(t.Context())
	w.Must(err)

	w.copyRows(`a={"n":"1","s":2,"new":"x"}`)
	w.replaceTypes("0/2", "n string", "s long", "new string")
	w.compact()
	w.Apply(manifest.Widen{Schema: stale}) // as a slow publish does
	w.wantTable("n string, s long, new string", `_key="a" n="1" s=2 new="x"`, `_key="b" _rest="{\"gone\":false}"`)

	w.copyRows(`b={"added":1.5}`)
	w.commitCursor(manifest.Append{ConsistentAt: "0/3", Types: rowType("n string", "s long", "new string", "added double")}, false)
	w.compact()
	w.wantTable("n string, s long, new string, added double", `_key="a" n="1" s=2 new="x"`, `_key="b" added=1.5`)

	w.replaceTypes("0/4", "n string", "s long", "new string", "added double")
	w.wantState(publish.StateAlreadyPublished, "0/4")

	w.Apply(manifest.ResetTypes{})
	w.add(`b={"other":true}`)
	w.wantTable("n string, s int53, new string, added double, other boolean", `_key="a" n="1" s=2 new="x"`, `_key="b" other=true`)
}

// ReplacedTypesWaitForTheirRows tests that a table keeps its columns during a repair, and while min_lag holds the new rows back.
func ReplacedTypesWaitForTheirRows(t *testing.T, format Format) {
	w := newWorld(t, format, "min_lag=1h")
	w.copyRows(`a={"n":1,"old":"x"}`)
	w.replaceTypes("0/1", "n long", "old string")
	w.Now = w.Now.Add(2 * time.Hour)
	w.compact()
	w.wantTable("n long, old string", `_key="a" n=1 old="x"`)

	w.copyRows(`a={"n":"one","new":"x"}`)
	w.commitCursor(manifest.Append{Types: rowType("n string", "new string")}, true)
	w.wantState(publish.StateAlreadyPublished, "0/1")
	w.replaceTypes("0/2", "n string", "new string")
	for i := range 20 { // more than a topic remembers
		name := fmt.Sprint("c", i)
		w.copyRows(fmt.Sprintf(`a={%q:true}`, name))
		w.replaceTypes(fmt.Sprintf("1/%X", i), name+" boolean")
	}
	w.compact()
	w.wantState(publish.StateAlreadyPublished, "0/1")

	w.Now = w.Now.Add(2 * time.Hour)
	w.compact()
	w.wantTable("c19 boolean", `_key="a" c19=true`)
}

// TimesWithoutAZoneKeepNone tests which topics give such times a column without a zone, and when that changes.
func TimesWithoutAZoneKeepNone(t *testing.T, format Format) {
	row := rowType("wall local_timestamp", "never local_timestamp", "instant timestamp")
	row.Fields[1].IsEmpty = true
	row.Fields = append(row.Fields, declared.Field{Name: "inner", Type: rowType("wall local_timestamp")})
	const message = `a={"wall":"2026-03-01T02:00:00","instant":"2026-03-01T02:00:00Z","inner":{"wall":"2026-03-01T02:00:00"}}`
	const zoneless = "wall never inner.wall"
	for _, fold := range []string{"fold=last", "fold=all"} {
		for _, isExact := range []bool{false, true} {
			begin := func(mode string) *world {
				w := newWorld(t, format, fold, "table_mode="+mode)
				w.appendRows(message)
				w.commitCursor(manifest.Append{ConsistentAt: "0/1", Types: row, ReplacesTypes: isExact}, false)
				w.compact()
				return w
			}
			w := begin("merge-on-read")
			w.wantZoneless(zoneless, "")
			if !slices.Contains(w.Head().Features(), "zoneless_times") {
				t.Errorf("earlier releases may write the topic: %v", w.Head().Features())
			}
			w.Set("table_mode=copy-on-write")
			w.wantZoneless("", "wall was timestamp without a zone and is timestamp")
			w.Set("table_mode=merge-on-read")
			w.wantZoneless(zoneless, "inner.wall was timestamp and is timestamp without a zone")

			w = begin("copy-on-write")
			w.wantZoneless("", "")
			w.Set("table_mode=merge-on-read")
			w.wantZoneless("", "")
			if slices.Contains(w.Head().Features(), "zoneless_times") {
				t.Error("earlier releases are refused without need")
			}
			w.Apply(manifest.ResetTypes{})
			w.wantZoneless(zoneless, "never was timestamp and is timestamp without a zone")
		}
	}

	w := newWorld(t, format, "columns=detect")
	w.appendRows(`a={"wall":"2026-03-01T02:00:00+02:00"}`)
	w.compact()
	w.wantZoneless("", "")
	w.commitCursor(manifest.Append{ConsistentAt: "0/1", Types: rowType("wall local_timestamp")}, false)
	w.compact()
	w.wantZoneless("", "") // the table had the column before its type was declared
}

// wantZoneless publishes, and compares the columns that have no zone in the table's one file, and a part of the warning.
func (w *world) wantZoneless(want, surprise string) {
	w.Helper()
	result, err := w.publish(w.table)
	w.Must(err)
	if !strings.Contains(result.Surprises, surprise) || (surprise == "") != (result.Surprises == "") || result.Wrote.Unfit > 0 {
		w.Fatalf("got %+v, want the surprise %q", result, surprise)
	}
	snapshot, err := w.format.Log(w.table, Address).Latest(context.Background())
	w.Must(err)
	body, err := w.table.Get(context.Background(), snapshot.Files[0].Path, 1<<30)
	w.Must(err)
	file, err := parquet.OpenFile(bytes.NewReader(body), int64(len(body)))
	w.Must(err)
	var got []string
	for _, path := range file.Schema().Columns() {
		leaf, _ := file.Schema().Lookup(path...)
		if strings.Contains(leaf.Node.Type().String(), "isAdjustedToUTC=false") {
			got = append(got, strings.Join(path, "."))
		}
	}
	if len(snapshot.Files) != 1 || strings.Join(got, " ") != want {
		w.Fatalf("the first of %d files has no zone in %q, want %q", len(snapshot.Files), got, want)
	}
	w.wantZonelessScan(want != "")
}

// wantZonelessScan compares the type of the column wall in a scan. A scan that asks for a timestamp always gets UTC.
func (w *world) wantZonelessScan(want bool) {
	w.Helper()
	for i, option := range []scan.Option{scan.Columns("wall"), scan.Columns("wall", "_rest"), scan.Column("wall", scan.Timestamp)} {
		s, err := scan.Of(w.Topic.Topic).Scan(context.Background(), option)
		w.Must(err)
		schema, err := s.Schema(context.Background())
		w.Must(err)
		if got := schema.Field(0).Type.String(); (got == "timestamp[us]") != (want && i < 2) {
			w.Fatalf("scan %d has the type %s", i, got)
		}
	}
}

// replaceAll gives all keys of Compare new rows, and replaces the types. One column goes, one is renamed, two get
// other types, three have values that are not finite, and one has no zone.
func replaceAll(ctx context.Context, topic *ledgerfold.Topic) error {
	var list []ledgerfold.Message
	for key := range 400 {
		sign := []string{"", "-"}[key%2]
		value := fmt.Appendf(nil, `{"number":%d,"parent":"k%d","mixed":%[2]d,"remark":"näh","until":"%[3]sinfinity","ends":"%[3]sinfinity","ratio":"%[3]sInfinity",`+
			`"wall":"2026-03-01T02:00:00.%06[1]d"}`,
			key, key/2, sign)
		list = append(list, ledgerfold.Message{Key: fmt.Appendf(nil, "k%d", key), Value: value})
	}
	if err := topic.Append(ctx, list...); err != nil {
		return err
	}
	types := rowType("number long", "parent string", "mixed long", "remark string", "until date", "ends timestamp", "ratio double", "wall local_timestamp")
	m, err := topic.Manifest().Latest(ctx)
	if err != nil {
		return err
	}
	_, err = topic.Manifest().Commit(ctx, manifest.Change{Edit: manifest.Append{After: m.Last, Types: types, ReplacesTypes: true}})
	return err
}
