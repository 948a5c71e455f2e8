package repair_test

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

var (
	firstSeed = flag.Int("consent.seed", 0, "the first seed of the histories of edits and repairs")
	seeds     = flag.Int("consent.seeds", 0, "how many seeds to run for each source; 0: as many as the tier has")
)

// folder writes files, each with a later time than the one before.
type folder struct {
	*pipelinetest.World
	path   string
	start  time.Time
	serial int
}

func (f *folder) now() time.Time { return f.start.Add(time.Duration(f.serial) * time.Hour) }

func (f *folder) write(name, text string) {
	path := filepath.Join(f.path, name)
	f.Must(os.WriteFile(path, []byte(text), 0o600))
	f.Must(os.Chtimes(path, f.now(), f.now()))
	f.serial++
}

func (f *folder) reads(options string) {
	f.Text = fmt.Sprintf("sources: [{from: %q, topic: t, key: id, %s}]", f.path, options)
}

func csvOf(table map[int]int) string {
	text := "Op,id,n\n"
	for _, id := range slices.Sorted(maps.Keys(table)) {
		text += fmt.Sprintf("I,%d,%d\n", id, table[id])
	}
	return text
}

func changeOf(id, n int) string {
	if n == 0 {
		return fmt.Sprintf("Op,id,n\nD,%d,0\n", id)
	}
	return fmt.Sprintf("Op,id,n\nU,%d,%d\n", id, n)
}

// moving returns a source whose disturbance moves or copies its folder to the next name.
func (f *folder) moving(nextName func() string) pipelinetest.Origin {
	parent := f.TempDir()
	move := func(map[int]int) {
		f.serial++
		next := filepath.Join(parent, nextName())
		if f.serial%2 == 0 {
			f.Must(os.Rename(f.path, next))
		} else {
			f.Must(os.CopyFS(next, os.DirFS(f.path)))
		}
		f.path = next
		f.reads("delete-when: Op=D")
	}
	move(nil)
	return pipelinetest.Origin{Change: f.addChange, Disturb: move}
}

func (f *folder) addChange(id, n int, _ map[int]int) {
	f.write(fmt.Sprintf("b%03d.csv", f.serial), changeOf(id, n))
}

var origins = map[string]func(*folder) pipelinetest.Origin{
	"a late file": func(f *folder) pipelinetest.Origin {
		f.reads("delete-when: Op=D, file-order: name")
		f.write("b.csv", changeOf(100, 0)) // a late file is a problem only if it shares a key with another
		return pipelinetest.Origin{
			Change:  f.addChange,
			Disturb: func(map[int]int) { f.write(fmt.Sprintf("a%03d.csv", f.serial), changeOf(100, 1)) },
		}
	},
	"a moved or copied folder": func(f *folder) pipelinetest.Origin {
		return f.moving(func() string { return fmt.Sprint("in", f.serial) })
	},
	"folders whose names differ in a date": func(f *folder) pipelinetest.Origin {
		origin := f.moving(func() string { return f.now().Format("2006-01-02T15") })
		origin.OnlyRereads = true
		return origin
	},
	"other options": func(f *folder) pipelinetest.Origin {
		f.reads("delete-when: Op=D")
		return pipelinetest.Origin{
			Change: f.addChange,
			Disturb: func(map[int]int) {
				f.serial++
				f.reads(fmt.Sprint("delete-when: Op=D, null-text: none", f.serial))
			},
		}
	},
	"exports": func(f *folder) pipelinetest.Origin {
		f.reads("snapshot: true, allow-mass-delete: true")
		export := func(table map[int]int) { f.write("export.csv", csvOf(table)) }
		return pipelinetest.Origin{Change: func(_, _ int, table map[int]int) { export(table) }, Disturb: export}
	},
	"DMS": func(f *folder) pipelinetest.Origin {
		f.reads("delete-when: Op=D")
		load := func(table map[int]int) {
			f.Must(cmp.Or(os.RemoveAll(f.path), os.Mkdir(f.path, 0o700)))
			stamp := fmt.Sprint("I", f.serial) // a load with the same bytes would look as if it was only touched
			f.write("LOAD00000001.csv", strings.Replace(csvOf(table), "I", stamp, 1))
		}
		return pipelinetest.Origin{Disturb: load, Change: func(id, n int, table map[int]int) {
			if f.serial == 0 {
				load(table)
				return
			}
			f.write(f.now().Format("20060102-150405000")+".csv", changeOf(id, n))
		}}
	},
}

func TestARepairUndoesEditsOnlyWithConsent(t *testing.T) {
	tier.Slow(t)
	for name, origin := range origins {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var counts pipelinetest.ConsentCounts
			for i := range cmp.Or(*seeds, tier.Rounds(t, 6, 10, 60)) {
				seed := *firstSeed + i
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					w := pipelinetest.NewWorld(t, "")
					f := &folder{World: w, path: t.TempDir(), start: time.Now().Add(-100 * time.Hour).UTC()}
					w.CheckConsent(uint64(seed), origin(f), &counts)
				})
			}
			t.Logf("%+v", counts)
			counts.Check(t)
		})
	}
}
