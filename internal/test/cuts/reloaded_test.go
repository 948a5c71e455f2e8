package cuts_test

import (
	"bytes"
	"compress/gzip"
	"fmt"
	"maps"
	"math/rand/v2"
	"path"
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

// DMS does not say to which full load a file belongs, so no import is right for every folder. This test draws all that a task can do to its
// folder, and checks after each cycle what docs/reference/files.md promises:
//
//   - The table is right or suspect, unless the files that the cycles have seen could also be those of a single load.
//   - A task that clears its folder causes no doubt, unless a cycle runs during a load, or a load repeats the rows of a part.
//   - Neither does a person who archives, compresses or copies its files.
//   - A resync of a right table leaves it right or suspect, with the same exception as a cycle.
//   - A resync makes the table right once the old files are removed.
func TestATableOfDMSIsRightOrSuspect(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/', " + dmsOptions)
		f := newReloadedFolder(w)
		for range 2 + r.IntN(3) {
			f.load()
		}
		f.cycle()
		f.checkRemedy()
	}
	forSeeds(t, tier.Rounds(t, 3, 15, 45), test)
	for _, seed := range []int{820000243, 820000607, 820002342} { // rare: a copy with one time, a killed touch, an archive path used again
		withSeed(t, seed, test)
	}
}

// Shards are loaded one after the other, each in its own way, so the changes of one are older than the load of the next.
func TestTheLoadOfAShardIsNoReloadOfAnother(t *testing.T) {
	t.Parallel()
	forSeeds(t, tier.Rounds(t, 1, 5, 15), func(t *testing.T, r *rand.Rand) {
		w := &world{pipelinetest.NewWorld(t, ""), r}
		w.reads("from: 's3://in/data/', " + dmsOptions)
		d := &dmsTask{Rand: r, now: time.Now().Add(-30 * 24 * time.Hour).UTC()}
		var want []string
		write := func(name string, columns []string, row ...any) {
			f := d.file(name, columns, [][]any{row})
			w.In.Now = func() time.Time { return f.written }
			w.put("data/"+f.name, f.body)
			want = append(want, fmt.Sprint(len(want), "=1"))
		}
		for _, shard := range pick(r, []string{"eu/", "us/"}, []string{"us/", "eu/"}, []string{"shard/1/", "shard/2/"}, []string{"b/orders/", "a/orders/"}) {
			d.ending = pick(r, "csv", "parquet")
			shape, dateFolders := pick(r, loadShapes...), pick(r, "", "2006/01/02/")
			for series := range r.IntN(shape.mostSeries + 1) {
				write(shard+fmt.Sprintf(shape.path, series+1, 1), []string{"#id", "#n"}, len(want), 1)
			}
			for range r.IntN(3) {
				write(shard+d.now.Format(dateFolders+"20060102-150405000"), []string{"Op", "#id", "#n"}, "I", len(want), 1)
			}
		}
		if len(want) > 0 {
			w.Must(w.cycle())
			slices.Sort(want)
			w.has("n", strings.Join(want, " "))
		}
	})
}

// loadShapes are the paths of parts, with the numbers of a series and of a part.
var loadShapes = []struct {
	path       string
	mostSeries int
	countsOnce bool // the segments share one count of parts
}{
	{"LOAD%08[2]d", 1, false}, {"LOAD%05[2]d", 1, false}, {"LOAD_%d_%08d", 3, false}, {"SEGMENT%d_LOAD%08d", 3, false},
	{"SEGMENT%d_LOAD%08d", 3, true}, {"p%d/LOAD%08d", 3, false}, {"p%d/s1/LOAD%08d", 3, false},
}

// writtenFile is one version of a file.
type writtenFile struct {
	dmsFile
	load   int
	layout string // the names and the format of its load; "" for a change file
	series int
	part   int
	ids    []int

	hasTimeOfDMS       bool
	seenIn, lastSeenIn int // the first and the last cycle that have listed it, counted from 1
}

// reloadedFolder is a task of DMS whose folder is imported while it writes.
type reloadedFolder struct {
	*world
	task  *dmsTask
	shape int

	archiveName  string
	dateFolders  string // a layout of time
	uploadLag    time.Duration
	clearsOneIn  int  // of so many loads; 0 for none
	isTidied     bool // a person removes imported files
	isKept       bool // a person archives or copies them
	repeatsRows  bool
	cyclesInLoad bool

	files   []*writtenFile
	listed  map[string]*writtenFile // where DMS has written them
	archive map[string]*writtenFile
	cycles  int
	wasEasy bool // so far nothing may cause a doubt
	story   []string
}

func newReloadedFolder(w *world) *reloadedFolder {
	r := w.Rand
	f := &reloadedFolder{
		world: w, listed: make(map[string]*writtenFile), archive: make(map[string]*writtenFile), shape: r.IntN(len(loadShapes)),
		task:        &dmsTask{Rand: r, now: time.Now().Add(-30 * 24 * time.Hour).UTC(), ending: pick(r, "csv", "parquet"), listed: make(map[string]int)},
		dateFolders: pick(r, "", "", "2006/01/02/", "20060102/"), uploadLag: pick(r, 0, 0, 10*time.Minute), clearsOneIn: pick(r, 0, 1, 1, 2),
		archiveName: pick(r, "archive/", "archive/", "kept/"), isTidied: r.IntN(4) == 0, isKept: r.IntN(3) == 0, repeatsRows: r.IntN(3) == 0, cyclesInLoad: r.IntN(2) == 0,
	}
	f.wasEasy = !f.isTidied && !f.cyclesInLoad
	return f
}

// load writes a full load and its changes. The task may be restarted before the load is complete.
func (f *reloadedFolder) load() {
	d := f.task
	d.loads++
	f.wasEasy = f.wasEasy && (d.loads == 1 || (f.clearsOneIn == 1 && !f.repeatsRows))
	d.now = d.now.Add(pick(f.Rand, time.Minute, 3*time.Hour, 3*time.Hour))
	if f.IntN(3) == 0 {
		f.shape = f.IntN(len(loadShapes))
	}
	if f.IntN(5) == 0 {
		d.ending = pick(f.Rand, "csv", "parquet")
	}
	if f.clearsOneIn > 0 && f.IntN(f.clearsOneIn) == 0 {
		f.remove("DMS", func(*writtenFile) bool { return true })
	}
	d.table = make(map[int]int)
	var order []int // of the series, once for each part
	for series := range loadShapes[f.shape].mostSeries {
		order = append(order, slices.Repeat([]int{series + 1}, f.IntN(3))...)
	}
	if len(order) == 0 {
		order = []int{1}
	}
	f.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	parts := make(map[int]int)
	for i, series := range order {
		parts[series]++
		if loadShapes[f.shape].countsOnce {
			parts[series] = i + 1
		}
		f.writePart(series, parts[series])
		if f.IntN(20) == 0 {
			return
		}
		if f.cyclesInLoad && f.IntN(3) == 0 {
			f.cycle()
		}
	}
	for changes := pick(f.Rand, 0, 0, 1, 2); ; changes-- {
		if f.IntN(2) == 0 {
			f.cycle()
			f.keepHouse()
		}
		if changes == 0 {
			return
		}
		f.writeChanges()
	}
}

func (f *reloadedFolder) writePart(series, part int) {
	d, shape := f.task, loadShapes[f.shape]
	id, n := pick(f.Rand, 1+f.IntN(5), 100*series+part), d.loads
	if f.repeatsRows && f.IntN(2) == 0 {
		id, n = 100*series+part, 0
	}
	if _, exists := d.table[id]; exists {
		id = 100*series + part
	}
	written := &writtenFile{load: d.loads, layout: shape.path + "." + d.ending, series: series, part: part}
	var rows [][]any
	if !f.repeatsRows || f.IntN(8) > 0 {
		rows, written.ids, d.table[id] = [][]any{{id, n}}, []int{id}, n
	}
	written.dmsFile = d.file(fmt.Sprintf(shape.path, series, part), []string{"#id", "#n"}, rows)
	f.write(written)
}

func (f *reloadedFolder) writeChanges() {
	d := f.task
	d.change()
	written := &writtenFile{dmsFile: d.steps[len(d.steps)-1].files[0], load: d.loads}
	for _, row := range written.rows {
		var op string
		var id, n, before int
		_, err := fmt.Sscanf(row, `{"Op":%q,"id":%d,"n":%d,"BI_id":%d}`, &op, &id, &n, &before)
		f.Must(err)
		written.ids = append(written.ids, id, before)
	}
	written.hasTimeOfDMS = f.uploadLag == 0
	written.name = written.written.Format(f.dateFolders) + written.name
	written.written, d.now = written.written.Add(f.uploadLag), d.now.Add(f.uploadLag)
	f.write(written)
}

func (f *reloadedFolder) write(file *writtenFile) {
	f.In.Now = func() time.Time { return file.written }
	f.put("data/"+file.name, file.body)
	f.files, f.listed[file.name] = append(f.files, file), file
	f.story = append(f.story, fmt.Sprint("load ", file.load, ": ", file.dmsFile))
}

func (f *reloadedFolder) remove(who string, matches func(*writtenFile) bool) {
	for _, files := range []map[string]*writtenFile{f.listed, f.archive} {
		for _, name := range slices.Sorted(maps.Keys(files)) {
			if matches(files[name]) {
				delete(files, name)
				f.removes(name)
				f.story = append(f.story, fmt.Sprint(who, " removes ", name))
			}
		}
	}
}

// keepHouse may do something that must not change the table. It follows a cycle, and ends with one.
func (f *reloadedFolder) keepHouse() {
	d := f.task
	files := slices.SortedFunc(maps.Values(f.listed), func(a, b *writtenFile) int { return a.written.Compare(b.written) })
	hasOldFiles := slices.ContainsFunc(files, func(file *writtenFile) bool { return file.load < d.loads })
	if !f.isKept || hasOldFiles {
		return
	}
	d.now = d.now.Add(pick(f.Rand, time.Minute, 2*time.Hour))
	at := d.now
	f.In.Now = func() time.Time { return at }
	d.now = d.now.Add(time.Minute)
	isCopy, keepsParts, isCompressed := f.IntN(3) == 0, f.IntN(2) == 0, f.IntN(2) == 0 && d.ending == "csv"
	if !slices.ContainsFunc(files, func(file *writtenFile) bool { return len(file.rows) > 0 }) {
		isCopy = false // only its time shows that a load without rows is new
	}
	if isCopy {
		d.now = d.now.Add(time.Hour) // an earlier load would look like the rest of the copy
	}
	for _, file := range files {
		name, body := f.archiveName+file.name, file.body
		switch {
		case isCopy:
			name, file.written, file.hasTimeOfDMS = file.name, at, false
		case keepsParts && file.layout != "":
			continue
		case isCompressed:
			name, body = name+".gz", gzipOf(body)
		}
		f.put("data/"+name, body)
		f.story = append(f.story, fmt.Sprint("a person writes ", name, at.Format(" Jan 2 15:04")))
		if !isCopy {
			f.removes(file.name)
			delete(f.listed, file.name)
			f.archive[name] = file
		}
	}
	f.cycle()
}

func gzipOf(body []byte) []byte {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	_, _ = w.Write(body) // a buffer does not fail
	_ = w.Close()
	return packed.Bytes()
}

// cycle runs one, and checks the keys whose files the cycles could tell apart.
func (f *reloadedFolder) cycle() {
	f.cycles++
	for _, file := range f.listed {
		if file.seenIn == 0 {
			file.seenIn = f.cycles
		}
		file.lastSeenIn = f.cycles
	}
	f.checkCycle(f.hiddenKeys())
}

// checkCycle runs a cycle, perhaps after one that is killed, and checks all keys but the hidden ones.
func (f *reloadedFolder) checkCycle(hidden map[int]bool) {
	if f.IntN(4) == 0 {
		at := f.Int64N(40)
		f.kill(at)
		f.story = append(f.story, fmt.Sprint("a cycle is killed at request ", at))
	}
	err := f.world.cycle()
	o := f.outcome("n")
	f.story = append(f.story, fmt.Sprintf("a cycle gives %s %s %q %v", o.rows, o.doubts, o.reasons, err))
	isSuspect := err != nil || slices.ContainsFunc(o.doubts, func(kind manifest.DoubtKind) bool { return kind != manifest.DoubtLostColumn })
	f.wasEasy = f.wasEasy && len(hidden) == 0
	switch wrong := f.wrongKeys(o.rows); {
	case isSuspect && f.wasEasy:
		f.fail("the doubt is needless")
	case !isSuspect && slices.ContainsFunc(wrong, func(id int) bool { return !hidden[id] }):
		f.fail(fmt.Sprint("the keys ", wrong, " are wrong"))
	}
	if f.isTidied && err == nil && f.IntN(2) == 0 {
		keepsParts := f.IntN(2) == 0
		f.remove("a person", func(file *writtenFile) bool { return !keepsParts || file.layout == "" })
	}
}

func (f *reloadedFolder) fail(what string) {
	f.Fatalf("%s; the table is %v\n%s", what, f.task.table, strings.Join(f.story, "\n"))
}

func (f *reloadedFolder) wrongKeys(rows []string) (wrong []int) {
	missing := maps.Clone(f.task.table)
	for _, row := range rows {
		var id, n int
		_, err := fmt.Sscanf(row, "%d=%d", &id, &n)
		f.Must(err)
		if want, exists := missing[id]; !exists || want != n {
			wrong = append(wrong, id)
		}
		delete(missing, id)
	}
	return append(wrong, slices.Sorted(maps.Keys(missing))...)
}

// hiddenKeys returns the keys of the old files that no cycle could tell from those of the last load.
func (f *reloadedFolder) hiddenKeys() map[int]bool {
	seen := slices.DeleteFunc(slices.Clone(f.files), func(file *writtenFile) bool { return file.seenIn == 0 })
	hidden := make(map[int]bool)
	for _, old := range seen {
		isBetrayed := slices.ContainsFunc(seen, func(witness *writtenFile) bool {
			return witness.load >= old.load && !f.seemsOfEarlierLoad(witness, seen) && slices.ContainsFunc(seen, func(part *writtenFile) bool {
				isNoNewer := !old.written.After(witness.written) && min(old.lastSeenIn, witness.lastSeenIn) >= part.seenIn
				wasReadBefore := !slices.ContainsFunc(seen, func(later *writtenFile) bool {
					return later.load > witness.load && later.seenIn <= old.seenIn
				})
				return (isNoNewer && continuesOlderSeries(witness, part)) || ((isNoNewer || wasReadBefore) && f.showsNewLoad(part, witness, seen))
			})
		})
		for _, id := range old.ids {
			hidden[id] = hidden[id] || (old.load < f.task.loads && !isBetrayed)
		}
	}
	for _, part := range seen {
		for _, id := range part.ids {
			hidden[id] = hidden[id] || (part.load == f.task.loads && wasRemovedEarly(part, seen))
		}
	}
	maps.DeleteFunc(hidden, func(_ int, isHidden bool) bool { return !isHidden })
	return hidden
}

// wasRemovedEarly reports whether a part was gone when a cycle saw a later part of its load, which may then look like the start of another.
func wasRemovedEarly(part *writtenFile, seen []*writtenFile) bool {
	return slices.ContainsFunc(seen, func(later *writtenFile) bool {
		return later.load == part.load && later.layout != "" && later.seenIn > part.lastSeenIn
	})
}

// seemsOfEarlierLoad reports whether a cycle saw a part before anything showed that its load had begun, or has missed it afterwards.
func (f *reloadedFolder) seemsOfEarlierLoad(part *writtenFile, seen []*writtenFile) bool {
	return wasRemovedEarly(part, seen) || slices.ContainsFunc(seen, func(later *writtenFile) bool {
		overwrites := func(older *writtenFile) bool { return older.name == later.name && f.showsNewLoad(later, older, seen) }
		return later.load == part.load && later.seenIn > part.seenIn && slices.ContainsFunc(seen, overwrites)
	})
}

// showsNewLoad reports whether a part cannot be of the same load as an older file.
func (f *reloadedFolder) showsNewLoad(part, older *writtenFile, seen []*writtenFile) bool {
	if part.layout == "" || part.load <= older.load {
		return false
	}
	var before *writtenFile // the last version of the part that a cycle has seen
	for _, file := range seen {
		if file.name == part.name && file.load < part.load {
			before = file
		}
	}
	looksMoved := before == nil && slices.ContainsFunc(seen, func(file *writtenFile) bool {
		return file.seenIn < part.seenIn && path.Base(file.name) == path.Base(part.name) && len(part.rows) > 0 && slices.Equal(file.rows, part.rows)
	})
	looksTouched := before != nil && slices.Equal(before.rows, part.rows)
	looksAppended := before != nil && len(before.rows) == 0
	isClearlyOlder := part.written.Sub(older.written) > time.Hour
	folder, olderFolder := path.Dir("/"+part.name)+"/", path.Dir("/"+older.name)+"/"
	isAbove := func(upper, lower string) bool { return strings.HasPrefix(lower, strings.Replace(upper, "//", "/", 1)) }
	switch {
	case older == before:
		return !looksTouched && !looksAppended
	case part.part != 1, looksMoved:
		return false
	case older.layout == "":
		return !looksTouched && (isClearlyOlder || older.hasTimeOfDMS)
	}
	// If its rows are now in a folder beside the part, a person may have moved the older one there, and added a second shard.
	seemsMovedAside := slices.ContainsFunc(seen, func(file *writtenFile) bool {
		isSame := path.Base(file.name) == path.Base(older.name) && len(older.rows) > 0 && slices.Equal(file.rows, older.rows)
		return isSame && file.load == part.load && file.name != older.name && older.lastSeenIn < file.seenIn
	})
	isNested := older.part == 1 && !seemsMovedAside && (isAbove(folder, olderFolder) || isAbove(olderFolder, folder))
	return older.layout != part.layout && (folder == olderFolder || isNested)
}

// continuesOlderSeries reports whether a part is clearly older than the first part of its series.
func continuesOlderSeries(part, first *writtenFile) bool {
	isOfSeries := part.layout == first.layout && part.series == first.series
	return isOfSeries && first.part == 1 && part.part > 1 && first.written.Sub(part.written) > time.Hour
}

// checkRemedy resyncs the topic, before and after it removes the old files.
func (f *reloadedFolder) checkRemedy() {
	if f.isTidied {
		return
	}
	if len(f.wrongKeys(f.outcome("n").rows)) == 0 && f.IntN(2) == 0 {
		hidden := f.hiddenKeys() // these can be right by the chance of the order in which the cycles saw their files
		o, err := f.resync("")
		if err == nil && len(o.doubts) == 0 && slices.ContainsFunc(f.wrongKeys(o.rows), func(id int) bool { return !hidden[id] }) {
			f.fail("a resync has broken the table")
		}
	}
	f.remove("a person", func(file *writtenFile) bool { return file.load < f.task.loads })
	if o, err := f.resync(resync.Delete); err != nil || len(o.doubts) > 0 || len(f.wrongKeys(o.rows)) > 0 {
		f.fail("the remedy does not work")
	}
}

func (f *reloadedFolder) resync(missing resync.Missing) (outcome, error) {
	_, err := f.Try(f.Context(), pipeline.Env{Resync: "t", Missing: missing})
	f.Must(err)
	err = f.world.cycle()
	o := f.outcome("n")
	f.story = append(f.story, fmt.Sprintf("a resync gives %s %s %q %v", o.rows, o.doubts, o.reasons, err))
	return o, err
}
