package files

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"iter"
	"maps"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// note is what a set knows of a file beside its size and its times. It is the Origin of the file's state. Earlier releases
// drop it when the file changes, after which a resync is only more careful.
type note struct {
	From         string `json:"from,omitempty"`      // the path under which the file was first read, if it was moved since
	IsEmpty      bool   `json:"empty,omitzero"`      // it has no records
	IsSuperseded bool   `json:"superseded,omitzero"` // a later full load has replaced its rows
	IsLeftOver   bool   `json:"left_over,omitzero"`  // it seems older than the full load that it was added after, and the user was told to remove it
}

func noteOf(state manifest.Source) (n note) {
	_ = json.Unmarshal([]byte(state.Origin), &n) // most files have none
	return n
}

func (n note) String() string {
	if n == (note{}) {
		return ""
	}
	text, _ := json.Marshal(n, jsontext.AllowInvalidUTF8(true))
	return string(text)
}

// inventory is all that a set remembers, compared with a listing. Its cost grows with the number of files, so an import
// takes one only if a new file is not simply the next of its series.
type inventory struct {
	deliveries []*delivery           // in the order of their first paths
	listed     map[*File]*knownFile  // the files of the listing that the set knows
	byID       map[string]*knownFile // see fileSet.key
}

// delivery is a file that the topic has read, with all the paths that it has had.
type delivery struct {
	first *File // stands for its first path
	paths []*knownFile
}

// knownFile is one path of a delivery.
type knownFile struct {
	id            string
	cursor, state manifest.Source // either may be zero
	note
	listed   *File // nil if the listing lacks it
	delivery *delivery
}

// isListed reports whether the listing has the file under one of its paths.
func (d *delivery) isListed() bool {
	return slices.ContainsFunc(d.paths, func(k *knownFile) bool { return k.listed != nil })
}

// furthest returns the path under which most of the file was read. That of an earlier full load counts last.
func (d *delivery) furthest() *knownFile {
	best := d.paths[0]
	for _, k := range d.paths {
		if best.IsSuperseded && !k.IsSuperseded || best.IsSuperseded == k.IsSuperseded && k.cursor.Lines > best.cursor.Lines {
			best = k
		}
	}
	return best
}

// matters reports whether the topic may have rows of the file.
func (d *delivery) matters() bool {
	return slices.ContainsFunc(d.paths, func(k *knownFile) bool { return !k.IsSuperseded && (!k.IsEmpty || k.cursor.Lines > 0) })
}

// isLeftOver reports whether the file seems to be from before the full load that it was added after.
func (d *delivery) isLeftOver() bool { return d.furthest().IsLeftOver }

// key returns the part of the names of a file's sources that stands for its path.
func (s *fileSet) key(id string) string { return s.name("=", id)[len(s.Source)+1:] }

// takeInventory compares the files of a listing with the version that the import has begun with.
func (s *fileSet) takeInventory(ctx context.Context, files []*File) (*inventory, error) {
	v := &inventory{listed: make(map[*File]*knownFile), byID: make(map[string]*knownFile)}
	aliases := make(map[string]string)
	for item, err := range s.items(ctx, s.Latest) {
		if err != nil {
			return nil, err
		}
		id := item.Name[len(s.Source)+1:]
		if item.Target() != "" {
			aliases[id] = s.key(item.Target())
			continue
		}
		k := cmp.Or(v.byID[id], &knownFile{id: id})
		v.byID[id] = k
		if item.Name[len(s.Source)] == ':' {
			k.cursor = item
		} else {
			k.state, k.note = item, noteOf(item)
		}
	}
	for _, f := range files {
		for _, spell := range spellings {
			id := s.key(spell(f))
			if k := v.byID[cmp.Or(aliases[id], id)]; k != nil {
				k.listed, v.listed[f] = f, k
				break
			}
		}
	}
	byFirst := make(map[string]*delivery)
	for _, id := range slices.Sorted(maps.Keys(v.byID)) {
		k := v.byID[id]
		first := cmp.Or(k.From, k.id)
		if byFirst[first] == nil {
			byFirst[first] = &delivery{first: s.standIn(first)}
			v.deliveries = append(v.deliveries, byFirst[first])
		}
		k.delivery = byFirst[first]
		k.delivery.paths = append(k.delivery.paths, k)
	}
	return v, nil
}

// items yields the cursors, states and aliases that a version has of the files of the set.
func (s *fileSet) items(ctx context.Context, m *manifest.Manifest) iter.Seq2[manifest.Source, error] {
	return func(yield func(manifest.Source, error) bool) {
		all := m.AllSources(ctx)
		if m.HasManySources() {
			all = m.SourcesWithPrefix(ctx, s.Source)
		}
		for item, err := range all {
			rest, isOurs := strings.CutPrefix(item.Name, s.Source)
			isOurs = isOurs && len(rest) > 1 && (rest[0] == ':' || rest[0] == '=')
			if (err != nil || isOurs) && !yield(item, err) {
				return
			}
		}
	}
}

// standIn returns a File that has only a path. It can be ordered and compared with others, whether or not it exists.
func (s *fileSet) standIn(id string) *File {
	f := &File{Name: id, ID: id}
	if !bucketAddress.MatchString(id) && strings.Contains(id, "/") {
		f.ID = strings.TrimSuffix(s.paths.folder(f.folder()), "/") + "/" + f.Base()
	}
	if s.isInPlace(f) {
		f.Depth = strings.Count(f.ID[len(s.root):], "/")
	}
	return f
}

// isInPlace reports whether a stand-in lies in or below the folder that the import reads.
func (s *fileSet) isInPlace(f *File) bool { return s.root != "" && strings.HasPrefix(f.ID, s.root) }

// hasVanished reports whether a delivery exists under none of its paths.
func (s *fileSet) hasVanished(d *delivery) bool {
	return !slices.ContainsFunc(d.paths, func(k *knownFile) bool { return k.listed != nil || !s.isGone(k.id) })
}
