package postgres

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

// await returns when a query gives true.
func await(db *peers.Database, condition string) {
	db.Query(fmt.Sprintf(`set statement_timeout = '60s'; do $$ begin
		while (%s) is not true loop perform pg_sleep(0.01), pg_stat_clear_snapshot(); end loop; end $$`, condition))
}

// beginWithHistory syncs a table t with the row 1=0, and a history.
func beginWithHistory(t *testing.T, db *peers.Database) *database {
	d := newDatabase(t, db)
	d.read("history: true")
	d.sql("create table t (id int primary key, n int); insert into t values (1, 0); create publication lake for table t")
	d.cycle("t", 1)
	return d
}

// moveTo makes the sync file name another server.
func (d *database) moveTo(db *peers.Database) {
	d.Text = strings.ReplaceAll(d.Text, d.db.Password+"@"+d.db.Host+":"+d.db.Port, db.Password+"@"+db.Host+":"+db.Port)
	d.db = db
}

func TestASlotOutlastsTheRestartOfAStandbyAndItsPromotion(t *testing.T) {
	t.Parallel()
	d := beginWithHistory(t, peers.StartPostgres(t))
	standby := d.db.Standby("standby", "hot_standby_feedback=on")
	d.sql("alter system set synchronized_standby_slots = 'standby'", "select pg_reload_conf()", "update t set n = 1")
	d.cycle("t", 1)

	standby.Stop()
	d.sql("update t set n = 2", "insert into t values (9, 9)", "delete from t where id = 9")
	position := d.slot("confirmed_flush_lsn")
	ctx, cancel := context.WithTimeout(d.Context(), 9*time.Second)
	defer cancel()
	report, err := d.Try(ctx, pipeline.Env{})
	err = errors.Join(append(report.Errors(), err)...)
	d.Equal(fmt.Sprint("whether this is transient, and names the standby: ", err), []bool{errors.Is(err, failure.ErrBlocked), strings.Contains(fmt.Sprint(err), "standby")}, "[true true]")
	d.Equal("the slot", d.slot("confirmed_flush_lsn"), position)

	standby.Start("hot_standby_feedback=on")
	d.cycle("t", 3)

	// The standby keeps its copy of the slot only once the original has caught up with what the standby still has.
	standby.Stop()
	standby.Start("hot_standby_feedback=on", "sync_replication_slots=on")
	for try := 0; standby.Query("select count(*) from pg_replication_slots where synced and not temporary")[0] == "0"; try++ {
		d.Equal("whether the standby has taken too long", try > 200, false)
		d.sql("select pg_current_xact_id()", "select pg_log_standby_snapshot()", "select pg_sleep(0.1)")
		d.cycle("t", 0)
	}
	d.sql("update t set n = 3", "update t set n = 4")
	await(standby, "select n = 4 from t")
	d.db.Stop()
	standby.Query("select pg_promote()")
	d.moveTo(standby)
	d.sql("update t set n = 5")
	d.cycle("t", 3)
	d.HasHistory("public.t", "1=0 1=1 1=2 9=9 -9 1=3 1=4 1=5")
	d.Equal("the records of the slot", len(d.Objects("slots/")), 1)
}

func TestASlotThatPgUpgradeCarriesOverStaysOurs(t *testing.T) {
	t.Parallel()
	for _, release := range []string{"17.10", peers.NewestPostgres} {
		t.Run(release, func(t *testing.T) {
			d := beginWithHistory(t, peers.StartPostgresRelease(t, release))
			d.sql("create table p (id int primary key, n int, doc text) partition by range (id); create table p1 partition of p for values from (0) to (10)",
				"insert into p values (1, 1, "+d.bigText+"), (2, 2, null); create table idle (id int primary key); alter publication lake add table p, idle")
			d.cycle("p", 2)
			d.moveTo(d.db.Upgrade())
			d.sql("update t set n = 1", "update t set n = 2", "update p set n = 3 where id = 1", "delete from p where id = 2")
			d.SyncWith(pipeline.Env{DryRun: true}, "")
			d.fails(d.refusing("t"), "access denied") // it must find its way in a later cycle
			d.cycle("t", 2)
			d.HasHistory("public.t", "1=0 1=1 1=2")
			d.HasHistory("public.p", "1=1 2=2 1=3 -2")
			for _, r := range d.Sync("") {
				d.Equal("the state of "+r.Topic, []any{r.State, r.Health, r.Repair}, "[up_to_date ok ]")
			}
			reports, err := lag.Read(t.Context(), d.Store)
			d.Must(err)
			d.Equal("the slots that nothing reads", reports.Abandoned([]string{"public.t", "public.p"}, d.Now()), "[]")
		})
	}
}

func TestTheSlotOfAnotherClusterWithTheSameTablesIsNotTaken(t *testing.T) {
	t.Parallel()
	staging, production := beginWithHistory(t, peers.StartPostgres(t)), beginWithHistory(t, peers.StartPostgres(t))
	production.sql("select pg_switch_wal()", "update t set n = 1")
	production.cycle("t", 1)
	staging.moveTo(production.db)
	staging.fails(pipeline.Env{}, "this store has not created it")
}

func TestAStandbyCanHaveTheSlot(t *testing.T) {
	t.Parallel()
	primary := peers.StartPostgres(t)
	primary.Query("create table t (id int primary key, n int); insert into t values (1, 0), (2, 0); create publication lake for table t")
	standby := primary.Standby("standby", "hot_standby_feedback=on")
	await(primary, "select xmin is not null from pg_replication_slots")
	logger := primary.Command("psql", "-Xq") // a new slot on a standby waits for such a record
	logger.Stdin = strings.NewReader(`select pg_log_standby_snapshot() \watch 0.05`)
	if err := logger.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = logger.Process.Kill(), logger.Wait() }()

	d := newDatabase(t, standby)
	d.read("history: true")
	d.cycle("t", 2)
	primary.Query("update t set n = 1 where id = 1; delete from t where id = 2")
	await(standby, "select count(*) = 1 from t")
	d.cycle("t", 2)
	d.HasHistory("public.t", "1=0 2=0 1=1 -2")
	await(standby, "select count(*) = 0 from pg_stat_activity where application_name like 'ledgerfold%'")
}

func TestClonesOfOneBackupAreTwoSources(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.sql("create table t (id int primary key, n int); create table idle (like t); insert into t values (1, 0); create publication lake for table t, idle")
	servers := map[string]*peers.Database{"eu": d.db, "us": d.db.Standby("us")}
	servers["us"].Query("select pg_promote(); select pg_switch_wal()")
	for n := range 3 {
		for _, name := range []string{"eu", "us"} {
			d.db = servers[name]
			if n == 1 { // so only the topics and the address tell whose record is whose
				d.db.Stop()
				d.db.Start()
			}
			d.sql("update t set n = n + 1")
			d.read("table: 'public.*', topic: '" + name + "_*'")
			for _, r := range d.Sync("") {
				d.Equal("the state of "+r.Topic, []any{r.Health, r.Repair}, "[ok ]")
			}
			d.Has(name+"_t", fmt.Sprint("1=", n+1))
		}
	}
	d.Equal("the records of the slots", len(d.Objects("slots/")), 2)
}

func TestACycleDoesNoHarmToPostgres(t *testing.T) {
	eachRelease(t, map[string]func(*database){
		"it frees the WAL that it has stored": func(d *database) {
			d.begin()
			d.sql("create table other as select repeat('x', 1000) from generate_series(1, 2000)", "update t set v = 'w'", "checkpoint")
			d.cycle("t", 3)
			d.Equal("whether the slot keeps little", d.slot("confirmed_flush_lsn - restart_lsn < 100000"), "t")
		},
		"a topic that cannot begin holds no WAL": func(d *database) {
			d.begin()
			d.sql("create table u (id int primary key); alter publication lake add table u")
			d.Text = fmt.Sprintf("defaults: {publication: lake}\nsources: [{from: '%s'}, {from: '%[1]s', table: u, drop: id}]", d.db.Address())
			d.sql("insert into t values (4, 'v4')")
			end := d.db.Query("select pg_current_wal_flush_lsn()")[0]
			d.fails(pipeline.Env{}, "a part of the key")
			d.Equal("whether the slot has advanced", d.slot("confirmed_flush_lsn >= '"+end+"'"), "t")
		},
		"but one that another cycle is copying does": func(d *database) {
			d.begin()
			d.sql("create table u (id int primary key); insert into u values (1); alter publication lake add table u")
			copying, failing := d.Text, fmt.Sprintf("defaults: {publication: lake}\nsources: [{from: '%s'}, {from: '%[1]s', table: u, drop: id}]", d.db.Address())
			var once sync.Once
			d.SyncWith(pipeline.Env{Store: fault.New(d.Store, func(op fault.Op) fault.Fault {
				if op.Verb == fault.Put && strings.Contains(op.Key, "public.u") {
					once.Do(func() {
						d.sql("insert into u values (2)")
						d.Text = failing
						d.fails(pipeline.Env{}, "a part of the key")
					})
				}
				return fault.None
			})}, "")
			d.Text = copying
			d.cycle("u", 1)
		},
		"a login that can never succeed is not retried": func(d *database) {
			for _, words := range []string{"channel_binding=require", "require_auth=md5"} {
				d.Text = fmt.Sprintf("sources: [{from: '%s?%s', publication: lake}]", d.db.Address(), words)
				d.Equal("whether it is denied with "+words, errors.Is(d.fails(pipeline.Env{}), failure.ErrDenied), true)
			}
		},
		"copies wait for a connection": func(d *database) {
			role := d.db.Name
			d.sql("create role " + role + " login replication connection limit 2 password '" + d.db.Password + "'; grant pg_read_all_data to " + role)
			for i := range 6 {
				d.sql(fmt.Sprintf("create table t%d as select generate_series(1, 500) id", i))
			}
			d.sql("create publication lake for all tables")
			d.Text = strings.Replace(d.Text, "//postgres:", "//"+role+":", 1)
			for _, r := range d.Sync("") {
				d.Equal("the messages of "+r.Topic, r.Messages, 500)
			}
		},
	})
}

func TestMoneyIsAnAmountInTheCurrencyOfTheDatabase(t *testing.T) {
	t.Parallel()
	server, locales := peers.StartPostgres(t), t.TempDir()
	currencies := map[string]string{"ja_JP": `1980,"all":[-1234568]`, "de_DE": `1980.00,"all":[-1234567.89]`, "ar_KW": `1980.000,"all":[-1234567.890]`}
	for name := range currencies {
		if out, err := exec.Command("localedef", "-i", name, "-f", "UTF-8", filepath.Join(locales, name+".UTF-8")).CombinedOutput(); err != nil {
			t.Fatalf("localedef needs the package locales: %v\n%s", err, out)
		}
	}
	server.Stop()
	server.Env = []string{"LOCPATH=" + locales}
	server.Start()
	for name, want := range currencies {
		d := newDatabase(t, server.Create(t))
		d.sql(fmt.Sprintf("alter database %s set lc_monetary = '%s.UTF-8'", d.db.Name, name), `create table t (id int primary key, price money, "all" money[])`,
			"insert into t values (1, 1980::numeric, array[(-1234567.89)::money]); create publication lake for table t")
		d.Sync("")
		d.sql(`insert into t select 2, price, "all" from t`)
		d.Sync("")
		d.Equal("the rows in "+name, d.values("t"), []string{`{"id":1,"price":` + want + "}", `{"id":2,"price":` + want + "}"})
		d.Equal("whether older programs are kept out", strings.Contains(fmt.Sprint(d.Latest("public.t").Features()), "postgres_money"), true)
	}
}
