package model_test

import (
	"bytes"
	"encoding/csv"
	"fmt"
	"strconv"
	"strings"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/segments"
)

// bulkShape is what all large files of a history have in common, because a topic remembers how it is read. Without deletes and
// event times, a file fills the columns of its batches itself. With one of them, the batches are made of its rows.
type bulkShape struct{ hasDeletes, hasEventTimes bool }

func (s *bulkShape) format(name string) format.Settings {
	f := format.Settings{Name: name, Key: "id"}
	if s.hasDeletes {
		f.DeleteWhen = []string{"d=gone"}
	}
	if s.hasEventTimes {
		f.EventTime = "b"
	}
	return f
}

// syncKeys returns the same as format for a sync file.
func (s *bulkShape) syncKeys() string {
	text := "key: id"
	if s.hasDeletes {
		text += ", delete-when: d=gone"
	}
	if s.hasEventTimes {
		text += ", event-time: b"
	}
	return text
}

// bulkFile has enough rows for column batches. Its columns are the members that other values have, so all merge under fold=partial.
type bulkFile struct {
	*bulkShape
	name string // of its format
	rows []bulkRow
}

// bulkRow is a row of a bulkFile. Its value is the whole row.
type bulkRow struct {
	ID string  `parquet:"id"`
	A  int64   `parquet:"a"`
	B  string  `parquet:"b"` // the event time as a text
	C  *string `parquet:"c,optional"`
	D  string  `parquet:"d"`

	at  segments.Millis
	odd oddity
}

// oddity is how a line differs from its neighbours. Each format has only some.
type oddity int

const (
	ordinary   oddity = iota
	spaced            // JSON with blanks
	afterBlank        // JSON behind an empty line
	sparse            // JSON without the member c
	reordered         // JSON whose key comes last
	otherType         // JSON whose number is a text
	withReturn        // a line that ends with CR LF
	afterBad          // a line behind one that is rejected
)

// drawBulkFile draws a file. Only with mayBeBad it has lines that are no rows.
func (w *world) drawBulkFile(d dice, mayBeBad bool) *bulkFile {
	f := &bulkFile{bulkShape: w.nature.bulk, name: pick(d, format.NDJSON, format.CSV, format.Parquet)}
	odd := pick(d, 0, 15, 40)
	for i := range 50 + d.IntN(70) {
		w.values++
		r := bulkRow{ID: pick(d, "a", "a", "b", "c", "d", "e", "f", "g", "h"), A: int64(w.values), C: new("x"), D: "here"}
		r.at = segments.Millis(1000 * d.IntN(8))
		r.B = r.at.String()
		if d.oneIn(10) { // few rows would survive a compaction otherwise
			r.ID = fmt.Sprint("k", d.IntN(20))
		}
		if f.hasDeletes && d.oneIn(5) {
			r.D = "gone"
		}
		if i > 0 && d.oneIn(odd) {
			r.C = pick(d, nil, new("é, or so"), new(strings.Repeat("x", 1200))) // the last is too long for a small batch
		}
		if i > 0 && d.oneIn(odd) {
			r.odd = pick(d, spaced, afterBlank, sparse, reordered, otherType, withReturn, afterBad)
		}
		if r.odd == afterBad && !mayBeBad {
			r.odd = ordinary
		}
		f.rows = append(f.rows, r)
	}
	w.bulkFiles++
	return f
}

// encode returns the file with its first n rows.
func (f *bulkFile) encode(n int) []byte {
	var b bytes.Buffer
	if f.name == format.Parquet {
		must(parquet.Write(&b, f.rows[:n]))
		return b.Bytes()
	}
	cells := csv.NewWriter(&b)
	if f.name == format.CSV {
		b.WriteString("id,a,b,c,d\n")
	}
	for _, r := range f.rows[:n] {
		if r.odd == afterBad {
			b.WriteString("{oops,,,,,,,,,x\n")
		}
		if f.name == format.CSV {
			c := ""
			if r.C != nil {
				c = *r.C
			}
			cells.UseCRLF = r.odd == withReturn
			must(cells.WriteAll([][]string{{r.ID, fmt.Sprint(r.A), r.B, c, r.D}}))
			continue
		}
		switch line := f.valueOf(&r); r.odd {
		case spaced:
			fmt.Fprintf(&b, " %s\n", strings.ReplaceAll(line, `":`, `" : `))
		case afterBlank:
			fmt.Fprintf(&b, "\n%s\n", line)
		case withReturn:
			fmt.Fprintf(&b, "%s\r\n", line)
		default:
			fmt.Fprintf(&b, "%s\n", line)
		}
	}
	return b.Bytes()
}

// valueOf returns a row as compact JSON.
func (f *bulkFile) valueOf(r *bulkRow) string {
	is := func(o oddity) bool { return f.name == format.NDJSON && r.odd == o }
	a, c := fmt.Sprint(r.A), `"c":null,`
	if f.name == format.CSV || is(otherType) {
		a = strconv.Quote(a)
	}
	switch {
	case is(sparse):
		c = ""
	case r.C != nil:
		c = fmt.Sprintf(`"c":%q,`, *r.C)
	}
	id, others := fmt.Sprintf(`"id":%q`, r.ID), fmt.Sprintf(`"a":%s,"b":%q,%s"d":%q`, a, r.B, c, r.D)
	if is(reordered) {
		return "{" + others + "," + id + "}"
	}
	return "{" + id + "," + others + "}"
}

// messages returns what the rows mean, without positions.
func (f *bulkFile) messages(published segments.Millis) (list []segments.Message) {
	for _, r := range f.rows {
		m := segments.Message{BatchSize: 1, Key: []byte(r.ID), PublishTime: published}
		if r.D != "gone" {
			m.Value = []byte(f.valueOf(&r))
		}
		if f.hasEventTimes {
			m.EventTime = segments.Some(r.at)
		}
		list = append(list, m)
	}
	return list
}
