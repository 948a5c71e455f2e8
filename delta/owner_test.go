package delta

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/objstore/mem"
)

func has(table *Table, key string) bool {
	_, err := table.Objects.Get(ctx, key, 1<<20)
	return err == nil
}

func TestTheOwnerSaysHowLongTheLogStays(t *testing.T) {
	for _, c := range []struct {
		property, value string
		stays           bool
	}{
		{propertyLogCleanup, "true", false},
		{propertyLogCleanup, "FALSE", true},
		{propertyCheckpointRetention, "interval 90 days", true},
		{propertyLogRetention, "interval 5 weeks 6 days", true},
		{propertyLogRetention, "1 day 500 milliseconds", false},
		{propertyLogRetention, "interval 1 month", true},
	} {
		now := start
		table := &Table{Objects: &mem.Store{Now: func() time.Time { return now }}}
		s, _ := latest(t, table)
		s = alter(t, table, commit(t, table, s, 0), func(m *metadata) { m.Configuration = map[string]string{c.property: c.value} })
		for n := 1; n < 20; n++ {
			if n == 13 {
				now = now.Add(40 * 24 * time.Hour)
			}
			s = commit(t, table, s, n)
		}
		if has(table, versionKey(0)) != c.stays {
			t.Errorf("%s=%s: the first commit stays: %v, want %v", c.property, c.value, !c.stays, c.stays)
		}
		if err := table.Purge(ctx, s); errors.Is(err, ErrKept) != s.KeepsLog() || has(table, versionKey(s.Version-1)) != s.KeepsLog() {
			t.Errorf("%s=%s: a purge came to %v", c.property, c.value, err)
		}
	}
}

// unversioned owns the files that begin with "left", whose names have no version, as those of release 0.3.0.
type unversioned struct{}

func (unversioned) Owns(_ context.Context, e objstore.Entry) (bool, error) {
	return strings.HasPrefix(e.Key, "left"), nil
}

func TestALeftoverWithoutAVersionIsDeletedOnlyWhenItsWriterIsShutOut(t *testing.T) {
	for _, commitsInTime := range []bool{false, true} {
		table := &Table{Objects: new(mem.Store)}
		s, _ := latest(t, table)
		s = commit(t, table, s, 0)
		if err := table.Objects.Put(ctx, "left.parquet", strings.NewReader("rows")); err != nil {
			t.Fatal(err)
		}
		writerErr := errors.New("it has not tried")
		write := func() {
			_, writerErr = table.Commit(ctx, s, Change{ID: "writer", Schema: schema, Add: []*File{{Path: "left.parquet"}}})
		}
		purging := &Table{Objects: fault.New(table.Objects, func(op fault.Op) fault.Fault {
			if commitsInTime && op.Verb == fault.Put && op.Key == versionKey(s.Version+1) {
				write()
			}
			return fault.None
		})}
		err := purging.Purge(ctx, s.WithOwner(unversioned{}))
		if !commitsInTime {
			write()
		}
		got := fmt.Sprint(errors.Is(err, ErrConflict), writerErr == nil, has(table, "left.parquet"))
		if got != fmt.Sprint(commitsInTime, commitsInTime, commitsInTime) {
			t.Errorf("the writer is in time: %v; the purge came to %v, the writer to %v: %s", commitsInTime, err, writerErr, got)
		}
	}
}
