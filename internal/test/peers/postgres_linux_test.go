package peers

import (
	"slices"
	"testing"
)

func TestEachServerOfPostgresIsAnotherCluster(t *testing.T) {
	const query = "select system_identifier from pg_control_system()"
	if one, other := StartPostgres(t).Query(query), StartPostgres(t).Query(query); slices.Equal(one, other) {
		t.Errorf("both have the identifier %s", one)
	}
}

func TestEachQueryHasAFreshSession(t *testing.T) {
	db := StartPostgres(t)
	want := func(query string, lines ...string) {
		t.Helper()
		if got := db.Query(query); !slices.Equal(got, lines) {
			t.Errorf("%s gives %q, want %q", query, got, lines)
		}
	}
	db.Query("create table t (id int); insert into t values (1); set work_mem = '9MB'; select pg_advisory_lock(1)")
	want("show work_mem; select count(*), null from pg_locks where locktype = 'advisory'", "4MB", "0|")
	want("select pg_stat_get_live_tuples('t'::regclass)", "1")
	db.Query("begin; insert into t values (2)")
	want("select id from t", "1")
	db.Query("alter database postgres set work_mem = '8MB'")
	want("show work_mem", "8MB")
	db.Stop()
	db.Start()
	want("select id from t where id = 2", "")
}
