package plain

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Ahead is one run of plain records that a source has read ahead of the appender, from a log whose records keep their places and their
// producers. The source calls Begin, and Add until the run ends. The appender then takes the Batch, or else each record by Next.
//
// The zero value has no records. It is not safe for concurrent use.
type Ahead struct {
	batching rows.Batching
	records  []placed
	alike    Run
	size     int64 // of the messages, with their former keys and values
	goal     int64 // the size of a full run

	passed  int // records that Next has returned
	batch   *record.ColumnBatch
	refusal record.Reason // why there is no batch; empty before the first try

	forms   Forms
	memory  Memory
	message [1]segments.Message
	former  [1]segments.Message
}

// placed is a plain record with all that a Record leaves out. Its offset, if it has one, is below its line by 1.
type placed struct {
	Record

	line      int64
	id        segments.Position
	partition int32 // of record.Record.Copy
	batchSize int32

	gapEnd      int64
	leaderEpoch segments.Null[int32]

	producer segments.Null[string]
	sequence segments.Null[int64]
	epoch    segments.Null[int32]

	// Of record.Record.Former, what a fingerprint is made of.
	formerKey, formerValue []byte
	formerPublished        segments.Millis

	hasID, isCopy, hasOffset, hasFormer, isRevised bool
}

// Begin starts a new run. The records of the last one become invalid.
func (a *Ahead) Begin(b rows.Batching) {
	a.dropBatch()
	a.memory.Reset()
	a.batching, a.records, a.alike = b, a.records[:0], Run{}
	a.size, a.goal, a.passed, a.refusal = 0, 0, 0, ""
}

// Add adds a copy of a record that was read without an error. It reports false if the record is not plain or cannot join the run.
func (a *Ahead) Add(rec *record.Record) bool {
	form := a.forms.ofPlaced(rec)
	if form == nil || rec.Messages[0].Txn.Valid || len(rec.Former) > 1 || !a.continuesPlaces(rec) {
		return false
	}
	m := &rec.Messages[0]
	size := m.Bytes()
	if len(rec.Former) > 0 {
		size += int64(len(rec.Former[0].Key) + len(rec.Former[0].Value))
	}
	shallow := Record{Form: form, Key: m.Key, Value: m.Value, Headers: m.Properties, Published: m.PublishTime}
	if a.size+size > a.batching.MostBytes || !shallow.CanBeInBatch(a.batching.MostBytes) || !a.alike.Join(&shallow) {
		return false
	}
	if len(a.records) == 0 {
		a.goal = FullBytes(a.batching, m.Value)
	}
	a.size += size

	a.records = append(a.records, placed{
		line: rec.Line, id: rec.ID.V, partition: rec.Copy.V.Partition, batchSize: m.BatchSize, gapEnd: rec.GapEnd, leaderEpoch: rec.LeaderEpoch,
		producer: m.Producer, sequence: m.Sequence, epoch: m.Epoch,
		hasID: rec.ID.Valid, isCopy: rec.Copy.Valid, hasOffset: rec.Offset.Valid, hasFormer: len(rec.Former) > 0, isRevised: rec.IsRevised,
	})
	p := &a.records[len(a.records)-1]
	a.memory.Keep(&p.Record, rec, form)
	if p.hasFormer {
		p.formerKey, p.formerValue = a.memory.bytes.Clone(rec.Former[0].Key), a.memory.bytes.Clone(rec.Former[0].Value)
		p.formerPublished = rec.Former[0].PublishTime
	}
	return true
}

// continuesPlaces reports whether a record lies where a record.ColumnBatch needs the next one.
func (a *Ahead) continuesPlaces(rec *record.Record) bool {
	if len(a.records) == 0 {
		return true
	}
	last := &a.records[len(a.records)-1]
	if rec.ID.Valid && (rec.ID.V.Ledger != last.id.Ledger || !rec.ID.V.After(last.id)) {
		return false
	}
	return rec.Line == last.line+1
}

// Len returns how many records the run has had since Begin.
func (a *Ahead) Len() int { return len(a.records) }

// Left returns how many records of the run the appender has yet to take.
func (a *Ahead) Left() int { return len(a.records) - a.passed }

// IsFull reports whether the run has the size of a batch. Add takes up to twice as much.
func (a *Ahead) IsFull() bool { return len(a.records) > 0 && a.size >= a.goal }

// Batch returns the run as a batch, or why its records must be added one by one. The batch stays the run's until TakeBatch.
func (a *Ahead) Batch() (*record.ColumnBatch, record.Reason) {
	switch {
	case a.passed > 0:
		return nil, ""
	case len(a.records) == 0:
		return nil, record.OddMessage
	case a.batch != nil, a.refusal != "":
		return a.batch, a.refusal
	case a.size < a.goal/2: // the rows of a short run are better joined with their neighbours in a block
		return nil, record.ShortRun
	}

	first := &a.records[0]
	at := func(row int, m *segments.Message) *Record {
		p := &a.records[row]
		p.setMessage(m)
		if p.hasID {
			m.Position = p.id
		}
		return &p.Record
	}
	a.batch, a.refusal = a.alike.Batch(len(a.records), at, a.batching.Setting)
	if a.batch == nil {
		return nil, a.refusal
	}
	a.batch.Lines, a.batch.HasOffsets, a.batch.IsCopy = rows.LinesFrom(first.line, len(a.records)), first.hasOffset, first.isCopy
	if first.hasID {
		a.batch.IDs = make([]record.ID, len(a.records))
		for row := range a.records {
			a.batch.IDs[row] = record.ID{At: a.records[row].id, BatchSize: a.records[row].batchSize}
		}
	}
	return a.batch, ""
}

// TakeBatch passes over the batch that Batch has just returned, whose Rows become the caller's.
func (a *Ahead) TakeBatch() { a.batch, a.passed = nil, len(a.records) }

// Next sets rec to the next record of the run, and reports whether there was one.
func (a *Ahead) Next(rec *record.Record) bool {
	if a.Left() == 0 {
		return false
	}
	a.dropBatch()
	a.At(a.passed, rec)
	a.passed++
	return true
}

// At sets rec to a record of the run, as it was added. It is valid until the next call of a method.
func (a *Ahead) At(row int, rec *record.Record) {
	p := &a.records[row]
	p.setMessage(&a.message[0])
	p.Restore(rec, a.message[:])
	rec.Line, rec.ID = p.line, segments.Null[segments.Position]{V: p.id, Valid: p.hasID}
	rec.GapEnd, rec.LeaderEpoch, rec.IsRevised = p.gapEnd, p.leaderEpoch, p.isRevised
	if p.isCopy {
		rec.Copy = segments.Some(record.LogPlace{Partition: p.partition, ID: p.id})
	}
	if p.hasOffset {
		rec.Offset = segments.Some(p.line - 1)
	}
	if p.hasFormer {
		a.former[0] = a.message[0]
		a.former[0].Key, a.former[0].Value, a.former[0].PublishTime = p.formerKey, p.formerValue, p.formerPublished
		rec.Former = a.former[:]
	}
}

func (p *placed) setMessage(m *segments.Message) {
	p.Message(m)
	m.BatchSize, m.Producer, m.Sequence, m.Epoch = p.batchSize, p.producer, p.sequence, p.epoch
}

func (a *Ahead) dropBatch() {
	if a.batch != nil {
		a.batch.Rows.Release()
		a.batch = nil
	}
}
