package files

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// An import can leave a file partly read: its last line waits, or the import was stopped. The remaining rows exist only in
// that file. Removing imported files is normal, so a listing alone would not show that these rows are lost. The topic
// therefore lists the partly read files, and gets a doubt if one of them disappears.
//
// The list is not part of the summary, which an overlapping import may replace with its own. An import stores only the
// entries that it has changed.

// partlyRead describes a file whose end the topic lacks.
type partlyRead struct {
	Size int64 `json:"size"` // in bytes

	// Head is the checksum of the first headBytes. It is set only if the topic has no line of the file by which to know it.
	Head uint64 `json:"head,string,omitzero"`
}

const headBytes = 64 << 10

// partlyReadFiles is the list, by the IDs of the files. In a list of changes, the zero value removes an entry.
type partlyReadFiles map[string]partlyRead

// loadPartlyRead returns the list that a version has, and how often it was changed.
func loadPartlyRead(set setName, stored storedSources) (_ partlyReadFiles, revision int64, _ error) {
	list := make(partlyReadFiles)
	record, err := loadRecord(set.partlyRead(), stored)
	maps.Copy(list, record.V)
	return list, record.Revision, err
}

// savePartlyRead stores changes of the list, and the doubts that go with them.
func (t *target) savePartlyRead(ctx context.Context, changes partlyReadFiles) error {
	if len(changes) == 0 {
		return nil
	}
	ctx, set := cmp.Or(t.Env.Closing, ctx), setName(t.Source)
	return t.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		list, revision, err := loadPartlyRead(set, versionSources{ctx, base})
		if err != nil {
			return manifest.Append{}, err
		}
		maps.Copy(list, changes)
		maps.DeleteFunc(list, func(_ string, p partlyRead) bool { return p == partlyRead{} })
		s, err := sourceOfRecord(set.partlyRead(), list, revision+1)
		return manifest.Append{Sources: []manifest.Source{s}}, err
	})
}

// partlyReadList is a copy of the list that keeps track of its changes.
type partlyReadList struct{ entries, changes partlyReadFiles }

func (l partlyReadList) clone() partlyReadList {
	c := partlyReadList{make(partlyReadFiles), make(partlyReadFiles)}
	maps.Copy(c.entries, l.entries)
	maps.Copy(c.changes, l.changes)
	return c
}

// set changes an entry. The zero value removes it.
func (l *partlyReadList) set(id string, p partlyRead) {
	if l.entries[id] == p {
		return
	}
	l.changes[id] = p
	l.entries[id] = p
	if p == (partlyRead{}) {
		delete(l.entries, id)
	}
}

func (l *partlyReadList) remove(id string) { l.set(id, partlyRead{}) }

// takeChanges returns the changes since the last call.
func (l *partlyReadList) takeChanges() partlyReadFiles {
	changes := l.changes
	l.changes = make(partlyReadFiles)
	return changes
}

// head returns partlyRead.Head for the time when a file had a size, or 0 if that part cannot be read.
func (f *File) head(ctx context.Context, size int64) uint64 {
	if f.stream != nil || f.Size < size {
		return 0
	}
	in, err := f.OpenAt(ctx)
	if err != nil {
		return 0
	}
	defer in.Close()
	sum := xxhash.New()
	if _, err := io.CopyN(sum, in, min(size, headBytes)); err != nil {
		return 0
	}
	return sum.Sum64()
}

// partlyReadAndGone returns the IDs of the partly read files that were removed, moved or replaced.
func (inv *inventory) partlyReadAndGone(listing []*File, probe probe) (gone []string) {
	if len(inv.partlyRead) == 0 {
		return nil
	}
	listed := make(map[string]*File)
	for i, f := range listing {
		listed[inv.records[i].id] = f
	}
	for _, id := range slices.Sorted(maps.Keys(inv.partlyRead)) {
		f, entry := listed[id], inv.partlyRead[id]
		isRemoved := f == nil && probe.isGone(id)
		isReplaced := f != nil && entry.Head != 0 && probe.head(f, entry.Size) != entry.Head // the cursor of any other file refuses that
		if isRemoved || isReplaced {
			gone = append(gone, id)
		}
	}
	return gone
}

// dropFinished takes the files off the list that something else, such as a resync, has read to their ends.
func (p *planner) dropFinished(gone []string) {
	for i := 0; i < len(p.steps) && len(p.partlyRead.entries) > 0; i++ {
		s := &p.steps[i]
		_, isOnList := p.partlyRead.entries[s.id]
		if isOnList && s.isUpToDate && !slices.Contains(gone, s.id) && p.probe.isUnchanged(s.file) {
			p.partlyRead.remove(s.id)
		}
	}
}

// accountForGone takes partly read files that are gone off the list, and plans a doubt if rows went with them. The moves
// must be planned already.
func (p *planner) accountForGone(gone []string, pending []*step) {
	for _, id := range gone {
		entry, isOnList := p.partlyRead.entries[id]
		if !isOnList {
			continue // a full load has replaced its rows
		}
		p.partlyRead.remove(id)
		known := p.full.byKey[p.set.key(id)]
		if known != nil && known.delivery.wasReadThrough(entry.Size) {
			continue // by an overlapping import, or by a release that does not keep the list
		}
		isItsNewPath := func(s *step) bool {
			if entry.Head != 0 {
				isSibling := areSiblings(p.folder.standIn(id), p.folder.standIn(s.file.resolved))
				return !isSibling && p.probe.head(s.file, entry.Size) == entry.Head
			}
			k := p.full.listed[s.file]
			return known != nil && k != nil && k.delivery == known.delivery
		}
		if i := slices.IndexFunc(pending, isItsNewPath); i >= 0 {
			p.partlyRead.set(pending[i].id, entry)
			continue
		}
		reason := fmt.Sprintf("%s was removed or replaced before its last rows were imported", id)
		p.doubts = append(p.doubts, manifest.Doubt{Kind: manifest.DoubtRemovedFile, Reason: reason})
	}
}
