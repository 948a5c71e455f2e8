package scan

import (
	"bytes"
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/internal/value/colname"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// separateSpellings gives the scan the columns that a table would have for chosen names of which some row has two spellings, such
// as a and A. Otherwise a row that has only A would fill a. This reads the names of the rows, so most scans wait with it until
// they meet a second spelling.
func (s *Scan) separateSpellings(ctx context.Context, choices []columns.Choice) error {
	in := s.reader.Bounds()
	isChosen, hasColumns := make(map[string]bool), true
	for _, c := range choices {
		_, _, isColumn := s.table.Lookup(c)
		isChosen[colname.Key(c.Name)] = true
		hasColumns = hasColumns && (isColumn || s.table.IsMetadata(c.Name))
	}
	if horizon := s.reader.Snapshot().Horizon; hasColumns && s.isPublished { // its table has seen the compacted rows
		in.After = slices.MinFunc([]Position{s.start, horizon}, Position.Compare)
	}
	var distinct []string
	var room, last, key []byte
	var walker jsonWalker
	first := make(map[string]string) // the first spelling of each chosen name in a row
	note := func(name, _ []byte) error {
		key = colname.AppendKey(key[:0], name)
		if !isChosen[string(key)] {
			return nil
		}
		other, isSecond := first[string(key)]
		if !isSecond {
			first[string(key)] = string(name)
		}
		for _, spelling := range []string{other, string(name)} {
			if isSecond && other != string(name) && !slices.Contains(distinct, spelling) && len(distinct) < columns.MaxColumns {
				distinct = append(distinct, spelling)
			}
		}
		return nil
	}
	err := s.read(ctx, in, &segments.Projection{Member: func(string) bool { return false }}, func(part readerlib.Projected) error {
		for _, i := range part.Rows {
			value, err := part.Value(i, &room)
			if err != nil {
				return err
			}
			if len(value) > 0 && !bytes.Equal(value, last) {
				clear(first)
				_ = walker.each(value, false, note) // a value that is no object has no names
				last = append(last[:0], value...)
			}
		}
		return nil
	})
	s.table = s.table.WithOwnColumns(distinct)
	return err
}
