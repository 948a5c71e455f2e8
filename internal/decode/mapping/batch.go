package mapping

import (
	"bytes"
	"cmp"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A chunk becomes a batch in one of two ways, on any goroutine:
//
//	fromColumns   if each row is its own value, and one of its columns the key: the chunk fills the columns itself
//	fromRows      for any other rules or rows: the mapper makes a message of each row, and the values are shredded
//
// Both give up at a row whose result depends on earlier rows, or that has an error or a note. Then the Reader returns the rows
// of this chunk one by one.

// BatchSettings say how the results of a Reader become messages.
type BatchSettings struct {
	rows.Batching
	Spelling keyspell.Spelling // of the keys, which is settled
	Key      keyspell.Key      // what all keys have in common
	Sum      record.SumKind    // of ColumnBatch.Digests

	// Inspect, if it is not nil, is called for each batch on the goroutine that has made it.
	Inspect func(*Batch)
}

// Batch is the messages of a chunk, with what their rows have shown.
type Batch struct {
	record.ColumnBatch

	HasChangedKeys bool // see keyspell.Spelling.HasChanged
	HasMarker      bool // as Result.HasMarker of some row

	// Decimals is for BatchSettings.Inspect. It is nil unless the cells were searched.
	Decimals *Decimals

	conditions ConditionCheck
	lastTime   []byte // see timeline.last
}

// Release implements rows.Batch.
func (b *Batch) Release() { b.Rows.Release() }

// batchDecoder is the rows.BatchDecoder of a Reader, while the unit of its event times stays as it is.
type batchDecoder struct {
	BatchSettings
	rules   *Rules
	numbers eventtime.Settled
}

// PeekBatch returns the next results as a batch, or nil; see rows.Pipeline.PeekBatch. s is the same in each call.
func (r *Reader) PeekBatch(s *BatchSettings) *Batch {
	if !r.IsAtChunk() {
		return nil
	}
	if numbers := r.times.numbers.Settled(); r.batches == nil || r.batches.numbers != numbers {
		r.batches = &batchDecoder{BatchSettings: *s, rules: r.rules, numbers: numbers}
	}
	b, _ := r.Pipeline.PeekBatch(r.batches).(*Batch)
	return b
}

// TakeBatch passes over the batch that PeekBatch has just returned, whose Rows become the caller's.
func (r *Reader) TakeBatch(b *Batch) {
	r.Pipeline.TakeBatch()
	r.times.last = append(r.times.last[:0], b.lastTime...)
	c := &r.conditions
	c.hasMarker, c.hasDeletes = c.hasMarker || b.conditions.hasMarker, c.hasDeletes || b.conditions.hasDeletes
	c.otherCase = cmp.Or(c.otherCase, b.conditions.otherCase)
}

func (d *batchDecoder) DecodeBatch(chunk rows.Chunk) rows.Batch {
	var b *Batch
	if c, ok := chunk.(rows.ColumnChunk); ok && d.rules.TakesRowsAsTheyAre() {
		b = d.fromColumns(c)
	}
	if b == nil {
		b = d.fromRows(chunk)
	}
	if b == nil {
		return nil
	}
	if d.Inspect != nil {
		d.Inspect(b)
	}
	return b
}

// TakesRowsAsTheyAre reports whether each row is the value of its message, which has at most a key beside it.
func (r *Rules) TakesRowsAsTheyAre() bool {
	return len(r.Key) <= 1 && len(r.Value) == 0 && r.EventTime == nil && len(r.DeleteWhen) == 0 && len(r.Constants) == 0
}

func (d *batchDecoder) fromColumns(chunk rows.ColumnChunk) *Batch {
	batching := d.Batching
	if d.Sum == record.SumOfValues {
		batching.Hash = record.HashOfValue
	}
	columns := chunk.Columns(batching)
	if columns == nil {
		return nil
	}
	values := columns.Values
	var keys *shred.Array
	if len(d.rules.Key) > 0 {
		keys = d.keysOf(values)
		if keys == nil {
			values.Release()
			return nil
		}
	}

	b := &Batch{ColumnBatch: record.ColumnBatch{
		Lines: make([]int64, values.Rows), LastRaw: bytes.Clone(columns.LastText),
	}}
	for row := range b.Lines {
		b.Lines[row] = columns.FirstLine + int64(row)
	}
	var longest int
	b.Digests, longest = d.digest(columns, keys)
	first := segments.Message{Key: keyAt(keys, 0), Value: values.Value(0)}
	last := segments.Message{Key: keyAt(keys, values.Rows-1), Value: values.Value(values.Rows - 1)}
	b.LastDigest = new(record.Digester).DigestOfRow(last.Key, last.Value, last.EventTime)
	b.Rows = segments.NewShreddedBatch(values, keys, first.Clone(), last.Clone())
	if longest > columns.MaxValueBytes || b.Rows.Bytes() > d.MostBytes {
		b.Release()
		return nil
	}
	return b
}

// keyAt returns the key of a row, or nil if keys is nil.
func keyAt(keys *shred.Array, row int) []byte {
	if keys == nil {
		return nil
	}
	return keys.Data[keys.Offsets[row]:keys.Offsets[row+1]]
}

// digest returns the digest of each row, and a bound of the size of a value. It prints typed rows only if the checksum of their
// source or that of their block needs it.
func (d *batchDecoder) digest(columns *rows.Columns, keys *shred.Array) (digests []uint64, longest int) {
	values := columns.Values
	if columns.Hashes != nil && values.Bytes() <= columns.MaxValueBytes {
		for row, hash := range columns.Hashes {
			columns.Hashes[row] = record.DigestOfValue(keyAt(keys, row), hash)
		}
		return columns.Hashes, values.Bytes()
	}
	digests = make([]uint64, values.Rows)
	if d.Sum == record.SumOfMembers && d.SkipsJSON && values.IsTable() && values.Bytes() <= columns.MaxValueBytes {
		for row := range digests {
			digests[row] = record.KeySeed(keyAt(keys, row))
		}
		values.MemberDigests(digests)
		return digests, values.Bytes()
	}
	var digester record.Digester
	var noTime segments.Null[segments.Millis]
	columns.EachValue(func(row int, value []byte) {
		key := keyAt(keys, row)
		digests[row] = digester.RowInSum(d.Sum, key, value, noTime, digester.DigestOfRow(key, value, noTime))
		longest = max(longest, len(value))
	})
	return digests, longest
}

// keysOf returns the key of each row as a text, if one column has them all, and if their spelling is that of the topic. Otherwise
// it returns nil.
func (d *batchDecoder) keysOf(values *shred.Batch) *shred.Array {
	column := values.ColumnAt(d.rules.Key[0])
	if column == nil {
		return nil
	}
	keys, key := column.Array(), d.Key
	switch {
	case keys.Kind == shred.Text:
	case keys.Kind == shred.Number && !keys.IsDecimal():
		keys, key.IsJSON = integerTexts(keys), true
	default:
		return nil
	}
	speller := keyspell.Speller{Spelling: d.Spelling}
	if speller.KeepsAll(key.IsJSON) {
		return keys
	}
	for row := range keys.Length {
		key.Bytes = keys.Text(row)
		if spelled, _ := speller.Spell(key); !bytes.Equal(spelled, key.Bytes) {
			return nil
		}
	}
	return keys
}

func integerTexts(integers *shred.Array) *shred.Array {
	texts := &shred.Array{Type: shred.Type{Kind: shred.Text}, Length: integers.Length}
	texts.Offsets, texts.Data = make([]int32, 1, integers.Length+1), make([]byte, 0, 8*integers.Length)
	for row := range integers.Length {
		texts.Data = shred.AppendInteger(texts.Data, integers.Integer(row))
		texts.Offsets = append(texts.Offsets, int32(len(texts.Data)))
	}
	return texts
}

func (d *batchDecoder) fromRows(chunk rows.Chunk) *Batch {
	b := &Batch{ColumnBatch: record.ColumnBatch{Rows: segments.NewBatch()}, conditions: ConditionCheck{hasRows: true}}
	mapper := mapper{Rules: d.rules, times: eventtime.Parser{Format: d.rules.TimeFormat}}
	times, speller, key := timeline{numbers: d.numbers.Numbers()}, keyspell.Speller{Spelling: d.Spelling}, d.Key
	var digester record.Digester
	var row rows.Row
	var r Result
	var m segments.Message
	for room := []byte(nil); chunk.Next(&row, &room); room = room[:0] {
		if int64(len(row.JSON)) > max(d.MostBytes, limits.AlwaysFits) { // before the mapper copies it
			b.Release()
			return nil
		}
		mapper.Reset()
		mapper.Decode(&r, &row, &room)
		isBadText := r.WasBad
		if d.rules.EventTime != nil {
			times.decide(&r)
		}
		if r.needsDecision() || r.WasBad != isBadText || b.Rows.Bytes()+int64(len(r.Key)+len(r.Value)) > d.MostBytes {
			b.Release()
			return nil
		}
		b.conditions.See(&r)

		m.Kind, m.Key, m.Value, m.EventTime, m.EventNanos = segments.KindMessage, nil, r.Value, r.EventTime, r.EventNanos
		if r.Key != nil {
			key.Bytes, key.IsJSON = r.Key, r.IsKeyJSON
			m.Key, _ = speller.Spell(key)
		}
		if m.Key != nil && m.Value == nil {
			m.Kind = segments.KindTombstone
		}
		b.Rows.Add(&m)

		former := &r.Parts
		if r.HasFormer {
			former = &r.Former
		}
		b.LastDigest = digester.DigestOfRow(former.Key, former.Value, former.EventTime)
		digest := digester.RowInSum(d.Sum, former.Key, former.Value, former.EventTime, b.LastDigest)
		if r.WasBad {
			digest = record.DigestOfBad(r.Text)
		}
		b.Lines, b.Digests = append(b.Lines, r.Line), append(b.Digests, digest)
	}
	if len(b.Lines) == 0 || !d.numbers.Is(times.numbers) {
		b.Release()
		return nil
	}
	b.Rows.Finish(d.Setting)
	if d.rules.HasCells {
		b.LastRaw = bytes.Clone(r.Text)
	}
	b.HasChangedKeys, b.HasMarker, b.lastTime = speller.HasChanged, b.conditions.hasMarker, times.last
	return b
}

// needsDecision reports whether a result is more than a message. An empty value deletes in some topics.
func (r *Result) needsDecision() bool {
	isEmpty := r.Value != nil && len(r.Value) == 0
	return r.Err != nil || r.note != "" || r.JSON == nil || r.Unended || r.HasMore || r.HasOtherUnit || r.IsTimeCut || isEmpty
}
