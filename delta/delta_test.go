package delta

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow-go/v18/arrow"

	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

var (
	ctx    = context.Background()
	start  = time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	schema = arrow.NewSchema([]arrow.Field{{Name: "n", Type: arrow.PrimitiveTypes.Int64}}, nil)
)

// commit adds file n, deletes a row of the one before, and removes the one before that.
func commit(t *testing.T, table *Table, s *State, n int) *State {
	t.Helper()
	id := fmt.Sprint("commit ", n)
	f := &File{Path: fmt.Sprintf("part-%d.parquet", n), Size: 10}
	f.SetRows(5)
	c := Change{ID: id, Time: start.Add(time.Duration(n) * time.Hour), Schema: schema, Name: "t", App: "test", AppVersion: int64(n), Add: []*File{f}}
	for _, old := range s.Files {
		c.Remove = append(c.Remove, old)
		if old.Vector == nil {
			marked := *old
			vector, err := NewVectors(id).Add(roaring64.BitmapOf(uint64(n % 5)))
			if err != nil {
				t.Fatal(err)
			}
			marked.Vector = vector
			c.Add = append(c.Add, &marked)
		}
	}
	next, err := table.Commit(ctx, s, c)
	if err == nil {
		err = table.Maintain(ctx, next, c.Time)
	}
	if err != nil {
		t.Fatal(err)
	}
	return next
}

func latest(t *testing.T, table *Table) (*State, string) {
	t.Helper()
	s, err := table.Latest(ctx)
	if err != nil {
		t.Fatal(err)
	}
	text, err := json.Marshal([]any{s.Version, s.Files, s.neededRemoves(slices.Collect(maps.Values(s.withAllRemoves().removed))), s.metadata, s.protocol, s.txns})
	if err != nil {
		t.Fatal(err)
	}
	return s, string(text)
}

func TestACheckpointHasWhatTheCommitsHave(t *testing.T) {
	store := new(mem.Store)
	table := &Table{Objects: store}
	s, _ := latest(t, table)
	for n := range 25 {
		s = commit(t, table, s, n)
	}
	_, withCheckpoint := latest(t, table)
	for e, err := range store.List(ctx, logFolder, "") {
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(e.Key, ".json") {
			store.Delete(ctx, e.Key)
		}
	}
	s, fromCommits := latest(t, table)
	if withCheckpoint != fromCommits || len(s.Files) != 2 || s.Version != 24 {
		t.Errorf("with checkpoint\n%s\nfrom commits\n%s", withCheckpoint, fromCommits)
	}
}

// TestChangesOfOthersCount: properties are kept and used, and a table that needs something unknown
// is not written.
func TestTheProtocolFollowsTimesWithoutAZone(t *testing.T) {
	zoneless := arrow.NewSchema([]arrow.Field{{Name: "list", Type: arrow.ListOf(&arrow.TimestampType{Unit: arrow.Microsecond})}}, nil)
	table := &Table{Objects: new(mem.Store)}
	for i, step := range []struct {
		change Change
		want   string
	}{
		{Change{Schema: schema}, "{3 7 [deletionVectors] [deletionVectors]}"},
		{Change{Schema: zoneless}, "{3 7 [deletionVectors timestampNtz] [deletionVectors timestampNtz]}"},
		{Change{Schema: schema}, "{3 7 [deletionVectors timestampNtz] [deletionVectors timestampNtz]}"},
		{Change{Schema: schema, DropVectors: true}, "{1 2 [] []}"},
		{Change{Schema: zoneless}, "{3 7 [timestampNtz] [appendOnly invariants timestampNtz]}"},
	} {
		s, _ := latest(t, table)
		step.change.ID, step.change.Time = fmt.Sprint(i), start
		if _, err := table.Commit(ctx, s, step.change); err != nil {
			t.Fatal(err)
		}
		if s, _ = latest(t, table); fmt.Sprint(*s.protocol) != step.want {
			t.Errorf("step %d: got %v, want %s", i, *s.protocol, step.want)
		}
	}
}

func TestChangesOfOthersCount(t *testing.T) {
	store := new(mem.Store)
	table := &Table{Objects: store}
	s, _ := latest(t, table)
	s = commit(t, table, s, 0)
	changed := *s.metadata
	changed.Configuration = map[string]string{"delta.deletedFileRetentionDuration": "interval 2 days", "theirs": "1"}
	put := func(a action) {
		t.Helper()
		body, err := json.Marshal(a)
		if err == nil {
			err = store.Put(ctx, versionKey(s.Version+1), strings.NewReader(string(body)))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	put(action{Metadata: &changed})
	if _, err := table.Commit(ctx, s, Change{Schema: schema}); !errors.Is(err, ErrConflict) {
		t.Errorf("a commit to an old state: got %v, want ErrConflict", err)
	}
	s, _ = latest(t, table)
	s = commit(t, table, s, 1)
	if got := s.retention("delta.deletedFileRetentionDuration", 0); got != 48*time.Hour || s.Property("theirs") != "1" {
		t.Errorf("files are kept for %v, and the properties are %v", got, s.metadata.Configuration)
	}
	put(action{Protocol: &protocol{3, 7, []string{"columnMapping"}, []string{"columnMapping"}}})
	if _, err := table.Latest(ctx); !errors.Is(err, ErrUnsupported) {
		t.Errorf("an unknown feature: got %v, want ErrUnsupported", err)
	}
}

// alter commits other metadata, as another engine does.
func alter(t *testing.T, table *Table, s *State, change func(*metadata)) *State {
	t.Helper()
	m := *s.metadata
	change(&m)
	s, err := table.commit(ctx, s, []action{{Metadata: &m}}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

func TestCommentsStayAndRulesAreObeyed(t *testing.T) {
	table := &Table{Objects: new(mem.Store)}
	s, _ := latest(t, table)
	s = alter(t, table, commit(t, table, s, 0), func(m *metadata) {
		m.Schema = strings.NewReplacer("{}", `{"comment":"count"}`, "true", "false").Replace(m.Schema)
	})
	if s = commit(t, table, s, 1); !strings.Contains(s.metadata.Schema, `"comment":"count"`) || fmt.Sprint(s.Required()) != "[[n]]" {
		t.Errorf("the schema is %s", s.metadata.Schema)
	}
	for name, value := range map[string]string{"delta.appendOnly": "true", "delta.constraints.small": "n < 5", "delta.columnMapping.mode": "name"} {
		s = alter(t, table, s, func(m *metadata) { m.Configuration = map[string]string{name: value} })
		if _, err := table.Commit(ctx, s, Change{Schema: schema, Remove: []*File{{Path: "part-1.parquet"}}}); !errors.Is(err, ErrUnsupported) {
			t.Errorf("%s: got %v, want ErrUnsupported", name, err)
		}
	}
}

func TestLogCleanupKeepsWhatTimeTravelNeeds(t *testing.T) {
	now := start
	table := &Table{Objects: &mem.Store{Now: func() time.Time { return now }}}
	s, _ := latest(t, table)
	for n := range 20 {
		if n == 13 {
			now = now.Add(40 * 24 * time.Hour)
		}
		s = commit(t, table, s, n)
	}
	f, err := table.list(ctx, s)
	if v, end := logObject(f.log[0].Key); err != nil || v != 9 || end != checkpointEnd || len(f.log) != 13 {
		t.Errorf("the log is %v, %v; want all from checkpoint 9 on", f.log, err)
	}
	now = now.Add(31 * 24 * time.Hour) // without a commit
	if err := table.Maintain(ctx, s, now); err != nil {
		t.Fatal(err)
	}
	f, err = table.list(ctx, s)
	if v, _ := logObject(f.log[0].Key); err != nil || v != 19 || !s.Due(now).IsZero() {
		t.Errorf("the idle log is %v, %v; want all from checkpoint 19 on", f.log, err)
	}
}

func TestVectorsOfOtherEnginesAreKnown(t *testing.T) {
	s := &State{metadata: &metadata{ID: "table"}}
	for n := range 500 {
		v, err := s.NewVectors(fmt.Sprint(n)).Add(roaring64.BitmapOf(1))
		if err != nil || s.IsAltered(&File{Stats: "{}", Vector: v}) {
			t.Fatalf("vector %d counts as that of another engine; %v", n, err)
		}
	}
	for _, v := range []*Vector{{Storage: "i"}, {Storage: "u", Path: encode85([]byte{6: 0x41, 8: 0x91, 15: 1})}} {
		if !s.IsAltered(&File{Stats: "{}", Vector: v}) {
			t.Errorf("%+v counts as one of this package", v)
		}
	}
}

func TestACommitIntoAPurgedLogDoesNotCount(t *testing.T) {
	table := &Table{Objects: new(mem.Store)}
	s, _ := latest(t, table)
	slow := commit(t, table, s, 0)
	if err := table.Purge(ctx, commit(t, table, commit(t, table, slow, 1), 2)); err != nil {
		t.Fatal(err)
	}
	if _, err := table.Commit(ctx, slow, Change{Schema: schema}); !errors.Is(err, ErrOvertaken) {
		t.Errorf("got %v, want ErrOvertaken", err)
	}
}
