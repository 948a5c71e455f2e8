package segments

import (
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/internal/value/headers"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// PackBatch adds a batch of NewBatchWith to p, without its publish times, change ids, producers and transaction. Like Batch, it is for the packages of this module.
func PackBatch(p *spill.Packed, b *Batch) {
	var h headers.Columns
	if !b.HasEqualHeaders() || b.tally.minEvent.Valid {
		var m Message
		for row := range b.Len() {
			b.Header(row, &m)
			if m.Kind == KindTombstone {
				h.SetDelete(row, b.Len())
			}
			if m.EventTime.Valid {
				h.SetEvent(row, b.Len(), int64(m.EventTime.V), m.EventNanos)
			}
		}
	}
	keys := &b.columns.arrays[columnKey]
	p.AddInt(b.Len())
	spill.AddList(p, keys.offsets)
	spill.AddList(p, keys.data)
	spill.AddList(p, h.Deletes)
	spill.AddList(p, h.Events)
	spill.AddList(p, h.EventNanos)
	p.AddBool(b.values != nil)
	if b.values != nil {
		b.values.Pack(p)
	}
}

// UnpackBatch takes a batch with keys from p, in memory of its own. Like Batch, it is for the packages of this module.
func UnpackBatch(p *spill.Packed) *Batch {
	rows := p.TakeInt()
	keys := &shred.Array{Offsets: spill.TakeList[int32](p, nil, 0), Data: p.TakeBytes()}
	h := headers.Columns{Deletes: spill.TakeList[bool](p, nil, 0), Events: spill.TakeList[int64](p, nil, 0), EventNanos: spill.TakeList[int32](p, nil, 0)}
	var values *shred.Batch
	if p.TakeBool() {
		values = shred.Unpack(p)
	}
	return NewBatchWith(rows, values, keys, &h)
}
