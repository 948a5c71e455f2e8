package tables

import (
	"slices"
)

// The option drop has names, and a migration can change names. So the store remembers the numbers of the dropped columns, which stay.

// committedNumbers returns the numbers that the loaded cursor has for a name in drop, or nil if that cursor is of another table.
func (t *Synced) committedNumbers(name string) []int {
	if !t.HasCursorOfTable() {
		return nil
	}
	return t.Loaded.Cursor.Dropped[name]
}

func (t *Synced) HasCursorOfTable() bool {
	return t.Loaded.Cursor != nil && t.Loaded.Cursor.Table.OID == t.Definition.OID
}

// CurrentNumber returns the number of the column that has a name now, or nothing.
func (t *Synced) CurrentNumber(name string) []int {
	if number := t.Definition.NumberOf(name); number > 0 {
		return []int{number}
	}
	return nil
}

// pendingNumbers returns the numbers that earlier cycles have seen for a name in drop, unless the cursor has passed those cycles.
func (t *Synced) pendingNumbers(name string) []int {
	c := t.Loaded.Cursor
	if t.pending.OID != t.Definition.OID || c != nil && c.Position > t.pending.Seen {
		return nil
	}
	return t.pending.Numbers[name]
}

func union(lists ...[]int) []int {
	all := slices.Concat(lists...)
	slices.Sort(all)
	return slices.Compact(all)
}

// EarlierNumbers returns the numbers of the columns that earlier cycles have seen under a name in drop, and that the changes may still have.
func (t *Synced) EarlierNumbers(name string) []int {
	return union(t.committedNumbers(name), t.pendingNumbers(name))
}

// KnownNumbers is EarlierNumbers with the column that has the name now.
func (t *Synced) KnownNumbers(name string) []int {
	return union(t.EarlierNumbers(name), t.CurrentNumber(name))
}

// numbersOf returns manifest.Postgres.Dropped.
func (t *Synced) numbersOf(drop []string) map[string][]int {
	numbers := make(map[string][]int)
	for _, name := range drop {
		numbers[name] = t.KnownNumbers(name)
	}
	return numbers
}

// NewNameOf returns the name of a dropped column that was renamed to one outside of drop, or "".
func (t *Synced) NewNameOf(name string, drop []string) string {
	numbers := t.KnownNumbers(name)
	if !t.HasCursorOfTable() { // another topic may have read the table so far
		numbers = append(numbers, t.Session.Progress.Drops[t.Definition.OID].Numbers[name]...)
	}
	for _, number := range numbers {
		if now := t.Definition.NameOf(number); now != "" && !slices.Contains(drop, now) {
			return now
		}
	}
	return ""
}

// RenumberDrops is for a cursor that has reached the end of the log. No later change has a column that was removed before it.
func (r *Importer) RenumberDrops() {
	for name := range r.Cursor.Dropped {
		r.Cursor.Dropped[name] = r.source.CurrentNumber(name)
	}
}
