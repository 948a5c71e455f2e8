package postgres

import (
	"cmp"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
)

// The option drop has names, and a migration can change names. So the store remembers the numbers of the dropped columns, which stay.

// droppedBefore returns manifest.Postgres.Dropped of the loaded cursor, or nil if that is of another table.
func (t *table) droppedBefore() map[string]int {
	c := t.loaded.cursor
	if c == nil || c.Table.OID != t.definition.OID {
		return nil
	}
	return c.Dropped
}

// numbersOf returns manifest.Postgres.Dropped. A name that the table has lost keeps its number, since the column may be published
// under another name later, or may still be in the changes.
func (t *table) numbersOf(drop []string) map[string]int {
	numbers := make(map[string]int)
	for _, name := range drop {
		if number := cmp.Or(t.definition.NumberOf(name), t.droppedBefore()[name]); number > 0 {
			numbers[name] = number
		}
	}
	return numbers
}

// dropOfRelation adds to drop the columns of a Relation message that may be dropped ones under an earlier name. The message has no
// numbers, so these are the columns that the table does not publish now, and those that have changed sides with a dropped one.
func (t *table) dropOfRelation(m *pgoutput.Message, drop []string) []string {
	if len(t.numbersOf(drop)) == 0 {
		return drop
	}
	all := slices.Clone(drop)
	for _, c := range m.Columns {
		if !slices.ContainsFunc(t.definition.Columns, func(now catalog.Column) bool { return now.Name == c.Name }) {
			all = append(all, c.Name)
		}
	}
	for at, dropped := range m.Columns {
		number := t.droppedBefore()[dropped.Name]
		if number == 0 || number != t.definition.NumberOf(dropped.Name) { // a column that was added again has moved by itself
			continue
		}
		for i, c := range m.Columns {
			pair := []string{m.Columns[min(i, at)].Name, m.Columns[max(i, at)].Name}
			if !t.definition.IsInOrder(m.Table, pair) {
				all = append(all, c.Name)
			}
		}
	}
	return all
}
