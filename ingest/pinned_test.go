package ingest_test

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"iter"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

var pin = flag.Bool("pin", false, "write testdata/pinned.txt anew")

// pinnedStep is one call of the package. It returns what the call has answered.
type pinnedStep func(ctx context.Context, t *manifest.Topic) (any, error)

func reading(s ingest.Settings, input string) pinnedStep {
	return func(ctx context.Context, t *manifest.Topic) (any, error) {
		return ingest.Run(ctx, t, strings.NewReader(input), s)
	}
}

func smallInputs(s ingest.Settings, texts ...string) (inputs []ingest.Input) {
	for i, text := range texts {
		s := s
		s.Source = fmt.Sprint("s", i)
		inputs = append(inputs, ingest.Input{IsSmall: true, Open: func() (io.ReadCloser, ingest.Settings, error) {
			return io.NopCloser(strings.NewReader(text)), s, nil
		}})
	}
	return inputs
}

func readingAll(s ingest.Settings, texts ...string) pinnedStep {
	return func(ctx context.Context, t *manifest.Topic) (any, error) {
		return ingest.RunAll(ctx, t, smallInputs(s, texts...))
	}
}

func snapshotOf(s ingest.Settings, text string) pinnedStep {
	return func(ctx context.Context, t *manifest.Topic) (any, error) {
		return ingest.Snapshot(ctx, t, smallInputs(s, text), ingest.SnapshotSettings{
			Source: "s0", Export: manifest.Export{Files: fmt.Sprint(len(text))},
			Messages: func(ctx context.Context, m *manifest.Manifest) iter.Seq2[segments.Message, error] {
				r, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(m.Version)})
				if err != nil {
					return func(yield func(segments.Message, error) bool) { yield(segments.Message{}, err) }
				}
				return r.Messages(ctx)
			},
		})
	}
}

func pinnedScenarios() map[string][]pinnedStep {
	lines := ingest.Settings{Source: "s0"}
	csv := ingest.Settings{Source: "s0", Grows: true, Format: format.Settings{Name: format.CSV, Key: "id"}}
	rejecting := csv
	rejecting.Reject = func(context.Context, []segments.Message) error { return nil }
	events := ingest.Settings{Source: "s0", Format: format.Settings{Name: format.Debezium}}
	offsets := ingest.Settings{Source: "s0", Format: format.Settings{Name: format.KafkaLog}}
	throughEnd := offsets
	throughEnd.Log = ingest.Log{ID: "id", Partition: "t-0", Begin: segments.Some[int64](0), End: segments.Some[int64](9), EndAt: now}
	ledger := ingest.Settings{Origin: "persistent://a/b/c", Format: format.Settings{Name: format.PulsarOffload, Ledgers: []int64{7}}}

	long := wide(2, `{"key":"a","value":"1"}`, `{"key":"b","value":"2"}`, `{"key":"a","value":null}`, `{"key":"a","value":"4"}`, `{"value":"5"}`)
	sent := func(sequence int) string {
		return fmt.Sprintf(`{"producer":"p","sequence":"%d","value":"v"}`+"\n", sequence)
	}
	batches := []kafkaBatch{plainBatch(0, kafkaRecord{}), inTxn(2, 5, 0, "a"), marker(3, 5, 1), inTxn(5, 5, 1, "b"), marker(6, 5, 0)}
	entries := [][]byte{entry(sentBy("p", 0), "a"), entry(sentBy("p", 1), "b"), entry(sentBy("p", 2), "c")}
	return map[string][]pinnedStep{
		"lines":     {reading(lines, text(long[:2])), reading(lines, text(long)), reading(lines, text(long)), reading(lines, text(long[:1])), reading(lines, text(long[1:]))},
		"producers": {reading(ingest.Settings{}, sent(1)+sent(3)), reading(lines, sent(1)+sent(3)), reading(lines, sent(1)+sent(3)+sent(2)+sent(4)), reading(lines, "")},
		"half rows": {reading(csv, "id,n\na,1\nb"), reading(csv, "id,n\na,1\nb,1"), reading(csv, "id,n\na,1\nb,12\nc,3\n"), reading(csv, "id,n\na,2\nb,12\nc,3\n")},
		"rejects":   {reading(csv, "id,n\na,1\n,2\n"), reading(rejecting, "id,n\na,1\n,2\n"), reading(csv, "id,n\na,1\n,2\nb,3\n")},
		"positions": {
			reading(lines, `{"id":"3:1","value":"a"}`+"\n"+`{"id":"3:4","txn":"1,1","value":"b"}`),
			reading(lines, `{"id":"3:4","txn":"1,1","value":"b"}`+"\n"+`{"id":"4:0","txn":"1,1","marker":"commit"}`),
			reading(lines, `{"id":"3:1","value":"other"}`), reading(lines, `{"id":"2:0","value":"late"}`), reading(lines, `{"id":"5:0","value":"a"}`+"\n"+`{"value":"b"}`),
		},
		"change events": {reading(events, `{"key":{"id":1},"value":{"op":"c","after":{"id":1},"source":{"ts_ms":5}}}`+"\n"+`{"key":{"id":1},"value":null}`+"\n")},
		"offsets": {
			reading(offsets, string(kafkaLog(batches[:2]...))), reading(offsets, string(kafkaLog(batches[1:4]...))),
			reading(throughEnd, string(kafkaLog(batches...))), reading(throughEnd, string(kafkaLog(batches...))), reading(offsets, string(kafkaLog(inTxn(20, 6, 0, "c")))),
		},
		"ledgers":     {reading(ledger, string(offloaded(1<<10, entries[:2]...))), reading(ledger, string(offloaded(1<<10, entries...)))},
		"small files": {readingAll(csv, "id,n\na,1\n", "", "id,n\nb,1\n"), readingAll(csv, "id,n\na,1\na,2\n", "", "id,n\nb,1\n", "id,n\n,1\n", "id,n\nc,1\n")},
		"snapshots":   {snapshotOf(csv, "id,n\na,1\nb,1\nc,1\n"), snapshotOf(csv, "id,n\na,22\nb,1\n"), snapshotOf(csv, "n,id\n1,b\n\n22,a\n"), snapshotOf(csv, "id,n\n")},
	}
}

// The answers, requests, stored cursors and messages of each kind of input are those in testdata/pinned.txt. Stored
// cursors must keep their bytes: topics have them. After an intended change, run the test with -pin.
func TestEachKindOfInputBehavesAsPinned(t *testing.T) {
	var got bytes.Buffer
	const ofMembers = "with column checksums: "
	scenarios := pinnedScenarios()
	for _, name := range []string{"half rows", "rejects"} {
		scenarios[ofMembers+name] = scenarios[name]
	}
	for _, name := range slices.Sorted(maps.Keys(scenarios)) {
		w := worldOf(t, manifest.NewTopic{Set: []string{smallest}, WithoutColumnChecksums: !strings.HasPrefix(name, ofMembers)})
		fmt.Fprintf(&got, "== %s\n", name)
		for _, step := range scenarios[name] {
			counted := count.New(w.store)
			answer, err := step(t.Context(), w.through(counted))
			source := w.source("s0")
			if i := strings.Index(source.Origin, `"key":`); i >= 0 { // a digest with the topic's random secret
				source.Origin = source.Origin[:i] + source.Origin[i+strings.Index(source.Origin[i:], `"contents"`):]
			}
			stored, _ := json.Marshal(source)
			fmt.Fprintf(&got, "%+v\n  error: %v\n  requests: %d\n  cursor: %s\n", answer, err, counted.Snapshot().Requests(), stored)
		}
		fmt.Fprintln(&got, strings.Join(w.log(), "\n"))
	}
	const file = "testdata/pinned.txt"
	if *pin {
		if err := os.WriteFile(file, got.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	gotLines, wantLines := strings.Split(got.String(), "\n"), strings.Split(string(want), "\n")
	for i := range min(len(gotLines), len(wantLines)) {
		if gotLines[i] != wantLines[i] {
			t.Errorf("line %d:\n got %s\nwant %s", i+1, gotLines[i], wantLines[i])
		}
	}
	if len(gotLines) != len(wantLines) {
		t.Errorf("got %d lines, want %d", len(gotLines), len(wantLines))
	}
}
