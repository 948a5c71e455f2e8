package reading

import "slices"

// A file without a header shows only how many columns it has. If the table gets a column in the middle, the option columns changes, and
// the older, narrower files still need the names that they were written with. A resync or an audit reads them again at any later time,
// so the topic keeps each list of names that it has used, also across reset-reading.

// withColumns returns lists of names with one more, which replaces a list of the same length: that is a correction.
func withColumns(lists [][]string, names []string) [][]string {
	if len(names) == 0 {
		return lists
	}
	lists = slices.DeleteFunc(slices.Clone(lists), func(list []string) bool { return len(list) == len(names) })
	lists = append(lists, names)
	slices.SortFunc(lists, func(a, b []string) int { return len(a) - len(b) })
	return lists
}

// columnsOfNoWay returns the EarlierColumns that have to be stored. Parsing adds the lists of the ways.
func (m Memory) columnsOfNoWay() [][]string {
	return slices.DeleteFunc(slices.Clone(m.EarlierColumns), func(list []string) bool {
		return m.find(func(w Way) bool { return len(w.Columns) == len(list) }) != nil
	})
}

// hasAddedColumns reports whether a list has all names of an earlier one in their order, and at least one more.
func hasAddedColumns(earlier, now []string) bool {
	kept := slices.DeleteFunc(slices.Clone(now), func(name string) bool { return !slices.Contains(earlier, name) })
	return len(earlier) < len(now) && slices.Equal(kept, earlier)
}

// hasMovedColumns reports whether an earlier list of columns is not the beginning of a later one.
func (m Memory) hasMovedColumns() bool {
	return slices.ContainsFunc(m.EarlierColumns, func(earlier []string) bool {
		return m.find(func(w Way) bool {
			return hasAddedColumns(earlier, w.Columns) && !slices.Equal(earlier, w.Columns[:len(earlier)])
		}) != nil
	})
}
