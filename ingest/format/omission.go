package format

import (
	"bytes"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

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
