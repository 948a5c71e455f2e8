package files

import (
	"context"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// CSV files of DMS have no header by default. After ADD COLUMN, the older files lack the last of the columns that the options
// name. After DROP COLUMN the newer files lack one, too, but it can be any, and their cells would get wrong names. So a file may
// be narrower than the columns, but never narrower than a file before it. The Lines of a source keep the greatest width.

func (t *target) widthName() string { return "\x00width:" + t.Source }

// mayBeNarrow returns format.Settings.MayBeNarrow for a file.
func (t *target) mayBeNarrow(f *File) func(columns int) bool {
	if !f.isChangeFile() && !f.isFullLoad() {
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
		return columns >= least
	}
}

// loadWidth reads the width of the files so far. Earlier releases have stored none, and took only files with all columns.
// An empty topic has had no files, even if it remembers columns, as the scratch topic of a resync does.
func (s *fileSet) loadWidth(ctx context.Context, pending []*File) error {
	if pending[0].format() != "csv" && s.Format.Name != "csv" || !pending[0].isChangeFile() && !pending[0].isFullLoad() {
		return nil
	}
	stored, isKnown, err := s.Latest.Source(ctx, s.widthName())
	s.width, s.storedWidth = int(stored.Lines), int(stored.Lines)
	if !isKnown && !s.Latest.Last.IsNone() && !s.members[pending[0].ID].hasLines {
		for _, way := range s.Saved.Ways {
			s.width = max(s.width, len(way.Columns))
		}
	}
	return err
}

// widthChange returns the source with the width, if that has grown.
func (s *fileSet) widthChange() []manifest.Source {
	if s.width <= s.storedWidth {
		return nil
	}
	return []manifest.Source{{Name: s.widthName(), Lines: int64(s.width)}}
}
