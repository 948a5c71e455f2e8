package postgres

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

func (r *record) addPending(topic string, p pendingDrop) {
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

func (r *record) setDrop(oid uint32, d tableDrop) {
	if r.Drops == nil {
		r.Drops = make(map[uint32]tableDrop)
	}
	r.Drops[oid] = d
}

// checkEarlierDrop returns an error if drop lacks a column that was left out while the table, or one of its partitions, was read under another name.
func (t *synced) checkEarlierDrop(drop []string) error {
	for _, oid := range t.definition.OIDs() {
		for _, earlier := range t.session.progress.Drops[oid].ofOtherNames(t.definition.Name) {
			if err := t.checkCovers(drop, oid, earlier); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *synced) checkCovers(drop []string, oid uint32, earlier tableDrop) error {
	d := t.definition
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

// saveDrops stores which columns the topics leave out, before any of them imports a row. It forgets the tables that have left the publication.
func (f *session) saveDrops(ctx context.Context) error {
	if !f.ownsSlot() { // there is no slot, and a record would claim the one that another store creates
		return nil
	}
	isPublished := make(map[uint32]bool)
	for _, d := range f.catalog.Tables {
		for _, oid := range d.OIDs() {
			isPublished[oid] = true
		}
	}
	drops, pending := maps.Clone(f.progress.Drops), maps.Clone(f.progress.Pending)
	maps.DeleteFunc(f.progress.Drops, func(oid uint32, _ tableDrop) bool { return !isPublished[oid] })
	maps.DeleteFunc(f.progress.Pending, func(_ string, p pendingDrop) bool { return !isPublished[p.OID] })
	now, isKept := make(map[uint32]tableDrop), make(map[uint32]bool)
	for _, t := range f.sources {
		t.recordPending()
		if !t.departure.HasSuccessor() {
			t.addDrops(now, isKept)
		}
	}
	for oid, d := range now {
		if isKept[oid] {
			d.Earlier = f.progress.Drops[oid].ofOtherNames(d.Table)
		}
		delete(f.progress.Drops, oid)
		if len(d.Columns)+len(d.Earlier) > 0 {
			f.progress.setDrop(oid, d)
		}
	}
	if f.pass.IsDryRun || areEqual(drops, f.progress.Drops) && areEqual(pending, f.progress.Pending) {
		return nil
	}
	return f.progress.save(ctx)
}

func areEqual[K comparable, V any](a, b map[K]V) bool {
	return maps.EqualFunc(a, b, func(v, w V) bool { return reflect.DeepEqual(v, w) })
}

// namesInDrop returns the names that the options have, and those that the topic remembers.
func (t *synced) namesInDrop() []string {
	drop := slices.Clone(t.givenDrop)
	if c := t.loaded.cursor; c != nil {
		drop = slices.AppendSeq(drop, maps.Keys(c.Dropped))
	}
	return drop
}

// remembers reports whether the topic has imported rows with a name in drop.
func (t *synced) remembers(name string) bool {
	if t.loaded.cursor == nil {
		return false
	}
	_, has := t.loaded.cursor.Dropped[name]
	return has
}

// recordPending notes the dropped columns that the cursor lacks, also if the table is stopped.
func (t *synced) recordPending() {
	p := pendingDrop{OID: t.definition.OID, Numbers: make(map[string][]int), Seen: t.pending.Seen}
	names := t.namesInDrop()
	if t.loadErr != nil { // it is not known which names the topic remembers
		names = slices.AppendSeq(names, maps.Keys(t.pending.Numbers))
	}
	for _, name := range names {
		isCommitted := func(number int) bool { return slices.Contains(t.committedNumbers(name), number) }
		p.Numbers[name] = slices.DeleteFunc(t.knownNumbers(name), isCommitted)
		if !slices.Equal(t.knownNumbers(name), t.earlierNumbers(name)) {
			p.Seen = max(t.session.window.flushed, t.session.window.end)
		}
	}
	maps.DeleteFunc(p.Numbers, func(_ string, numbers []int) bool { return len(numbers) == 0 })
	delete(t.session.progress.Pending, t.Topic)
	if len(p.Numbers) > 0 {
		t.session.progress.addPending(t.Topic, p)
	}
}

// addDrops adds the dropped columns of the table and of its partitions to those of other topics. A stopped topic adds only to what it
// has read itself: its options may be wrong. An entry of another name may be why it is stopped, so that is kept.
func (t *synced) addDrops(to map[uint32]tableDrop, isKept map[uint32]bool) {
	drop := t.namesInDrop()
	isStopped := t.check(drop, drop) != nil
	hasReadTable := t.session.progress.Drops[t.definition.OID].Table == t.definition.Name || t.hasCursorOfTable()
	for _, oid := range t.definition.OIDs() {
		d := t.dropOf(oid, drop)
		if earlier := t.session.progress.Drops[oid]; isStopped {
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
func (t *synced) dropOf(oid uint32, drop []string) tableDrop {
	d := tableDrop{Table: t.definition.Name}
	for _, name := range drop {
		for _, known := range t.knownNumbers(name) {
			now := t.definition.NameOf(known)
			if now == "" || slices.Contains(t.definition.Key, now) && !t.remembers(name) { // such an option is refused, so it has left nothing out
				continue
			}
			if number := t.definition.NumberIn(oid, now); number > 0 {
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
