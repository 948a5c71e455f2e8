package backfill_test

import (
	"context"
	"errors"
	"reflect"
	"testing"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/backfill"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAPlanHasFourRoundsWithATaskForEachSplitByDefault(t *testing.T) {
	f := newFixture(t, files(`{"id":1}`, `{"id":22}`))
	f.newPlan(0)
	if want := (backfill.Plan{ID: f.plan.ID, Tasks: 2, Splits: 2, Bytes: 19}); f.plan != want {
		t.Errorf("got %+v, want %+v", f.plan, want)
	}
	if got := f.plan.Rounds(); !reflect.DeepEqual(got, [][]int{{0, 1}, {2, 3}, {4, 5}, {6, 7}}) {
		t.Errorf("the rounds are %v", got)
	}
	if name, err := backfill.SourceOf(t.Context(), f.Topic.Topic, f.plan.ID); name != f.match.Name || err != nil {
		t.Errorf("the source is %q, %v", name, err)
	}
	for id, want := range map[manifest.JobID]bool{f.plan.ID: true, manifest.JobID(f.NewID()): false} {
		if got, err := backfill.IsBackfill(t.Context(), f.Topic.Topic, id); got != want || err != nil {
			t.Errorf("IsBackfill of %s: got %t, %v", id, got, err)
		}
	}
}

func TestThereIsNoPlanIfTheTopicLacksNothing(t *testing.T) {
	f := newFixture(t, nil)
	before := f.Head().Version
	f.newPlan(2)
	if f.plan != (backfill.Plan{}) || f.Head().Version != before {
		t.Errorf("got %+v in version %d", f.plan, f.Head().Version)
	}
}

func TestAPlanIsRefusedIfItsFirstTaskWouldFail(t *testing.T) {
	f := newFixture(t, files(`{"no":1}`, `{"id":2}`))
	_, err := backfill.New(t.Context(), f.Topic.Topic, f.env, f.match, 1)
	if !errors.Is(err, ingest.ErrBadInput) || f.Head().UnfinishedBackfill() != "" {
		t.Errorf("got %v", err)
	}
}

// voidingEvents make a plan void. The topic has the rows of the first of threeFiles.
var voidingEvents = map[string]func(*fixture){
	"a newer plan": func(f *fixture) {
		first := f.plan
		f.newPlan(1)
		f.plan = first
	},
	"another import": func(f *fixture) { f.Add(`{"key":"9","value":"x"}`) },
	"an erasure": func(f *fixture) {
		_, err := erase.Keys(context.Background(), f.Topic.Topic, [][]byte{[]byte("1")}, erase.Settings{})
		f.Must(err)
	},
	"a collection": func(f *fixture) {
		c, err := f.PlanCollection(context.Background(), manifest.Keep{Versions: 100, MinJob: manifest.JobID(f.NewID())})
		f.Must(err)
		f.Must(c.Commit(context.Background(), manifest.Change{}))
	},
	"other options":  func(f *fixture) { f.env.Entry = "another entry" },
	"other settings": func(f *fixture) { f.Set("fold=first") },
	"a deleted plan": func(f *fixture) { f.Must(f.DeleteCheckpoints(context.Background(), f.plan.ID)) },
}

func plannedBehindRows(t *testing.T) *fixture {
	f := newFixture(t, threeFiles()[:1])
	f.sync()
	f.source.parts, f.source.skipped = threeFiles(), 1
	f.newPlan(1)
	return f
}

func isVoid(err error) bool {
	return errors.Is(err, backfill.ErrVoid) && errors.Is(err, manifest.ErrConflict)
}

func TestAVoidPlanCannotBeOpened(t *testing.T) {
	for name, happen := range voidingEvents {
		t.Run(name, func(t *testing.T) {
			f := plannedBehindRows(t)
			happen(f)
			if _, err := f.tryOpen(); !isVoid(err) {
				t.Errorf("got %v", err)
			}
		})
	}
}

func TestAProcessNoticesThatItsPlanHasBecomeVoid(t *testing.T) {
	for _, name := range []string{"a newer plan", "another import", "an erasure", "a collection"} {
		t.Run(name, func(t *testing.T) {
			f := plannedBehindRows(t)
			f.do(0, 1, 2, 3)
			committer := f.open()
			voidingEvents[name](f)
			last := f.Head().Last
			if _, err := committer.Commit(t.Context()); !isVoid(err) || f.Head().Last != last {
				t.Errorf("got %v, and the last entry has gone from %s to %s", err, last, f.Head().Last)
			}
		})
	}
}
