package files

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// fullInventory has all files that a set remembers, whether or not the listing still has them. Its cost grows with their
// number, so a plan takes one only if a new file is not simply the next of its series.
type fullInventory struct {
	deliveries []*delivery           // in the order of their first paths
	listed     map[*File]*knownPath  // the files of the listing that the set knows
	byKey      map[string]*knownPath // see setName.key
}

// delivery is a file that the topic has read, with all the paths that it has had.
type delivery struct {
	first *File // stands in for its first path
	paths []*knownPath
}

// knownPath is one path of a delivery.
type knownPath struct {
	id            string
	cursor, state manifest.Source // either may be zero
	note
	listed   *File // nil if the listing lacks it
	delivery *delivery
}

// noted returns the stored state of the path with the note that it has now.
func (k *knownPath) noted(set setName) manifest.Source {
	state := k.state
	state.Name, state.Origin = set.state(k.id), k.note.String()
	return state
}

// takeFullInventory reads all cursors, states and aliases of a set, and matches them with a listing.
func takeFullInventory(set setName, stored storedSources, folder inputFolder, listing []*File) (*fullInventory, error) {
	full := &fullInventory{listed: make(map[*File]*knownPath), byKey: make(map[string]*knownPath)}
	aliases := make(map[string]string)
	for item, err := range stored.scan(string(set)) {
		if err != nil {
			return nil, err
		}
		key, isCursor := set.parse(item.Name)
		if key == "" {
			continue
		}
		if item.Target() != "" {
			aliases[key] = set.key(item.Target())
			continue
		}
		k := cmp.Or(full.byKey[key], &knownPath{id: key})
		full.byKey[key] = k
		if isCursor {
			k.cursor = item
		} else {
			k.state, k.note = item, noteOf(item)
		}
	}
	for _, f := range listing {
		for _, spell := range spellings {
			key := set.key(spell(f))
			if k := full.byKey[cmp.Or(aliases[key], key)]; k != nil {
				k.listed, full.listed[f] = f, k
				break
			}
		}
	}
	byFirst := make(map[string]*delivery)
	for _, key := range slices.Sorted(maps.Keys(full.byKey)) {
		k := full.byKey[key]
		first := cmp.Or(k.From, k.id)
		if byFirst[first] == nil {
			byFirst[first] = &delivery{first: folder.standIn(first)}
			full.deliveries = append(full.deliveries, byFirst[first])
		}
		k.delivery = byFirst[first]
		k.delivery.paths = append(k.delivery.paths, k)
	}
	return full, nil
}

// namesIn returns stand-ins for the files of a folder that the topic has rows of.
func (full *fullInventory) namesIn(folder inputFolder) (names []*File) {
	for _, d := range full.deliveries {
		if d.matters() && folder.contains(d.first) {
			names = append(names, d.first)
		}
	}
	return names
}

// timesBeforeMove returns the modification times under which the topic first read those of some listed files that were moved, and have not
// been written since. A time is zero if it is unknown, as for all objects.
func (full *fullInventory) timesBeforeMove(set setName, files []*File) map[*File]time.Time {
	times := make(map[*File]time.Time)
	for _, f := range files {
		k := full.listed[f]
		if k == nil || k.From == "" || k.note != (note{From: k.From}) || k.state.Last != f.fingerprint() {
			continue
		}
		times[f] = time.Time{}
		first := full.byKey[set.key(k.From)]
		if f.isLocal && first != nil && first.state.Last.Line == f.Size { // it has not grown before the move
			times[f] = time.Unix(0, int64(first.state.Last.Digest))
		}
	}
	return times
}

// hasChanges reports whether the topic has rows of a change file of DMS.
func (full *fullInventory) hasChanges() bool {
	return slices.ContainsFunc(full.deliveries, func(d *delivery) bool { return d.matters() && d.first.isChangeFile() })
}

// isListed reports whether the listing has the file under one of its paths.
func (d *delivery) isListed() bool {
	return slices.ContainsFunc(d.paths, func(k *knownPath) bool { return k.listed != nil })
}

// hasVanished reports whether the file exists under none of its paths, not even outside the listing.
func (d *delivery) hasVanished(probe probe) bool {
	return !slices.ContainsFunc(d.paths, func(k *knownPath) bool {
		wasGoneAtReload := k.IsSuperseded && k.state.Last == (manifest.Fingerprint{}) // so any file with that path is another one
		return !wasGoneAtReload && (k.listed != nil || !probe.isGone(k.id))
	})
}

// furthest returns the path under which most of the file was read. That of an earlier full load counts last.
func (d *delivery) furthest() *knownPath {
	best := d.paths[0]
	for _, k := range d.paths {
		isOfLaterLoad := best.IsSuperseded && !k.IsSuperseded
		hasMoreLines := best.IsSuperseded == k.IsSuperseded && k.cursor.Lines > best.cursor.Lines
		if isOfLaterLoad || hasMoreLines {
			best = k
		}
	}
	return best
}

// matters reports whether the topic may have rows of the file.
func (d *delivery) matters() bool {
	return slices.ContainsFunc(d.paths, func(k *knownPath) bool { return !k.IsSuperseded && (!k.IsEmpty || k.cursor.Lines > 0) })
}

// isLeftOver reports whether the file seems to be from before the full load that it was added after.
func (d *delivery) isLeftOver() bool { return d.furthest().IsLeftOver }

// wasReadThrough reports whether an import has read all of the file when it had at least size bytes.
func (d *delivery) wasReadThrough(size int64) bool {
	return slices.ContainsFunc(d.paths, func(k *knownPath) bool { return k.state.Last.Line >= size })
}
