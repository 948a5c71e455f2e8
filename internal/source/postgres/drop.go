package postgres

import (
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The option drop has names, and a migration can change names. So the store remembers the numbers of the dropped columns, which stay.

// committedNumbers returns the numbers that the loaded cursor has for a name in drop, or nil if that cursor is of another table.
func (t *table) committedNumbers(name string) []int {
	if !t.hasCursorOfTable() {
		return nil
	}
	return t.loaded.cursor.Dropped[name]
}

func (t *table) hasCursorOfTable() bool {
	return t.loaded.cursor != nil && t.loaded.cursor.Table.OID == t.definition.OID
}

// currentNumber returns the number of the column that has a name now, or nothing.
func (t *table) currentNumber(name string) []int {
	if number := t.definition.NumberOf(name); number > 0 {
		return []int{number}
	}
	return nil
}

// pendingNumbers returns the numbers that earlier cycles have seen for a name in drop, unless the cursor has passed those cycles.
func (t *table) pendingNumbers(name string) []int {
	c := t.loaded.cursor
	if t.pending.OID != t.definition.OID || c != nil && c.Position > t.pending.Seen {
		return nil
	}
	return t.pending.Numbers[name]
}

func union(lists ...[]int) []int {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// earlierNumbers returns the numbers of the columns that earlier cycles have seen under a name in drop, and that the changes may still have.
func (t *table) earlierNumbers(name string) []int {
	return union(t.committedNumbers(name), t.pendingNumbers(name))
}

// knownNumbers is earlierNumbers with the column that has the name now.
func (t *table) knownNumbers(name string) []int {
	return union(t.earlierNumbers(name), t.currentNumber(name))
}

// numbersOf returns manifest.Postgres.Dropped.
func (t *table) numbersOf(drop []string) map[string][]int {
	numbers := make(map[string][]int)
	for _, name := range drop {
		numbers[name] = t.knownNumbers(name)
	}
	return numbers
}

// newNameOf returns the name of a dropped column that was renamed to one outside of drop, or "".
func (t *table) newNameOf(name string, drop []string) string {
	numbers := t.knownNumbers(name)
	if !t.hasCursorOfTable() { // another topic may have read the table so far
		numbers = append(numbers, t.feed.progress.Drops[t.definition.OID].Numbers[name]...)
	}
	for _, number := range numbers {
		if now := t.definition.NameOf(number); now != "" && !slices.Contains(drop, now) {
			return now
		}
	}
	return ""
}

// renumberDrops is for a cursor that has reached the end of the log. No later change has a column that was removed before it.
func (r *importer) renumberDrops() {
	for name := range r.cursor.Dropped {
		r.cursor.Dropped[name] = r.currentNumber(name)
	}
}

// dropOfRelation returns the columns to leave out of the changes that follow a Relation message. These are the ones in drop, and any that
// is a dropped column under an earlier name. The message has no numbers, so that is told by its position. doubtful are the columns that
// are left out although they may be other ones.
func (t *table) dropOfRelation(m *pgoutput.Message, drop []string) (all, doubtful []string) {
	var names []string
	for _, c := range m.Columns {
		names = append(names, c.Name)
	}
	all = slices.Clone(drop)
	if t.definition.IsInOrder(m.Table, names) {
		return all, nil
	}
	for _, name := range drop {
		for _, number := range t.knownNumbers(name) {
			candidates, isCertain := t.definition.Locate(m.Table, number, names)
			for _, c := range candidates {
				if slices.Contains(all, c) || t.isAnotherColumn(m.Table, names, c, name) {
					continue
				}
				all = append(all, c)
				if !isCertain {
					doubtful = append(doubtful, c)
				}
			}
		}
	}
	return all, doubtful
}

// isAnotherColumn reports whether a candidate for a dropped column is explained as a stored one. names are the columns of a Relation message for an OID.
func (t *table) isAnotherColumn(oid uint32, names []string, candidate, dropped string) bool {
	d := t.definition
	isInPlace := func(name string) bool {
		candidates, _ := d.Locate(oid, d.NumberOf(name), names)
		return slices.Contains(candidates, name)
	}
	if !slices.Equal(t.currentNumber(dropped), t.earlierNumbers(dropped)) { // the dropped column was removed, replaced or added
		return isInPlace(candidate)
	}
	pair := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name != candidate && name != dropped })
	isOld := d.NumberOf(candidate) > 0 && d.NumberOf(candidate) <= t.loaded.cursor.Table.Columns // one that was replaced has moved by itself
	haveSwapped := isOld && !d.IsInOrder(oid, pair)
	return !haveSwapped && (isInPlace(candidate) || isInPlace(dropped))
}

// layoutOfChanges returns the layout of the changes that follow a Relation message.
func (r *importer) layoutOfChanges(m *pgoutput.Message) *layout {
	drop, doubtful := r.dropOfRelation(m, r.drop)
	if len(doubtful) > 0 {
		r.to.Doubts.Raise(manifest.DoubtLogGap, "the changes during a migration lack the columns %q, which may have been a dropped column under another name", doubtful)
	}
	return layoutOfRelation(m, r.definition, r.lane.record, r.feed.catalog.Types, drop)
}
