package ingest_test

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// A run keeps a checksum of its lines, and compares it with that of a source which another run has moved on. The other run's commit
// can end at any row of a batch.
func TestARunAcceptsARivalThatEndsInsideABatch(t *testing.T) {
	const count = 300
	lines := []string{"id"}
	for i := range count {
		lines = append(lines, fmt.Sprint("k", i))
	}
	f := bulkFile{format: format.Settings{Name: format.CSV, Key: "id"}}
	for rivalRows := count - 1; rivalRows > count-30; rivalRows-- {
		topic := testtopic.New(t, "batch_bytes=1KiB")
		var rivalErr error
		store := &between{Store: topic.Store, do: func() {
			_, _, rivalErr = f.run(t.Context(), topic.Topic, []byte(text(lines[:1+rivalRows])))
		}}
		r, batches, err := f.run(t.Context(), topic.Through(store), []byte(text(lines)))
		if err := errors.Join(err, rivalErr); err != nil {
			t.Fatalf("behind a rival with %d of %d rows: %v", rivalRows, count, err)
		}
		if int(r.Duplicates) != rivalRows || int(r.Messages) != count-rivalRows || batches == 0 {
			t.Fatalf("behind a rival with %d of %d rows, the run came to %s with %d batches", rivalRows, count, brief(r), batches)
		}
	}
}

// The rival comes before each commit in turn. It has read the same file when that was shorter, or all of it, or it is another
// writer. A short one ends inside the segment that is being committed, or inside the one that fills meanwhile.
func TestEachRowOfBatchesIsInOnceIfTheRunIsOvertaken(t *testing.T) {
	tier.Slow(t)
	step := tier.Rounds(t, 4, 1, 1)
	eachBulkFile(t, func(t *testing.T, f *bulkFile) {
		file := f.encode(t, bulkRows)
		for i, rivalRows := range []int{0, 5, 101, longRow + 1, 402, bulkRows - 1, bulkRows} {
			rivalFile := f.encode(t, rivalRows)
			for commit := i % step; commit < 4; commit += step {
				what := fmt.Sprintf("a rival with %d rows before commit %d", rivalRows, commit)
				topic := testtopic.New(t, bulkSegments)
				var rival ingest.Result
				rivalErr := errors.New("the rival has not run")
				store := &between{Store: topic.Store, n: commit, do: func() {
					if rivalRows == 0 {
						_, rivalErr = ingest.Run(t.Context(), topic.Topic, strings.NewReader(`{"key":"other","value":""}`), ingest.Settings{})
					} else {
						rival, _, rivalErr = f.run(t.Context(), topic.Topic, rivalFile)
					}
				}}
				r, batches, err := f.run(t.Context(), topic.Through(store), file)
				if err := errors.Join(err, rivalErr); err != nil {
					t.Fatalf("%s: %v", what, err)
				}
				if r.Messages+rival.Messages != bulkRows || r.Messages+r.Duplicates != bulkRows || batches == 0 {
					t.Fatalf("%s: the run came to %s with %d batches, and the rival to %s", what, brief(r), batches, brief(rival))
				}
				if in := f.rowsIn(t, what, topic); in != bulkRows {
					t.Fatalf("%s: %d rows are in", what, in)
				}
				f.finish(t, what, topic, file)
			}
		}
	})
}

func TestEachRowOfBatchesIsInOnceIfTwoRunAtOnce(t *testing.T) {
	tier.Slow(t)
	eachBulkFile(t, func(t *testing.T, f *bulkFile) {
		file := f.encode(t, bulkRows)
		for round := range tier.Rounds(t, 2, 5, 5) {
			topic := testtopic.New(t, bulkSegments)
			var runs sync.WaitGroup
			var added, batches atomic.Int64
			for range 2 {
				opened := topic.Through(topic.Store)
				runs.Go(func() {
					r, n, err := f.run(t.Context(), opened, file)
					if err != nil {
						t.Error(err)
					}
					added.Add(r.Messages)
					batches.Add(int64(n))
				})
			}
			runs.Wait()
			what := fmt.Sprint("round ", round)
			if in := f.rowsIn(t, what, topic); in != bulkRows || added.Load() != bulkRows || batches.Load() == 0 {
				t.Fatalf("%s: %d rows are in, and the runs report %d, with %d batches", what, in, added.Load(), batches.Load())
			}
			f.finish(t, what, topic, file)
		}
	})
}
