package cuts_test

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// borrowing has a record that makes an import copy stored rows, or parts of them, while producer 1 has an open transaction.
type borrowing struct {
	options string
	schemas []string
	steps   []txnStep // without the end of that transaction
	column  string

	ifAborted, ifCommitted string // the rows
}

func borrowings() map[string]borrowing {
	order := func(producer int, key string, fields ...any) txnStep {
		if fields == nil {
			return txnStep{record: record{key: []byte(key)}, producer: producer}
		}
		return txnStep{record: record{[]byte(key), framed(len(fields), fields...)}, producer: producer}
	}
	at := begin
	event := func(producer int, key, op, after string) txnStep {
		at += 1000
		value := fmt.Appendf(nil, `{"after":%s,"op":%q,"source":{"connector":"postgresql","name":"s","table":"t","ts_ms":%d,"lsn":%[3]d}}`, after, op, at)
		return txnStep{record: record{[]byte(key), value}, producer: producer}
	}
	row := func(producer, id int, n any) txnStep {
		return event(producer, fmt.Sprintf(`{"id":%d}`, id), "u", fmt.Sprintf(`{"id":%d,"u":%d,"n":%#v}`, id, 10*id, n))
	}
	rekeyed := func(producer int) txnStep { return event(producer, `{"u":40}`, "c", `{"id":4,"u":40,"n":4}`) }
	filler := row(1, 9, strings.Repeat("x", 2000)) // which ends a segment
	const unsent, events = "__debezium_unavailable_value", ", value: debezium"

	return map[string]borrowing{
		"a schema of another producer": {
			"", orderSchemas, []txnStep{order(0, "a", "1"), order(0, "b", "1"), order(1, "a", "2"), order(1, "b"), order(1, "c", "2"), order(0, "d", "3", "USD")},
			"", `a={"name":"1","currency":"EUR"} b={"name":"1","currency":"EUR"} d={"name":"3","currency":"USD"}`,
			`a={"name":"2","currency":"EUR"} c={"name":"2","currency":"EUR"} d={"name":"3","currency":"USD"}`,
		},
		"a schema in the transaction": {
			"", orderSchemas, []txnStep{order(0, "a", "1"), order(1, "a", "2"), order(1, "b", "3", "USD")},
			"", `a={"name":"1"}`, `a={"name":"2","currency":"EUR"} b={"name":"3","currency":"USD"}`,
		},
		"a key of another producer": {
			events + ", on-key-change: rekey", nil,
			[]txnStep{row(0, 1, 1), row(0, 2, 1), row(1, 1, 2), event(1, `{"id":2}`, "d", "null"), row(1, 3, 2), rekeyed(0)},
			"n", `{"u":10=1 {"u":20=1 {"u":40=4`, `{"u":10=2 {"u":30=2 {"u":40=4`,
		},
		"a key in the transaction": {
			events + ", on-key-change: rekey", nil, []txnStep{row(0, 1, 1), row(1, 1, 2), rekeyed(1)},
			"n", "1=1", `{"u":10=2 {"u":40=4`,
		},
		"an unsent column": {
			events + ", set: {segment_bytes: 1024}", nil,
			[]txnStep{row(0, 1, "old"), row(1, 1, "new"), filler, event(1, `{"id":9}`, "d", "null"), row(0, 1, unsent), row(0, 2, strings.Repeat("y", 2000)), event(0, `{"id":2}`, "d", "null"), row(0, 3, "z")},
			"n", "1=old 3=z", "1=new 3=z",
		},
		"the time of a null": {
			events + ", set: {order: event_time}", nil,
			func() []txnStep {
				first, late, open := row(0, 1, 1), row(0, 1, 2), row(1, 1, 3)
				return []txnStep{first, open, {record: record{key: first.key}}, late}
			}(),
			"n", "1=2", "",
		},
	}
}

// start takes the steps and the end of the transaction. It returns the address of the topic, and the options that read it.
func (b borrowing) start(w *world, commits bool) (address, options string) {
	steps := append(slices.Clip(b.steps), txnStep{producer: 1, commits: commits})
	address, take := w.startProducers(steps)
	take(0, len(steps))
	if b.schemas != nil {
		return address, b.options + w.registry(b.schemas...)
	}
	return address, b.options
}

// batchesOf returns those of a partition, as a segment of its log has them.
func (w *world) batchesOf(address string) (batches [][]byte) {
	parsed, err := kafka.ParseAddress(address)
	w.Must(err)
	client, err := kafka.Connect(w.Context(), parsed, kafka.Settings{})
	w.Must(err)
	defer client.Close()
	ends, err := client.Ends(w.Context(), w.Now())
	w.Must(err)
	in, err := client.Peek(w.Context(), 0, kafka.End{Stable: ends[0].Log}) // with the open transactions
	w.Must(err)
	defer in.Close()
	log, err := io.ReadAll(in)
	w.Must(err)
	for len(log) > 0 {
		const lengthAt, lengthEnd = 8, 12
		size := lengthEnd + binary.BigEndian.Uint32(log[lengthAt:])
		batches, log = append(batches, log[:size]), log[size:]
	}
	return batches
}

const segmentOfLog = "k-0/00000000000000000000.log"

func TestNothingIsCopiedFromATransactionThatIsAbortedLater(t *testing.T) {
	tier.Slow(t)
	for name, b := range borrowings() {
		for commits, rows := range map[bool]string{false: b.ifAborted, true: b.ifCommitted} {
			for _, from := range []string{"broker", "k-0/", segmentOfLog} {
				t.Run(fmt.Sprint(name, " commits=", commits, " from ", from), func(t *testing.T) {
					w := newWorld(t, "")
					address, options := b.start(w, commits)
					if from == "broker" {
						w.reads("from: '" + address + "', partition: 0" + options)
					} else {
						w.put(segmentOfLog, slices.Concat(w.batchesOf(address)...))
						w.reads("from: 's3://in/" + from + "', format: kafka-log" + options)
					}
					w.Must(w.cycle())
					w.has(b.column, rows)
				})
			}
		}
	}
}

func TestACopyFromATransactionWhoseEndTheInputLacksIsADoubt(t *testing.T) {
	for name, b := range borrowings() {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "")
			address, options := b.start(w, true)
			batches := w.batchesOf(address)
			w.reads("from: 's3://in/" + segmentOfLog + "', format: kafka-log" + options)
			for _, n := range []int{len(batches) - 1, len(batches)} {
				w.put(segmentOfLog, slices.Concat(batches[:n]...))
				w.Must(w.cycle())
			}
			w.has(b.column, b.ifCommitted, manifest.DoubtInput)
		})
	}
}

// Earlier releases have stored all aborted records, and a killed import could leave their transaction open, too.
func TestNothingIsCopiedFromAnAbortedTransactionThatAnEarlierImportHasLeftOpen(t *testing.T) {
	for _, name := range []string{"a schema of another producer", "a key of another producer"} {
		for _, from := range []string{"broker", "folder", "next segment"} {
			t.Run(name+" from the "+from, func(t *testing.T) {
				w, b := newWorld(t, ""), borrowings()[name]
				address, options := b.start(w, false)
				batches := w.batchesOf(address)
				stored := len(batches) - 3 // without the last record of the transaction
				w.put(segmentOfLog, slices.Concat(batches[:stored]...))
				w.reads("from: 's3://in/" + segmentOfLog + "', format: kafka-log" + options)
				w.Must(w.cycle())

				next := fmt.Sprintf("k-0/%020d.log", stored)
				w.put(next, slices.Concat(batches[stored:]...))
				w.reads(map[string]string{
					"broker":       "from: '" + address + "', partition: 0",
					"folder":       "from: 's3://in/k-0/', format: kafka-log",
					"next segment": "from: 's3://in/" + next + "', format: kafka-log",
				}[from] + options)
				w.Must(w.cycle())
				w.has(b.column, b.ifAborted, manifest.DoubtOtherSource) // because the option from has changed
			})
		}
	}
}

func TestNothingIsCopiedFromATransactionThatKafkaHasCleanedAway(t *testing.T) {
	w := newWorld(t, "")
	address, take := w.startProducers([]txnStep{
		{record: record{[]byte("a"), framed(1, "1")}}, {record: record{[]byte("a"), framed(1, "2")}, producer: 1}, {producer: 1},
		{record: record{[]byte("b"), framed(2, "3", "USD")}},
	})
	take(0, 4)
	batches := w.batchesOf(address)
	w.reads("from: 's3://in/" + segmentOfLog + "', format: kafka-log, allow-incomplete: true" + w.registry(orderSchemas...))
	for _, kept := range [][][]byte{batches[:2], {batches[0], batches[3]}} {
		w.put(segmentOfLog, slices.Concat(kept...))
		w.Must(w.cycle())
	}
	w.Equal("the rows", w.outcome("name").rows, "[a=1 b=3]")
	passed := int64(0)
	for m, err := range w.Topic("t").Versions(w.Context()) {
		w.Must(err)
		w.Equal("whether the cursor has gone back", w.offsetsOf(m).Lines < passed, false)
		passed = w.offsetsOf(m).Lines
	}
}

func TestANewKeyInMessageLinesWithAnOpenTransactionIsADoubt(t *testing.T) {
	line := func(key, after, more string) string {
		return fmt.Sprintf(`{"key":%q,"value":%q%s}`, key, `{"op":"c","after":`+after+`,"source":{"table":"t","ts_ms":1700000000000}}`, more)
	}
	w := newWorld(t, "value: debezium, on-key-change: rekey")
	w.syncs("1.ndjson", []string{
		line(`{"id":1}`, `{"id":1,"u":10,"n":1}`, `,"txn":"1,0"`), line(`{"u":20}`, `{"id":2,"u":20,"n":2}`, ""), `{"marker":"commit","txn":"1,0"}`,
	}, `{"u":10=1 {"u":20=2`, manifest.DoubtInput)
}

// transactionalCopies has producers whose transactions overlap, and who all move on to a new Avro schema or a new primary key. Events
// also leave out a column. The rows must be those that the committed records give.
func transactionalCopies(r *rand.Rand) input {
	type change struct {
		id, n           int
		deletes, isSent bool
	}
	var steps []txnStep
	var changes []*change // of the steps; nil for a marker or after an abort
	open := make(map[int][]int)
	add := func(s txnStep, c *change) {
		if s.producer > 0 && c != nil {
			open[s.producer] = append(open[s.producer], len(steps))
		}
		steps, changes = append(steps, s), append(changes, c)
	}
	end := func(producer int) {
		commits := r.IntN(2) == 0
		if len(open[producer]) == 0 {
			return
		}
		for _, i := range open[producer] {
			if !commits {
				changes[i] = nil
			}
		}
		open[producer] = nil
		add(txnStep{producer: producer, commits: commits}, nil)
	}

	isAvro, newFrom := r.IntN(2) == 0, 4+r.IntN(8)
	send := func(producer int, c change, isNew bool) {
		key, value := fmt.Append(nil, c.id), framed(2, fmt.Sprint(c.n), "USD")
		switch {
		case isAvro && c.deletes:
			value = nil
		case isAvro && isNew:
			value = framed(3, fmt.Sprint(c.n), "USD")
		case !isAvro:
			key = fmt.Appendf(nil, map[bool]string{false: `{"id":%d}`, true: `{"u":%d0}`}[isNew], c.id)
			n := map[bool]string{true: fmt.Sprint(c.n), false: "__debezium_unavailable_value"}[c.isSent]
			op, after := "u", fmt.Sprintf(`{"id":%d,"u":%[1]d0,"title":%q}`, c.id, n)
			if c.deletes {
				op, after = "d", "null"
			}
			value = fmt.Appendf(nil, `{"after":%s,"op":%q,"source":{"connector":"postgresql","table":"t","ts_ms":%d,"lsn":%[3]d}}`, after, op, begin+len(steps))
		}
		add(txnStep{record: record{key, value}, producer: producer}, &c)
	}
	send(0, change{id: 1, isSent: true}, false) // which is never deleted, so that an unsent column has a value
	for n := 1; len(steps) < 16; n++ {
		producer, c := r.IntN(3), change{id: 1 + r.IntN(3), n: n}
		if producer > 0 && r.IntN(3) == 0 {
			end(producer)
			continue
		}
		c.deletes, c.isSent = c.id > 1 && r.IntN(3) == 0, isAvro || c.id > 1 || r.IntN(2) == 0
		send(producer, c, n >= newFrom)
	}
	send(0, change{id: 4, isSent: true}, true)
	end(1)
	end(2)

	titles := make(map[int]int)
	for _, c := range changes {
		switch {
		case c == nil:
		case c.deletes:
			delete(titles, c.id)
		case c.isSent:
			titles[c.id] = c.n
		}
	}
	var want []string
	for id, n := range titles {
		want = append(want, fmt.Sprintf(map[bool]string{true: "%d=%d", false: `{"u":%d0}=%d`}[isAvro], id, n))
	}
	slices.Sort(want)
	in := input{steps: len(steps), story: storyOf(steps), column: "title", rows: func(*world) []string { return want }}
	in.settings = []string{pick(r, "fold: last", "fold: partial")}
	in.isFaultless = true
	in.start = func(w *world) (string, func(from, to int)) {
		if isAvro {
			return inTransactions(w.registry(orderSchemas...), steps)(w)
		}
		return inTransactions(", value: debezium, on-key-change: rekey", steps)(w)
	}
	return in
}

func TestNoFieldComesBackWhenTheTransactionOfAnotherSourceIsAborted(t *testing.T) {
	w := newWorld(t, "")
	event := func(at int64, after string) txnStep {
		return txnStep{record: record{[]byte(`{"id":1}`), fmt.Appendf(nil, `{"after":%s,"op":"u","source":{"table":"t","ts_ms":%d}}`, after, begin+at)}}
	}
	address, take := w.startProducers([]txnStep{event(1, `{"id":1,"old":1}`), event(2, `{"id":1,"n":2}`)})
	w.reads("from: '" + address + "', partition: 0, value: debezium, set: {fold: partial}")
	importLine := func(line string) {
		_, err := ingest.Run(w.Context(), w.Topic("t"), strings.NewReader(line+"\n"), ingest.Settings{})
		w.Must(err)
	}
	take(0, 1)
	w.Must(w.cycle())
	importLine(`{"key":"{\"id\":1}","value":null,"txn":"7,1"}`)
	take(1, 2)
	w.Must(w.cycle())
	importLine(`{"marker":"abort","txn":"7,1"}`)
	w.Must(w.cycle())
	w.Equal("the rows", w.outcome("").rows, `[{"id":1}={"id":1,"n":2}]`)
}
