package postgres

import (
	"regexp"
	"testing"
)

func TestACycleSaysWhyItRepairsAPostgresTable(t *testing.T) {
	eachRelease(t, map[string]func(*database){"migrations": func(d *database) {
		d.sql("create table t (id int primary key, v text) partition by range (id); create table low partition of t for values from (0) to (10)",
			"create publication lake for table t")
		newPartition := ""
		if d.isOld { // Postgres 14 may not send its changes
			newPartition = "a partition was added or removed"
		}
		for _, step := range []struct{ sql, reason string }{
			{"insert into t values (1, 'a')", ""},
			{"update t set v = 'b'", ""},
			{"alter table t add n int", ""},
			{"alter table t rename v to name", "columns were added, dropped, renamed or redefined"},
			{"alter table t drop n", "columns were added, dropped, renamed or redefined"},
			{"alter table t add u uuid default gen_random_uuid()", "columns were added, dropped, renamed or redefined"},
			{"vacuum full low", ""},
			{"alter table low set unlogged; alter table low set logged", "the table or a partition was rewritten, truncated or reattached"},
			{"create table high partition of t for values from (10) to (20)", newPartition},
			{"create table rest partition of t default; insert into t values (30, 'c')", "a partition was added or removed"},
			{"alter table t drop constraint t_pkey, add primary key (id, name)", "the columns of the key or their types have changed"},
			{"alter publication lake drop table t; alter publication lake add table t", "the log has a gap"},
		} {
			d.sql(step.sql)
			d.Equal("the repair after "+step.sql, d.resultOf("t", d.Sync("")).Repair, step.reason)
			d.matches("t", "select * from t")
			d.Equal("the repair in the next cycle", d.resultOf("t", d.Sync("")).Repair, "")
		}
		d.Equal("the warnings", regexp.MustCompile(`\w+ is gone`).FindAllString(d.Logged.String(), -1), []string{"v is gone", "n is gone"})
	}})
}
