package broker

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/brokertest"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// event returns a change event of Debezium, made at a time, in which the id of a row goes from one number to another.
func event(op string, at, from, to int) brokertest.Message {
	source := fmt.Sprintf(`"source":{"connector":"postgresql","name":"s","db":"d","schema":"p","table":"t","lsn":%d},"ts_ms":%[1]d`, at)
	if op == "t" {
		return brokertest.Message{Value: fmt.Appendf(nil, `{"op":"t","before":null,"after":null,%s}`, source)}
	}
	return brokertest.Message{Value: fmt.Appendf(nil, `{"op":%q,"before":{"id":%d},"after":{"id":%d},%s}`, op, from, to, source)}
}

func TestABatchHasRoomForTheDeletesOfItsEvents(t *testing.T) {
	w := newWorld(t, 0, "value=debezium", "key=id")
	w.Send("in",
		brokertest.Single(event("c", 1, 1, 1)),
		brokertest.Batch(event("c", 2, 2, 2), event("t", 3, 0, 0), event("c", 4, 3, 3)),
		brokertest.Batch(event("u", 5, 3, 4), event("c", 6, 5, 5)),
		brokertest.Batch(event("c", 7, 6, 6)))
	w.add()
	w.hasLog(`13:0 {"id":1}={"id":1}, ` +
		`13:1:0 {"id":2}={"id":2}, 13:1:1 {"id":1}=-, 13:1:2 {"id":2}=-, 13:1:3 {"id":3}={"id":3}, ` +
		`13:2:0 {"id":3}=-, 13:2:1 {"id":4}={"id":4}, 13:2:2 {"id":5}={"id":5}, ` +
		`13:3:0 {"id":6}={"id":6}`)
}

func TestATruncateInABatchIsRefusedIfAnEarlierImportHasHadAnotherTable(t *testing.T) {
	w := newWorld(t, 0, "value=debezium", "key=id")
	other := event("c", 1, 1, 1)
	other.Value = []byte(strings.Replace(string(other.Value), `"table":"t"`, `"table":"u"`, 1))
	w.Send("in", brokertest.Single(other))
	w.add()
	w.Send("in", brokertest.Batch(event("t", 2, 0, 0), event("c", 3, 3, 3)))
	for range 2 {
		if _, err := w.try(); !errors.Is(err, ingest.ErrBadInput) {
			t.Errorf("got %v, want a bad record", err)
		}
		w.hasState(`{"id":1}={"id":1}`)
	}
}

func TestATruncateIsMergedByTheTimeOfItsEvent(t *testing.T) {
	w := newWorld(t, 2, "value=debezium", "key=id")
	w.Send("in-partition-0", brokertest.Batch(event("c", 1, 1, 1), event("c", 3, 2, 2)))
	w.Send("in-partition-1", brokertest.Single(event("t", 2, 0, 0)))
	w.add()
	w.hasState(`{"id":2}={"id":2}`)
	w.hasDoubts()

	w.Send("in-partition-1", brokertest.Single(event("t", 5, 0, 0)))
	w.add()
	w.Send("in-partition-0", brokertest.Single(event("c", 4, 3, 3)))
	w.add()
	w.hasDoubts(manifest.DoubtInput)
	w.ok(w.resync(resync.Options{}))
	w.hasState("")
	w.hasDoubts()
}

func rowEvent(op string, lsn int, table, key, after string) brokertest.Message {
	m := brokertest.Message{Value: fmt.Appendf(nil,
		`{"op":%q,"before":null,"after":%s,"source":{"connector":"postgresql","name":"s","db":"d","schema":"p","table":%q,"lsn":%d},"ts_ms":%[4]d}`, op, after, table, lsn)}
	if key != "" {
		m.Key = []byte(key)
	}
	return m
}

// inBothWays sends events as entries of their own, and as one batch, after a first event that is imported alone.
func inBothWays(t *testing.T, options []string, want string, doubts []manifest.DoubtKind, events ...brokertest.Message) {
	for _, way := range []string{"single", "batch"} {
		t.Run(way, func(t *testing.T) {
			w := newWorld(t, 0, append(options, "value=debezium")...)
			w.Send("in", brokertest.Single(events[0]))
			w.add()
			if way == "batch" {
				w.Send("in", brokertest.Batch(events[1:]...))
			} else {
				for _, e := range events[1:] {
					w.Send("in", brokertest.Single(e))
				}
			}
			if _, err := w.try(); err != nil && !errors.Is(err, ingest.ErrRejected) {
				t.Fatal(err)
			}
			w.hasState(want)
			w.hasDoubts(doubts...)
		})
	}
}

func TestAKeyUpdateInARenumberedBatchKeepsUnsentColumns(t *testing.T) {
	inBothWays(t, nil, `{"id":3}={"id":3,"body":"long"}`, nil,
		rowEvent("c", 1, "t", `{"id":1}`, `{"id":1,"body":"x"}`),
		rowEvent("t", 2, "t", "", "null"),
		rowEvent("c", 3, "t", `{"id":2}`, `{"id":2,"body":"long"}`),
		rowEvent("d", 4, "t", `{"id":2}`, "null"),
		rowEvent("c", 4, "t", `{"id":3}`, `{"id":3,"body":"__debezium_unavailable_value"}`))
}

func TestAnyKeyIsFineAfterATruncateInTheSameBatch(t *testing.T) {
	inBothWays(t, nil, `{"code":"b"}={"id":2,"code":"b"}`, nil,
		rowEvent("c", 1, "t", `{"id":1}`, `{"id":1,"code":"a"}`),
		rowEvent("t", 2, "t", "", "null"),
		rowEvent("c", 3, "t", `{"code":"b"}`, `{"id":2,"code":"b"}`))
}

func TestAPrimaryKeyThatChangesInARenumberedBatchLeavesNoOldKeys(t *testing.T) {
	inBothWays(t, []string{"on-key-change=rekey"}, `{"code":"b"}={"id":2,"code":"b","n":2}`, nil,
		rowEvent("c", 1, "t", `{"id":1}`, `{"id":1,"code":"a","n":1}`),
		rowEvent("t", 2, "t", "", "null"),
		rowEvent("c", 3, "t", `{"id":2}`, `{"id":2,"code":"b","n":1}`),
		rowEvent("u", 4, "t", `{"code":"b"}`, `{"id":2,"code":"b","n":2}`))
}

func TestABadTruncateInABatchCanBeRejected(t *testing.T) {
	inBothWays(t, []string{"rejects=bad"}, `{"id":1}={"id":1} {"id":2}={"id":2}`, []manifest.DoubtKind{manifest.DoubtRejects},
		rowEvent("c", 1, "t", `{"id":1}`, `{"id":1}`),
		rowEvent("u", 2, "t", `{"id":1}`, `{"id":1}`),
		rowEvent("c", 3, "other", `{"id":2}`, `{"id":2}`),
		rowEvent("t", 4, "t", "", "null"))
}

func TestATombstoneAtTheStartOfAPassKeepsTheOrderOfEvents(t *testing.T) {
	for _, isSplit := range []bool{false, true} {
		t.Run(fmt.Sprint("split=", isSplit), func(t *testing.T) {
			w := newWorld(t, 2, "value=debezium")
			w.Send("in-partition-0", brokertest.Single(rowEvent("d", 1, "t", `{"id":1}`, "null")))
			if isSplit {
				w.add()
			}
			w.Send("in-partition-0", brokertest.Batch(brokertest.Text(`{"id":1}`, "-"), rowEvent("c", 2, "t", `{"id":2}`, `{"id":2,"n":1}`)))
			w.Create("in", 3)
			w.Send("in-partition-2", brokertest.Single(rowEvent("u", 3, "t", `{"id":2}`, `{"id":2,"n":2}`)))
			w.add()
			w.hasDoubts()
			w.hasState(`{"id":2}={"id":2,"n":2}`)
		})
	}
}

func TestATruncateWithoutTheTimeOfItsEventGoesByThatOfTheDatabaseOrIsADoubt(t *testing.T) {
	for _, hasTime := range []bool{true, false} {
		at := func(op string, lsn, id int) brokertest.Message {
			m := event(op, lsn, id, id)
			text, _, _ := strings.Cut(string(m.Value), `},"ts_ms"`)
			if hasTime {
				text += fmt.Sprint(`,"ts_ms":`, lsn)
			}
			m.Value = []byte(text + "}}")
			return m
		}
		w := newWorld(t, 2, "value=debezium", "key=id")
		w.Send("in-partition-0", brokertest.Batch(at("c", 1, 1), at("c", 3, 2)))
		w.Send("in-partition-1", brokertest.Single(at("t", 2, 0)))
		w.add()
		if hasTime {
			w.hasState(`{"id":2}={"id":2}`)
		}
		w.equal("a doubt", w.latest().HasDoubt(manifest.DoubtInput), !hasTime)
	}
}
