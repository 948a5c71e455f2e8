package ingest_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// partLines fill eight segments of 4 MiB.
func partLines() (lines []string) {
	for i := range 72 {
		lines = append(lines, fmt.Sprintf(`{"key":"k%d","value":"%s"}`, i, strings.Repeat("x", 500<<10)))
	}
	return lines
}

// ingestSlowly adds lines through a store in which each request takes a second. hook can be nil.
func (w *world) ingestSlowly(lines []string, hook fault.Hook) (ingest.Result, error) {
	topic := w.through(fault.New(w.store, func(op fault.Op) fault.Fault {
		time.Sleep(time.Second)
		if hook == nil {
			return fault.None
		}
		return hook(op)
	}))
	return ingest.Run(w.t.(*testing.T).Context(), topic, strings.NewReader(text(lines)), ingest.Settings{Source: "s"})
}

// wantKeys checks that the topic has the keys of partLines once and in order, among so many other messages.
func (w *world) wantKeys(others int) {
	w.t.Helper()
	topic := &testtopic.Topic{TB: w.t, Topic: w.topic}
	next := 0
	for _, m := range topic.Originals() {
		switch string(m.Key) {
		case "other":
			others--
		case fmt.Sprint("k", next):
			next++
		default:
			w.t.Errorf("%s has the key %s, want k%d", m.Position, m.Key, next)
		}
	}
	if next != 72 || others != 0 {
		w.t.Errorf("the topic has %d of 72 messages, and lacks %d others", next, others)
	}
}

func TestSeveralSegmentsAreUploadedAtOnceAndCommittedInOrder(t *testing.T) {
	tier.Bubble(t, func(t *testing.T) {
		w, began := newWorld(t, "segment_bytes=4MiB"), time.Now()
		r := w.must(w.ingestSlowly(partLines(), nil))
		segments, trips := w.latest().OriginalTotals().Items, int64(time.Since(began)/time.Second)
		if segments != 8 || r.Version > 4 || trips > 2*segments {
			t.Errorf("%d segments took %d commits, and %d requests one after the other", segments, r.Version, trips)
		}
		w.wantKeys(0)
		w.wantNoOrphans()
	})
}

func TestSegmentsThatAreOvertakenTogetherAreAddedAgain(t *testing.T) {
	tier.Slow(t)
	for _, isSameSource := range []bool{false, true} {
		for commit := range int64(tier.Rounds(t, 1, 3, 3)) {
			tier.Bubble(t, func(t *testing.T) {
				w, lines, others := newWorld(t, "segment_bytes=4MiB"), partLines(), 0
				var commits atomic.Int64
				w.must(w.ingestSlowly(lines, func(op fault.Op) fault.Fault {
					switch {
					case op.Verb != fault.Put || !strings.Contains(op.Key, "/m/") || commits.Add(1) != commit+1:
					case isSameSource:
						w.must(w.ingestAs("s", lines[:50]...))
					default:
						w.must(w.ingest(`{"key":"other","value":"x"}`))
						others++
					}
					return fault.None
				}))
				w.wantKeys(others)
				w.wantNoOrphans()
			})
		}
	}
}

func TestAFailedPutOfOneSegmentLosesNothing(t *testing.T) {
	tier.Slow(t)
	for _, put := range []int64{0, 1, 3, 6} {
		tier.Bubble(t, func(t *testing.T) {
			w, lines := newWorld(t, "segment_bytes=4MiB"), partLines()
			if _, err := w.ingestSlowly(lines, fault.Rule{N: put, Fault: fault.Denied, Verb: fault.Put, Key: "/d/"}.Hook()); err == nil {
				t.Errorf("put %d has failed without an error", put)
			}
			w.wantNoOrphans()
			w.must(w.ingestAs("s", lines...))
			w.wantKeys(0)
		})
	}
}

func TestTheOrderOfEventTimesIsCheckedForOneSegmentAtATime(t *testing.T) {
	for order, wantsParts := range map[string]bool{"position": false, "event_time": true} {
		tier.Bubble(t, func(t *testing.T) {
			w, lines := newWorld(t, "segment_bytes=4MiB", "order="+order), []string{"id,at,v"}
			for i := range 36 {
				lines = append(lines, fmt.Sprintf("%d,%d,%s", i, 1772600000-i, strings.Repeat("x", 500<<10)))
			}
			topic := w.through(fault.New(w.store, func(fault.Op) fault.Fault {
				time.Sleep(time.Second)
				return fault.None
			}))
			before := w.latest().Version
			settings := ingest.Settings{Format: format.Settings{Name: format.CSV, Key: "id", EventTime: "at"}}
			r := w.must(ingest.Run(t.Context(), topic, strings.NewReader(text(lines)), settings))
			segments, commits := w.latest().OriginalTotals().Items, int64(r.Version-before)
			if hasParts := commits < segments; hasParts != wantsParts {
				t.Errorf("with order=%s, %d segments took %d commits", order, segments, commits)
			}
		})
	}
}
