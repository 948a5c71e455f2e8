package audit_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/publish"
)

func TestATableThatWasSyncedEqualsItsSourceAndItsLog(t *testing.T) {
	f := newFixture(t, "max_dead_share=1", "columns=detect")
	f.sync(ann, bob, cy, `{"id":4,"address":{"city":"Ulm"}}`)
	f.sync(row(1, "ann", 11), deletion(2), `{"id":5,"address":{"zip":89073,"city":"Ulm"},"tags":["new"]}`)
	f.wantAudit("against=source rows=4")

	f.job.Match = nil
	f.wantAudit("against=log rows=4")
}

func TestEachKindOfDifferenceIsNamedWithItsKeyAndItsColumns(t *testing.T) {
	f := newFixture(t)
	f.sync(ann, bob, cy)
	f.source.reread = []string{row(4, "dee", 40), row(2, "bob", 21), ann}
	r := f.wantAudit("against=source different=1 doubts=[wrong_rows] extra=1 missing=1 rows=3")

	slices.SortFunc(r.Examples, func(a, b audit.Example) int { return cmp.Compare(a.Key, b.Key) })
	want := []audit.Example{{Kind: "different", Key: "2", Columns: []string{"total"}}, {Kind: "extra", Key: "3"}, {Kind: "missing", Key: "4"}}
	if !reflect.DeepEqual(r.Examples, want) || !slices.Equal(r.Columns, []string{"total"}) {
		t.Errorf("got %+v in the columns %q", r.Examples, r.Columns)
	}
}

func TestASmallDifferenceIsFoundInItsColumn(t *testing.T) {
	cases := []struct{ table, source, columns string }{
		{`"a":"x","b":"y"`, `"a":"y","b":"x"`, "a b"},
		{`"a":""`, `"a":null`, "a"},
		{`"n":0`, `"n":null`, "n"},
		{`"n":9007199254740995`, `"n":9007199254740996`, "n"}, // one double stands for both
		{`"list":[1,2]`, `"list":[2,1]`, "list"},
		{`"address":{"city":"Ulm"}`, `"address":{"city":"ulm"}`, "address"},
		{`"a":"x"`, `"a":"x","unknown":1`, "_rest"},
		{`"a":"x\n","b":null`, `"a":"x\u000a"`, ""},
		{`"address":{"city":"Ulm","zip":1}`, `"address":{"zip":1,"city":"Ulm"}`, ""},
	}
	for some := range slices.Chunk(cases, 5) { // an audit names five rows of a kind
		f := newFixture(t, "columns=detect")
		for id, c := range some {
			f.write(fmt.Sprintf(`{"id":%d,%s}`, id, c.table))
			f.source.reread = append(f.source.reread, fmt.Sprintf(`{"id":%d,%s}`, id, c.source))
		}
		f.sync()
		got := make(map[string]string)
		for _, e := range f.audit().Examples {
			got[e.Key] = cmp.Or(strings.Join(e.Columns, " "), e.Kind)
		}
		for id, c := range some {
			if columns := got[fmt.Sprint(id)]; columns != c.columns {
				t.Errorf("%s against %s: got %q, want %q", c.table, c.source, columns, c.columns)
			}
		}
	}
}

func TestTwoRowsThatHaveSwappedAValueDiffer(t *testing.T) {
	f := newFixture(t)
	f.sync(ann, bob)
	f.source.reread = []string{row(1, "ann", 20), row(2, "bob", 10)}
	f.wantAudit("against=source different=2 doubts=[wrong_rows] rows=2")
}

func TestTheCountsAreThoseOfAComparisonOfTwoMaps(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	f := newFixture(t)
	var missing, extra, different int
	for id := range 600 {
		same := row(id, "a", random.IntN(3))
		switch random.IntN(20) {
		case 0:
			f.source.reread = append(f.source.reread, same)
			missing++
		case 1:
			f.write(same)
			extra++
		case 2:
			f.write(same)
			f.source.reread = append(f.source.reread, row(id, "b", 0))
			different++
		default:
			f.write(row(id, "superseded", 0), same)
			f.source.reread = append(f.source.reread, same)
		}
	}
	random.Shuffle(len(f.source.reread), reflect.Swapper(f.source.reread))
	f.sync()
	r := f.wantAudit(fmt.Sprintf("against=source different=%d doubts=[wrong_rows] extra=%d missing=%d rows=%d", different, extra, missing, 600-missing))

	examples := make(map[string]int)
	for _, e := range r.Examples {
		examples[e.Kind]++
	}
	if !maps.Equal(examples, map[string]int{"missing": 5, "extra": 5, "different": 5}) {
		t.Errorf("got the examples %v, want five of each kind", examples)
	}
}

func TestAKeyThatIsNotUTF8IsShownInBase64(t *testing.T) {
	f := newFixture(t)
	f.sync(`{"id_base64":"/w==","n":1}`)
	f.source.reread = []string{`{"id_base64":"/w==","n":2}`}
	if r := f.audit(); len(r.Examples) != 1 || r.Examples[0].Key != "/w==" || r.Different != 1 {
		t.Errorf("got %+v", r)
	}
}

func TestATableThatAnotherProgramHasChangedIsWrongAndItsTopicIsNot(t *testing.T) {
	for name, c := range map[string]struct {
		alter func([]*publish.File) []*publish.File
		want  string
	}{
		"no files": {withoutFiles, "against=source doubts=[wrong_table] missing=2"},
		"each file twice": {
			func(files []*publish.File) []*publish.File { return slices.Concat(files, files) },
			"against=source doubts=[wrong_table] extra=2 rows=4",
		},
		"no deletion vectors": {
			func(files []*publish.File) []*publish.File {
				for _, file := range files {
					file.Deleted, file.Vector = 0, publish.Extent{}
				}
				return files
			},
			"against=source doubts=[wrong_table] extra=1 rows=3",
		},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, "max_dead_share=1")
			f.sync(ann, bob, cy)
			f.sync(deletion(2))
			f.alterTable(c.alter)
			f.wantAudit(c.want)
		})
	}
}

func TestTheTableAndItsTopicCanBothBeWrong(t *testing.T) {
	f := newFixture(t)
	f.sync(ann)
	f.source.reread = []string{ann, bob}
	f.alterTable(withoutFiles)
	f.wantAudit("against=source doubts=[wrong_table wrong_rows] missing=2")
}

func TestTheRowsOfAnUnreadableFileAreMissing(t *testing.T) {
	for _, replacement := range []string{"nothing", "a shorter file", "garbage"} {
		t.Run(replacement, func(t *testing.T) {
			f := newFixture(t)
			f.sync(ann, bob)
			f.job.Match = nil
			folder, snapshot := f.table()
			file := snapshot.Files[0]
			f.Must(folder.Delete(t.Context(), file.Path))
			switch replacement {
			case "a shorter file":
				f.Must(folder.Put(t.Context(), file.Path, strings.NewReader("PAR1")))
			case "garbage":
				f.Must(folder.Put(t.Context(), file.Path, strings.NewReader(strings.Repeat("x", int(file.Size)))))
			}
			r := f.wantAudit("against=log doubts=[wrong_table] missing=2")
			if len(r.Damage) != 1 || !strings.Contains(r.Damage[0], file.Path) {
				t.Errorf("the damage is %q", r.Damage)
			}
		})
	}
}

// The comparison reads the pending rows a second time to find out what differs.
func TestAPendingEventThatTheSourceLacksIsExtra(t *testing.T) {
	f := newFixture(t, "fold=all")
	f.sync(ann)
	f.write(bob)
	f.source.reread = []string{ann}
	f.wantAudit("against=source doubts=[wrong_rows] extra=1 pending_keys=1 rows=2")
}

func TestAnEventTableIsComparedWithEachRepeatedRow(t *testing.T) {
	f := newFixture(t, "fold=all")
	f.sync(ann, ann, deletion(1))
	f.write(bob, bob)
	f.wantAudit("against=source pending_keys=2 rows=5")

	f.publish()
	f.source.reread = []string{ann, ann, ann, deletion(1), bob}
	f.wantAudit("against=source doubts=[wrong_rows] extra=1 missing=1 rows=5")
}
