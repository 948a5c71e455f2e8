package pipeline_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// racedSource is a source of the topic t. After round n it has the rows 0 and 1 with the value n.
type racedSource struct {
	name    string
	options string
	begin   func(w *world) (from string, round func(n int))
}

// inFolder begins a source of local files. round writes them.
func inFolder(round func(w *world, folder string, n int)) func(*world) (string, func(int)) {
	return func(w *world) (string, func(int)) {
		folder := w.TempDir()
		return folder, func(n int) { round(w, folder, n) }
	}
}

func inKafka(partitions int32) func(*world) (string, func(int)) {
	var b broker
	topics := 0
	return func(w *world) (string, func(int)) {
		if b.Cluster == nil {
			b = w.startBroker("BROKER")
		}
		topics++
		b.w = w
		name := fmt.Sprint("t", topics)
		b.create(partitions, name)
		return "kafka://" + b.ListenAddrs()[0] + "/" + name, func(n int) { b.send(name, 2, n) }
	}
}

func rowsOf(n int) string {
	return fmt.Sprintf("{\"id\":0,\"n\":%d,\"pad\":%q}\n{\"id\":1,\"n\":%[1]d}\n", n, strings.Repeat("x", 1100))
}

func racedSources() []racedSource {
	return []racedSource{
		{"merged partitions", "value: debezium", inKafka(2)},
		{"one partition", "value: debezium, partition: 0", inKafka(1)},
		{"new objects", "key: id", func(w *world) (string, func(int)) {
			return "s3://in/t/", func(n int) { w.put(fmt.Sprintf("t/%d.csv", n), fmt.Sprintf("U,0,%d U,1,%[1]d", n)) }
		}},
		{"a growing file", "key: id", inFolder(func(w *world, folder string, n int) {
			f, err := os.OpenFile(filepath.Join(folder, "log.ndjson"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
			w.Must(err)
			_, err = f.WriteString(rowsOf(n))
			w.Must(errors.Join(err, f.Close()))
		})},
		{"dated exports", "key: id, snapshot: true", inFolder(func(w *world, folder string, n int) {
			// Other goroutines of the frozen cycle go on, so the folder must have one whole export at any time.
			written, export := filepath.Join(w.TempDir(), "next"), filepath.Join(folder, fmt.Sprint(n, ".ndjson"))
			w.Must(os.WriteFile(written, []byte(rowsOf(n)), 0o600))
			if n > 1 {
				w.Must(os.Rename(filepath.Join(folder, fmt.Sprint(n-1, ".ndjson")), export))
			}
			w.Must(os.Rename(written, export))
		})},
		{"a replaced export", "key: id, snapshot: true", func(w *world) (string, func(int)) {
			return "s3://in/t.csv", func(n int) { w.put("t.csv", fmt.Sprintf("U,0,%d U,1,%[1]d", n)) }
		}},
	}
}

// retryable are the errors after which a scheduler runs the command again: exit code 4 or 5.
var retryable = []error{
	manifest.ErrConflict, manifest.ErrFenced, manifest.ErrUnknown, manifest.ErrBehind,
	readerlib.ErrSnapshotExpired, delta.ErrConflict, delta.ErrOvertaken,
}

// A cycle is frozen before one of its requests. Meanwhile the source gets new data, and another cycle imports it
// and collects all old versions.
func TestAnOvertakenCycleNeverCallsForAPerson(t *testing.T) {
	tier.Slow(t)
	for _, s := range racedSources() {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			for n, isReached := int64(0), true; isReached; n += int64(tier.Rounds(t, 45, 9, 1)) {
				isReached = raceAt(newWorld(t, ""), s, n)
			}
		})
	}
}

func raceAt(w *world, s racedSource, request int64) (isReached bool) {
	from, round := s.begin(w)
	w.Text = fmt.Sprintf("keep-age: 1h\nverify-every: 1h\nsources: [{from: '%s', topic: t, %s, set: {segment_bytes: 1KiB, batch_bytes: 1KiB, retention: 1m}}]", from, s.options)
	round(1)
	w.Sync("")
	round(2)
	w.Advance(2 * time.Hour) // upkeep is due
	var frozenAt fault.Op
	store := fault.New(w.Store, func(op fault.Op) fault.Fault {
		if op.N == request {
			isReached, frozenAt = true, op
			w.overtake(round)
		}
		return fault.None
	})
	report, err := w.Try(w.Context(), pipeline.Env{Store: store})
	for _, err := range append(report.Errors(), err) {
		isRetryable := slices.ContainsFunc(retryable, func(target error) bool { return errors.Is(err, target) })
		if err != nil && !isRetryable || errors.Is(err, manifest.ErrMissing) && !errors.Is(err, readerlib.ErrSnapshotExpired) {
			w.Errorf("frozen at %+v: %v", frozenAt, err)
		}
	}
	if strings.Contains(w.Logged.String(), "--source") {
		w.Errorf("frozen at %+v, it gives advice: %s", frozenAt, &w.Logged)
	}
	w.Sync("")
	if isReached {
		w.Has("t", "0=3 1=3")
	}
	return isReached
}

// overtake brings round 3 into the topic, and collects what it replaces.
func (w *world) overtake(round func(int)) {
	round(3)
	ctx := context.WithoutCancel(w.Context())
	_, err := w.Try(ctx, pipeline.Env{})
	w.Must(err)
	w.Advance(2 * time.Hour)
	_, err = w.Runner.Trim(ctx, w.Topic("t"))
	w.Must(err)
	_, err = w.Runner.GC(ctx, w.Topic("t"), jobs.GCOptions{Keep: jobs.Ages{}.At(w.Now())})
	w.Must(err)
}
