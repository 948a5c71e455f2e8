package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/count"
	"github.com/ledgerfold/ledgerfold/objstore/file"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The most that a command may need that has little to do, however much the topic has.
const (
	mostRequests = 8
	mostBytes    = 256 << 10
	mostMemory   = 64 << 20
)

// act is something that people do with a topic often.
type act struct {
	name     string
	requests int64 // at most
	do       func(context.Context, *manifest.Topic) error
}

var acts = []act{
	// The first ingest after a run also leaves a notice for run --all.
	{"ingest 2 messages", mostRequests + 2, ingestLines("", `{"key":"a","value":"1"}`, `{"key":"b","value":"2"}`)},
	{"the same, by a known producer and source", 3 * mostRequests, ingestLines("source-7",
		`{"key":"a","value":"1","producer":"producer-7","sequence":"8"}`, `{"key":"b","value":"2","producer":"producer-7","sequence":"9"}`)},
	{"last-message-id", mostRequests, func(ctx context.Context, t *manifest.Topic) error {
		r, err := readerlib.Open(ctx, t, readerlib.Options{})
		if err == nil {
			_, err = r.LastMessageID(ctx)
		}
		return err
	}},
	{"status", mostRequests, func(ctx context.Context, t *manifest.Topic) error {
		m, err := t.Latest(ctx)
		if err == nil && m.OriginalTotals().Items == 0 {
			err = fmt.Errorf("the topic has no originals")
		}
		return err
	}},
	{"read the last 4 messages", 2 * mostRequests, func(ctx context.Context, t *manifest.Topic) error {
		r, err := readerlib.Open(ctx, t, readerlib.Options{})
		if err != nil {
			return err
		}
		last, err := r.LastMessageID(ctx)
		if err != nil {
			return err
		}
		if err := r.Seek(ctx, readerlib.At(segments.At(last.Ledger-1, 0))); err != nil {
			return err
		}
		for n := int64(0); ; n++ {
			if _, err := r.Next(ctx); err == io.EOF {
				return wantMessages(n, 4)
			} else if err != nil {
				return err
			}
		}
	}},
	{"run over 4 messages", 3 * mostRequests, compactOver(4)},
	{"idle run", mostRequests, compactOver(0)},
	{"trim, nothing to do", mostRequests, func(ctx context.Context, t *manifest.Topic) error {
		_, err := compactor.Trim(ctx, t, compactor.Job{})
		return err
	}},
	{"gc after these", 8 * mostRequests, collectNow},
}

func collectNow(ctx context.Context, t *manifest.Topic) error {
	return collectBut(ctx, t, manifest.Keep{Since: t.Now().Add(time.Hour), Versions: 1, MinJob: t.NewJobID(nil)})
}

// collectBut deletes all garbage but what keep says.
func collectBut(ctx context.Context, t *manifest.Topic, keep manifest.Keep) error {
	c, err := t.PlanCollection(ctx, keep)
	if err == nil {
		err = c.Commit(ctx, manifest.Change{})
	}
	if err == nil {
		err = c.Delete(ctx, func(manifest.Garbage) {})
	}
	return err
}

// compact folds a topic to its end. A run that stops before it is no error, but would be measured as a cheap one.
func compact(ctx context.Context, t *manifest.Topic) error {
	r, err := compactor.Run(ctx, t, compactor.Job{})
	if err == nil && r.Stop != compactor.StopEnd {
		err = fmt.Errorf("the run has stopped at %s: %s", r.Horizon, r.Stop)
	}
	return err
}

func compactOver(messages int64) func(context.Context, *manifest.Topic) error {
	return func(ctx context.Context, t *manifest.Topic) error {
		r, err := compactor.Run(ctx, t, compactor.Job{})
		return cmp.Or(err, wantMessages(r.Rows.In, messages))
	}
}

// wantMessages returns an error if something else was measured than the report says.
func wantMessages(got, want int64) error {
	if got != want {
		return fmt.Errorf("%d messages, want %d", got, want)
	}
	return nil
}

func ingestLines(source string, lines ...string) func(context.Context, *manifest.Topic) error {
	return func(ctx context.Context, t *manifest.Topic) error {
		r, err := ingest.Run(ctx, t, strings.NewReader(strings.Join(lines, "\n")), ingest.Settings{Source: source})
		return cmp.Or(err, wantMessages(r.Messages, int64(len(lines))))
	}
}

// runGrowth does each act on a small topic and on a large one. The ratio is the highest of a
// count against its bound.
func runGrowth(ctx context.Context, dir string, rows int) (report, error) {
	r := report{columns: []string{"act", "segments", "requests", "most", "bytes", "memory"}}
	for _, n := range slices.Compact([]int{min(100, rows), rows}) {
		store, err := file.Open(filepath.Join(dir, fmt.Sprint(n)))
		if err != nil {
			return r, err
		}
		topic, err := grown(ctx, store, n)
		if err != nil {
			return r, err
		}
		for _, a := range acts {
			counted := count.New(store)
			memory, err := heapPeak(func() error {
				t, err := manifest.Open(ctx, counted, topic.Name(), manifest.Env{})
				if err == nil {
					err = a.do(ctx, t)
				}
				return err
			})
			if err != nil {
				return r, fmt.Errorf("%s: %w", a.name, err)
			}
			used := counted.Snapshot()
			bytes := used.BytesRead + used.BytesPut
			r.add(a.name, n, used.Requests(), a.requests, size(bytes), memory)
			r.atMost(a.name+": requests", used.Requests(), a.requests)
			r.atMost(a.name+": bytes", bytes, mostBytes*a.requests/mostRequests)
			r.ratio = max(r.ratio, float64(used.Requests())/float64(a.requests),
				float64(bytes)/float64(mostBytes*a.requests/mostRequests), float64(memory)/mostMemory)
		}
	}
	return r, nil
}

// grown makes a topic with n originals, producers and sources, and a ledger for each original.
// Only the manifest names the originals. They stand for full ones, which are folded to nothing and need no roll-up.
func grown(ctx context.Context, store objstore.Store, n int) (*manifest.Topic, error) {
	t, err := manifest.Create(ctx, store, manifest.NewTopic{Name: "grown"}, manifest.Env{})
	if err != nil {
		return nil, err
	}
	m, err := t.Latest(ctx)
	const together = 1_000_000
	for first := 0; first < n && err == nil; first += together {
		job, now := t.NewJobID(m), segments.MillisOf(t.Now())
		e, last := manifest.Append{After: m.Last}, m.Last
		for i := first; i < min(n, first+together); i++ {
			at := segments.At(int64(i), 0)
			object, index := manifest.SegmentKeys(job, manifest.ObjectName("", i), last)
			e.Segments = append(e.Segments, manifest.Segment{
				Range: segments.Range{After: last, Through: at}, Object: object, Index: index, RowBytes: 100,
				Info: segments.Info{
					Bytes: 4000, SHA256: strings.Repeat("0", 64), Counts: segments.Counts{Messages: 1}, MinPublish: now, MaxPublish: now,
					Index: segments.IndexInfo{Bytes: 500, HeadBytes: 480, HeadSHA256: strings.Repeat("0", 64), FilterBytes: 2},
				},
			})
			e.Ledgers = append(e.Ledgers, segments.Ledger{Ledger: int64(i), MaxPublish: now})
			e.Producers = append(e.Producers, manifest.Producer{
				Name: fmt.Sprint("producer-", i), Epochs: []manifest.Epoch{{Sequence: 7, Position: at, Added: now}},
			})
			e.Sources = append(e.Sources, manifest.Source{Name: fmt.Sprint("source-", i)})
			last = at
		}
		m, err = t.Commit(ctx, manifest.Change{Job: job, Edit: e})
	}
	if err == nil { // the first import after very many sources have come at once sorts them, which no later one repeats
		m, err = t.Commit(ctx, manifest.Change{Edit: manifest.Append{After: m.Last, Sources: []manifest.Source{{Name: "source-last"}}}})
	}
	if err == nil {
		_, err = t.Commit(ctx, manifest.Change{Edit: manifest.Compact{
			From: segments.None, To: m.Last, RolledUp: m.Last,
			Outputs: []manifest.Segment{{Range: segments.Range{After: segments.None, Through: m.Last}}},
		}})
	}
	if err == nil {
		err = collectNow(ctx, t)
	}
	return t, err
}
