package postgres

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// rewriteNumbers changes no value, which only a comparison can tell.
const rewriteNumbers = "alter table t alter n type int using n + 0"

// hasDocuments checks n and the first letter of doc in each row of the history of t.
func (d *database) hasDocuments(want string) {
	d.Helper()
	var rows []string
	for _, m := range d.HistoryRows("public.t") {
		var row struct {
			N   int
			Doc string
		}
		if m.Value != nil {
			d.Must(json.Unmarshal(m.Value, &row))
			rows = append(rows, fmt.Sprintf("%d%.1s", row.N, row.Doc))
		}
	}
	d.Equal("the history", strings.Join(rows, " "), want)
}

// beginWithDocument syncs a table t with one row, whose column doc is stored out of line and begins with a.
func (d *database) beginWithDocument(filter string) {
	d.Helper()
	d.sql("create table t (id int primary key, n int, doc text); alter table t alter doc set storage external",
		"insert into t values (1, 1, 'a' || "+d.bigText+"); create publication lake for table t"+filter)
	d.cycle("t", 1)
}

// beginWithPartitions syncs a table t with the rows 1 in the partition low, and 10 in the partition high.
func (d *database) beginWithPartitions(publication string) {
	d.Helper()
	d.sql("create table t (id int primary key, n int, secret text) partition by range (id)",
		"create table low partition of t for values from (0) to (10); create table high partition of t for values from (10) to (20)",
		"insert into t values (1, 1); create publication lake for "+publication)
	d.cycle("t", 1)
	d.sql("insert into t values (10, 1)")
	d.cycle("t", 1)
}

// newPartitionWithDocument returns the SQL that adds a partition with one large row to the table of beginWithPartitions.
// In that cycle, updates of the row get their unsent values from the snapshot.
func (d *database) newPartitionWithDocument(id int) string {
	return fmt.Sprintf("create table p%d partition of t for values from (%[1]d) to (%[1]d + 10); insert into t values (%[1]d, 1, %s)", id, d.bigText)
}

func TestTheLogOfPostgresHasEachChangeOrReportsAGap(t *testing.T) {
	eachRelease(t, map[string]func(*database){
		"an update during a repair keeps the large value of its time": func(d *database) {
			d.read("history: true")
			d.beginWithDocument("")
			d.sql("update t set n = 2", "update t set n = 3, doc = 'b' || doc", rewriteNumbers)
			d.cycle("t", 2)
			d.sql("alter table t add more int default 7", "update t set n = 4", "update t set n = 5, doc = 'c' || doc")
			d.cycle("t", 2)
			d.sql("update t set n = 6", "reindex table concurrently t", "update t set n = 7, doc = 'd' || doc")
			d.cycle("t", 2)
			d.hasDocuments("1a 2a 3b 4b 5c 6c 7d")
		},
		"a large value from the snapshot that was replaced later is a gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql(d.newPartitionWithDocument(20), "update t set n = 2 where id = 20", "update t set n = 3 where id = 20")
			d.cycle("t", 3)
			d.sql(d.newPartitionWithDocument(30), "update t set n = 4 where id = 30", "update t set secret = 'b' where id = 30")
			d.cycleWithGap("t", 3, "later values")
		},
		"a large value is not taken from a row outside of the filter": func(d *database) {
			if d.isOld {
				return // it has no row filters
			}
			d.read("history: true")
			d.sql("create table t (id int, n int, doc text, shared bool, primary key (id)); create unique index i on t (id, shared)",
				"alter table t alter shared set not null, alter doc set storage external, replica identity using index i",
				"insert into t values (1, 1, 'a' || "+d.bigText+", true); create publication lake for table t where (shared)")
			d.Sync("")
			d.sql("alter table t alter doc type varchar", "update t set n = 2", "update t set shared = false, doc = 's' || doc")
			d.Sync("")
			d.hasDocuments("1a 2a")
		},
		"a dropped partition gives its last changes": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("update t set n = 2", "insert into t values (2, 1); delete from t where id = 2", "drop table low")
			d.cycleWithGap("t", 5, "left the table")
			d.HasHistory("public.t", "1=1 10=1 1=2 10=2 2=1 -2 -1")
		},
		"a detached partition gives its last changes": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("update t set n = 2 where id = 1", "alter table t detach partition low")
			d.cycleWithGap("t", 2, "left the table")
			d.HasHistory("public.t", "1=1 10=1 1=2 -1")
		},
		"a new partition and the drop of an idle one are no gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("create table next partition of t for values from (20) to (30)", "insert into t values (20, 1)", "drop table low")
			d.cycle("t", 2)
		},
		"changes of a partition that was published by name are a gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t, low")
			d.sql("alter table t detach partition low", "insert into low values (2, 9)", "drop table low")
			d.cycleWithGap("t", 3, "left the table")
		},
		"fold first keeps no row that was written after a detach": func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithPartitions("table t")
			d.sql("insert into t values (3, 1)", "alter table t detach partition low", "insert into low values (11, 666)", "insert into t values (11, 1)")
			d.cycleWithGap("t", 2, "left the table")
		},
		"only Postgres 14 sends a detached partition under the name of its table": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t with (publish_via_partition_root)")
			d.sql("update t set n = 2 where id = 1", "alter table t detach partition low", "insert into low values (2, 9)", "drop table low")
			if d.isOld {
				d.cycleWithGap("t", 4, "left the table")
				return
			}
			d.cycle("t", 2)
			d.HasHistory("public.t", "1=1 10=1 1=2 -1")
		},
		"only Postgres 14 leaves out the changes after an attach": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("create table next (like t including all)", "insert into next values (20, 1)",
				"alter table t attach partition next for values from (20) to (30)", "update t set n = 2 where id = 20", "update t set n = 3 where id = 20")
			if d.isOld {
				d.cycleWithGap("t", 1, "without being logged")
				return
			}
			d.cycle("t", 2)
			d.HasHistory("public.t", "1=1 10=1 20=2 20=3")
		},
		"an unlogged partition is a gap under the name of its table too": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t with (publish_via_partition_root)")
			d.sql("alter table low set unlogged", "insert into t values (2, 4)", "update t set n = 5 where id = 2", "alter table low set logged")
			d.cycleWithGap("t", 1, "without being logged")
		},
		"an unlogged partition is a gap beside a new one": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t with (publish_via_partition_root)")
			d.sql("alter table low set unlogged", "insert into t values (2, 4)", "alter table low set logged",
				"create table next partition of t for values from (20) to (30)")
			d.cycleWithGap("t", 1, "without being logged")
		},
		"an attach on Postgres 14 is a gap during a repair too": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("create table next (like t including all)", "insert into next values (20, 1)",
				"alter table t attach partition next for values from (20) to (30)", "update t set n = 2 where id = 20", "truncate high")
			if d.isOld {
				d.cycleWithGap("t", 2, "without being logged")
				return
			}
			d.cycle("t", 2)
		},
		"fold first reports a new key whose large value was replaced later": func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithDocument("")
			d.sql("update t set id = 2", "update t set doc = 'b' || doc", rewriteNumbers)
			d.Sync("")
			d.DoubtsOf("public.t", manifest.DoubtLogGap)
		},
		"fold first gets the large value of a new key whose old one was not logged": func(d *database) {
			d.read("set: {fold: first}")
			d.sql("create table t (id int primary key, n int, doc text); alter table t alter doc set storage external; create publication lake for all tables")
			d.cycle("t", 0)
			d.sql("alter table t set unlogged", "insert into t values (1, 1, "+d.bigText+")", "alter table t set logged", "update t set id = 2")
			d.cycleWithGap("t", 2, "later values")
		},
		"fold first reports a new key whose large value was rewritten": func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithDocument("")
			d.sql("update t set id = 2", "alter table t alter doc type text using 'b' || doc")
			d.cycleWithGap("t", 2, "later values")
		},
		"an unlogged insert is a gap beside a truncated partition": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("alter table low set unlogged", "insert into t values (2, 4)", "alter table low set logged", "truncate high")
			d.cycleWithGap("t", 2, "without being logged")
		},
		"an unlogged insert is a gap beside a new column": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("alter table low set unlogged", "insert into t values (2, 4)", "alter table low set logged", "alter table t add x int default 7")
			d.cycleWithGap("t", 3, "without being logged")
		},
		"a logged insert beside a rewrite and a new column is no gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("insert into t values (2, 4)", "vacuum full t", "alter table t add x int default 7")
			d.cycle("t", 4)
		},
		"a new partition beside a new column is no gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t")
			d.sql("create table next partition of t for values from (20) to (30)", "insert into t values (20, 1)", "alter table t add x int default 7")
			d.cycle("t", 4)
		},
		"fold first has a lost value until the row is inserted again": func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithDocument("")
			_, err := d.Runner.Erase(d.Context(), d.Topic("public.t"), [][]byte{[]byte("1")}, jobs.EraseOptions{})
			d.Must(err)
			d.sql("update t set n = 2")
			for range 3 {
				d.Sync("")
				d.DoubtsOf("public.t", manifest.DoubtLostValue)
			}
			d.fails(pipeline.Env{Resync: "public.t"}, "first values of all rows")
			d.sql("with old as (delete from t returning *) insert into t select * from old")
			d.cycle("t", 2)
		},
		"a resync keeps first values after the publication has changed": func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithDocument("")
			d.sql("update t set n = 2", "alter publication lake drop table t", "alter publication lake add table t")
			d.fails(pipeline.Env{Resync: "public.t"}, "first values of all rows")
		},
		"a resync with another drop reports that it replaces first values": func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithDocument("")
			d.sql("update t set n = 2")
			d.read("set: {fold: first}, drop: doc")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.DoubtsOf("public.t", manifest.DoubtLogGap)
		},
		"a resync leaves the gap of an event table": func(d *database) {
			d.read("set: {fold: all}")
			d.beginWithPartitions("table t")
			d.sql("alter publication lake drop table t", "update t set n = 2", "update t set n = 3", "alter publication lake add table t")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.DoubtsOf("public.t", manifest.DoubtLogGap)
		},
		"a repair adds nothing to a history with fold first": func(d *database) {
			d.read("set: {fold: first}, history: true")
			d.beginWithDocument("")
			for _, statement := range []string{"update t set n = 2", rewriteNumbers} {
				d.sql(statement)
				d.Sync("")
				d.DoubtsOf("public.t")
				d.hasDocuments("1a")
			}
		},
		"changes of a partition that stays published are a gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("all tables")
			d.sql("update t set n = 2 where id = 1", "alter table t detach partition low")
			d.cycleWithGap("t", 1, "left the table")
		},
		"changes after a detach are not those of the table": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("all tables")
			d.sql("alter table t detach partition low", "insert into low values (2, 9)", "drop table low")
			d.cycleWithGap("t", 1, "left the table")
			d.HasHistory("public.t", "1=1 10=1 -1")
		},
		"a truncated partition is no gap": func(d *database) {
			d.read("history: true")
			d.beginWithPartitions("table t with (publish_via_partition_root)")
			d.sql("truncate low")
			d.cycle("t", 1)
		},
		"fold first gets the large value of a row that was not logged": func(d *database) {
			d.read("set: {fold: first}")
			d.sql("create table t (id int primary key, n int, doc text); alter table t alter doc set storage external; create publication lake for all tables")
			d.cycle("t", 0)
			d.sql("alter table t set unlogged", "insert into t values (1, 1, "+d.bigText+")", "alter table t set logged", "update t set n = 2")
			d.cycle("t", 1)
		},
		"a table without a key gets another drop while it has a backlog": func(d *database) {
			d.sql("create table t (n int, secret text); alter table t replica identity full; insert into t values (1, 'a'); create publication lake for table t")
			d.cycle("t", 1)
			d.sql("insert into t values (2, 'b')")
			d.read("drop: secret")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.DoubtsOf("public.t")
			d.matches("t", "select n from t")
		},
		"changes of a dropped partition with a dropped column are a gap": func(d *database) {
			d.beginWithPartitions("table t")
			d.read("history: true, drop: secret")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.sql("update t set n = 2 where id = 1", "drop table low")
			d.Sync("")
			d.DoubtsOf("public.t", manifest.DoubtLogGap)
		},
		"changes of an unlogged table are a gap": func(d *database) {
			d.read("history: true")
			d.sql("create table t (id int primary key, n int); insert into t values (1, 1); create publication lake for all tables")
			d.cycle("t", 1)
			d.sql("vacuum full t")
			d.cycle("t", 0)
			d.sql("alter table t set unlogged", "update t set n = 2", "update t set n = 3", "alter table t set logged")
			d.cycleWithGap("t", 1, "without being logged")
		},
		"a resync with another drop imports the backlog": func(d *database) {
			d.read("history: true")
			d.sql("create table t (id int primary key, n int); insert into t values (1, 1), (2, 1); create publication lake for table t")
			d.cycle("t", 2)
			d.sql("delete from t where id = 1")
			d.cycle("t", 1)
			_, err := d.Runner.Erase(d.Context(), d.Topic("public.t"), [][]byte{[]byte("1")}, jobs.EraseOptions{})
			d.Must(err)
			d.sql("alter table t add secret text", "update t set n = 2, secret = 'hidden'", "update t set n = 3", "insert into t values (1, 9, 'hidden')")
			d.read("history: true, drop: secret")
			d.SyncWith(pipeline.Env{Resync: "public.t"}, "")
			d.Sync("")
			d.DoubtsOf("public.t")
			d.matches("t", "select id, n from t")
			d.HasHistory("public.t", "2=1 2=2 2=3 1=9")
			d.Equal("the dropped column is stored", strings.Contains(string(d.HistoryRows("public.t")[1].Value), "hidden"), false)
		},
		"a resync without cause does not repeat the rows of a table without a key": func(d *database) {
			d.read("history: true")
			d.sql("create table t (n int); alter table t replica identity full; insert into t values (1), (1); create publication lake for table t")
			d.cycle("t", 2)
			d.fails(pipeline.Env{Resync: "public.t"}, "has no key")
			d.sql("alter publication lake drop table t", "alter publication lake add table t")
			d.Sync("")
			d.DoubtsOf("public.t", manifest.DoubtLogGap)
			d.fails(pipeline.Env{Resync: "public.t"}, "has no key")
			d.Equal("the rows of the history", len(d.HistoryRows("public.t")), 2)
		},
		"fold first follows a key to another column": func(d *database) {
			d.read("set: {fold: first}")
			d.sql("create table t (id int primary key, n int not null, name text); create publication lake for table t",
				"insert into t values (1, 2, 'ann'), (2, 3, 'bob')")
			d.cycle("t", 2)
			d.sql("alter table t drop constraint t_pkey, add primary key (n)")
			d.cycle("t", 4)
		},
		"large columns whose names look like spellings of each other": func(d *database) {
			d.sql("create table t (id int primary key, n int, photo text, photo_base64 text); create publication lake for table t",
				"alter table t alter photo set storage external, alter photo_base64 set storage external",
				"insert into t values (1, 1, "+d.bigText+", 'x' || "+d.bigText+")")
			d.cycle("t", 1)
			d.sql("update t set n = 2")
			d.cycle("t", 1)
		},
	})
}
