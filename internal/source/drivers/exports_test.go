package drivers

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestTheNewestExportIsTheState(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, c := range [][3]string{
		{"", "customers-9.csv", "customers-10.csv"},
		{"/", "2026-01-01/a.csv", "2026-01-02/a.csv"},
		{"/*/*.csv", "2026-01-01/a.csv", "2026-01-02/a.csv"},
		{"", "2025/12/30/a.csv", "2025/12/31/a.csv"},
		{"/cust*", "customers-1.csv", "customers-2.csv"},
		{"", "archive/1.csv", "archive/2.csv"},
		{"", "2026/12/customers-2026-12-01.csv", "2026/12/customers-2026-12-02.csv"},
		{"", "2026/12/01.csv", "2026/12/02.csv"},
		{"", "2026/12/01/9/a.csv", "2026/12/01/10/a.csv"},
		{"", "2026/week-9/a.csv", "2026/week-10/a.csv"},
	} {
		inFolders(t, func(f *folder) {
			names := c[1:]
			f.from += c[0]
			f.put(names[0], "id,v|1,a|2,b|3,c|")
			f.cycle("1=a 2=b 3=c")
			f.put(names[1], "id,v|1,A|3,c|")
			f.refuses("add --newest", f.from, "source=s", "snapshot")
			f.cycle("1=A 3=c")
			f.fresh().cycle("1=A 3=c")
			f.remove(names[1])
			f.cycle("1=a 2=b 3=c")
		}, "newest")
	}
}

func TestAFewRepeatedKeysInThePartsOfAnExportAreADoubt(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		text := "id,v|"
		for id := range 200 {
			text += fmt.Sprintf("%d,a|", id)
		}
		f.put("part-1.csv", text, "part-2.csv", "id,v|7,b|")
		f.add(f.from, f.options...)
		f.doubts(manifest.DoubtInput)
	}, "snapshot")
}

func TestAnExportWaitsForItsSuccess(t *testing.T) {
	t.Parallel()
	for _, pattern := range []string{"", "/part-*.csv", "/*"} {
		inFolders(t, func(f *folder) {
			f.from += pattern
			waits := func(want string) {
				t.Helper()
				if r := f.cycle(want); !r.Waits {
					t.Errorf("%q: got %+v, want it to wait", pattern, r)
				}
				f.warned("_SUCCESS")
				f.lacks("_SUCCESS", true)
			}
			f.put("part-1.csv", "id,v|1,a|2,b|", "part-2.csv", "id,v|3,c|")
			f.cycle("1=a 2=b 3=c")
			f.put("_SUCCESS", "")
			f.cycle("1=a 2=b 3=c")

			f.remove("part-2.csv", "_SUCCESS")
			f.put("part-1.csv", "id,v|1,A|2,b|")
			waits("1=a 2=b 3=c")
			f.put("part-2.csv", "id,v|3,C|", "_SUCCESS", "")
			f.cycle("1=A 2=b 3=C")

			f.remove("part-2.csv") // the marker is left over
			f.put("part-1.csv", "id,v|1,x|2,y|")
			waits("1=A 2=b 3=C")
			f.add(f.from, append(f.options, "allow-incomplete")...)
			if r := f.cycle("1=x 2=y"); r.Waits {
				t.Errorf("%q: an export that was taken still waits", pattern)
			}
		}, "snapshot")
	}
}

func TestTheLastCompleteExportCounts(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("1/part-1.csv", "id,v|1,a|2,b|", "1/_SUCCESS", "", "2/part-1.csv", "id,v|1,A|")
		f.cycle("1=a 2=b")
		f.put("2/part-2.csv", "id,v|2,B|", "2/_SUCCESS", "", "3/part-1.csv", "id,v|1,x|", "3/_SUCCESS", "", "3/_temporary/x", "")
		f.cycle("1=A 2=B")
		f.remove("2/_SUCCESS", "2/part-2.csv") // it is written again
		f.cycle("1=A 2=B")
		f.remove("3/_temporary")
		f.cycle("1=x")
	}, "newest")
}

func TestExportsWhoseNamesDoNotSortByTimeAreADoubt(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{
		{"Nov_30.csv", "Dec_01.csv"}, {"31-12-25.csv", "01-01-26.csv"}, {"export.csv", "export-2026-12-02.csv"},
		{"export_2026-12-01.csv", "customers_2026-12-02.csv"}, {"c_2026-12-01.csv", "C_2026-12-02.csv"},
		{"c_2026-12-01.csv", "c_2026-12-01 (1).csv"}, {"2026-12-01_9am.csv", "2026-12-01_3pm.csv"}, {"2026-12-01_10am.csv", "2026-12-01_03pm.csv"},
	} {
		t.Run(names[1], func(t *testing.T) {
			inFolders(t, func(f *folder) {
				f.put(names[0], "id,v|1,old|")
				f.cycle("1=old")
				f.put(names[1], "id,v|1,new|")
				f.cycle("1=old", manifest.DoubtInput)
				f.remove(names[0])
				f.fresh().cycle("1=new")
			}, "newest")
		})
	}
}

func TestExportsWhoseNamesTellTheirOrderAreNoDoubt(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{
		{"31-12-2025.csv", "01-01-2026.csv"}, {"2026-12-01_v1.csv", "2026-12-01_v2.csv"},
		{"2026-12-01T10-59-59.csv", "2026-12-01T11-00-00.csv"}, {"2026-12-01-part0.csv", "2026-12-02-part0.csv"},
	} {
		inFolders(t, func(f *folder) {
			f.put(names[0], "id,v|1,old|", names[1], "id,v|1,new|")
			f.cycle("1=new")
		}, "newest")
	}
}

func TestAnExportThatMayBeOnlyAPartIsADoubt(t *testing.T) {
	t.Parallel()
	for _, names := range [][2]string{{"2026-12-01-part0.csv", "2026-12-01-part1.csv"}, {"2026-12-01-eu.csv", "2026-12-01-us.csv"}} {
		inFolders(t, func(f *folder) {
			f.put(names[0], "id,v|1,a|", names[1], "id,v|2,b|")
			f.cycle("2=b", manifest.DoubtInput)
		}, "newest")
	}
}

func TestGoingBackToAnOlderExportBringsBackNoErasedKeyAfterAnyKill(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	export := func(value string, keys ...int) string {
		text := "id,v|"
		for _, key := range keys {
			text += fmt.Sprintf("%d,%s|", key, strings.Repeat(value, 600<<10))
		}
		return text
	}
	for _, killsReturn := range []bool{false, true} {
		w := newWorld(t, "segment_bytes=1MiB") // so that the differences take several commits
		f := &folder{world: w, from: "in", options: []string{"source=s", "key=id", "newest"}}
		f.put("1.csv", export("a", 2, 3, 4, 5, 6, 1), "2.csv", export("b", 2, 3, 4, 5, 6, 1))
		f.add(f.from, f.options...)
		f.erase("1")
		if killsReturn {
			f.remove("2.csv")
			f.kill(1)
		} else {
			f.put("3.csv", export("c", 2, 3, 4, 5, 6))
			f.kill(1)
			f.remove("2.csv", "3.csv")
		}
		if f.add(f.from, f.options...).Messages == 0 {
			t.Fatal("the import was not killed between two commits")
		}
		if state := f.state(); strings.Contains(state, "id:1") || strings.Count(state, "v:a") != 5 {
			t.Errorf("killed while going back: %t; the erased key is back, or rows are not those of the first export", killsReturn)
		}
	}
}
