package files

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

func TestAnExportEndsAtTheLastPartOfADate(t *testing.T) {
	for _, marked := range []string{ // ] marks the end
		"customers-9.csv]", "17/]region=eu/part-0.csv", "archive/2/]a.csv", "1999/]east/a.csv", "2000/]east/a.csv",
		"2026/12/]region=eu/part-0.csv", "2026/12/01/]part-0.csv", "2026/12/01/10/]a.csv", "2026/12/02.csv]",
		"2026/12/customers-2026-12-02.csv]", "2026/customers_202612.csv]", "2026/12/c_02.12.2026.csv]",
		"dt=2026-12-01/hour=10/]part-0.csv", "year=2026/month=1/day=2/]region=eu/a.csv", "daily/2026-12-01/]a.csv",
		"2026-12-01/]0.csv", "2026-12-01/]shard/10/a.csv", "2026-12-01/]part-0-ab202612-ab12-4cd3-8ef4-0123456789ab.csv",
	} {
		want, rest, _ := strings.Cut(marked, "]")
		if got := boundsOf(want + rest).byDate; got != want {
			t.Errorf("%s: the export ends after %s", marked, got)
		}
	}
}

// exportsWorld is a topic that follows the newest export in a bucket.
type exportsWorld struct {
	*testing.T
	*inputs
	*syncedTopic
}

func newExportsWorld(t *testing.T) exportsWorld {
	in, o := newInputs(t, ""), source.Options{Snapshot: true, Newest: true, AllowMassDelete: true}
	o.Format.Key = "id"
	return exportsWorld{t, in, newSyncedTopic(t, in, o)}
}

// export writes a file with a row for each letter.
func (w exportsWorld) export(name, keys string) {
	w.put(name, "id|"+strings.Join(strings.Split(keys, ""), "|")+"|")
}

// syncs runs a cycle, and checks the keys of the topic. It must have no doubt, and no work left unless an export waits.
func (w exportsWorld) syncs(want string) {
	w.Helper()
	result, err := w.cycle()
	must(w, err)
	var keys []string
	for m, err := range source.Read(w.Context(), w.topic, readerlib.Options{View: readerlib.Latest}) {
		must(w, err)
		keys = append(keys, string(m.Key))
	}
	slices.Sort(keys)
	if got := strings.Join(keys, ""); got != want || len(w.latest().Doubts) > 0 || w.backlog().HasWork != result.Waits {
		w.Fatalf("the topic has %q, want %q; doubts: %v; backlog: %+v", got, want, w.latest().Doubts, w.backlog())
	}
}

func (w exportsWorld) erase(key string) {
	w.Helper()
	_, err := erase.Keys(w.Context(), w.topic, [][]byte{[]byte(key)}, erase.Settings{})
	if !errors.Is(err, erase.ErrHeld) { // by earlier versions
		must(w, err)
	}
}

func TestSuccessiveExportsInOneFolderAreToldApart(t *testing.T) {
	for _, c := range []struct{ first, second, keys string }{
		{"2026/12/c-2026-12-01.csv", "2026/12/c-2026-12-02.csv", "xy"}, // the names suffice
		{"dt=2026-12-01/hour=9/a.csv", "dt=2026-12-01/hour=10/a.csv", "bx"},
		{"2026-12-01/c-2026-12-01T0900.csv", "2026-12-01/c-2026-12-01T1000.csv", "bx"},
		{"2026-12-01/c-2026-12-01T10-00.csv", "2026-12-01/c-2026-12-01T10-15.csv", "bx"},
		{"daily/2026-12-01/a.csv", "daily/2026-12-02/a.csv", "bx"},
		{"2026/12/run-1/a.csv", "2026/12/run-2/a.csv", "bx"},
	} {
		t.Run(c.second, func(t *testing.T) {
			w := newExportsWorld(t)
			w.export(c.first, "abc")
			w.syncs("abc")
			w.export(c.second, c.keys)
			w.syncs(c.keys)
			w.erase("a")
			w.remove(c.second)
			w.syncs("bc")
		})
	}
}

func TestExportsOfOneDayThatShareNoKeysAreInDoubt(t *testing.T) {
	for _, names := range [][]string{
		{"2026-12-01/c-2026-12-01T0900.csv", "2026-12-01/c-2026-12-01T1000.csv"},
		{"dt=2026-12-01/hour=9/a.csv", "dt=2026-12-01/hour=10/a.csv", "dt=2026-12-02/hour=9/a.csv", "dt=2026-12-02/hour=10/a.csv"},
	} {
		w := newExportsWorld(t)
		for i, name := range names {
			w.export(name, []string{"ab", "cd"}[i%2])
			_, err := w.cycle()
			must(w, err)
			if m := w.latest(); i%2 == 1 && !m.HasDoubt(manifest.DoubtInput) {
				t.Errorf("after %s, the doubts are %v", name, m.Doubts)
			}
		}
	}
}

func TestAnArchivedExportHidesNoLaterOneOfItsMonth(t *testing.T) {
	w := newExportsWorld(t)
	w.export("2026/01/c-2026-01-01.csv", "a")
	w.export("done/2026/01/c-2026-01-02.csv", "ab")
	w.syncs("ab")
	w.export("2026/01/c-2026-01-03.csv", "bc")
	w.syncs("bc")
}

func TestThePartsOfAnExportStayTogether(t *testing.T) {
	for _, parts := range [][2]string{ // * is the number of the export
		{"2026/1*/region=eu/a.csv", "2026/1*/region=us/a.csv"},
		{"200*/east/a.csv", "200*/west/a.csv"},
		{"v*/order_date=2025-03-01/a.csv", "v*/order_date=2025-03-02/a.csv"},
		{"2026-1*/order_date=2025-03-01/a.csv", "2026-1*/order_date=2025-03-02/a.csv"},
		{"2026-12-0*/c-2026-12-0*-part0.csv", "2026-12-0*/c-2026-12-0*-part1.csv"},
		{"2026/1*/part-20261*01T100001.csv", "2026/1*/part-20261*01T100002.csv"},
		{"2026-12-0*/00.csv", "2026-12-0*/01.csv"},
	} {
		t.Run(parts[1], func(t *testing.T) {
			w := newExportsWorld(t)
			part := func(export string, n int) string { return strings.ReplaceAll(parts[n], "*", export) }
			w.export(part("1", 0), "ab")
			w.export(part("1", 1), "cd")
			w.syncs("abcd")

			w.export(part("2", 0), "a")
			w.export(part("2", 1)+".tmp", "c")
			w.syncs("abcd")
			w.remove(part("2", 1) + ".tmp")
			w.export(part("2", 1), "ce")
			w.syncs("ace")
		})
	}
}

func TestAMarkerAboveThePartsCompletesTheirExport(t *testing.T) {
	w := newExportsWorld(t)
	w.export("2026/11/region=eu/a.csv", "a")
	w.export("2026/11/region=us/a.csv", "b")
	w.put("2026/11/_SUCCESS", "")
	w.syncs("ab")
	w.export("2026/12/region=eu/a.csv", "c")
	w.syncs("ab")
	w.export("2026/12/region=us/a.csv", "d")
	w.syncs("ab")
	w.put("2026/12/_SUCCESS", "")
	w.syncs("cd")
}

// Release 0.4.0 has taken the last subfolder for the export, and has left the same record.
func TestATopicWithOnlyAPartOfItsExportGetsTheRestButNoErasedKey(t *testing.T) {
	w := newExportsWorld(t)
	w.export("2026/12/region=us/a.csv", "cd")
	w.syncs("cd")
	w.erase("c")
	w.export("2026/12/region=eu/a.csv", "ab")
	w.syncs("abd")
	if len(w.warnings) > 0 {
		t.Errorf("warnings: %q", w.warnings)
	}
}

// Release 0.4.0 has taken each day for one export, and has left the same record as the first import here.
func TestATopicThatHasHadWholeDaysKeepsTheirHoursTogether(t *testing.T) {
	w := newExportsWorld(t)
	w.export("dt=2026-12-01/a.csv", "ab")
	w.syncs("ab")
	w.remove("dt=2026-12-01/a.csv")
	w.export("dt=2026-12-02/hour=10/a.csv", "ac")
	w.syncs("ac")
	w.export("dt=2026-12-03/hour=10/a.csv", "a")
	w.export("dt=2026-12-03/hour=11/a.csv", "de")
	w.syncs("ade")
	w.resyncs("ade")

	w.export("dt=2026-12-03/hour=12/a.csv", "df") // the keys show that the hours are exports now
	w.syncs("df")
}

func TestAResyncKnowsThatTheExportsOfItsTopicAreApart(t *testing.T) {
	w := newExportsWorld(t)
	for week, keys := range []string{"ab", "bc", "xy"} {
		w.export(fmt.Sprintf("2026/week-%d/a.csv", week), keys)
		w.syncs(keys)
	}
	w.resyncs("xy")
}

// resyncs checks the keys that the scratch topic of a resync gets.
func (w exportsWorld) resyncs(want string) {
	w.Helper()
	scratch := exportsWorld{w.T, w.inputs, newSyncedTopic(w, w.inputs, w.match.Options)}
	scratch.env.ResyncOf = w.latest()
	scratch.syncs(want)
}

func TestAFirstImportDoubtsDatedExportsThatShareNoKeys(t *testing.T) {
	for keys, doubts := range map[string]int{"bc": 0, "xy": 1} {
		w := newExportsWorld(t)
		w.export("2026-11/day=2026-11-01/a.csv", "ab")
		w.export("2026-11/day=2026-11-02/a.csv", keys)
		_, err := w.cycle()
		must(t, err)
		if len(w.latest().Doubts) != doubts || w.backlog().HasWork {
			t.Errorf("%s: the doubts are %v, and the backlog is %+v", keys, w.latest().Doubts, w.backlog())
		}
	}
}

func TestAnEmptyPartitionIsNoExport(t *testing.T) {
	w := newExportsWorld(t)
	for version, keys := range []string{"ab", "bc"} {
		w.export(fmt.Sprintf("v%d/order_date=2025-03-01/a.csv", version), keys)
		w.put(fmt.Sprintf("v%d/order_date=2025-03-02/a.csv", version), "id|")
		w.syncs(keys)
	}
}
