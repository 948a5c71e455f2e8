package files

import (
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// doubtIfEmptied plans a doubt if new change files are all that a table of DMS has. For a TRUNCATE, DMS removes the table's files, and
// writes nothing else. A person who removes the imported files would get the doubt in each cycle, so it is raised once for each full load.
func (p *planner) doubtIfEmptied(pending []*step) error {
	mark := p.summary.mark(p.folder)
	if mark == nil || !mark.isOfDMS() || !p.isOfSync || !p.hasKeys || p.isEventTable {
		return nil
	}
	first, err := p.findEmptiedTable(pending)
	if first == nil || err != nil {
		return err
	}
	loads, _, err := p.inv.stored.get(p.set.loads())
	if err != nil {
		return err
	}
	doubted, _, err := p.inv.stored.get(p.set.emptied())
	if err != nil || doubted.Lines > loads.Lines {
		return err
	}
	p.opening = append(p.opening, manifest.Source{Name: p.set.emptied(), Lines: loads.Lines + 1})
	p.openingDoubt = manifest.Doubt{
		Kind:   manifest.DoubtEmptiedFolder,
		Reason: fmt.Sprintf("all files before %s are gone, which is how AWS DMS shows a TRUNCATE, and their rows were kept", first.Name),
	}
	return nil
}

// findEmptiedTable returns the first file of a table that has only new change files, and had other files before. It returns nil if there is none.
func (p *planner) findEmptiedTable(pending []*step) (*File, error) {
	changes := filesOf(slices.DeleteFunc(slices.Clone(pending), func(s *step) bool {
		return s.action != addFile || !s.file.isChangeFile() || s.isBegun() || s.move != nil
	}))
	switch {
	case len(changes) == 0:
		return nil, nil
	case len(changes) == len(p.listing):
		return changes[0], nil
	}

	// The source may have several shards.
	isNew := make(map[*File]bool)
	for _, f := range changes {
		isNew[f] = true
	}
	hasOthers := make(map[string]bool) // by folder, with those below it
	for _, f := range p.listing {
		for folder := range foldersOf(f.home()) {
			hasOthers[folder] = hasOthers[folder] || !isNew[f]
		}
	}
	changes = slices.DeleteFunc(changes, func(f *File) bool { return hasOthers[f.homeWithoutDate()] })
	if len(changes) == 0 {
		return nil, nil
	}
	if err := p.takeFullInventory(); err != nil {
		return nil, err
	}
	hadLoad := make(map[string]bool)
	for _, d := range p.full.deliveries {
		for folder := range foldersOf(d.first.home()) {
			hadLoad[folder] = hadLoad[folder] || (d.matters() && d.first.isFullLoad() && !d.isListed())
		}
	}
	for _, f := range changes {
		if hadLoad[p.folder.standIn(f.resolved).homeWithoutDate()] {
			return f, nil
		}
	}
	return nil, nil
}
