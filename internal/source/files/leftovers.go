package files

import (
	"fmt"
	"maps"
	"slices"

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

// findLeftOvers sets p.leftOvers. It follows planMoves, because a move in a bucket renews the time of a file.
func (p *planner) findLeftOvers(pending []*step) error {
	p.leftOvers = make(map[*File]leftOver)
	if !slices.ContainsFunc(pending, func(s *step) bool { return s.file.isOfDMS() }) {
		return nil
	}
	var files []*File
	isPending := make(map[*File]bool)
	for i := range p.steps {
		s := &p.steps[i]
		if s.file.isOfDMS() && s.From == "" && !routeOf(s.file).isArchived {
			files, isPending[s.file] = append(files, s.file), s.action == addFile || s.action == reloadFile
		}
	}
	for _, table := range byTableOfDMS(files) {
		order := newLoadOrder(table, p.fileOrder == source.ByName)
		breaches := order.breaches()
		for f, left := range breaches {
			isExcused, err := p.isExcused(f, &left)
			if err != nil {
				return err
			}
			left.isCertain = left.isCertain && isPending[left.load]
			breaches[f] = left
			if isExcused {
				delete(breaches, f)
			}
		}
		maps.Copy(p.leftOvers, order.withOlder(breaches))
	}
	return nil
}

// isExcused reports whether a file seems to be left over only because its load was touched. If that may be so, the evidence is not certain.
func (p *planner) isExcused(f *File, left *leftOver) (bool, error) {
	if p.touched[left.load] { // a load with fewer parts can begin with the same rows
		return f.isChangeFile() || hasOtherLayout(f, left.load), nil
	}
	if p.resyncOf == nil || !left.isCertain {
		return false, nil
	}
	// The topic of a resync or an audit has compared the rows of the load, so it knows if only the time of the load is new.
	own, load := p.set.state(f.ID), p.set.state(left.load.ID)
	states, err := p.resyncOf.getAll([]string{own, load})
	if state, isKnown := states[own]; !isKnown || noteOf(state).IsSuperseded {
		return false, err
	}
	left.isCertain = false
	return f.isChangeFile() && states[load].Last == left.load.fingerprint() && left.load.modified.Sub(f.modified) <= copyTime, err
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
		case !isLeftOver || s.action == reloadFile:
		case s.action == addFile && !s.wasRead:
			s.IsLeftOver, s.orderDoubt = true, left.doubt(s.file)
		case s.file.isFullLoad():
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
	if k == nil || k.IsSuperseded || k.cursor.Lines == 0 {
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
