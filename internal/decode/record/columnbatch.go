package record

import (
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ColumnBatch stands for many records that follow each other, and of which none needs a decision. Each has one message without a
// position or a sequence, and without an empty value. They agree in their transaction, and in all that is not in the message.
//
// It is never the only way to these records: a reader whose batch is not taken returns them one by one.
type ColumnBatch struct {
	Rows  *segments.Batch
	Lines []int64 // Record.Line of each row; they increase, or are all equal if no segment may end among the rows

	// What all records have.
	Types    *declared.Type
	Timing   Timing
	IsChange bool
	Event    EventKind

	// IsBareNull marks the rows that are no events, but the nulls between them; see Record.HasBareNull. It may be nil.
	IsBareNull []bool

	// Samples are whole records of the batch. Each other one has the table, the columns and the form of the key of one of them. It may be
	// nil unless the records are change events or have schemas.
	Samples []Record

	// For a cursor of lines. When it takes the batch, it keeps Lines and overwrites Digests, so each batch needs new memory for both.
	Digests    []uint64 // of each row, as a checksum of the SumKind that was asked for has them
	LastDigest uint64   // of the last row, as a fingerprint has it
	LastRaw    []byte   // Record.Raw of the last row
}

// LastLine returns the Line of the last record.
func (b *ColumnBatch) LastLine() int64 { return b.Lines[len(b.Lines)-1] }

// Record sets rec to the record of a row, with one of its messages or a part of that.
func (b *ColumnBatch) Record(row int, m []segments.Message, rec *Record) {
	*rec = Record{}
	rec.Line, rec.Messages = b.Lines[row], m
	rec.Types, rec.Timing, rec.IsChange, rec.Event = b.Types, b.Timing, b.IsChange, b.EventOf(row)
}

// EventOf returns the Record.Event of a row.
func (b *ColumnBatch) EventOf(row int) EventKind {
	if b.IsBareNull != nil && b.IsBareNull[row] {
		return NoEvent
	}
	return b.Event
}
