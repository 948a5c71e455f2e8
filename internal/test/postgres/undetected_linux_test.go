package postgres

import (
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// docs/reference/postgres.md lists the changes that leave no trace. Each must still make a history wrong without a doubt, or else it
// has to leave that list.
func TestEachUndetectedChangeOfTheManualLeavesNoTrace(t *testing.T) {
	const (
		keyed     = "create table t (id int primary key, n int, doc text) partition by list (id)"
		keyless   = "create table t (id int, n int, doc text) partition by list (id); alter table t replica identity full"
		unlogged  = "alter table a set unlogged"
		logged    = "alter table a set logged"
		outside   = "create table c (like t including all)"
		attach    = "alter table t attach partition c for values in (5)"
		largeText = "update t set doc = repeat('true', 3000) where id = 1"
	)
	begin := func(d *database, table, options string) {
		d.read("history: true" + options)
		d.sql(table, "alter table t alter doc set storage external",
			"create table a partition of t for values in (1, 2); create table b partition of t for values in (3)",
			"alter table a replica identity full; alter table b replica identity full",
			"insert into t values (1, 1, repeat('old', 3000)), (3, 3, ''); create publication lake for all tables")
		if table == keyed {
			d.sql("alter table a replica identity default")
		}
		d.Sync("")
	}
	// shows runs a cycle, which must raise no doubt, and reports whether a row of the history has all of some texts.
	shows := func(d *database, texts ...string) bool {
		d.Sync("")
		d.Equal("the doubts", slices.Concat(d.Suspicions("public.t"), d.Suspicions("public.t_history")), "[]")
		return slices.ContainsFunc(d.HistoryRows("public.t"), func(m segments.Message) bool {
			return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(string(m.Value), text) })
		})
	}
	lacks77 := func(table, options string, steps ...string) func(*database) {
		return func(d *database) {
			begin(d, table, options)
			d.sql(steps...)
			d.Equal("whether the history has the change", shows(d, `"n":77`), false)
		}
	}
	healthyAfter := func(table, options string, steps ...string) func(*database) {
		return func(d *database) {
			begin(d, table, options)
			d.sql(steps...)
			shows(d)
		}
	}
	cases := map[string]func(*database){
		"unlogged changes cancel out": lacks77(keyed, "", unlogged, "insert into t values (2, 77)", "delete from t where id = 2", logged),
		"an unlogged insert with a TTL": lacks77(keyed, ", set: {value_retention: 1000d}",
			unlogged, "insert into t values (2, 77)", "update t set n = 2 where id = 2", logged),
		"an unlogged update with fold=first":   lacks77(keyed, ", set: {fold: first}", unlogged, "update t set n = 77 where id = 1", logged),
		"an unlogged delete before a TRUNCATE": healthyAfter(keyed, "", unlogged, "delete from t where id = 1", logged, "truncate a"),
		"an unlogged delete of a row from a removed partition": healthyAfter(keyless, "",
			unlogged, "delete from t where id = 1", logged, "alter table t detach partition a"),
		"a partition comes and goes": lacks77(keyed, "", "create table c partition of t for values in (5)", "insert into t values (5, 77)", "drop table c"),
		"a large value is replaced unlogged": func(d *database) {
			begin(d, keyed, "")
			d.sql(unlogged, largeText, logged, "update t set n = 77 where id = 1", "delete from t where id = 1")
			d.Equal("whether the update has the old value", shows(d, `"n":77`, "oldold"), true)
		},
		"a restore is acknowledged": func(d *database) {
			begin(d, keyed, "")
			d.isWrong = true
			earlier := readerlib.Numbered(d.Latest("public.t").Version)
			d.sql(largeText)
			d.Sync("")
			_, err := d.Runner.Restore(d.Context(), d.Topic("public.t"), jobs.RestoreOptions{Version: earlier})
			d.Must(err)
			settle := manifest.Settle{Kinds: []manifest.DoubtKind{manifest.DoubtRestored}, Through: d.Latest("public.t").Version}
			_, err = d.Topic("public.t").Commit(d.Context(), manifest.Change{Edit: settle})
			d.Must(err)
			d.sql("update t set n = 77 where id = 1")
			d.Equal("whether the update has the old value", shows(d, `"n":77`, "oldold"), true)
		},
		"a new partition has unlogged changes": lacks77(keyed, "", outside, attach,
			"alter table c set unlogged", "insert into t values (5, 77)", "delete from t where id = 5", "alter table c set logged"),
		"a table has changes before it is attached": func(d *database) {
			begin(d, keyed, "")
			d.sql(outside, "insert into c values (5, 77)", "update c set n = 5", attach)
			d.Equal("whether the history has the change", shows(d, `"n":77`), true)
		},
	}
	eachRelease(t, cases)
}
