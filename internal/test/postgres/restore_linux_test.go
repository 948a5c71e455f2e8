package postgres

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// restores is a random history of a database that is restored from copies of its files.
type restores struct {
	*database
	*rand.Rand
	backup string
	rows   int
	steps  []string
}

var restoredTables = []string{"a", "b"}

func newRestores(t *testing.T, seed int) *restores {
	r := &restores{database: newDatabase(t, peers.StartPostgres(t)), Rand: rand.New(rand.NewPCG(uint64(seed), 65)), backup: t.TempDir() + "/backup"}
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(strings.Join(r.steps, "\n"))
		}
	})
	r.sql("create table unpublished (n int); create table a (id int primary key); create table b (id int primary key)",
		"insert into a values (0); insert into b values (0); create publication lake for table a, b")
	return r
}

func (r *restores) did(format string, args ...any) {
	r.steps = append(r.steps, fmt.Sprintf(format, args...))
}

func (r *restores) backUp() {
	r.did("back up")
	r.db.Stop()
	r.Must(errors.Join(os.RemoveAll(r.backup), exec.Command("cp", "-a", r.db.Data, r.backup).Run()))
	r.db.Start()
}

func (r *restores) restore() {
	r.did("restore")
	r.db.Stop()
	r.Must(errors.Join(os.RemoveAll(r.db.Data), exec.Command("cp", "-a", r.backup, r.db.Data).Run()))
	r.db.Start()
}

func (r *restores) restart() {
	r.did("restart")
	r.db.Stop()
	r.db.Start()
}

// write changes some tables, after so many rows of WAL that no topic reads.
func (r *restores) write(unread int) {
	r.did("write %d", unread)
	r.sql(fmt.Sprintf("insert into unpublished select generate_series(1, %d)", unread))
	for _, table := range restoredTables {
		if r.rows++; r.IntN(3) > 0 {
			r.sql(fmt.Sprintf("insert into %s values (%d)", table, r.rows))
		}
	}
}

// anyCycle runs a cycle of all topics or of one. It may lose its commits, or all but the first record of the slot.
func (r *restores) anyCycle() {
	env := []pipeline.Env{{}, {}, {Only: "public.a"}, {Resync: "public.a"}}[r.IntN(4)]
	records, commits := []int{1, 2, 99, 99}[r.IntN(4)], r.IntN(3) > 0
	r.did("cycle of %q, resync of %q, with %d records and commits %v", env.Only, env.Resync, records, commits)
	var mu sync.Mutex
	env.Store = fault.New(r.Store, func(op fault.Op) fault.Fault {
		mu.Lock()
		defer mu.Unlock()
		isRecord := strings.HasPrefix(op.Key, "slots/")
		if op.Verb == fault.Put && isRecord {
			records--
		}
		if op.Verb == fault.Put && (records < 0 || !isRecord && !commits) {
			return fault.Denied
		}
		return fault.None
	})
	_, _ = r.Try(r.Context(), env) // the next clean cycle must make up for any failure
}

// settle runs a clean cycle, after which each table is right. It acknowledges the gaps, and returns how many there were.
func (r *restores) settle() (gaps int) {
	r.did("clean cycle")
	r.Sync("")
	for _, table := range restoredTables {
		r.matches(table, "select * from "+table)
		if m := r.Latest("public." + table); m.HasDoubt(manifest.DoubtLogGap) {
			gaps++
			_, err := r.Topic(m.Name).Commit(r.Context(), manifest.Change{Edit: manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtLogGap}, Through: m.Version}})
			r.Must(err)
		}
	}
	return gaps
}

// The oracle: if any cycle has seen the restored server, the next clean one makes all tables right and raises a gap, however much the
// server has written in between. No other cycle raises one.
func TestARestoreOfTheDatabaseIsOneGap(t *testing.T) {
	t.Parallel()
	for seed := range tier.Depth(t, 2, 16) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newRestores(t, seed)
			wantNoGap := func() {
				t.Helper()
				r.Equal("the gaps without a restore", r.settle(), 0)
			}
			if seed%3 == 0 { // the backup has the slot
				wantNoGap()
			}
			for round := range 3 {
				if round == 0 || r.IntN(4) == 0 {
					r.backUp()
				}
				r.write(5000)
				wantNoGap()
				r.restore()
				r.anyCycle()
				for range 1 + r.IntN(2) {
					r.write([]int{10, 50_000, 50_000}[r.IntN(3)])
					if r.IntN(2) == 0 {
						r.anyCycle()
					}
				}
				r.Equal("whether the restore is a gap", r.settle() > 0, true)
				for range 2 {
					r.write(10)
					r.anyCycle()
					wantNoGap()
				}
			}
		})
	}
}

// anyChange changes the rows of table b, or adds a partition or a column to it.
func (r *restores) anyChange() {
	r.rows++
	statement := []string{
		fmt.Sprintf("insert into b values (%d)", r.rows),
		fmt.Sprintf("update b set id = %d where id = (select min(id) from b)", r.rows),
		fmt.Sprintf("create table b%d partition of b for values from (-%[1]d0) to (-%[1]d0 + 1)", r.rows),
		fmt.Sprintf("alter table b add if not exists c int default %d", r.rows),
	}[r.IntN(4)]
	r.did("%s", statement)
	r.sql(statement)
}

// The oracle: the tables are right after a restore that no cycle has seen in time, whatever they have had before and since.
func TestARestoreThatPositionsDoNotShowIsRepaired(t *testing.T) {
	t.Parallel()
	for seed := range tier.Depth(t, 2, 32) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			r := newRestores(t, seed)
			r.sql("drop table b; create table b (id int primary key) partition by range (id)",
				"create table b0 partition of b for values from (0) to (1000); insert into b values (0); alter publication lake add table b")
			_, err := r.Try(t.Context(), pipeline.Env{Only: []string{"public.a", ""}[seed%2]}) // b gets its snapshot after the backup, or before
			r.Must(err)
			r.backUp()
			for range 1 + r.IntN(2) {
				r.anyChange()
				r.anyChange()
				r.write(5000)
				r.settle()
			}
			r.restore()
			for range r.IntN(3) {
				r.anyChange()
			}
			r.write(50_000)
			for range r.IntN(4) {
				r.anyCycle()
				if r.IntN(2) == 0 {
					r.restart()
				}
			}
			r.settle()
			r.restart()
			r.Equal("the gaps after a restart", r.settle(), 0)
		})
	}
}

// Each case is a history that the random one seldom has. The backup has the slot, and the discarded log has only what the case says.
func TestADiscardedSnapshotIsRepairedOrAGap(t *testing.T) {
	t.Parallel()
	const partitioned = `drop table b; create table b (id int primary key, v int) partition by range (id);
		create table b0 partition of b for values from (0) to (10); insert into b values (0); alter publication lake add table b;`
	for name, c := range map[string]struct {
		options, setup, discarded, afterwards  string
		isSnapshotFirst, losesRecord, wantsGap bool
	}{
		"another default": {
			discarded: "alter table b add c int default 666", afterwards: "alter table b add c int default 2", isSnapshotFirst: true,
		},
		"no fact": {discarded: "insert into b values (2, 666)", losesRecord: true},
		"first values": {
			options: "set: {fold: first}", discarded: "insert into b values (2, 666)", afterwards: "insert into b values (2, 2)", wantsGap: true,
		},
		"only inserts": {
			options: "set: {fold: all}", setup: "alter publication lake set (publish = 'insert')", discarded: "insert into b values (2)", wantsGap: true,
		},
		"events of a partition": {
			options: "set: {fold: all}", isSnapshotFirst: true, wantsGap: true,
			discarded: "create table b1 partition of b for values from (10) to (20); insert into b values (12)",
		},
		"events through the root": {
			options: "set: {fold: all}", setup: "alter publication lake set (publish_via_partition_root)", discarded: "insert into b values (2)", wantsGap: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRestores(t, 0)
			if c.options != "" {
				r.read(c.options)
			}
			r.sql(partitioned + c.setup)
			cycleOfA := func() {
				_, err := r.Try(t.Context(), pipeline.Env{Only: "public.a"})
				r.Must(err)
			}
			cycleOfA()
			if c.isSnapshotFirst {
				r.Sync("")
			}
			r.backUp()
			cycleOfA()
			r.sql(c.discarded, "insert into unpublished select generate_series(1, 5000)")
			_, _ = r.Try(t.Context(), pipeline.Env{Store: fault.New(r.Store, func(op fault.Op) fault.Fault {
				if c.losesRecord && op.Verb == fault.Put && strings.HasPrefix(op.Key, "slots/") {
					return fault.Denied
				}
				return fault.None
			})})
			r.Equal("whether b has read the discarded log", r.Latest("public.b").Postgres.Copied > 0, true)
			r.restore()
			if c.losesRecord {
				cycleOfA()
			}
			r.sql(c.afterwards, "insert into unpublished select generate_series(1, 50000)")
			r.Sync("")
			r.Equal("whether b has a gap", r.Latest("public.b").HasDoubt(manifest.DoubtLogGap), c.wantsGap)
			if !c.wantsGap {
				r.matches("b", "select * from b")
			}
		})
	}
}
