package mapping

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// A chunk becomes a batch on any goroutine. Its rows go into columns, and the rules are applied to those. That gives up at a row whose
// result depends on earlier rows, or that has an error or a note. Then the Reader returns the rows of this chunk one by one.

// BatchSettings say how the results of a Reader become messages.
type BatchSettings struct {
	rows.Batching
	Speller *keyspell.Speller // of the keys, whose spelling is settled. Only a batch that is taken changes it
	Key     keyspell.Key      // what all keys have in common
	Sum     record.SumKind    // of ColumnBatch.Digests, unless Batching.SkipsFormer
	Steps   []Step            // that follow the rules

	// SawMarker is called when a batch is taken in which some row has Result.HasMarker. It may be nil.
	SawMarker func()
}

// batchDecoder is the rows.BatchDecoder of a Reader, while the unit of its event times stays as it is.
type batchDecoder struct {
	BatchSettings
	reader   *Reader
	spelling keyspell.Spelling
	numbers  eventtime.Settled
}

// PeekBatch returns the next results as a batch; see rows.Pipeline.PeekBatch. s is the same in each call.
func (r *Reader) PeekBatch(s *BatchSettings) (*Batch, record.Reason) {
	if numbers := r.times.numbers.Settled(); r.batches == nil || r.batches.numbers != numbers {
		r.batches = &batchDecoder{BatchSettings: *s, reader: r, spelling: s.Speller.Spelling, numbers: numbers}
	}
	peeked, why := r.Pipeline.PeekBatch(r.batches)
	b, _ := peeked.(*Batch)
	return b, why
}

func (d *batchDecoder) DecodeBatch(chunk rows.Chunk) (rows.Batch, record.Reason) {
	batching, rules := d.Batching, d.reader.rules
	if d.Sum == record.SumOfValues && rules.EventTime == nil && len(rules.Value) == 0 && !d.SkipsFormer {
		batching.Hash = record.HashOfValue
	}
	columns, why := rows.ColumnsOf(chunk, batching)
	if columns == nil {
		return nil, why
	}
	draft, why := d.draftOf(columns)
	if draft == nil {
		columns.Release()
		return nil, why
	}
	columns.Former.Release()
	return draft.Finish(d.Steps, d.Batching)
}

// draftOf is mapper.Decode for all rows. The draft takes over their values.
func (d *batchDecoder) draftOf(columns *rows.Columns) (*Draft, record.Reason) {
	rules, table := d.reader.rules, NewTable(columns.Values, nil)
	if len(rules.Constants) > 0 {
		if table = rules.withConstants(table); table == nil {
			return nil, record.NoColumns
		}
	}
	var ruled ruling
	if !ruled.findDeletes(rules, table) {
		return nil, record.OddMarker
	}
	if rules.EventTime != nil && !ruled.findTimes(rules, table, d.numbers) {
		return nil, record.OddTime
	}

	draft := &Draft{Values: table.Values, Batch: new(Batch)}
	speller := keyspell.Speller{Spelling: d.spelling}
	var keys *KeyColumn
	if len(rules.Key) > 0 {
		if keys = table.keys(rules.Key); keys == nil {
			return nil, record.OddKey
		}
		draft.Keys = keys.spelled(&speller, d.Key)
	}
	if len(rules.Value) > 0 || ruled.Deletes != nil {
		draft.Values = valuesOf(table, rules.Value, &ruled.Columns)
	}
	if draft.Values == nil || (keys == nil && ruled.Deletes != nil) || (!d.SkipsFormer && !d.digest(draft, columns, keys, &ruled)) {
		return nil, record.NoColumns
	}
	if keys != nil && draft.Keys == keys.Array && (draft.Values != columns.Values || len(d.Steps) > 0) { // it may lie in a column that changes
		draft.Keys = &shred.Array{Type: keys.Type, Length: keys.Length, Offsets: slices.Clone(keys.Offsets), Data: bytes.Clone(keys.Data)}
	}
	if draft.Values != columns.Values {
		draft.Values = draft.Values.TakeOver(columns.Values)
	}

	draft.Headers, draft.Lines = ruled.Columns, columns.Lines
	if rules.HasCells {
		draft.LastRaw = bytes.Clone(columns.LastText)
	}
	draft.WhenTaken(func() { d.take(&ruled, speller.HasChanged) })
	return draft, ""
}

// take tells the reader what the rows of a batch have shown.
func (d *batchDecoder) take(ruled *ruling, hasChangedKeys bool) {
	r := d.reader
	r.times.last = append(r.times.last[:0], ruled.lastTime...)
	r.conditions.Add(&ruled.conditions)
	d.Speller.HasChanged = d.Speller.HasChanged || hasChangedKeys
	if ruled.conditions.hasMarker && d.SawMarker != nil {
		d.SawMarker()
	}
}

// digest sets the digests of a draft. They are those of Result.Former: of the keys as they are written, and of the values before any
// option has changed them. It reports false if these do not fit into columns.
func (d *batchDecoder) digest(draft *Draft, columns *rows.Columns, keys *KeyColumn, ruled *ruling) bool {
	rules, count := d.reader.rules, len(columns.Lines)
	values, each := columns.Values, columns.EachValue
	if columns.Former != nil {
		values, each = columns.Former, columns.Former.Print
		if keys != nil {
			if keys = rules.formerKeys(values); keys == nil {
				return false
			}
		}
	}
	var nulls headers.Columns
	if len(rules.Value) > 0 {
		if values = valuesOf(NewTable(values, nil), rules.Value, &nulls); values == nil {
			return false
		}
		each = values.Print
	}

	var digester record.Digester
	var lastValue []byte
	if !nulls.IsDelete(count - 1) {
		lastValue = values.Value(count - 1)
	}
	draft.LastDigest = digester.DigestOfRow(keys.At(count-1), lastValue, ruled.formerEvent(count-1))

	hasMemberSum := d.Sum == record.SumOfTimedMembers || (d.Sum == record.SumOfMembers && rules.EventTime == nil)
	switch {
	case columns.Hashes != nil:
		draft.Digests = columns.Hashes
		for row, hash := range columns.Hashes {
			draft.Digests[row] = record.DigestOfValue(keys.At(row), hash)
		}
	case hasMemberSum && d.SkipsJSON && values.IsTable():
		draft.Digests = make([]uint64, count)
		for row := range count {
			draft.Digests[row] = record.TimedSeed(keys.At(row), ruled.formerEvent(row))
		}
		values.MemberDigests(draft.Digests) // typed rows are never printed
	default:
		draft.Digests = make([]uint64, count)
		digestRow := func(row int, value []byte) {
			key, event := keys.At(row), ruled.formerEvent(row)
			draft.Digests[row] = digester.RowInSum(d.Sum, key, value, event, digester.DigestOfRow(key, value, event))
		}
		each(digestRow)
		for row, isNull := range nulls.Deletes {
			if isNull {
				digestRow(row, nil)
			}
		}
	}
	return true
}

// formerKeys returns the keys of rows as they are written, or nil. A constant can be a part of them.
func (r *Rules) formerKeys(values *shred.Batch) *KeyColumn {
	table := NewTable(values, nil)
	if len(r.Constants) > 0 {
		table = r.withConstants(table)
	}
	if table == nil {
		return nil
	}
	return table.keys(r.Key)
}
