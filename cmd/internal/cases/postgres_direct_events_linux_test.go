package cases

import (
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

func TestAnEventTableHasEachChangeOfPostgresOnce(t *testing.T) {
	r := openReplica(t, peers.NewestPostgres, "fold: all", "lake")
	for _, sql := range []string{
		"create table t (id int primary key, v text); insert into t values (1, 'a'), (2, 'b'); create publication lake for table t",
		"update t set v = 'c' where id = 1; update t set v = 'd' where id = 1; delete from t where id = 2",
		"truncate t",
		"alter table t drop column v; insert into t values (3)",
	} {
		r.query(sql)
		succeed(t, r.env(), "compact", "sync", r.file)
	}
	succeed(t, r.env(), "compact", "sync", r.file, "--resync", "t")
	got := r.askDuckDB(duckRequest{SQL: "select _key, _op, v from " + r.deltaScan("t") + " order by _key, _ledger, _entry, _batch_index"})
	want := []string{"1|upsert|a", "1|upsert|c", "1|upsert|d", "1|delete|None", "2|upsert|b", "2|delete|None", "3|upsert|None"}
	if !slices.Equal(got, want) {
		t.Errorf("the table has %q, want %q", got, want)
	}
}
