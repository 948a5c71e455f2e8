package delta

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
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
	tier.Slow(t)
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

type ownsAll struct{}

func (ownsAll) Owns(context.Context, objstore.Entry) (bool, error) { return true, nil }

func TestFilesWhoseRemovesAreDamagedStayForTheRetention(t *testing.T) {
	now := start
	store := &mem.Store{Now: func() time.Time { return now }}
	table := &Table{Objects: store}
	const old = "part-0-0.parquet"
	if err := store.Put(ctx, old, strings.NewReader("rows")); err != nil {
		t.Fatal(err)
	}
	replaceAll(t, table, 0, 1, now)
	now = now.Add(30 * 24 * time.Hour) // so the file is old when it is removed
	for n := 1; n < 15; n++ {
		replaceAll(t, table, n, 1, now)
	}

	s, _ := latest(t, table)
	body := bytes.Clone(s.stored.checkpoint)
	file, err := parquet.OpenFile(bytes.NewReader(body), int64(len(body)))
	if err != nil {
		t.Fatal(err)
	}
	for _, column := range file.Metadata().RowGroups[1].Columns {
		body[column.MetaData.DataPageOffset+column.MetaData.TotalCompressedSize-1] ^= 1
	}
	key := checkpointKey(s.checkpoint)
	if err := errors.Join(store.Delete(ctx, key), store.Put(ctx, key, bytes.NewReader(body))); err != nil {
		t.Fatal(err)
	}

	collect := func() (isKept bool) {
		s, _ := latest(t, table)
		if err := table.maintain(ctx, s.WithOwner(ownsAll{}), now); err != nil {
			t.Fatal(err)
		}
		_, err := store.Get(ctx, old, 100)
		return err == nil
	}
	for day := 1; day <= 9; day++ {
		now = now.Add(24 * time.Hour)
		if isKept := collect(); (day < 7 && !isKept) || (day == 9 && isKept) {
			t.Fatalf("on day %d after its removal, the file is kept: %t", day, isKept)
		}
	}
}

// The file has an expired remove action for an earlier deletion vector, and its last one is in the damaged row group.
func TestAnExpiredRemoveDoesNotStandForALostOne(t *testing.T) {
	now := start
	store := &mem.Store{Now: func() time.Time { return now }}
	table := &Table{Objects: store}
	must := func(err error) {
		if t.Helper(); err != nil {
			t.Fatal(err)
		}
	}
	must(store.Put(ctx, "old.parquet", strings.NewReader("rows")))
	commit := func(c Change, idle int) {
		for range 1 + idle {
			s, err := table.Latest(ctx)
			must(err)
			c.ID, c.Time, c.Schema, c.Name, c.App, c.AppVersion = fmt.Sprint("c", s.Version+1), now, schema, "t", "test", s.Version+2
			s, err = table.Commit(ctx, s, c)
			must(err)
			must(table.Maintain(ctx, s.WithOwner(ownsAll{}), now))
			c = Change{}
		}
	}
	withVector := func(path string, n int) *File {
		f := &File{Path: path, Size: 10, Vector: &Vector{Storage: "u", Path: fmt.Sprintf("%020d", n), Offset: 1, Bytes: 10, Cardinality: 1}}
		f.SetRows(5)
		return f
	}
	first := []*File{withVector("old.parquet", 1)}
	for i := range 300 { // so these remove actions get a row group of their own
		f := withVector(fmt.Sprint("other", i), 1)
		f.Vector = nil
		first = append(first, f)
	}
	last := []*File{withVector("old.parquet", 2)}
	commit(Change{Add: first}, 0)
	commit(Change{Remove: first, Add: last}, 10)
	now = now.Add(6 * 24 * time.Hour)
	commit(Change{}, 9)
	commit(Change{Remove: last}, 10)

	s, _ := latest(t, table)
	body, key := bytes.Clone(s.stored.checkpoint), checkpointKey(s.checkpoint)
	file, err := parquet.OpenFile(bytes.NewReader(body), int64(len(body)))
	must(err)
	groups := file.Metadata().RowGroups
	for _, column := range groups[len(groups)-1].Columns {
		body[column.MetaData.DataPageOffset+column.MetaData.TotalCompressedSize-1] ^= 1
	}
	must(errors.Join(store.Delete(ctx, key), store.Put(ctx, key, bytes.NewReader(body))))
	now = now.Add(36 * time.Hour)
	commit(Change{}, 9)
	_, err = store.Get(ctx, "old.parquet", 100)
	must(err)
}
