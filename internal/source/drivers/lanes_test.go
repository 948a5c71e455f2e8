package drivers

import (
	"errors"
	"fmt"
	"regexp"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// uuid returns a random-looking id. Those of rising numbers do not sort.
func uuid(n int) string {
	return fmt.Sprintf("%08x-ab12-4cd3-8ef4-%012x", uint32(n+1)*0x9e3779b1, n)
}

func TestParallelWritersAreRightAndNeverSuspect(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	regions := []string{"eu", "us"}
	folderColumn := regexp.MustCompile(`,(region|partition):\w+`)
	for name, c := range map[string]struct {
		path         func(writer, n int) string
		mayBeRemoved bool
	}{
		"days":    {func(w, n int) string { return fmt.Sprintf("%s/day-%d.csv", regions[w], n) }, true},
		"batches": {func(w, n int) string { return fmt.Sprintf("%s/batch-%d.csv", regions[w], n) }, true},
		"names":   {func(w, n int) string { return fmt.Sprintf("%s-%d.csv", regions[w], n) }, false},
		"shards":  {func(w, n int) string { return fmt.Sprintf("shard-%d/%03d.csv", w, n) }, false},
		"hive":    {func(w, n int) string { return fmt.Sprintf("region=%s/part-0-%s.csv", regions[w], uuid(2*n+w)) }, true},
		"connect": {func(w, n int) string { return fmt.Sprintf("partition=%d/t+%[1]d+%010d.csv", w, n*(1+99*w)) }, true},
		"hours":   {func(w, n int) string { return fmt.Sprintf("2026/01/01/%02d/t+%d+%010d.csv", n/2, w, n) }, true},
		"spark":   {func(w, n int) string { return fmt.Sprintf("part-%05d-%s-c000.csv", w, uuid(2*n+w)) }, true},
	} {
		for _, removes := range []bool{false, true} {
			if removes && !c.mayBeRemoved {
				continue
			}
			t.Run(fmt.Sprint(name, removes), func(t *testing.T) {
				inFolders(t, func(f *folder) {
					state := func() string { return folderColumn.ReplaceAllString(f.state(), "") }
					for n := 8; n < 14; n++ {
						for _, writer := range []int{1, 0} {
							f.put(c.path(writer, n), fmt.Sprintf("id,v|%d,%d|", writer, n%2))
							f.add(f.from, f.options...)
							f.warned("")
							if removes {
								f.remove(c.path(writer, n))
							}
						}
						if want := fmt.Sprintf("0={id:0,v:%d} 1={id:1,v:%[1]d}", n%2); state() != want {
							t.Fatalf("round %d: got %s, want %s", n, state(), want)
						}
					}
					f.doubts()
					if !removes {
						fresh := f.fresh()
						fresh.add(f.from, f.options...)
						fresh.has(f.state())
						fresh.doubts()
					}
				})
			})
		}
	}
}

func TestAFileIsLateIfItsWriterOrItsKeysHaveALaterOne(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		read, late, key string
		isRemoved       bool
	}{
		{"day-3.csv", "day-2.csv", "2", false},
		{"dt=2026-01-02/part-0.csv", "dt=2026-01-01/part-1.csv", "2", false},
		{"partition=0/t+0+0000000200.csv", "partition=0/t+0+0000000100.csv", "2", true},
		{"patch/part-1.csv", "full/part-3.csv", "1", false},
		{"b.csv", "a.csv", "1", false},
		{"b.csv", "a.csv", "2", true},
		{"us/2026-01-02.csv", "eu/2026-01-01.csv", "1", false},
		{"us/2026-01-02.csv", "eu/2026-01-01.csv", "2", true},
		{"2026/01/01/11/s-" + uuid(1) + ".csv", "2026/01/01/10/s-" + uuid(2) + ".csv", "1", false},
	} {
		t.Run(c.late, func(t *testing.T) {
			inFolders(t, func(f *folder) {
				f.put(c.read, "id,v|1,new|")
				f.add(f.from, f.options...)
				if c.isRemoved {
					f.remove(c.read)
				}
				f.put(c.late, "id,v|"+c.key+",old|")
				f.add(f.from, f.options...)
				if c.late == "a.csv" || c.late == "full/part-3.csv" { // words do not tell which file is newer
					f.doubts(manifest.DoubtFileOrder)
				} else {
					f.doubts(manifest.DoubtLateFile)
				}
			})
		})
	}
}

func TestFoldersWithoutCommonKeysMayCountDifferently(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		f.put("eu/batch-7.csv", "id,v|1,a|", "us/batch-2.csv", "id,v|2,b|")
		f.cycle("1=a 2=b")
	})
}

func TestAppendsWithRandomNamesAreReadInTheOrderOfTheirTimes(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		for n := range 5 {
			f.put(fmt.Sprintf("part-%05d-%s-c000.csv", 5-n, uuid(n)), fmt.Sprintf("id,v|1,%d|", n))
			if n != 2 {
				f.cycle(fmt.Sprint("1=", n))
			}
		}
		f.fresh().cycle("1=4")
	})
}

func TestADeliveryIsNotSilentlyTakenForAMoveNorTheOtherWayRound(t *testing.T) {
	t.Parallel()
	inFolders(t, func(f *folder) {
		for hour, price := range []string{"5", "6", "5"} {
			name := fmt.Sprintf("2026/01/01/%02d/s-%s.csv", hour, uuid(hour))
			f.put(name, "id,v|1,"+price+"|")
			f.cycle("1=" + price)
			f.remove(name)
		}
	})
	inFolders(t, func(f *folder) {
		f.put("monday.csv", "id,v|1,5|")
		f.cycle("1=5")
		f.remove("monday.csv")
		f.put("tuesday.csv", "id,v|1,6|", "wednesday.csv", "id,v|1,5|")
		f.cycle("1=6", manifest.DoubtInput)
	})
	inFolders(t, func(f *folder) {
		f.put("new-1.csv", "id,v|1,5|", "new-2.csv", "id,v|1,6|")
		f.cycle("1=6")
		f.move("new-1.csv", "old-1.csv")
		f.cycle("1=6", manifest.DoubtInput)
	})
}

func (w *world) erase(key string) {
	w.Helper()
	if _, err := erase.Keys(w.Context(), w.topic, [][]byte{[]byte(key)}, erase.Settings{}); !errors.Is(err, erase.ErrHeld) {
		w.ok(err)
	}
}

func TestFilesThatAreAppliedAgainBringBackNoErasedKey(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|2,b|", change1, "U,2,b2|")
		f.cycle("1=a 2=b2")
		f.erase("1")
		f.put(load2, "3,c|")
		f.cycle("2=b2 3=c")

		f.remove(load2, change1)
		f.put(load1, "1,sent-again|")
		f.cycle("1=sent-again")
	})
	inFolders(t, func(f *folder) {
		f.put("1.csv", "id,v|1,a|2,b|3,c|")
		f.cycle("1=a 2=b 3=c")
		f.put("2.csv", "id,v|2,B|3,c|")
		f.cycle("2=B 3=c")
		f.erase("1")
		f.remove("2.csv")
		f.cycle("2=b 3=c")
		f.add(f.from, append(f.options, "reset-reading")...)
		f.cycle("2=b 3=c")
	}, "newest")
}

func TestAnEditedPartOfAFullLoadThatUndoesChangesIsADoubt(t *testing.T) {
	t.Parallel()
	inDMS(t, func(f *folder) {
		f.put(load1, "1,a|", load2, "2,b|", change1, "U,1,a2|")
		f.cycle("1=a2 2=b")
		f.remove(change1)
		f.put(load2, "2,x|")
		f.cycle("1=a 2=x", manifest.DoubtLateFile)
	})
}

func TestManyExportsAreRefusedAsTwoAre(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for day := range 120 {
		w.write(fmt.Sprintf("in/%d.csv", day), "id,v|1,a|")
	}
	w.refuses("add --newest", "in", "source=s", "key=id", "snapshot")
}
