package manifest_test

import (
	"fmt"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/testtopic"
	"github.com/ledgerfold/ledgerfold/manifest"
)

func wantPoints(t *testing.T, m *manifest.Manifest, want ...string) {
	t.Helper()
	var got []string
	for _, p := range m.Points {
		got = append(got, fmt.Sprintf("%s=%s", p.Through, p.Source))
	}
	if !slices.Equal(got, want) {
		t.Fatalf("the points are %q, want %q", got, want)
	}
}

func reachPoint(w *testtopic.Topic, position string) *manifest.Manifest {
	return w.Apply(manifest.Append{After: w.Head().Last, ConsistentAt: position})
}

func TestOnlyAppendsThatLeaveNoTransactionOpenMakePoints(t *testing.T) {
	w := testtopic.New(t, "layout=rows")
	w.Add("0:0 a=1")
	wantPoints(t, w.Head())
	reachPoint(w, "0/1")
	wantPoints(t, reachPoint(w, "0/2"), "0:0=0/2")
	if got := w.Head().Features(); !slices.Equal(got, []string{"consistent_points"}) {
		t.Errorf("the features are %q", got)
	}
	w.Add("0:1 b=1 txn=1,1")
	w.Add("0:2 c=1")
	wantPoints(t, reachPoint(w, "0/3"), "0:0=0/2")
	w.Add("0:3 commit txn=1,1")
	wantPoints(t, w.Head(), "0:0=0/2", "0:3=")
}

func TestAResyncEndsInThePointOfItsScratchTopic(t *testing.T) {
	scratch, w := testtopic.New(t), testtopic.New(t)
	w.Add("0:0 a=1")
	base := reachPoint(w, "0/1")
	m := w.Apply(manifest.Append{
		After: base.Last, Comparison: &manifest.Comparison{With: base}, Takeover: &manifest.Takeover{From: reachPoint(scratch, "0/9")},
	})
	wantPoints(t, m, "0:0=0/9")
}

func TestManyPointsAreThinnedEvenly(t *testing.T) {
	const imports = 300
	w := testtopic.New(t)
	reachPoint(w, "0/0")
	for i := range imports {
		w.Add(fmt.Sprintf("0:%d a=1", i))
	}
	m := w.Head()
	if n := len(m.Points); n != 64 || m.Points[0].Source != "0/0" || m.Points[n-1].Through != m.Last {
		t.Fatalf("the points are %v", m.Points)
	}
	for i, p := range m.Points[1:] {
		if gap := p.Version - m.Points[i].Version; gap > 3*imports/64 {
			t.Errorf("%d versions before %s have no point", gap, p.Through)
		}
	}
}

func TestOtherWritersMakeNoPointInsideATransactionOfTheDatabase(t *testing.T) {
	w := testtopic.New(t)
	w.Add("0:0 a=1")
	w.Apply(manifest.Append{After: w.Head().Last, Postgres: &manifest.Postgres{Turn: 1}, ConsistentAt: "0/1"})
	w.Apply(manifest.Append{After: w.Head().Last, Postgres: &manifest.Postgres{Turn: 2, Changes: 7}})
	w.Add("0:1 b=1")
	wantPoints(t, w.Head(), "0:0=0/1")
}

func TestAResyncFromAnotherSourceEndsAnUnfinishedSnapshot(t *testing.T) {
	scratch, w := testtopic.New(t, "layout=rows"), testtopic.New(t, "layout=rows")
	w.Add("0:0 a=1")
	base := w.Apply(manifest.Append{After: w.Head().Last, Postgres: &manifest.Postgres{Turn: 1, Copy: manifest.PostgresCopy{IsActive: true}}})
	m := w.Apply(manifest.Append{After: base.Last, Comparison: &manifest.Comparison{With: base}, Takeover: &manifest.Takeover{From: scratch.Head()}})
	if _, isConsistent := m.HorizonPoint(); !isConsistent || len(m.Features()) > 0 {
		t.Errorf("the topic has the cursor %+v and the features %q", m.Postgres, m.Features())
	}
}
