package cuts_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// dmsStep is what AWS DMS does to its folder between two cycles.
type dmsStep struct {
	clears bool // the folder first
	files  []dmsFile
}

func (s dmsStep) String() string { return fmt.Sprint("clears: ", s.clears, " ", s.files) }

type dmsFile struct {
	name    string
	written time.Time
	rows    []string // as JSON
	body    []byte
}

func (f dmsFile) String() string { return fmt.Sprint(f.name, f.written.Format(" 15:04 "), f.rows) }

// dmsTask is a table, and the files that DMS writes of it.
type dmsTask struct {
	*rand.Rand
	table  map[int]int
	now    time.Time
	ending string
	parts  int // of the last load
	steps  []dmsStep
}

// dmsFolder has a full load, changes, key updates, and reloads with and without rows, in the same or another format. The last
// reload may leave the old files in place. A load has one or two parts, and a cycle can run between them.
func dmsFolder(r *rand.Rand) input {
	d := &dmsTask{Rand: r, table: map[int]int{1: 1, 2: 2, 3: 3}, now: time.Now().Add(-48 * time.Hour).UTC(), ending: pick(r, "csv", "parquet")}
	name := pick(r, "LOAD%08d", "LOAD%08d", "LOAD_1_%08d", "LOAD%05d")
	d.load(name, false)
	for reloads := r.IntN(3); ; reloads-- {
		for range r.IntN(3) {
			d.change()
		}
		if reloads == 0 {
			break
		}
		// The task was stopped meanwhile, so no change file has this.
		d.table = pick(r, map[int]int{}, map[int]int{1: 100 + reloads, 4: 4}, map[int]int{2: 200 + reloads, 3: 3, 5: 5})
		if r.IntN(3) == 0 {
			d.ending = pick(r, "csv", "parquet")
		}
		d.load(name, reloads > 1 || len(d.table) == 0 || r.IntN(2) == 0)
	}
	return input{
		options: []string{"key: id", "delete-when: Op=D"}, steps: len(d.steps), story: storyOf(d.steps),
		isTimeline: true, start: d.start, rows: d.rows, column: "n",
	}
}

func (d *dmsTask) file(name string, columns []string, rows [][]any) dmsFile {
	f := dmsFile{name: name + "." + d.ending, written: d.now}
	text := strings.ReplaceAll(strings.Join(columns, ","), "#", "") + "\n"
	for _, row := range rows {
		var members, cells []string
		for i, value := range row {
			members, cells = append(members, fmt.Sprintf("%q:%#v", strings.TrimPrefix(columns[i], "#"), value)), append(cells, fmt.Sprint(value))
		}
		f.rows, text = append(f.rows, "{"+strings.Join(members, ",")+"}"), text+strings.Join(cells, ",")+"\n"
	}
	f.body = []byte(text)
	if d.ending == "parquet" {
		f.body = parquetOf(schemaOf(columns...), f.rows)
	}
	d.now = d.now.Add(pick(d.Rand, time.Minute, 10*time.Minute, 2*time.Hour))
	return f
}

func (d *dmsTask) load(name string, clears bool) {
	var rows [][]any
	for _, id := range slices.Sorted(maps.Keys(d.table)) {
		rows = append(rows, []any{id, d.table[id]})
	}
	parts := [][][]any{rows}
	if len(rows) > 1 && d.IntN(2) == 0 {
		parts = [][][]any{rows[:1], rows[1:]}
	}
	if !clears && len(parts) < d.parts {
		d.now = d.now.Add(2 * time.Hour) // within an hour, the part that is left over looks like one that a copy has written first
	}
	d.parts = len(parts)
	for i, part := range parts {
		f := d.file(fmt.Sprintf(name, i+1), []string{"#id", "#n"}, part)
		d.steps = append(d.steps, dmsStep{clears: clears && i == 0, files: []dmsFile{f}})
	}
}

func (d *dmsTask) change() {
	var rows [][]any
	for range 1 + d.IntN(3) {
		id, other, n := 1+d.IntN(5), 6+d.IntN(50), 1000+d.IntN(1000)
		_, exists := d.table[id]
		_, isTaken := d.table[other]
		switch {
		case !exists:
			rows, d.table[id] = append(rows, []any{"I", id, n, id}), n
		case d.IntN(3) == 0:
			rows = append(rows, []any{"D", id, n, id})
			delete(d.table, id)
		case d.IntN(3) == 0 && !isTaken:
			rows, d.table[other] = append(rows, []any{"U", other, n, id}), n
			delete(d.table, id)
		default:
			rows, d.table[id] = append(rows, []any{"U", id, n, id}), n
		}
	}
	d.steps = append(d.steps, dmsStep{files: []dmsFile{d.file(d.now.Format("20060102-150405000"), []string{"Op", "#id", "#n", "#BI_id"}, rows)}})
}

func (d *dmsTask) start(w *world) (string, func(from, to int)) {
	return "from: 's3://in/data/'", func(from, to int) {
		for _, step := range d.steps[from:to] {
			for entry, err := range w.In.List(w.Context(), "", "") {
				w.Must(err)
				if step.clears {
					w.Must(w.In.Delete(w.Context(), entry.Key))
				}
			}
			for _, f := range step.files {
				w.In.Now = func() time.Time { return f.written }
				w.put("data/"+f.name, f.body)
			}
		}
	}
}

func (d *dmsTask) rows(*world) (rows []string) {
	for id, n := range d.table {
		rows = append(rows, fmt.Sprint(id, "=", n))
	}
	slices.Sort(rows)
	return rows
}
