package delta

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/parquet-go/parquet-go"
)

// A checkpoint must name each file that was removed within the retention, so a table with a commit a minute has tens of thousands of remove
// actions. Only a collection needs them. So the checkpoints of this package keep them in row groups of their own:
//
//	| protocol, metadata, transactions, files | removes | removes | ... | the newest removes |
//
// A reader decodes the first row group alone. The next checkpoint copies the others as they are, but joins the last ones
// while they are smaller than what follows them. So there are few groups, whose metadata each reader has to parse.

// metaOldestRemove marks such a checkpoint. Its value is the time of the oldest remove action, in milliseconds.
const metaOldestRemove = "ledgerfold.oldest_remove"

// openGroupRows is the size below which the last row group is written again with the removes that follow it.
const openGroupRows = 256

// storedRemoves are the remove actions of a checkpoint, which have not been decoded.
type storedRemoves struct {
	checkpoint []byte // the whole file
	oldest     int64  // time of a remove action, in ms
}

// groupsOf returns the row groups with the removes. No method of a State has a type of parquet-go, because Go would compile the generic
// parts of that library again in every package that uses a State.
func groupsOf(r *storedRemoves) ([]parquet.RowGroup, error) {
	file, err := parquet.OpenFile(bytes.NewReader(r.checkpoint), int64(len(r.checkpoint)), parquet.SkipBloomFilters(true))
	if err != nil {
		return nil, err
	}
	return file.RowGroups()[1:], nil
}

// lostRemoves is the path of a remove action that stands for those of a damaged row group. No file has that name. Until the action
// expires, any file that the log does not name may be one that time travel needs, so a collection keeps them all.
const lostRemoves = "ledgerfold-lost-remove-actions"

// addRemoves adds the remove actions of some row groups to a map, unless it has later ones.
func addRemoves(s *State, to map[string]*removed, groups []parquet.RowGroup) {
	for _, group := range groups {
		actions, err := readActions(group)
		if err != nil {
			to[lostRemoves] = &removed{Path: lostRemoves, Time: s.changed().UnixMilli()}
			continue
		}
		for _, a := range actions {
			if a.Remove != nil && to[a.Remove.id()] == nil {
				to[a.Remove.id()] = a.Remove
			}
		}
	}
}

// decodeRemoves makes s.removed complete. It changes no map that another state has.
func (s *State) decodeRemoves() {
	if s.stored == nil {
		return
	}
	groups, _ := groupsOf(s.stored) // the same bytes were opened before
	s.removed, s.stored = maps.Clone(s.removed), nil
	addRemoves(s, s.removed, groups)
}

// withAllRemoves returns s, or a copy whose removed is complete.
func (s *State) withAllRemoves() *State {
	if s.stored == nil {
		return s
	}
	whole := *s
	whole.decodeRemoves()
	return &whole
}

// neededRemoves returns the latest of some remove actions for each object that they name, in the order of their times. A file that stays gets
// one for each new deletion vector, and the vectors of a commit share an object, so most of them say nothing new.
func (s *State) neededRemoves(all []*removed) []*removed {
	isNamed := map[string]bool{"": true}
	for _, f := range s.Files {
		isNamed[f.Path] = true
	}
	all = slices.Clone(all)
	slices.SortFunc(all, func(a, b *removed) int {
		if a.Time != b.Time {
			return cmp.Compare(b.Time, a.Time)
		}
		if a.Path != b.Path {
			return cmp.Compare(a.Path, b.Path)
		}
		return cmp.Compare(a.Vector.id(), b.Vector.id())
	})
	all = slices.DeleteFunc(all, func(r *removed) bool {
		vectors := r.Vector.Key()
		isRepeated := isNamed[r.Path] && vectors != "" && isNamed[vectors]
		isNamed[r.Path], isNamed[vectors] = true, true
		return isRepeated
	})
	slices.Reverse(all)
	return all
}
