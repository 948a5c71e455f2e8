package pipeline_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// checksumHistory grows and edits files of CSV or JSON lines, erases keys, changes the layout, and resyncs. It returns what a user sees after each step.
func checksumHistory(t *testing.T, seed uint64, topic manifest.NewTopic) (seen []string, features []string) {
	r, w := rand.New(rand.NewPCG(seed, 62)), newWorld(t, "")
	_, err := manifest.Create(w.Context(), w.Store, topic, manifest.Env{Now: w.Now})
	w.Must(err)
	drawLayout := func() {
		w.reads("from: s3://in/t/, key: id, set: {layout: " + []string{"rows", "columns"}[r.IntN(2)] + "}")
	}
	drawLayout()
	var files [][]string
	putLast := func() {
		rows := files[len(files)-1]
		if seed%2 == 0 {
			w.put(fmt.Sprintf("t/%02d.csv", len(files)), strings.Join(rows, " "))
			return
		}
		var lines []byte
		for _, row := range rows {
			cells := strings.Split(row, ",")
			lines = fmt.Appendf(lines, "{\"id\":%q,\"n\":%s}\n", cells[1], cells[2])
		}
		w.putText(fmt.Sprintf("t/%02d.ndjson", len(files)), string(lines))
	}
	for step := range 14 {
		var env pipeline.Env
		key := string(rune('a' + r.IntN(3)))
		kind := []int{0, 1, 1, 1, 1, 4, 5, 5, 5, 6, 7}[r.IntN(11)]
		if step >= 12 { // only the second resync shows what the first one has lost
			kind = 7
		}
		switch row := fmt.Sprintf("I,%s,%d", key, step); {
		case step == 0 || kind == 0:
			files = append(files, []string{row})
			putLast()
		case kind <= 4:
			last := &files[len(files)-1]
			if kind == 4 {
				(*last)[r.IntN(len(*last))] = row
			}
			*last = append(*last, row)
			putLast()
		case kind == 5:
			w.erase(key)
		case kind == 6:
			drawLayout()
		default:
			env.Resync = "t"
		}
		report, err := w.Try(w.Context(), env)
		line := fmt.Sprint("step ", step, " of kind ", kind, ": ", err != nil, " ", report.Results[0].State)
		for _, d := range w.Latest("t").Doubts {
			line += fmt.Sprint(" ", d.Kind)
		}
		reader, err := readerlib.Open(w.Context(), w.Topic("t"), readerlib.Options{View: readerlib.Latest})
		w.Must(err)
		for m, err := range reader.Messages(w.Context()) {
			w.Must(err)
			line += " " + string(m.Value)
		}
		seen = append(seen, line)
	}
	return seen, w.Latest("t").Features()
}

// A topic without column checksums is the oracle, since its sources have only one kind of checksum.
func TestTheKindOfChecksumChangesNothingThatUsersSee(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Rounds(t, 8, 16, 60)) {
		got, features := checksumHistory(t, seed, manifest.NewTopic{Name: "t"})
		want, oldFeatures := checksumHistory(t, seed, manifest.NewTopic{Name: "t", WithoutColumnChecksums: true})
		if !slices.Equal(got, want) {
			t.Fatalf("seed %d:\n%s\nwant\n%s", seed, strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
		if !slices.Contains(features, "source_sums") || slices.Contains(oldFeatures, "source_sums") {
			t.Fatalf("seed %d: the features are %v, and %v without column checksums", seed, features, oldFeatures)
		}
	}
}
