package changes_test

import (
	"fmt"
	"path"
)

// exports is a feed of a whole export each day. An export is one file, or a subfolder with two parts and perhaps _SUCCESS.
type exports struct {
	w                   *world
	db                  *database
	hasParts, hasMarker bool

	folder   string
	names    []string  // of the complete exports that are there, oldest first
	last     []*record // of the last complete export
	complete func()    // writes the rest of an export that is under way; nil if there is none
	isSynced bool      // the sync has seen a complete export of this folder
}

func newExports(w *world) *exports {
	w.entry["key"], w.entry["snapshot"], w.entry["allow-mass-delete"] = "id", "true", "true"
	if w.behaves || w.oneIn(2) {
		w.entry["newest"] = "true"
	}
	f := &exports{w: w, db: new(database), hasParts: !w.oneIn(3)}
	f.hasMarker = f.hasParts && !w.oneIn(3)
	return f
}

func (f *exports) start() {
	*f.db, f.folder = *newDatabase(f.w), f.w.newName()
	f.names, f.complete, f.isSynced = nil, nil, false
	f.w.entry["from"] = f.folder
	f.export()
}

func (f *exports) steps() []step {
	return append(f.db.alterations(), []step{
		{weight: 10, take: f.export},
		{weight: 2, take: f.removeOldest},
		{weight: 1, take: f.w.alternate("key", "id", "[id, shop]"), misbehaves: true},
		{weight: 1, take: f.w.toggle("delete-when", "state=gone"), misbehaves: true},
	}...)
}

func (f *exports) records() []*record { return f.last }

func (f *exports) want() []row {
	return fold(f.last, f.w.keyColumns(), func(r *record) bool { return f.w.entry["delete-when"] != "" && r.row["state"] == "gone" })
}

func (f *exports) resend() { f.export() }
func (f *exports) synced() { f.isSynced = true }

// export completes the export that is under way, or begins the next one. One with a marker may stay incomplete for a while.
func (f *exports) export() {
	if f.complete != nil {
		f.complete()
		return
	}
	for range 1 + f.w.rand.IntN(2) {
		f.db.write()
	}
	name := path.Join(f.folder, epoch.AddDate(0, 0, f.w.next()).Format("2006-01-02"))
	if len(f.names) > 0 && f.w.entry["newest"] == "" {
		f.w.misbehave("a further export, and the sync file lacks newest")
	}
	records, columns := f.db.dump(), f.db.columns()
	if !f.hasParts {
		f.w.put(name+".csv", newCSV("", columns, records).text)
		f.names, f.last = append(f.names, name+".csv"), records
		return
	}
	part := func(n int, records []*record) {
		f.w.put(fmt.Sprintf("%s/part-%d.csv", name, n), newCSV("", columns, records).text)
	}
	part(0, records[:len(records)-1])
	f.complete = func() {
		part(1, records[len(records)-1:])
		if f.hasMarker {
			f.w.put(name+"/_SUCCESS", "")
		}
		f.names, f.last, f.complete = append(f.names, name), records, nil
	}
	if !f.hasMarker || !f.isSynced || f.w.oneIn(2) {
		f.complete()
	}
}

func (f *exports) removeOldest() {
	if len(f.names) > 1 {
		f.w.remove(f.names[0])
		f.names = f.names[1:]
	}
}
