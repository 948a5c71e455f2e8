package changes_test

import (
	"fmt"
	"maps"
	"os"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold"
)

// changeFiles is a feed as AWS DMS writes it: a full load, and then CSV files of changes with the column Op.
type changeFiles struct {
	w      *world
	db     *database
	folder string
	files  []*csvFile // since the last full load, in the order in which they were made

	onlyRead *csvFile // the last full load that the topic has read, unless it has read changes after it
}

type csvFile struct {
	name, text string
	records    []*record

	isHeld    bool // it has not arrived yet
	isRead    bool
	isRemoved bool
}

func newChangeFiles(w *world) *changeFiles {
	w.entry["key"], w.entry["delete-when"] = "id", "Op=D"
	return &changeFiles{w: w, db: new(database)}
}

// newCSV returns a file with some columns of records.
func newCSV(name string, columns []string, records []*record) *csvFile {
	lines := []string{strings.Join(columns, ",")}
	for _, r := range records {
		var cells []string
		for _, column := range columns {
			cells = append(cells, r.row[column])
		}
		lines = append(lines, strings.Join(cells, ","))
	}
	return &csvFile{name: name, text: strings.Join(lines, "\n") + "\n", records: records}
}

// dump returns a record for each row of the database.
func (d *database) dump() (records []*record) {
	for _, r := range d.rows {
		records = append(records, &record{row: maps.Clone(r)})
	}
	return records
}

func (f *changeFiles) start() {
	f.onlyRead = nil
	*f.db, f.folder = *newDatabase(f.w), f.w.newName()
	f.w.entry["from"] = f.folder
	f.load()
}

func (f *changeFiles) steps() []step {
	return append(f.db.alterations(), []step{
		{weight: 10, take: func() { f.deliver(f.write()) }},
		{weight: 2, take: f.move},
		{weight: 1, take: func() {
			f.w.hasClearedFolder = true
			f.clearAway()
		}},
		{weight: 1, take: f.reload},
		{weight: 1, take: func() { f.deliver(f.showHalfWritten()) }},
		{weight: 1, take: f.removeHalfWritten, misbehaves: true},
		{weight: 2, take: func() { f.write().isHeld = true }, misbehaves: true},
		{weight: 3, take: f.deliverLate, misbehaves: true},
		{weight: 1, take: f.w.alternate("key", "id", "[id, shop]"), misbehaves: true},
		{weight: 1, take: f.w.toggle("delete-when", "Op=D"), misbehaves: true},
	}...)
}

func (f *changeFiles) records() (log []*record) {
	for _, file := range f.files {
		if !file.isHeld {
			log = append(log, file.records...)
		}
	}
	return log
}

func (f *changeFiles) want() []row {
	return fold(f.records(), f.w.keyColumns(), func(r *record) bool { return r.deletes && f.w.entry["delete-when"] != "" })
}

func (w *world) keyColumns() []string { return strings.Split(strings.Trim(w.entry["key"], "[]"), ", ") }

// resend puts back the files that were cleared away.
func (f *changeFiles) resend() {
	for _, file := range f.files {
		if file.isRemoved {
			f.deliver(file)
		}
	}
}

func (f *changeFiles) synced() {
	for _, file := range f.files {
		file.isRead = !file.isHeld
	}
}

func (f *changeFiles) load() {
	f.files = []*csvFile{newCSV("LOAD00000001.csv", f.db.columns(), f.db.dump())}
	f.deliver(f.files[0])
}

// reload is a restart of the task of DMS, which empties the folder first.
func (f *changeFiles) reload() {
	f.w.remove(f.folder)
	f.db.write()
	old := f.files[0]
	hasChanges := slices.ContainsFunc(f.files[1:], func(file *csvFile) bool { return file.isRead })
	if hasChanges {
		old = nil
	}
	if f.files[0].isRead {
		f.onlyRead = old
	}
	f.load()
	for _, earlier := range []*csvFile{f.onlyRead, old} {
		if earlier != nil && strings.HasPrefix(f.files[0].text, earlier.text) {
			// Nothing tells this load from the old file with a row appended, whose other rows were not sent again.
			copy(f.files[0].records, earlier.records)
		}
	}
}

// write changes some rows, and returns their file, which has not been delivered.
func (f *changeFiles) write() *csvFile {
	var records []*record
	add := func(op string, r row) {
		r["Op"] = op
		records = append(records, &record{row: r, deletes: op == "D"})
	}
	for range 1 + f.w.rand.IntN(3) {
		switch c := f.db.write(); {
		case c.before == nil:
			add("I", c.after)
		case c.after == nil:
			add("D", c.before)
		case c.before["id"] == c.after["id"]:
			add("U", c.after)
		default:
			c.before["at"] = c.after["at"]
			add("D", c.before)
			add("I", c.after)
		}
	}
	file := newCSV(fmt.Sprintf("20240301-1000%05d.csv", f.w.next()), append([]string{"Op"}, f.db.columns()...), records)
	f.files = append(f.files, file)
	return file
}

func (f *changeFiles) deliver(file *csvFile) {
	file.isHeld, file.isRemoved = false, false
	f.w.put(path.Join(f.folder, file.name), file.text)
}

// showHalfWritten lets a cycle see a new file that ends in the first cell of its last row.
func (f *changeFiles) showHalfWritten() *csvFile {
	f.w.check(false)
	file := f.write()
	lastRow := strings.LastIndexByte(strings.TrimSuffix(file.text, "\n"), '\n') + 1
	f.w.put(path.Join(f.folder, file.name), file.text[:lastRow+1])
	f.w.cycle(ledgerfold.SyncOptions{})
	return file
}

func (f *changeFiles) removeHalfWritten() {
	file := f.showHalfWritten()
	f.w.misbehave("%s is removed before its last row was read", file.name)
	file.isRemoved = true
	f.w.remove(path.Join(f.folder, file.name))
}

func (f *changeFiles) deliverLate() {
	if i := slices.IndexFunc(f.files, func(file *csvFile) bool { return file.isHeld }); i >= 0 {
		f.w.misbehave("%s arrives late", f.files[i].name)
		f.deliver(f.files[i])
	}
}

// oldest returns the first file that was read and is still in its place, or nil.
func (f *changeFiles) oldest() *csvFile {
	for _, file := range f.files {
		if file.isRead && !file.isRemoved && path.Dir(file.name) == "." {
			return file
		}
	}
	return nil
}

func (f *changeFiles) move() {
	file := f.oldest()
	if file == nil {
		return
	}
	from := f.w.path(path.Join(f.folder, file.name))
	file.name = path.Join("done", file.name)
	f.w.must(os.MkdirAll(f.w.path(path.Join(f.folder, "done")), 0o700))
	f.w.must(os.Rename(from, f.w.path(path.Join(f.folder, file.name))))
	f.w.tell("move to %s", file.name)
}

func (f *changeFiles) clearAway() {
	if file := f.oldest(); file != nil {
		file.isRemoved = true
		f.w.remove(path.Join(f.folder, file.name))
	}
}
