package tabletest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/publish"
)

// commitCursor commits an append without rows that has the next turn of a cursor of Postgres.
func (w *world) commitCursor(e manifest.Append, isCopying bool) {
	w.Helper()
	m := w.Head()
	e.After = m.Last
	e.Postgres = &manifest.Postgres{Turn: 1, Copy: manifest.PostgresCopy{IsActive: isCopying}}
	if m.Postgres != nil {
		e.Postgres.Turn = m.Postgres.Turn + 1
	}
	w.Apply(e)
}

// appendRows appends messages, as "a=1", in one segment, and compacts nothing.
func (w *world) appendRows(messages ...string) {
	w.Helper()
	var lines []string
	for _, m := range messages {
		lines = append(lines, fmt.Sprintf("0:%d %s", w.next, m))
		w.next++
	}
	w.Add(lines...)
}

// copyRows appends messages as a snapshot or a repair does that is not complete yet, each in a segment of its own.
func (w *world) copyRows(messages ...string) {
	w.Helper()
	w.commitCursor(manifest.Append{}, true)
	for _, m := range messages {
		w.appendRows(m)
	}
}

// reach completes an import at a position of the source.
func (w *world) reach(position string) {
	w.Helper()
	w.commitCursor(manifest.Append{ConsistentAt: position}, false)
}

// compactOneSegment commits the first step of a compaction that has memory for one original, as a run does that is killed.
func (w *world) compactOneSegment() {
	w.Helper()
	ctx, kill := context.WithCancel(context.Background())
	defer kill()
	job := compactor.Job{Policy: compactor.Policy{FoldBytes: 1}, Observe: func(e compactor.Event) {
		if e.Kind == compactor.Committed {
			kill()
		}
	}}
	if _, err := compactor.Run(ctx, w.Topic.Topic, job); !errors.Is(err, context.Canceled) {
		w.Must(err)
	}
}

// wantState publishes, and compares the state and the source position of the result.
func (w *world) wantState(state publish.State, position string) publish.Result {
	w.Helper()
	r, err := w.publish(w.table)
	w.Must(err)
	if r.State != state || r.SourcePosition != position {
		w.Fatalf("the run is %s at %q, want %s at %q", r.State, r.SourcePosition, state, position)
	}
	return r
}

// AFirstSnapshotMakesNoTableUntilItIsComplete also tests that the last append needs no rows.
func AFirstSnapshotMakesNoTableUntilItIsComplete(t *testing.T, format Format) {
	w := newWorld(t, format)
	w.copyRows("a=1", "b=2")
	w.compact()
	if r := w.wantState(publish.StateAwaitingSnapshot, ""); r.TableVersion != -1 {
		t.Errorf("the table has version %d", r.TableVersion)
	}
	_, err := publish.Run(t.Context(), w.Topic.Topic, w.table, publish.Options{Log: format.Log(w.table, Address), Purge: true})
	w.Must(err)
	if objects := w.objects(); len(objects) > 0 {
		t.Fatalf("the folder of the table has %d objects", len(objects))
	}
	w.reach("0/10")
	w.wantState(publish.StatePublished, "0/10")
	w.check("after the snapshot")
}

// ATableHasOnlyStatesOfItsSource stops compactions anywhere, and compares the table with the state at the position that it names.
func ATableHasOnlyStatesOfItsSource(t *testing.T, format Format) {
	w, random := newWorld(t, format), rand.New(rand.NewPCG(3, 8))
	w.reach("0/0")
	w.wantState(publish.StatePublished, "0/0")
	rows := map[string]string{}
	states := map[string]map[string]string{"0/0": {}}
	shown, waits := "0/0", 0
	for step := range 80 {
		if random.IntN(4) > 0 {
			w.compactOneSegment()
		} else {
			var messages []string
			for i := range 1 + random.Int64N(3) {
				key := fmt.Sprint("k", random.IntN(5))
				messages = append(messages, key+"=1")
				rows[key] = fmt.Sprint("0:", w.next+i)
			}
			position := fmt.Sprintf("0/%X", step+1)
			w.copyRows(messages...)
			w.reach(position)
			states[position] = maps.Clone(rows)
		}
		r, err := w.publish(w.table)
		w.Must(err)
		if r.State == publish.StateAwaitingCompaction {
			waits++
		} else {
			shown = r.SourcePosition
		}
		if got := w.rows(); !maps.Equal(got, states[shown]) {
			t.Fatalf("step %d: the table has %v, and the source had %v at %s", step, got, states[shown], shown)
		}
	}
	if waits == 0 || shown == "0/0" {
		t.Errorf("%d runs have waited, and the table is at %s", waits, shown)
	}
}

// AVersionRecordsItsSourcePosition also tests that a new position alone makes no version.
func AVersionRecordsItsSourcePosition(t *testing.T, format Format) {
	w := newWorld(t, format)
	for _, position := range []string{"0/A", "0/16B3748"} {
		w.copyRows("a=1")
		w.reach(position)
		w.compact()
		w.wantState(publish.StatePublished, position)
		isRecorded := false
		for key, body := range w.objects() {
			text := string(body)
			if strings.Contains(text, fmt.Sprintf("%q:%q", publish.KeySourcePosition, position)) {
				isRecorded = true
				if position != "0/A" && strings.Contains(text, `"metaData"`) {
					t.Errorf("%s changes the metadata", key)
				}
			}
		}
		if !isRecorded {
			t.Errorf("the log lacks the position %s", position)
		}
	}
	w.reach("1/0")
	w.wantState(publish.StateAlreadyPublished, "1/0")
}

// RowsOfOtherWritersArePublishedUnlessARepairIsUnderWay also tests that the horizon waits at the last point.
func RowsOfOtherWritersArePublishedUnlessARepairIsUnderWay(t *testing.T, format Format) {
	w := newWorld(t, format)
	w.reach("0/1")
	w.add("a=1")
	w.wantState(publish.StatePublished, "")
	w.check("after a plain append")

	w.copyRows("b=1")
	w.appendRows("c=1")
	r, err := compactor.Run(t.Context(), w.Topic.Topic, compactor.Job{})
	if err != nil || r.Stop != compactor.StopConsistentPoint {
		t.Fatalf("the compaction stops at %q: %v", r.Stop, err)
	}
	w.purge()
	if rows := w.rows(); len(rows) != 1 {
		t.Fatalf("during the repair the table has %v", rows)
	}
	w.reach("0/2")
	w.compactOneSegment()
	_, err = publish.Run(t.Context(), w.Topic.Topic, w.table, publish.Options{Log: format.Log(w.table, Address), Purge: true})
	if !errors.Is(err, publish.ErrInconsistent) {
		t.Fatalf("a purge between two points: %v", err)
	}
	w.compact()
	w.wantState(publish.StatePublished, "0/2")
	w.check("after the repair")
}

// MinLagStopsAtAPoint tests a min_lag that ends inside an import.
func MinLagStopsAtAPoint(t *testing.T, format Format) {
	w := newWorld(t, format, "min_lag=1h")
	w.copyRows("a=1")
	w.reach("0/1")
	w.copyRows("b=1")
	w.Now = w.Now.Add(2 * time.Hour)
	w.copyRows("c=1")
	w.reach("0/2")
	w.compact()
	if r := w.wantState(publish.StatePublished, "0/1"); r.Rows != 1 {
		t.Errorf("the table has %d rows, want 1", r.Rows)
	}
}

// ATableFromBeforeTheSnapshotCanBePurged tests a topic that had another source first.
func ATableFromBeforeTheSnapshotCanBePurged(t *testing.T, format Format) {
	w := newWorld(t, format)
	w.add("a=1")
	w.mustPublish()
	w.copyRows("b=1")
	w.compact()
	w.purge()
	if rows := w.rows(); !maps.Equal(rows, map[string]string{"a": "0:0"}) {
		t.Errorf("during the snapshot the table has %v", rows)
	}
}

// ADamagedTableIsRepairedAtAPoint loses all files of a table, first while a repair of the source is under way, and then
// while the horizon is between two points.
func ADamagedTableIsRepairedAtAPoint(t *testing.T, format Format) {
	w := newWorld(t, format)
	repair := func() publish.Result {
		for key := range w.objects() {
			if publish.SegmentOf(key) != "" {
				w.Must(w.table.Delete(t.Context(), key))
			}
		}
		r, err := w.run(w.table, publish.Options{Check: publish.CheckSizes})
		w.Must(err)
		return r
	}
	w.copyRows("a=1")
	w.reach("0/1")
	w.compact()
	w.mustPublish()
	w.copyRows("b=1", "c=1")
	w.compact()
	if r := repair(); r.Repaired != 1 || r.SourcePosition != "0/1" || len(w.rows()) != 1 {
		t.Fatalf("during the repair of the source: %+v", r)
	}
	w.reach("0/2")
	w.compactOneSegment()
	if r := repair(); r.State != publish.StateAwaitingCompaction {
		t.Fatalf("between two points: %+v", r)
	}
	w.compact()
	if r := repair(); r.SourcePosition != "0/2" || len(w.rows()) != 3 {
		t.Fatalf("at the next point: %+v", r)
	}
}
