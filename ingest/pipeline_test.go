package ingest_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

type rowShape struct {
	settings  format.Settings
	head, row string
}

var rowShapes = []rowShape{
	{format.Settings{Key: "id"}, "\n", `{"id":"k%d", "a":{"b":["\u00e4\n",%d]},"c":"%s"}`},
	{format.Settings{Name: format.CSV, Key: "id"}, "id,n,text\n", `k%d,%d,"""%s"`},
	{format.Settings{}, "\n", `{"key":"k\t%d","value":{"n": %d},"properties":[{"key":"p","value":"%s"}]}`},
}

// text has so many lines, of which every nth is wrong.
func (s rowShape) text(lines, nth int) string {
	text := []byte(s.head)
	for line := 2; line <= lines; line++ {
		if line%nth == 0 {
			text = append(text, "{wrong\n"...)
		} else {
			text = fmt.Appendf(text, s.row+"\n", line%1000, line, strings.Repeat("x", line%200))
		}
	}
	return string(text)
}

func TestResultsAndErrorsAreTheSameOnAnyNumberOfCores(t *testing.T) {
	tier.Slow(t)
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, shape := range rowShapes {
		text := shape.text(15_000, 3500)
		var want []string
		for _, cores := range []int{1, 2, 7} {
			runtime.GOMAXPROCS(cores)
			w := newWorld(t, "segment_bytes=500KiB", "batch_bytes=100KiB")
			var got []string
			s := ingest.Settings{Format: shape.settings, Source: "s", MaxRejects: 3, Reject: func(_ context.Context, list []segments.Message) error {
				for _, m := range list {
					got = append(got, show(&m))
				}
				return nil
			}}
			result, err := ingest.Run(t.Context(), w.topic, strings.NewReader(text), s)
			if !errors.Is(err, ingest.ErrBadInput) || !strings.HasPrefix(err.Error(), "line 14000: ") || result.Version < 4 || len(got) != 3 {
				t.Fatalf("%d cores: got %s, %d rejects and %v", cores, brief(result), len(got), err)
			}
			got = append(got, brief(result), err.Error(), fmt.Sprint(w.source("s")))
			if got = append(got, w.log()...); cores == 1 {
				want = got
			}
			equal(t, fmt.Sprint(cores, " cores"), got, want)
		}
	}
}

func TestARunAllocatesNothingForARow(t *testing.T) {
	tier.Slow(t)
	const lines = 40_000
	for _, shape := range rowShapes {
		text := shape.text(lines, lines+1)
		allocations := testing.AllocsPerRun(1, func() {
			w := newWorld(t)
			w.must(ingest.Run(t.Context(), w.topic, strings.NewReader(text), ingest.Settings{Format: shape.settings, Source: "s"}))
		})
		if allocations > lines/4 {
			t.Errorf("%s: %v allocations for %d lines", shape.row, allocations, lines)
		}
	}
}

func TestTheNextSegmentFillsDuringACommit(t *testing.T) {
	for _, c := range []struct {
		name      string
		meanwhile func(w *world, lines []string)
		want      string
	}{
		{"alone", func(*world, []string) {}, "ingested 0:0..0:4, 5 messages, 0 duplicates, version 3"},
		{"overtaken", func(w *world, _ []string) { w.must(w.ingest(`{"value":"x"}`)) }, "ingested 1:0..1:4, 5 messages, 0 duplicates, version 4"},
		{"overtaken by the same source", func(w *world, lines []string) { w.must(w.ingestAs("s", lines[:3]...)) }, "ingested 1:0..1:1, 2 messages, 3 duplicates, version 3"},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := newWorld(t, smallest)
			lines := wide(2, `{"value":"a"}`, `{"value":"b"}`, `{"value":"c"}`, `{"value":"d"}`, `{"value":"e"}`)
			in, out := io.Pipe()
			go io.WriteString(out, text(lines[:3]))
			topic := w.through(&between{Store: w.store, do: func() {
				_, _ = io.WriteString(out, text(lines[3:])) // a deadlock, unless the run reads on
				out.Close()
				synctest.Wait()
				c.meanwhile(w, lines)
			}})
			t.Log(c.name)
			wantResult(t, w.must(ingest.Run(t.Context(), topic, in, ingest.Settings{Source: "s"})), c.want)
			if again := w.must(w.ingestAs("s", lines...)); again.Duplicates != 5 {
				t.Errorf("again: %s", brief(again))
			}
			w.wantNoOrphans()
		})
	}
}

func TestSegmentsFitIntoTheMemoryOfTheProcess(t *testing.T) {
	w, shape := newWorld(t), rowShapes[0]
	s := ingest.Settings{Format: shape.settings, MaxMemory: 8 << 20}
	if r := w.must(ingest.Run(t.Context(), w.topic, strings.NewReader(shape.text(10_000, 10_001)), s)); r.Version != manifest.Version(3) {
		t.Errorf("got %s, want three segments of at most 1 MiB", brief(r))
	}
}
