package ingest_test

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"iter"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"
	"github.com/apache/arrow-go/v18/parquet/pqarrow"

	"github.com/ledgerfold/ledgerfold/columns"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A topic with layout=rows takes no batches, and makes its table of JSON. So it is the oracle for one with layout=columns, whose
// batch_bytes and segment_bytes decide how the input is split.

// batchCase is a file that grows, and how it is read.
type batchCase struct {
	versions [][]byte // each is ingested in turn, as the same source
	format   format.Settings
	topic    []string
	rejects  bool
	isExport bool        // each version is a snapshot
	paths    input.Paths // of the topic with batches

	refusesMassDelete bool // of an export
	hasMemberSum      bool // the topic may use column checksums, so the checksum of its source can differ from that of the oracle
}

func pickOf[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// newBatchCase draws the options for a file whose columns include id, n and at.
func newBatchCase(r *rand.Rand, name string) *batchCase {
	c := &batchCase{format: format.Settings{Name: name, Key: pickOf(r, "id", "id", "id", "n", "id,n", "n,at,id", "")}, rejects: r.IntN(4) > 0}
	f := &c.format
	oneIn := func(n int) bool { return r.IntN(n) == 0 }
	if name == format.Debezium {
		f.Key, f.Unwrapped = pickOf(r, "", "", "id", "id,n"), oneIn(4)
	}
	if oneIn(3) {
		f.EventTime, f.IsFullLoad = pickOf(r, "at", "at", "n"), oneIn(6)
	}
	if oneIn(3) && f.Key != "" {
		f.DeleteWhen = pickOf(r, []string{"n=3"}, []string{"n=3"}, []string{"n=3", "n=4"}, []string{"c0!="}, []string{"c1=paid"})
	}
	if oneIn(3) && !strings.Contains(f.Key, "at") {
		f.Drop = pickOf(r, []string{"at"}, []string{"at"}, []string{"at", "c0"}, []string{"at", "other.a"}, []string{"c1.m"})
	}
	if oneIn(5) && name != format.Debezium {
		f.Constants = []format.Constant{{Name: pickOf(r, "region", "region", "c0"), Value: pickOf(r, "eu", "1,5", `"é`), IsNull: oneIn(4)}}
		if constant := f.Constants[0]; constant.Name == "region" && !constant.IsNull && f.Key != "" && oneIn(2) {
			f.Key += ",region"
		}
	}
	if name == format.CSV && oneIn(4) {
		f.NullText = []string{`\N`}
	}
	if name == format.CSV && oneIn(3) {
		f.DecimalMark = pickOf(r, "comma", "comma", "point")
	}
	if name == format.NDJSON && oneIn(10) {
		f.Value = "other"
	}
	c.topic = []string{pickOf(r, "fold=last", "fold=last", "fold=partial", "fold=first", "fold=all", "order=event_time", "columns=detect")}
	c.hasMemberSum = !oneIn(3)
	c.isExport = oneIn(4) && f.Key != ""
	return c
}

// bySegments matches what depends on where segments end, also without batches: how much was committed before an error, and which of
// several rows that replace newer ones is named.
var bySegments = regexp.MustCompile(` \([^(]* added before, with .*\)|position \S+ has replaced`)

// outcome returns all that a user can see of a case, as lines.
func (c *batchCase) outcome(t *testing.T, settings ...string) (seen []string) {
	t.Helper()
	w := &world{t: t, store: new(mem.Store), now: now, pause: impatient}
	var err error
	secret := [segments.SecretBytes]byte{1} // a source has the digest of a key whose line may grow
	w.topic, err = manifest.Create(t.Context(), w.store, manifest.NewTopic{Name: "t", Set: append(settings, c.topic...), Secret: secret, WithoutColumnChecksums: !c.hasMemberSum}, w.env())
	if err != nil {
		t.Fatal(err)
	}
	note := func(about string, what ...any) { seen = append(seen, about+": "+fmt.Sprint(what...)) }
	s := w.settings()
	s.Source, s.Format, s.MaxRejects = "file", c.format, 1<<20
	s.Format.Warn = func(text string) {
		// A marked row causes no doubt if its own segment replaces it. The marks of all messages are compared below.
		if !strings.Contains(text, "an update has not sent the column") {
			note("warning", bySegments.ReplaceAllString(text, ""))
		}
	}
	if slices.Contains(settings, "layout=columns") {
		s.Paths = &c.paths
	}
	if c.rejects {
		s.Reject = func(_ context.Context, rejected []segments.Message) error {
			for _, m := range rejected {
				note("rejected", string(m.Value))
			}
			return nil
		}
	}
	// The last version is read twice. Then its rows are compared one by one with the checksum that the batches have made.
	for _, input := range append(slices.Clone(c.versions), c.versions[len(c.versions)-1]) {
		result, err := c.run(t, w.topic, input, s)
		if err != nil {
			return []string{"error: " + bySegments.ReplaceAllString(err.Error(), "")}
		}
		note("result", result.State, result.First, result.Last, result.Messages, result.Duplicates, result.Rejected, result.Lines)
	}
	slices.Sort(seen)

	for _, m := range w.rows() {
		note("message", fmt.Sprintf("%v %v %q %v %q %v %d %v %v %v", m.Position, m.Kind, m.Key, m.Key == nil, m.Value, m.EventTime, m.EventNanos, m.PublishTime, m.Change, m.Exactness))
	}
	source := w.source("file")
	if c.hasMemberSum {
		source.Origin = ""
	}
	note("source", source)
	for _, kind := range []manifest.DoubtKind{manifest.DoubtInput, manifest.DoubtRejects, manifest.DoubtUntimed, manifest.DoubtDeleteColumn} {
		note("doubt", kind, w.latest().HasDoubt(kind))
	}
	if _, err := compactor.Run(t.Context(), w.topic, compactor.Job{}); err != nil {
		t.Fatal(err)
	}
	reader, err := readerlib.Open(t.Context(), w.topic, readerlib.Options{})
	if err != nil {
		t.Fatal(err)
	}
	schema, err := reader.Columns(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	note("schema", schema.Encode())
	table := columns.TextFile{Row: func(texts [][]byte) error {
		var line strings.Builder
		for _, text := range texts {
			fmt.Fprintf(&line, "%v:%q ", text == nil, text)
		}
		note("row", line.String())
		return nil
	}}
	for batch, err := range reader.Rows(t.Context(), schema) {
		if err != nil || table.Write(batch) != nil {
			t.Fatal(err)
		}
	}
	return seen
}

func (c *batchCase) run(t *testing.T, topic *manifest.Topic, file []byte, s ingest.Settings) (ingest.Result, error) {
	if !c.isExport {
		return ingest.Run(t.Context(), topic, bytes.NewReader(file), s)
	}
	type seekable struct {
		*bytes.Reader
		io.Closer
	}
	open := func() (io.ReadCloser, ingest.Settings, error) {
		return seekable{bytes.NewReader(file), io.NopCloser(nil)}, s, nil
	}
	result, err := ingest.Snapshot(t.Context(), topic, []ingest.Input{{Open: open}}, ingest.SnapshotSettings{
		AllowMassDelete: !c.refusesMassDelete, AllowIncomplete: true,
		Messages: func(ctx context.Context, m *manifest.Manifest) iter.Seq2[segments.Message, error] {
			reader, err := readerlib.Open(ctx, topic, readerlib.Options{Version: readerlib.Numbered(m.Version)})
			if err != nil {
				t.Fatal(err)
			}
			return reader.Messages(ctx)
		},
	})
	return result.Result, err
}

func (c *batchCase) check(t *testing.T, r *rand.Rand) {
	t.Helper()
	split := []string{fmt.Sprint("batch_bytes=", 1024<<r.IntN(8)), fmt.Sprint("segment_bytes=", 32<<10<<r.IntN(8))}
	got, want := c.outcome(t, append(split, "layout=columns")...), c.outcome(t, "layout=rows")
	for i := range max(len(got), len(want)) {
		if i == min(len(got), len(want)) || got[i] != want[i] {
			t.Fatalf("with %v, %v, export=%v and %+v, batches give\n%.700q\nand rows give\n%.700q", split, c.topic, c.isExport, c.format, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
		}
	}
}

// fuzzBatches checks the files that draw makes of a seed. The fuzzer also puts its own bytes into them.
func fuzzBatches(f *testing.F, name string, draw func(r *rand.Rand, damage []byte) [][]byte, damages ...string) {
	for seed := range uint64(tier.Rounds(f, 15, 60, 600)) {
		f.Add(seed, []byte(damages[int(seed)%len(damages)]))
	}
	f.Fuzz(func(t *testing.T, seed uint64, damage []byte) {
		r := rand.New(rand.NewPCG(seed, 62))
		c := newBatchCase(r, name)
		c.versions = draw(r, damage)
		c.check(t, r)
	})
}

func FuzzBatchesOfJSONLines(f *testing.F) {
	fuzzBatches(f, format.NDJSON, drawJSONLines, "", "", "", "\n", "\r", " ", `"`, `\`, "\xff", "é", "}", ",", "0", ".", "e1", "\x00", "\n\n", "-")
}

func FuzzBatchesOfCSV(f *testing.F) {
	fuzzBatches(f, format.CSV, drawCSV, "", "", "", "\n", "\r", `"`, `""`, ",", "\xe9", "é", "\ntotal,,,,,\n", "\x00", " ", `\N`)
}

func FuzzBatchesOfParquet(f *testing.F) {
	fuzzBatches(f, format.Parquet, drawParquet, "", "", "é", "\xff\"")
}

func FuzzBatchesOfArrow(f *testing.F) {
	fuzzBatches(f, format.Arrow, drawArrow, "", "", "é", "\xff\"")
}

func FuzzBatchesOfEvents(f *testing.F) {
	for seed := range uint64(tier.Rounds(f, 13, 40, 120)) {
		f.Add(seed, []byte([]string{"", "", "", "", "\n", "/*\n", " ", `"`, "\xff", "0", "-", "\n\n", ".5"}[seed%13]))
	}
	f.Fuzz(func(t *testing.T, seed uint64, damage []byte) {
		r := rand.New(rand.NewPCG(seed, 62))
		c := newBatchCase(r, format.Debezium)
		c.versions = versionsOf(r, drawEvents(r, &c.format, 20<<r.IntN(10), 2+r.IntN(800)), damage)
		c.check(t, r)
	})
}

// The fuzz targets would also pass if each odd row kept its whole file from batches.
func TestOrdinaryRowsComeInBatchesWithAllOptions(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, name := range []string{format.NDJSON, format.CSV, format.Parquet, format.Arrow, format.Debezium} {
		for seed := range uint64(tier.Rounds(t, 2, 10, 40)) {
			r := rand.New(rand.NewPCG(seed, 98))
			c := newBatchCase(r, name)
			f := &c.format
			f.Value, f.Drop = "", slices.DeleteFunc(f.Drop, func(column string) bool { return column != "at" })
			if name == format.Debezium {
				c.isExport = false
			} else {
				f.Key = cmp.Or(f.Key, "id")
			}
			c.versions = [][]byte{drawOrdinary(r, c, 1500)}

			split := []string{"batch_bytes=4096", "layout=columns"}
			if got, want := c.outcome(t, split...), c.outcome(t, "layout=rows"); !slices.Equal(got, want) || strings.HasPrefix(got[0], "error") {
				t.Fatalf("%s, seed %d, %v and %+v: batches give\n%.700q\nand rows give\n%.700q", name, seed, c.topic, *f, got, want)
			}
			// A file of this size is compared row by row when it is read again.
			if counts := c.paths.Counts(); counts.InBatches < 1200 {
				t.Errorf("%s, seed %d, %v and %+v: of 1500 rows, %+v", name, seed, c.topic, *f, counts)
			}
		}
	}
}

func FuzzEventsBetweenOddOnesComeInBatches(f *testing.F) {
	for seed := range uint64(tier.Rounds(f, 2, 10, 40)) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		const count = 3000
		r := rand.New(rand.NewPCG(seed, 98))
		c := newBatchCase(r, format.Debezium)
		c.isExport, c.format.Drop = false, slices.DeleteFunc(c.format.Drop, func(column string) bool { return column != "at" })
		file, odd := withOddEvents(r, drawOrdinary(r, c, count), 60)
		c.versions = [][]byte{file}

		got, want := c.outcome(t, "batch_bytes=16384", "layout=columns"), c.outcome(t, "layout=rows")
		if !slices.Equal(got, want) || strings.HasPrefix(got[0], "error") {
			t.Fatalf("%v and %+v: batches give\n%.700q\nand rows give\n%.700q", c.topic, c.format, got, want)
		}
		if counts := c.paths.Counts(); counts.InBatches < count*6/10 {
			t.Errorf("%v and %+v: of %d events and %d odd ones, %+v", c.topic, c.format, count, odd, counts)
		}
	})
}

func TestAnOddRowKeepsOnlyItsNeighboursFromBatches(t *testing.T) {
	tier.Slow(t)
	const count = 20_000
	var lines, cells strings.Builder
	cells.WriteString("id,n\n")
	for i := range count {
		if i == count/2 {
			lines.WriteString("{oops\n")
			cells.WriteString("too,many,cells\n")
		}
		fmt.Fprintf(&lines, `{"id":"k%d","n":%[1]d}`+"\n", i)
		fmt.Fprintf(&cells, "k%d,%[1]d\n", i)
	}
	comma := strings.Replace(cells.String(), "k700,700\n", `k700,"1,5"`+"\n", 1) // from which on all rows are searched
	plain := drawTable(rand.New(rand.NewPCG(1, 1)), nil, count, 0)
	for _, file := range []struct {
		name  string
		input []byte
	}{
		{format.NDJSON, []byte(lines.String())}, {format.CSV, []byte(cells.String())}, {format.CSV, []byte(comma)},
		{format.Parquet, parquetOf(rand.New(rand.NewPCG(1, 1)), plain)}, {format.Arrow, arrowOf(plain, count)},
	} {
		name := file.name
		r, err := format.Open(bytes.NewReader(file.input), format.Settings{Name: name, Key: "id", Batching: rows.Batching{Setting: 4 << 10, MostBytes: 1 << 20}})
		if err != nil {
			t.Fatal(err)
		}
		inBatches := 0
		for range 2 * count {
			if b := r.PeekBatch(input.SumOfTexts); b != nil {
				inBatches += len(b.Lines)
				r.TakeBatch()
			} else {
				_ = r.Next(new(format.Record)) // the odd row and the end are errors
			}
		}
		r.Close()
		if inBatches < count*8/10 {
			t.Errorf("%s: only %d of %d rows came in batches", name, inBatches, count)
		}
	}
}

// Among the codes of a batch, the one after the last word of a dictionary stands for null.
func TestAnIndexBeyondAParquetDictionaryIsAnError(t *testing.T) {
	for _, typ := range []arrow.DataType{arrow.BinaryTypes.String, arrow.PrimitiveTypes.Int64, arrow.PrimitiveTypes.Float64, arrow.PrimitiveTypes.Date32} {
		cells := strings.Repeat(`{"c":"1"},{"c":"2"},{"c":"3"},{"c":"1"},`, 100)
		if typ.ID() != arrow.STRING {
			cells = strings.NewReplacer(`:"`, ":", `"}`, "}").Replace(cells)
		}
		cells = strings.ReplaceAll(cells, "{", `{"id":"k",`)
		schema := arrow.NewSchema([]arrow.Field{{Name: "id", Type: arrow.BinaryTypes.String}, {Name: "c", Type: typ, Nullable: true}}, nil)
		table, err := array.TableFromJSON(memory.DefaultAllocator, schema, []string{"[" + strings.TrimSuffix(cells, ",") + "]"})
		var file bytes.Buffer
		if err != nil || pqarrow.WriteTable(table, &file, 1000, nil, pqarrow.DefaultWriterProps()) != nil {
			t.Fatal("cannot write the file", err)
		}
		const indexes0120, indexes0123 = 0b00_10_01_00, 0b11_10_01_00
		at := bytes.Index(file.Bytes(), bytes.Repeat([]byte{indexes0120}, 50))
		if at < 0 {
			t.Fatalf("the file of %s has no bit-packed indexes", typ)
		}
		file.Bytes()[at+30] = indexes0123
		c := &batchCase{versions: [][]byte{file.Bytes()}, format: format.Settings{Name: format.Parquet, Key: "id"}}
		for _, layout := range []string{"layout=columns", "layout=rows"} {
			if got := c.outcome(t, layout); !strings.Contains(got[0], "dictionary index 3 is out of bounds") {
				t.Errorf("%s with %s gives %.200q, want an error", typ, layout, got)
			}
		}
	}
}

func TestStructsAndListsGoIntoColumnsWithoutTheJSONOfTheirRows(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	tags := arrow.Field{Name: "tags", Type: arrow.ListOf(arrow.PrimitiveTypes.Int32), Nullable: true}
	inner := arrow.StructOf(arrow.Field{Name: "x", Type: arrow.PrimitiveTypes.Int32, Nullable: true})
	place := arrow.Field{Name: "place", Type: arrow.StructOf(tags, arrow.Field{Name: "at", Type: inner, Nullable: true}), Nullable: true}
	for range 10 {
		table := drawRows(r, nil, 500, []arrow.Field{{Name: "id", Type: arrow.BinaryTypes.String}, place, tags})
		for name, file := range map[string][]byte{format.Parquet: parquetOf(r, table), format.Arrow: arrowOf(table, 500)} {
			topic, err := manifest.Create(t.Context(), new(mem.Store), manifest.NewTopic{Name: "t"}, manifest.Env{})
			if err != nil {
				t.Fatal(err)
			}
			_, err = ingest.Run(t.Context(), topic, bytes.NewReader(file), ingest.Settings{Source: "file", Format: format.Settings{Name: name, Key: "id"}})
			if err != nil {
				t.Fatal(err)
			}
			// Only a block whose rows were never printed needs the feature.
			if m, err := topic.Latest(t.Context()); err != nil || m.ColumnChecksums != manifest.ColumnChecksumsUsed {
				t.Fatalf("%s: the rows were printed (error: %v)", name, err)
			}
		}
	}
}
