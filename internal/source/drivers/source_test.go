package drivers

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/files"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

func TestASourceNoticesEveryChange(t *testing.T) {
	for release, forget := range map[string]func(*manifest.Source){
		"this":  func(*manifest.Source) {},
		"0.2.0": func(s *manifest.Source) { s.Origin = "" },
		"0.1.0": func(s *manifest.Source) { *s = manifest.Source{Name: s.Name, Lines: s.Lines} },
	} {
		t.Run(release, func(t *testing.T) {
			w := newWorld(t)
			w.add(w.write("in/a.csv", "id,v|1,a|2,b|"), "key=id", "source=s")
			w.add(w.write("other.csv", "id,v|9,z|"))
			w.add(w.write("in/a.csv", "id,v|1,a|2,b|3,c|4,d|"), "source=s")
			w.compact()
			s, _, err := w.latest().Source(t.Context(), "s")
			w.ok(err)
			forget(&s)
			w.ok((&source.Import{Topic: w.topic}).CommitState(t.Context(), manifest.Append{Sources: []manifest.Source{s}}))
			for _, rows := range []string{"1,a|2,X|3,c|4,d|", "1,a|2,X|3,c|4,d|5,e|", "1,a|3,c|2,b|4,d|", "1,a|2,X|3,c|", "1,a|2,b|3,X||5,e|"} {
				w.refuses("had something else", w.write("b.csv", "id,v|"+rows), "source=s")
			}
			// The file keeps its count when it becomes one of several.
			w.write("in/0.csv", "id,v|0,n|")
			w.write("in/a.csv", "id,v\r|1,a\r|2,b\r|3,c\r|4,d\r|5,e\r|")
			if r := w.add("in", "source=s"); r.Messages != 2 || r.Duplicates != 4 {
				t.Errorf("got %+v, want 2 messages and 4 duplicates", r)
			}
		})
	}
}

func TestAShorterInputIsTheBeginningOfItsSourceOrIsRefused(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id|1|2|3|"), "key=id", "source=s")
	w.add(w.write("a.csv", "id|1|2|3|4|5|"), "source=s")
	w.refuses("line 3: ", w.write("a.csv", "id|1|3|4|5|"), "source=s")
	w.add(w.write("a.csv", "id|1|2|3|4|"), "source=s")
	w.warned("shorter")
}

func TestAChangeIsNoticedBehindTheSameSizeAndTime(t *testing.T) {
	w := newWorld(t)
	file := filepath.Join(w.dir, w.write("a.csv", "id,v|1,a|2,b|3,c|"))
	w.ok(os.Chtimes(file, w.now, w.now))
	w.add(".", "key=id", "source=s")
	for was := files.ChangeTime(file); was != 0 && files.ChangeTime(file) == was; {
		w.write("a.csv", "id,v|1,a|2,X|3,c|")
		w.ok(os.Chtimes(file, w.now, w.now))
	}
	if files.ChangeTime(file) == 0 { // this system has only the modification time
		w.write("a.csv", "id,v|1,a|2,X|3,c|")
	}
	w.refuses("overwritten", ".", "source=s")
}

// The last column is in turn a value, the key, the event time and the mark of a delete.
func TestAFileThatGrowsByAnyStepsGivesTheStateOfTheWholeFile(t *testing.T) {
	tier.Slow(t)
	for name, text := range map[string]string{
		"value.csv": `id,op,at,v|1,I,1767323040,100|2,I,1767323041,"a|""é"|1,U,1767323042,1250|3,I,1767323043,é7`,
		"key.csv":   `op,at,v,id|I,1767323040,a,1|I,1767323041,b,12|I,1767323042,c,1250|D,1767323043,d,125|U,1767323044,e,13`,
		"time.csv":  `id,op,v,at|1,I,a,1767323040000|1,U,b,1767323042000|1,U,c,1767323041000|`,
		"zone.csv":  `id,op,at|2,I,2026-01-02T10:00:00+05:30|1,I,2026-01-02T10:00:00+05:30|1,U,2026-01-02T10:01:00+05:30|`,
		"op.csv":    `id,at,v,op|1,1767323040,a,I|1,1767323041,b,Done|2,1767323042,c,I|2,1767323043,c,D|`,
		"a.ndjson":  `{"id":1,"at":1767323040,"op":"I"}|{"id":12,"at":1767323041,"v":"é","op":null}|{"id":1,"at":1767323042,"op":"D"}`,
	} {
		for _, rule := range rules {
			t.Run(name+" "+rule, func(t *testing.T) {
				options := []string{"key=id", "event-time=at", "delete-when=op=D", "source=s"}
				whole := newWorld(t, rule)
				whole.add(whole.write(name, text), options...)
				for _, step := range []int{5, 1, 2, 3, 7}[:tier.Depth(t, 1, 5)] {
					w := newWorld(t, rule)
					for end := strings.Index(text, "|"); end < len(text); end += step {
						if _, err := w.try(w.write(name, text[:end]), options...); err != nil {
							t.Fatalf("%q: %v", text[:end], err)
						}
						if end%11 == 0 {
							w.compact()
						}
					}
					w.add(w.write(name, text), options...)
					w.has(whole.state())
				}
			})
		}
	}
}

func TestAnErasedRowComesBackOnlyWithANewSnapshot(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id,v|1,a|2,b"), "key=id", "source=a")
	w.add(w.write("b.csv", "id,v|1,a|2,b|"), "key=id", "source=b", "snapshot")
	_, err := erase.Keys(t.Context(), w.topic, [][]byte{[]byte("2")}, erase.Settings{})
	if !errors.Is(err, erase.ErrHeld) {
		w.ok(err)
	}
	w.add(w.write("a.csv", "id,v|1,a|2,bb|"), "source=a")
	w.add("b.csv", "source=b", "snapshot")
	w.has("1={id:1,v:a}")
	w.add("b.csv", "snapshot")
	w.warned("1 keys that were erased")
}

func TestRowsThatMayLoseOrWinWronglyAreTold(t *testing.T) {
	w := newWorld(t, "order=event_time")
	w.write("1.csv", "id,v|1,a")
	w.write("2.csv", "id,v|1,b|")
	w.add(".", "key=id", "source=s")
	w.write("1.csv", "id,v|1,aa|")
	w.add(".", "source=s")
	w.warned("a file that has grown comes before")
	w.warned("has no event time")
}

func TestAnotherLastRowIsNoCorrection(t *testing.T) {
	w := newWorld(t)
	w.add(w.write("a.csv", "id,v|1,a"), "key=id", "source=s")
	w.refuses("had something else", w.write("a.csv", "id,v|2,bb"), "source=s")
}

func TestACorrectionIsAddedOnceInARace(t *testing.T) {
	for _, other := range []string{"a.csv", "b.csv"} {
		w := newWorld(t)
		w.add(w.write("a.csv", "v,id|a,1|b,1"), "key=id", "source=a.csv")
		w.write("a.csv", "v,id|a,1|b,12|c,3|")
		w.write("b.csv", "v,id|c,3|")
		w.beforeCommit(0, func() error { w.add(other, "source="+other); return nil })
		if r := w.add("a.csv", "source=a.csv"); (r.Messages == 0) != (other == "a.csv") {
			t.Errorf("after %s: %+v", other, r)
		}
		w.has("12={v:b,id:12} 1={v:a,id:1} 3={v:c,id:3}")
	}
}

func TestSmallFilesShareACommit(t *testing.T) {
	files := func() *world {
		w := newWorld(t)
		for i := range 20 {
			w.write(fmt.Sprintf("%02d.csv", i), fmt.Sprintf("id,v|1,%d|2,%d|", i, i))
		}
		return w
	}
	isWhole := func(w *world) {
		t.Helper()
		w.has("1={id:1,v:19} 2={id:2,v:19}")
		if m := w.latest(); m.OriginalTotals().Counts.Rows() != 40 || m.Last != segments.At(19, 1) {
			t.Errorf("%d rows through %s, want each file once, in a ledger of its own", m.OriginalTotals().Counts.Rows(), m.Last)
		}
	}
	w := files()
	w.add(".", "key=id", "source=s")
	if isWhole(w); w.latest().OriginalTotals().Items != 1 || w.latest().Version > 3 {
		t.Errorf("%d segments and %d versions", w.latest().OriginalTotals().Items, w.latest().Version)
	}

	w = files()
	w.write("07.csv", "id,v|1,7|,no key|2,7|")
	if _, err := w.try(".", "key=id", "source=s"); err == nil || !strings.Contains(err.Error(), "07.csv: line 3") {
		t.Errorf("got %v", err)
	}
	w.has("1={id:1,v:6} 2={id:2,v:6}")
	if r, err := w.try(".", "source=s", "rejects=bad"); !errors.Is(err, ingest.ErrRejected) || r.Rejected != 1 {
		t.Errorf("got %+v, %v", r, err)
	}
	isWhole(w)

	for n := range 3 {
		w = files()
		w.beforeCommit(n, func() error { w.add("0*", "key=id", "source=s"); return nil })
		w.add(".", "key=id", "source=s")
		isWhole(w)

		w = files()
		w.beforeCommit(n, func() error { return objstore.ErrDenied })
		_, _ = w.try(".", "key=id", "source=s")
		w.add(".", "key=id", "source=s")
		isWhole(w)
	}
}
