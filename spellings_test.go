package ledgerfold_test

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/apache/arrow-go/v18/arrow"
	pq "github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/scan"
)

// spelledTopic is a topic whose inputs spell their columns in several ways.
type spelledTopic struct{ *agingTopic }

func (s spelledTopic) ingest(text string, options ...string) {
	s.t.Helper()
	_, err := s.writer.IngestReader(s.t.Context(), strings.NewReader(text), options...)
	s.Must(err)
}

// wantTable publishes the topic, and compares the rows of its columns, without the metadata and the nulls.
// It also leaves out the former spellings that fold=partial keeps in _rest.
func (s spelledTopic) wantTable(want string, options ...scan.Option) {
	s.t.Helper()
	ctx := s.t.Context()
	_, err := s.writer.Compact(ctx)
	s.Must(err)
	all, err := s.writer.Scan(ctx, options...)
	s.Must(err)
	var rows []string
	for batch, err := range all.Batches(ctx) {
		s.Must(err)
		for i := range int(batch.NumRows()) {
			var cells []string
			for c, column := range batch.Columns() {
				if name := batch.ColumnName(c); column.IsValid(i) && (name[0] != '_' || (name == "_rest" && s.Head().Settings.Fold != manifest.FoldPartial)) {
					cells = append(cells, name+"="+column.ValueStr(i))
				}
			}
			rows = append(rows, strings.Join(cells, ","))
		}
	}
	if got := strings.Join(rows, " "); got != want {
		s.t.Errorf("got %s, want %s", got, want)
	}
}

func TestAnExportAndItsEventsShareTheirColumns(t *testing.T) {
	for _, setting := range []string{"fold=last", "fold=partial", "layout=rows", "columns=detect"} {
		s := spelledTopic{newAgingTopic(t, "publish=true", setting)}
		s.ingest("ID,Full Name,BIO\n1,ann,x\n2,bob,y\n", "format=csv", "key=ID")
		s.wantTable("ID=1,Full_Name=ann,BIO=x ID=2,Full_Name=bob,BIO=y")
		s.ingest(`{"op":"u","after":{"id":1,"full_name":null,"bio":"__debezium_unavailable_value"}}`+"\n", "format=debezium", "key=id")
		s.wantTable("ID=2,Full_Name=bob,BIO=y ID=1,BIO=x")
		s.wantTable("id=2,fullName=bob id=1", scan.Column("id", scan.Long), scan.Columns("fullName"))
	}
}

func TestOptionsIgnoreSeparatorsBetweenDigits(t *testing.T) {
	s := spelledTopic{newAgingTopic(t)}
	s.ingest("k1_0,Q1_2,x_1_0\n1,secret,I\n2,secret,D\n", "format=csv", "key=k10", "drop=q12", "delete-when=x10=D")
	s.wantTable("k1_0=1,x_1_0=I")
}

func TestAGivenColumnTakesAnotherSpelling(t *testing.T) {
	s := spelledTopic{newAgingTopic(t, "publish=true", "schema=unit_price double, *")}
	s.ingest("id,UnitPrice\n1,2.5\n", "format=csv", "key=id")
	s.wantTable("unit_price=2.5,id=1")
	s.wantTable("unit_price=2.5,id=1")
}

func TestARowWithTwoSpellingsHasTwoColumns(t *testing.T) {
	for _, setting := range []string{"publish=true", "publish=false"} {
		s := spelledTopic{newAgingTopic(t, setting, "columns=detect")}
		s.ingest(`{"k":1,"a":1,"o":{"b":1}}`+"\n"+`{"k":2,"A":2,"o":{"B":2}}`+"\n", "key=k")
		s.wantTable(`k=1,a=1,o={"b":1} k=2,a=2,o={"b":2}`)
		s.wantTable("a=1 a=2", scan.Column("a", scan.Long))
		s.ingest(`{"k":3,"A":3,"a":4,"o":{"b":5,"B":6}}`+"\n", "key=k")
		s.wantTable("a=1  a=4", scan.Column("a", scan.Long))
		s.wantTable("a=1 A=2 a=4,A=3", scan.Column("a", scan.Long), scan.Column("A", scan.Long))
		s.wantTable(`k=1,a=1,o={"B_2":null,"b":1} k=2,o={"B_2":2,"b":null},A_2=2 k=3,a=4,o={"B_2":6,"b":5},A_2=3`)
	}
}

func TestASnapshotStoresARowWhoseNamesAreSpelledOtherwise(t *testing.T) {
	s := spelledTopic{newAgingTopic(t, "publish=true")}
	s.ingest(`{"k":1,"q":1,"Q":2}`+"\n"+`{"k":2,"q":3}`+"\n", "key=k", "snapshot")
	s.wantTable("k=1,q=1,Q_2=2 k=2,q=3")
	s.ingest(`{"k":1,"Q":2,"q":1}`+"\n"+`{"k":2,"Q":3}`+"\n", "key=k", "snapshot")
	s.wantTable("k=1,q=1,Q_2=2 k=2,Q_2=3")
}

func TestAPartialValueHasTwoSpellingsOnlyIfOneMessageHadBoth(t *testing.T) {
	s := spelledTopic{newAgingTopic(t, "publish=true", "fold=partial")}
	s.ingest(`{"k":1,"q":1}`+"\n"+`{"k":1,"Q":5}`+"\n", "key=k")
	s.wantTable("k=1,Q=5") // no message has had both, so they are one field

	s = spelledTopic{newAgingTopic(t, "publish=true", "fold=partial")}
	s.ingest(`{"k":1,"userId":5,"user_id":6}`+"\n", "key=k")
	s.wantTable("k=1,userId=5,user_id=6")
}

func TestARespelledHeaderReplacesAndClearsThePartialValue(t *testing.T) {
	for layout, rows := range map[string]int{"layout=rows": 2, "layout=columns": 3000} { // a small segment has rows in any layout
		s := spelledTopic{newAgingTopic(t, "publish=true", "fold=partial", layout)}
		for i, header := range []string{"Full Name", "full_name", "full_name", "Full Name"} {
			cell := []string{"a", "", "b", ""}[i]
			lines, want := []string{"id," + header}, []string(nil)
			for id := range rows {
				lines = append(lines, fmt.Sprint(id, ",", cell))
				want = append(want, strings.TrimSuffix(fmt.Sprintf("id=%d,Full_Name=%s", id, cell), ",Full_Name="))
			}
			s.ingest(strings.Join(lines, "\n")+"\n", "format=csv", "key=id")
			s.wantTable(strings.Join(want, " "), scan.Columns("id", "Full_Name"))
			s.wantTable(strings.Join(want, " "))
		}
	}
}

func TestOnlyAMergedValueIsClearedByANullInAnotherSpelling(t *testing.T) {
	s := spelledTopic{newAgingTopic(t, "publish=true")}
	s.ingest("id,name\n1,ann\n", "format=csv", "key=id")
	s.ingest(`{"id":1,"Name":null,"name":"bob"}`+"\n", "key=id")
	s.wantTable("id=1,name=bob")

	s = spelledTopic{newAgingTopic(t, "publish=true", "fold=partial", "schema=id long, Name string")}
	s.ingest("id,Name\n1,ann\n2,bob\n", "format=csv", "key=id")
	s.ingest("id,name\n1,\n2,bo\n", "format=csv", "key=id")
	s.wantTable("id=1 id=2,Name=bo")
	s.wantTable("id=1 id=2,Name=bo", scan.Columns("id", "Name"))

	s = spelledTopic{newAgingTopic(t, "publish=true", "fold=partial", "schema=id long, user_id long")}
	s.ingest(`{"id":1,"userId":7,"user_id":42}`+"\n"+`{"id":2,"userId":null,"user_id":43}`+"\n", "key=id")
	s.wantTable("id=1,user_id=42 id=2,user_id=43", scan.Columns("id", "user_id"))
}

// A field changes its spelling between the inputs of fold=partial. It is one column, unless a message has had both spellings.
func TestAMergedFieldHasItsNewestValueInEachOutput(t *testing.T) {
	names := []string{"user_id", "userId"}
	for seed := range uint64(tier.Rounds(t, 40, 120, 120)) {
		r := rand.New(rand.NewPCG(seed, 0))
		settings := pickOne(r, nil, []string{"schema=id long, user_id long"}, []string{"schema=user_id long, *"})
		s := spelledTopic{newAgingTopic(t, append(settings, "fold=partial", pickOne(r, "publish=true", "publish=false"))...)}
		newest, areDistinct, log := map[string]string{}, false, ""
		steps := 2 + r.IntN(4)
		csvAt := r.IntN(steps)
		for step := range steps {
			sent := []string{pickOne(r, names...)}
			isCSV := step == csvAt || r.IntN(3) == 0
			if r.IntN(6) == 0 {
				sent, areDistinct = pickOne(r, names, []string{names[1], names[0]}), true
			}
			header, row, object := "id", "1", `{"id":1`
			for i, name := range sent {
				value := pickOne(r, "", fmt.Sprint(10*step+i+1), fmt.Sprint(10*step+i+1))
				newest[name], newest["any"] = value, value
				header, row = header+","+name, row+","+value
				object += fmt.Sprintf(`,%q:%s`, name, cmp.Or(value, "null"))
			}
			if isCSV {
				log += header + "\n" + row + "\n"
				s.ingest(header+"\n"+row+"\n", "format=csv", "key=id")
			} else {
				log += object + "}\n"
				s.ingest(object+"}\n", "format=ndjson", "key=id")
			}
			if r.IntN(2) == 0 {
				_, err := s.writer.Compact(t.Context())
				s.Must(err)
			}
		}
		want := newest["any"]
		if areDistinct {
			want = newest["user_id"]
		}
		s.wantTable(strings.TrimSuffix("id=1,user_id="+want, ",user_id="), scan.Column("id", scan.Long), scan.Column("user_id", scan.Long))
		if got := s.cellAsJSON("user_id"); strings.Trim(got, `"`) != want || t.Failed() {
			t.Fatalf("seed %d, %q: the JSON is %s, want %s, after\n%s", seed, settings, got, want, log)
		}
	}
}

// cellAsJSON returns what the reader prints for a field of the only row.
func (s spelledTopic) cellAsJSON(field string) (cell string) {
	ctx := s.t.Context()
	schema, err := s.Head().TableColumns(ctx)
	s.Must(err)
	m, err := s.writer.Get(ctx, []byte("1"))
	s.Must(err)
	widener := columns.Widener{Schema: schema}
	widener.Add(&m)
	schema = widener.Schema
	fields := schema.Arrow().Fields()
	i := slices.IndexFunc(fields, func(f arrow.Field) bool { return f.Name == field })
	if i < 0 {
		i = slices.IndexFunc(fields, func(f arrow.Field) bool { return colname.Same(f.Name, field) })
	}
	w := columns.NewJSONWriter(schema, []int{i}, func(cells [][]byte) error {
		cell = string(cells[0])
		return nil
	})
	s.Must(cmp.Or(w.Write(&m), w.Flush()))
	return cell
}

func pickOne[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

func TestChangeEventsInParquetKeepTheirTypes(t *testing.T) {
	type row struct {
		ID    int64     `parquet:"id"`
		Price int64     `parquet:"price,decimal(2:10)"`
		At    time.Time `parquet:"at,timestamp(microsecond)"`
		Photo []byte    `parquet:"photo"`
	}
	type event struct {
		Before *row   `parquet:"before,optional"`
		After  *row   `parquet:"after,optional"`
		Op     string `parquet:"op"`
	}
	type unwrapped struct {
		row
		Deleted string `parquet:"__deleted"`
	}
	a, b := row{1, 1250, time.Unix(0, 0), []byte("a")}, row{2, 199, time.Unix(60, 0), []byte{0xff}}
	var events, rows bytes.Buffer
	if err := cmp.Or(pq.Write(&events, []event{{nil, &a, "c"}, {nil, &b, "c"}, {&a, nil, "d"}}),
		pq.Write(&rows, []unwrapped{{a, "false"}, {b, "false"}, {a, "true"}})); err != nil {
		t.Fatal(err)
	}
	for file, options := range map[*bytes.Buffer][]string{&events: nil, &rows: {"unwrapped"}} {
		s := spelledTopic{newAgingTopic(t, "publish=true")}
		s.ingest(file.String(), slices.Concat(options, []string{"format=parquet", "value=debezium", "key=id"})...)
		s.wantTable("id=2,price=1.99,at=1970-01-01T00:01:00Z,photo=/w==", scan.Columns("id", "price", "at", "photo"))
		columns, err := s.Head().TableColumns(t.Context())
		s.Must(err)
		if got := fmt.Sprint(columns); !strings.Contains(got, "price decimal(10,2), at timestamp, photo binary") {
			t.Errorf("the columns are %s", got)
		}
	}
}
