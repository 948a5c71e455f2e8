// Package record is what passes from a decoder to the appender, so that neither imports the other. Package ingest/format exports
// these types under its own name.
package record

import (
	"fmt"
	"math"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/evolution"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Record is a message, a batch of messages, or a marker that ends a transaction. One without
// messages says only how far the input is.
type Record struct {
	// Line counts the input through this record: the number of its line, row or
	// message, or its offset or entry plus 1.
	Line int64

	// ID is the position that the input gives: of the message, of the entry that the
	// batch makes, or of the marker.
	ID segments.Null[segments.Position]

	// Copy is set for a record of a live log whose cursor alone tells whether it is new. Its producer and its sequence are only
	// stored. Its source gives it another position than ID if the topic has passed that one.
	Copy segments.Null[LogPlace]

	// Offset is the record's place in a partition of Kafka, which becomes its entry.
	// The transactions of such a record have no sequence.
	Offset segments.Null[int64]

	// Of a record with an offset, as far as the input says it: the partition, as in "orders-0";
	// the leader epoch in which the record was written; and the offset after the last one that
	// the input lacks before the record, because Kafka has deleted it.
	Partition   string
	LeaderEpoch segments.Null[int32]
	GapEnd      int64

	// Messages are one message, those of a batch, or none for a marker. They have no Kind
	// yet, and no Position but for the index in a batch. If ID has an index, BatchSize is
	// that of the entry.
	Messages []segments.Message
	Batch    bool // Messages are all of an entry

	// Former has the messages as earlier releases read this record, if they differ from Messages: with
	// the key as it is written, for example. The fingerprints that those releases compare are made of them.
	Former []segments.Message

	// IsRevised says that another release or topic makes other values of the same Avro or Protobuf, which are
	// not in Former.
	IsRevised bool

	// Order sorts the change events of one connector: when it has made the event, in nanoseconds, and the place in
	// the log of the database. What is unknown is 0.
	Order [2]int64

	// IsChange says that the record comes from a change stream. A delete of such a stream applies to the row as it is,
	// so if it has no event time, it gets that of the row.
	IsChange bool

	// Timing says where the event times come from.
	Timing Timing

	// HasCounter says that the event times of the topic are numbers that count, as versions or log positions do.
	HasCounter bool

	// HasOtherUnit says that the event time is a number that was read in the unit of the topic, and looks like a time in
	// another one.
	HasOtherUnit bool

	// Event says which kind of change event of Debezium the record is.
	Event EventKind

	// Skip says why messages of the record are left out, although they are not wrong, and Skipped counts them. Messages
	// has the others of a batch, or none.
	Skip    error
	Skipped int

	// Unsure says why the record may have been misread, without a key or a value. An import stores that as a doubt if the
	// record is new to its topic. So the old lines of a file that grows do not bring back a doubt that was acknowledged.
	Unsure string

	// HasBareNull says that a message is a null value among change events, as Debezium sends after each delete event.
	// A topic with fold=all leaves it out if its key is deleted already.
	HasBareNull bool

	// MaySkip says that earlier records decide whether this one is skipped, so another import may have decided otherwise.
	MaySkip bool

	// WasBad says that earlier releases have taken the record for a bad one. Their checksums have its Text.
	WasBad bool

	// Redact, if it is not nil, returns what may be kept of the record as a reject.
	Redact func(*Record) *Record

	// Unsent names the columns that the database has not sent, and that the row of the last message lacks.
	Unsent []string

	// Omissions has an entry for each message with such columns.
	Omissions []Omission

	// WasRefused says that release 0.3.0 has taken the record for a bad one because of such columns. Unlike with
	// WasBad, only the checksums of that release and earlier ones have its Text.
	WasRefused bool

	// Of a change event: its table, or "" if it names none; whether it updates a row; and whether its key has got the spelling
	// of a file with which the topic began.
	Table       string
	IsUpdate    bool
	IsRespelled bool

	// Also of a change event: what its columns tell, and when the database has made the change, or 0. Unlike the event
	// time, that is never taken from the row.
	Columns   ColumnRule
	ColumnsOf string // Table, or the table that an unwrapped row names
	ChangedAt segments.Millis

	HasSchema bool // the format has decoded its key or its value by a schema that the input names

	notes Notes

	// Types is what the input declares of the values, or nil. It is the same pointer while they stay the same.
	Types *declared.Type

	// Unended says that the record is the last row of a CSV file, and has no line end. If the file is
	// still written, its last cell may grow.
	Unended bool

	// Raw is a row of CSV as the file has it, in UTF-8 and without its line end.
	Raw []byte

	// Text is the record as the input has it. Of formats that are no text it is nil.
	Text []byte

	// Missing says why a message at ID is not in Messages; nil if none is missing.
	Missing *MissingChunks

	// Truncates, if it is not nil, makes a record delete keys that the topic has: those for
	// which it returns true. The one message is then what these deletes have in common.
	Truncates func(key []byte) (bool, error)

	// Of a marker: KindCommit or KindAbort, the transaction, its coordinator's low-water
	// mark, and with an offset the epoch of the producer. Kind is KindMessage otherwise.
	Kind  segments.Kind
	Txn   segments.TxnID
	Mark  segments.Null[uint64]
	Epoch int32
}

// Notes is what one layer of a decoder tells the next about a record.
type Notes struct {
	IsTimeCut    bool // the event time seems to be half written
	HasTypedKeys bool // its keys are JSON of a schema or of a change event, which a topic may spell otherwise
	MayBeEmpty   bool // its schema is that of strings, so an empty value can be meant as one

	Fate Fate // that a Screen has given the record

	// Schema says how the schema of the values reads those of earlier ones. It is nil unless they are Avro, and else the same pointer while
	// the schema is the same.
	Schema     *evolution.Schema
	IsResolved bool // the values have got the aliases and defaults of a later schema since they were decoded

	// Server is that of Record.Table, as the connector calls it.
	Server string

	// TruncatesIn is set for a TRUNCATE of Debezium. It returns the Record.Truncates for a topic that other tables share, or do not.
	TruncatesIn func(isShared bool) func(key []byte) (bool, error)

	// StaleKeys are keys that the record has changed without saying how, after any of its messages with those keys. Their rows are
	// out of date until they get another message.
	StaleKeys [][]byte

	Place string // names a record that NeedsPlace for people, if its Line does not

	// Skipped is set for a bad row that was not read because it cannot fit into the memory. It has no Text.
	Skipped *limits.NeedsMemory
}

// NeedsPlace reports whether the appender may have to say where a record is in its input.
func NeedsPlace(rec *Record) bool {
	for i := range rec.Messages {
		if rec.Messages[i].Bytes() > limits.AlwaysFits/2 { // its source may still add to it
			return true
		}
	}
	return rec.Unsure != ""
}

// NotesOf returns the notes of a record. They are no exported field, since each of those is a part of the public API.
func NotesOf(rec *Record) *Notes { return &rec.notes }

// LogPlace is where a message is in a topic of Pulsar.
type LogPlace struct {
	Partition int32 // index in manifest.Pulsar.Partitions
	ID        segments.Position
}

// OmittedValue is the value of a reject whose own value did not fit into the memory. A source that brings it back has a bad record.
const OmittedValue = "(not kept, because it does not fit into the memory limit)"

// Untimed is the PublishTime of a message that has none.
const Untimed segments.Millis = math.MinInt64

// Timing says where the event times of a record come from, and so which doubts they can cause.
type Timing uint8

// The timings.
const (
	TimingUnchecked Timing = iota // a program, a snapshot, a full load or a replay has made the record, or its time may be half written
	TimingOfRecord                // the record has its own event time, or none
	TimingOfColumn                // an option names it, so the rows of a key are expected in its order
)

// MissingChunks says that the input has the last chunk of a message, and not all others.
type MissingChunks struct {
	Count  int64                // chunks that the message has
	Before segments.Null[int64] // the first ledger of the input, if the message begins before it
}

func (e *MissingChunks) Error() string {
	if e.Before.Valid {
		return fmt.Sprintf("a message of %d chunks ends here, and it begins before ledger %d", e.Count, e.Before.V)
	}
	return fmt.Sprintf("a message of %d chunks ends here, and Pulsar has lost some of them", e.Count)
}
