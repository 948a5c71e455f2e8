package drivers

import (
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// kindOf returns the type that inputs have declared for a column.
func (w *world) kindOf(column string) declared.Kind {
	row, err := w.latest().DeclaredTypes(w.Context())
	w.ok(err)
	return row.Fields[slices.IndexFunc(row.Fields, func(f declared.Field) bool { return f.Name == column })].Type.Kind
}

func TestAPointIsInDoubtBesideTheDecimalCommasOfAnotherFile(t *testing.T) {
	const commas, points = "id;p;q|1;9,50;3|", "id;p;q|2;4;1.200|"
	for _, files := range [][2]string{{commas, points}, {points, commas}} {
		for _, isOneImport := range []bool{true, false} {
			w := newWorld(t)
			w.write("in/1.csv", files[0])
			if !isOneImport {
				w.add("in", "key=id", "source=s")
				w.warned("")
			}
			w.write("in/2.csv", files[1])
			w.add("in", "key=id", "source=s")
			w.warned(`a point in the column "q" may separate thousands`)
			if p, q := w.kindOf("p"), w.kindOf("q"); p != declared.Cell || q != declared.String {
				t.Errorf("%q, one import: %t: the types are %s and %s", files, isOneImport, p, q)
			}
		}
	}
}

func TestAPointThatTheSchemaMakesADecimalPointIsADoubt(t *testing.T) {
	for schema, isInDoubt := range map[string]bool{"Q double": true, "q decimal(9,3)": true, "q long": true, "q string": false, "id long": false} {
		w := newWorld(t, "schema="+schema)
		w.add(w.write("a.csv", "id;p;q|1;9,50;1.200|"), "key=id")
		if got := w.latest().HasDoubt(manifest.DoubtInput); got != isInDoubt {
			t.Errorf("with the schema %s, the doubts are %v", schema, w.latest().Doubts)
		}
	}
}

func TestAColumnInDoubtIsRepairedByAResetAndAnImportWithTheMark(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id;p;q|1;9,50;1.200|"), "key=id")
	_, err := w.topic.Commit(t.Context(), manifest.Change{Base: w.latest(), Edit: manifest.ResetTypes{}})
	w.ok(err)
	w.add("a.csv", "decimal-mark=comma")
	w.has("1={id:1,p:9.50,q:1200}")
	if q := w.kindOf("q"); q != declared.Cell {
		t.Errorf("the type is %s", q)
	}
}

func TestAFileThatContradictsTheRememberedDecimalCommaAddsNothing(t *testing.T) {
	w := newWorld(t, "segment_bytes=64KiB")
	w.add(w.write("a.csv", "id;q|1;9,5|"), "key=id", "decimal-mark=comma")
	w.write("b.csv", "id;q|"+strings.Repeat("2;3.125|", 10000)+"3;2.5|")
	w.refuses("earlier files had decimal commas", "b.csv")
	w.add("b.csv", "decimal-mark=comma")
	w.has("1={id:1,q:9.5} 2={id:2,q:3125} 3={id:3,q:2.5}")
}

func TestANullTextWithACommaNeedsQuotes(t *testing.T) {
	if err := Assign(new(source.Options), `null-text=\N,NULL`); err == nil || !strings.Contains(err.Error(), "one by one") {
		t.Errorf("got %v", err)
	}
	w := newWorld(t)
	w.add(w.write("a.csv", "id;a;b|1;-999,0;0|"), "key=id", `null-text="-999,0"`)
	w.has("1={id:1,a:null,b:0}")
}
