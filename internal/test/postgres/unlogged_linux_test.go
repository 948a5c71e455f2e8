package postgres

import (
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// Each change is made in the partition low, once in an unlogged spell and once before VACUUM FULL, beside another cause for a repair.
func TestARepairTellsUnloggedChangesFromItsOtherCauses(t *testing.T) {
	changes := map[string]string{
		"an insert": "insert into t values (2, 4)",
		"an update": "update t set n = 7 where id = 1",
		"a delete":  "delete from t where id = 1",
	}
	causes := map[string]string{
		"no other cause":        "select",
		"a truncated partition": "truncate high",
		"a dropped partition":   "drop table high",
		"a new column":          "alter table t add x int default 7",
		"a retyped column":      "alter table t alter secret type int using 5",
	}
	cases := make(map[string]func(*database))
	for what, change := range changes {
		for beside, cause := range causes {
			cases[fmt.Sprintf("%s beside %s", what, beside)] = func(d *database) {
				d.read("history: true")
				d.beginWithPartitions("table t")
				d.repairs([]string{"alter table low set unlogged", change, "alter table low set logged", cause}, manifest.DoubtLogGap)
			}
			cases[fmt.Sprintf("%s that is logged beside %s", what, beside)] = func(d *database) {
				d.read("history: true")
				d.beginWithPartitions("table t")
				d.repairs([]string{change, "vacuum full low", cause})
			}
		}
	}
	cases["a new partition that was unlogged"] = func(d *database) {
		d.read("history: true")
		d.beginWithPartitions("table t")
		d.repairs([]string{"create unlogged table next partition of t for values from (20) to (30)", "insert into t values (20, 1)",
			"alter table next set logged"}, manifest.DoubtLogGap)
	}
	for beside, cause := range causes {
		cases["a delete in a new partition beside "+beside] = func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.repairs([]string{"create table next partition of t for values from (20) to (30)", "insert into t values (20, 1)",
				"alter table next set unlogged", "delete from next", "alter table next set logged", cause}, manifest.DoubtLogGap)
		}
	}
	cases["a table that was loaded unlogged before it was attached"] = func(d *database) {
		d.read("history: true")
		d.beginWithPartitions("table t")
		var doubts []manifest.DoubtKind
		if d.isOld {
			doubts = append(doubts, manifest.DoubtLogGap)
		}
		d.repairs([]string{"create unlogged table next (like t including all)", "insert into next values (20, 1)", "alter table next set logged",
			"alter table t attach partition next for values from (20) to (30)", "grant select on next to public"}, doubts...)
	}
	cases["a key of several columns tells the partition"] = func(d *database) {
		d.read("history: true")
		d.sql(`create table t (name text, "At" timestamp, primary key (name, "At")) partition by range ("At")`,
			"create table low partition of t for values from ('2026-01-01') to ('2026-02-01'); create table rest partition of t default",
			"create table high partition of t for values from ('2026-02-01') to ('2026-03-01'); create publication lake for table t",
			`insert into t select '"' || g, timestamp '2026-01-01' + g * interval '30 min' from generate_series(1, 3000) g`)
		d.repairs(nil)
		d.repairs([]string{"cluster high using high_pkey", "drop table low"})
		d.repairs([]string{"alter table high set unlogged", `delete from t where name = '"2000'`, "alter table high set logged", "drop table rest"},
			manifest.DoubtLogGap)
	}
	cases["a generated key tells the partition"] = func(d *database) {
		d.read("history: true")
		d.sql("create table t (id int) partition by list (id); create publication lake for table t",
			"create table low partition of t for values in (1); create table high partition of t for values in (2)")
		d.repairs(nil)
		d.repairs([]string{"insert into t values (1), (2)"})
		d.repairs([]string{"alter table low set unlogged", "delete from low", "alter table low set logged", "drop table high"}, manifest.DoubtLogGap)
	}
	cases["a generated key can name a partition that has left"] = func(d *database) {
		d.read("history: true")
		d.sql("create table t (id int) partition by list (id); create table rest partition of t default; create publication lake for table t",
			"insert into t values (1)")
		d.repairs(nil)
		d.repairs([]string{"alter table t detach partition rest", "create table low partition of t for values in (1)", "insert into t select * from rest"})
		d.repairs([]string{"alter table low set unlogged", "delete from low", "alter table low set logged"}, manifest.DoubtLogGap)
	}
	cases["a generated key can name a partition that its row has left"] = func(d *database) {
		d.read("history: true")
		d.sql("create table t (id int) partition by list (id); create table rest partition of t default; create publication lake for table t",
			"insert into t values (1), (2)")
		d.repairs(nil)
		d.repairs([]string{"alter table t detach partition rest", "create table low as select * from rest where id = 1", "delete from rest where id = 1",
			"alter table t attach partition low for values in (1)", "alter table t attach partition rest default"})
		d.repairs([]string{"alter table low set unlogged", "delete from low", "alter table low set logged"}, manifest.DoubtLogGap)
	}
	cases["the rows of a replaced partition may have been deleted in its rewritten successor"] = func(d *database) {
		d.read("history: true")
		d.beginWithPartitions("table t")
		d.repairs([]string{"drop table low", "create table low partition of t for values from (0) to (10)", "insert into t values (2, 1)", "vacuum full low"},
			manifest.DoubtLogGap)
	}
	cases["a key of bytes tells the partition by its hash"] = func(d *database) {
		d.read("history: true")
		d.sql("create domain hash as bytea; create table t (id hash primary key) partition by hash (id); create publication lake for table t",
			"create table low partition of t for values with (modulus 2, remainder 0); create table high partition of t for values with (modulus 2, remainder 1)",
			"insert into t select sha256(g::text::bytea) from generate_series(1, 20) g")
		d.Sync("")
		d.sql("vacuum full low", "drop table high")
		d.Sync("")
		d.DoubtsOf("public.t")
	}
	cases["a key of bytes tells the partition"] = func(d *database) {
		d.read("history: true")
		d.sql(`create domain hash as bytea; create table t (id hash primary key) partition by list (id); create table low partition of t for values in ('\x01');` +
			`create table high partition of t for values in ('\xff'); insert into t values ('\x01'), ('\xff'); create publication lake for table t`)
		d.Sync("")
		d.sql("vacuum full low", "drop table high")
		d.Sync("")
		d.DoubtsOf("public.t")
		d.sql("alter table low set unlogged", "delete from low", "alter table low set logged")
		d.Sync("")
		d.DoubtsOf("public.t", manifest.DoubtLogGap)
	}
	cases["a key that does not tell the partition"] = func(d *database) {
		d.read("history: true")
		d.sql("create table t (id int, n int) partition by list (n); create publication lake for table t",
			"create table low partition of t (primary key (id)) for values in (1); create table high partition of t (primary key (id)) for values in (2)",
			"insert into t values (1, 1), (2, 2)")
		d.repairs(nil)
		d.repairs([]string{"alter table low set unlogged", "delete from low", "alter table low set logged", "drop table high"}, manifest.DoubtLogGap)
	}
	for publication, doubts := range map[string][]manifest.DoubtKind{"table t": nil, "all tables": {manifest.DoubtLogGap}} {
		cases["rows that a migration leaves unmatched in a publication for "+publication] = func(d *database) {
			d.read("history: true")
			d.sql("create table t (n int); alter table t replica identity full; insert into t values (1); create publication lake for " + publication)
			d.repairs(nil)
			d.repairs([]string{"alter table t add x int default 7"})
			d.repairs([]string{"alter table t alter n type text"}, doubts...)
		}
	}
	eachRelease(t, cases)
}

func TestRoutineMaintenanceIsNoGapInAHistory(t *testing.T) {
	const plain = "create table t (id int primary key, n int, code char(5), ref text); insert into t values (1, 1, 'a', md5('a'));"
	partitioned := func(columns string) string {
		return "create table t (" + columns + ") partition by range (id);" +
			"create table low partition of t for values from (0) to (10); create table high partition of t for values from (10) to (20);" +
			"alter table t replica identity full; alter table low replica identity full; alter table high replica identity full;"
	}
	const attach = "alter table t attach partition next for values from (20) to (30)"
	cases := make(map[string]func(*database))
	for name, c := range map[string]struct {
		setup, statements []string // each statement of the setup has a cycle of its own
	}{
		"types that spell values otherwise": {setup: []string{plain}, statements: []string{"alter table t alter code type text, alter ref type uuid using ref::uuid"}},
		"columns that rewrite the table":    {setup: []string{plain}, statements: []string{"alter table t add u uuid default gen_random_uuid(), add s bigserial"}},
		"a default before a rewrite":        {setup: []string{plain}, statements: []string{"alter table t add x int default 7", "vacuum full t"}},
		"a column that is added again":      {setup: []string{plain}, statements: []string{"alter table t drop n, add n int", "vacuum full t"}},
		"a renamed label of an enum": {
			setup:      []string{"create type e as enum ('a'); create table t (id int primary key, v e); insert into t values (1, 'a')"},
			statements: []string{"alter type e rename value 'a' to 'z'", "vacuum full t"},
		},
		"retention of copied and streamed rows without a key": {
			setup:      []string{partitioned("id int") + "insert into t values (1), (11)", "insert into t values (2), (12)"},
			statements: []string{"drop table low", "vacuum full high"},
		},
		"a partition with another order of columns": {
			setup:      []string{partitioned("id int primary key, n int, m int") + "create table next (m int, n int, id int primary key);" + attach},
			statements: []string{"insert into t values (21, 2, 3)", "alter table t alter m type bigint"},
		},
	} {
		cases[name] = func(d *database) {
			d.read("history: true")
			d.sql("create publication lake for all tables")
			for _, statement := range c.setup {
				d.repairs([]string{statement})
			}
			d.repairs(c.statements)
		}
	}
	eachRelease(t, cases)
}

// repairs runs statements and a cycle. The topic of t must then have the rows of the table, and these doubts.
func (d *database) repairs(statements []string, doubts ...manifest.DoubtKind) {
	d.Helper()
	d.sql(statements...)
	d.Sync("")
	d.matches("t", "select * from t")
	d.DoubtsOf("public.t", doubts...)
}
