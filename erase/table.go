package erase

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
	"github.com/ledgerfold/ledgerfold/segments/parquet"
)

// table is a table of a topic, with the files of all its versions and of runs that were killed.
//
// It is judged by the rows in its Parquet files. That needs no knowledge of its format, and also finds keys
// that the topic has forgotten. A table that cannot be read from here is judged by its last purge.
type table struct {
	manifest.Place // without an address, it is in the store
	finder         *finder
	origin         *finder // whose keys the rows have: finder, or for dead letters that of their topic
	settings       Settings

	objects objstore.Store // nil: there is no table, or it cannot be read
	hasKeys bool
	purged  *publish.Result
}

func isTable(p manifest.Place) bool {
	return p.Kind == manifest.PlaceDelta || p.Kind == manifest.PlaceIceberg || p.Kind == manifest.PlaceTable
}

func tablesOf(f, origin *finder, recorded []manifest.Place, s Settings) (tables []place) {
	for _, p := range append([]manifest.Place{{Kind: manifest.PlaceDelta}, {Kind: manifest.PlaceIceberg}}, recorded...) {
		if isTable(p) {
			tables = append(tables, &table{Place: p, finder: f, origin: origin, settings: s})
		}
	}
	return tables
}

func (t *table) name() Held {
	return Held{By: string(t.Kind), Place: cmp.Or(t.Address, manifest.TableFolder(t.Kind, t.finder.topic.Name()))}
}

func (t *table) look(ctx context.Context) ([]Held, error) {
	m, err := t.finder.topic.Latest(ctx)
	if err != nil {
		return nil, err
	}
	files, err := t.open(ctx)
	if err != nil && t.Catalog == "" && t.Kind != manifest.PlaceTable {
		t.origin.cellsOf().missedTable = true
	}
	if err != nil && t.Address != "" {
		return t.unread(ctx, m, err)
	}
	if err != nil {
		return nil, err
	}
	var found []string
	for _, e := range files {
		has, err := t.isIn(ctx, m, e)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			t.origin.cellsOf().missedTable = true
			t.hasKeys = errors.Is(err, parquet.ErrFile) // a damaged file may have them, and a purge deletes it
			return nil, fmt.Errorf("%s: %w", e.Key, err)
		}
		if has {
			found = append(found, e.Key)
		}
	}
	if t.hasKeys = len(found) > 0; !t.hasKeys {
		return t.lookAtLog(ctx, m)
	}
	h := t.name().because("files with the keys: %s", some(found))
	if slices.ContainsFunc(found, func(key string) bool { return publish.SegmentOf(key) == "" }) {
		h.Reason += "; a file that another program has put beside the table must be deleted by hand"
	}
	if t.Kind != manifest.PlaceDelta {
		h.Command = t.command()
	}
	return []Held{h}, nil
}

// lookAtLog looks for bounds of deleted files that are older than the last erasure. Only the log of
// a Delta table keeps bounds longer than their files.
func (t *table) lookAtLog(ctx context.Context, m *manifest.Manifest) ([]Held, error) {
	if t.Kind != manifest.PlaceDelta || t.objects == nil || m.ErasedIn == 0 {
		return nil, nil
	}
	key, err := (&delta.Table{Objects: t.objects}).StaleBounds(ctx, publish.DeltaApp, int64(m.ErasedIn))
	if t.hasKeys = key != ""; !t.hasKeys {
		return nil, err
	}
	return []Held{t.name().because("the statistics in %s may have erased values", key)}, nil
}

// clearLog deletes the bounds of deleted files. They may be all that is left of a key.
func clearLog(ctx context.Context, objects objstore.Store) error {
	log := delta.Table{Objects: objects}
	s, err := log.Latest(ctx)
	if err != nil || s.Property(publish.PropertyTopic) == "" {
		return err
	}
	return log.DeleteStaleBounds(ctx, s)
}

// open lists the data files of the table.
func (t *table) open(ctx context.Context) (files []objstore.Entry, err error) {
	topic := t.finder.topic
	t.objects, files, err = openTable(ctx, topic.Objects(), manifest.TableFolder(t.Kind, topic.Name()), t.Place, t.settings)
	if t.objects != nil && t.Address != "" && t.isOfOtherTopic(ctx) {
		t.objects, files = nil, nil // it was deleted, and another topic has got the folder
	}
	return files, err
}

// isOfOtherTopic reports whether the log of a Delta table names another topic.
func (t *table) isOfOtherTopic(ctx context.Context) bool {
	if t.Kind != manifest.PlaceDelta {
		return false
	}
	s, err := publish.NewDeltaLog(t.objects).Latest(ctx)
	return err == nil && s.Topic != "" && s.Topic != string(t.finder.topic.ID())
}

// openTable returns the folder and the data files of the table at a place. A place without an address is
// the given folder of store. The result is nil if there is no table.
func openTable(ctx context.Context, store objstore.Store, folder string, p manifest.Place, s Settings) (objects objstore.Store, files []objstore.Entry, err error) {
	switch {
	case p.Address == "":
		objects = objstore.Below(store, folder)
	case p.Kind == manifest.PlaceTable:
		return nil, nil, errors.New("a Go program has published it without an address")
	case p.Catalog != "":
		return nil, nil, errors.New("it is in a catalog")
	case s.OpenStore == nil:
		return nil, nil, errors.New("it is outside the store")
	default:
		if objects, err = s.OpenStore(ctx, p.Address); err != nil {
			return nil, nil, err
		}
	}
	hasLog := false
	for e, err := range objects.List(ctx, "", "") {
		switch {
		case err != nil:
			return nil, nil, err
		case strings.HasPrefix(e.Key, "_delta_log/"):
			hasLog = true
		case strings.HasSuffix(e.Key, ".parquet"):
			files = append(files, e)
		}
	}
	switch {
	case hasLog || len(files) > 0:
		return objects, files, nil
	case isElsewhere(p):
		return nil, nil, fmt.Errorf("it is on the machine %s", p.Host)
	}
	return nil, nil, nil
}

// unread judges a table that cannot be read. It has only rows of the versions since its last purge. So it
// has no erased key if that was after the erasure, and no other key if none of these versions has it.
func (t *table) unread(ctx context.Context, m *manifest.Manifest, cause error) ([]Held, error) {
	f, needed := t.finder, m.ExpiredBefore
	if f.onlyErased {
		needed = m.ErasedIn
	}
	// The purge of a table also counts for a record of its id.
	recorded, err := f.topic.Places(ctx)
	isPurged := slices.ContainsFunc(recorded, func(p manifest.Place) bool {
		return p.Kind == t.Kind && p.Address == t.Address && p.Purged >= needed
	})
	if err != nil || isPurged && !f.isNew {
		return nil, err
	}
	h := t.name().because("it needs a purge, and cannot be read here: %v; %s", cause, orForget(f.topic, t.Place))
	h.Command = t.command()
	return []Held{h}, nil
}

// command returns the command that purges the table.
func (t *table) command() string {
	return commandline.Publish(t.finder.topic.Name(), t.Place, "--purge")
}

// isIn reports whether a file has one of the keys, also in a row that is marked as deleted.
func (t *table) isIn(ctx context.Context, m *manifest.Manifest, e objstore.Entry) (has bool, err error) {
	segment := publish.SegmentOf(e.Key)
	if segment != "" && t.finder.found[segment] == nil {
		// A file has only rows of its segment, and the segments of the topic were searched.
		if isNamed, err := m.HasObject(ctx, segment); isNamed || err != nil {
			return false, err
		}
	}
	file, err := openTableFile(ctx, t.objects, e)
	if file == nil {
		return false, err
	}
	keys, unknown, err := t.keysIn(ctx, file)
	if err != nil || len(keys)+len(unknown) == 0 {
		return false, err
	}
	// A row after the erasure of its key is new. But the folder can have files of a deleted topic with the same name,
	// whose positions say nothing about that. Files of release 0.2.0 do not name their topic.
	f := t.finder
	hasOtherPositions := segment != "" && file.topic != f.topic.ID()
	name := cmp.Or(segment, e.Key)
	var receiptErr error
	count := func(indexes []int, at segments.Position) {
		for _, i := range indexes {
			isErased := f.erasures[i].Has(at) || hasOtherPositions && f.erasures[i].Job != ""
			if !isErased && receiptErr == nil {
				isErased, receiptErr = f.ahead.isErased(ctx, f.topic, f.erasures[i], name)
			}
			if !isErased && !hasOtherPositions && !at.After(m.Last) && f.isAfterOrigin(i, at) {
				continue
			}
			if at.After(m.Last) && (isErased || !f.onlyErased) {
				f.ahead.add(name)
			}
			has = f.counts(i, isErased) || has
		}
	}
	var first segments.Null[segments.Position]
	isWanted := func(row int) bool { return len(unknown) > 0 || keys[row] != nil }
	err = file.eachPosition(isWanted, func(row int, at segments.Position) {
		count(keys[row], at)
		if !first.Valid || at.Before(first.V) {
			first.V, first.Valid = at, true
		}
	})
	if first.Valid {
		count(unknown, first.V)
	}
	return has, cmp.Or(err, receiptErr)
}

// keysIn returns the indexes of the keys that each row of a file has, and of those that any row may have.
func (t *table) keysIn(ctx context.Context, file *tableFile) (keys map[int][]int, unknown []int, err error) {
	cells := t.origin.cellsOf()
	if file.keyType != "" {
		if err := cells.prepare(ctx, file.keyType); err != nil {
			return nil, nil, err
		}
	}
	keys = make(map[int][]int)
	err = file.eachKey(func(row int, key []byte) {
		if i, ok := t.origin.indexOf(key); ok {
			keys[row] = append(keys[row], i)
		}
	}, func(row int, cell []byte) {
		if indexes := cells.keysOf(file.keyType, cell); indexes != nil {
			keys[row] = append(keys[row], indexes...)
		}
	})
	return keys, cells.unknown(file), err
}

// clear purges a Delta table. After an erasure it does so even if no file has the keys: the commit stops a
// run that has read them before, and is about to publish them.
func (t *table) clear(ctx context.Context) error {
	if store := t.settings.Uploads; store != nil && t.Address == "" && t.finder.lastJob() != "" {
		for u, err := range store.Uploads(ctx, t.name().Place+"/") { // of runs that were killed, or will fail
			if err != nil {
				break // see eraser.uploads
			}
			if err := store.Abort(ctx, u); err != nil {
				return err
			}
		}
	}
	if t.Kind != manifest.PlaceDelta || t.objects == nil {
		return nil
	}
	// The table of a deleted topic with the same name is replaced only if it has the keys.
	if !t.hasKeys && (t.finder.lastJob() == "" || t.isOfOtherTopic(ctx)) {
		return clearLog(ctx, t.objects)
	}
	r, err := t.purge(ctx)
	if err == nil {
		t.purged = &r
	}
	if !t.hasKeys && errors.Is(err, publish.ErrOtherTable) {
		return nil
	}
	return err
}

// purge publishes the table with a purge. If a compaction has stopped inside a transaction of the source, it first
// compacts on, because a table must not show half of one.
func (t *table) purge(ctx context.Context) (publish.Result, error) {
	topic := t.finder.topic
	memory := topic.Env().MaxMemory
	o := publish.Options{Replace: t.Address == "", Purge: true, Place: t.Place, Memory: memory}
	r, err := publish.Run(ctx, topic, t.objects, o)
	if !errors.Is(err, publish.ErrInconsistent) {
		return r, err
	}
	if _, err := compactor.Run(ctx, topic, compactor.Job{Writer: t.settings.Writer, Policy: compactor.Policy{Memory: memory}}); err != nil {
		return r, err
	}
	return publish.Run(ctx, topic, t.objects, o)
}

func (t *table) report(r *Result) {
	if t.Address == "" && t.purged != nil {
		r.Table = t.purged
	}
}

// some lists the first of some names.
func some(names []string) string {
	const most = 5
	if len(names) <= most {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), len(names)-most)
}
