package ingest_test

import (
	"bytes"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// killAt fails call n in some way, and all later ones before they are made. So the run cannot even clean up.
func killAt(n int64, f fault.Fault) fault.Hook {
	return func(op fault.Op) fault.Fault {
		switch {
		case op.N < n:
			return fault.None
		case op.N == n:
			return f
		}
		return fault.Before
	}
}

func TestEachRowOfBatchesIsInOnceWhicheverCallFails(t *testing.T) {
	tier.Slow(t)
	mishaps := []struct {
		name  string
		hook  func(int64, fault.Fault) fault.Hook
		fault fault.Fault
	}{
		{"a failure", fault.At, fault.Before}, {"a kill after", killAt, fault.After}, {"a late request", fault.At, fault.Late},
		{"a lost answer", fault.At, fault.After}, {"a kill before", killAt, fault.Before},
	}
	mishaps = mishaps[:tier.Depth(t, 3, len(mishaps))]
	step := int64(tier.Rounds(t, 7, 1, 1))
	eachBulkFile(t, func(t *testing.T, f *bulkFile) {
		file := f.encode(t, bulkRows)
		for i, mishap := range mishaps {
			for n := int64(i) % step; ; n += step {
				what := fmt.Sprintf("%s at call %d", mishap.name, n)
				topic := testtopic.New(t, bulkSegments)
				store := &turning{Store: topic.Store} // the topic is opened before the faults begin
				opened := topic.Through(store)
				faulty := fault.New(topic.Store, mishap.hook(n, mishap.fault))
				store.Store = faulty

				r, batches, err := f.run(t.Context(), opened, file)
				if faulty.Injected() == 0 {
					if err != nil || r.Version < 4 || batches < 20 {
						t.Fatalf("without a fault, the run came to %s, %v, with %d batches", brief(r), err, batches)
					}
					break
				}
				in := f.rowsIn(t, what, topic)
				isKnown := !errors.Is(err, manifest.ErrUnknown)
				if (err == nil && in != bulkRows) || int(r.Messages) > in || (isKnown && int(r.Messages) != in) {
					t.Fatalf("%s: the run came to %s, %v, and %d rows are in", what, brief(r), err, in)
				}
				if err := faulty.Deliver(t.Context()); err != nil && !errors.Is(err, objstore.ErrExists) {
					t.Fatal(err)
				}
				f.finish(t, what, topic, file)
			}
		}
	})
}

// A run compares the first 2^19 lines that its source has counted one by one. It passes the others as batches, too.
func TestBatchesThatAKilledRunHasAddedAreCheckedAndPassedOver(t *testing.T) {
	tier.Slow(t)
	const count = 640_000
	file := []byte("id\n")
	for i := range count {
		file = fmt.Appendf(file, "k%d\n", i)
	}
	f := bulkFile{format: format.Settings{Name: format.CSV, Key: "id"}}
	topic := testtopic.New(t, "segment_bytes=2MiB", "batch_bytes=16KiB")

	var isDead atomic.Bool
	killed := topic.Through(fault.New(topic.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.Contains(op.Key, "/m/") && topic.Head().Last.Entry > 580_000 {
			isDead.Store(true)
		}
		if isDead.Load() {
			return fault.Before
		}
		return fault.None
	}))
	first, _, err := f.run(t.Context(), killed, file)
	if err == nil {
		t.Fatalf("the run was not killed: %s", brief(first))
	}

	changed := bytes.Replace(file, []byte("\nk560000\n"), []byte("\nx560000\n"), 1)
	if r, _, err := f.run(t.Context(), topic.Topic, changed); !errors.Is(err, ingest.ErrBadInput) || r.Messages > 0 {
		t.Fatalf("a file with a changed row came to %s, %v", brief(r), err)
	}

	var counter batchCounter
	r, err := ingest.Run(t.Context(), topic.Topic, bytes.NewReader(file), ingest.Settings{Source: "file", Format: f.format, Observer: &counter})
	if err != nil || r.Duplicates != first.Messages || r.Messages != count-first.Messages || counter.passedOver == 0 {
		t.Fatalf("behind %d rows, the next run came to %s, %v, and has passed over %d batches", first.Messages, brief(r), err, counter.passedOver)
	}
	next := 0
	for _, s := range testtopic.Tier(topic.Head().Originals).All() {
		for _, m := range topic.Rows([]*manifest.Segment{s}) {
			if want := fmt.Sprint("k", next); string(m.Key) != want {
				t.Fatalf("%s has the key %s, want %s", m.Position, m.Key, want)
			}
			next++
		}
	}
	if next != count {
		t.Errorf("the topic has %d of %d rows", next, count)
	}
}
