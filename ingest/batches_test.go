package ingest_test

import (
	"bytes"
	"context"
	"fmt"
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

	hasMemberSum bool // the topic may use column checksums, so the checksum of its source can differ from that of the oracle
}

func pickOf[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// newBatchCase draws the options for a file whose columns include id, n and at.
func newBatchCase(r *rand.Rand, name string) batchCase {
	c := batchCase{format: format.Settings{Name: name, Key: pickOf(r, "id", "id", "id", "n", "id,n", "")}, rejects: r.IntN(4) > 0}
	if r.IntN(5) == 0 {
		c.format.EventTime = pickOf(r, "at", "n")
	}
	if r.IntN(6) == 0 && c.format.Key != "" {
		c.format.DeleteWhen = []string{"n=3"}
	}
	if name == format.CSV && r.IntN(4) == 0 {
		c.format.NullText = []string{`\N`}
	}
	c.topic = []string{pickOf(r, "fold=last", "fold=last", "fold=partial", "fold=all", "order=event_time", "columns=detect")}
	c.hasMemberSum = r.IntN(3) > 0
	return c
}

// bySegments matches what depends on where segments end, also without batches: how much was committed before an error, and which of
// several rows that replace newer ones is named.
var bySegments = regexp.MustCompile(` \([^(]* added before, with .*\)|position \S+ has replaced`)

// outcome returns all that a user can see of a case, as lines.
func (c *batchCase) outcome(t *testing.T, settings ...string) (seen []string) {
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
	s.Format.Warn = func(text string) { note("warning", bySegments.ReplaceAllString(text, "")) }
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
		result, err := ingest.Run(t.Context(), w.topic, bytes.NewReader(input), s)
		if err != nil {
			return []string{"error: " + bySegments.ReplaceAllString(err.Error(), "")}
		}
		note("result", result.State, result.First, result.Last, result.Messages, result.Duplicates, result.Rejected, result.Lines)
	}
	slices.Sort(seen)

	for _, m := range w.rows() {
		note("message", fmt.Sprintf("%v %v %q %v %q %v %d", m.Position, m.Kind, m.Key, m.Key == nil, m.Value, m.EventTime, m.EventNanos))
	}
	source := w.source("file")
	if c.hasMemberSum {
		source.Origin = ""
	}
	note("source", source)
	for _, kind := range []manifest.DoubtKind{manifest.DoubtInput, manifest.DoubtRejects, manifest.DoubtUntimed, manifest.DoubtDeleteColumn} {
		note("doubt", kind, w.latest().HasDoubt(kind))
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

func (c *batchCase) check(t *testing.T, r *rand.Rand) {
	t.Helper()
	split := []string{fmt.Sprint("batch_bytes=", 1024<<r.IntN(8)), fmt.Sprint("segment_bytes=", 32<<10<<r.IntN(8))}
	got, want := c.outcome(t, append(split, "layout=columns")...), c.outcome(t, "layout=rows")
	for i := range max(len(got), len(want)) {
		if i == min(len(got), len(want)) || got[i] != want[i] {
			t.Fatalf("with %v, %v and %+v, batches give\n%.700q\nand rows give\n%.700q", split, c.topic, c.format, got[i:min(i+1, len(got))], want[i:min(i+1, len(want))])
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

func TestAnOddRowKeepsOnlyItsNeighboursFromBatches(t *testing.T) {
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
		c := batchCase{versions: [][]byte{file.Bytes()}, format: format.Settings{Name: format.Parquet, Key: "id"}}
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
