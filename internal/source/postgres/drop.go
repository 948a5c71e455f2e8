package postgres

import (
	"slices"
)

// The option drop has names, and a migration can change names. So the store remembers the numbers of the dropped columns, which stay.

// committedNumbers returns the numbers that the loaded cursor has for a name in drop, or nil if that cursor is of another table.
func (t *synced) committedNumbers(name string) []int {
	if !t.hasCursorOfTable() {
		return nil
	}
	return t.loaded.cursor.Dropped[name]
}

func (t *synced) hasCursorOfTable() bool {
	return t.loaded.cursor != nil && t.loaded.cursor.Table.OID == t.definition.OID
}

// currentNumber returns the number of the column that has a name now, or nothing.
func (t *synced) currentNumber(name string) []int {
	if number := t.definition.NumberOf(name); number > 0 {
		return []int{number}
	}
	return nil
}

// pendingNumbers returns the numbers that earlier cycles have seen for a name in drop, unless the cursor has passed those cycles.
func (t *synced) pendingNumbers(name string) []int {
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
func (t *synced) earlierNumbers(name string) []int {
	return union(t.committedNumbers(name), t.pendingNumbers(name))
}

// knownNumbers is earlierNumbers with the column that has the name now.
func (t *synced) knownNumbers(name string) []int {
	return union(t.earlierNumbers(name), t.currentNumber(name))
}

// numbersOf returns manifest.Postgres.Dropped.
func (t *synced) numbersOf(drop []string) map[string][]int {
	numbers := make(map[string][]int)
	for _, name := range drop {
		numbers[name] = t.knownNumbers(name)
	}
	return numbers
}

// newNameOf returns the name of a dropped column that was renamed to one outside of drop, or "".
func (t *synced) newNameOf(name string, drop []string) string {
	numbers := t.knownNumbers(name)
	if !t.hasCursorOfTable() { // another topic may have read the table so far
		numbers = append(numbers, t.session.progress.Drops[t.definition.OID].Numbers[name]...)
	}
	for _, number := range numbers {
		if now := t.definition.NameOf(number); now != "" && !slices.Contains(drop, now) {
			return now
		}
	}
	return ""
}

// renumberDrops is for a cursor that has reached the end of the log. No later change has a column that was removed before it.
func (r *baseImporter) renumberDrops() {
	for name := range r.cursor.Dropped {
		r.cursor.Dropped[name] = r.source.currentNumber(name)
	}
}
