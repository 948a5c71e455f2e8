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

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A topic has read a full load and its changes. DMS overwrites that load, with at least one new row, and leaves the changes. A copy or a touch
// then gives the files other times, which no longer show what is old. The table must be right or suspect, and the remedy must work.
func TestNewTimesDoNotHideThatALoadReplacesChanges(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/', " + dmsOptions)
		f := newReloadedFolder(w)
		f.isTidied, f.wasEasy = false, false
		f.uploadLag = pick(r, 0, 0, 10*time.Minute, -9*time.Hour) // the names can be in another time zone
		parts := 1 + r.IntN(3)
		f.writeWholeLoad(parts, 1+r.IntN(3))
		f.cycle()
		f.keepHouse()

		f.task.now = f.task.now.Add(pick(r, time.Minute, 3*time.Hour))
		f.writeWholeLoad(parts+r.IntN(2), r.IntN(3))
		end := f.task.now
		start := end.Add(pick(r, 0, 0, 0, -100*time.Hour))
		if r.IntN(3) > 0 {
			f.retime(func() (time.Time, bool) {
				return start.Add(pick(r, 0, 0, time.Second, 10*time.Minute, 2*time.Hour)), start.Before(end) || r.IntN(5) > 0
			})
		}
		for range 2 {
			f.checkCycle(nil)
		}
		if len(f.wrongKeys(f.outcome("n").rows)) == 0 && r.IntN(2) == 0 {
			f.checkOldChangesStayOut(end.Add(3 * time.Hour))
		}
		f.checkRemedyOfCopy(end.Add(3 * time.Hour))
	}
	forSeeds(t, tier.Rounds(t, 4, 20, 60), test)
	withSeed(t, 870000077, test) // rare: the copy has an archived part without rows
	withSeed(t, 920000275, test) // the same in a folder whose name shows no archive
}

// checkRemedyOfCopy is checkRemedy with the step that the manual gives for a doubt that returns: all files get one time.
func (f *reloadedFolder) checkRemedyOfCopy(at time.Time) {
	f.remove("a person", func(file *writtenFile) bool { return file.load < f.task.loads })
	if o, err := f.resync(resync.Delete); err != nil || len(o.doubts) > 0 {
		f.retime(func() (time.Time, bool) { return at, true })
	}
	f.checkRemedy()
}

// checkOldChangesStayOut acknowledges the doubts of a right table. A copy of the folder must then leave it right.
func (f *reloadedFolder) checkOldChangesStayOut(copiedAt time.Time) {
	f.acknowledges()
	f.story = append(f.story, "a person acknowledges the doubts")
	f.retime(func() (time.Time, bool) { return copiedAt, true })
	f.checkCycle(nil)
	if len(f.wrongKeys(f.outcome("n").rows)) > 0 {
		f.fail("the copy has broken the table")
	}
}

func (w *world) acknowledges() {
	settle := manifest.Settle{Kinds: manifest.DoubtKinds(), Through: w.Latest("t").Version}
	_, err := w.Topic("t").Commit(w.Context(), manifest.Change{Edit: settle})
	w.Must(err)
}

// writeWholeLoad writes a full load and some change files. One part has a row that no earlier load had. The others may have no rows, or the
// same row in each load.
func (f *reloadedFolder) writeWholeLoad(parts, changes int) {
	d, shape := f.task, loadShapes[f.shape]
	d.loads++
	d.table = make(map[int]int)
	differing := f.IntN(parts)
	for i := range parts {
		series, part := 1+i%shape.mostSeries, 1+i/shape.mostSeries
		var rows [][]any
		if i == differing || f.IntN(4) > 0 {
			d.table[i+1] = 0
			if i == differing {
				d.table[i+1] = d.loads
			}
			rows = [][]any{{i + 1, d.table[i+1]}}
		}
		file := d.file(fmt.Sprintf(shape.path, series, part), []string{"#id", "#n"}, rows)
		f.write(&writtenFile{dmsFile: file, load: d.loads, layout: shape.path + "." + d.ending, series: series, part: part})
	}
	for range changes {
		d.now = d.now.Add(max(0, -f.uploadLag))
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

// A copy can deliver the changes of a new load before that load.
func TestChangesThatArriveBeforeANewLoadCount(t *testing.T) {
	for name, c := range map[string]struct {
		ageOfName time.Duration
		doubts    []manifest.DoubtKind
	}{
		"with the time of DMS": {time.Hour, nil},
		"with another time":    {3 * time.Hour, []manifest.DoubtKind{manifest.DoubtLateFile}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, dmsOptions)
			_, err := w.runs("9 LOAD00000001.csv 1,1")
			w.Must(err)
			changes := w.writesAgo(c.ageOfName)
			w.writesAgo(time.Hour)
			w.syncs(changes, []string{"Op,id,n", "U,1,3"}, "1=3")
			w.writesAgo(2 * time.Hour)
			w.syncs("LOAD00000001.csv", []string{"id,n", "1,2", "2,2"}, "1=3 2=2", c.doubts...)
		})
	}
}

func TestANewShardBesideACopiedOneIsNoDoubt(t *testing.T) {
	w := newWorld(t, dmsOptions)
	names, err := w.runs("9 eu/LOAD00000001.csv 1,1", "8 eu/C U,1,2")
	w.Must(err)
	w.writesAgo(5 * time.Hour)
	w.put("data/"+names[0], []byte("id,n\n1,1\n"))
	w.syncs(names[1], []string{"Op,id,n", "U,1,2"}, "1=2")
	_, err = w.runs("2 us/LOAD00000001.csv 2,1", "1 us/C U,2,2")
	w.Must(err)
	w.has("n", "1=2 2=2")
}

func TestUnreadOldChangesStayOutAfterACopy(t *testing.T) {
	w := newWorld(t, dmsOptions)
	names, err := w.runs("9 C U,1,2", "5 LOAD00000001.csv 1,3")
	w.Must(err)
	w.has("n", "1=3", manifest.DoubtLateFile)
	w.acknowledges()
	w.writesAgo(time.Hour)
	w.put("data/"+names[0], []byte("Op,id,n\nU,1,2\n"))
	w.syncs(names[1], []string{"id,n", "1,3"}, "1=3")

	_, err = w.Try(w.Context(), pipeline.Env{Resync: "t"})
	w.Must(err)
	w.has("n", "1=3")
}

// A backup or a slow copy brings back a folder whose changes a load has replaced. The topic must not stay healthy without them.
func TestChangesThatComeBackAreRightOrSuspect(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/', " + dmsOptions)
		f := newReloadedFolder(w)
		f.isTidied, f.wasEasy, f.shape = false, false, 0
		f.writeWholeLoad(1, 1+r.IntN(3))
		if r.IntN(3) > 0 {
			f.cycle()
		}
		backup, table := slices.Clone(f.files), f.task.table

		clears := func() { f.remove("a person", func(*writtenFile) bool { return true }) }
		wasCleared := r.IntN(2) == 0
		if wasCleared {
			clears()
		}
		f.writeWholeLoad(1, r.IntN(2))
		f.cycle()
		if r.IntN(2) == 0 {
			f.remove("a person", func(file *writtenFile) bool { return file.load < f.task.loads })
			f.cycle()
		}
		if r.IntN(3) == 0 {
			_, err := f.resync(resync.Delete)
			f.Must(err)
		}
		f.acknowledges()
		clears()
		keepsTimes, folder := r.IntN(2) == 0, ""
		if keepsTimes || wasCleared { // otherwise it would look as if a person had archived the old changes before a third load
			folder = pick(r, "", "archive/")
		}
		r.Shuffle(len(backup), func(i, j int) { backup[i], backup[j] = backup[j], backup[i] })
		for _, file := range backup {
			if r.IntN(3) == 0 {
				_ = w.cycle() // the folder is incomplete, so only the end counts
			}
			file.load = f.task.loads
			if file.layout == "" {
				file.name = folder + file.name
			}
			if !keepsTimes {
				file.written = f.task.now
			}
			f.write(file)
		}
		f.task.table = table
		f.checkCycle(nil)
		f.checkRemedyOfCopy(f.task.now.Add(3 * time.Hour))
	}
	forSeeds(t, tier.Rounds(t, 2, 10, 30), test)
	withSeed(t, 313, test) // rare: a kill right after the commit of a move
}

func TestAnUnreadArchivedPartWithAnotherKindOfNameIsADoubt(t *testing.T) {
	for name, wasRead := range map[string]bool{"in a first cycle": false, "after its first part": true} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, dmsOptions)
			if wasRead {
				names, err := w.runs("9 LOAD00000001.csv 1,1")
				w.Must(err)
				w.removes(names...)
			}
			_, err := w.runs("8 archive/LOAD00000001.csv 1,1", "8 archive/LOAD00000002.csv 2,1", "5 SEGMENT1_LOAD00000001.csv 1,2", "4 C I,3,2")
			w.Must(err)
			w.Equal("the doubts", w.outcome("n").doubts, []manifest.DoubtKind{manifest.DoubtLateFile})

			w.removes("archive/LOAD00000001.csv", "archive/LOAD00000002.csv")
			w.SyncWith(pipeline.Env{Resync: "t", Missing: resync.Delete}, "")
			w.has("n", "1=2 3=2")
		})
	}
}

func TestTheCompressionOfAnArchivedPartIsIgnored(t *testing.T) {
	t.Run("an old part is a doubt", func(t *testing.T) {
		w := newWorld(t, dmsOptions)
		w.writesAgo(9 * time.Hour)
		w.put("data/archive/LOAD00000002.csv.gz", gzipOf([]byte("id,n\n2,1\n")))
		w.writesAgo(time.Hour)
		w.syncs("LOAD00000001.csv", []string{"id,n", "1,2"}, "1=2 2=1", manifest.DoubtLateFile)
	})
	t.Run("a second first part is a doubt within the hour", func(t *testing.T) {
		w := newWorld(t, dmsOptions)
		w.writesAgo(30 * time.Minute)
		w.put("data/archive/LOAD00000001.csv.gz", gzipOf([]byte("id,n\n2,1\n")))
		w.writesAgo(time.Minute)
		w.syncs("LOAD00000001.csv", []string{"id,n", "1,2"}, "1=2 2=1", manifest.DoubtLateFile)
	})
	t.Run("a part of the load is no doubt", func(t *testing.T) {
		w := newWorld(t, dmsOptions)
		w.writesAgo(2 * time.Minute)
		w.put("data/archive/LOAD00000002.gz.parquet", parquetOf(schemaOf("#id", "#n"), []string{`{"id":2,"n":1}`}))
		w.writesAgo(time.Minute)
		w.put("data/LOAD00000001.parquet", parquetOf(schemaOf("#id", "#n"), []string{`{"id":1,"n":1}`}))
		w.Must(w.cycle())
		w.has("n", "1=1 2=1")
	})
}

// Some archivers give all files the time 0.
func TestAChangeFileWithTheTimeZeroHasNotComeBackWhenItIsTouched(t *testing.T) {
	w, folder := newWorld(t, dmsOptions), t.TempDir()
	w.reads("from: '" + folder + "', " + dmsOptions)
	for _, at := range []time.Time{time.Unix(0, 0), time.Now().Add(-time.Hour)} {
		for name, text := range map[string]string{"LOAD00000001.csv": "id,n\n1,1\n", "20260105-100000000.csv": "Op,id,n\nU,1,2\n"} {
			w.Must(os.WriteFile(filepath.Join(folder, name), []byte(text), 0o600))
			w.Must(os.Chtimes(filepath.Join(folder, name), at, at))
		}
		w.Must(w.cycle())
		w.has("n", "1=2")
	}
}
