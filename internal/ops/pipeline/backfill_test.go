package pipeline_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

var backfillSeeds = flag.Int("backfill-seeds", 0, "cases of TestABackfillEqualsAnOrdinaryImport (default: by the tier)")

// contents returns all that must not depend on how a topic was loaded: its log, its state, its rejects, its doubts and its table.
func (w *world) contents(name string) (lines []string) {
	w.Helper()
	for _, view := range []readerlib.View{readerlib.Raw, readerlib.Compacted} {
		r, err := readerlib.Open(w.Context(), w.Topic(name), readerlib.Options{View: view})
		w.Must(err)
		for m, err := range r.Messages(w.Context()) {
			w.Must(err)
			lines = append(lines, fmt.Sprintf("%v %q %q %v", view, m.Key, m.Value, m.EventTime))
		}
	}
	if rejects, err := manifest.Open(w.Context(), w.Store, "bad", manifest.Env{}); err == nil {
		for m, err := range source.Read(w.Context(), rejects, readerlib.Options{}) {
			w.Must(err)
			lines = append(lines, fmt.Sprintf("reject %q %s", m.Value, m.Properties))
		}
	}
	m := w.Latest(name)
	for _, d := range m.Doubts {
		lines = append(lines, string(d.Kind))
	}
	schema, err := m.TableColumns(w.Context())
	w.Must(err)
	v, err := w.Runner.Verify(w.Context(), w.Topic(name), jobs.VerifyOptions{})
	w.Must(err)
	features := slices.DeleteFunc(slices.Clone(m.Features()), func(name string) bool { return name == "column_checksums" }) // only batches have them
	return append(append(lines, schema.Encode(), fmt.Sprint(features, v.Findings)), w.TableRows(name)...)
}

func (w *world) equals(other *world, name, when string) {
	w.Helper()
	got, want := w.contents(name), other.contents(name)
	for i := range max(len(got), len(want)) {
		if i >= min(len(got), len(want)) || got[i] != want[i] {
			w.Fatalf("%s: line %d of %d is %q, want %d lines with %q\n%s", when, i, len(got), got[min(i, len(got)-1)], len(want), want[min(i, len(want)-1)], &w.Logged)
		}
	}
}

// inputFile is a file of a random source.
type inputFile struct {
	name string
	rows []inputRow
}

type inputRow struct {
	Op    string  `parquet:"Op" json:"Op"`
	ID    int64   `parquet:"id" json:"id"`
	At    string  `parquet:"at" json:"at"`
	Text  string  `parquet:"text" json:"text"`
	Extra *string `parquet:"extra,optional" json:"extra,omitempty"`
}

func (f *inputFile) encode() []byte {
	var b bytes.Buffer
	switch path.Ext(f.name) {
	case ".parquet":
		_ = parquet.Write(&b, f.rows, parquet.MaxRowsPerRowGroup(100))
	case ".csv":
		out := csv.NewWriter(&b)
		out.UseCRLF = len(f.name)%2 == 0
		_ = out.Write([]string{"Op", "id", "at", "text"})
		for _, r := range f.rows {
			_ = out.Write([]string{r.Op, fmt.Sprint(r.ID), r.At, r.Text})
		}
		out.Flush()
	default:
		for _, r := range f.rows {
			_ = json.NewEncoder(&b).Encode(r)
			if r.ID%17 == 0 {
				b.WriteByte('\n')
			}
		}
	}
	return b.Bytes()
}

// randomSource draws the files and the options of a source.
type randomSource struct {
	*rand.Rand
	files      []*inputFile
	keys, rows int
	goesBack   bool // event times do
	hasLines   bool // texts have line breaks, behind which they look like rows
}

func (s *randomSource) pick(from ...string) string { return from[s.IntN(len(from))] }

func (s *randomSource) addRows(f *inputFile, n int) {
	for range n {
		s.rows++
		at := time.Date(2020, 1, 1, 0, 0, s.rows, 0, time.UTC)
		if s.goesBack && s.IntN(1500) == 0 {
			at = at.Add(-time.Hour)
		}
		r := inputRow{Op: s.pick("U", "U", "U", "I", "D"), ID: int64(s.IntN(s.keys)), At: at.Format(time.RFC3339), Text: fmt.Sprint("row ", s.rows, strings.Repeat(".", 100))}
		if s.hasLines {
			r.Text += strings.Repeat("\nU,1,2020-01-01T00:00:00Z,no row", s.IntN(20))
		}
		if len(s.files) > 2 && s.IntN(3) == 0 {
			r.Extra = new(fmt.Sprint("extra ", s.rows))
		}
		f.rows = append(f.rows, r)
	}
}

func (s *randomSource) addFile(ending string) {
	f := &inputFile{name: fmt.Sprintf("t/%03d%s%s", len(s.files), s.pick("", "x"), ending)}
	s.files = append(s.files, f)
	s.addRows(f, []int{0, 5, 200, 2500}[s.IntN(4)])
}

func (s *randomSource) text() string {
	options := s.pick("", ", delete-when: Op=D") + s.pick("", "", ", drop: at", ", event-time: at")
	settings := s.pick("fold: last", "fold: last", "fold: first", "fold: partial", "fold: all")
	if strings.Contains(options, "event-time") && settings == "fold: last" {
		settings = s.pick(settings, "order: event_time")
	}
	settings += s.pick("", "", ", layout: rows") + s.pick("", "", ", table_mode: copy-on-write") + s.pick("", ", segment_bytes: 64KiB, batch_bytes: 8KiB")
	return fmt.Sprintf("sources: [{from: s3://in/t/, key: id%s, set: {%s}}]", options, settings)
}

// The oracle is a second store that imports the same bucket by ordinary cycles.
func TestABackfillEqualsAnOrdinaryImport(t *testing.T) {
	tier.Slow(t)
	for seed := range cmp.Or(*backfillSeeds, tier.Rounds(t, 2, 6, 60)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			s := &randomSource{Rand: rand.New(rand.NewPCG(uint64(seed), 63))}
			s.keys, s.goesBack, s.hasLines = []int{30, 1000, 1e6}[s.IntN(3)], s.IntN(2) == 0, s.IntN(4) == 0
			w := newWorld(t, s.text())
			t.Log(w.Text)
			oracle := newWorld(t, w.Text)
			oracle.In = w.In
			store := func(f *inputFile) {
				w.Must(w.In.Delete(t.Context(), f.name))
				w.Must(w.In.Put(t.Context(), f.name, bytes.NewReader(f.encode())))
			}
			ending := s.pick(".csv", ".ndjson", ".parquet")
			add := func(files int) {
				for range files {
					s.addFile(ending)
					store(s.files[len(s.files)-1])
				}
			}
			if s.IntN(4) == 0 {
				add(2)
				w.Sync("")
				oracle.Sync("")
			}
			add(1 + s.IntN(5))
			last := s.files[len(s.files)-1]
			s.addRows(last, 1500)
			store(last)

			p := w.Plan("t", 1+s.IntN(6))
			for _, round := range p.Rounds() {
				for _, at := range s.Perm(len(round)) {
					if s.IntN(3) == 0 {
						w.KilledAt(s.Int64N(40), func(ctx context.Context, store objstore.Store) { _ = w.TryTask(ctx, store, "t", p, round[at]) })
					}
					if s.IntN(40) == 0 {
						w.KilledAt(s.Int64N(200), func(ctx context.Context, store objstore.Store) { _, _ = w.Try(ctx, pipeline.Env{Store: store}) })
					}
					var twins sync.WaitGroup
					for range 1 + s.IntN(2) {
						twins.Go(func() {
							if err := w.TryTask(t.Context(), nil, "t", p, round[at]); err != nil {
								t.Error(err)
							}
						})
					}
					twins.Wait()
				}
			}
			if s.IntN(2) == 0 {
				w.KilledAt(s.Int64N(80), func(ctx context.Context, store objstore.Store) { _, _ = w.TryCommit(ctx, store, "t", p) })
			}
			w.Commit("t", p)
			oracle.Sync("")
			w.equals(oracle, "t", "after the commit")
			if !s.hasLines && strings.Contains(w.Logged.String(), "ended early") {
				t.Errorf("the backfill was cut:\n%s", &w.Logged)
			}

			// The cursors continue a file that grows, and notice one that is edited.
			s.addRows(last, 10)
			store(last)
			add(1)
			w.Sync("")
			oracle.Sync("")
			w.equals(oracle, "t", "after more rows")
			last.rows[len(last.rows)/2] = inputRow{Op: "U", ID: -1, At: last.rows[0].At, Text: last.rows[len(last.rows)/2].Text}
			store(last)
			w.Sync("t:failed")
		})
	}
}

// newBackfillWorld has four files of stock, each with rows of its own and one that all have.
func newBackfillWorld(t *testing.T) (*world, backfill.Plan) {
	w := newWorld(t, "sources: ["+stock+"]")
	for i := range 4 {
		w.put(fmt.Sprintf("stock/%d.csv", i), fmt.Sprintf("I,key%c,%d U,z,%d", 'a'+i, i, i))
	}
	return w, w.Plan("stock", 2)
}

const backfilledStock = "keya=0 keyb=1 keyc=2 keyd=3 z=3"

func (w *world) progress(topic string) string {
	w.Helper()
	p, err := backfill.ProgressOf(w.Context(), w.Topic(topic), w.Latest(topic))
	w.Must(err)
	if p == nil {
		return "none"
	}
	return fmt.Sprintf("%s %d, left %v, splits %d of %d", p.Round, p.TasksDone, p.TasksLeft, p.SplitsDone, p.Splits)
}

func (w *world) wantError(err, want error) {
	w.Helper()
	if !errors.Is(err, want) {
		w.Fatalf("the error is %v, want %v", err, want)
	}
}

func TestABackfillIsInvisibleUntilItsCommit(t *testing.T) {
	w, p := newBackfillWorld(t)
	w.Equal("the progress", w.progress("stock"), "import 0, left [0 1], splits 0 of 2")
	w.wantError(w.TryTask(t.Context(), nil, "stock", p, 2), compactor.ErrNotDone)
	w.wantError(w.TryTask(t.Context(), nil, "stock", p, 8), compactor.ErrNoTask)
	w.Must(w.TryTask(t.Context(), nil, "stock", p, 1))
	w.Equal("the progress", w.progress("stock"), "import 1, left [0], splits 1 of 2")
	w.Tasks("stock", p, 0, 2) // the hash round is optional
	w.Equal("the progress", w.progress("stock"), "write 0, left [6 7], splits 2 of 2")
	_, err := w.TryCommit(t.Context(), nil, "stock", p)
	w.wantError(err, compactor.ErrNotDone)
	w.Tasks("stock", p, 3)
	w.Equal("the progress", w.progress("stock"), "commit 0, left [], splits 2 of 2")
	w.Equal("the messages and the log of the table", []any{w.messages("stock"), len(w.Objects("tables/stock/_delta_log/"))}, []any{0, 0})

	r := w.Commit("stock", p)
	w.Equal("the commit", []any{r.State, r.Messages, *r.Rows}, []any{pipeline.Synced, 8, 5})
	w.Has("stock", backfilledStock)
	w.Equal("the progress", w.progress("stock"), "none")
	w.Equal("the checkpoints", len(w.Objects(string(w.Latest("stock").Topic)+"/j/"))+len(w.Objects("plans/")), 0)
	w.Equal("a second commit", w.Commit("stock", p).State, pipeline.UpToDate)
	w.Tasks("stock", p, 0, 3)
	w.Sync("stock:up_to_date")
}

func TestThePlanAndTheCommitOfABackfillTouchFewRows(t *testing.T) {
	for _, ending := range []string{".csv", ".ndjson", ".parquet"} {
		t.Run(ending, func(t *testing.T) {
			s := &randomSource{Rand: rand.New(rand.NewPCG(1, 63)), keys: 20_000}
			f := &inputFile{name: "t/all" + ending}
			s.addRows(f, 30_000)
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id, set: {segment_bytes: 256KiB, batch_bytes: 32KiB}}]")
			w.Must(w.In.Put(t.Context(), f.name, bytes.NewReader(f.encode())))
			p := w.Plan("t", 4)
			w.Equal("the splits of one file", p.Splits, 4)
			w.Tasks("t", p, 0, 1, 2, 3)

			var touched []string
			var mu sync.Mutex
			store := fault.New(w.Store, func(op fault.Op) fault.Fault {
				isRows := strings.HasSuffix(op.Key, ".arrow") || (strings.HasSuffix(op.Key, ".parquet") && op.Verb == fault.Put)
				mu.Lock()
				defer mu.Unlock()
				if isRows {
					touched = append(touched, op.Key)
				}
				return fault.None
			})
			report, err := w.TryCommit(t.Context(), store, "t", p)
			w.Must(err)
			w.Equal("the messages", report.Results[0].Messages, 30_000)
			w.Equal("the objects with rows that the commit has read or written", touched, "[]")
		})
	}
}

func TestACycleCompletesAnAbandonedBackfill(t *testing.T) {
	w, p := newBackfillWorld(t)
	w.Tasks("stock", p, 0)
	imported := w.Objects(string(w.Latest("stock").Topic) + "/d/")
	w.put("stock/4.csv", "U,z,4")
	w.Sync("stock:synced")
	w.Has("stock", "keya=0 keyb=1 keyc=2 keyd=3 z=4")
	for key := range imported {
		isNamed, err := w.Latest("stock").HasObject(t.Context(), strings.SplitN(key, "/", 2)[1])
		w.Must(err)
		w.Equal("the topic has "+key, isNamed, true)
	}
	left, err := w.Topic("stock").Checkpoints(t.Context(), p.ID)
	w.Must(err)
	w.Equal("the checkpoints", left, "[]")
	w.Tasks("stock", p, 1, 2, 3)
	w.Commit("stock", p)
	w.Equal("the messages", w.messages("stock"), 9)
}

func TestOnlyTheCommitOfABackfillKeepsItsRejectsAndAnErasureReachesThemBefore(t *testing.T) {
	for _, erases := range []bool{false, true} {
		w := newWorld(t, "sources: [{from: 's3://in/', topic: t, key: id, rejects: bad, rejects-max: 1}]")
		for i := range 2 {
			w.write(fmt.Sprint(i, ".csv"), fmt.Sprintf("id,n|%d,1|secret%[1]d,1,too many|", i))
		}
		p := w.Plan("t", 2)
		w.Tasks("t", p, 0, 1, 2, 3)
		_, err := manifest.Open(t.Context(), w.Store, "bad", manifest.Env{})
		w.wantError(err, manifest.ErrTopicNotFound)
		if erases {
			_, err := erase.Keys(t.Context(), w.Topic("t"), [][]byte{[]byte("secret1")}, erase.Settings{})
			w.Must(err)
			for key := range w.Objects("") {
				w.Equal(key+" has rejects", strings.Contains(key, "/rejects-"), false)
			}
			_, err = w.TryCommit(t.Context(), nil, "t", p)
			w.wantError(err, backfill.ErrVoid)
			continue
		}
		w.Must(w.WithBackfill(t.Context(), nil, "t", p, func(b *pipeline.Backfill, _ pipeline.Env) error {
			err := b.Commit(t.Context())
			w.wantError(b.Rejected(), ingest.ErrRejected)
			return err
		}))
		w.Equal("the messages and the rejects", []any{w.messages("t"), w.messages("bad")}, []any{2, 2})
	}
}

func TestTheTableFilesOfAnAbandonedBackfillAreCollected(t *testing.T) {
	w, p := newBackfillWorld(t)
	w.Tasks("stock", p, 0, 1, 2, 3)
	abandoned := w.Objects("tables/stock/")
	if len(abandoned) == 0 {
		t.Fatal("the tasks have written no table files")
	}
	w.Plan("stock", 1)
	w.Sync("stock:synced")
	w.Advance(8 * 24 * time.Hour)
	for i := range 11 { // a checkpoint comes with the collection
		w.put(fmt.Sprintf("stock/later%02d.csv", i), fmt.Sprint("U,z,", i))
		w.Sync("stock:synced")
	}
	for key := range w.Objects("tables/stock/") {
		if abandoned[key] != nil {
			t.Errorf("%s is left", key)
		}
	}
}

func TestGCKeepsABackfillWhileItsTasksMakeProgress(t *testing.T) {
	w, p := newBackfillWorld(t)
	collect := func() {
		keep := manifest.Keep{Since: w.Now().Add(-time.Hour), MinJob: manifest.FirstJobID(time.Now().Add(time.Second))} // all jobs are old
		_, err := w.Runner.GC(t.Context(), w.Topic("stock"), jobs.GCOptions{Keep: keep})
		w.Must(err)
	}
	w.Advance(2 * time.Hour)
	w.Tasks("stock", p, 0)
	collect()
	w.Tasks("stock", p, 1)
	w.Advance(2 * time.Hour)
	collect()
	w.wantError(w.TryTask(t.Context(), nil, "stock", p, 4), backfill.ErrVoid)
	folder := string(w.Latest("stock").Topic)
	w.Equal("what is left", len(w.Objects(folder+"/d/"))+len(w.Objects(folder+"/j/"))+len(w.Objects("plans/")), 0)
	w.Sync("stock:synced")
	w.Has("stock", backfilledStock)
}

func TestAnErasureReachesAnUnfinishedBackfill(t *testing.T) {
	for rounds := 1; rounds <= 4; rounds++ {
		w := newWorld(t, "sources: [{from: s3://in/stock/, key: id, set: {compression: none}}]")
		w.put("stock/0.csv", "I,a,0")
		w.put("stock/1.csv", "I,b,1 I,forget-me,1")
		p := w.Plan("stock", 2)
		w.Tasks("stock", p, []int{0, 1, 2, 3}[:rounds]...)
		r, err := erase.Keys(t.Context(), w.Topic("stock"), [][]byte{[]byte("forget-me")}, erase.Settings{})
		w.Must(err)
		w.Equal("the state while tasks may run", r.State, erase.Waiting)
		_, err = w.TryCommit(t.Context(), nil, "stock", p)
		w.wantError(err, backfill.ErrVoid)

		r, err = erase.Finish(t.Context(), w.Topic("stock"), erase.Settings{MinJob: manifest.FirstJobID(time.Now().Add(time.Second))})
		w.Must(err)
		w.Equal(fmt.Sprint("the state, with ", r.Held), r.State, erase.Erased)
		for key, body := range w.Objects("") {
			if bytes.Contains(body, []byte("forget-me")) || (strings.HasSuffix(key, ".parquet") && strings.Contains(key, ".arrow.")) {
				t.Errorf("after %d rounds, %s is left", rounds, key)
			}
		}
	}
}

func TestABackfillWhoseSourceOrOptionsChange(t *testing.T) {
	t.Run("a removed file cuts it", func(t *testing.T) {
		w, p := newBackfillWorld(t)
		w.Must(w.In.Delete(t.Context(), "stock/2.csv"))
		w.Tasks("stock", p, 0, 1, 2, 3)
		w.Commit("stock", p)
		w.Has("stock", "keya=0 keyb=1 keyd=3 z=3")
		w.Equal("the messages", w.messages("stock"), 6)
	})
	t.Run("a bad file fails its task until it is corrected", func(t *testing.T) {
		w, p := newBackfillWorld(t)
		w.put("stock/2.csv", "I,keyc,2,too,many")
		w.wantError(w.TryTask(t.Context(), nil, "stock", p, 1), ingest.ErrBadInput)
		w.put("stock/2.csv", "I,keyc,2")
		w.Tasks("stock", p, 0, 1, 2, 3)
		w.Commit("stock", p)
		w.Has("stock", backfilledStock)
	})
	t.Run("other options make it void", func(t *testing.T) {
		w, p := newBackfillWorld(t)
		w.Tasks("stock", p, 0)
		w.Text = "sources: [{from: s3://in/stock/, key: n}]"
		w.wantError(w.TryTask(t.Context(), nil, "stock", p, 2), backfill.ErrVoid)
		w.Sync("stock:synced")
		w.Has("stock", "z=0 z=1 z=2 z=3")
	})
	t.Run("a later plan replaces it", func(t *testing.T) {
		w, first := newBackfillWorld(t)
		second := w.Plan("stock", 1)
		w.wantError(w.TryTask(t.Context(), nil, "stock", first, 0), backfill.ErrVoid)
		w.Tasks("stock", second, 0, 1, 2, 3)
		w.Commit("stock", second)
		w.Has("stock", backfilledStock)
	})
}

func TestABackfillEndsAtRecordsThatNeedEarlierOnes(t *testing.T) {
	const create = `{"op":"c","after":{"id":%d,"n":1,"big":"value"},"source":{"lsn":%[1]d}}` + "\n"
	for name, c := range map[string]struct{ options, first, second string }{
		"an unsent column": {"format: debezium, key: id", fmt.Sprintf(create, 1), `{"op":"u","after":{"id":1,"n":2,"big":"__debezium_unavailable_value"},"source":{"lsn":5}}` + "\n"},
		"a truncate":       {"format: debezium, key: id", fmt.Sprintf(create, 1), `{"op":"t","source":{"lsn":5}}` + "\n" + fmt.Sprintf(create, 7)},
		"a producer":       {"", `{"key":"a","value":{"id":1}}` + "\n", `{"key":"a","value":{"id":2},"producer":"p","sequence":1}` + "\n"},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, "+c.options+"}]")
			oracle := newWorld(t, w.Text)
			oracle.In = w.In
			w.Must(w.In.Put(t.Context(), "t/1.ndjson", strings.NewReader(c.first)))
			w.Must(w.In.Put(t.Context(), "t/2.ndjson", strings.NewReader(c.second)))
			p := w.Plan("t", 2)
			w.Tasks("t", p, 0, 1, 2, 3)
			w.Commit("t", p)
			oracle.Sync("")
			w.equals(oracle, "t", "after the commit")
			w.Equal("a warning of the cut", strings.Contains(w.Logged.String(), "split 2 of 2: its records depend on earlier ones"), true)
		})
	}
}

// Each task sees only its own rows, but the topic and its table must be those of a reader that has seen all.
func TestWhatTheFirstRowsDecideHoldsForAllSplits(t *testing.T) {
	tier.Slow(t)
	lines := func(header string, row func(i int) string) string {
		text := []byte(header)
		for i := range 30_000 {
			text = append(append(text, row(i)...), '|')
		}
		return string(text)
	}
	choose := func(isFirst bool, first, other string) string {
		return map[bool]string{true: first, false: other}[isFirst]
	}
	for name, text := range map[string]string{
		"spelling.ndjson": lines("", func(i int) string {
			return fmt.Sprintf(`{"id":%d,%q:5}`, i, choose(i < 10_000, "unitPrice", "unit_price"))
		}),
		"extra-cell.csv": lines("id,v|", func(i int) string { return fmt.Sprint(i, choose(i < 9000 || i%100 == 50, ",a,", ",a")) }),
		"total.csv": lines("id,v,n|", func(i int) string {
			return choose(i == 25_000, "Total,,5", fmt.Sprint(choose(i < 5000, "A", ""), i, ",a,1"))
		}),
	} {
		w := newWorld(t, "sources: [{from: 's3://in/', topic: t, key: id, rejects: bad}]")
		oracle := newWorld(t, w.Text)
		oracle.In = w.In
		w.write(name, text)
		p := w.Plan("t", 3)
		if p.Splits < 3 {
			t.Fatalf("%s has %d splits", name, p.Splits)
		}
		w.Tasks("t", p, 0, 1, 2, 3)
		w.Commit("t", p)
		oracle.Sync("")
		w.equals(oracle, "t", name)
	}
}

func TestAnErasureDeletesTheListsOfACommittedBackfill(t *testing.T) {
	w := newWorld(t, "sources: [{from: 's3://in/', topic: t, key: id}]")
	w.put("1.csv", "I,a,1 I,secret,2")
	p := w.Plan("t", 1)
	w.Sync("")
	_, err := erase.Keys(t.Context(), w.Topic("t"), [][]byte{[]byte("secret")}, erase.Settings{})
	w.Must(err)
	if left, err := w.Topic("t").Checkpoints(t.Context(), p.ID); err != nil || len(left) > 0 {
		t.Errorf("the plan still has %v, %v", left, err)
	}
}
