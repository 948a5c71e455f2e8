package delta

import (
	"fmt"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

// replaceAll commits new files in place of all others, as a new process does.
func replaceAll(t *testing.T, table *Table, n, files int, at time.Time) (removed []string) {
	t.Helper()
	s, err := table.Latest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if len(s.removed) > checkpointEvery*files {
		t.Fatalf("commit %d has decoded %d removes", n, len(s.removed))
	}
	c := Change{ID: fmt.Sprint(n), Time: at, Schema: schema, Name: "t", App: "test", AppVersion: int64(n)}
	for i := range files {
		f := &File{Path: fmt.Sprintf("part-%d-%d.parquet", n, i), Size: 10}
		f.SetRows(5)
		c.Add = append(c.Add, f)
	}
	for _, f := range s.Files {
		c.Remove, removed = append(c.Remove, f), append(removed, f.Path)
	}
	if s, err = table.Commit(ctx, s, c); err == nil {
		err = table.Maintain(ctx, s, at)
	}
	if err != nil {
		t.Fatal(err)
	}
	return removed
}

func TestACommitDecodesNoRemovesOfTheCheckpointWhichStillHasThem(t *testing.T) {
	now := start
	store := &mem.Store{Now: func() time.Time { return now }}
	table := &Table{Objects: store}
	want := make(map[string]bool)
	for n := range 200 {
		now = now.Add(5 * time.Minute) // so some checkpoints come with a collection
		for _, path := range replaceAll(t, table, n, 7, now) {
			want[path] = true
		}
	}
	s, _ := latest(t, table)
	if err := table.writeCheckpoint(ctx, s); err != nil {
		t.Fatal(err)
	}
	body, err := store.Get(ctx, checkpointKey(s.Version), maxLogBytes)
	if err != nil {
		t.Fatal(err)
	}
	actions, err := decodeCheckpoint(body)
	if err != nil {
		t.Fatal(err)
	}
	for _, a := range actions {
		if a.Remove != nil && !want[a.Remove.Path] {
			t.Fatalf("%s is removed twice, or by mistake", a.Remove.Path)
		}
		if a.Remove != nil {
			delete(want, a.Remove.Path)
		}
	}
	if len(want) > 0 {
		t.Errorf("the checkpoint lacks %d removes", len(want))
	}
}
