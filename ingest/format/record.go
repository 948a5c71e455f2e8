package format

import (
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
)

// The types of a record. Package internal/decode/record describes their fields.
type (
	// Record is a message, a batch of messages, or a marker that ends a transaction. One without messages says only how far the input is.
	Record = record.Record

	// LogPlace is where a message is in a topic of Pulsar.
	LogPlace = record.LogPlace

	// MissingChunks says that the input has the last chunk of a message, and not all others.
	MissingChunks = record.MissingChunks

	// Omission describes a row that lacks columns, because the database has not sent them.
	Omission = record.Omission

	// ColumnRule says what the columns of a change event tell about its table.
	ColumnRule = record.ColumnRule

	// EventKind says whether a record has change events of Debezium, and where they stand in relation to the connector's snapshots.
	EventKind = record.EventKind

	// Timing says where the event times of a record come from, and so which doubts they can cause.
	Timing = record.Timing

	// Unit is what the records of a format are counted in.
	Unit = record.Unit

	// Error is ErrBadInput with the place, as in "line 3" or "offset 17".
	Error = record.Error
)

// Untimed is the PublishTime of a message that has none.
const Untimed = record.Untimed

// The values of ColumnRule, EventKind, Timing and Unit.
const (
	FreeColumns    = record.FreeColumns
	FixedColumns   = record.FixedColumns
	OrderedColumns = record.OrderedColumns

	NoEvent       = record.NoEvent
	OtherEvent    = record.OtherEvent
	StreamedEvent = record.StreamedEvent
	SnapshotBegin = record.SnapshotBegin
	SnapshotEnd   = record.SnapshotEnd

	TimingUnchecked = record.TimingUnchecked
	TimingOfRecord  = record.TimingOfRecord
	TimingOfColumn  = record.TimingOfColumn

	Lines    = record.Lines
	Rows     = record.Rows
	Offsets  = record.Offsets
	Entries  = record.Entries
	Messages = record.Messages
)

// ErrBadInput says that the input is wrong, and will be wrong again.
var ErrBadInput = record.ErrBadInput

// ErrBadRecord is an ErrBadInput of one record. The others can be added without it.
var ErrBadRecord = record.ErrBadRecord
