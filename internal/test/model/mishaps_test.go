package model_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/publish"
)

// takeMishap lets something happen to the table outside the store. Afterwards the table is up to date.
func (w *world) takeMishap(d dice) {
	w.publishToLake(jobs.PublishOptions{})
	pick(d, w.rollBack, w.loseObject, w.purgeOnWrongClock, w.overtakeByErasure)(d)
}

func (w *world) publishToLake(o jobs.PublishOptions) jobs.Published {
	w.tell("publish to %q, rebuild %v", lake, o.Rebuild)
	o.To = lake
	r, err := w.jobs.Publish(ctx, w.Topic.Topic, o)
	must(err)
	w.compacted()
	w.published(lake)
	w.wantNoOrphans() // it must see each version that names new objects, also within a step
	return r
}

// runOnLake publishes what is compacted by way of a store that has the table outside the store.
func (w *world) runOnLake(through objstore.Store, o publish.Options) error {
	o.Place = manifest.Place{Kind: manifest.PlaceDelta, Address: lake}
	_, err := publish.Run(ctx, w.Topic.Topic, through, o)
	return err
}

// rollBack lets a copy of the store go on and publish, and then continues with the store as it was.
func (w *world) rollBack(d dice) {
	want := w.tables[lake].want
	if len(want) == 0 {
		return
	}
	future := &mem.Store{Now: w.Store.Now}
	for _, e := range collect(w.Store.List(ctx, "", "")) {
		body, err := w.Store.Get(ctx, e.Key, e.Bytes)
		must(err)
		must(future.Put(ctx, e.Key, bytes.NewReader(body)))
	}
	topic, key := w.Through(future), pick(d, want...).Key
	w.tell("a copy of the store deletes %q and publishes to %q", key, lake)
	line := fmt.Sprintf(`{"key_base64":%q,"value":null}`, base64.StdEncoding.EncodeToString(key))
	_, err := ingest.Run(ctx, topic, strings.NewReader(line), ingest.Settings{})
	must(err)
	lost, err := w.jobs.Publish(ctx, topic, jobs.PublishOptions{To: lake})
	must(err)
	if lost.State != publish.StatePublished {
		return // the delete is held back, or has lost
	}
	for range d.IntN(3) { // the version numbers of the lost history get other commits
		w.takeNow(&step{kind: "ingest", seed: d.Uint64()})
		w.wantNoOrphans()
	}
	before := collect(w.lake.List(ctx, "", ""))
	w.tell("publish to %q", lake)
	_, err = w.jobs.Publish(ctx, w.Topic.Topic, jobs.PublishOptions{To: lake})
	w.compacted()
	w.wantNoOrphans()
	if err == nil {
		w.published(lake)
		w.checkTables()
	}
	if !errors.Is(err, publish.ErrOtherHistory) || !slices.Equal(before, collect(w.lake.List(ctx, "", ""))) {
		fail("a publish to the table of another history came to %v, want it refused without a change", err)
	}
	w.wantDamagedTable()
	rebuilt := w.publishToLake(jobs.PublishOptions{Rebuild: true})
	same("a rebuild tells of the other history", rebuilt.HadOtherHistory, true)
	w.tables[lake].takeover = fmt.Sprintf("_delta_log/%020d.json", rebuilt.TableVersion)
	w.reach("a store rolled back")
}

// loseObject deletes or cuts an object that the newest version of the table needs.
func (w *world) loseObject(d dice) {
	s, err := publish.NewDeltaLog(w.lake).Latest(ctx)
	must(err)
	var log []string // from the last checkpoint on
	for _, e := range collect(w.lake.List(ctx, "_delta_log/0", "")) {
		if strings.HasSuffix(e.Key, ".checkpoint.parquet") {
			log = nil
		}
		log = append(log, e.Key)
	}
	if strings.HasSuffix(log[0], ".checkpoint.parquet") && len(log) > 2 {
		log = slices.Delete(log, 1, 2) // the checkpoint has the content of its commit
	}
	files := make(map[string]int64) // how many bytes of each are needed
	for _, f := range s.Files {
		files[f.Path] = f.Size
		if v := f.Vector; v.Key != "" {
			files[v.Key] = max(files[v.Key], v.Offset+v.Bytes)
		}
	}
	key := pick(d, log[len(log)-1], pick(d, log...))
	if len(files) > 0 && d.oneIn(2) {
		key = pick(d, slices.Sorted(maps.Keys(files))...)
	}
	body, err := w.lake.Get(ctx, key, 1<<30)
	must(err)
	if t := w.tables[lake]; publish.SegmentOf(key) != "" {
		t.whole[key] = t.file(key)
	}
	must(w.lake.Delete(ctx, key))
	isCut := d.oneIn(2)
	if needed, isFile := files[key]; isCut {
		if !isFile {
			needed = int64(len(body)) - 1 // the end of the last line is not needed
		}
		body = body[:d.IntN(int(needed))]
		if d.oneIn(2) {
			body = body[:bytes.LastIndexByte(body, '\n')+1]
		}
		w.tell("%s of the table is cut to %d bytes", key, len(body))
		must(w.lake.Put(ctx, key, bytes.NewReader(body)))
	} else {
		w.tell("%s of the table is lost", key)
	}
	w.wantDamagedTable()
	// Without the entry of a rebuild, the table is again that of the other history, which a publish must not replace unasked.
	repair := jobs.PublishOptions{Rebuild: w.tables[lake].takeover == key}
	same("a publish tells of the repair", w.publishToLake(repair).Repaired > 0, true)
	if isCut && w.Head().ErasedIn > 0 {
		// Old versions keep what is left of the object. Nobody can tell whether that has an erased key, so verify asks for a purge.
		w.publishToLake(jobs.PublishOptions{Purge: true})
	}
	w.verify(false)
	w.reach("a table repaired")
}

func (w *world) wantDamagedTable() {
	if v, err := w.jobs.Verify(ctx, w.Topic.Topic, jobs.VerifyOptions{Quick: true}); !errors.Is(err, publish.ErrDamaged) {
		fail("verify came to %+v, %v, want a damaged table", v.Findings, err)
	}
	h, err := w.jobs.StateOf(ctx, w.Topic.Topic, w.Head(), nil)
	must(err)
	same("the health", h.State, "damaged")
}

// slowPublish is a publish that writes all files again, and waits before one of its requests to the table.
type slowPublish struct {
	resume   chan struct{}
	done     chan error
	isKilled atomic.Bool // after that request
}

// beginSlowly returns when the publish waits before its first write of a key with an ending, or has ended.
func (w *world) beginSlowly(ending string) *slowPublish {
	p := &slowPublish{resume: make(chan struct{}), done: make(chan error, 1)}
	waits, once := make(chan struct{}), new(sync.Once)
	store := fault.New(w.lake, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.HasSuffix(op.Key, ending) {
			var isFirst bool
			once.Do(func() { // other writes of that kind wait here, too
				isFirst = true
				close(waits)
				<-p.resume
			})
			if isFirst {
				return fault.None
			}
		}
		if p.isKilled.Load() {
			return fault.Before
		}
		return fault.None
	})
	go func() {
		err := w.runOnLake(store, publish.Options{Rebuild: true})
		once.Do(func() { close(waits) })
		p.done <- err
	}()
	<-waits
	return p
}

func (p *slowPublish) finish() error {
	close(p.resume)
	return <-p.done
}

// purgeOnWrongClock purges while the clock of the table's store stands still or steps back. A killed publish has
// left files before, and another one has written its files and is about to commit.
func (w *world) purgeOnWrongClock(d dice) {
	step := pick(d, 0, -2*time.Second, -time.Hour)
	w.tell("a purge between two publishes, while the clock of the store steps by %v", step)
	right, now := w.lake.Now, w.Now
	defer func() { w.lake.Now = right }()
	w.lake.Now = func() time.Time { return now }

	neverCommits := fault.New(w.lake, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Delete || op.Verb == fault.Put && strings.HasSuffix(op.Key, ".json") {
			return fault.Denied
		}
		return fault.None
	})
	same("the first publish fails", w.runOnLake(neverCommits, publish.Options{Rebuild: true}) != nil, true)
	left := collect(w.lake.List(ctx, "d/", ""))

	var later *slowPublish
	purging := fault.New(w.lake, func(op fault.Op) fault.Fault {
		if op.Verb == fault.List && op.Key == "" && later == nil {
			now = now.Add(step)
			later = w.beginSlowly(".json")
		}
		return fault.None
	})
	must(w.runOnLake(purging, publish.Options{Purge: true, Rebuild: true}))
	must(later.finish())
	w.published(lake)
	w.checkTables()
	for _, e := range left {
		if _, err := w.lake.Get(ctx, e.Key, e.Bytes); err == nil {
			fail("the purge has left %s", e.Key)
		}
	}
	w.reach("a purge on a wrong clock")
}

// overtakeByErasure erases a key while a publish that has read it waits. That publish then ends, or is killed
// after one more write.
func (w *world) overtakeByErasure(d dice) {
	w.takeSet("min_lag=0s")
	w.publishToLake(jobs.PublishOptions{})
	want := w.tables[lake].want
	if len(want) == 0 {
		return
	}
	key, ending, isKilled := pick(d, want...).Key, pick(d, ".parquet", ".json"), d.oneIn(2)
	w.tell("a publish waits before it puts a %s; it is killed after that: %v", ending, isKilled)
	slow := w.beginSlowly(ending)
	if d.oneIn(2) { // the erasure frees the version number that it is about to take
		w.publishToLake(jobs.PublishOptions{Rebuild: true})
	}
	erased, waited := w.reached["a key erased"], w.reached["an erasure that waits"]
	w.isPublishing = true
	w.takeErase(key)
	w.isPublishing = false
	slow.isKilled.Store(isKilled)
	if err := slow.finish(); !isKilled {
		must(err)
	}
	if w.reached["a key erased"] > erased {
		if w.reached["an erasure that waits"] == waited {
			w.erasedInTables(key) // it has promised that
		}
		if isKilled {
			w.sweepAsUpkeep()
		}
		w.erasedInTables(key)
		stale, err := (&delta.Table{Objects: w.lake}).StaleBounds(ctx, publish.DeltaApp, int64(w.Head().ErasedIn))
		must(err)
		same("the log entry with erased bounds", stale, "")
		w.reach("a publish overtaken by an erasure")
	}
	begun, err := w.Publishings(ctx)
	must(err)
	for _, p := range begun { // as a collection does a day later
		must(w.EndPublishing(ctx, p))
	}
	w.published(lake)
}

// sweepAsUpkeep does what the upkeep of sync does after a killed publish.
func (w *world) sweepAsUpkeep() {
	held, err := w.jobs.HeldAfterPublishes(ctx, w.Topic.Topic)
	must(err)
	if _, err := w.jobs.PurgeHeld(ctx, w.Topic.Topic, jobs.PublishOptions{To: lake}, held); !errors.Is(err, erase.ErrHeld) {
		must(err)
	}
}
