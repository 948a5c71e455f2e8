package ledgerfold_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// agingTopic is a topic of which no earlier version is kept.
type agingTopic struct {
	*testtopic.Topic
	t              *testing.T
	writer, reader *ledgerfold.Topic // the reader fails the test if it writes
}

func newAgingTopic(t *testing.T, settings ...string) *agingTopic {
	a := &agingTopic{Topic: testtopic.New(t, settings...), t: t}
	readOnly := fault.New(a.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put || op.Verb == fault.Delete {
			t.Errorf("time travel has changed the store: %v", op)
		}
		return fault.None
	})
	var err error
	a.writer, err = ledgerfold.New(a.Store, a.Env()).Topic(t.Context(), a.Name())
	a.Must(err)
	a.reader, err = ledgerfold.New(readOnly, a.Env()).Topic(t.Context(), a.Name())
	a.Must(err)
	return a
}

// cycle lets two days pass, adds lines, compacts and collects. It returns the time.
func (a *agingTopic) cycle(lines ...string) time.Time {
	ctx := a.t.Context()
	a.Now = a.Now.Add(48 * time.Hour)
	a.Add(lines...)
	_, err := a.writer.Compact(ctx)
	a.Must(err)
	plan, err := a.PlanCollection(ctx, manifest.Keep{Since: a.Now})
	a.Must(err)
	a.Must(plan.Commit(ctx, manifest.Change{}))
	a.Must(plan.Delete(ctx, func(manifest.Garbage) {}))
	return a.Now
}

func (a *agingTopic) wantAsOf(at time.Time, view readerlib.View, want ...string) {
	a.t.Helper()
	r, err := readerlib.Open(a.t.Context(), a.reader.Manifest(), readerlib.Options{View: view, Version: readerlib.AsOf(at)})
	a.Must(err)
	if !r.IsReplayed() {
		a.t.Fatalf("the version of %s is still kept", at)
	}
	var got []segments.Message
	for m, err := range r.Messages(a.t.Context()) {
		a.Must(err)
		got = append(got, m)
	}
	a.Want(got, want...)
}

func TestThePastKnowsWhenADeleteStoppedHidingLateEvents(t *testing.T) {
	a := newAgingTopic(t, "order=event_time")
	a.cycle(`{"key":"a","value":null,"event_time":"1970-01-01T00:00:09Z"}`)
	hidden := a.cycle("1:0 a=late event=1") // the delete wins, and then expires
	shown := a.cycle("2:0 a=later event=2")
	a.cycle("3:0 a=new event=3")
	a.wantAsOf(hidden, readerlib.Compacted)
	a.wantAsOf(shown, readerlib.Latest, "2:0 a=later event=2")
}

func TestThePastHasTheValuesThatHadNotExpiredYet(t *testing.T) {
	a := newAgingTopic(t, "value_retention=3d")
	a.cycle("0:0 a=1")
	second, third := a.cycle("1:0 b=1"), a.cycle("2:0 c=1")
	a.cycle("3:0 a=2")
	a.wantAsOf(second, readerlib.Latest, "0:0 a=1", "1:0 b=1")
	a.wantAsOf(third, readerlib.Latest, "1:0 b=1", "2:0 c=1")
}

func TestAnEventTableKeepsItsPastAfterATrim(t *testing.T) {
	a := newAgingTopic(t, "fold=all")
	first := a.cycle("0:0 a=1", "0:1 a=2")
	a.cycle("1:0 a=3")
	a.cycle("2:0 a=4")
	a.Apply(manifest.Trim{Through: segments.At(1, 0)})
	a.cycle("3:0 a=5")
	a.wantAsOf(first, readerlib.Compacted, "0:0 a=1", "0:1 a=2")
	a.wantAsOf(first, readerlib.Latest, "0:1 a=2")
}

func TestATimeThatTheTimelineLacksIsNotGuessed(t *testing.T) {
	a := newAgingTopic(t)
	lost := a.cycle("0:0 a=1")
	known := a.cycle("1:0 a=2")
	for e, err := range a.Store.List(t.Context(), string(a.ID())+"/timeline/", "") {
		a.Must(err)
		a.Must(a.Store.Delete(t.Context(), e.Key))
	}
	a.cycle("2:0 a=3")
	_, err := a.reader.AsOf(lost).Get(t.Context(), []byte("a"))
	refusal, ok := errors.AsType[*readerlib.UnknownStateError](err)
	if !ok || !errors.Is(err, ledgerfold.ErrUnknownState) || !refusal.Earliest.Equal(known) {
		t.Errorf("got %v, want a refusal that names %s", err, known)
	}
	a.wantAsOf(known, readerlib.Latest, "1:0 a=2")
}

func TestARefusalNamesATimeThatWorksAmongOthersThatDoNot(t *testing.T) {
	a := newAgingTopic(t)
	lost := a.cycle("0:0 a=0")
	a.cycle("1:0 a=1")
	tagged := a.cycle("2:0 a=2")
	a.Must(a.writer.Manifest().Tag(t.Context(), "kept", a.Head().Version, false))
	for i := 3; i < 10; i++ {
		a.cycle(fmt.Sprintf("%d:0 a=%[1]d", i))
	}
	a.Apply(manifest.Trim{Through: segments.At(8, 0)})
	_, err := a.reader.AsOf(lost).Get(t.Context(), []byte("a"))
	refusal, ok := errors.AsType[*readerlib.UnknownStateError](err)
	if !ok || !refusal.Earliest.Equal(tagged) {
		t.Errorf("got %v, want a refusal that names %s", err, tagged)
	}
}

func TestThePastMergesMoreValuesThanFitIntoMemory(t *testing.T) {
	tier.Slow(t)
	const keys = 2500
	ctx, a := t.Context(), newAgingTopic(t, "fold=partial")
	padding := strings.Repeat("x", 4000)
	update := func(field, text string) time.Time {
		var lines []string
		for i := range keys {
			lines = append(lines, fmt.Sprintf(`{"key":"%d","value":{%q:"%[1]d%[3]s"}}`, i, field, text))
		}
		return a.cycle(lines...)
	}
	first, second := update("a", padding), update("b", "")
	update("a", "new")

	count := 0
	check := func(m ledgerfold.Message, err error) {
		a.Must(err)
		count++
		if want := fmt.Sprintf(`{"b":"%s","a":"%[1]s%s"}`, m.Key, padding); string(m.Value) != want {
			t.Fatalf("got %.40s, want %.40s", m.Value, want)
		}
	}
	check(a.reader.AsOf(second).Get(ctx, []byte("1234")))
	for m, err := range a.reader.AsOf(second).Latest(ctx) {
		check(m, err)
	}
	for c, err := range a.reader.AsOf(first).Changes(ctx, second) {
		check(c.Message, err)
	}
	for _, err := range a.reader.AsOf(second).Read(ctx, ledgerfold.Earliest()) {
		a.Must(err)
		count++
	}
	if count != 1+4*keys {
		t.Errorf("got %d messages, want %d", count, 1+4*keys)
	}
}
