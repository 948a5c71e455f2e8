package cuts_test

import (
	"cmp"
	"errors"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/pulsar/broker"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// stream is many ordinary records, and a few unusual ones.
type stream struct {
	*rand.Rand
	options []string
	schemas []string
	records []record
}

const streamRecords, streamAge = 1200, 4 * time.Hour

var streams = map[string]func(*stream){
	"events": (*stream).events, "events in Avro": (*stream).avroEvents, "rows": (*stream).rows, "rows in Avro": (*stream).avroRows,
}

func (s *stream) isOdd() bool { return s.IntN(250) == 0 }

func (s *stream) maybe(options ...string) {
	for _, option := range options {
		if s.IntN(3) == 0 {
			s.options = append(s.options, option)
		}
	}
}

// A topic with layout=rows takes no batches, so it is the oracle.
func TestBatchesFromBrokersEqualTheirRowsWithAllOptions(t *testing.T) {
	tier.Slow(t)
	for logName, open := range brokerLogs {
		for name, generate := range streams {
			t.Run(name+" from "+logName, func(t *testing.T) {
				t.Parallel()
				var inBatches, oneByOne int64
				for i := range cmp.Or(*seeds, tier.Depth(t, 3, 6)) {
					seed := *firstSeed + i
					s := &stream{Rand: rand.New(rand.NewPCG(uint64(seed), uint64(crc32.ChecksumIEEE([]byte(name)))))}
					generate(s)
					t.Run(fmt.Sprint(seed), func(t *testing.T) {
						batched, single := s.compare(t, open(t, s))
						inBatches, oneByOne = inBatches+batched, oneByOne+single
					})
				}
				t.Logf("%d records came in batches, and %d one by one", inBatches, oneByOne)
				if inBatches <= oneByOne && areSeedsTypical() {
					t.Error("most records must come in batches")
				}
			})
		}
	}
}

func TestBatchesEqualTheirRowsAroundTransactionsAndChunks(t *testing.T) {
	for logName, open := range map[string]func(*testing.T, *stream) brokerLog{"Kafka": transactionalLog, "Pulsar": chunkedLog} {
		for name, generate := range streams {
			t.Run(name+" from "+logName, func(t *testing.T) {
				t.Parallel()
				var inBatches int64
				for i := range cmp.Or(*seeds, tier.Rounds(t, 1, 3, 9)) {
					seed := *firstSeed + i
					s := &stream{Rand: rand.New(rand.NewPCG(uint64(seed), 1))}
					generate(s)
					t.Run(fmt.Sprint(seed), func(t *testing.T) {
						batched, _ := s.compare(t, open(t, s))
						inBatches += batched
					})
				}
				if inBatches == 0 && areSeedsTypical() {
					t.Error("no record came in a batch")
				}
			})
		}
	}
}

// areSeedsTypical reports whether totals over the seeds say anything: the seeds are those of the tiers, or there are many.
func areSeedsTypical() bool { return *seeds == 0 && *firstSeed == 0 || *seeds >= 20 }

func (s *stream) compare(t *testing.T, log brokerLog) (inBatches, oneByOne int64) {
	setting := pick(s.Rand, "fold: last", "fold: last", "order: event_time", "fold: partial", "fold: first", "fold: all")
	start := func(layout string) *world {
		w := &world{pipelinetest.NewWorld(t, ""), s.Rand}
		from := log.from
		if s.schemas != nil {
			from += w.registry(s.schemas...)
		}
		w.reads(strings.Join(append([]string{from, "set: {" + setting + ", " + layout + "}"}, s.options...), ", "))
		return w
	}
	oracle, batched := start("layout: rows"), start("batch_bytes: 1KiB, segment_bytes: "+pick(s.Rand, "64KiB", "1MiB"))

	for part := range slices.Chunk(s.records, 400+s.IntN(streamRecords)) {
		log.send(part)
		want, _ := oracle.syncAndDescribe(log)
		got, report := batched.syncAndDescribe(log)
		if strings.Contains(log.from, "pulsar") && strings.Contains(want[0], string(manifest.DoubtLostColumn)) {
			// A second loss forces a commit unless the first has had one. Within an entry, that moves ids into a property.
			got, want = slices.DeleteFunc(got, isPlace), slices.DeleteFunc(want, isPlace)
		}
		for i := range max(len(got), len(want)) {
			if i >= min(len(got), len(want)) || got[i] != want[i] {
				t.Fatalf("%s\nline %d is\n%q, want\n%q", batched.Text, i, got[min(i, len(got)-1)], want[min(i, len(want)-1)])
			}
		}
		for _, r := range report.Results {
			inBatches, oneByOne = inBatches+r.Decoded.InBatches, oneByOne+r.Decoded.OneByOne
		}
		if want[0] == refusal {
			break
		}
	}
	return inBatches, oneByOne
}

// The import that loses a commit adds its batches again, or finds that the other one has their records.
func TestRivalImportsAddEachRecordOfTheirBatchesOnce(t *testing.T) {
	tier.Slow(t)
	for name, open := range brokerLogs {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for i := range cmp.Or(*seeds, tier.Rounds(t, 1, 4, 12)) {
				s := &stream{Rand: rand.New(rand.NewPCG(uint64(*firstSeed+i), 98))}
				log, w := open(t, s), &world{pipelinetest.NewWorld(t, ""), s.Rand}
				w.reads(log.from + ", set: {batch_bytes: 1KiB, segment_bytes: 32KiB}")
				var sent []string
				for n := range streamRecords {
					s.records = append(s.records, record{fmt.Append(nil, n), fmt.Appendf(nil, `{"n":%d}`, n)})
					sent = append(sent, fmt.Sprint(n))
				}
				log.send(s.records[:10])
				w.Must(w.cycle())
				log.send(s.records[10:])

				var rivals sync.WaitGroup
				for range 2 {
					rivals.Go(func() { _, _ = w.Try(w.Context(), pipeline.Env{}) }) // the next cycle finishes what they leave
				}
				rivals.Wait()
				w.syncAndDescribe(log)
				var stored []string
				for m, err := range source.Read(w.Context(), w.Topic("t"), readerlib.Options{}) {
					w.Must(err)
					stored = append(stored, string(m.Key))
				}
				w.Equal("the keys", slices.Sorted(slices.Values(stored)), slices.Sorted(slices.Values(sent)))
			}
		})
	}
}

const refusal, placePrefix = "refused", "stored at "

func isPlace(line string) bool { return strings.HasPrefix(line, placePrefix) }

// syncAndDescribe runs a cycle, and returns all that does not depend on where segments end. How much a refused cycle commits does.
func (w *world) syncAndDescribe(log brokerLog) (lines []string, _ pipeline.Report) {
	report, err := w.Try(w.Context(), pipeline.Env{})
	w.Must(err)
	if errors.Join(report.Errors()...) != nil && w.cycle() != nil {
		return []string{refusal}, report
	}
	o := w.outcome("")
	types, err := w.Latest("t").DeclaredTypes(w.Context())
	w.Must(err)
	lines = append(lines, fmt.Sprint(o.doubts), fmt.Sprint(types), w.cursorOf(w.Latest("t")))
	var messages []segments.Message
	for m, err := range source.Read(w.Context(), w.Topic("t"), readerlib.Options{}) {
		w.Must(err)
		messages = append(messages, m.Clone())
		if time.Since(m.PublishTime.Time()) < streamAge/2 { // a job has made it, at its own time
			m.PublishTime = 0
		}
		id := ""
		if !log.keepsPositions {
			m.Position = segments.None
		} else if i := slices.IndexFunc(m.Properties, func(p segments.Property) bool { return p.Key == broker.IDProperty }); i >= 0 {
			id = string(m.Properties[i].Value)
			m.Properties = slices.Concat(m.Properties[:i], m.Properties[i+1:])
		}
		lines = append(lines, fmt.Sprint(placePrefix, m.Position, m.BatchSize, id))
		lines = append(lines, fmt.Sprint(cmp.Or(id, m.Position.String()), m.Producer, m.Sequence, m.Epoch))
		lines = append(lines, fmt.Sprintf("%s %d %v %v %d %v %s", textOf(&m, false), m.Kind, m.PublishTime, m.EventTime, m.EventNanos, m.Change, m.Properties))
	}
	if log.isPassed != nil {
		w.checkCursors(log, messages)
	}
	return append(lines, o.rows...), report
}

// events has a table whose columns and keys may change, and all kinds of events.
func (s *stream) events() {
	s.options = []string{"value: debezium", "rejects: aside"}
	s.maybe("drop: secret", "event-time: at", "delete-when: 'text=t7'", "key: id", "on-key-change: rekey")
	table, keyOf, hasExtra := "orders", `{"id":%d}`, true
	for n := 1; len(s.records) < streamRecords; n++ {
		id, at := s.IntN(200), begin+1000*n
		key := fmt.Appendf(nil, keyOf, id)
		event := func(op, text, snapshot string) []byte {
			after := "null"
			if text != "" {
				extra := map[bool]string{true: `,"extra":1.50`}[hasExtra]
				after = fmt.Sprintf(`{"id":%d,"at":%d,"secret":"s"%s,"text":%q}`, id, at, extra, text)
			}
			return fmt.Appendf(nil, `{"before":null,"after":%s,"op":%q,"ts_ms":%d,"source":{"connector":"postgresql","name":"a","db":"shop","schema":"public",`+
				`"table":%q,"ts_ms":%d,"ts_us":%d,"lsn":%d,"snapshot":%q}}`, after, op, at, table, at, 1000*at+s.IntN(3), n, snapshot)
		}
		switch {
		case s.IntN(10) == 0:
			s.records = append(s.records, record{key, event("d", "", "false")}, record{key, nil})
		case !s.isOdd():
			s.records = append(s.records, record{key, event(pick(s.Rand, "c", "u"), fmt.Sprint("t", s.IntN(20)), "false")})
		default:
			s.records = append(s.records, pick(s.Rand,
				record{key, event("u", "__debezium_unavailable_value", "false")}, record{key, event("r", "s", "true")}, record{key, event("r", "s", "last")},
				record{key, event("x", "", "false")}, record{key, []byte(`{"ts_ms":1}`)}, record{key, nil},
			))
		}
		// These changes begin with an ordinary event.
		switch s.IntN(1500) {
		case 0, 1, 2, 3:
			hasExtra = !hasExtra
		case 4:
			keyOf = pick(s.Rand, `{"id":"%d"}`, `{"at":1,"id":%d}`)
		case 5:
			table = "orders_2"
		}
	}
}

func (s *stream) avroEvents() {
	const null, some = 0, 1
	envelope := func(more string) string {
		return `{"type":"record","name":"Envelope","fields":[{"name":"after","type":["null",{"type":"record","name":"Value","fields":[
			{"name":"id","type":"long"},{"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}},{"name":"text","type":["null","string"]}` + more + `]}]},
			{"name":"source","type":{"type":"record","name":"Source","fields":[{"name":"connector","type":"string"},{"name":"table","type":"string"},
			{"name":"ts_ms","type":"long"},{"name":"lsn","type":["null","long"]}]}},{"name":"op","type":"string"}]}`
	}
	s.schemas = []string{`{"type":"record","name":"Key","fields":[{"name":"id","type":"long"}]}`, envelope(""), envelope(`,{"name":"extra","type":"long"}`)}
	s.options = []string{"value: debezium", "rejects: aside"}
	s.maybe("drop: text", "event-time: at")
	schema, firstText := 2, s.IntN(streamRecords)
	for n := 1; len(s.records) < streamRecords; n++ {
		id, at := s.IntN(200), begin+1000*n
		after, op := []any{some, id, at, null}, pick(s.Rand, "c", "u")
		if n > firstText {
			after = []any{some, id, at, some, fmt.Sprint("t", n)}
		}
		if schema == 3 {
			after = append(after, n)
		}
		if s.IntN(10) == 0 {
			after, op = []any{null}, "d"
		}
		value := framed(schema, append(after, "postgresql", "orders", at, some, n, op)...)
		if s.isOdd() {
			schema, value = pick(s.Rand, 2, 3), value[:len(value)-s.IntN(2)]
		}
		s.records = append(s.records, record{framed(1, id), value})
		if op == "d" {
			s.records = append(s.records, record{framed(1, id), nil})
		}
	}
}

func (s *stream) rows() {
	s.options = []string{pick(s.Rand, "key: id", "key: [id, region]"), "rejects: aside"}
	s.maybe("drop: secret", "event-time: at", "delete-when: 'op=D'")
	for n := range streamRecords {
		id, at := s.IntN(200), begin+1000*n
		r := record{fmt.Append(nil, id), fmt.Appendf(nil, `{"id":%d,"region":"eu","at":%d,"op":%q,"secret":"s"}`, id, at, pick(s.Rand, "I", "U", "U", "D"))}
		if s.isOdd() {
			r.value = pick(s.Rand, nil, []byte("no JSON"), []byte(`{"region":"eu"}`), fmt.Appendf(nil, `{"id":%d,"region":"eu","at":%d}`, id, begin))
		}
		s.records = append(s.records, r)
	}
}

// avroRows has producers that take turns with three versions of a schema.
func (s *stream) avroRows() {
	s.schemas = orderSchemas
	version := 1
	for n := range streamRecords {
		if s.isOdd() {
			version = pick(s.Rand, 1, 2, 3, 3, 3)
		}
		r := record{fmt.Append(nil, "k", s.IntN(200)), framed(version, []any{fmt.Sprint("n", n), "USD"}[:min(version, 2)]...)}
		if s.IntN(10) == 0 {
			r.value = nil
		}
		s.records = append(s.records, r)
	}
}
