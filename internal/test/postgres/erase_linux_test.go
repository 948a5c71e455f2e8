package postgres

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// erases erases some keys, and returns the command that is left to do, or "".
func (d *database) erases(table string, o jobs.EraseOptions, keys ...string) (left string) {
	d.Helper()
	var texts [][]byte
	for _, key := range keys {
		texts = append(texts, []byte(key))
	}
	r, err := d.Runner.Erase(d.Context(), d.Topic("public."+table), texts, o)
	for _, held := range r.Held {
		if held.By == "other_key" {
			left = held.Command
		}
	}
	d.Equal(fmt.Sprint("whether the erasure fails: ", err), err != nil, left != "")
	return left
}

func TestAnErasureFollowsARowOfPostgres(t *testing.T) {
	begin := func(d *database, changes ...string) {
		d.read("history: true")
		d.sql("create table t (id int primary key, n int); insert into t values (1, 1), (9, 9); create publication lake for table t")
		d.Sync("")
		d.sql(changes...)
		d.Sync("")
	}
	cases := map[string]func(*database){
		"a key that another row has had is named": func(d *database) {
			begin(d, "update t set id = 2 where id = 1", "insert into t values (1, 5)")
			left := d.erases("t", jobs.EraseOptions{}, "2")
			d.Equal("whether the other key is in "+left, strings.Contains(left, "--key 1"), true)
			d.Has("public.t", "1=5 9=9")
			d.Equal("whether it is still incomplete", d.erases("t", jobs.EraseOptions{}, "2") != "", true)
			d.Equal("what is left", d.erases("t", jobs.EraseOptions{BothKeys: true}, "1", "2"), "")
			d.HasHistory("public.t", "9=9")
		},
		"a gap hides that the new key has another row now": func(d *database) {
			begin(d, "update t set id = 2 where id = 1")
			d.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
			d.sql("delete from t where id = 2", "insert into t values (2, 5)")
			d.Sync("")
			d.Equal("what is left", d.erases("t", jobs.EraseOptions{}, "1"), "compact erase public.t --key 1 --key 2 --both-keys")
			d.Has("public.t", "2=5 9=9")
		},
		"an erased row of a detached partition stays erased": func(d *database) {
			d.sql("create table t (id int primary key, n int) partition by list (id); create table a partition of t for values in (1); " +
				"create table b partition of t default; insert into t values (1, 1), (9, 9); create publication lake for table t")
			d.Sync("")
			d.sql("alter table t detach partition a")
			d.Sync("")
			d.erases("t", jobs.EraseOptions{}, "1")
			d.sql("alter table t attach partition a for values in (1)")
			d.Sync("")
			d.Has("public.t", "9=9")
		},
		"the topics of a renamed table": func(d *database) {
			begin(d, "alter table t rename to u")
			d.sql("update u set id = 2 where id = 1")
			d.Sync("")
			d.Equal("what is left of 2", d.erases("u", jobs.EraseOptions{}, "2"), "compact erase public.u --key 2 --key 1 --both-keys")
			d.Equal("what is left of both", d.erases("u", jobs.EraseOptions{BothKeys: true}, "2", "1"), "")
			d.Has("public.t", "9=9")
			d.Equal("what is left of 9", d.erases("t", jobs.EraseOptions{}, "9"), "compact erase public.u --key 9")
			d.Has("public.u", "9=9")
		},
		"a key that another row had before a rename is named": func(d *database) {
			begin(d, "delete from t where id = 1", "alter table t rename to u")
			d.sql("insert into u values (1, 5)", "update u set id = 2 where id = 1", "update u set id = 3 where id = 2")
			d.Sync("")
			d.Equal("what is left", d.erases("u", jobs.EraseOptions{Exact: true}, "3"), "compact erase public.u --key 3 --key 2 --key 1 --both-keys")
			d.Equal("whether it is still incomplete", d.erases("u", jobs.EraseOptions{}, "3") != "", true)
			d.Equal("what is left without 1", d.erases("u", jobs.EraseOptions{BothKeys: true}, "3", "2"), "")
			d.Equal("the changes in the earlier history", len(d.HistoryRows("public.t")), 3)
		},
		"the keys that a row had before a rename are named": func(d *database) {
			begin(d, "update t set id = 7 where id = 1", "insert into t values (1, 5)", "alter table t rename to u")
			d.sql("update u set id = 2 where id = 7")
			d.Sync("")
			d.Equal("what is left", d.erases("u", jobs.EraseOptions{}, "2"), "compact erase public.u --key 2 --key 1 --key 7 --both-keys")
		},
		"a move to another partition is named": func(d *database) {
			d.sql("create table t (id int primary key, n int) partition by list (id); create table a partition of t for values in (1); " +
				"create table b partition of t default; insert into t values (1, 1), (9, 9); create publication lake for table t")
			d.Sync("")
			d.sql("update t set id = 2 where id = 1")
			d.Sync("")
			d.Equal("what is left of 9", d.erases("t", jobs.EraseOptions{}, "9"), "")
			d.Equal("what is left of 2", d.erases("t", jobs.EraseOptions{}, "2"), "compact erase public.t --key 2 --key 1 --both-keys")
		},
		"a deleted key comes back during a gap": func(d *database) {
			begin(d, "delete from t where id = 1")
			d.erases("t", jobs.EraseOptions{}, "1", "9")
			d.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
			d.sql("insert into t values (1, 2)")
			d.Sync("")
			d.Has("public.t", "1=2")
			d.Equal("the doubt about the key that was never deleted", d.Latest("public.t").HasDoubt(manifest.DoubtErasedRows), true)
		},
		"a wider key needs no doubt": func(d *database) {
			begin(d, "alter table t add doc text", "update t set doc = "+d.bigText)
			d.sql("update t set n = 2 where id = 1", "alter table t alter id type bigint")
			d.isHealthy("")
			d.matches("t", "select * from t")
		},
	}
	for _, key := range []string{"1", "2", "3"} {
		cases["from its key "+key] = func(d *database) {
			begin(d, "update t set id = 2 where id = 1", "update t set id = 3, n = 3 where id = 2", "delete from t where id = 3")
			d.Equal("what is left", d.erases("t", jobs.EraseOptions{}, key), "")
			d.Has("public.t", "9=9")
			d.HasHistory("public.t", "9=9")
		}
	}
	eachRelease(t, cases)
}
