package cuts_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A topic has read a full load and its changes, and DMS overwrites that load. The times of the files then say which changes are old, but a
// copy or a touch can give the files any new times. The table must be right or suspect with all of them.
func TestNewTimesDoNotHideThatALoadReplacesChanges(t *testing.T) {
	t.Parallel()
	forSeeds(t, tier.Rounds(t, 10, 50, 500), func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/', " + dmsOptions)
		f := newReloadedFolder(w)
		f.shape, f.isTidied, f.repeatsRows, f.wasEasy = 0, false, false, false
		f.writeWholeLoad(1 + r.IntN(3))
		f.cycle()
		f.keepHouse()

		f.task.now = f.task.now.Add(pick(r, time.Minute, 3*time.Hour))
		f.writeWholeLoad(r.IntN(3))
		start := f.task.now
		f.retime(func() (time.Time, bool) {
			return start.Add(pick(r, 0, 0, time.Second, 10*time.Minute, 2*time.Hour)), r.IntN(5) > 0
		})
		for range 2 {
			f.checkCycle(nil)
		}
		f.remove("a person", func(file *writtenFile) bool { return file.load < f.task.loads })
		if o, _ := f.resync(resync.Delete); len(o.doubts) > 0 { // the manual says what to do if the doubt returns
			f.retime(func() (time.Time, bool) { return start.Add(3 * time.Hour), true })
		}
		f.checkRemedy()
	})
}

// A copy that keeps the times of the files can deliver the changes of a new load before that load.
func TestChangesThatArriveBeforeTheirLoadCountWithoutADoubt(t *testing.T) {
	t.Parallel()
	for _, ageOfName := range []time.Duration{time.Hour, 3 * time.Hour} { // DMS may have begun the file during the load
		w, dir := &world{World: pipelinetest.NewWorld(t, "")}, t.TempDir()
		w.reads(fmt.Sprintf("from: '%s/', %s", dir, dmsOptions))
		delivers := func(name, body string, age time.Duration) {
			at := time.Now().Add(-age)
			w.Must(os.WriteFile(filepath.Join(dir, name), []byte(body), 0o600))
			w.Must(os.Chtimes(filepath.Join(dir, name), at, at))
			w.Must(w.cycle())
		}
		delivers("LOAD00000001.csv", "id,n\n1,1\n", 9*time.Hour)
		delivers(w.writesAgo(ageOfName), "Op,id,n\nU,1,3\n", time.Hour)
		delivers("LOAD00000001.csv", "id,n\n1,2\n2,2\n", 2*time.Hour)
		w.has("n", "1=3 2=2")
	}
}

func TestANewLoadWithTheTimeOfAnArchivedChangeIsADoubt(t *testing.T) {
	w := newWorld(t, dmsOptions)
	names, err := w.runs("5 LOAD00000001.csv 1,1", "4 archive/C U,1,2")
	w.Must(err)
	w.writesAgo(time.Hour)
	w.put("data/"+names[1], []byte("Op,id,n\nU,1,2\n"))
	w.syncs("LOAD00000001.csv", []string{"id,n", "1,3"}, "1=3", manifest.DoubtLateFile)
}

// writeWholeLoad writes a full load of one part, and some change files.
func (f *reloadedFolder) writeWholeLoad(changes int) {
	f.task.loads++
	f.task.table = make(map[int]int)
	f.writePart(1, 1)
	for range changes {
		f.writeChanges()
	}
}

// retime writes files again. For each file, next returns its new time, or false to leave it alone.
func (f *reloadedFolder) retime(next func() (time.Time, bool)) {
	for _, files := range []map[string]*writtenFile{f.listed, f.archive} {
		for _, name := range slices.Sorted(maps.Keys(files)) {
			at, isWritten := next()
			if !isWritten {
				continue
			}
			body := files[name].body
			if strings.HasSuffix(name, ".gz") {
				body = gzipOf(body)
			}
			f.In.Now = func() time.Time { return at }
			f.put("data/"+name, body)
			f.story = append(f.story, fmt.Sprint("a person writes ", name, at.Format(" Jan 2 15:04:05")))
		}
	}
}
