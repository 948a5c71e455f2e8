package colname

import "slices"

// Lists are the names that the columns of a table have had, shortest list first. A file without a header shows only how many columns it
// has, so it needs the list with which it was written.
type Lists [][]string

// With returns the lists after the columns have got some names, which are the last list then. Longer lists end, because a table
// without one of their columns is loaded again. A list of the same length is corrected. Renamed columns get their new names in all lists.
func (l Lists) With(names []string) Lists {
	if len(names) == 0 {
		return l
	}
	var next Lists
	for _, list := range l {
		if len(list) <= len(names) {
			next = append(next, slices.Clone(list))
		}
	}
	if len(next) > 0 && !HasMoved(next[len(next)-1], names) {
		next.rename(slices.Clone(next[len(next)-1]), names)
	}
	next = slices.DeleteFunc(next, func(list []string) bool { return len(list) == len(names) })
	return append(next, names)
}

// rename replaces each name with the one that has its place in another list.
func (l Lists) rename(from, to []string) {
	for _, list := range l {
		for i, name := range list {
			if at := slices.Index(from, name); at >= 0 {
				list[i] = to[at]
			}
		}
	}
}

// Of returns the names for a file with so many columns, which are at most those of the last list. A number that no list has means that
// the file lacks the last columns of the next list. It returns nil if the lists do not show which columns the file lacks.
func (l Lists) Of(columns int) []string {
	at := slices.IndexFunc(l, func(list []string) bool { return len(list) >= columns })
	for i := at + 1; i < len(l); i++ {
		if !HasAdded(l[i-1], l[i]) {
			return nil
		}
	}
	if len(l[at]) > columns && at > 0 && HasMoved(l[at-1], l[at]) {
		return nil
	}
	return l[at][:columns]
}

// HasAdded reports whether a list has all names of an earlier one in their order, and at least one more.
func HasAdded(earlier, now []string) bool {
	kept := slices.DeleteFunc(slices.Clone(now), func(name string) bool { return !slices.Contains(earlier, name) })
	return len(earlier) < len(now) && slices.Equal(kept, earlier)
}

// HasMoved reports whether a list has a name of an earlier one in another place.
func HasMoved(earlier, now []string) bool {
	for i, name := range earlier {
		if at := slices.Index(now, name); at >= 0 && at != i {
			return true
		}
	}
	return false
}
