package record

import (
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ColumnBatch stands for many records that follow each other, and of which none needs a decision. Each has one message, which no
// producer can make a duplicate, and whose value is not empty. They agree in their transaction, and in all that is not in the message.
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

	// Where the records are in their log. Without offsets or ids, the appender chooses their positions.
	HasOffsets bool // each has the Offset before its Line, and these follow each other without a gap
	IsCopy     bool // each has a Record.Copy
	IDs        []ID // of each row, which Rows has as well; they increase within one ledger. It may be nil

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

// ID is the Record.ID of a message, with the size of its entry.
type ID struct {
	At        segments.Position
	BatchSize int32
}

// LastLine returns the Line of the last record.
func (b *ColumnBatch) LastLine() int64 { return b.Lines[len(b.Lines)-1] }

// Record sets rec to the record of a row, with one of its messages or a part of that.
func (b *ColumnBatch) Record(row int, m []segments.Message, rec *Record) {
	*rec = Record{}
	rec.Line, rec.Messages = b.Lines[row], m
	rec.Types, rec.Timing, rec.IsChange, rec.Event = b.Types, b.Timing, b.IsChange, b.EventOf(row)
	rec.Copy.Valid = b.IsCopy
	if b.HasOffsets {
		rec.Offset = segments.Some(rec.Line - 1)
	}
	if b.IDs != nil {
		rec.ID = segments.Some(b.IDs[row].At)
	}
}

// EventOf returns the Record.Event of a row.
func (b *ColumnBatch) EventOf(row int) EventKind {
	if b.IsBareNull != nil && b.IsBareNull[row] {
		return NoEvent
	}
	return b.Event
}
