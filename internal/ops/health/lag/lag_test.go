package lag

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

var start = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// world is a store whose topic orders is synced.
type world struct {
	*testing.T
	store mem.Store
	now   time.Time

	schedule Schedule
}

// cycle runs one after some time.
func (w *world) cycle(after time.Duration, id string, work func(*Board)) {
	w.now = w.now.Add(after)
	b := Open(w.Context(), &w.store, id, w.schedule)
	work(b)
	if _, err := b.Save(w.Context(), w.now); err != nil {
		w.Fatal(err)
	}
	if err := b.Forget(w.Context(), []string{"orders"}, w.now); err != nil {
		w.Fatal(err)
	}
}

func (w *world) imports(from string, left source.Lag, err error) func(*Board) {
	return func(b *Board) { b.Imported("orders", from, w.now, left, err) }
}

// want compares the source, state, records, seconds and cause of each source.
func (w *world) want(want string) {
	w.Helper()
	reports, err := Read(w.Context(), &w.store)
	var m manifest.Manifest
	m.Name = "orders"
	var got []string
	for _, s := range reports.StatusOf(&m, w.now).Sources {
		got = append(got, strings.TrimSpace(fmt.Sprintln(s.From, s.State, s.Records.V, s.Seconds, s.Cause)))
	}
	if strings.Join(got, "; ") != want || err != nil {
		w.Errorf("got %q, %v, want %q", got, err, want)
	}
}

func TestOnlyASourceWithoutProgressIsStuck(t *testing.T) {
	w := &world{T: t}
	bad, unreachable := Cause{Text: "bad input at offset 7"}, Cause{Unreachable, "no broker of Kafka answers"}
	for _, c := range []struct {
		work func(*Board)
		want string
	}{
		{w.imports("k", source.NoLag, nil), "k ok 0 0"},
		{w.imports("k", source.Lag{IsKnown: true, HasMoved: true, Records: 9, Oldest: start.Add(-time.Hour)}, context.DeadlineExceeded), "k behind 9 10800"},
		{w.imports("k", source.Lag{IsKnown: true, Records: 9}, nil), "k stuck 9 7200"},
		{w.imports("k", source.Lag{IsKnown: true, Records: 9}, bad), "k stuck 9 7200 bad input at offset 7"},
		{w.imports("k", source.Lag{}, unreachable), "k stuck 0 7200 no broker of Kafka answers"},
		{func(*Board) {}, "k stale 0 7200"},
	} {
		*w = world{T: t, now: start}
		w.cycle(0, "file", w.imports("k", source.NoLag, nil))
		for range 12 {
			w.cycle(10*time.Minute, "file", c.work)
		}
		w.want(c.want)
		w.cycle(time.Minute, "file", w.imports("k", source.NoLag, nil))
		w.want("k ok 0 0")
	}
}

func TestAnInterruptedImportDoesNotEndAFailure(t *testing.T) {
	w := &world{T: t, now: start}
	w.cycle(0, "file", w.imports("k", source.Lag{IsKnown: true, Records: 9}, Cause{Text: kafka.ErrUnreachable.Error()}))
	for _, left := range []source.Lag{{}, {IsKnown: true, Records: 9}} {
		for _, err := range []error{context.Canceled, context.DeadlineExceeded} {
			w.cycle(0, "file", w.imports("k", left, err))
			w.want("k failing 9 0 no broker of Kafka answers")
		}
	}
	w.cycle(time.Second, "file", w.imports("k", source.Lag{IsKnown: true, HasMoved: true, Records: 4}, context.Canceled))
	w.want("k behind 4 1")

	w.cycle(0, "file", w.imports("k", source.Lag{}, Cause{Text: kafka.ErrUnreachable.Error()}))
	w.cycle(0, "file", w.imports("k", source.Lag{}, nil)) // it has not looked
	w.want("k failing 4 1 no broker of Kafka answers")
	w.cycle(0, "file", w.imports("k", source.Lag{IsKnown: true, Files: 1}, nil)) // it waits for the rest of an export
	w.want("k behind 0 1")
}

func TestADailySyncIsStaleAfterTwoDays(t *testing.T) {
	w := &world{T: t, now: start}
	w.cycle(0, "file", w.imports("k", source.NoLag, nil))
	w.cycle(24*time.Hour, "file", w.imports("k", source.NoLag, nil))
	w.now = w.now.Add(25 * time.Hour)
	w.want("k ok 0 0")
	w.now = w.now.Add(25 * time.Hour)
	w.want("k stale 0 180000")
}

func TestAnEditedFileTakesOverItsSources(t *testing.T) {
	w := &world{T: t, now: start}
	w.cycle(0, "first", w.imports("k", source.Lag{}, Cause{Text: kafka.ErrLost.Error()}))
	w.cycle(time.Minute, "edited", w.imports("k", source.Lag{}, Cause{Text: kafka.ErrLost.Error()}))
	w.want("k failing 0 60 " + kafka.ErrLost.Error())
	w.cycle(time.Minute, "moved", w.imports("new", source.NoLag, nil))
	w.want("new ok 0 0")
	w.cycle(time.Minute, "first", w.imports("k", source.NoLag, nil))
	w.want("k ok 0 0")
}

func TestIdleCyclesSeldomWriteAndLeaveOneObject(t *testing.T) {
	w := &world{T: t, now: start}
	w.cycle(0, "gone", w.imports("k", source.NoLag, nil))
	w.now = w.now.Add(forgetAfter)
	written := make(map[object]bool)
	for range 30 {
		w.cycle(time.Minute, "file", w.imports("k", source.NoLag, nil))
		found, err := load(t.Context(), &w.store, "")
		listed := found.objects
		if len(listed) != 1 {
			t.Fatal(listed, err)
		}
		written[listed[0]] = true
	}
	if len(written) != 3 {
		t.Errorf("%d reports in half an hour, want 3", len(written))
	}
}
