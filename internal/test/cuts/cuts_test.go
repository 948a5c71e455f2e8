// Package cuts_test checks one property for every source and format: the result of a sync depends on its input, and not on how that
// input was cut into cycles, files, batches, segments or the splits of a backfill, nor on where a cycle was killed.
//
// Each seed makes one input, and imports it in several ways. The reference gets one cycle for each record, so no import can use what it
// has seen of another record. All other ways must give the same rows, log, doubts and refusal.
package cuts_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

var (
	firstSeed = flag.Int("seed", 0, "the first seed of each kind of input")
	seeds     = flag.Int("seeds", 0, "how many seeds each kind of input gets")
)

func init() { tier.Economize() }

// input is what a source sends, and how it is read.
type input struct {
	options  []string // of the entry in the sync file
	settings []string
	steps    int      // how many records, or other things that the source does
	story    []string // describes them

	// start makes a new, empty source. It returns the options that name it, and what makes the source take some steps.
	start func(*world) (options string, take func(from, to int))

	// isTimeline says that later steps can remove what earlier ones have sent, so the log depends on what the cycles have seen.
	isTimeline bool

	// isFaultless says that neither a doubt about the rows nor a refusal would be right.
	isFaultless bool

	// column is the only one that the rows of an outcome have, unless it is "". Formats spell numbers differently.
	column string

	// rows returns the right ones, as an outcome has them, unless it is nil.
	rows func(*world) []string

	// doubts are the right ones, unless it is nil.
	doubts []manifest.DoubtKind

	// mayDoubt reports whether the cycles after some steps cannot tell that the rows are right, and may raise late_file. It can be nil.
	mayDoubt func(ends []int) bool
}

// outcome is what must not depend on the cuts.
type outcome struct {
	rows, log []string
	history   []string // if the topic has one
	doubts    []manifest.DoubtKind
	isRefused bool
	hasFiles  bool // as its source

	reasons []string // of the doubts and the refusal; they name files and lines, so they are not compared

	details []string // the types of the columns and the rejects, which depend on the files and the cycles
}

// way is one way to cut an input.
type way struct {
	name     string
	ends     []int // of the steps that are followed by a cycle
	settings []string
	kills    bool
	tasks    int // of a backfill that comes before the last cycle, or 0
}

func TestTheResultDoesNotDependOnTheCuts(t *testing.T) {
	tier.Slow(t)
	for name, generate := range map[string]func(*rand.Rand) input{
		"Debezium": debeziumEvents, "MongoDB": mongoEvents, "unwrapped": unwrappedEvents, "rows": rowsOfFiles, "values": valuesOfBrokers,
		"payloads": pulsarPayloads, "messages": messageLines, "DMS": dmsFolder, "segments": parallelLoads, "Avro": avroVersions, "aliases": avroRenames,
		"transactions": transactionalEvents, "copies": transactionalCopies, "times": partlyTimedEvents, "mixed": avroAmongJSON,
		"records": avroRecords, "contests": contestedEvents,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			checkSeeds(t, tier.Rounds(t, 1, 3, 6), generate)
			for _, seed := range rareSeeds[name] {
				withSeed(t, seed, func(t *testing.T, r *rand.Rand) { check(t, r, generate(r)) })
			}
		})
	}
}

// rareSeeds give cases that only one seed in thousands has.
var rareSeeds = map[string][]int{
	"DMS": {
		880000066, // an old part grows, and another load follows
		980000286, // a part that a load in another format has replaced comes back with more rows
	},
	"Debezium": {
		900000277,  // an update lacks a column, and follows an insert that has lost to a delete
		1100000082, // or a snapshot row that has lost to an insert
	},
	"segments": {1150000015},             // a killed first cycle has stored only its doubt, and the folder is cleared
	"aliases":  {880000285},              // a field gets its first name back
	"mixed":    {1020000045, 1020000148}, // a record with a position is read again after it was stored with a default
}

func checkSeeds(t *testing.T, count int, generate func(*rand.Rand) input) {
	forSeeds(t, count, func(t *testing.T, r *rand.Rand) { check(t, r, generate(r)) })
}

// forSeeds runs a subtest for each seed.
func forSeeds(t *testing.T, count int, test func(*testing.T, *rand.Rand)) {
	for i := range cmp.Or(*seeds, count) {
		withSeed(t, *firstSeed+i, test)
	}
}

func withSeed(t *testing.T, seed int, test func(*testing.T, *rand.Rand)) {
	random := rand.New(rand.NewPCG(uint64(seed), uint64(crc32.ChecksumIEEE([]byte(t.Name())))))
	t.Run(fmt.Sprint(seed), func(t *testing.T) { test(t, random) })
}

func check(t *testing.T, r *rand.Rand, in input) {
	var each, some []int
	for end := 1; end <= in.steps; end++ {
		each = append(each, end)
		if end == in.steps || r.IntN(4) == 0 {
			some = append(some, end)
		}
	}
	small := []string{pick(r, "segment_bytes: 1024", "segment_bytes: 2048"), pick(r, "layout: rows", "layout: columns")}
	want := run(t, r, in, way{name: "a cycle for each step", ends: each})
	for _, w := range []way{
		{name: "one cycle", ends: []int{in.steps}},
		{name: fmt.Sprint("killed cycles after ", some, " with ", small), ends: some, settings: small, kills: true},
	} {
		got := run(t, r, in, w)
		if in.isTimeline {
			got.log, want.log = nil, nil
		}
		// A refused cycle does not commit the records before the bad one in its segment, and a step can have many.
		shorter := min(len(got.log), len(want.log))
		if got.isRefused && want.isRefused && slices.Equal(got.log[:shorter], want.log[:shorter]) {
			continue
		}
		if got.String() != want.String() {
			t.Fatalf("%s %s\n%s\n\nwith a cycle for each step:\n%s\n%q\n\nwith %s:\n%s\n%q",
				in.options, in.settings, strings.Join(in.story, "\n"), want, want.reasons, w.name, got, got.reasons)
		}
	}
	if want.hasFiles {
		checkBackfill(t, r, in)
	}
}

func (o outcome) String() string {
	return fmt.Sprintf("refused: %t, doubts: %s\nrows: %s\nlog: %s\nhistory: %s",
		o.isRefused, o.doubts, strings.Join(o.rows, " | "), strings.Join(o.log, " | "), strings.Join(o.history, " | "))
}

// world is one import of an input.
type world struct {
	*pipelinetest.World
	*rand.Rand
}

func run(t *testing.T, r *rand.Rand, in input, cut way) outcome {
	w := &world{pipelinetest.NewWorld(t, ""), r}
	from, take := in.start(w)
	entry := slices.Concat([]string{from, "topic: t", "set: {" + strings.Join(slices.Concat(in.settings, cut.settings), ", ") + "}"}, in.options)
	w.Text = "sources: [{" + strings.Join(entry, ", ") + "}]"
	done := 0
	for _, end := range cut.ends {
		take(done, end)
		done = end
		if cut.tasks > 0 && end == in.steps {
			w.backfill(cut.tasks)
		}
		if cut.kills {
			w.kill(r.Int64N(40))
		}
		if !cut.kills || r.IntN(2) == 0 {
			w.cycle()
		}
	}
	w.cycle() // so each refusal is met at least twice
	err := w.cycle()

	o := w.outcome(in.column)
	o.isRefused, o.hasFiles = err != nil, strings.Contains(from, "s3://")
	if o.isRefused {
		o.reasons = append(o.reasons, err.Error())
	}
	isSuspect := slices.ContainsFunc(o.doubts, func(kind manifest.DoubtKind) bool { return kind != manifest.DoubtLostColumn })
	if in.isFaultless && (o.isRefused || isSuspect) {
		t.Fatalf("%s\n%s\nwith %s:\n%s\n%q", w.Text, strings.Join(in.story, "\n"), cut.name, o, o.reasons)
	}
	if in.mayDoubt != nil && in.mayDoubt(cut.ends) && slices.Equal(o.doubts, []manifest.DoubtKind{manifest.DoubtLateFile}) && len(in.doubts) == 0 {
		w.Equal("the rows under a needless doubt", o.rows, in.rows(w))
		o.doubts = nil
	}
	if in.doubts != nil && (o.isRefused || !slices.Equal(o.doubts, in.doubts)) {
		t.Fatalf("%s\n%s\nwith %s:\n%s\n%q\nwant the doubts %s", w.Text, strings.Join(in.story, "\n"), cut.name, o, o.reasons, in.doubts)
	}
	if o.isRefused || isSuspect || len(o.log) == 0 {
		return o
	}
	if in.rows != nil && !slices.Equal(o.rows, in.rows(w)) {
		t.Fatalf("%s\n%s\nwith %s:\n%s\nwant the rows %s", w.Text, strings.Join(in.story, "\n"), cut.name, o, in.rows(w))
	}
	if a := w.Audit("t"); a.Err != nil { // it compares the files of the table
		t.Fatalf("%s\n%s\nwith %s:\n%s\nthe audit: %v %+v", w.Text, strings.Join(in.story, "\n"), cut.name, o, a.Err, a.Result)
	}
	return o
}

// cycle returns the error with which a cycle has refused its input, or nil.
func (w *world) cycle() error {
	w.Helper()
	report, err := w.Try(w.Context(), pipeline.Env{})
	w.Must(err)
	err = errors.Join(report.Errors()...)
	switch {
	case errors.Is(err, ingest.ErrRejected):
		return nil
	case err == nil, errors.Is(err, ingest.ErrBadInput), errors.Is(err, ingest.ErrDeletes), errors.Is(err, source.ErrKeyChanged):
		return err
	}
	w.Fatalf("%s: %v", w.Text, err)
	return nil
}

// kill runs a cycle that loses its store at a request, which may still take effect.
func (w *world) kill(at int64) { w.killWith(pipeline.Env{}, at) }

func (w *world) killWith(env pipeline.Env, at int64) {
	ctx, cancel := context.WithCancel(w.Context())
	defer cancel()
	last := pick(w.Rand, fault.Before, fault.After)
	env.Store = fault.New(w.Store, func(op fault.Op) fault.Fault {
		switch {
		case op.N < at:
			return fault.None
		case op.N == at:
			return last
		}
		cancel()
		return fault.Before
	})
	env.Topics.Sleep = func(context.Context, time.Duration) error { return nil }
	env.Topics.Pause = func(context.Context, int) error { return errors.New("killed") }
	_, _ = w.Try(ctx, env) // only what it has stored matters
}

func (w *world) outcome(column string) (o outcome) {
	topic, err := manifest.Open(w.Context(), w.Store, "t", manifest.Env{Now: w.Now})
	if errors.Is(err, manifest.ErrTopicNotFound) {
		return o
	}
	w.Must(err)
	m := w.Latest("t")
	for _, d := range m.Doubts {
		o.doubts, o.reasons = append(o.doubts, d.Kind), append(o.reasons, d.Reason)
	}
	slices.Sort(o.doubts)
	o.details = w.details(m)
	for message, err := range source.Read(w.Context(), topic, readerlib.Options{}) {
		w.Must(err)
		o.log = append(o.log, textOf(&message, true))
	}
	if m.HasHistory() {
		for message, err := range source.Read(w.Context(), w.Topic(m.HistoryName()), readerlib.Options{}) {
			w.Must(err)
			o.history = append(o.history, textOf(&message, true))
		}
	}
	if m.IsEventTable() {
		return o
	}
	for message, err := range source.Read(w.Context(), topic, readerlib.Options{View: readerlib.Latest}) {
		w.Must(err)
		if column != "" {
			var row map[string]json.RawMessage
			w.Must(json.Unmarshal(message.Value, &row))
			message.Value = bytes.Trim(row[column], `"`)
		}
		o.rows = append(o.rows, textOf(&message, false))
	}
	slices.Sort(o.rows)
	return o
}

func textOf(m *segments.Message, withTime bool) string {
	text := fmt.Sprintf("%s=%s", m.Key, m.Value)
	if m.Kind == segments.KindTombstone {
		text = "-" + string(m.Key)
	}
	if m.Exactness != segments.Exact {
		text += "?"
	}
	if withTime && m.EventTime.Valid {
		text += fmt.Sprint("@", m.EventTime.V%1_000_000)
	}
	return text
}

func pick[T any](r *rand.Rand, options ...T) T { return options[r.IntN(len(options))] }
