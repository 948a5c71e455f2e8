package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// Each benchmark runs with next to no rows and ends with its line of JSON.
func TestBenchmarks(t *testing.T) {
	tier.Third(t)
	rounds = 1
	for _, b := range benchmarks {
		if b.slow {
			continue
		}
		t.Run(b.name, func(t *testing.T) {
			t.Parallel()
			var out bytes.Buffer
			if err := run(t.Context(), &out, []string{b.name, "--rows", fmt.Sprint(min(b.rows, 640))}); err != nil {
				t.Fatal(err)
			}
			lines := bytes.Split(bytes.TrimSpace(out.Bytes()), []byte("\n"))
			var got struct {
				Name   string
				Ratio  float64
				Detail struct{ Results []any }
			}
			if err := json.Unmarshal(lines[len(lines)-1], &got); err != nil || got.Name != b.name || got.Ratio <= 0 || len(got.Detail.Results) == 0 {
				t.Errorf("the last line is %+v, %v\n%s", got, err, out.Bytes())
			}
		})
	}
}

// The rows are enough for the lists of a manifest to have nodes, and for a key index to have several pages.
func TestCountsKeepTheirBounds(t *testing.T) {
	tier.Slow(t)
	rounds = 1
	for name, rows := range map[string]string{"growth": "2000", "news": "30000", "incremental": "10000", "requests": "10000", "small-job": "32000"} {
		var out bytes.Buffer
		if err := run(t.Context(), &out, []string{name, "--rows", rows}); err != nil {
			t.Errorf("%s: %v\n%s", name, err, out.Bytes())
		}
	}
}

// The cycles are enough for roll-ups, joins of compacted segments, and three checkpoints of the table.
func TestCyclesOfSyncMakeNoNeedlessRequests(t *testing.T) {
	tier.Slow(t)
	l, err := startChangeLog(kfake.SeedTopics(12, "busy"))
	if err != nil {
		t.Fatal(err)
	}
	defer l.close()
	cycles, err := l.busyCycles(t.Context(), new(mem.Store), 32)
	if err != nil {
		t.Fatal(err)
	}
	var r report
	r.addCycles(cycles)
	if r.passed != nil {
		t.Errorf("%v\n%+v", r.passed, cycles)
	}
}
