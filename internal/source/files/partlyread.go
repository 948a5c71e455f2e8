package files

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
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

func (s *fileSet) partlyReadName() string { return "\x00partly:" + s.Source }

// loadPartlyRead returns the list that a version has, and how often it was changed.
func (s *fileSet) loadPartlyRead(ctx context.Context, m *manifest.Manifest) (_ partlyReadFiles, revision int64, _ error) {
	list := make(partlyReadFiles)
	stored, isKnown, err := m.Source(ctx, s.partlyReadName())
	if !isKnown {
		return list, 0, err
	}
	if err := json.Unmarshal([]byte(stored.Origin), &list); err != nil {
		return nil, 0, errors.Join(manifest.ErrUnsupported, err)
	}
	return list, stored.Lines, nil
}

// savePartlyRead stores the changes of the list, and the doubts that go with them.
func (s *fileSet) savePartlyRead(ctx context.Context) error {
	if s == nil || len(s.partlyChanged) == 0 {
		return nil
	}
	ctx = cmp.Or(s.Env.Closing, ctx)
	err := s.CommitStateFor(ctx, func(base *manifest.Manifest) (manifest.Append, error) {
		list, revision, err := s.loadPartlyRead(ctx, base)
		if err != nil {
			return manifest.Append{}, err
		}
		maps.Copy(list, s.partlyChanged)
		maps.DeleteFunc(list, func(_ string, p partlyRead) bool { return p == partlyRead{} })
		text, err := json.Marshal(list, json.Deterministic(true), jsontext.AllowInvalidUTF8(true))
		return manifest.Append{Sources: []manifest.Source{{Name: s.partlyReadName(), Lines: revision + 1, Origin: string(text)}}}, err
	})
	if err == nil {
		clear(s.partlyChanged)
	}
	return err
}

// setPartlyRead changes an entry. The zero value removes it.
func (s *fileSet) setPartlyRead(id string, p partlyRead) {
	if s.partly[id] == p {
		return
	}
	s.partlyChanged[id] = p
	s.partly[id] = p
	if p == (partlyRead{}) {
		delete(s.partly, id)
	}
}

// noteEnd records whether an import has reached the end of a file. hasLines says that the import has read whole lines of it.
func (s *fileSet) noteEnd(ctx context.Context, f *File, isReached, hasLines bool) {
	if s == nil || f.stream != nil {
		return
	}
	var p partlyRead
	if !isReached {
		p.Size = f.Size
	}
	if !isReached && !hasLines && !s.members[f.ID].hasLines {
		p.Head = f.head(ctx, f.Size)
	}
	s.setPartlyRead(s.idOf(f), p)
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

// partlyReadAndGone returns the IDs of the partly read files that were removed, moved or replaced. All files of the listing
// must be members.
func (s *fileSet) partlyReadAndGone(ctx context.Context, listing []*File) (gone []string) {
	if len(s.partly) == 0 {
		return nil
	}
	listed := make(map[string]*File)
	for _, f := range listing {
		listed[s.idOf(f)] = f
	}
	for _, id := range slices.Sorted(maps.Keys(s.partly)) {
		f, p := listed[id], s.partly[id]
		isReplaced := f != nil && p.Head != 0 && f.head(ctx, p.Size) != p.Head // the cursor of any other file refuses that
		if isReplaced || f == nil && s.isGone(id) {
			gone = append(gone, id)
		}
	}
	return gone
}

// dropFinished takes the files off the list that something else, such as a resync, has read to their ends.
func (s *fileSet) dropFinished(listing []*File, gone []string) {
	for i := 0; i < len(listing) && len(s.partly) > 0; i++ {
		f, id := listing[i], s.idOf(listing[i])
		if _, isListed := s.partly[id]; isListed && s.members[f.ID].isRead && !slices.Contains(gone, id) && f.isUnchanged() {
			s.setPartlyRead(id, partlyRead{})
		}
	}
}

// accountForGone takes partly read files that are gone off the list, and raises a doubt if rows went with them. The
// inventory must have the moves among the pending files.
func (s *fileSet) accountForGone(ctx context.Context, gone []string, pending []*File, v *inventory) {
	for _, id := range gone {
		p, isListed := s.partly[id]
		if !isListed {
			continue // a full load has replaced its rows
		}
		s.setPartlyRead(id, partlyRead{})
		known := v.byID[s.key(id)]
		if known != nil && known.delivery.wasReadThrough(p.Size) {
			continue // by an overlapping import, or by a release that does not keep the list
		}
		i := slices.IndexFunc(pending, func(f *File) bool {
			if p.Head != 0 {
				return !areSiblings(s.standIn(id), s.standIn(f.resolved)) && f.head(ctx, p.Size) == p.Head
			}
			return known != nil && v.listed[f] != nil && v.listed[f].delivery == known.delivery
		})
		if i >= 0 {
			s.setPartlyRead(s.idOf(pending[i]), p) // it was moved
			continue
		}
		s.Doubts.Raise(manifest.DoubtRemovedFile, "%s was removed or replaced before its last rows were imported", id)
	}
}

// dropPartlyRead takes the files off the list whose rows a full load has replaced. It is called before that load counts as
// applied, so an import that is killed in between does it again.
func (s *fileSet) dropPartlyRead(ctx context.Context, r *reload) error {
	for _, f := range r.parts {
		s.setPartlyRead(s.idOf(f), partlyRead{})
	}
	if r.isNew {
		for id := range s.partly {
			s.setPartlyRead(id, partlyRead{})
		}
	}
	return s.savePartlyRead(ctx)
}

// wasReadThrough reports whether an import has read all of the file when it had at least size bytes.
func (d *delivery) wasReadThrough(size int64) bool {
	return slices.ContainsFunc(d.paths, func(k *knownFile) bool { return k.state.Last.Line >= size })
}

// importNoFiles is the import of a source whose files are all gone. It returns errEmpty unless one of them was partly read.
func (t *target) importNoFiles(ctx context.Context, errEmpty error) error {
	set, err := loadFileSet(ctx, t, Found{})
	if err != nil {
		return err
	}
	if len(set.partlyReadAndGone(ctx, nil)) == 0 {
		return errEmpty
	}
	if err := set.prepare(ctx, ctx, Found{}); err != nil {
		return err
	}
	return set.savePartlyRead(ctx)
}
