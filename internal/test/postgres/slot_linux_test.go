package postgres

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

// hold runs statements in a transaction that stays open until the result is called.
func (d *database) hold(statements string) (commit func()) {
	psql := d.db.Command("psql", "-XAtq")
	in, err := psql.StdinPipe()
	d.Must(err)
	out, err := psql.StdoutPipe()
	d.Must(errors.Join(err, psql.Start()))
	fmt.Fprintf(in, "begin; %s; select 'held';\n", statements)
	line, err := bufio.NewReader(out).ReadString('\n')
	d.Equal("psql says", []any{line, err}, []any{"held\n", nil})
	return func() {
		_, err := io.WriteString(in, "commit;\n")
		d.Must(errors.Join(err, in.Close(), psql.Wait()))
	}
}

// refusing returns an environment in which the topic of a table cannot be written.
func (d *database) refusing(table string) pipeline.Env {
	id := string(d.Latest("public." + table).Topic)
	return pipeline.Env{Store: fault.New(d.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.Contains(op.Key, id) {
			return fault.Denied
		}
		return fault.None
	})}
}

// overtakeResync runs a statement and a cycle when a resync writes its first differences.
func (d *database) overtakeResync(statement string) {
	d.begin()
	version := d.Latest("public.t").Version
	d.sql("update t set v = 'w' where id = 1")
	d.cycle("t", 1)
	_, err := restore.ToVersion(d.Context(), d.Topic("public.t"), readerlib.Numbered(version), restore.Settings{})
	d.Must(err)
	var once sync.Once
	report, err := d.Try(d.Context(), pipeline.Env{Resync: "public.t", Store: fault.New(d.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && strings.Contains(op.Key, "/x/") {
			once.Do(func() {
				d.sql(statement)
				d.Sync("")
			})
		}
		return fault.None
	})})
	d.Must(err)
	if errors.Is(report.Results[0].Err, manifest.ErrConflict) {
		d.Equal("the rows after a conflict", len(d.values("t")), d.db.Query("select count(*) from t")[0])
		d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
	}
	d.cycle("t", 0)
}

func TestTheSlotOfPostgres(t *testing.T) {
	eachRelease(t, map[string]func(*database){
		"idle tables commit nothing, and the slot advances": func(d *database) {
			d.begin()
			version := d.Latest("public.t").Version
			for range 3 {
				d.sql("create table if not exists other (n int); insert into other select generate_series(1, 1000)")
				end := d.db.Query("select pg_current_wal_flush_lsn()")[0]
				r := d.cycle("t", 0)
				d.Equal("the slot", d.slot(fmt.Sprintf("confirmed_flush_lsn >= '%s' and confirmed_flush_lsn = '%s'", end, r.SourcePosition)), "t")
				d.Equal("WAL is retained", r.RetainedWAL > 50_000, true)
			}
			d.Equal("the version and the records", []any{d.Latest("public.t").Version, len(d.Objects("slots/"))}, []any{version, 1})
			for range 3 {
				d.sql("checkpoint")
				d.cycle("t", 0)
			}
			d.Equal("little WAL is retained", d.cycle("t", 0).RetainedWAL < 5000, true)
		},
		"a failing topic holds the slot": func(d *database) {
			d.begin()
			d.sql("create table u (id int primary key); alter publication lake add table u")
			d.cycle("u", 0)
			d.sql("insert into t values (4, 'v4'); insert into u values (1)")
			refusing := d.refusing("t")
			d.SyncWith(refusing, "public.t:failed public.u:synced")
			d.sql("insert into u values (2)")
			d.SyncWith(refusing, "public.t:failed public.u:synced")
			d.cycle("t", 1)
			d.cycle("u", 0)
		},
		"a partition is detached while the slot is held": func(d *database) {
			d.sql(partitioned + "create table u (id int primary key); create publication lake for table t, u")
			d.Sync("")
			d.sql("insert into u values (1)", "update t set v = 'a' where id = 8", "update t set v = 'b' where id = 11")
			d.SyncWith(d.refusing("u"), "public.t:synced public.u:failed")
			d.sql("alter table t detach partition t2")
			d.SyncWith(d.refusing("u"), "public.t:synced public.u:failed")
			d.cycle("t", 0)
		},
		"a detached partition changes while the slot is held": func(d *database) {
			d.sql(d.partitionedViaRoot() + "create table u (id int primary key); create publication lake for all tables with (publish_via_partition_root)")
			d.Sync("")
			d.sql("insert into u values (1)", "update t set v = 'a' where id = 11", "alter table t detach partition t2", "update t2 set v = 'b' where id = 11")
			d.SyncWith(d.refusing("u"), "public.t:synced public.t2:synced public.u:failed")
			d.sql("update t2 set v = 'c' where id = 12")
			d.SyncWith(d.refusing("u"), "public.t:up_to_date public.t2:synced public.u:failed")
			d.cycle("t2", 0)
			d.cycle("t", 0)
		},
		"a table was a partition for a while, and the slot is held": func(d *database) {
			d.sql(d.partitionedViaRoot()+"create table u (id int primary key); create table p (like t including all); insert into p values (21, 'a')",
				"create publication lake for table t, u, p with (publish_via_partition_root)")
			d.Sync("")
			d.sql("insert into u values (1)", "alter table t attach partition p for values from (20) to (30)", "update p set v = 'b'", "alter table t detach partition p")
			d.SyncWith(d.refusing("u"), "public.p:synced public.t:synced public.u:failed")
			d.sql("update p set v = 'c'")
			d.SyncWith(d.refusing("u"), "public.p:synced public.t:up_to_date public.u:failed")
			d.cycle("t", 0)
			d.cycle("p", 0)
		},
		"a migration of one table delays no other": func(d *database) {
			d.begin()
			d.sql("create table u (id int primary key); alter publication lake add table u")
			d.Sync("")
			d.sql("insert into t values (4, 'v4')")
			defer d.hold("alter table u add n int")()
			d.cycle("t", 1)
		},
		"an idle cycle overtakes a resync": func(d *database) { d.overtakeResync("create table other (n int)") },
		"a busy cycle overtakes a resync":  func(d *database) { d.overtakeResync("insert into t values (4, 'v4')") },
		"a resync cannot keep a row without a key erased": func(d *database) {
			d.sql("create table t (n int); insert into t values (1); create publication lake for table t")
			d.cycle("t", 1)
			for m, err := range source.Read(d.Context(), d.Topic("public.t"), readerlib.Options{}) {
				d.Must(err)
				_, err = d.Runner.Erase(d.Context(), d.Topic("public.t"), [][]byte{m.Key}, jobs.EraseOptions{})
				d.Must(err)
				break
			}
			d.Equal("the doubt", d.SyncWith(pipeline.Env{Resync: "public.t"}, "")[0].Doubts[0].Kind, manifest.DoubtUnerased)
		},
		"trim, gc and rebuild": func(d *database) {
			d.begin()
			d.sql("update t set v = 'w' where id = 1")
			d.cycle("t", 1)
			_, err := compactor.Rebuild(d.Context(), d.Topic("public.t"), compactor.RebuildOptions{})
			d.Must(err)
			d.read("set: {retention: 1h}")
			for _, statement := range []string{"delete from t where id = 2", "vacuum full t", "alter table t add n int default 1"} {
				d.Advance(30 * 24 * time.Hour)
				d.sql(statement)
				d.Equal("the steps have trim", slices.Contains(d.Sync("")[0].Steps, "trim"), true)
				d.cycle("t", 0)
			}
			d.Equal("the log is trimmed", d.Latest("public.t").FirstRetained.Ledger > 0, true)
		},
		"the slot is dropped": func(d *database) {
			d.begin()
			d.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
			d.sql("delete from t where id < 3")
			planned := d.SyncWith(pipeline.Env{DryRun: true}, "public.t:planned")
			d.Equal("the dry run", []any{planned[0].Health, d.slot("slot_name")}, "[suspect ]")
			d.cycleWithGap("t", 2, "was lost")
		},
		"a dry run foresees the gap of a detached partition": func(d *database) {
			d.read("history: true")
			d.sql("create table t (id int primary key) partition by list (id); create table p partition of t default; create publication lake for table t")
			d.Sync("")
			d.sql("insert into t values (1)", "alter table t detach partition p")
			planned := d.resultOf("t", d.SyncWith(pipeline.Env{DryRun: true}, ""))
			d.Equal("the health", []any{planned.Health, d.resultOf("t", d.Sync("")).Health}, "[suspect suspect]")
		},
		"the publication is created again": func(d *database) {
			d.begin()
			d.sql("drop publication lake", "delete from t where id = 1", "create publication lake for table t")
			d.cycleWithGap("t", 1, "was lost")
		},
		"a dry run changes nothing, and names what a publication breaks": func(d *database) {
			d.sql("create table t (id int primary key deferrable); create table u (id int primary key, v int); create publication lake for table t")
			if !d.isOld {
				d.sql("alter publication lake add table u where (v > 0)")
			}
			d.SyncWith(pipeline.Env{DryRun: true}, "")
			d.Equal("slots and objects", []any{d.slot("slot_name"), len(d.Objects(""))}, "[ 0]")
			d.Equal("the warnings", []bool{strings.Contains(d.Logged.String(), "public.t has no replica identity"), strings.Contains(d.Logged.String(), "the row filter of public.u")},
				[]bool{true, !d.isOld})
		},
		"a dry run names a generated column in a replica identity": func(d *database) {
			d.sql("create table t (id int, twice int generated always as (2 * id) stored); alter table t replica identity full; create publication lake for table t")
			d.SyncWith(pipeline.Env{DryRun: true}, "")
			isRefused := d.db.Command("psql", "-Xc", "delete from t").Run() != nil
			d.Equal("the warning, and the refusal", []bool{strings.Contains(d.Logged.String(), "has the generated column"), isRefused}, []bool{d.is18, d.is18})
		},
		"an open writer delays only the tables that need a snapshot": func(d *database) {
			d.begin()
			d.sql("create table u (id int primary key); alter publication lake add table u", "insert into t values (4, 'v4')")
			_, err := manifest.Create(d.Context(), d.Store, manifest.NewTopic{Name: "public.u"}, manifest.Env{})
			d.Must(err)
			commit := d.hold("insert into u values (1)")
			ctx, cancel := context.WithTimeout(d.Context(), 6*time.Second)
			defer cancel()
			report, err := d.Try(ctx, pipeline.Env{})
			commit()
			d.Must(err)
			d.Equal("the results", []any{report.Results[0].Messages, errors.Is(report.Results[1].Err, failure.ErrBlocked)}, "[1 true]")
			d.Equal("the objects of its table", len(d.Objects("tables/public.u/")), 0)
			d.cycle("u", 1)
		},
		"a transaction that is open during a cycle arrives whole": func(d *database) {
			d.begin()
			commit := d.hold("update t set v = 'late'")
			d.sql("insert into t values (4, 'v4')")
			d.cycle("t", 1)
			commit()
			d.cycle("t", 3)
		},
		"topic, exclude, drop and set": func(d *database) {
			d.sql("create table a (id int primary key, n int, email text); create table b (id int primary key, n int); create table c (id int primary key)",
				"insert into a values (1, 1, 'ann@example.com'); insert into b values (2, 2); create publication lake for all tables")
			d.read("table: 'public.*', topic: 'pg_*', exclude: public.c, drop: emial")
			d.fails(pipeline.Env{}, `no table of the source has the column "emial"`)
			d.read("table: 'public.*', topic: 'pg_*', exclude: public.c, drop: id")
			d.fails(pipeline.Env{}, "a part of the key")
			d.read("table: 'public.*', topic: 'pg_*', exclude: c, drop: email, set: {compression: none}")
			d.Sync("pg_a:synced pg_b:synced")
			d.sql("update a set n = 3")
			d.Sync("pg_a:synced pg_b:up_to_date")
			d.Has("pg_a", "1=3")
			d.sql("alter table a rename email to mail", "update a set n = 4")
			d.fails(pipeline.Env{}, `the column "email" of`, `is now called "mail"`)
			d.sql("alter table a rename mail to email")
			d.Sync("pg_a:synced pg_b:up_to_date")
			d.Has("pg_a", "1=4")
			for key, body := range d.Objects("") {
				d.Equal(key+" has the address", strings.Contains(string(body), "ann@") || strings.Contains(string(body), d.db.Password), false)
			}
		},
		"a misspelt name in exclude is reported": func(d *database) {
			d.sql("create table a (id int primary key); create table b (like a); create table c (like a); create table secret (like a); create publication lake for all tables")
			d.read("exclude: [b, public.c, 'tmp_*', secert]")
			d.SyncWith(pipeline.Env{DryRun: true}, "public.a:planned public.secret:planned")
			d.Equal("the warnings", []int{strings.Count(d.Logged.String(), "exclude matches nothing"), strings.Count(d.Logged.String(), "name=secert")}, "[1 1]")
			d.read("exclude: [b, c]")
			d.Sync("")
			d.sql("drop table secret")
			d.read("exclude: [b, c, secret]")
			d.Sync("public.a:up_to_date public.secret:gone")
			d.Equal("the warnings", strings.Count(d.Logged.String(), "exclude matches nothing"), 1)
		},
		"two entries share the slot, and a shard has all of it": func(d *database) {
			d.sql("create table a (id int primary key, n int); create table b (like a including all); create publication lake for all tables")
			d.Text = fmt.Sprintf("defaults: {publication: lake}\nsources: [{from: '%s'}, {from: '%[1]s', table: b, topic: bee}]", d.db.Address())
			for n := range 2 {
				d.sql(fmt.Sprintf("insert into a values (%d, 1); insert into b values (%[1]d, 2)", n))
				first, second := d.SyncWith(pipeline.Env{Shard: pipeline.Shard{Index: 0, Count: 2}}, ""), d.SyncWith(pipeline.Env{Shard: pipeline.Shard{Index: 1, Count: 2}}, "")
				d.Equal("the topics of the shards", []int{len(first) * len(second), len(first) + len(second)}, "[0 2]")
			}
			d.Has("bee", "0=2 1=2")
			d.Equal("slots and doubts", []any{d.slot("count(*)"), d.Latest("bee").Doubts}, "[1 []]")
		},
		"an erased key stays erased through repairs and a resync": func(d *database) {
			d.begin()
			_, err := d.Runner.Erase(d.Context(), d.Topic("public.t"), [][]byte{[]byte("1"), []byte("2")}, jobs.EraseOptions{})
			d.Must(err)
			d.sql("update t set v = 'again' where id = 2", "alter table t add n int default 1")
			d.Sync("")
			d.matches("t", "select * from t where id > 1")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.matches("t", "select * from t where id > 1")
			d.sql("alter table t drop constraint t_pkey, add primary key (v)")
			d.Equal("the doubt", d.Sync("")[0].Doubts[0].Kind, manifest.DoubtUnerased)
		},
		"an update of an erased row lacks a large column": func(d *database) {
			d.sql("create table t (id int primary key, big text, n int); insert into t values (1, " + d.bigText + ", 0); create publication lake for table t")
			d.cycle("t", 1)
			_, err := d.Runner.Erase(d.Context(), d.Topic("public.t"), [][]byte{[]byte("1")}, jobs.EraseOptions{})
			d.Must(err)
			d.sql("update t set n = 1")
			d.Equal("the health", d.Sync("")[0].Health, "suspect")
			d.cycle("t", 1)
		},
		"a resync undoes a restore, and applies another drop": func(d *database) {
			d.begin()
			version := d.Latest("public.t").Version
			d.sql("update t set v = 'w' where id = 1")
			d.cycle("t", 1)
			_, err := restore.ToVersion(d.Context(), d.Topic("public.t"), readerlib.Numbered(version), restore.Settings{})
			d.Must(err)
			d.Equal("the health", d.Sync("")[0].Health, "suspect")
			d.Equal("the dry run", d.SyncWith(pipeline.Env{Resync: "public.t", DryRun: true}, "")[0].Resync.Changed, 1)
			d.sql("insert into t values (4, 'v4')")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.cycle("t", 0)
			d.read("drop: v")
			d.fails(pipeline.Env{}, "compact repair public.t")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.sql("insert into t values (5, 'v5')")
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.matches("t", "select id from t")
		},
		"every fold and order": func(d *database) {
			d.sql("create table t (id int primary key, a int, big text); create publication lake for table t")
			for i, settings := range []string{"fold: partial", "order: event_time"} {
				d.sql("truncate t; alter table t add b int default 1; insert into t values (1, 1, " + d.bigText + "), (2, 2, null)")
				store := newDatabase(d.T, d.db)
				store.read(fmt.Sprintf("slot: %s_%d, set: {%s}", d.db.Name, i, settings))
				store.cycle("t", 2)
				d.sql("update t set a = null where id = 1; delete from t where id = 2; insert into t values (2, 3)", "alter table t drop b")
				store.Sync("")
				store.cycle("t", 0)
			}
		},
	})
}

// The server loses transactions that the topic has, and then writes more than it had before. Its slot is restored with it.
func TestARestoredDatabaseIsRepaired(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.begin()
	backup := t.TempDir() + "/backup"
	d.db.Stop()
	d.Must(exec.Command("cp", "-a", d.db.Data, backup).Run())
	d.Equal("a stopped server", errors.Is(d.fails(pipeline.Env{}, "does not answer"), failure.ErrUnreachable), true)
	d.db.Start()
	d.sql("insert into t values (4, 'lost')")
	d.cycle("t", 1)
	d.db.Stop()
	d.Must(errors.Join(os.RemoveAll(d.db.Data), os.Rename(backup, d.db.Data)))
	d.db.Start()
	d.sql("create table other as select generate_series(1, 10000)")
	d.cycleWithGap("t", 1, "restore of the database")
}

func TestAnInvalidatedSlotIsReplaced(t *testing.T) {
	t.Parallel()
	for _, release := range []string{peers.OldestPostgres, peers.NewestPostgres} {
		t.Run(release, func(t *testing.T) {
			d := newDatabase(t, peers.StartPostgresRelease(t, release, "max_slot_wal_keep_size=1MB"))
			d.begin()
			d.sql("delete from t where id = 1")
			for range 3 {
				d.sql("update t set v = v || '+' where id = 2", "select pg_switch_wal()", "checkpoint")
			}
			d.Equal("the slot", d.slot("wal_status"), "lost")
			d.cycleWithGap("t", 2, "was lost")
		})
	}
}

func TestAServerWithoutLogicalDecodingGetsItsSQL(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgresRelease(t, peers.NewestPostgres, "wal_level=replica"))
	d.fails(pipeline.Env{DryRun: true}, "ALTER SYSTEM SET wal_level = logical;", `CREATE PUBLICATION "lake";`)
}
