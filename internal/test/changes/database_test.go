package changes_test

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// row has the text of each column that is not null.
type row map[string]string

// database is the source table. Each row has these columns:
//
//	id       a number, which is unique. It can be renamed to "no"
//	shop     never changes, and can be a part of the key
//	v        differs with each write, so a stale row shows
//	at       the time of the write. Writes are a microsecond apart
//	state    "gone" is a soft delete
//	secret   what the sync file may drop
//
// The others come and go. The first of them stands for a large column, which Postgres may leave unsent.
type database struct {
	w      *world
	rows   []row
	others []string
}

func newDatabase(w *world) *database {
	d := &database{w: w, others: []string{"doc"}}
	for range 4 {
		d.insert()
	}
	return d
}

func (d *database) columns() []string {
	return append([]string{"id", "shop", "v", "at", "state", "secret"}, d.others...)
}

// freeID returns an id that no row has. It may be that of a deleted or erased row.
func (d *database) freeID() string {
	for {
		id := fmt.Sprint(1 + d.w.rand.IntN(len(d.rows)+4))
		if !slices.ContainsFunc(d.rows, func(r row) bool { return r["id"] == id }) {
			return id
		}
	}
}

var epoch = time.Date(2024, 3, 1, 0, 0, 0, 0, time.UTC)

// stamp marks a row as written now.
func (d *database) stamp(r row) {
	n := d.w.next()
	r["v"] = fmt.Sprint("v", n)
	r["at"] = epoch.Add(time.Duration(n) * time.Microsecond).Format("2006-01-02T15:04:05.000000Z")
}

func (d *database) insert() row {
	r := row{"id": d.freeID(), "shop": pick(d.w, "a", "b"), "state": "open", "secret": fmt.Sprint("s", d.w.next())}
	for _, name := range d.others {
		r[name] = fmt.Sprint("text", d.w.next())
	}
	d.stamp(r)
	d.rows = append(d.rows, r)
	return r
}

// change is a write. An insert has no before, and a delete no after.
type change struct{ before, after row }

// write changes one row at random. At least three rows stay.
func (d *database) write() change {
	i := d.w.rand.IntN(len(d.rows))
	r, before := d.rows[i], maps.Clone(d.rows[i])
	switch n := d.w.rand.IntN(10); {
	case n < 2:
		return change{after: maps.Clone(d.insert())}
	case n < 4 && len(d.rows) > 3:
		d.rows = slices.Delete(d.rows, i, i+1)
		d.stamp(before)
		return change{before: before}
	case n == 4:
		r["id"] = d.freeID()
	case n == 5:
		r["state"] = pick(d.w, "open", "gone")
	case n == 6:
		r[pick(d.w, d.others...)] = fmt.Sprint("text", d.w.next())
	}
	d.stamp(r)
	return change{before, maps.Clone(r)}
}

func (d *database) addColumn() {
	name := fmt.Sprint("extra", d.w.next())
	d.others = append(d.others, name)
	d.w.tell("add column %s", name)
}

func (d *database) dropColumn() {
	if len(d.others) == 1 {
		return
	}
	name := d.others[len(d.others)-1]
	d.others = d.others[:len(d.others)-1]
	for _, r := range d.rows {
		delete(r, name)
	}
	d.w.tell("drop column %s", name)
}

func (d *database) renameColumn() {
	i, name := d.w.rand.IntN(len(d.others)), fmt.Sprint("renamed", d.w.next())
	for _, r := range d.rows {
		if text, ok := r[d.others[i]]; ok {
			r[name] = text
			delete(r, d.others[i])
		}
	}
	d.w.tell("rename column %s to %s", d.others[i], name)
	d.others[i] = name
}

// alterations are the steps that change the columns outside of the key. They send no rows.
func (d *database) alterations() []step {
	return []step{{weight: 1, take: d.addColumn}, {weight: 1, take: d.dropColumn}, {weight: 1, take: d.renameColumn}}
}

// record is a row as the source has delivered it.
type record struct {
	row      row
	deletes  bool
	isErased bool
}

// fold returns the last row of each key, unless that deletes it. Erased records do not count.
func fold(log []*record, key []string, deletes func(*record) bool) []row {
	last := make(map[string]row)
	for _, r := range log {
		var k string
		for _, column := range key {
			k += r.row[column] + ","
		}
		switch {
		case r.isErased:
		case deletes(r):
			delete(last, k)
		default:
			last[k] = r.row
		}
	}
	return slices.Collect(maps.Values(last))
}
