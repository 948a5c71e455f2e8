package plain

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// CanBeInBatch reports whether a batch of some size can have the record. An empty value deletes in some topics.
func (r *Record) CanBeInBatch(mostBytes int64) bool {
	isEmpty := len(r.Value) == 0 && (r.Value != nil || r.Key == nil)
	mayBeBad := string(r.Value) == record.OmittedValue
	return r.Form != nil && r.Published != record.Untimed && !isEmpty && !mayBeBad && r.Bytes() <= mostBytes/4
}

// Bytes returns the size of the message (segments.Message.Bytes).
func (r *Record) Bytes() int64 {
	m := segments.Message{Key: r.Key, Value: r.Value, Properties: r.Headers}
	return m.Bytes()
}

// FullBytes returns the size at which a run that begins with a value is full.
func FullBytes(b rows.Batching, value []byte) int64 {
	return min(shred.BatchBytesOf(b.Setting, value), b.MostBytes/2)
}

// Run is what the records of one batch must agree in. The zero value has no records.
type Run struct {
	first *record.Record // of any kind
	row   *record.Record // the first one that is no null
}

// Join adds a record, and reports whether it can be in one batch with the others. A null has no schema, and is no event.
func (run *Run) Join(r *Record) bool {
	rec := &r.Form.shared
	if run.first == nil {
		run.first = rec
	}
	if rec.IsChange != run.first.IsChange || rec.Timing != run.first.Timing {
		return false
	}
	if isNull(r) {
		return true
	}
	if run.row == nil {
		run.row = rec
	}
	return rec.Types == run.row.Types && rec.Event == run.row.Event && !rec.HasBareNull
}

func isNull(r *Record) bool {
	rec := &r.Form.shared
	return r.Value == nil && rec.Types == nil && rec.Event == record.NoEvent
}

// Batch returns the records that have joined a run as a batch without its Lines, or why they must be added one by one. at returns a record, and
// sets m to its message, which may have more properties. setting is the batch_bytes of the topic.
func (run Run) Batch(count int, at func(row int, m *segments.Message) *Record, setting int64) (*record.ColumnBatch, record.Reason) {
	b := &record.ColumnBatch{Rows: segments.NewBatch(), Timing: run.first.Timing, IsChange: run.first.IsChange}
	if run.row != nil {
		b.Types, b.Event = run.row.Types, run.row.Event
	}
	var m segments.Message
	var keys keyForms
	groups, namesColumns := make([]group, count), false
	for row := range count {
		r := at(row, &m)
		rec := &r.Form.shared
		if m.Value == nil {
			m.Kind = segments.KindTombstone
		}
		b.Rows.AddPublished(&m)
		if rec.HasBareNull {
			if b.IsBareNull == nil {
				b.IsBareNull = make([]bool, count)
			}
			b.IsBareNull[row] = true
		}
		groups[row].form = r.Form
		if rec.IsChange {
			groups[row].key = keys.of(m.Key)
		}
		namesColumns = namesColumns || (m.Value != nil && rec.Types == nil && rec.Columns != record.FreeColumns)
	}
	b.Rows.Finish(setting)

	firsts, ok := firstRows(groups, b.Rows, namesColumns)
	if !ok {
		b.Rows.Release()
		return nil, record.NoColumns
	}
	b.Samples = make([]record.Record, len(firsts))
	for i, row := range firsts {
		r := at(row, &m)
		r.Restore(&b.Samples[i], []segments.Message{m.Clone()})
	}
	return b, ""
}

// group is what decides how guards treat a row; see record.ColumnBatch.Samples.
type group struct {
	form         *Form
	key, outline int32
}

// mostGroups bounds the samples of a batch.
const mostGroups = 256

// firstRows returns the first row of each group. With namesColumns, rows with other members are in other groups. It reports false if these are
// unknown, or if there are too many groups.
func firstRows(groups []group, rows *segments.Batch, namesColumns bool) (firsts []int, ok bool) {
	if namesColumns {
		values := rows.Shredded()
		if values == nil {
			return nil, false
		}
		for row, outline := range values.Outlines().OfRow {
			groups[row].outline = outline
		}
	}
	var known []group
	for row, g := range groups {
		if slices.Contains(known, g) {
			continue
		}
		if len(known) == mostGroups {
			return nil, false
		}
		known, firsts = append(known, g), append(firsts, row)
	}
	return firsts, true
}

// keyForms numbers the forms of keys; see primarykey.Parser.AppendForm.
type keyForms struct {
	parser  primarykey.Parser
	numbers map[string]int32
	room    []byte

	head []byte // of the last key that ends with a number
	last int32  // its form
}

func (k *keyForms) of(key []byte) int32 {
	head := jsonscan.BeforeLastNumber(key)
	if head != nil && bytes.Equal(head, k.head) {
		return k.last
	}
	k.room = k.parser.AppendForm(k.room[:0], key)
	number, isKnown := k.numbers[string(k.room)]
	if !isKnown {
		if k.numbers == nil {
			k.numbers = make(map[string]int32)
		}
		number = int32(len(k.numbers))
		k.numbers[string(k.room)] = number
	}
	k.head, k.last = append(k.head[:0], head...), number
	return number
}
