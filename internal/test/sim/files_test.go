package sim

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// batchCorners are what the worlds with files must have come to, to mean anything.
var batchCorners = []string{
	"batches: ndjson", "batches: csv", "batches: parquet", "batches: with deletes",
	"batches: killed between segments", "batches: failed between segments", "batches: overtaken", "batches: resumed",
	"batches: in a cycle", "batches: in a killed cycle", "batches: in overlapping cycles",
}

// newProfileWithFiles adds files to the profile of a seed. The other jobs and the faults stay.
func newProfileWithFiles(seed uint64) profile {
	n, d := newProfile(seed), newDice(seed, 5<<58)
	n.files = &fileShape{hasDeletes: d.oneIn(3)}
	n.settings.Layout = segments.LayoutColumns            // unless a relayout changes it
	n.settings.SegmentBytes = pick[int64](d, 8, 12) << 10 // a batch has at most an eighth
	n.steps = max(n.steps, 400)
	weight := 1 + len(n.jobs)/6
	n.do("import", weight*pick(d, 1, 4))
	n.do("cycle", weight*pick(d, 1, 4))
	n.do("deliver", weight)
	return n
}

// fileShape is what all files of a world have in common. Without deletes a file fills the columns of its batches itself, and
// otherwise the batches are made of its rows.
type fileShape struct{ hasDeletes bool }

func (s *fileShape) format(name string) format.Settings {
	f := format.Settings{Name: name, Key: "id"}
	if s.hasDeletes {
		f.DeleteWhen, f.EventTime = []string{"text=gone"}, "at"
	}
	return f
}

// file is the input of a client that has rows in place of message lines.
type file struct {
	format string
	rows   []fileRow
}

// fileRow is a row of a file. The value of its message is the whole row.
type fileRow struct {
	ID   string `parquet:"id"`
	At   string `parquet:"at"` // no other row of the world has this time
	Text string `parquet:"text"`

	isSpaced bool // as JSON, it follows an empty line and has blanks
}

func (r *fileRow) json() string {
	return fmt.Sprintf(`{"id":%q,"at":%q,"text":%q}`, r.ID, r.At, r.Text)
}

// addFiles adds clients whose files grow, and draws the files of the folder.
func (w *world) addFiles(d dice) {
	w.rowIDs = map[string]string{}
	for i := range 1 + d.IntN(2) {
		w.clients = append(w.clients, w.newFileClient(d, fmt.Sprint("growing", i), 150+d.IntN(150)))
	}
	for i := range 2 + d.IntN(3) {
		w.folder = append(w.folder, w.newFileClient(d, fmt.Sprint("part", i), pick(d, 30, 100, 200)))
	}
	w.deliver()
}

// newFileClient draws a file, and makes its operations known.
func (w *world) newFileClient(d dice, name string, rows int) *client {
	f := &file{format: pick(d, format.NDJSON, format.CSV, format.Parquet)}
	c := &client{name: name, kind: withSource, file: f, acked: map[manifest.TopicID]int{}}
	odd := pick(d, 0, 20, 60)
	for i := range rows {
		o := &operation{client: c, number: i}
		at := segments.MillisOf(began.Add(-time.Duration(len(w.ops)) * time.Second))
		r := fileRow{ID: fmt.Sprint("k", d.IntN(pick(d, w.profile.keys, 40))), At: at.String(), Text: o.id()}
		if i > 0 && d.oneIn(odd) {
			r.Text += pick(d, "é", strings.Repeat("-", 1600)) // the second is too long for a batch
		}
		r.isSpaced = i > 0 && d.oneIn(odd)
		o.key = []byte(r.ID)
		if w.profile.files.hasDeletes && d.oneIn(5) {
			r.Text = "gone"
			w.rowIDs[r.At] = o.id()
		} else {
			o.value = []byte(r.json())
			w.rowIDs[r.json()] = o.id()
		}
		w.ops[o.id()] = o
		f.rows, c.lines = append(f.rows, r), append(c.lines, line{ops: []*operation{o}})
	}
	return c
}

// idOf returns the id of the operation that a stored message claims to be. A row of a file has no ordering key. It is known by its
// value, or by its event time if it is a delete.
func (w *world) idOf(m *segments.Message) string {
	switch {
	case m.OrderingKey != nil:
		return string(m.OrderingKey)
	case m.Value == nil:
		return w.rowIDs[m.EventTime.V.String()]
	}
	return w.rowIDs[string(m.Value)]
}

// encode returns the file with its first n rows.
func (f *file) encode(n int) string {
	var b strings.Builder
	switch f.format {
	case format.Parquet:
		must(parquet.Write(&b, f.rows[:n]))
	case format.CSV:
		b.WriteString("id,at,text\n")
		for _, r := range f.rows[:n] {
			fmt.Fprintf(&b, "%s,%s,%s\n", r.ID, r.At, r.Text)
		}
	default:
		for _, r := range f.rows[:n] {
			if r.isSpaced {
				fmt.Fprintf(&b, "\n %s\n", strings.ReplaceAll(r.json(), `":`, `" : `))
			} else {
				fmt.Fprintln(&b, r.json())
			}
		}
	}
	return b.String()
}

// importFile adds the first rows of a file that grows. Mostly these are some segments more than the topic has.
func (a *actor) importFile() {
	withFiles := slices.DeleteFunc(slices.Clone(a.w.clients), func(c *client) bool { return c.file == nil })
	c := pick(a.dice, withFiles...)
	n := 1 + a.dice.IntN(len(c.lines))
	if t := a.w.truth.named; t != nil && !a.dice.oneIn(4) {
		n = min(len(c.lines), c.acked[t.id]+1+a.dice.IntN(150))
	}
	a.ingest(c, n)
}

// countBatches counts what has happened to an ingest that has taken column batches.
func (a *actor) countBatches(format string, e *ingestObserver, r ingest.Result, err error) {
	for what, is := range map[string]bool{
		format:                    true,
		"with deletes":            a.w.profile.files.hasDeletes,
		"killed between segments": a.dead && err != nil && r.Messages > 0,
		"failed between segments": !a.dead && err != nil && r.Messages > 0,
		"overtaken":               e.isOvertaken,
		"resumed":                 r.Duplicates > 0 && r.Messages > 0,
	} {
		if is {
			a.w.count("batches: " + what)
		}
	}
}
