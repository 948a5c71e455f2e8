package reading

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/value/colname"
)

// A file without a header shows only how many columns it has. If the table gets a column in the middle, the option columns changes, and
// the older, narrower files still need the names that they were written with. A resync or an audit reads them again at any later time,
// so the topic keeps each list of names that it has used, also across reset-reading.

// columnsOfNoWay returns the EarlierColumns that have to be stored. Parsing adds the lists of the ways.
func (m Memory) columnsOfNoWay() colname.Lists {
	return slices.DeleteFunc(slices.Clone(m.EarlierColumns), func(list []string) bool {
		return m.find(func(w Way) bool { return len(w.Columns) == len(list) }) != nil
	})
}

// hasMovedColumns reports whether an earlier list of columns is not the beginning of a later one.
func (m Memory) hasMovedColumns() bool {
	return slices.ContainsFunc(m.EarlierColumns, func(earlier []string) bool {
		return m.find(func(w Way) bool {
			return colname.HasMoved(earlier, w.Columns)
		}) != nil
	})
}
