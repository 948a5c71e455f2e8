package cuts_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// story is what some producers send to one partition, and how it is read.
type story struct {
	steps             []txnStep
	options, settings []string
	schemas           []string
}

// TestAPartitionGivesWhatItsCommittedRecordsAloneGive compares the import of a partition with that of a partition which has only the
// committed records, and no transactions. A cycle after each step meets every transaction while it is open.
func TestAPartitionGivesWhatItsCommittedRecordsAloneGive(t *testing.T) {
	tier.Slow(t)
	for name, generate := range map[string]func(*rand.Rand) story{"events": abortedEvents, "Avro": abortedSchemas} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for i := range cmp.Or(*seeds, tier.Rounds(t, 1, 4, 12)) {
				seed := *firstSeed + i
				r := rand.New(rand.NewPCG(uint64(seed), 0))
				t.Run(fmt.Sprint(seed), func(t *testing.T) { checkAgainstCommitted(t, r, generate(r)) })
			}
		})
	}
}

func checkAgainstCommitted(t *testing.T, r *rand.Rand, s story) {
	alone := s
	alone.steps = committedOf(s.steps)
	want := run(t, r, alone.in(inTransactions), way{name: "the committed records", ends: []int{len(alone.steps)}})

	var each []int
	for i := range s.steps {
		each = append(each, i+1)
	}
	last := len(s.steps)
	for _, cut := range []way{
		{name: "one cycle", ends: []int{last}},
		{name: "a cycle for each step", ends: each},
		{name: "killed cycles", ends: []int{last / 3, 2 * last / 3, last}, settings: []string{"segment_bytes: 1024"}, kills: true},
	} {
		from := pick(r, "broker", "folder")
		got := run(t, r, s.in(map[string]func(string, []txnStep) carrier{"broker": inTransactions, "folder": inPartitionFolder}[from]), cut)
		shorter := min(len(got.log), len(want.log))
		if got.isRefused && want.isRefused && slices.Equal(got.log[:shorter], want.log[:shorter]) {
			continue // see check
		}
		hasOtherColumns := len(cut.ends) == 1 && columnsOf(got) != columnsOf(want) // further cycles may see rows that are replaced later
		if got.String() != want.String() || rejectsOf(got) != rejectsOf(want) || hasOtherColumns {
			t.Fatalf("%s %s\n%s\n\nthe committed records alone:\n%s\n%q\n%q\n\nfrom the %s with %s:\n%s\n%q\n%q", s.options, s.settings,
				strings.Join(storyOf(s.steps), "\n"), want, want.reasons, want.details, from, cut.name, got, got.reasons, got.details)
		}
	}
}

func columnsOf(o outcome) string { return strings.Join(o.details[:min(1, len(o.details))], "") }

// rejectsOf counts the rejected offsets. A cycle that is killed before its commit may reject one twice.
func rejectsOf(o outcome) int {
	return len(slices.Compact(slices.Sorted(slices.Values(o.details[min(1, len(o.details)):]))))
}

func (s story) in(carry func(options string, steps []txnStep) carrier) input {
	return input{
		options: s.options, settings: s.settings, steps: len(s.steps), story: storyOf(s.steps),
		start: func(w *world) (string, func(from, to int)) {
			if s.schemas != nil {
				return carry(w.registry(s.schemas...), s.steps)(w)
			}
			return carry("", s.steps)(w)
		},
	}
}

// inPartitionFolder is inTransactions for an import of the partition's folder.
func inPartitionFolder(options string, steps []txnStep) carrier {
	return func(w *world) (string, func(from, to int)) {
		address, take := w.startProducers(steps)
		return "from: 's3://in/k-0/', format: kafka-log" + options, func(from, to int) {
			take(from, to)
			w.put(segmentOfLog, slices.Concat(w.batchesOf(address)...))
		}
	}
}

// committedOf returns the records that a consumer with read_committed gets, as steps of the producer without transactions.
func committedOf(steps []txnStep) (committed []txnStep) {
	commits := map[int]bool{0: true} // the next marker of each producer
	for _, s := range slices.Backward(steps) {
		if s.isMarker() {
			commits[s.producer] = s.commits
		} else if commits[s.producer] {
			committed = append(committed, txnStep{record: s.record})
		}
	}
	slices.Reverse(committed)
	return committed
}

// interleave lets three producers send what next returns, of which two use transactions. next is told whether its records will be aborted.
func interleave(r *rand.Rand, length int, next func(isAborted bool) []record) (steps []txnStep) {
	commits := make(map[int]bool) // of the open transactions
	end := func(producer int) {
		if outcome, isOpen := commits[producer]; isOpen {
			steps = append(steps, txnStep{producer: producer, commits: outcome})
			delete(commits, producer)
		}
	}
	send := func(producer int) {
		if _, isOpen := commits[producer]; !isOpen && producer > 0 {
			commits[producer] = r.IntN(2) == 0
		}
		for _, sent := range next(producer > 0 && !commits[producer]) {
			steps = append(steps, txnStep{record: sent, producer: producer})
		}
	}
	for len(steps) < length {
		producer := r.IntN(3)
		if producer > 0 && r.IntN(3) == 0 {
			end(producer)
		} else {
			send(producer)
		}
	}
	send(0)
	end(1)
	end(2)
	return steps
}

// abortedEvents has the events of a table whose column "extra" comes and goes. Snapshots, TRUNCATEs and unsent columns are in any
// transaction. Other tables, columns, types and keys, and garbage, are mostly in aborted ones, so that most imports are not refused.
func abortedEvents(r *rand.Rand) story {
	n, hasExtra := 0, true
	event := func(table, op, after, snapshot string) []byte {
		n++
		return fmt.Appendf(nil, `{"after":%s,"op":%q,"source":{"connector":"postgresql","name":"s","table":%q,"ts_ms":%d,"lsn":%[4]d,"snapshot":%q}}`,
			after, op, table, begin+1000*n, snapshot)
	}
	keyOf := func(id int) []byte { return fmt.Appendf(nil, `{"id":%d}`, id) }
	row := func(id int, text, more string) string {
		if hasExtra {
			more = `,"extra":1` + more
		}
		return fmt.Sprintf(`{"id":%d,"n":%d,"text":%q%s}`, id, n, text, more)
	}
	snapshot := func() (records []record) {
		for i, place := range []string{"first", "true", "last"} {
			records = append(records, record{keyOf(i + 1), event("t", "r", row(i+1, "s", ""), place)})
		}
		return records
	}
	odd := func(id int) []record {
		switch r.IntN(7) {
		case 0:
			return []record{{keyOf(id), event("other", "c", row(id, "o", ""), "false")}}
		case 1:
			return []record{{keyOf(id), event("t", "u", row(id, "x", `,"new":1`), "false")}}
		case 2:
			return []record{{keyOf(id), event("t", "u", fmt.Sprintf(`{"id":%d,"n":"text"}`, id), "false")}}
		case 3:
			return []record{{[]byte(`{"text":"k"}`), event("t", "c", row(id, "k", ""), "false")}}
		case 4:
			return []record{{keyOf(id), []byte("not JSON")}}
		}
		return snapshot()
	}
	steps := interleave(r, 20, func(isAborted bool) []record {
		id := 1 + r.IntN(3)
		if (isAborted && r.IntN(2) == 0) || r.IntN(30) == 0 {
			return odd(id)
		}
		if !isAborted && r.IntN(6) == 0 {
			hasExtra = !hasExtra
		}
		switch step := r.IntN(16); {
		case step < 8:
			return []record{{keyOf(id), event("t", "u", row(id, fmt.Sprint("t", n), ""), "false")}}
		case step < 9:
			return []record{{keyOf(id), event("t", "u", row(id, "__debezium_unavailable_value", ""), "false")}}
		case step < 12:
			return []record{{keyOf(id), event("t", "d", "null", "false")}, {key: keyOf(id)}}
		case step < 13:
			return []record{{key: keyOf(id)}}
		case step < 15:
			return []record{{value: event("t", "t", "null", "false")}}
		}
		return snapshot()
	})
	s := story{steps: steps, options: []string{"value: debezium"}}
	s.settings = []string{pick(r, "fold: last", "order: event_time", "order: event_time", "fold: partial", "fold: first", "fold: all")}
	if s.settings[0] != "fold: all" {
		s.options = append(s.options, "history: true")
	}
	if r.IntN(3) == 0 {
		s.options = append(s.options, "rejects: aside")
	}
	return s
}

// abortedSchemas has aborted values with newer schemas, with one that the registry lacks, and without any.
func abortedSchemas(r *rand.Rand) story {
	n := 0
	steps := interleave(r, 10, func(isAborted bool) []record {
		n++
		name := fmt.Sprint("n", n)
		values := [][]byte{framed(1, name), framed(1, name), framed(2, name, "USD"), nil}
		if isAborted {
			values = append(values, framed(3, name, "USD"), framed(3, name, "USD"), framed(9, name), []byte("no Avro"))
		}
		return []record{{fmt.Append(nil, "k", r.IntN(3)), pick(r, values...)}}
	})
	return story{steps: steps, schemas: orderSchemas, options: []string{"history: true"}, settings: []string{pick(r, "fold: last", "fold: partial")}}
}

// eventStep is an event of the table t, whose column n has the time. more has further members of the row.
func eventStep(producer int, op string, id, at int, more, snapshot string) txnStep {
	key, after := fmt.Appendf(nil, `{"id":%d}`, id), fmt.Sprintf(`{"id":%d,"n":%d%s}`, id, at, more)
	if op == "t" {
		key = nil
	}
	if op == "t" || op == "d" {
		after = "null"
	}
	value := fmt.Appendf(nil, `{"after":%s,"op":%q,"source":{"name":"s","table":"t","ts_ms":%d,"snapshot":%q}}`, after, op, begin+at, snapshot)
	return txnStep{record: record{key, value}, producer: producer}
}

func TestOnlyASnapshotThatIsKnownToCommitEndsADoubt(t *testing.T) {
	const extra = `,"extra":1`
	for _, commits := range []bool{false, true} {
		for _, from := range []string{"broker", "folder", "file"} {
			t.Run(fmt.Sprint("commits=", commits, " from the ", from), func(t *testing.T) {
				w, steps := newWorld(t, ""), []txnStep{
					eventStep(0, "c", 1, 1, extra, "false"), eventStep(0, "c", 2, 2, "", "false"), eventStep(0, "u", 2, 3, extra, "false"),
					eventStep(1, "r", 1, 4, extra, "first"), eventStep(1, "r", 2, 4, extra, "last"), {producer: 1, commits: commits},
				}
				carry := inPartitionFolder
				if from == "broker" {
					carry = inTransactions
				}
				options, take := carry(", value: debezium", steps)(w)
				if from == "file" { // which is imported while it ends before the marker
					options = strings.Replace(options, "k-0/", segmentOfLog, 1)
				}
				w.reads(options)
				for i := range steps {
					take(i, i+1)
					w.Must(w.cycle())
				}
				isSuspect := w.Latest("t").HasDoubt(manifest.DoubtReusedColumn)
				w.Equal("whether the doubt remains", isSuspect, !commits || from == "file")
			})
		}
	}
}

func TestATruncateDoesNotRepeatTheDeleteOfAnOpenTransaction(t *testing.T) {
	w, steps := newWorld(t, ""), []txnStep{
		eventStep(0, "c", 1, 1, "", "false"), eventStep(0, "c", 2, 2, "", "false"),
		eventStep(1, "d", 1, 3, "", "false"), eventStep(0, "t", 0, 4, "", "false"), {producer: 1, commits: true},
	}
	from, take := inTransactions(", value: debezium, history: true, set: {order: event_time}", steps)(w)
	w.reads(from)
	take(0, len(steps))
	w.Must(w.cycle())
	w.HasHistory("t", "1=1 2=2 -1 -2")
}

func TestRecordsBelowTheLogStartAreNotImportedWithTheirBatch(t *testing.T) {
	w := newWorld(t, "")
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "k"))
	w.Cleanup(cluster.Close)
	client, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.ManualFlushing())
	w.Must(err)
	w.Cleanup(client.Close)
	for id := 1; id <= 3; id++ {
		s := eventStep(0, "c", id, id, "", "false")
		client.Produce(w.Context(), &kgo.Record{Topic: "k", Key: s.key, Value: s.value}, nil)
	}
	w.Must(client.Flush(w.Context()))
	var start kadm.Offsets
	start.AddOffset("k", 0, 2, -1)
	deleted, err := kadm.NewClient(client).DeleteRecords(w.Context(), start)
	w.Must(cmp.Or(err, deleted.Error()))

	w.reads(fmt.Sprintf("from: 'kafka://%s/k', partition: 0, value: debezium", cluster.ListenAddrs()[0]))
	w.Must(w.cycle())
	w.has("n", "3=3", manifest.DoubtBeginning)
}
