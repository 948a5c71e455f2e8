package format

import (
	"bytes"
	"cmp"
	"encoding/json/jsontext"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/jsonscan"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Change events become a batch without a second interpretation of them. The lines of a chunk are shredded whole, with their keys and
// envelopes. Rows fall into a few groups, within which the eventDecoder decides alike: they have the same outline, and the same op, table and
// so on. That decoder reads one sample of each group, and the other rows differ from their sample only in their keys, values and numbers.
// These are taken from the columns. If the columns do not give a sample the message that the decoder has given it, the chunk is read one
// event at a time. Events that are known to need that only divide their chunk; see eventruns.go.

// eventBatches is the batchSource of the lines of change events.
type eventBatches struct {
	decoding *decoding
	lines    *eventLines
	decoder  *eventBatchDecoder // nil before the first batch
}

func (f *eventBatches) isAtBatch() bool {
	return f.lines.lines.IsAtChunk() && !f.lines.inComment && f.decoding.ahead.isDrained()
}

func (f *eventBatches) peekBatch(plan *batchPlan) (*mapping.Batch, record.Reason) {
	if f.decoder == nil || f.decoder.batchPlan != plan {
		f.decoder = &eventBatchDecoder{batchPlan: plan, settings: f.lines.s, events: f.decoding.events}
	}
	peeked, why := f.lines.lines.PeekBatch(f.decoder)
	b, _ := peeked.(*mapping.Batch)
	return b, why
}

func (f *eventBatches) takeBatch(b *mapping.Batch) {
	f.lines.lines.TakeBatch()
	f.lines.line = b.LastLine()
}

// eventBatchDecoder is the rows.BatchDecoder of such lines.
type eventBatchDecoder struct {
	*batchPlan
	settings *Settings
	events   *events // only for a batch that is taken
	decoders sync.Pool
}

func (d *eventBatchDecoder) DecodeBatch(chunk rows.Chunk) (rows.Batch, record.Reason) {
	lines, ok := chunk.(rows.LineChunk)
	if !ok || !bytes.HasSuffix(lines.Text(), []byte("\n")) {
		return nil, record.OddRow
	}
	decoder, _ := d.decoders.Get().(*eventDecoder)
	if decoder == nil {
		decoder = newEventDecoder(d.settings)
	}
	defer d.decoders.Put(decoder)
	return d.decodeRuns(lines, decoder, min(leastRunRows, lines.Lines()/4+1))
}

// decodeWhole makes one batch of a chunk. If only some rows prevent that, it adds them to odd. It leaves the chunk at its first row.
func (d *eventBatchDecoder) decodeWhole(chunk rows.ColumnChunk, decoder *eventDecoder, odd *oddRows) (rows.Batch, record.Reason) {
	columns := chunk.Columns(d.Batching)
	if columns == nil {
		return nil, record.OddRow
	}
	t := &eventChunk{lines: columns, decoder: decoder, odd: odd}
	draft, why := t.draft(d.sum)
	if why != "" {
		draft.Values.Release()
		return nil, why
	}
	draft.WhenTaken(func() {
		for _, g := range t.remembered {
			d.events.accept(&Record{Messages: []segments.Message{g.message}}, &g.change)
		}
	})
	return draft.Finish(d.steps, d.Batching)
}

// eventChunk is the events of one chunk.
type eventChunk struct {
	lines   *rows.Columns
	decoder *eventDecoder
	odd     *oddRows

	groups     []*eventGroup
	groupOf    []int32       // by row
	remembered []*eventGroup // whose samples tell later events all that the chunk does
}

// draft returns the messages of the events, or the reason why they must be read one by one. In both cases the draft has the memory of the
// columns.
func (t *eventChunk) draft(sum record.SumKind) (*mapping.Draft, record.Reason) {
	d := &mapping.Draft{Values: t.lines.Values, Batch: new(mapping.Batch)}
	d.Lines = t.lines.Lines
	if slices.ContainsFunc(d.Values.Columns, hasNameTwice) {
		return d, record.OddRow
	}
	if why := t.findGroups(); why != "" {
		return d, why
	}
	outlines := &shred.Outlines{OfRow: t.groupOf}
	for _, g := range t.groups {
		outlines.All = append(outlines.All, *g.outline)
	}
	if !t.findHeaders(d) {
		return d, record.OddEvent
	}
	keys := t.keys(mapping.NewTable(d.Values, outlines))
	if keys == nil {
		return d, cmp.Or(t.odd.why, record.OddKey)
	}
	values := outlines.Reshape(func(group int) []byte { return t.groups[group].row }, nil)
	if values == nil || !t.rememberLastDelete() {
		return d, record.NoColumns
	}
	d.Keys, d.Values = keys.Array, values.TakeOver(d.Values)
	if !t.digest(d, sum) {
		return d, record.UnsentColumns
	}
	for _, g := range t.groups {
		if !g.isIn(d) {
			return d, record.OddEvent
		}
		d.Samples, d.SampleRows = append(d.Samples, g.record(d.Lines[g.first])), append(d.SampleRows, g.first)
	}
	return d, ""
}

// hasNameTwice reports whether an object inside a column of JSON texts has two members of one name. Rows of files may, and events may not.
func hasNameTwice(c *shred.Column) bool {
	if c.Kind != shred.JSON {
		return false
	}
	texts := c.Array()
	if bytes.IndexByte(texts.Data, '{') < 0 {
		return false
	}
	for row := range texts.Length {
		if text := texts.Text(row); bytes.IndexByte(text, '{') >= 0 && !jsontext.Value(text).IsValid() {
			return true
		}
	}
	return false
}

// findHeaders sets what the messages have beside their keys and values. It reports false if a number is unusual, or if the rows of a snapshot
// are among other events.
func (t *eventChunk) findHeaders(d *mapping.Draft) bool {
	for _, g := range t.groups {
		switch {
		case g.isNull && d.IsBareNull == nil:
			d.IsBareNull = make([]bool, len(t.groupOf))
		case g.isNull:
		case d.Event != NoEvent && d.Event != g.event:
			return false
		default:
			d.Event = g.event
		}
	}

	h, count := &d.Headers, len(t.groupOf)
	h.Published = make([]int64, count)
	for row, group := range t.groupOf {
		g := t.groups[group]
		if g.row == nil {
			h.SetDelete(row, count)
		}
		if g.isNull {
			d.IsBareNull[row] = true
		}
		var n [eventNumbers]int64
		for i, leaf := range &g.numbers {
			var ok bool
			n[i], ok = naturalAt(leaf, row)
			if !ok {
				return false
			}
		}
		h.Published[row] = n[publishNumber]
		millis := n[millisNumber]
		if millis != headers.None {
			h.SetEvent(row, count, millis, nanosWithin(millis, n[microsNumber], n[nanosNumber]))
		}
		if g.event == StreamedEvent && g.numbers[lsnNumber] != nil && n[lsnNumber] <= 0 {
			return false // its sample does not tell whether it has a change id
		}
		if g.message.Change.LSN != 0 {
			if h.LSNs == nil {
				h.LSNs, h.ChangeTimes = make([]int64, count), make([]int64, count)
			}
			h.LSNs[row], h.ChangeTimes[row] = g.lsnOf(&n), max(millis, 0)
		}
	}
	return true
}

// naturalAt returns the number of a row, or headers.None if it has none or the leaf is nil. It reports false unless that is from 0 on.
func naturalAt(leaf *shred.Leaf, row int) (int64, bool) {
	if leaf == nil {
		return headers.None, true
	}
	if n, ok := leaf.Integer(row); ok {
		return n, n >= 0
	}
	if leaf.IsNull(row) {
		return headers.None, true
	}
	if !leaf.Is(shred.JSON) {
		return 0, false
	}
	return jsonscan.Natural(leaf.Text(row, nil))
}

// keys returns the keys of the events, or nil unless they have the same members with strings or integers, and no update has changed one.
func (t *eventChunk) keys(table *mapping.Table) *mapping.KeyColumn {
	names := t.groups[0].keyNames
	if slices.ContainsFunc(t.groups, func(g *eventGroup) bool { return len(g.keyNames) == 0 || !slices.Equal(g.keyNames, names) }) {
		return nil
	}
	column := func(pathsOf func(*eventGroup) []mapping.Path) *mapping.KeyColumn {
		parts := make([]mapping.Cells, len(names))
		for i := range parts {
			var ok bool
			parts[i], ok = table.FindEach(func(group int) mapping.Path { return pathsOf(t.groups[group])[i] })
			if !ok {
				return nil
			}
		}
		return mapping.NewKeyColumn(len(t.groupOf), parts, names)
	}
	keys := column(func(g *eventGroup) []mapping.Path { return g.keyPaths })
	if keys == nil || !keys.AreAlike() {
		return nil
	}
	if !slices.ContainsFunc(t.groups, func(g *eventGroup) bool { return g.oldKeyPaths != nil }) {
		return keys
	}
	oldKeys := column(func(g *eventGroup) []mapping.Path {
		if g.oldKeyPaths == nil {
			return g.keyPaths
		}
		return g.oldKeyPaths
	})
	if oldKeys == nil {
		return nil
	}
	if bytes.Equal(oldKeys.Data, keys.Data) {
		return keys
	}
	for row := range t.groupOf {
		if !bytes.Equal(oldKeys.Text(row), keys.Text(row)) {
			t.odd.add(row, record.OddEvent)
		}
	}
	return nil
}

// rememberLastDelete sets t.remembered; see events.noteDelete. It reports false if that event is unusual.
func (t *eventChunk) rememberLastDelete() bool {
	t.remembered = slices.Clone(t.groups)
	isNoted := func(g *eventGroup) bool { return g.row == nil && !g.isNull && g.message.Change.LSN <= 0 }
	if !slices.ContainsFunc(t.groups, isNoted) {
		return true
	}
	for row, group := range slices.Backward(t.groupOf) {
		if g := t.groups[group]; isNoted(g) {
			last, why := t.sample(row, g.outline)
			t.remembered = append(t.remembered, last)
			return why == ""
		}
	}
	return true
}

// digest sets the digests of a draft. It reports false if a row lacks columns that the database has not sent.
func (t *eventChunk) digest(d *mapping.Draft, sum record.SumKind) (isWhole bool) {
	var digester record.Digester
	h, unsent := &d.Headers, t.decoder.unsent
	d.Digests = make([]uint64, len(d.Lines))
	add := func(row int, value []byte) {
		key, published, event := d.Keys.Text(row), segments.Millis(h.Published[row]), segments.Null[segments.Millis]{}
		if h.Events != nil && h.Events[row] != headers.None {
			event = segments.Some(segments.Millis(h.Events[row]))
		}
		digest := digester.DigestOfMessage(key, value, published, event)
		if row == len(d.Lines)-1 {
			d.LastDigest = digest
		}
		if published == Untimed {
			digest = digester.RowInSum(sum, key, value, event, digest)
		}
		d.Digests[row] = digest
	}

	if d.Values != nil {
		d.Values.Print(func(row int, value []byte) {
			if unsent.mayBeIn(value) && unsent.isIn(jsonscan.MaskNumbers(value)) {
				t.odd.add(row, record.UnsentColumns)
			}
			add(row, value)
		})
	}
	for row, isDelete := range h.Deletes {
		if isDelete {
			add(row, nil)
		}
	}
	return len(t.odd.rows) == 0
}
