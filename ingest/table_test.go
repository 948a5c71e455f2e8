package ingest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// table is a table of a database, and what Debezium sends of its changes.
type table struct {
	rows        map[int]string
	hasKey      bool // a primary key, so that records have keys
	isUnwrapped bool
	records     []record
	values      int
}

// record is the JSON of a record that Debezium sends; "" is null.
type record struct{ key, value string }

func (t *table) send(id int, value string) {
	key := ""
	if t.hasKey {
		key = fmt.Sprintf(`{"id":%d}`, id)
	}
	t.records = append(t.records, record{key, value})
}

func (t *table) event(op, before, after string) string {
	if before == "" {
		before = "null"
	}
	return fmt.Sprintf(`{"before":%s,"after":%s,"source":{"name":"db","db":"shop","schema":"public","table":"t"},"op":%q,"ts_ms":5}`, before, after, op)
}

// change changes the table in some way.
func (t *table) change(d *rand.Rand) {
	id := d.IntN(4)
	before, isThere := t.rows[id]
	t.values++
	after := fmt.Sprintf(`{"id":%d,"n":%d}`, id, t.values)
	switch n := d.IntN(12); {
	case n < 3 && !t.isUnwrapped:
		clear(t.rows)
		t.records = append(t.records, record{"", t.event("t", "", "null")})
	case n == 3 && !t.isUnwrapped:
		t.records = append(t.records, record{"", `{"ts_ms":5}`})
	case n == 4 && !t.hasKey && !t.isUnwrapped && isThere: // in one event, as no record has a key
		other := id + 10
		t.rows[other] = fmt.Sprintf(`{"id":%d,"n":%d}`, other, t.values)
		delete(t.rows, id)
		t.send(id, t.event("u", before, t.rows[other]))
	case n < 7 && isThere:
		delete(t.rows, id)
		switch {
		case !t.isUnwrapped:
			t.send(id, t.event("d", before, "null"))
		case !t.hasKey:
			t.send(id, fmt.Sprintf(`{"id":%d,"__deleted":"true"}`, id))
		}
		t.send(id, "")
	default:
		op := "c"
		if isThere {
			op = "u"
		}
		if t.isUnwrapped {
			after = after[:len(after)-1] + `,"__deleted":"false"}`
			t.send(id, after)
		} else {
			t.send(id, t.event(op, before, after))
		}
		t.rows[id] = after
	}
}

// transports write records in each way in which they can come.
var transports = map[string]func([]record) []byte{
	format.Debezium: func(list []record) []byte {
		return recordLines(list, func(i int, r record) string {
			return fmt.Sprintf(`{"key":%s,"value":%s}`, orNull(r.key), orNull(r.value))
		})
	},
	format.NDJSON: func(list []record) []byte {
		return recordLines(list, func(i int, r record) string {
			return fmt.Sprintf(`{"key":%s,"value":%s}`, asText(r.key), asText(r.value))
		})
	},
	format.Kcat: func(list []record) []byte {
		return recordLines(list, func(i int, r record) string {
			return fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d,"key":%s,"payload":%s}`, 3*i, asText(r.key), asText(r.value))
		})
	},
	format.Rpk: func(list []record) []byte {
		return recordLines(list, func(i int, r record) string {
			line := fmt.Sprintf(`{"topic":"t","partition":0,"offset":%d`, 3*i)
			if r.key != "" {
				line += `,"key":` + asText(r.key)
			}
			if r.value != "" {
				line += `,"value":` + asText(r.value)
			}
			return line + "}"
		})
	},
	format.KafkaLog: func(list []record) []byte {
		var log []byte
		for i, r := range list {
			k := kafkaRecord{}
			if r.key != "" {
				k.key = []byte(r.key)
			}
			if r.value != "" {
				k.value = []byte(r.value)
			}
			log = append(log, kafkaBatch{base: int64(3 * i), producer: 7, sequence: int32(i), records: []kafkaRecord{k}}.bytes()...)
		}
		return log
	},
}

func recordLines(list []record, line func(int, record) string) []byte {
	var b bytes.Buffer
	for i, r := range list {
		b.WriteString(line(i, r) + "\n")
	}
	return b.Bytes()
}

func orNull(text string) string {
	if text == "" {
		return "null"
	}
	return text
}

func asText(text string) string {
	if text == "" {
		return "null"
	}
	b, _ := json.Marshal(text)
	return string(b)
}

// TestATopicOfChangeEventsIsTheTable changes a table, and runs its events into a topic in some
// parts. Each run fails at first, and is overtaken by another one when it is repeated. Whatever
// brings the events, the last values are the rows.
func TestATopicOfChangeEventsIsTheTable(t *testing.T) {
	tier.Slow(t)
	faults := []fault.Fault{fault.Before, fault.After, fault.Late, fault.Short, fault.Missing, fault.Denied}
	for seed := range uint64(tier.Rounds(t, 10, 40, 40)) {
		for name, write := range transports {
			d := rand.New(rand.NewPCG(seed, 0))
			db := table{rows: make(map[int]string), hasKey: d.IntN(2) == 0, isUnwrapped: d.IntN(3) == 0}
			w := newWorld(t, smallest)
			run := func(topic *manifest.Topic, input []byte) error {
				s := w.settings()
				s.Source, s.Keys = "db", w.keys
				s.Format = format.Settings{Name: name, Value: format.Debezium, Key: "id", Unwrapped: db.isUnwrapped}
				_, err := ingest.Run(t.Context(), topic, bytes.NewReader(input), s)
				return err
			}
			for range 3 {
				for range d.IntN(8) {
					db.change(d)
				}
				input := write(db.records)
				store := &turning{Store: w.store}
				topic := w.through(store)
				faulty := fault.New(w.store, fault.At(int64(d.IntN(40)), faults[d.IntN(len(faults))]))
				store.Store = faulty
				_ = run(topic, input)
				_ = faulty.Deliver(t.Context())

				overtake := func() { w.must(w.ingest(`{"value":"of another program"}`)) }
				if d.IntN(2) == 0 {
					overtake = func() { _ = run(w.topic, input) }
				}
				if err := run(w.through(&between{Store: w.store, n: d.IntN(4), do: overtake}), input); err != nil {
					t.Fatalf("seed %d, %s: %v", seed, name, err)
				}
				if got := w.table(); !maps.Equal(got, db.texts()) {
					t.Fatalf("seed %d, %s: got %v, want %v, of\n%s", seed, name, got, db.texts(), input)
				}
			}
		}
	}
}

// keys yields each key that a message with a value has.
func (w *world) keys(context.Context) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		for _, m := range w.rows() {
			if m.Key != nil && m.Value != nil && !yield(m.Key, nil) {
				return
			}
		}
	}
}

// table has the last value of each key.
func (w *world) table() map[string]string {
	last := make(map[string]string)
	for _, m := range w.rows() {
		if delete(last, string(m.Key)); m.Key != nil && m.Value != nil {
			last[string(m.Key)] = string(m.Value)
		}
	}
	return last
}

func (t *table) texts() map[string]string {
	all := make(map[string]string)
	for id, row := range t.rows {
		all[fmt.Sprintf(`{"id":%d}`, id)] = row
	}
	return all
}
