package postgres

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/restore"
)

// The oracle: the table has each row of the database, except for those that were erased and that the database has kept since.
// A cycle follows each delete, because the method select cannot see a row that goes and comes between two.
func TestARowWithAnErasedKeyIsNewOnceTheDatabaseHasDeletedIt(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgresRelease(t, peers.NewestPostgres, "max_replication_slots=100")
	for seed := range tier.Depth(t, 3, 10) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			d, random, table := newDatabase(t, server.Create(t)), rand.New(rand.NewPCG(uint64(seed), 96)), "t"
			if seed%3 > 0 {
				d.selects()
			}
			d.sql("create table t (id int primary key, n int); insert into t select g, g from generate_series(0, 3) g",
				"create view v as table t; create publication lake for table t")
			d.read("table: t")
			if seed%3 == 2 {
				table = "v"
				d.read("table: v, key: id")
			}
			erased := []int{-1}
			check := func() {
				d.Helper()
				d.Sync("")
				d.matches(table, fmt.Sprintf("select * from %s where id <> all('%s')", table, strings.NewReplacer("[", "{", "]", "}", " ", ",").Replace(fmt.Sprint(erased))))
				d.DoubtsOf("public." + table)
			}
			check()
			for n := range 12 {
				id := 1 + random.IntN(3)
				insert := fmt.Sprintf("insert into t (id, n) values (%d, %d) on conflict do nothing", id, 10+n)
				step := random.IntN(8)
				t.Log("step", step, "with the key", id)
				switch step {
				case 0, 1:
					d.erases(table, jobs.EraseOptions{}, fmt.Sprint(id))
					if len(d.db.Query(fmt.Sprint("select 1 from t where id = ", id))[0]) > 0 {
						erased = append(erased, id)
					}
				case 2, 3:
					d.sql(fmt.Sprint("delete from t where id = ", id))
					erased = slices.DeleteFunc(erased, func(other int) bool { return other == id })
				case 4:
					d.sql("truncate t; insert into t (id, n) values (0, 0)")
					erased = erased[:1]
				case 5:
					commit := d.hold(insert)
					d.sql(fmt.Sprint("update t set n = ", n, " where id = 0"))
					check()
					commit()
				case 6:
					d.sql(insert, "vacuum full t")
				default:
					d.sql(insert, "select pg_stat_reset_shared('bgwriter')") // as after a restart
				}
				check()
			}
			d.Audits("public."+table, "source", "")
		})
	}
}

func TestSelectFindsADeleteAfterARestoreAndAMigration(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.selects()
	d.fill()
	d.cycle("t", 3)
	before := d.Latest("public.t").Version
	d.sql("delete from t where id = 1")
	d.cycle("t", 1)
	_, err := restore.ToVersion(t.Context(), d.Topic("public.t"), readerlib.Numbered(before), restore.Settings{})
	d.Must(err)
	_, err = d.Topic("public.t").Commit(t.Context(), manifest.Change{Edit: manifest.Settle{Kinds: manifest.DoubtKinds(), Through: d.Latest("public.t").Version}})
	d.Must(err)
	d.sql("alter table t add note text")
	d.Sync("")
	d.sql("insert into t values (1, 1)", "delete from t where id = 2")
	d.cycle("t", 1)
	d.Equal("the version of the last edit", d.Latest("public.t").EditedIn, 0)
}

func TestAnErasedRowThatReturnsWithItsPartitionIsADoubt(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.selects()
	const attach = "alter table t attach partition low for values from (0) to (10)"
	d.sql("create table t (id int primary key, n int) partition by range (id); create table low (like t including all)", attach,
		"create table high partition of t for values from (10) to (20); insert into t values (1, 1), (11, 1)")
	d.Sync("")
	d.erases("t", jobs.EraseOptions{}, "1")
	for _, statement := range []string{"alter table t detach partition low", attach} {
		d.sql(statement)
		d.Sync("")
	}
	d.DoubtsOf("public.t", manifest.DoubtUnerased)
}

func TestANewRowOfAnErasedKeyBesideANewPartitionIsNoDoubt(t *testing.T) {
	t.Parallel()
	d := newDatabase(t, peers.StartPostgres(t))
	d.selects()
	d.sql("create table t (id int primary key, n int) partition by range (id)",
		"create table low partition of t for values from (0) to (10); insert into t values (1, 1), (2, 1)")
	d.Sync("")
	d.sql("delete from t where id = 1")
	d.Sync("")
	d.erases("t", jobs.EraseOptions{}, "1")
	d.sql("create table high partition of t for values from (10) to (20); insert into t values (1, 2)")
	d.cycle("t", 1)
	d.DoubtsOf("public.t")
}
