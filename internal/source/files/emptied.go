package files

import (
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// doubtIfEmptied plans a doubt if new change files are all that a folder of DMS has. For a TRUNCATE, DMS removes the table's files, and
// writes nothing else. A person who removes the imported files would get the doubt in each cycle, so it is raised once for each full load.
func (p *planner) doubtIfEmptied(pending []*step) error {
	isNewChange := func(s *step) bool {
		return s.action == addFile && s.file.isChangeFile() && !s.isBegun() && s.move == nil
	}
	mark := p.summary.mark(p.folder)
	hadFilesOfDMS := mark != nil && mark.isOfDMS() && p.isOfSync && p.hasKeys && !p.isEventTable
	hasOtherFiles := len(pending) < len(p.listing) || slices.ContainsFunc(pending, func(s *step) bool { return !isNewChange(s) })
	if !hadFilesOfDMS || hasOtherFiles || len(pending) == 0 {
		return nil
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
		Reason: fmt.Sprintf("all files before %s are gone, which is how AWS DMS shows a TRUNCATE, and their rows were kept", pending[0].file.Name),
	}
	return nil
}
