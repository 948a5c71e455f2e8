package main

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"iter"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// orderChange is a change of a row.
type orderChange struct {
	id, customer, cents, micros int64
	status, note                string
	isNew                       bool
}

// orderChanges yields some four changes for each key.
func orderChanges(n int) iter.Seq[orderChange] {
	return func(yield func(orderChange) bool) {
		random, exists := rand.New(rand.NewPCG(29, 1)), make([]bool, n/4+1)
		for i := range int64(n) {
			o := orderChange{
				id: random.Int64N(int64(len(exists))), customer: random.Int64N(50_000), cents: random.Int64N(1e6), micros: 1_767_225_600e6 + 1009*i,
				status: []string{"new", "paid", "shipped", "returned"}[random.IntN(4)], note: fmt.Sprintf("leave parcel %x at the door of house %d", random.Uint64(), random.IntN(200)),
			}
			if o.isNew, exists[o.id] = !exists[o.id], true; !yield(o) {
				return
			}
		}
	}
}

func (o orderChange) asJSON() *kgo.Record {
	return kgo.KeySliceRecord(fmt.Append(nil, o.id), fmt.Appendf(nil, `{"id":%d,"customer":%d,"total":%d.%02d,"updated":%q,"status":%q,"note":%q}`,
		o.id, o.customer, o.cents/100, o.cents%100, time.UnixMicro(o.micros).UTC().Format(time.RFC3339Nano), o.status, o.note))
}

// asEvent has the envelope of Debezium's connector for Postgres, without the row before the change.
func (o orderChange) asEvent() *kgo.Record {
	const null, some = int64(0), int64(1) // branches of unions
	op, lsn, total := "u", o.micros%1e12, string(binary.BigEndian.AppendUint32(nil, uint32(o.cents)))
	if o.isNew {
		op = "c"
	}
	return kgo.KeySliceRecord(inAvro(1, o.id), inAvro(2, null, some, o.id, o.customer, total, o.micros, o.status, some, o.note,
		"3.5.0.Final", "postgresql", "shop", o.micros/1000, some, "false", "shop", some, fmt.Sprintf(`["%d","%d"]`, lsn-1, lsn), some, o.micros, some, o.micros*1000,
		"public", "orders", some, lsn/5000, some, lsn, null,
		null, op, some, o.micros/1000, some, o.micros, some, o.micros*1000))
}

// inAvro writes longs and strings behind the id of their schema.
func inAvro(schema byte, values ...any) []byte {
	b := []byte{4: schema}
	for _, v := range values {
		switch v := v.(type) {
		case int64:
			b = binary.AppendVarint(b, v)
		case string:
			b = append(binary.AppendVarint(b, int64(len(v))), v...)
		}
	}
	return b
}

var orderSchemas = map[string]string{
	"/schemas/ids/1": `{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`,
	"/schemas/ids/2": `{"type":"record","name":"Envelope","fields":[
		{"name":"before","type":["null",{"type":"record","name":"Value","fields":[{"name":"id","type":"long"},{"name":"customer","type":"long"},
			{"name":"total","type":{"type":"bytes","logicalType":"decimal","precision":12,"scale":2}},
			{"name":"updated","type":{"type":"long","connect.name":"io.debezium.time.MicroTimestamp"}},
			{"name":"status","type":"string"},{"name":"note","type":["null","string"]}]}]},
		{"name":"after","type":["null","Value"]},
		{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"version","type":"string"},{"name":"connector","type":"string"},
			{"name":"name","type":"string"},{"name":"ts_ms","type":"long"},{"name":"snapshot","type":["null","string"]},{"name":"db","type":"string"},
			{"name":"sequence","type":["null","string"]},{"name":"ts_us","type":["null","long"]},{"name":"ts_ns","type":["null","long"]},
			{"name":"schema","type":"string"},{"name":"table","type":"string"},{"name":"txId","type":["null","long"]},
			{"name":"lsn","type":["null","long"]},{"name":"xmin","type":["null","long"]}]}},
		{"name":"transaction","type":["null",{"type":"record","name":"block","fields":[{"name":"id","type":"string"}]}]},
		{"name":"op","type":"string"},{"name":"ts_ms","type":["null","long"]},{"name":"ts_us","type":["null","long"]},{"name":"ts_ns","type":["null","long"]}]}`,
}

// serveOrderSchemas is a schema registry.
func serveOrderSchemas(w http.ResponseWriter, r *http.Request) {
	if text, ok := orderSchemas[r.URL.Path]; ok {
		_ = json.NewEncoder(w).Encode(map[string]string{"schema": text})
	} else {
		http.NotFound(w, r)
	}
}
