package files

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// An import can leave a file partly read: its last line waits, or the time ran out. The remaining rows exist only in that
// file. Removing imported files is normal, so a listing alone would not show that these rows are lost. The summary
// therefore lists the partly read files, and the topic gets a doubt if one of them disappears.

// notePartlyRead records that the topic lacks the end of a file, or with isPartly false that it has all of it.
func (s *fileSet) notePartlyRead(f *File, isPartly bool) {
	if s == nil || f.stream != nil {
		return
	}
	id := cmp.Or(s.members[f.ID].id, f.ID)
	size, wasPartly := s.summary.PartlyRead[id]
	if isPartly == wasPartly && (!isPartly || size == f.Size) {
		return
	}
	next := make(map[string]int64) // foretell shares the old map
	maps.Copy(next, s.summary.PartlyRead)
	delete(next, id)
	if isPartly {
		next[id] = f.Size
	}
	s.summary.PartlyRead = next
	s.isSummaryStale = true
}

// partlyReadAndGone returns the IDs of the partly read files that no longer exist. All files of the listing must be members.
func (s *fileSet) partlyReadAndGone() []string {
	if len(s.summary.PartlyRead) == 0 {
		return nil
	}
	unlisted := maps.Clone(s.summary.PartlyRead)
	for id, m := range s.members {
		delete(unlisted, cmp.Or(m.id, id))
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(unlisted)), func(id string) bool { return !s.isGone(id) })
}

// accountForGone takes partly read files that are gone out of the summary, and raises a doubt if rows went with them. The
// inventory must have the moves among the pending files.
func (s *fileSet) accountForGone(pending []*File, v *inventory) {
	for _, id := range s.partlyReadAndGone() {
		size := s.summary.PartlyRead[id]
		delete(s.summary.PartlyRead, id)
		s.isSummaryStale = true

		known := v.byID[s.key(id)]
		if known != nil && known.delivery.wasReadThrough(size) {
			continue // by an overlapping import, or by a release that does not update the summary
		}
		if moved := s.newPathOf(id, known, size, pending); moved != nil {
			s.notePartlyRead(moved, true)
			continue
		}
		s.Doubts.Raise(manifest.DoubtMissedRecords, "%s was removed before its last rows were imported; restore the file to add them", id)
	}
}

// wasReadThrough reports whether an import has read all of the file when it had at least size bytes.
func (d *delivery) wasReadThrough(size int64) bool {
	return slices.ContainsFunc(d.paths, func(k *knownFile) bool { return k.state.Last.Line >= size })
}

// newPathOf returns the pending file to which a partly read one was moved, or nil. known is nil if the topic has no line of it.
func (s *fileSet) newPathOf(id string, known *knownFile, size int64, pending []*File) *File {
	isSame := func(f *File) bool { // without lines to compare, the name has to tell
		was, now := s.standIn(id), s.standIn(f.resolved)
		return f.Size >= size && keepsName(was, now) && !areSiblings(was, now)
	}
	if known != nil && known.cursor.Lines > 0 {
		isSame = func(f *File) bool {
			return slices.ContainsFunc(known.delivery.paths, func(k *knownFile) bool { return k.listed == f })
		}
	}
	if i := slices.IndexFunc(pending, isSame); i >= 0 {
		return pending[i]
	}
	return nil
}

// importNoFiles is the import of a source whose files are all gone. It returns errEmpty unless one of them was partly read.
func (t *target) importNoFiles(ctx context.Context, errEmpty error) error {
	set, err := loadFileSet(ctx, t, Found{})
	if err != nil {
		return err
	}
	if len(set.partlyReadAndGone()) == 0 {
		return errEmpty
	}
	if err := set.prepare(ctx, ctx, Found{}); err != nil {
		return err
	}
	set.save(ctx, Found{}, true)
	return nil
}
