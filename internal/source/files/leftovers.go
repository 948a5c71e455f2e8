package files

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// DMS can leave the old files in place when it loads a table again. They must not be applied after the new load, whether or not a cycle
// has read them before. loadorder.go finds them by their times, and a copy of a folder has other times. So there are two cases, and both
// raise the doubt late_file:
//
//   - The evidence is certain, and the load is new to the topic. The old files are superseded: a reload takes back those that the topic
//     has, and the others are never read.
//   - Otherwise they count, and are marked as left over. Those that the topic has not read are applied in the order of their names.

// findLeftOvers sets p.leftOvers. It follows planMoves, because a move in a bucket renews the time of a file, and comes before addReload.
func (p *planner) findLeftOvers(pending []*step) error {
	p.leftOvers = make(map[*File]leftOver)
	if p.followAllLoads(pending) {
		return nil
	}
	files := slices.DeleteFunc(slices.Clone(p.listing), func(f *File) bool { return !f.isOfDMS() })
	resynced, err := p.notesOfResyncedTopic(files)
	if err != nil {
		return err
	}
	notes, isPending := make(map[*File]note), make(map[*File]bool)
	for i := range p.steps {
		s := &p.steps[i]
		if n := resynced[s.file]; s.action == addFile && (n.IsTouched || n.From != "") && s.file.isFullLoad() {
			s.IsTouched = true // for the next resync
		}
		notes[s.file], isPending[s.file] = cmp.Or(resynced[s.file], s.note), s.action == addFile
	}
	for _, table := range p.byTable(files, notes) {
		order := newLoadOrder(table, notes, p.fileOrder == source.ByName)
		breaches := order.breaches()
		for f, left := range breaches {
			inTopic, isKnown := resynced[f]
			countsInTopic := isKnown && !inTopic.IsSuperseded // its load may have been touched since the last cycle
			left.isNews = isPending[left.load]
			left.isCertain = left.isCertain && left.isNews && !countsInTopic
			breaches[f] = left
		}
		maps.Copy(p.leftOvers, order.withOlder(breaches))
	}

	// A load that the topic has read may have been touched or moved, which only the full inventory knows.
	needsNotes := slices.ContainsFunc(pending, func(s *step) bool {
		left, isLeftOver := p.leftOvers[s.file]
		return isLeftOver && !left.isNews
	})
	if p.full != nil || !needsNotes {
		return nil
	}
	if err := p.takeFullInventory(); err != nil {
		return err
	}
	return p.findLeftOvers(pending)
}

// followAllLoads reports whether the pending files of DMS are only changes that are no older than any listed part. That is the usual
// cycle, which has no left-over file to add and no load that could show one.
func (p *planner) followAllLoads(pending []*step) bool {
	var oldest time.Time
	for _, s := range pending {
		if s.file.isFullLoad() {
			return false
		}
		if !s.file.isChangeFile() {
			continue
		}
		for _, at := range []time.Time{s.file.modified, s.file.writtenAt()} {
			if at.IsZero() {
				return false
			}
			if oldest.IsZero() || at.Before(oldest) {
				oldest = at
			}
		}
	}
	return oldest.IsZero() || !slices.ContainsFunc(p.listing, func(f *File) bool { return f.modified.After(oldest) && f.isFullLoad() })
}

// byTable groups files of DMS by the folders of their tables. A file that was moved within the source stays in its table.
func (p *planner) byTable(files []*File, notes map[*File]note) map[string][]*File {
	names := make([]*File, len(files))
	for i, f := range files {
		names[i] = p.folder.firstName(f, notes[f])
		if !p.folder.contains(names[i]) || !names[i].isOfDMS() {
			names[i] = p.folder.standIn(f.resolved)
		}
	}
	tables, folders := make(map[string][]*File), tableFolders(names)
	for i, f := range files {
		tables[folders[names[i]]] = append(tables[folders[names[i]]], f)
	}
	return tables
}

// notesOfResyncedTopic returns what the topic of a resync or an audit knows of those files that it has read as they are now. It has
// compared their rows with earlier ones, so it knows more than their times show.
func (p *planner) notesOfResyncedTopic(files []*File) (map[*File]note, error) {
	if p.resyncOf == nil {
		return nil, nil
	}
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = p.set.state(f.ID)
	}
	states, err := p.resyncOf.getAll(names)
	notes := make(map[*File]note)
	for i, f := range files {
		if state, isKnown := states[names[i]]; isKnown && state.Last == f.fingerprint() {
			notes[f] = noteOf(state)
		}
	}
	return notes, err
}

// replacement returns the first part of the load that DMS has written after a file and in its place, or nil.
func (p *planner) replacement(f *File) *File {
	if left := p.leftOvers[f]; left.isCertain {
		return left.load
	}
	return nil
}

func replacedDoubt(f, load *File) manifest.Doubt {
	reason := fmt.Sprintf("%s was taken for a new full load, so %s and the other files from before it no longer count; if that is right, remove them",
		load.Name, f.Name)
	return manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: reason}
}

// skipLeftOvers supersedes the unread files that a new full load replaces. It follows planReload.
func (p *planner) skipLeftOvers(pending []*step) {
	if !p.hasKeys || p.isEventTable { // such rows replace nothing
		return
	}
	if p.reload != nil && !p.reload.isNew {
		return
	}
	for _, s := range pending {
		load := p.replacement(s.file)
		if load == nil || s.action != addFile || s.move != nil {
			continue
		}
		s.action, s.precedes = skipFile, nil
		s.wasRead, s.isUpToDate, s.IsSuperseded = true, true, true
		state := s.state(p.set, s.file)
		if p.reload == nil {
			p.opening = append(p.opening, state)
		} else { // the topic may have rows of an earlier file with this name, which count until the reload is committed
			p.reload.states = slices.DeleteFunc(p.reload.states, func(earlier manifest.Source) bool { return earlier.Name == state.Name })
			p.reload.states = append(p.reload.states, state)
		}
		if p.openingDoubt.Kind == "" {
			p.openingDoubt = replacedDoubt(s.file, load)
		}
	}
}

// markLeftOvers gives a doubt to the files that count although they are left over. A reload has done that for its own files.
func (p *planner) markLeftOvers() {
	for i := range p.steps {
		s := &p.steps[i]
		left, isLeftOver := p.leftOvers[s.file]
		if s.action == addFile && s.wasRead {
			s.IsLeftOver = false // it was written again
		}
		switch {
		case !isLeftOver || s.action == reloadFile || !p.folder.givesOrder():
		case s.action == addFile && !s.wasRead:
			s.IsLeftOver, s.orderDoubt = true, left.doubt(s.file)
		case s.file.isFullLoad() && left.isNews:
			p.markOldPart(s, left)
		}
	}
}

// markOldPart stores that a part which the topic has read is left over, unless it is known to be or does no harm.
func (p *planner) markOldPart(s *step, left leftOver) {
	if p.full == nil || !p.hasKeys {
		return
	}
	k := p.full.listed[s.file]
	if k == nil || k.IsSuperseded || (k.cursor.Lines == 0 && !left.hasOtherLayout(s.file)) {
		return
	}
	s.IsLeftOver, p.replacesOldParts = true, false
	if k.IsLeftOver {
		return
	}
	k.IsLeftOver = true
	p.opening = append(p.opening, k.noted(p.set))
	if p.openingDoubt.Kind == "" {
		p.openingDoubt = left.doubt(s.file)
	}
}

// findTwoLoads returns two parts with the same name and different sizes, of which one was moved to an archive. If there are none, it returns nil.
func findTwoLoads(files []*File) (first, second *File) {
	parts := make(map[string]*File)
	for _, f := range files {
		if !f.isFullLoad() {
			continue
		}
		if other := parts[f.home()+f.Base()]; other != nil && other.Size != f.Size {
			return other, f
		}
		parts[f.home()+f.Base()] = f
	}
	return nil, nil
}

func twoLoadsDoubt(first, second *File) manifest.Doubt {
	reason := first.Name + " and " + second.Name + " are of different full loads; remove the files of the older one"
	return manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: reason}
}
