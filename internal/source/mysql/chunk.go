package mysql

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// chunk is some rows of a scan, or some events of a changeLog. Another goroutine spells their keys and values, and makes columns of these.
// A run that the appender does not take as a batch is added row by row, from the same texts.
type chunk struct {
	data  []byte
	count int            // of its rows or changes
	first database.Place // of a scan's rows

	// The rows of a scan usually go straight into one batch, and are spelled only if the appender refuses that.
	whole   *segments.Batch
	lastRow int32 // where it begins in the data

	text    []byte
	rows    []chunkRow
	runs    []run
	digests []database.TableRow // of a comparison
	err     error
}

// chunkRow is one message, or the two of an update that changes the key.
type chunkRow struct {
	key, oldKey, value shred.Span // in the text; shred.NoValue if there is none
	bad                *format.Error

	from int32 // of a scan: where it begins in the data

	// Of a change.
	txn           uint64
	micros, stamp int64
}

// run is rows that follow each other. It ends before a row with an index.
type run struct {
	end    int
	why    record.Reason // they make no batch; "" if they do
	keys   shred.Array
	values *shred.Batch // nil if all are deletes
}

func (c *chunk) reset() {
	if c.whole != nil {
		c.whole.Release()
	}
	for _, r := range c.runs {
		r.values.Release()
	}
	*c = chunk{data: reused(c.data), text: reused(c.text), rows: c.rows[:0], runs: c.runs[:0], digests: c.digests[:0]}
}

// reused returns the memory of a buffer, unless a large row has grown it.
func reused(b []byte) []byte {
	if cap(b) > 4*maxChunkBytes {
		return nil
	}
	return b[:0]
}

// maxChunkBytes is the size of the JSON of a chunk, unless the segments of the topic are small.
const maxChunkBytes = 3 << 20

func (c *chunk) bytes(s shred.Span) []byte {
	if s == shred.NoValue {
		return nil
	}
	return c.text[s.From:s.To:s.To]
}

// spell adds to the text, and returns the new part.
func (c *chunk) spell(add func([]byte) []byte) shred.Span {
	from := len(c.text)
	c.text = add(c.text)
	return shred.Span{From: int32(from), To: int32(len(c.text))}
}

// spellScan sets the rows of a scan with so many cells in each. A row whose key is null gets none.
func (c *chunk) spellScan(l *layout, width int) {
	s := speller{layout: l, row: make([][]byte, width)}
	for rest := c.data; len(rest) > 0; {
		row := chunkRow{key: shred.NoValue, oldKey: shred.NoValue, from: int32(len(c.data) - len(rest))}
		rest, c.err = server.CutRow(rest, s.row)
		if c.err != nil {
			return
		}
		s.bad = nil
		if s.hasKey() {
			row.key = c.spell(s.appendKey)
		}
		row.value = c.spell(s.appendValue)
		row.bad = s.bad
		c.rows = append(c.rows, row)
	}
}

// spellChanges sets the rows of events, one for each change. A side of a change whose key is null is left out.
func (c *chunk) spellChanges(l *layout, log *changeLog) {
	s := speller{layout: l}
	for message := range database.Framed(c.data).All() {
		h, images := cutHeader(message)
		s.image = log.images[h.image]
		s.row = slices.Grow(s.row[:0], s.image.Width())[:s.image.Width()]
		nextKey := func() shred.Span {
			images, _ = s.image.Cut(images, s.row) // changeLog.add has checked them
			s.bad = nil
			if !s.hasKey() {
				return shred.NoValue
			}
			return c.spell(s.appendKey)
		}
		for range h.count {
			row := chunkRow{oldKey: shred.NoValue, value: shred.NoValue, txn: h.txn, micros: h.micros, stamp: h.stamp}
			if h.action == server.Update {
				row.oldKey = nextKey()
			}
			row.key = nextKey()
			switch {
			case row.key == shred.NoValue:
				row.key, row.oldKey = row.oldKey, shred.NoValue
			case h.action != server.Delete:
				row.value = c.spell(s.appendValue)
				row.bad = s.bad
			}
			if row.oldKey != shred.NoValue && bytes.Equal(c.bytes(row.oldKey), c.bytes(row.key)) { // 'a' and 'A' are different keys here
				row.oldKey = shred.NoValue
			}
			c.rows = append(c.rows, row)
		}
	}
}

// batchRule says which rows make batches.
type batchRule struct {
	rows.Batching
	mostRowBytes int // of a value that needs no closer look at the memory
}

// isWorthBatch reports whether so many rows of a total size are. A chunk holds only few wide rows.
func isWorthBatch(rows, bytes int) bool {
	const leastWideRows, leastBytes = 64, 256 << 10
	return rows >= database.LeastBatchRows || (rows >= leastWideRows && bytes >= leastBytes)
}

// makeWhole sets the batch of all rows of a scan, if they make one. Its messages have the headers of each.
func (c *chunk) makeWhole(l *layout, width int, each segments.Message, rule batchRule) {
	const groupRows = 128 // which stay in the cache from their first column to their last
	if !isWorthBatch(c.count, len(c.data)) || len(c.data) > rule.mostRowBytes || !rule.IsOn() {
		return
	}
	var table shred.Table
	var members []*shred.Member
	for _, f := range l.fields {
		members = append(members, table.AddMember(f.name))
	}
	keys := shred.Array{Offsets: make([]int32, 1, c.count+1), Data: make([]byte, 0, 8*c.count)}
	s, first, last := speller{layout: l}, each, each
	cells := make([][]byte, groupRows*width)
	var room []byte
	for rest := c.data; len(rest) > 0; {
		filled := 0
		for ; filled < len(cells) && len(rest) > 0; filled += width {
			var err error
			c.lastRow, s.row = int32(len(c.data)-len(rest)), cells[filled:][:width]
			if rest, err = server.CutRow(rest, s.row); err != nil {
				table.Release()
				return
			}
			keys.Data = s.appendKey(keys.Data)
			keys.Offsets = append(keys.Offsets, int32(len(keys.Data)))
			if first.Value == nil {
				first.Value = s.appendValue(nil)
			}
		}
		for i := range l.fields {
			if s.bad != nil || !l.fields[i].typ.AddAll(members[i], cells[i:filled], width, &room) {
				table.Release()
				return
			}
		}
	}
	values := table.Finish(rule.MaxColumns())
	if values == nil {
		return
	}
	if !rule.SkipsJSON {
		values.AddChecksum()
	}
	first.Key, last.Key, last.Value = keys.Text(0), keys.Text(c.count-1), s.appendValue(nil)
	c.whole = segments.NewShreddedBatch(values, &keys, first, last)
	c.whole.IsOfSnapshot = true
	if c.whole.Bytes() > rule.MostBytes {
		c.whole.Release()
		c.whole = nil
	}
}

// makeRuns divides the rows, and makes the columns of the runs that can be batches.
func (c *chunk) makeRuns(rule batchRule) {
	rowBytes := (&segments.Message{Producer: segments.Some(primarykey.Deleter)}).Bytes()
	from, size := 0, int64(0)
	for i := range c.rows {
		row := &c.rows[i]
		bytes := rowBytes + int64(row.key.To-row.key.From) + int64(row.value.To-row.value.From)
		var why record.Reason
		switch {
		case row.oldKey != shred.NoValue:
			why = record.KeyChange
		case row.bad != nil, row.key == shred.NoValue:
			why = record.OddRow
		case bytes > min(rule.MostBytes/16, int64(rule.mostRowBytes)):
			why = record.LargeRows
		}
		if why != "" || size+bytes > rule.MostBytes {
			c.addRun(from, i, rule)
			from, size = i, 0
		}
		size += bytes
		if why != "" {
			c.runs = append(c.runs, run{end: i + 1, why: why})
			from, size = i+1, 0
		}
	}
	c.addRun(from, len(c.rows), rule)
}

func (c *chunk) addRun(from, end int, rule batchRule) {
	if from == end {
		return
	}
	if last := c.rows[end-1]; !isWorthBatch(end-from, int(max(last.key.To, last.value.To)-c.rows[from].key.From)) {
		c.runs = append(c.runs, run{end: end, why: record.FewRows})
		return
	}
	r := run{end: end, keys: shred.Array{Offsets: make([]int32, 1, end-from+1), Data: make([]byte, 0, 8*(end-from))}}
	spans, hasValues := make([]shred.Span, 0, end-from), false
	for i := from; i < end; i++ {
		row := &c.rows[i]
		r.keys.Data = append(r.keys.Data, c.bytes(row.key)...)
		r.keys.Offsets = append(r.keys.Offsets, int32(len(r.keys.Data)))
		spans, hasValues = append(spans, row.value), hasValues || row.value != shred.NoValue
	}
	if hasValues {
		r.values = shred.Shred(c.text, spans, shred.Options{MaxColumns: rule.MaxColumns()})
	}
	if hasValues && (r.values == nil || len(r.values.Whole) > 0) {
		r.values.Release()
		r = run{end: end, why: record.NoColumns}
	}
	c.runs = append(c.runs, r)
}
