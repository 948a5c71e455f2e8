package postgres

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

const partitioned = `
	create table t (id int primary key, v text) partition by range (id);
	create table t1 partition of t for values from (0) to (10);
	create table t2 (v text, id int not null); alter table t attach partition t2 for values from (10) to (20);
	insert into t select g, 'v' || g from generate_series(8, 12) g;`

// partitionedViaRoot is partitioned for a publication with publish_via_partition_root. For Postgres 14, the columns must be in order.
func (d *database) partitionedViaRoot() string {
	if d.isOld {
		return strings.Replace(partitioned, "(v text, id int not null)", "(id int not null, v text)", 1)
	}
	return partitioned
}

// Each case is one in which Postgres gives wrong data without an error.
func TestTheTrapsOfPostgres(t *testing.T) {
	partitions := func(options string) func(*database) {
		return func(d *database) {
			tables := partitioned
			if options != "" {
				tables = d.partitionedViaRoot()
			}
			d.sql(tables + "create publication lake for table t " + options)
			d.Equal("the topics", len(d.Sync("")), 1)
			d.sql("update t set id = 15 where id = 8; update t set v = 'w' where id = 11")
			d.cycle("t", 3)
			d.sql("truncate t1")
			d.cycle("t", 1)
			d.sql("alter table t detach partition t2")
			d.cycle("t", 4)
			d.sql("delete from t2 where id = 10; alter table t attach partition t2 for values from (10) to (20)")
			d.cycle("t", 3)
			d.sql("alter table t detach partition t2", "update t2 set v = 'x' where id = 12", "alter table t attach partition t2 for values from (10) to (20)")
			d.cycle("t", 1)
			d.sql("create table t3 partition of t for values from (20) to (30)", "insert into t values (21, 'gone')", "drop table t3")
			d.Sync("")
			d.cycle("t", 0)
			d.sql("truncate t", "insert into t values (1, 'new')")
			d.cycle("t", 4)
		}
	}
	eachRelease(t, map[string]func(*database){
		"the slot is ahead of a restored store": func(d *database) {
			d.begin()
			backup := d.Objects("")
			d.sql("delete from t where id = 1; insert into t values (4, 'skipped')")
			d.cycle("t", 2)
			d.Replace("", backup)
			d.cycleWithGap("t", 2, "restore of the store")
		},
		"a second store": func(d *database) {
			d.begin()
			other := newDatabase(d.T, d.db)
			_, isUsage := errors.AsType[*source.UsageError](other.fails(pipeline.Env{}, "Two stores must not share a slot"))
			d.Equal("a usage error, and the objects", []any{isUsage, len(other.Objects("topics/"))}, "[true 0]")
			other.read("slot: " + d.db.Name)
			other.cycle("t", 3)
		},
		"a copy of the store": func(d *database) {
			d.begin()
			other := newDatabase(d.T, d.db)
			other.Replace("", d.Objects(""))
			for i, store := range []*database{d, other, d, other, d} {
				d.sql(fmt.Sprintf("update t set v = '%d' where id = 1", i))
				store.Sync("")
				store.matches("t", "select * from t")
			}
			other.fails(pipeline.Env{}, "keeps advancing the replication slot")
			other.Sync("") // the first one has not run since
			other.matches("t", "select * from t")
		},
		"a misspelt publication": func(d *database) {
			d.sql("create table t (id int primary key); create table log (line text); create publication laek for table t")
			d.fails(pipeline.Env{}, `the database has "laek"`, "ALTER TABLE public.log REPLICA IDENTITY FULL;", `CREATE PUBLICATION "lake" FOR TABLE public.log, public.t;`)
			d.Equal("the slots", d.slot("slot_name"), "")
		},
		"a publication without deletes": func(d *database) {
			d.begin()
			d.sql("alter publication lake set (publish = 'insert, update')", "delete from t where id = 1")
			d.fails(pipeline.Env{}, "does not publish delete")
			d.sql("alter publication lake set (publish = 'insert, update, delete')")
			d.cycleWithGap("t", 1, "its place in the publication")
			d.sql("truncate t") // which it still lacks
			d.cycle("t", 2)
		},
		"columns change": func(d *database) {
			d.begin()
			d.sql("alter table t add empty int")
			d.cycle("t", 0)
			d.sql("vacuum full t")
			d.cycle("t", 0)
			d.sql("alter table t add n int default 7", "alter table t alter n drop default")
			d.cycle("t", 3)
			d.sql("update t set n = 8 where id = 1", "alter table t alter n type text")
			d.cycle("t", 4)
			d.sql("alter table t alter v type text using case when id = 2 then 'other' else v end")
			d.cycle("t", 1)
			d.sql("alter table t rename v to w")
			d.cycle("t", 3)
			d.sql("alter table t rename w to x", "update t set x = 'x' where id = 3", "alter table t rename x to w")
			d.cycle("t", 2)
			d.sql("alter table t drop n")
			d.cycle("t", 3)
			d.sql("alter table t add n int", "update t set n = 1 where id = 1", "alter table t drop n", "alter table t add n int")
			d.cycle("t", 2)
		},
		"a label of an enum is renamed": func(d *database) {
			d.sql("create type mood as enum ('sad', 'ok'); create table t (id int primary key, m mood[]); insert into t values (1, '{sad}'), (2, '{ok}')",
				"create publication lake for table t")
			d.cycle("t", 2)
			d.sql("alter type mood rename value 'sad' to 'blue'")
			d.cycle("t", 1)
		},
		"the primary key changes": func(d *database) {
			d.begin()
			d.sql("delete from t where id = 3", "alter table t drop constraint t_pkey, add primary key (v, id)", "update t set v = 'w' where id = 1")
			d.cycle("t", 6)
			d.sql("alter table t drop constraint t_pkey, replica identity full")
			d.cycle("t", 4)
			d.sql("delete from t where id = 2", "alter table t add k serial primary key")
			d.cycle("t", 3)
		},
		"the primary key is dropped for a while": func(d *database) {
			d.begin()
			d.sql("alter table t drop constraint t_pkey, replica identity full", "insert into t values (1, 'twin')", "delete from t where v = 'twin'",
				"alter table t add primary key (id)")
			d.cycle("t", 3)
		},
		"a table is dropped, renamed or replaced": func(d *database) {
			d.begin()
			d.sql("alter table t rename to u")
			d.Sync("public.t:gone public.u:synced")
			d.cycle("u", 0)
			d.sql("create table t (id int primary key, v text); insert into t values (1, 'v1'); alter publication lake add table t")
			d.cycleWithGap("t", 2, "the table was replaced")
			d.sql("drop table t, u")
			before := d.slot("confirmed_flush_lsn")
			d.Sync("public.t:gone public.u:gone")
			d.Equal("the slot has advanced", d.slot("confirmed_flush_lsn > '"+before+"'"), "t")
		},
		"a table leaves and joins again": func(d *database) {
			d.begin()
			d.sql("alter publication lake drop table t", "delete from t where id = 1", "alter publication lake add table t", "insert into t values (4, 'v4')")
			d.cycleWithGap("t", 2, "its place in the publication")
		},
		"partitions under the name of their table": partitions("with (publish_via_partition_root = true)"),
		"partitions under their own names":         partitions(""),
		"a partition with another order of columns would crash Postgres 14": func(d *database) {
			d.sql(d.partitionedViaRoot() + "create publication lake for table t with (publish_via_partition_root)")
			d.cycle("t", 5)
			d.sql("create table t3 (v text, id int not null); alter table t attach partition t3 default", "insert into t values (30, 'a')")
			if d.isOld {
				d.fails(pipeline.Env{}, "public.t3 stores its columns at other positions", "publish_via_partition_root = false")
				d.sql("select pg_drop_replication_slot('"+d.slot("slot_name")+"')", "alter publication lake set (publish_via_partition_root = false)")
			}
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.matches("t", "select * from t")
		},
		"a partition has dropped a column of another width": func(d *database) {
			d.sql("create table t (id int primary key, x text, v text) partition by range (id); alter table t drop x",
				"create table t1 (id int not null, x text, v text); alter table t1 drop x; alter table t attach partition t1 for values from (0) to (10)",
				"insert into t values (1, 'a'); create publication lake for table t with (publish_via_partition_root)")
			d.cycle("t", 1)
			d.sql("create table t2 (id int not null, x int, v text); alter table t2 drop x; alter table t attach partition t2 default")
			if d.isOld {
				d.fails(pipeline.Env{}, "public.t2 stores its columns at other positions")
			} else {
				d.cycle("t", 0)
			}
		},
		"a table is a partition for a while": func(d *database) {
			d.sql(d.partitionedViaRoot() + "create table u (like t including all); insert into u values (21, 'a'); create publication lake for table t, u with (publish_via_partition_root)")
			d.cycle("u", 1)
			d.sql("alter table t attach partition u for values from (20) to (30)", "update t set v = 'b' where id = 21", "alter table t detach partition u")
			d.SyncWith(d.refusing("u"), "public.t:synced public.u:failed") // so the slot must keep the only evidence
			d.cycle("u", 1)
			d.cycle("t", 0)
		},
		"a concurrent detach is interrupted": func(d *database) {
			d.sql(partitioned + "create publication lake for table t")
			d.cycle("t", 5)
			commit := d.hold("do 'begin perform from t; end'")
			err := d.db.Command("psql", "-X", "-c", "set lock_timeout = 50", "-c", "alter table t detach partition t2 concurrently").Run()
			commit()
			d.Equal("it has failed, and is pending", []any{err != nil, d.db.Query("select count(*) from pg_inherits where inhdetachpending")}, "[true [1]]")
			d.cycle("t", 3)
			d.sql("alter table t detach partition t2 finalize")
			d.cycle("t", 0)
		},
		"a change of a half-detached partition would crash Postgres": func(d *database) {
			d.sql(d.partitionedViaRoot() + "create publication lake for all tables with (publish_via_partition_root)")
			d.cycle("t", 5)
			commit := d.hold("do 'begin perform from t; end'")
			_ = d.db.Command("psql", "-X", "-c", "set lock_timeout = 50", "-c", "alter table t detach partition t2 concurrently").Run()
			commit()
			d.sql("update t2 set v = 'p'")
			d.fails(pipeline.Env{}, "ALTER TABLE public.t DETACH PARTITION public.t2 FINALIZE;")
			d.sql("alter table t detach partition t2 finalize", "select pg_drop_replication_slot('"+d.slot("slot_name")+"')")
			_, _ = d.Try(d.Context(), pipeline.Env{})
			d.matches("t", "select * from t")
			d.matches("t2", "select * from t2")
		},
		"a large column is not sent": func(d *database) {
			d.sql("create table t (id int primary key, big text, n int); insert into t values (1, " + d.bigText + ", 0); create publication lake for table t")
			d.cycle("t", 1)
			snapshot := d.values("t")
			d.sql("update t set n = 1", "update t set n = 0")
			d.cycle("t", 2)
			d.Equal("the bytes of the value", d.values("t"), snapshot)
			d.sql("update t set id = 2")
			d.cycle("t", 2)
			d.sql("insert into t values (5, 'x' || "+d.bigText+", 0)", "update t set id = 6 where id = 5", "update t set id = 5 where id = 2", "update t set id = 2 where id = 6")
			d.cycle("t", 7)
		},
		"the replica identity is the whole row, or an index": func(d *database) {
			d.begin()
			d.sql("alter table t replica identity full", "update t set v = 'w' where id = 1")
			d.cycle("t", 1)
			d.sql("alter table t alter v set not null; create unique index by_v on t (v); alter table t replica identity using index by_v", "update t set id = 9 where id = 2")
			d.Sync("")
			d.cycle("t", 0)
		},
		"a table without a key": func(d *database) {
			d.sql("create table t (a int, big text); alter table t replica identity full; create publication lake for table t",
				"insert into t values (1, null), (1, null), (2, "+d.bigText+")")
			d.cycle("t", 3)
			d.sql("insert into t values (1, null)", "delete from t where ctid in (select ctid from t where a = 1 limit 2)", "update t set a = 3 where a = 2")
			d.cycle("t", 5)
			d.sql("alter table t add b int", "update t set b = 1 where a = 1")
			d.cycle("t", 2)
			d.sql("vacuum full t")
			d.cycle("t", 0)
		},
		"only the partitions have keys": func(d *database) {
			d.sql("create table t (id int, v text) partition by range (id); create table t1 partition of t (primary key (id)) for values from (0) to (10)",
				"insert into t values (1, 'a'); create publication lake for table t")
			d.cycle("t", 1)
			d.sql("insert into t values (2, 'b'), (3, 'c')")
			d.cycle("t", 2)
			d.sql("delete from t where id = 1; update t set v = 'x' where id = 2")
			d.cycle("t", 3)
		},
		"a key of a type without a built-in operator": func(d *database) {
			d.sql("create type e as enum ('a'); create domain k as e; create type pair as (a int, b int)",
				"create table t (id k, p pair, big text, n int, primary key (id, p)); insert into t values ('a', '(1,2)', "+d.bigText+", 0); create publication lake for table t")
			d.Sync("")
			d.sql("update t set n = 1", "alter table t alter big type varchar") // so the value is looked up in the snapshot
			d.Sync("")
			d.matches("t", "select id, p::text, big, n from t")
		},
		"two columns swap their names, and back": func(d *database) {
			const swap = "alter table t rename a to x; alter table t rename b to a; alter table t rename x to b"
			d.sql("create table t (id int primary key, a text, b text); insert into t values (1, 'a', 'b'); create publication lake for table t")
			d.cycle("t", 1)
			d.sql(swap, "update t set b = 'q'", swap)
			d.cycle("t", 2)
		},
		"a deferrable primary key": func(d *database) {
			d.sql("create table t (id int primary key deferrable, v text); alter table t replica identity full; insert into t values (1, 'a'), (2, 'b')",
				"create publication lake for table t")
			d.cycle("t", 2)
			d.sql("update t set id = 3 - id")
			d.cycle("t", 4)
		},
		"a generated column": func(d *database) {
			d.sql("create table t (id int primary key, twice int generated always as (2 * id) stored); insert into t values (1); create publication lake for table t")
			d.Sync("")
			d.sql("insert into t values (2)")
			d.Sync("")
			d.matches("t", "select id from t")
			if d.is18 {
				d.sql("alter publication lake set (publish_generated_columns = stored)", "insert into t values (3)")
				d.cycle("t", 3)
			}
		},
		"only a partition generates a column": func(d *database) {
			if !d.isOld {
				d.begin() // Postgres 16 and later refuse that
				return
			}
			d.sql("create table t (id int primary key, twice int) partition by range (id); create table t1 (id int not null, twice int generated always as (2 * id) stored)",
				"alter table t attach partition t1 for values from (0) to (10); insert into t values (1); create publication lake for table t")
			d.fails(pipeline.Env{}, `public.t1 generates the column "twice"`, "publish_via_partition_root = true")
			d.sql("alter publication lake set (publish_via_partition_root = true)")
			d.cycle("t", 1)
			d.sql("insert into t values (2)")
			d.cycle("t", 1)
		},
		"row security": func(d *database) {
			role := d.db.Name
			d.sql("create role "+role+" login password '"+d.db.Password+"'", partitioned+"create publication lake for table t",
				"alter table t enable row level security; create policy some_rows on t using (id = 8)")
			d.Text = strings.Replace(d.Text, "//postgres:", "//"+role+":", 1)
			d.fails(pipeline.Env{}, "ALTER ROLE "+role+" REPLICATION;")
			d.sql("alter role " + role + " replication")
			d.fails(pipeline.Env{}, "row security may hide rows", "ALTER ROLE "+role+" BYPASSRLS;")
			d.sql("alter role " + role + " bypassrls")
			d.Equal("it is denied", errors.Is(d.fails(pipeline.Env{}, "GRANT SELECT ON public.t TO "+role+";"), failure.ErrDenied), true)
			d.Equal("the slots", d.slot("slot_name"), "")
			d.sql("grant select on t to " + role) // and not on its partitions
			d.cycle("t", 5)
		},
		"the role may not use the type of the partition key": func(d *database) {
			role := d.db.Name
			d.sql("create role "+role+" login replication password '"+d.db.Password+"'; create schema private; create type private.region as enum ('eu')",
				"create table t (region private.region primary key) partition by list (region); create table eu partition of t for values in ('eu')",
				"insert into t values ('eu'); create publication lake for table t; grant select on t to "+role)
			d.Text = strings.Replace(d.Text, "//postgres:", "//"+role+":", 1)
			d.fails(pipeline.Env{}, "permission denied for schema private")
			d.sql("grant usage on schema private to " + role)
			d.cycle("t", 1)
			d.sql("revoke usage on schema private from "+role, "grant select on eu to "+role, "alter table t add n int default 1")
			d.cycle("t", 1)
		},
		"the role may read only columns": func(d *database) {
			role := d.db.Name
			d.sql("create role "+role+" login replication password '"+d.db.Password+"'",
				"create table t (id int primary key, v text); insert into t values (1, 'a'); create publication lake for table t; grant select (id, v) on t to "+role)
			d.Text = strings.Replace(d.Text, "//postgres:", "//"+role+":", 1)
			grant := "GRANT SELECT (ctid, tableoid) ON public.t TO " + role + ";"
			d.fails(pipeline.Env{DryRun: true}, grant)
			d.fails(pipeline.Env{}, grant)
			d.Equal("the slots", d.slot("slot_name"), "")
			d.sql(grant)
			d.cycle("t", 1)
		},
		"the settings of the database": func(d *database) {
			for _, setting := range []string{"datestyle = 'SQL, DMY'", "extra_float_digits = -3", "bytea_output = escape", "timezone = 'Asia/Kolkata'",
				"intervalstyle = iso_8601", "default_transaction_isolation = serializable", "client_encoding = latin1"} {
				d.sql("alter database " + d.db.Name + " set " + setting)
			}
			const row = `'2026-01-02', '2026-01-02 03:04:05.6+00', 0.1::float8 + 0.2::float8, '\x00ff', '1 day', 'é'`
			d.sql("create table t (id int primary key, d date, at timestamptz, f float8, b bytea, i interval, s text); create publication lake for table t",
				"insert into t values (1, "+row+")")
			d.Sync("")
			d.sql("insert into t values (2, " + row + ")")
			d.Sync("")
			const want = `,"d":"2026-01-02","at":"2026-01-02T03:04:05.6Z","f":0.30000000000000004,"b":"AP8=","i":"1 day","s":"é"}`
			d.Equal("the values", d.values("t"), []string{`{"id":1` + want, `{"id":2` + want})
		},
		"an unlogged table": func(d *database) {
			d.sql("create unlogged table t (id int primary key); insert into t values (1); create publication lake for all tables")
			d.Sync("public.t:waiting")
			d.Equal("the warning", strings.Contains(d.Logged.String(), "public.t is unlogged"), true)
			d.sql("alter table t set logged")
			d.cycle("t", 1)
			d.sql("alter table t set unlogged")
			d.fails(pipeline.Env{}, "ALTER TABLE public.t SET LOGGED;")
			d.sql("insert into t values (2)", "alter table t set logged")
			d.cycleWithGap("t", 1, "left out for a while")
		},
		"a column list and a row filter": func(d *database) {
			if d.isOld {
				d.begin() // Postgres 14 has neither
				return
			}
			d.sql("create table t (id int primary key, v text, secret text); insert into t select g, 'v', 's' from generate_series(1, 4) g",
				"create publication lake for table t (id, v) where (id > 2)")
			d.Sync("")
			d.HasLogged("the table lacks the rows that the row filter of the publication")
			d.sql("update t set id = 9 where id = 1; update t set id = 0 where id = 3; alter table t add other int default 1")
			d.Equal("the messages", d.Sync("")[0].Messages, 2)
			d.matches("t", "select id, v from t where id > 2")
			d.sql("update t set v = "+d.bigText+" where id = 2", "update t set id = 20 where id = 2")
			d.Equal("the health", d.Sync("")[0].Health, "ok")
			d.matches("t", "select id, v from t where id > 2")
		},
	})
}
