package model_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/model"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/segments"
)

// world is a history under way, in the product and in the model.
type world struct {
	*product
	nature   nature
	t        *model.Topic // the model's newest version
	versions []*version   // the model's, by number
	values   int
	inputs   []input // that were sent, to be sent again

	expired manifest.Version // those before it are not kept, unless they are tagged or pinned
	tags    map[string]manifest.Version
	pins    map[manifest.Version]string
	gone    map[manifest.Version]bool // their objects may have been deleted

	heldAtErasure []manifest.Version // tagged or pinned when the last erasure was committed

	counted    map[string][]model.Line // the input that each source has counted last
	imported   segments.Position       // of the last record of an import
	keysAgree  bool                    // a record of a mapped log has had the plain key of its row
	drops      bool                    // the topic remembers the drop of a mapped source
	continued  map[int64]bool          // ledgers that several imports of offsets have added to
	hasExpired bool                    // a run has dropped a message because of its age

	bulkFiles  int                     // that were drawn
	bucket     mem.Store               // has those that cycles read
	killedJobs map[manifest.JobID]bool // imports that have left objects

	rebuiltIn manifest.Version // of the last rebuild, or 0

	promised  manifest.Version // trims have left time travel to this version, and to all later ones
	lacksBase bool             // the last trim has kept none

	foldDoubtRestoredIn manifest.Version // of the last restore that has brought the doubt changed_fold back, or 0

	isRebuiltByEvent bool // a rebuild may have applied deletes that had lost by their event time

	eager, lazy followers // look after each step, and after some
	copied      *version
	tables      map[string]*table
	foreign     []foreign
	broker      *broker
	atEnd       []func()

	wantsHistory bool
	historyTopic *manifest.Topic // nil until it is switched on

	isPublishing bool // a slow publish waits

	readers []*reader
	fold    func(*model.Topic, time.Time) (string, map[string]int64) // how the model compacts, maybe with a fault
	asked   asked
	named   map[string]bool // objects that a version names, or has named
	reached map[string]int  // what has happened, and how often
	story   []string        // what was done so far
}

// version is one of the topic, with its lists as they are asked for.
type version struct {
	number manifest.Version
	*model.Topic
	lists map[model.View][]segments.Message
}

type input struct {
	lines  []model.Line
	source string
}

func fail(format string, args ...any) { panic(mismatch(fmt.Sprintf(format, args...))) }

func must(err error) {
	if err != nil {
		fail("%v", err)
	}
}

func newWorld(settings []string, n nature) *world {
	drawn := manifest.DefaultSettings()
	for _, s := range settings {
		drawn, _ = drawn.With(s)
	}
	if drawn.Validate() != nil {
		settings = append(slices.Clip(settings), "fold=last")
	}
	p := newProduct(settings)
	w := &world{
		product: p, nature: n, fold: (*model.Topic).Compact,
		t:    model.New(p.Head().Settings),
		tags: map[string]manifest.Version{}, pins: map[manifest.Version]string{}, gone: map[manifest.Version]bool{},
		named: map[string]bool{}, reached: map[string]int{}, killedJobs: map[manifest.JobID]bool{},
		counted: map[string][]model.Line{}, imported: segments.None, continued: map[int64]bool{}, tables: map[string]*table{},
	}
	w.plant(w.Store, "notes.txt", "tables/notes.txt", "tables/orders-2024/part-0.parquet", string(w.ID())+"/notes.txt")
	w.commit(w.t)
	return w
}

// commit makes t the next version of the model. Its time is the clock, but
// never goes back.
func (w *world) commit(t *model.Topic) {
	if w.Now.After(t.Time) {
		t.Time = w.Now
	}
	w.t = t
	w.versions = append(w.versions, &version{manifest.Version(len(w.versions)), t.Clone(), map[model.View][]segments.Message{}})
}

// catchUp adds the versions of the product that change no answer.
func (w *world) catchUp() {
	for head := w.Head().Version; w.newest().number < head; {
		w.commit(w.t)
	}
}

func (w *world) newest() *version { return w.versions[len(w.versions)-1] }

// held lists the versions that are tagged or pinned.
func (w *world) held() []manifest.Version {
	return slices.AppendSeq(slices.Collect(maps.Values(w.tags)), maps.Keys(w.pins))
}

// kept tells whether a version can still be opened.
func (w *world) kept(v manifest.Version) bool {
	return v >= w.expired || slices.Contains(w.held(), v)
}

// reach counts what a history has come to, so that it can be seen that random
// ones come to everything.
func (w *world) reach(what string) { w.reached[what]++ }

func (w *world) tell(format string, args ...any) {
	w.story = append(w.story, fmt.Sprintf(format, args...))
}

// take takes one step, up to a few seconds after the one before.
func (w *world) take(s *step) {
	w.Now = w.Now.Add(time.Duration(s.seed%3) * time.Second)
	w.takeNow(s)
}

func (w *world) takeNow(s *step) {
	d := newDice(s.seed)
	w.reach(s.kind)
	switch s.kind {
	case "ingest":
		in := input{lines: drawLines(d, w.nature, w.t, w.Now, &w.values)}
		if d.oneIn(w.nature.sources) {
			in.source = fmt.Sprint("source ", len(w.inputs)) // which "again" may repeat
			if d.oneIn(4) {
				in.source = "source"
			}
		}
		w.takeIngest(s, in)
	case "again":
		w.takeIngest(s, w.drawAgain(d))
	case "settle":
		w.takeIngest(s, input{lines: drawEnds(d, w.t)})
	case "run":
		w.policy = drawPolicy(d)
		w.takeRun()
	case "keep all":
		w.takeKeepAll()
	case "rebuild":
		w.takeRebuild(d)
	case "rewrite":
		w.takeRewrite(d)
	case "dense":
		w.takeDense(d)
	case "point":
		w.takePoint()
	case "trim":
		w.takeTrim()
	case "set":
		w.takeSet(drawSetting(d))
	case "clock":
		var next string
		w.Now, next = w.drawClock(d)
		w.tell("the clock is set to %s", w.Now.Format(time.RFC3339Nano))
		if next != "" {
			w.takeNow(&step{kind: next, seed: d.Uint64()})
		}
	case "collect":
		w.takeCollect(drawKeep(d, w.Now), d.oneIn(2), !d.oneIn(5))
	case "snapshot":
		w.takeSnapshot(d)
	case "sync":
		w.takeSync(d)
	case "import":
		w.takeImport(d)
	case "bulk import":
		w.takeBulkImport(d)
	case "bulk sync":
		w.takeBulkSync(d)
	case "restore":
		w.takeRestore(d)
	case "publish":
		w.takePublish(d)
	case "mishap":
		w.takeMishap(d)
	case "hold":
		w.takeHold(d)
	case "erase":
		w.takeErase([]byte(keys[d.IntN(w.nature.keys)]))
	}
}

// wantNoOrphans wants every object of data to be named by a version: a job that
// ended, well or not, leaves nothing else.
func (w *world) wantNoOrphans() {
	m := w.Head()
	for object := range testtopic.ObjectsOf(m) {
		w.named[object] = true
	}
	for e, err := range w.Store.List(ctx, string(w.ID())+"/", "") {
		must(err)
		_, name, _ := strings.Cut(e.Key, "/")
		if folder, _, _ := strings.Cut(name, "/"); strings.Contains("d x b", folder) && !w.named[name] {
			fail("no version names %s", name)
		}
	}
}
