package postgres

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

// eachSelecting is eachRelease with the method select.
func eachSelecting(t *testing.T, cases map[string]func(*database)) {
	for name, run := range cases {
		cases[name] = func(d *database) {
			d.selects()
			run(d)
		}
	}
	eachRelease(t, cases)
}

// fill creates a table t with the rows 1=1 to 3=3.
func (d *database) fill() {
	d.sql("create table t (id int primary key, n int); insert into t select g, g from generate_series(1, 3) g")
}

// staysIdle checks that a cycle commits nothing. It may still note that it has looked at the table.
func (d *database) staysIdle() {
	d.Helper()
	d.SyncWith(pipeline.Env{Store: fault.New(d.Store, func(op fault.Op) fault.Fault {
		if op.Verb == fault.Put && !strings.HasPrefix(op.Key, "sync/") {
			return fault.Denied
		}
		return fault.None
	})}, "")
}

// syncAround runs a cycle, and something else at its nth request to the store. It reports whether the cycle had so many.
func (d *database) syncAround(n int64, other func()) (report pipeline.Report, isReached bool) {
	var mu sync.Mutex
	report, err := d.Try(d.Context(), pipeline.Env{Store: fault.New(d.Store, func(fault.Op) fault.Fault {
		mu.Lock()
		defer mu.Unlock()
		if n--; n == -1 {
			other()
		}
		return fault.None
	})})
	d.Must(err)
	return report, n < 0
}

func TestSelectFindsChangesThatWriteNoRow(t *testing.T) {
	after := func(before, change string, messages int64) func(*database) {
		return func(d *database) {
			d.sql(before)
			d.Sync("")
			d.sql(change)
			d.cycle("t", messages)
			d.staysIdle()
		}
	}
	const plain = "create table t (id int primary key, n int); insert into t select g, g from generate_series(1, 100) g;"
	const parted = "create table t (id int primary key, n int) partition by list (id); create table a partition of t for values in (1, 2); " +
		"create table b (like t); insert into t values (1, 1), (2, 2); insert into b values (3, 3);"
	eachSelecting(t, map[string]func(*database){
		"a default":            after(plain, "alter table t add m int default 7", 100),
		"an empty column":      after(plain, "alter table t add m int", 0),
		"a label":              after("create type mood as enum ('a'); create table t (id int primary key, m mood); insert into t values (1, 'a')", "alter type mood rename value 'a' to 'b'", 1),
		"an attached table":    after(parted, "alter table t attach partition b for values in (3)", 1),
		"a detached partition": after(parted, "alter table t detach partition a", 2),
		"partitions that swap": after(parted+"insert into b values (4, 4)", "alter table t detach partition a; alter table t attach partition b for values in (3, 4)", 4),
		"a swap by rename":     after(plain+"create table u (like t including all); insert into u select id, n + id % 2 from t", "alter table t rename to v; alter table u rename to t", 50),
		"a truncate":           after(plain, "truncate t", 100),
		"a delete and insert":  after(plain, "delete from t where id = 1; insert into t values (101, 1)", 2),
		"a rewrite":            after(plain, "vacuum full t", 0),
		"frozen changes": func(d *database) {
			d.sql(plain)
			d.Sync("")
			d.sql("update t set n = 0 where id < 3", "vacuum freeze t")
			d.cycle("t", 2)
			d.sql("update t set n = 0 where id < 5", "vacuum full t")
			d.cycle("t", 2)
		},
		"no key":        after("create table t (n int); insert into t values (1), (1), (2)", "delete from t where ctid = '(0,1)'; insert into t values (2)", 2),
		"a new key":     after(plain, "alter table t drop constraint t_pkey, add primary key (id, n)", 200),
		"a child table": after(plain, "create table child () inherits (t)", 0),
	})
}

// Something happens before each request of a cycle in turn, and so before and after its snapshot.
func TestSelectSurvivesWhatOvertakesItsSnapshot(t *testing.T) {
	overtaken := func(keys, table string, overtake func(*database)) func(*database) {
		return func(d *database) {
			d.fill()
			d.sql("create view v as select * from t")
			d.read("history: true, " + keys)
			d.Sync("")
			for n, isReached := int64(0), true; isReached && n < 16; n++ {
				d.sql("update t set n = n + 1 where id = 1")
				var report pipeline.Report
				report, isReached = d.syncAround(n, func() { overtake(d) })
				for _, err := range report.Errors() {
					d.Equal(fmt.Sprint("whether this is a lost race: ", err), errors.Is(err, manifest.ErrConflict), true)
				}
				d.Sync("")
				d.matches(table, "select * from t")
			}
			last := make(map[string]int)
			for _, m := range d.HistoryRows("public." + table) {
				var row struct{ N int }
				d.Must(json.Unmarshal(m.Value, &row)) // no row was deleted
				d.Equal(fmt.Sprintf("whether %s is new", m.Value), row.N > last[string(m.Key)], true)
				last[string(m.Key)] = row.N
			}
		}
	}
	refill := func(d *database) {
		d.sql("set lock_timeout = '200ms'; do $$ begin create temporary table old as select * from t; truncate t; insert into t select * from old; exception when lock_not_available then end $$")
	}
	laterCycle := func(d *database) {
		d.sql("update t set n = n + 1")
		d.Sync("")
	}
	eachSelecting(t, map[string]func(*database){
		"a truncate":              overtaken("table: t", "t", refill),
		"a truncate under a view": overtaken("table: v, key: id", "v", refill),
		"a later cycle":           overtaken("table: t", "t", laterCycle),
		"a later cycle of a view": overtaken("table: v, key: id", "v", laterCycle),
	})
}

func TestSelectReadsWhatTheRoleMaySee(t *testing.T) {
	view := func(kind, refresh string) func(*database) {
		return func(d *database) {
			d.fill()
			d.sql("create " + kind + " v as select id, n * 2 as n from t")
			d.Sync("public.t:synced")
			d.read("table: v")
			d.fails(pipeline.Env{}, "option key")
			d.read("table: v, key: id")
			d.cycle("v", 3)
			d.staysIdle()
			d.sql("update t set n = 5 where id = 1; delete from t where id = 2", refresh)
			d.cycle("v", 2)
			d.sql(refresh)
			d.cycle("v", 0)
			d.staysIdle()
		}
	}
	eachSelecting(t, map[string]func(*database){
		"a view":              view("view", "select"),
		"a materialized view": view("materialized view", "refresh materialized view v"),
		"a view with the settings of its database": func(d *database) {
			d.sql("alter database "+d.db.Name+" set timezone = 'America/New_York'",
				"create table t (id int primary key, at timestamptz); insert into t values (1, '2026-01-01 22:00-05')",
				"create function total() returns bigint language plpgsql stable as 'begin return (select count(*) from t); end'",
				"create view v as select id, at::date as day, at, total() from t")
			d.read("table: v, key: id")
			d.Sync("public.v:synced")
			d.Equal("the rows", d.values("v"), `[{"id":1,"day":"2026-01-01","at":"2026-01-02T03:00:00Z","total":1}]`)
			d.sql("alter table t rename to u")
			d.fails(pipeline.Env{}, `"t" does not exist`)
		},
		"a view under random settings": func(d *database) {
			choices := map[string][]string{
				"timezone": {"UTC", "Asia/Kathmandu"}, "datestyle": {"ISO, MDY", "ISO, DMY", "SQL, DMY", "German"}, "intervalstyle": {"postgres", "iso_8601"},
				"bytea_output": {"hex", "escape"}, "extra_float_digits": {"1", "-3"},
			}
			d.sql(`create table t as select 1 id, '03/04/25' d, '2026-01-01 22:00Z'::timestamptz at, interval '1 day 2 s' i, '\x00'::bytea b, 1 / 3::float8 f;
				create view v as select *, d::date as day, at::date as local, concat(at, i, b, f) as texts from t; create table copied as table v`)
			d.read("table: '*', key: id, exclude: t")
			random := rand.New(rand.NewPCG(3, 64))
			for range 12 {
				var session string
				for _, name := range slices.Sorted(maps.Keys(choices)) {
					setting := fmt.Sprintf("set %s = '%s';", name, choices[name][random.IntN(len(choices[name]))*random.IntN(2)])
					session += setting
					d.sql("alter role " + d.role + " " + setting)
				}
				d.sql(session + "delete from copied; insert into copied table v")
				d.Sync("")
				d.Equal("the view after "+session, d.values("v"), d.values("copied"))
			}
		},
		"a foreign partition": func(d *database) {
			file := filepath.Join(d.TempDir(), "rows.csv")
			d.Must(os.WriteFile(file, []byte("1,03/04/05\n"), 0o600))
			d.sql("alter role "+d.role+" set datestyle = 'ISO, DMY'; create extension file_fdw; create server files foreign data wrapper file_fdw",
				"create table t (id int, day date) partition by range (id); create foreign table p partition of t default server files options (format 'csv', filename '"+file+"')")
			d.read("table: t, key: id")
			d.Sync("")
			d.Equal("the rows", d.values("t"), `[{"id":1,"day":"2005-04-03"}]`)
		},
		"a view of the time": func(d *database) {
			d.sql("create view v as select 1 as id, now()")
			d.read("table: v, key: id")
			d.Sync("")
			d.Audits("public.v", "log", "")
		},
		"a view that is created again": func(d *database) {
			d.sql("create view v as select 1 as id, 'secret' as ssn")
			d.read("table: v, key: id, drop: ssn")
			d.Sync("")
			d.sql("drop view v; create view v as select 1 as id, 'secret' as tax")
			d.fails(pipeline.Env{}, "may have those values")
		},
		"what a publication has left out": func(d *database) {
			if d.isOld { // it has neither column lists nor row filters
				return
			}
			role := d.role
			d.fill()
			d.sql("create table u (like t including all); insert into u table t; create publication lake for table t (id), u where (id = 1)")
			d.role = ""
			d.read("")
			d.Sync("")
			d.role = role
			d.read("")
			d.fails(pipeline.Env{}, `not sent the column "n"`, "has filtered the rows")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.matches("t", "select * from t")
		},
		"a key that is none": func(d *database) {
			d.fill()
			d.sql("create view v as select * from t")
			for _, table := range []string{"v", "t"} {
				d.read("table: " + table + ", key: n")
				d.cycle(table, 3)
				d.sql("insert into t values (4, 3)")
				d.fails(pipeline.Env{}, "is the same in several rows")
				d.sql("update t set n = null where id = 4")
				d.fails(pipeline.Env{}, "is null in a row")
				d.sql("delete from t where id = 4")
				d.cycle(table, 0)
			}
			d.read("table: v, key: nope")
			d.fails(pipeline.Env{}, `no column "nope"`)
		},
		"granted columns": func(d *database) {
			d.fill()
			d.sql("alter table t add secret text; revoke all on t from " + d.role + "; grant select (id, n) on t to " + d.role)
			d.fails(pipeline.Env{}, "GRANT SELECT")
			d.read("drop: secret")
			d.Sync("")
			d.sql("update t set n = 5 where id = 1; delete from t where id = 2; update t set secret = 'x'")
			d.Equal("the messages", d.Sync("")[0].Messages, 2)
			d.matches("t", "select id, n from t")
			d.staysIdle()
		},
		"row security": func(d *database) {
			d.fill()
			d.cycle("t", 3)
			d.sql("alter table t enable row level security")
			d.fails(pipeline.Env{}, "security")
			d.Has("public.t", "1=1 2=2 3=3")
		},
		"row security under a view": func(d *database) {
			d.fill()
			d.sql("create view v as select * from t")
			d.read("table: v, key: id")
			d.cycle("v", 3)
			d.sql("revoke all on v from " + d.role)
			d.fails(pipeline.Env{}, "GRANT SELECT")
			d.Has("public.v", "1=1 2=2 3=3")
		},
		"a renamed and a dropped table": func(d *database) {
			d.fill()
			d.cycle("t", 3)
			d.sql("alter table t rename to u")
			d.Sync("public.t:gone public.u:synced")
			d.Equal("the note "+d.notes("t"), strings.Contains(d.notes("t"), "public.u"), true)
			d.sql("drop table u")
			d.Sync("public.t:gone public.u:gone")
			d.Has("public.t", "1=1 2=2 3=3")
			d.sql("create table t (id int primary key, n int); insert into t values (1, 1)")
			d.cycle("t", 2)
		},
		"another encoding": func(d *database) {
			d = newDatabase(d.T, d.db.Create(d.T, "encoding 'LATIN1'"))
			d.selects()
			d.sql("create table t (id text primary key, v text); insert into t values ('é', 'ü'), ('ß', 'a')")
			d.cycle("t", 2)
			d.sql("update t set v = 'ö' where id = 'é'; delete from t where id = 'ß'")
			d.cycle("t", 2)
		},
	})
}

func TestSelectWorksWithOtherFeatures(t *testing.T) {
	backfills := func(key string) func(*database) {
		return func(d *database) {
			d.createLarge(key)
			random := rand.New(rand.NewPCG(1, 64))
			r := d.backfill(4, func(int) {
				for range 4 {
					d.write(random)
				}
			})
			d.matches("t", "select * from t")
			d.Equal("the commit", []any{r.State, r.Health, r.Doubts}, []any{pipeline.Synced, "ok", "[]"})
			d.cycle("t", 0)
		}
	}
	eachSelecting(t, map[string]func(*database){
		"a backfill":               backfills("primary key"),
		"a backfill without a key": backfills(""),
		"an open transaction": func(d *database) {
			d.fill()
			commit := d.hold("insert into t values (4, 4)")
			d.sql("update t set n = 0")
			d.cycle("t", 3)
			d.staysIdle()
			commit()
			d.Equal("the scanned rows", d.cycle("t", 1).ScannedRows, 4)
		},
		"a change of the method": func(d *database) {
			role := d.role
			d.fill()
			d.sql("create publication lake for table t")
			for i, now := range []string{role, "", role, ""} {
				d.role = now
				d.read("history: true")
				d.sql("update t set n = n + 1 where id = 1")
				d.Sync("")
				d.matches("t", "select * from t")
				if i == 2 {
					d.HasLogged("compact unsubscribe")
				}
			}
			d.HasHistory("public.t", "2=2 3=3 1=2 1=3 1=4 1=5")
			d.cycle("t", 0)
		},
		"an erased row returns only with a write": func(d *database) {
			d.fill()
			d.read("history: true")
			commit := d.hold("create table other ()")
			d.sql("update t set n = 2 where id = 1")
			d.Sync("")
			d.sql("update t set n = n")
			d.cycle("t", 0)
			d.erases("t", jobs.EraseOptions{}, "1")
			for _, change := range []string{"select", "delete from t where id = 3", "alter table t add m int default 1", "vacuum full t"} {
				d.sql(change)
				d.Sync("")
				d.matches("t", "select * from t where id > 1")
			}
			commit()
			d.Sync("")
			d.sql("update t set n = 7 where id = 1")
			d.cycle("t", 1)
		},
		"a restore": func(d *database) {
			d.fill()
			d.cycle("t", 3)
			version := d.Latest("public.t").Version
			d.sql("update t set n = 9 where id = 1; delete from t where id = 2")
			d.cycle("t", 2)
			_, err := restore.ToVersion(d.Context(), d.Topic("public.t"), readerlib.Numbered(version), restore.Settings{})
			d.Must(err)
			d.Equal("the health", d.Sync("")[0].Health, "suspect")
			d.Has("public.t", "1=1 2=2 3=3")
			d.sql("alter table t add m int")
			d.Sync("")
			d.sql("insert into t values (4, 4)")
			d.cycle("t", 3)
		},
		"a resync": func(d *database) {
			d.fill()
			d.cycle("t", 3)
			d.sql("update t set n = 9 where id = 1")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.cycle("t", 0)
		},
		"a dry run": func(d *database) {
			d.fill()
			d.Equal("the backlog", d.SyncWith(pipeline.Env{DryRun: true}, "public.t:planned")[0].Backlog.Records > 0, true)
			d.Equal("the objects", len(d.Objects("")), 0)
		},
		"each fold": func(d *database) {
			d.fill()
			cycle := func() {
				for _, fold := range []string{"partial", "first", "all"} {
					d.read(fmt.Sprintf("table: t, topic: %s, set: {fold: %[1]s}", fold))
					d.Sync("")
				}
			}
			cycle()
			d.sql("update t set n = null where id = 1; delete from t where id = 2; insert into t values (4, 4)")
			cycle()
			cycle()
			d.Has("partial", "1=<nil> 3=3 4=4")
			d.Has("first", "1=1 3=3 4=4")
			d.Equal("the events", len(d.TableRows("all")), 6)
		},
	})
}

func TestSelectNeverGoesBackInTime(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	primary := d.db
	d.selects()
	d.read("history: true")
	d.fill()
	standby, backup := primary.Standby("standby"), primary.Standby("backup")
	backup.Stop()
	standby.Query("select pg_wal_replay_pause()")
	await(standby, "select pg_get_wal_replay_pause_state() = 'paused'")
	d.sql("update t set n = 5 where id = 1")
	d.cycle("t", 3)

	d.moveTo(standby)
	d.Equal("the state behind a standby", d.resultOf("t", d.Sync("")).State, pipeline.Behind)
	d.Has("public.t", "1=5 2=2 3=3")
	primary.Query("update t set n = 6 where id = 1")
	d.sql("select pg_wal_replay_resume()")
	await(standby, "select n = 6 from t where id = 1")
	d.cycle("t", 1)

	// After a promotion, the former primary is the wrong server.
	d.sql("select pg_promote()", "update t set n = 7 where id = 1")
	d.cycle("t", 1)
	d.moveTo(primary)
	d.fails(pipeline.Env{}, "timeline")
	d.HasHistory("public.t", "2=2 3=3 1=5 1=6 1=7")
}

func TestSelectNoticesACrashOfTheDatabase(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.selects()
	d.fill()
	d.cycle("t", 3)
	pid, err := strconv.Atoi(d.db.Query("select pid from pg_stat_activity where backend_type = 'checkpointer'")[0])
	d.Must(errors.Join(err, syscall.Kill(pid, syscall.SIGKILL)))
	for d.db.Command("psql", "-Xc", fmt.Sprint("select 1 / count(*) from pg_stat_activity where backend_type = 'checkpointer' and pid <> ", pid)).Run() != nil {
		time.Sleep(10 * time.Millisecond)
	}
	d.Equal("whether all rows are compared", d.cycle("t", 0).Repair != "", true)
}

// The transactions after a restore get ids that the topic has seen, and the log may soon be as long as it was.
func TestSelectNoticesARestoreOfTheDatabase(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.selects()
	d.fill()
	d.db.Stop()
	backup := filepath.Join(t.TempDir(), "backup")
	d.Must(exec.Command("cp", "-a", d.db.Data, backup).Run())
	d.db.Start()
	d.sql("update t set n = 5 where id = 1", "update t set n = 6 where id = 1")
	d.cycle("t", 3)

	d.db.Stop()
	d.db.Data = backup
	d.db.Start()
	d.sql("update t set n = 5 where id = 2", "select pg_switch_wal()", "select pg_current_xact_id()", "select pg_current_xact_id()")
	d.cycle("t", 2)
}

// Cycles with some hundred changes take the shortcuts for candidates and for deleted keys. Each must log exactly the rows that differ.
// The columns have the names that the queries use for themselves.
func TestSelectLogsExactlyTheNetChanges(t *testing.T) {
	cases := make(map[string]func(*database))
	for k, key := range [][2]string{{"int", "g - 1000"}, {"text", "repeat('k', g % 40) || g"}} {
		for f, fold := range []string{"all", "last", "partial"} {
			cases[key[0]+" keys with fold="+fold] = func(d *database) {
				random := rand.New(rand.NewPCG(uint64(k), uint64(f)))
				d.sql("create schema other; create table t (id " + key[0] + " primary key, page bigint, n text, part bigint[], is_candidate bool) with (fillfactor = 20)")
				d.sql("insert into t select " + key[1] + ", 5e9 + g % 7, md5(g::text), '{1}' from generate_series(1, 3000) g; create table other.was (like t)")
				changes := []string{"page = page", "page = page + 1", "page = null", "n = n || '+'", "part = array[page]", "id = (id::text || '0000')::" + key[0]}
				for round := range 8 {
					d.read("table: t, set: {fold: " + fold + ", min_lag: " + []string{"0s", "0s", "1h"}[random.IntN(3)] + "}")
					for range 3 {
						const update = "update t set %s where abs(hashtext(id || ' %d')) %% %d = 0 and length(id::text) < 5 + 50 * (id::text ~ 'k')::int and id::text <> '0'"
						d.sql(fmt.Sprintf(update, changes[random.IntN(len(changes))], random.Int(), 5+random.IntN(50)))
					}
					d.sql(fmt.Sprintf("delete from t where abs(hashtext(id || ' %d')) %% 100 = 0", round))
					want := d.db.Query("select count(*) from t full join other.was w using (id) where t::text is distinct from w::text")[0]
					d.Equal("the messages", d.Sync("")[0].Messages, want)
					d.sql("delete from other.was; insert into other.was table t")
				}
				d.read("table: t, set: {fold: " + fold + ", min_lag: 0s}")
				d.Equal("the last messages", d.Sync("")[0].Messages, 0)
				if fold != "all" {
					d.matches("t", "select * from t")
				}
			}
		}
	}
	eachSelecting(t, cases)
}
