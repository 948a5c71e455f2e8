package postgres

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The option drop has names, and a migration can change names. So the store remembers the numbers of the dropped columns, which stay.

// committedNumbers returns the numbers that the loaded cursor has for a name in drop, or nil if that cursor is of another table.
func (t *table) committedNumbers(name string) []int {
	c := t.loaded.cursor
	if c == nil || c.Table.OID != t.definition.OID {
		return nil
	}
	return c.Dropped[name]
}

// currentNumber returns the number of the column that has a name now, or nothing.
func (t *table) currentNumber(name string) []int {
	if number := t.definition.NumberOf(name); number > 0 {
		return []int{number}
	}
	return []int{}
}

// knownNumbers returns, sorted, the numbers of all columns that a cycle has seen under a name in drop and that the changes may still have.
func (t *table) knownNumbers(name string) []int {
	numbers := append(t.currentNumber(name), t.committedNumbers(name)...)
	d := t.feed.progress.Drops[t.definition.OID]
	if d.Table == t.definition.Name && d.After == t.cursorStamp() {
		numbers = append(numbers, d.Pending[name]...)
	}
	slices.Sort(numbers)
	return slices.Compact(numbers)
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
	for _, number := range t.knownNumbers(name) {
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
	now := t.currentNumber(dropped)
	if !slices.Equal(now, t.committedNumbers(dropped)) || !slices.Equal(now, t.knownNumbers(dropped)) { // the dropped column was removed, replaced or added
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
	return layoutOfRelation(m, r.definition, r.feed.catalog.Types, drop)
}

// tableDrop says that columns of a table or a partition were left out. A table that is renamed, or a partition that is detached, gets
// another topic, and perhaps the options of another entry of the sync file. No cursor tells that topic of them, so the record of the slot does.
type tableDrop struct {
	Table   string `json:"table"`   // the name under which it was read
	Columns []int  `json:"columns"` // their numbers, sorted

	// Pending has what the next commit of the topic adds to manifest.Postgres.Dropped. So a cycle that fails, or finds the table idle, loses
	// none of the columns that it has seen. It counts only while the topic has the cursor After.
	Pending map[string][]int `json:"pending,omitempty"`
	After   stamp            `json:"after,omitzero"`
}

// stamp identifies a cursor of a topic. It is zero for none.
type stamp struct {
	Turn     int64        `json:"turn"`
	Position manifest.LSN `json:"position"`
}

func (t *table) cursorStamp() stamp {
	if c := t.loaded.cursor; c != nil {
		return stamp{c.Turn, c.Position}
	}
	return stamp{}
}

func (r *record) setDrop(oid uint32, d tableDrop) {
	if r.Drops == nil {
		r.Drops = make(map[uint32]tableDrop)
	}
	r.Drops[oid] = d
}

// checkEarlierDrop returns an error if drop lacks a column that was left out while the table, or one of its partitions, was read under another name.
func (t *table) checkEarlierDrop(drop []string) error {
	d := t.definition
	for _, oid := range d.OIDs() {
		earlier := t.feed.progress.Drops[oid]
		if earlier.Table == d.Name {
			continue
		}
		for _, number := range earlier.Columns {
			name := d.NameIn(oid, number)
			if name == "" || slices.Contains(drop, name) {
				continue
			}
			what, remedy := d.Name, "an entry with that column in {drop}"
			if oid != d.OID {
				what = "a partition of " + what
			}
			if slices.Contains(d.Key, name) {
				remedy = "a key without that column, and " + remedy
			}
			return source.Usagef("%s was read as %s with the column %q in {drop}, which would now be stored", what, earlier.Table, name).
				WithHint("exclude the table, or give it %s", remedy)
		}
	}
	return nil
}

// saveDrops stores which columns the topics leave out, before any of them imports a row. It forgets the tables that have left the publication.
func (f *feed) saveDrops(ctx context.Context) error {
	isPublished := make(map[uint32]bool)
	for _, d := range f.catalog.Tables {
		for _, oid := range d.OIDs() {
			isPublished[oid] = true
		}
	}
	before := maps.Clone(f.progress.Drops)
	maps.DeleteFunc(f.progress.Drops, func(oid uint32, _ tableDrop) bool { return !isPublished[oid] })
	for _, t := range f.members {
		t.recordDrop()
	}
	isSame := func(a, b tableDrop) bool { return reflect.DeepEqual(a, b) }
	if f.pass.IsDryRun || maps.EqualFunc(before, f.progress.Drops, isSame) {
		return nil
	}
	return f.progress.save(ctx)
}

// recordDrop notes the dropped columns of the table and of its partitions in the progress, unless the table is stopped.
func (t *table) recordDrop() {
	drop := slices.Clone(t.givenDrop)
	if c := t.loaded.cursor; c != nil { // the topic remembers the option
		drop = slices.AppendSeq(drop, maps.Keys(c.Dropped))
	}
	if t.check(drop, drop) != nil {
		return
	}
	for _, oid := range t.definition.OIDs() {
		d := t.dropOf(oid, drop)
		delete(t.feed.progress.Drops, oid)
		if d.Columns != nil || d.Pending != nil {
			t.feed.progress.setDrop(oid, d)
		}
	}
}

// dropOf returns the entry of the table, or of one of its partitions, for the record of the slot.
func (t *table) dropOf(oid uint32, drop []string) tableDrop {
	d := tableDrop{Table: t.definition.Name}
	pending := make(map[string][]int)
	for _, name := range drop {
		if number := t.definition.NumberIn(oid, name); number > 0 {
			d.Columns = append(d.Columns, number)
		}
		if known := t.knownNumbers(name); !slices.Equal(known, t.committedNumbers(name)) {
			pending[name] = known
		}
	}
	slices.Sort(d.Columns)
	d.Columns = slices.Compact(d.Columns)
	if oid == t.definition.OID && len(pending) > 0 {
		d.Pending = pending
		d.After = t.cursorStamp()
	}
	return d
}
