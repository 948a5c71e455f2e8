package format

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Omission describes a row that lacks columns, because the database has not sent them. They have the values of the row
// before the change. Its memory stays valid after the next record.
type Omission struct {
	Batch   int32    // index of the message, if the record is a batch
	Columns []string // in order of name
	Order   []string // all columns, as the whole row has them; nil: the unsent ones come last

	// IsInsert says that the row has a new key: Debezium sends an update of a primary key as a delete and an insert.
	// OldKey is the key that the row had before, or nil if the record does not tell.
	IsInsert bool
	OldKey   []byte
}

// oldKeyHeader is the header in which Debezium names the old key of a row.
const oldKeyHeader = "__debezium.oldkey"

// omissionOf describes a change with unsent columns. The decoder must be done with the event.
func (d *eventDecoder) omissionOf(c *change, unsent []string, isUpdate bool) *Omission {
	o := &Omission{Columns: unsent, OldKey: bytes.Clone(c.oldKey)}
	i := slices.IndexFunc(c.message.Properties, func(p segments.Property) bool { return p.Key == oldKeyHeader })
	if o.OldKey == nil && i >= 0 {
		d.event.key = nil
		if d.unmarshalKey(c.message.Properties[i].Value) == nil {
			o.OldKey = bytes.Clone(d.event.key)
		}
	}
	o.IsInsert = !isUpdate || o.OldKey != nil
	return o
}
