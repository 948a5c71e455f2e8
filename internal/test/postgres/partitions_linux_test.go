package postgres

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// The stream brings a row of a partition that the catalog shows for the first time, but not the removal of that row.
func TestANewPartitionLeavesNoStaleRows(t *testing.T) {
	const (
		create = "create table next partition of t for values from (20) to (30)"
		attach = "alter table t attach partition next for values from (20) to (30)"
		insert = "insert into t values (20, 1)"
	)
	cases := make(map[string]func(*database))
	for name, statements := range map[string][]string{
		"truncated":                            {create, insert, "truncate next"},
		"truncated in its first transaction":   {"begin;" + create + ";" + insert + "; truncate next; commit"},
		"attached, truncated and filled":       {"create table next (like t including all)", attach, insert, "truncate next", "insert into t values (21, 1)"},
		"emptied while it was detached":        {create, insert, "alter table t detach partition next", "delete from next", attach},
		"given another key while detached":     {create, insert, "alter table t detach partition next", "insert into next values (1, 9)", "delete from next", attach},
		"given another key in one transaction": {create + ";" + insert + "; alter table t detach partition next; insert into next values (1, 9); delete from next;" + attach},
		"emptied while it was unlogged":        {create, insert, "alter table next set unlogged", "delete from next", "alter table next set logged"},
		"truncated below a partitioned table":  {create + " partition by range (id)", "create table leaf partition of next default", insert, "truncate next"},
	} {
		for _, publication := range []string{"table t", "table t with (publish_via_partition_root)", "all tables with (publish_via_partition_root)"} {
			cases[name+" in a publication for "+publication] = func(d *database) {
				d.beginWithPartitions(publication)
				d.repairs(statements)
			}
		}
	}
	eachRelease(t, cases)
}

// A publication of all tables sends the changes that a table has before it is attached, when it can have any key.
func TestEarlierChangesOfAPartitionLeaveTheOthersIntact(t *testing.T) {
	const create, attach = "create table next (like t including all)", "alter table t attach partition next for values from (20) to (30)"
	cases := make(map[string]func(*database))
	for name, c := range map[string]struct {
		statements  []string
		removesRows bool
	}{
		"a delete":               {[]string{create, "insert into next values (1, 9), (20, 9)", "delete from next where id = 1", attach}, true},
		"one transaction":        {[]string{"begin;" + create + "; insert into next values (1, 9); delete from next;" + attach + "; commit"}, true},
		"a load of its own keys": {[]string{create, "insert into next values (20, 9), (21, 9)", "update next set n = n", attach}, false},
		"a rewrite in one transaction": {[]string{"begin;" + create + "; insert into next values (1, 9);" +
			"alter table next alter id type int using id + 20;" + attach + "; commit"}, true},
		"a row that is written again": {[]string{create, "insert into next values (1, 9)", "delete from next", attach, "update t set n = 6 where id = 1"}, true},
		"an unlogged delete": {[]string{create, "insert into next values (1, 9)", "alter table next set unlogged", "delete from next",
			"alter table next set logged", attach}, true},
		"an update of the key while it is detached": {[]string{"alter table t detach partition high", "insert into high values (1, 9)",
			"update high set id = 11 where id = 1", "alter table t attach partition high for values from (10) to (20)"}, true},
	} {
		for _, publication := range []string{"all tables", "all tables with (publish_via_partition_root)"} {
			for options, showsLog := range map[string]bool{"": false, "history: true": true, "set: {fold: first}": true} {
				cases[fmt.Sprintf("%s in a publication for %s with %q", name, publication, options)] = func(d *database) {
					d.read(options)
					d.beginWithPartitions(publication)
					var doubts []manifest.DoubtKind
					hidesRemovals := d.isOld && strings.Contains(publication, "root")
					if showsLog && (c.removesRows || hidesRemovals) {
						doubts = append(doubts, manifest.DoubtLogGap)
					}
					d.repairs(c.statements, doubts...)
				}
			}
		}
	}
	cases["a delete while it is not published"] = func(d *database) {
		d.beginWithPartitions("table t")
		d.repairs([]string{create, "alter publication lake add table next", "insert into next values (1, 9), (20, 9)",
			"alter publication lake drop table next", "delete from next where id = 1", attach})
	}
	cases["it is published in the transaction that creates it"] = func(d *database) {
		d.beginWithPartitions("table t")
		d.repairs([]string{create + "; alter publication lake add table next; insert into next values (1, 9), (20, 9); delete from next where id = 1;" + attach})
	}
	cases["a new partition raises no doubt in a publication of its table"] = func(d *database) {
		d.read("history: true")
		d.beginWithPartitions("table t")
		d.repairs([]string{"create table next partition of t for values from (20) to (30); insert into t values (20, 1); delete from next"})
	}
	eachRelease(t, cases)
}

// A comparison of the whole table would append the updated row, which differs from its first values.
func TestRoutineChangesOfAPartitionLeaveTheOthersUnread(t *testing.T) {
	cases := make(map[string]func(*database))
	for _, publication := range []string{"all tables", "table t with (publish_via_partition_root)"} {
		cases[publication] = func(d *database) {
			d.read("set: {fold: first}")
			d.beginWithPartitions(publication)
			d.sql("update t set n = 5 where id = 1")
			d.Sync("")
			d.sql("create table next partition of t for values from (20) to (30); insert into t values (20, 1), (21, 1)", "delete from t where id = 21")
			d.Equal("the messages of a new partition", d.resultOf("t", d.Sync("")).Messages, 3)
			d.sql("insert into t values (22, 1)", "vacuum full next")
			d.Equal("the messages of a rewritten partition", d.resultOf("t", d.Sync("")).Messages, 1)
			d.DoubtsOf("public.t")
		}
	}
	eachRelease(t, cases)
}

func TestATopicFollowsRandomChangesOfPartitions(t *testing.T) {
	const rounds = 25
	cases := make(map[string]func(*database))
	for seed, publication := range []string{"table t", "table t with (publish_via_partition_root)", "all tables", "all tables with (publish_via_partition_root)"} {
		cases[publication] = func(d *database) {
			random := rand.New(rand.NewPCG(uint64(seed), 38))
			d.sql("create table t (id int primary key, n int) partition by range (id); create publication lake for "+publication,
				"create table stable partition of t for values from (0) to (10); insert into t values (0, 0), (1, 0)")
			d.repairs(nil)
			for range rounds {
				script := randomPartitionScript(random)
				d.Log(script)
				d.repairs([]string{script})
			}
		}
	}
	eachRelease(t, cases)
}

// randomPartitionScript changes one partition of t in several transactions. It skips those that the state of the partition does not allow.
func randomPartitionScript(random *rand.Rand) string {
	number := 1 + random.IntN(2)
	var script strings.Builder
	for range 3 + random.IntN(8) {
		const bounds = "for values from ({low}) to ({low} + 10)"
		choices := []string{
			"create table {part} partition of t " + bounds,
			"create table {part} (like t including all)",
			"delete from {part} where id < {low}; alter table t attach partition {part} " + bounds,
			"alter table t attach partition {part} " + bounds,
			"alter table t detach partition {part}",
			"insert into {part} values ({low} + {id}, {n})",
			"insert into {part} values ({low} + {id}, {n})",
			"create table {part} (like t including all); insert into {part} values ({id}, {n}); delete from {part}; alter table t attach partition {part} " + bounds,
			"insert into {part} values ({id}, {n})", // a key of another partition
			"update {part} set n = {n}",
			"update {part} set id = {low} + 5 where id = {id}",
			"delete from {part} where id % 10 = {id}",
			"alter table {part} set unlogged; delete from {part} where id % 10 = {id}; alter table {part} set logged",
			"truncate {part}",
			"drop table {part}",
		}
		statement := strings.NewReplacer("{part}", fmt.Sprint("p", number), "{low}", fmt.Sprint(10*number),
			"{id}", fmt.Sprint(random.IntN(2)), "{n}", fmt.Sprint(random.IntN(1000))).Replace(choices[random.IntN(len(choices))])
		fmt.Fprintf(&script, "begin %s; exception when others then null; end; commit; ", statement)
	}
	return "do $$ begin " + script.String() + "end $$"
}
