package health

import (
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestEachLostColumnIsAnnouncedOnce(t *testing.T) {
	var announced map[string]string
	for i, step := range []struct{ summary, was string }{{"a is gone", OK}, {"a is gone", ""}, {"a is gone; b is gone", Gone}, {"", Gone}, {"", ""}} {
		topic := Judged{Subject: Subject{Topic: "t"}}
		if step.summary != "" {
			topic.Problems = []Problem{{Kind: Gone, Cause: LostColumn, Summary: step.summary}}
		}
		var changes []Change
		changes, announced = Changes(announced, []Judged{topic}, nil, true)
		if hasChange := len(changes) == 1; hasChange != (step.was != "") || (hasChange && changes[0].Was != step.was) {
			t.Errorf("step %d has the changes %+v, want one from %q", i, changes, step.was)
		}
	}
}

func TestABackfillIsAProblemOnlyOnceItHasStopped(t *testing.T) {
	now := time.Now()
	stale := lag.Status{Sources: []lag.Source{{From: "in/", State: lag.Stale}}, FreshFor: time.Hour}
	for pause, want := range map[time.Duration]int{time.Minute: 0, 2 * time.Hour: 1} {
		st := OfTopic(Facts{Version: &manifest.Manifest{Name: "t"}, Lag: stale, Backfill: &Backfill{UpdatedAt: now.Add(-pause)}, Now: now})
		if len(st.Problems) != want || (want > 0 && st.Problems[0].Cause != StoppedBackfill) {
			t.Errorf("after %s the problems are %+v", pause, st.Problems)
		}
	}
}
