package tables

import (
	"context"
	"maps"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// The record of the slot has what no cursor knows of dropped columns. A cycle writes it before any topic imports a row.

// tableDrop says that columns of a table or a partition were left out. A table that is renamed, or a partition that is detached, gets
// another topic, and perhaps the options of another entry of the sync file. No cursor tells that topic of them, so the record of the slot does.
type tableDrop struct {
	Table   string `json:"table"`   // the name under which it was read
	Columns []int  `json:"columns"` // their numbers, sorted

	Numbers map[string][]int `json:"numbers,omitempty"` // by their names in drop

	// Earlier has the entries of other names for as long as a topic of the table is stopped, since they may be why.
	Earlier []tableDrop `json:"earlier,omitempty"`
}

// ofOtherNames returns those of d and its earlier entries that are not of a table name, and have columns.
func (d tableDrop) ofOtherNames(table string) []tableDrop {
	own := d
	own.Earlier = nil
	return slices.DeleteFunc(append(slices.Clone(d.Earlier), own), func(e tableDrop) bool { return e.Table == table || len(e.Columns) == 0 })
}

// pendingDrop has the dropped columns that the cursor of a topic lacks. So a cycle that fails, or finds the table idle, loses
// none of the columns that it has seen.
type pendingDrop struct {
	OID     uint32           `json:"oid"`
	Numbers map[string][]int `json:"numbers"` // as manifest.Postgres.Dropped
	Seen    manifest.LSN     `json:"seen"`    // the end of the log when the last of them was seen. A later cursor has taken them over
}

func (r *Record) addPending(topic string, p pendingDrop) {
	if r.Pending == nil {
		r.Pending = make(map[string]pendingDrop)
	}
	if known := r.Pending[topic]; known.OID == p.OID && p.Numbers != nil {
		p.Seen = max(p.Seen, known.Seen)
		for name, numbers := range known.Numbers {
			p.Numbers[name] = union(p.Numbers[name], numbers)
		}
	}
	r.Pending[topic] = p
}

func (r *Record) setDrop(oid uint32, d tableDrop) {
	if r.Drops == nil {
		r.Drops = make(map[uint32]tableDrop)
	}
	r.Drops[oid] = d
}

// checkEarlierDrop returns an error if drop lacks a column that was left out while the table, or one of its partitions, was read under another name.
func (t *Synced) checkEarlierDrop(drop []string) error {
	for _, oid := range t.Definition.OIDs() {
		for _, earlier := range t.Session.Progress.Drops[oid].ofOtherNames(t.Definition.Name) {
			if err := t.checkCovers(drop, oid, earlier); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *Synced) checkCovers(drop []string, oid uint32, earlier tableDrop) error {
	d := t.Definition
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
	return nil
}

// SaveDrops stores which columns the topics leave out, before any of them imports a row. It forgets the tables that have left the publication.
func (f *Session) SaveDrops(ctx context.Context) error {
	if !f.OwnsSlot() { // there is no slot, and a record would claim the one that another store creates
		return nil
	}
	isPublished := make(map[uint32]bool)
	for _, d := range f.Catalog.Tables {
		for _, oid := range d.OIDs() {
			isPublished[oid] = true
		}
	}
	drops, pending := maps.Clone(f.Progress.Drops), maps.Clone(f.Progress.Pending)
	maps.DeleteFunc(f.Progress.Drops, func(oid uint32, _ tableDrop) bool { return !isPublished[oid] })
	maps.DeleteFunc(f.Progress.Pending, func(_ string, p pendingDrop) bool { return !isPublished[p.OID] })
	now, isKept := make(map[uint32]tableDrop), make(map[uint32]bool)
	for _, t := range f.Sources {
		t.recordPending()
		if !t.Departure.HasSuccessor() {
			t.addDrops(now, isKept)
		}
	}
	for oid, d := range now {
		if isKept[oid] {
			d.Earlier = f.Progress.Drops[oid].ofOtherNames(d.Table)
		}
		delete(f.Progress.Drops, oid)
		if len(d.Columns)+len(d.Earlier) > 0 {
			f.Progress.setDrop(oid, d)
		}
	}
	if f.Pass.IsDryRun || areEqual(drops, f.Progress.Drops) && areEqual(pending, f.Progress.Pending) {
		return nil
	}
	return f.Progress.Save(ctx)
}

func areEqual[K comparable, V any](a, b map[K]V) bool {
	return maps.EqualFunc(a, b, func(v, w V) bool { return reflect.DeepEqual(v, w) })
}

// NamesInDrop returns the names that the options have, and those that the topic remembers.
func (t *Synced) NamesInDrop() []string {
	drop := slices.Clone(t.GivenDrop)
	if c := t.Loaded.Cursor; c != nil {
		drop = slices.AppendSeq(drop, maps.Keys(c.Dropped))
	}
	return drop
}

// remembers reports whether the topic has imported rows with a name in drop.
func (t *Synced) remembers(name string) bool {
	if t.Loaded.Cursor == nil {
		return false
	}
	_, has := t.Loaded.Cursor.Dropped[name]
	return has
}

// recordPending notes the dropped columns that the cursor lacks, also if the table is stopped.
func (t *Synced) recordPending() {
	p := pendingDrop{OID: t.Definition.OID, Numbers: make(map[string][]int), Seen: t.pending.Seen}
	names := t.NamesInDrop()
	if t.LoadErr != nil { // it is not known which names the topic remembers
		names = slices.AppendSeq(names, maps.Keys(t.pending.Numbers))
	}
	for _, name := range names {
		isCommitted := func(number int) bool { return slices.Contains(t.committedNumbers(name), number) }
		p.Numbers[name] = slices.DeleteFunc(t.KnownNumbers(name), isCommitted)
		if !slices.Equal(t.KnownNumbers(name), t.EarlierNumbers(name)) {
			p.Seen = max(t.Session.Window.Flushed, t.Session.Window.End)
		}
	}
	maps.DeleteFunc(p.Numbers, func(_ string, numbers []int) bool { return len(numbers) == 0 })
	delete(t.Session.Progress.Pending, t.Topic)
	if len(p.Numbers) > 0 {
		t.Session.Progress.addPending(t.Topic, p)
	}
}

// addDrops adds the dropped columns of the table and of its partitions to those of other topics. A stopped topic adds only to what it
// has read itself: its options may be wrong. An entry of another name may be why it is stopped, so that is kept.
func (t *Synced) addDrops(to map[uint32]tableDrop, isKept map[uint32]bool) {
	drop := t.NamesInDrop()
	isStopped := t.check(drop, drop) != nil
	hasReadTable := t.Session.Progress.Drops[t.Definition.OID].Table == t.Definition.Name || t.HasCursorOfTable()
	for _, oid := range t.Definition.OIDs() {
		d := t.dropOf(oid, drop)
		if earlier := t.Session.Progress.Drops[oid]; isStopped {
			if len(earlier.ofOtherNames(d.Table)) > 0 {
				isKept[oid] = true
			}
			if isKept[oid] && earlier.Table == d.Table {
				to[oid] = earlier.join(to[oid])
			}
			if isKept[oid] || !hasReadTable {
				continue
			}
			d = d.join(earlier)
		}
		to[oid] = d.join(to[oid])
	}
}

// dropOf returns the dropped columns of the table or of one of its partitions, also those that were renamed.
func (t *Synced) dropOf(oid uint32, drop []string) tableDrop {
	d := tableDrop{Table: t.Definition.Name}
	for _, name := range drop {
		for _, known := range t.KnownNumbers(name) {
			now := t.Definition.NameOf(known)
			if now == "" || slices.Contains(t.Definition.Key, now) && !t.remembers(name) { // such an option is refused, so it has left nothing out
				continue
			}
			if number := t.Definition.NumberIn(oid, now); number > 0 {
				d = d.join(tableDrop{Columns: []int{number}, Numbers: map[string][]int{name: {number}}})
			}
		}
	}
	return d
}

// join returns d with the columns of another entry.
func (d tableDrop) join(other tableDrop) tableDrop {
	all := tableDrop{Table: d.Table, Columns: union(d.Columns, other.Columns), Numbers: make(map[string][]int)}
	maps.Copy(all.Numbers, d.Numbers)
	for name, numbers := range other.Numbers {
		all.Numbers[name] = union(all.Numbers[name], numbers)
	}
	return all
}
