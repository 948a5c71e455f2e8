package postgres

import (
	"cmp"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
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

// tableDrop says that columns of a table or a partition were left out. A table that is renamed, or a partition that is detached, gets
// another topic, and perhaps the options of another entry of the sync file. No cursor tells that topic of them, so the record of the slot does.
type tableDrop struct {
	Table   string `json:"table"`   // the name under which it was read
	Columns []int  `json:"columns"` // their numbers, sorted
}

func (r *record) setDrop(oid uint32, d tableDrop) {
	if r.Drops == nil {
		r.Drops = make(map[uint32]tableDrop)
	}
	r.Drops[oid] = d
}

// checkEarlierDrop returns an error if drop lacks a column that was left out while the table had another name.
func (t *table) checkEarlierDrop(drop []string) error {
	earlier := t.feed.progress.Drops[t.definition.OID]
	if earlier.Table == t.definition.Name {
		return nil
	}
	for _, number := range earlier.Columns {
		if name := t.definition.NameOf(number); name != "" && !slices.Contains(drop, name) {
			return source.Usagef("%s was read as %s with the column %q in {drop}, which would now be stored", t.definition.Name, earlier.Table, name).
				WithHint("exclude the table, or give it an entry with that column in {drop}")
		}
	}
	return nil
}

// recordDrops notes in the progress which columns the topics leave out. It forgets the tables that have left the publication.
func (f *feed) recordDrops() {
	isPublished := make(map[uint32]bool)
	for _, d := range f.catalog.Tables {
		for oid := range d.OIDs() {
			isPublished[oid] = true
		}
	}
	maps.DeleteFunc(f.progress.Drops, func(oid uint32, _ tableDrop) bool { return !isPublished[oid] })
	for _, t := range f.members {
		c := t.committed
		if c == nil || c.Table.OID != t.definition.OID || t.checkEarlierDrop(slices.Collect(maps.Keys(c.Dropped))) != nil {
			continue
		}
		for oid := range t.definition.OIDs() {
			var columns []int
			for _, number := range c.Dropped {
				if own := t.definition.NumberIn(oid, number); own > 0 {
					columns = append(columns, own)
				}
			}
			slices.Sort(columns)
			delete(f.progress.Drops, oid)
			if len(columns) > 0 {
				f.progress.setDrop(oid, tableDrop{t.definition.Name, columns})
			}
		}
	}
}
