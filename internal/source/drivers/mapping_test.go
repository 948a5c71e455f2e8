package drivers

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
)

// dump writes records as kcat prints them. An empty key is none.
func (w *world) dump(first int, keysAndValues ...string) string {
	var text string
	for i := 0; i < len(keysAndValues); i += 2 {
		text += kcat(first+i/2, keysAndValues[i], keysAndValues[i+1])
	}
	return w.write("dump", strings.ReplaceAll(text, `"key":""`, `"key":null`))
}

func (w *world) needs(feature string) {
	w.Helper()
	if got := w.latest().Features(); !slices.Contains(got, feature) {
		w.Errorf("features: got %v, want %s", got, feature)
	}
}

func TestANullValueDeletesIfTheKeyOfItsRecordIdentifiesTheRow(t *testing.T) {
	for _, c := range []struct {
		key, first, null string // the option, and the keys of the two records
		deletes          bool
	}{
		{"id", "1", "1", true},
		{"id", `"1"`, `"1"`, true},
		{"id", "", "1", false}, // nothing says that 1 is an id
		{"id", `{"id":1}`, "1", false},
		{"id", `{"id":1}`, `{ "id": 1 }`, true},
		{"id", `{"schema":{"type":"int32"},"payload":1}`, `{"schema":{"type":"int32"},"payload":1}`, true},
		{"id", "", `{"database":"d","table":"t","pk.id":1}`, true},
		{"r,id", "", `{"r":"eu","id":1}`, true},
		{"r,id", "1", "1", false},
		{"id", "", "", false},
		{"id", "", "shop.orders", false},
		{"id", "", `{"order":1}`, false},
		{"id", "7", "1", false}, // order 1 is not customer 1
		{"id", `{"id":7}`, `{"id":1}`, false},
	} {
		w := newWorld(t)
		w.add(w.dump(0, c.first, `{"id":1,"r":"eu"}`), "format=kcat", "key="+c.key)
		r := w.add(w.dump(1, c.null, "null"), "format=kcat")
		if deleted := w.state() == ""; deleted != c.deletes || (r.Skipped == 1) == c.deletes {
			t.Errorf("%+v: got %q, with %d skipped", c, w.state(), r.Skipped)
		}
		w.needs("value_mapping")
	}
}

func TestNullValuesDeleteTheSameRowsHoweverALogIsSplit(t *testing.T) {
	for _, c := range []struct {
		records []string
		want    string
	}{
		// The records are keyed by user, and the rows by order.
		{[]string{"7", "null", "7", `{"id":1}`, "8", "null"}, "1={id:1} 7={id:7} 8={id:8}"},
		{[]string{"", `{"id":1}`, "7", "null", "1", "null"}, "1={id:1} 7={id:7} 8={id:8}"},
		// Both are keyed by order.
		{[]string{"7", "null", "1", `{"id":1}`, "8", "null", "1", "null"}, "7={id:7}"},
	} {
		n := len(c.records) / 2
		for cuts := range 1 << (n - 1) {
			for _, isReadAgain := range []bool{false, true} {
				w, from := newWorld(t), 0
				w.add(w.write("export", `{"id":7}|{"id":8}|`), "key=id")
				for end := 1; end <= n; end++ {
					if end < n && cuts>>(end-1)&1 == 0 {
						continue
					}
					w.add(w.dump(from, c.records[2*from:2*end]...), "format=kcat", "key=id")
					if !isReadAgain {
						from = end
					}
				}
				if got := w.state(); got != c.want {
					t.Errorf("%q, cuts %b, read again %t: got %s, want %s", c.records, cuts, isReadAgain, got, c.want)
				}
			}
		}
	}
}

func TestEachLogShowsForItselfWhatItsKeysAre(t *testing.T) {
	w := newWorld(t)
	w.add(w.dump(0, "7", `{"id":7}`, "8", `{"id":8}`), "format=kcat", "key=id", "source=by-order")
	w.add(w.dump(0, "7", "null", "7", `{"id":1}`), "format=kcat", "key=id", "source=by-user")
	w.add(w.dump(2, "8", "null"), "format=kcat", "source=by-order")
	w.has("1={id:1} 7={id:7}")
	w.add(w.dump(3, "9", `{"id":1}`, "7", "null"), "format=kcat", "source=by-order")
	w.warned("null values are skipped from now on")
	w.has("1={id:1} 7={id:7}")
}

func TestMaxwellAndDMSChangeTheirRows(t *testing.T) {
	w := newWorld(t)
	r := w.add(w.dump(0,
		"", `{"database":"d","type":"bootstrap-start","data":{}}`,
		"", `{"database":"d","type":"bootstrap-insert","data":{"id":1}}`,
		"", `{"database":"d","type":"insert","data":{"id":2,"x":NaN}}`,
	), "format=kcat", "key=data.id", "value=data", "delete-when=type=delete")
	w.add(w.dump(3, "", `{"database":"d","type":"delete","data":{"id":1}}`), "format=kcat")
	w.has("2={id:2,x:NaN}")
	w.refuses("conflict with earlier imports", w.dump(4, "", `{"data":{"id":1},"old":{"id":1}}`), "format=kcat", "value=old")

	w = newWorld(t)
	dms := w.add(w.dump(0,
		"task", `{"metadata":{"record-type":"control","operation":"create-table"}}`,
		"s.t", "{\n\t\"data\": {\"id\": 1},\n\t\"metadata\": {\"operation\": \"load\"}\n}",
		"s.t", `{"data":{"id":2},"metadata":{"operation":"delete"}}`,
	), "format=kcat", "key=data.id", "value=data", "delete-when=metadata.operation=delete")
	w.has("1={id:1}")
	w.refuses("a TRUNCATE of AWS DMS", w.dump(3, "s.t", `{"metadata":{"record-type":"control","operation":"truncate-table"}}`), "format=kcat")
	if r.Skipped != 1 || dms.Skipped != 1 {
		t.Errorf("skipped %d and %d, want 1 each", r.Skipped, dms.Skipped)
	}
}

func TestADroppedColumnIsStoredNowhere(t *testing.T) {
	w := newWorld(t)
	rejects := filepath.Join(w.dir, "rejects.json")
	w.write("a.csv", "id,mail,v|1,secret,a|")
	w.refuses(`no row has the column "mial"`, "a.csv", "key=id", "drop=mial")
	w.refuses("the key has it", "a.csv", "key=id", "drop=ID")
	w.add("a.csv", "key=id", "source=a", "drop=mail")
	w.needs("drop_columns")
	w.add(w.write("lacks", `{"id":2}|`))
	w.add(w.write("nested", `{"id":3,"Mail_base64":"secret","homes":[{"street":"secret","zip":1}, null]}|`), "drop=homes.street")
	w.add(w.write("lines", `{"key":"4","value":{"mail":"secret"}}|`))
	for _, bad := range [][]string{
		{w.write("b.csv", "id,mail|,secret|5,secret,more|")},
		{w.write("b", `{"id":null,"old":{"mail":"secret"}}|{"mail":"secret|`)},
		{w.write("e", `{"op":"x","before":{"mail":"secret"},"after":"{\"mail\":\"secret\"}"}|`), "format=debezium"},
		{w.dump(0, "", `{"mail":"secret"}`, "", "secret"), "format=kcat", "key=id"},
	} {
		if _, err := w.try(bad[0], append(bad[1:], "rejects="+rejects)...); !errors.Is(err, ingest.ErrRejected) {
			t.Errorf("%v: got %v", bad, err)
		}
	}
	w.has("1={id:1,v:a} 2={id:2} 3={id:3,homes:[{zip:1},null]} 4={}")
	kept, err := os.ReadFile(rejects)
	w.ok(err)
	if strings.Contains(string(kept), "secret") || strings.Count(string(kept), "\n") != 7 {
		t.Errorf("rejects:\n%s", kept)
	}
	types, err := w.latest().DeclaredTypes(t.Context())
	if w.ok(err); len(types.Fields) != 2 {
		t.Errorf("types: %+v", types)
	}
}

func TestAFileGoesOnWithNewRulesForItsCells(t *testing.T) {
	const old = `id;n;m|1;\N;a|`
	w := newWorld(t)
	w.add(w.write("a.csv", old), "key=id", "source=a")
	w.add(w.write("a.csv", old+`2;\N;b|`), "source=a", `null-text=\N`, "decimal-mark=comma", "drop=m")
	w.add(w.write("b.csv", `id;n|3;\N|4;1.200|`))
	w.has(`1={id:1,n:\\N,m:a} 2={id:2,n:null} 3={id:3,n:null} 4={id:4,n:1200}`)
	w.needs("csv_cells")
}

func TestADropIsRememberedIfNothingIsNew(t *testing.T) {
	w := newWorld(t)
	w.write("in/1.ndjson", `{"id":1,"email":"a"}|`)
	w.add("in", "source=s", "key=id")
	w.add("in", "source=s", "drop=email")
	w.write("in/2.ndjson", `{"id":2,"email":"b"}|`)
	w.add("in", "source=s")
	w.has("1={id:1,email:a} 2={id:2}")
}

func TestAFileWithTheValuesOfALogIsReadAsTheLog(t *testing.T) {
	w := newWorld(t)
	log := w.dump(0, "", `{"type":"insert","data":{"id":1,"email":"a"}}`, "", `{"type":"insert","data":{"id":2}}`)
	w.add(log, "format=kcat", "key=data.id", "value=data", "delete-when=type=delete", "drop=email")
	w.add(w.write("again.ndjson", `{"type":"update","data":{"id":1,"n":5,"email":"b"}}|{"type":"delete","data":{"id":2}}|`))
	w.has("1={id:1,n:5}")
}
