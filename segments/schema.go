package segments

import (
	"strconv"
	"sync"

	"github.com/apache/arrow-go/v18/arrow"
)

// FormatVersion is the version of segments with LayoutRows, and of their key indexes. Those with LayoutColumns have the next
// one. A reader refuses any other.
const FormatVersion = 1

func formatOf(l Layout) int {
	if l == LayoutColumns {
		return FormatVersion + 1
	}
	return FormatVersion
}

// The keys of a segment's schema metadata.
const (
	MetadataFormat = "ledgerfold.format" // FormatVersion
	MetadataTopic  = "ledgerfold.topic"  // id of the topic
	MetadataRange  = "ledgerfold.range"  // as Range prints
	MetadataWriter = "ledgerfold.writer" // name and version of the program that wrote it
)

// The columns of a segment, in their order.
const (
	columnLedger = iota
	columnEntry
	columnBatchIndex
	columnBatchSize
	columnKind
	columnKey
	columnTxnMost
	columnTxnLeast
	columnPublish
	columnEvent
	columnProducer
	columnSequence
	columnEpoch
	columnOrderingKey
	columnValue
	columnProperties
	columnCount
)

// headerColumns is how many columns, from the first, are Headers. The buffers
// of a record batch are in the order of the schema, so one ranged read gets the headers
// of a batch, without the payload.
const headerColumns = columnOrderingKey + 1

// Schema is the Arrow schema of what is read with cols, without metadata. All
// is the schema of a segment; Headers is the first part of it.
func Schema(cols Columns) *arrow.Schema { return schemas()[min(cols, All)] }

var schemas = sync.OnceValue(func() [2]*arrow.Schema {
	millis := &arrow.TimestampType{Unit: arrow.Millisecond, TimeZone: "UTC"}
	property := arrow.StructOf(
		arrow.Field{Name: "key", Type: arrow.BinaryTypes.String},
		arrow.Field{Name: "value", Type: arrow.BinaryTypes.Binary, Nullable: true},
	)
	fields := []arrow.Field{
		{Name: "ledger", Type: arrow.PrimitiveTypes.Int64},
		{Name: "entry", Type: arrow.PrimitiveTypes.Int64},
		{Name: "batch_index", Type: arrow.PrimitiveTypes.Int32},
		{Name: "batch_size", Type: arrow.PrimitiveTypes.Int32},
		{Name: "kind", Type: arrow.PrimitiveTypes.Uint8},
		{Name: "key", Type: arrow.BinaryTypes.Binary, Nullable: true},
		{Name: "txn_most", Type: arrow.PrimitiveTypes.Uint64, Nullable: true},
		{Name: "txn_least", Type: arrow.PrimitiveTypes.Uint64, Nullable: true},
		{Name: "publish_time", Type: millis},
		{Name: "event_time", Type: millis, Nullable: true},
		{Name: "producer", Type: arrow.BinaryTypes.String, Nullable: true},
		{Name: "sequence", Type: arrow.PrimitiveTypes.Int64, Nullable: true},
		{Name: "epoch", Type: arrow.PrimitiveTypes.Int32, Nullable: true},
		{Name: "ordering_key", Type: arrow.BinaryTypes.Binary, Nullable: true},
		{Name: "value", Type: arrow.BinaryTypes.Binary, Nullable: true},
		{Name: "properties", Type: arrow.ListOfNonNullable(property), Nullable: true},
	}
	return [...]*arrow.Schema{Headers: arrow.NewSchema(fields[:headerColumns], nil), All: arrow.NewSchema(fields, nil)}
})

// fileSchema is the schema of a segment with its metadata.
func fileSchema(s WriterSettings, r Range, optional ...arrow.Field) *arrow.Schema {
	metadata := arrow.NewMetadata(
		[]string{MetadataFormat, MetadataTopic, MetadataRange, MetadataWriter},
		[]string{strconv.Itoa(formatOf(s.Layout)), s.Topic, r.String(), s.Writer},
	)
	return arrow.NewSchema(append(Schema(All).Fields(), optional...), &metadata)
}
