package erase

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/shell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Orphans searches the tables of deleted topics. A table outlives its topic, and then nothing can publish it again
// without some of its rows. It may also be the last copy of the other rows. So an erasure never deletes such a table:
// it reports the table until its owner has deleted it.
//
// An orphan in the store is found by its folder. One elsewhere is found by the note that KeepPlaces has left.
// There is no topic that could keep the digests of the keys, so Search also leaves a note of the files that
// have them. Check reports these files for as long as they exist. A table that cannot be searched gets a note, too, and
// Check reports it until it is gone or a later Search has read it.
type Orphans struct {
	Store   objstore.Store
	Address func(folder string) string // of a folder of Store, for people

	// Chooses reports whether the tables of the deleted topic with this name are looked at.
	Chooses func(topic string) bool

	Settings Settings // its OpenStore and DryRun count

	// Listed is called with the name of each topic that exists, whenever the orphans are listed. It can be nil.
	Listed func(topic string)
}

// Orphan is a table of a deleted topic that has one of the keys, or may have it.
type Orphan struct {
	Topic string
	Held
}

// Search looks for keys in the orphans. isMeant reports whether a stored key is one of keys, in any spelling.
func (o *Orphans) Search(ctx context.Context, keys [][]byte, isMeant func(key []byte) bool) (found []Orphan, err error) {
	notes, err := readNotes(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	outdated := slices.DeleteFunc(slices.Clone(notes), func(n note) bool { return !n.IsUnsearched || !o.Chooses(n.Topic) })
	tables, err := o.list(ctx, notes)
	if err != nil {
		return nil, fmt.Errorf("list the tables of deleted topics: %w", err)
	}
	search := &orphanSearch{keys: keys, isMeant: isMeant, cells: make(map[string]map[string]bool)}
	for _, n := range tables {
		files, err := o.searchTable(ctx, n, search)
		switch {
		case err != nil:
			found = append(found, o.unsearched(n, err))
			outdated = slices.DeleteFunc(outdated, n.isOfSameTable)
		case len(files) > 0:
			found = append(found, o.held(n, files))
		}
		if err := o.noteFindings(ctx, n, files, err != nil); err != nil {
			return found, err
		}
	}
	for _, n := range outdated {
		if err := o.drop(ctx, n); err != nil {
			return found, err
		}
	}
	return found, ctx.Err()
}

// noteFindings stores what a search of a table has found. The two findings end at different times, so each has its
// own note.
func (o *Orphans) noteFindings(ctx context.Context, table note, files []string, isUnsearched bool) error {
	withFiles, unsearched := table, table
	withFiles.Files, unsearched.IsUnsearched = files, isUnsearched
	for _, n := range []note{withFiles, unsearched} {
		if n.isFinding() && !o.Settings.DryRun {
			if err := n.put(ctx, o.Store); err != nil {
				return err
			}
		}
	}
	return nil
}

var errNotSearched = errors.New("the last erasure could not read it; if that is mended, run the erasure again with its keys")

// Check returns the orphans that still have a file in which Search has found keys, and those that it could not search.
// Unless this is a dry run, it deletes the notes of the others.
func (o *Orphans) Check(ctx context.Context) (found []Orphan, err error) {
	notes, err := readNotes(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	for _, n := range notes {
		if !n.isFinding() || !o.Chooses(n.Topic) {
			continue
		}
		objects, files, err := o.open(ctx, n)
		if err == nil && objects != nil && n.IsUnsearched {
			err = errNotSearched
		}
		var left []string
		for _, e := range files {
			if slices.Contains(n.Files, e.Key) {
				left = append(left, e.Key)
			}
		}
		isReported := slices.ContainsFunc(found, func(other Orphan) bool { return other.Place == o.addressOf(n) })
		switch {
		case err == nil && len(left) == 0:
			if err := o.drop(ctx, n); err != nil {
				return found, err
			}
		case isReported:
		case err != nil:
			found = append(found, o.unsearched(n, err))
		default:
			found = append(found, o.held(n, left))
		}
	}
	return found, ctx.Err()
}

// Forget deletes the notes of the orphan with an address, and returns the name of its topic, or "" if there is none.
func (o *Orphans) Forget(ctx context.Context, address string) (topic string, err error) {
	notes, err := readNotes(ctx, o.Store)
	for _, n := range notes {
		if n.Place.Address == address && o.Chooses(n.Topic) {
			topic, err = n.Topic, errors.Join(err, o.drop(ctx, n))
		}
	}
	return topic, err
}

func (o *Orphans) drop(ctx context.Context, n note) error {
	if o.Settings.DryRun {
		return nil
	}
	return o.Store.Delete(ctx, n.key)
}

// Topics returns the names of the chosen topics that were deleted and have left a table, or a record of one.
func (o *Orphans) Topics(ctx context.Context) (names []string, err error) {
	notes, err := readNotes(ctx, o.Store)
	if err != nil {
		return nil, err
	}
	tables, err := o.list(ctx, notes)
	for _, n := range tables {
		names = append(names, n.Topic)
	}
	return names, err
}

// list returns the chosen orphans, as notes without findings. notes are those of the store.
func (o *Orphans) list(ctx context.Context, notes []note) (tables []note, err error) {
	// Folders come first: a topic that is created between the two listings has no orphan.
	for _, kind := range []manifest.PlaceKind{manifest.PlaceDelta, manifest.PlaceIceberg} {
		prefix := manifest.TableFolder(kind, "")
		names, err := foldersIn(ctx, o.Store, prefix)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			tables = append(tables, note{Topic: topicOfFolder(name), Folder: prefix + name, Place: manifest.Place{Kind: kind}})
		}
	}
	hasTopic := make(map[string]bool)
	for name, err := range manifest.Names(ctx, o.Store) {
		if err != nil {
			return nil, err
		}
		if o.Listed != nil {
			o.Listed(name)
		}
		hasTopic[manifest.TableFolder(manifest.PlaceDelta, name)] = true
		hasTopic[manifest.TableFolder(manifest.PlaceIceberg, name)] = true
	}
	for _, n := range notes {
		if n.isFinding() || !o.Chooses(n.Topic) {
			continue
		}
		isAlive, err := n.hasTopic(ctx, o.Store) // a delete can be killed after its note
		if err != nil {
			return nil, err
		}
		if !isAlive {
			tables = append(tables, n)
		}
	}
	return slices.DeleteFunc(tables, func(n note) bool { return hasTopic[n.Folder] || !o.Chooses(n.Topic) }), nil
}

// foldersIn returns the names of the folders below a prefix. It costs a request for each.
func foldersIn(ctx context.Context, store objstore.Store, prefix string) (names []string, err error) {
	for after, isMore := "", true; isMore; {
		isMore = false
		for e, err := range store.List(ctx, prefix, after) {
			if err != nil {
				return nil, err
			}
			if name, _, isFolder := strings.Cut(strings.TrimPrefix(e.Key, prefix), "/"); isFolder {
				names = append(names, name)
				after, isMore = prefix+name+"0", true // the byte after "/"
				break
			}
		}
	}
	return names, nil
}

// topicOfFolder undoes manifest.EscapeName. The folder of a very long name has only its beginning.
func topicOfFolder(folder string) string {
	name, err := url.PathUnescape(strings.ReplaceAll(folder, "=", "%"))
	if err != nil {
		return folder
	}
	return name
}

// open lists the data files of an orphan.
func (o *Orphans) open(ctx context.Context, n note) (objstore.Store, []objstore.Entry, error) {
	return openTable(ctx, o.Store, n.Folder, n.Place, o.Settings)
}

// searchTable returns the files of an orphan that have one of the keys.
func (o *Orphans) searchTable(ctx context.Context, n note, search *orphanSearch) (found []string, err error) {
	objects, files, err := o.open(ctx, n)
	if err != nil {
		return nil, err
	}
	if objects == nil && n.key != "" {
		return nil, o.drop(ctx, n) // the table was deleted
	}
	isReused := false
	for _, e := range files {
		file, err := openTableFile(ctx, objects, e)
		if file != nil && file.topic != "" && n.ID != "" && file.topic != n.ID {
			isReused = true // the table was deleted, and another topic has got the folder
			continue
		}
		has := false
		if file != nil {
			has, err = search.isIn(file)
		}
		if err != nil && !errors.Is(err, objstore.ErrNotFound) {
			return found, fmt.Errorf("%s: %w", e.Key, err)
		}
		if has {
			found = append(found, e.Key)
		}
	}
	if n.Place.Kind == manifest.PlaceDelta && objects != nil && len(found) == 0 && !isReused && !o.Settings.DryRun {
		return nil, clearLog(ctx, objects)
	}
	return found, nil
}

func (o *Orphans) addressOf(n note) string {
	if n.Folder != "" {
		return o.Address(n.Folder)
	}
	return n.Place.Address
}

func (o *Orphans) orphan(n note, reason string) Orphan {
	return Orphan{n.Topic, Held{
		By: string(n.Place.Kind), Place: o.addressOf(n), Reason: "its topic was deleted, and " + reason,
		Command: "save the rows that you need, and delete " + o.addressOf(n),
	}}
}

func (o *Orphans) held(n note, files []string) Orphan {
	return o.orphan(n, "it has files with the keys: "+some(files))
}

func (o *Orphans) unsearched(n note, cause error) Orphan {
	orphan := o.orphan(n, fmt.Sprintf("%s: %v", unsearchable, cause))
	if n.Folder == "" {
		orphan.Command += "; then run compact erase --all --forget " + shell.Quote(n.Place.Address)
	}
	return orphan
}

// orphanSearch looks for keys in files. All rows count, since their positions are of a topic that is gone.
type orphanSearch struct {
	keys    [][]byte
	isMeant func(key []byte) bool
	cells   map[string]map[string]bool // of the keys, by type; see keyCells
}

func (s *orphanSearch) isIn(file *tableFile) (has bool, err error) {
	cells := s.cells[file.keyType]
	if cells == nil && file.keyType != "" {
		cells = make(map[string]bool)
		if err := eachCell(s.keys, file.keyType, func(_ int, cell []byte) { cells[string(cell)] = true }); err != nil {
			return false, err
		}
		s.cells[file.keyType] = cells
	}
	err = file.eachKey(
		func(_ int, key []byte) { has = has || s.isMeant(key) },
		func(_ int, cell []byte) { has = has || file.isOpaque || cells[string(cell)] },
	)
	return has, err
}
