package files

import "cmp"

// CSV files of DMS have no header by default. After ADD COLUMN, the older files lack some of the columns that the options
// name: those that the topic was not read with before, or else the last ones.
// After DROP COLUMN the newer files lack one, too, but it can be any, and their cells would get wrong names. So a file may
// be narrower than the columns, but never narrower than a file before it. The Lines of a source keep the greatest width.

// width is the greatest number of columns that the files of a set have had.
type width struct {
	columns int
	stored  int // what the topic has stored of that
}

// mayBeNarrow returns format.Settings.MayBeNarrow for a file.
func (t *target) mayBeNarrow(f *File) func(columns int) bool {
	if !f.isOfDMS() {
		return nil
	}
	return func(columns int) bool {
		if f.isCounted { // it has passed this test before
			t.width = max(t.width, columns)
			return true
		}
		least, isKnown := t.leastWidths[f.ID] // the same each time that the file is opened
		if !isKnown {
			if t.leastWidths == nil {
				t.leastWidths = make(map[string]int)
			}
			least, t.leastWidths[f.ID] = t.width, t.width
		}
		t.width = max(t.width, columns)
		t.leastWidth = min(cmp.Or(t.leastWidth, columns), columns)
		return columns >= least
	}
}

// loadWidth returns the width of the files so far. Earlier releases have stored none, and took only files with all columns.
// An empty topic has had no files, even if it remembers columns, as the scratch topic of a resync does.
func (p *planner) loadWidth(pending []*step) (width, error) {
	if len(pending) == 0 {
		return width{}, nil
	}
	first := pending[0]
	isCSV := p.isCSV || first.file.format() == "csv"
	if !isCSV || !first.file.isOfDMS() {
		return width{}, nil
	}
	stored, isKnown, err := p.inv.stored.get(p.set.width())
	if !isKnown && !p.last.IsNone() && first.lines == 0 {
		return width{columns: p.columns}, err
	}
	return width{columns: int(stored.Lines), stored: int(stored.Lines)}, err
}
