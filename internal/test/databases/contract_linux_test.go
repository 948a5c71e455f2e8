package databases_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/drivers"
	"github.com/ledgerfold/ledgerfold/internal/source/sourcetest"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// contract is what the source of any database promises, beyond the contract of all sources. Each case begins with an empty table t.
var contract = map[string]func(*world){
	"inserts, updates, new keys and deletes arrive": func(w *world) {
		w.sql(insert("t", 1, 5, "%[1]d, 'a'"))
		w.syncs("t")
		w.sql("update t set n = null where id = 1", "update t set id = 9 where id = 2", "delete from t where id = 3", "insert into t values (6, 6, 'b')")
		w.Equal("the repair", w.syncs("t").Repair, "")
		version := w.Latest("t").Version
		w.syncs("t")
		w.Equal("the version after an idle cycle", w.Latest("t").Version, version)
		w.DoubtsOf("t")
	},
	"the cursor answers for the table": func(w *world) {
		w.syncs("t")
		first := w.Latest("t").Database()
		w.sql(insert("t", 1, 1, "1, 'a'"))
		w.syncs("t")
		m := w.Latest("t")
		next := m.Database()
		point, hasPoint := m.HorizonPoint()
		got := []bool{next.IsAfter(first), next.IsOfSameTable(first), next.Position != first.Position, hasPoint, point.Source == next.Position}
		w.Equal("what holds", got, []bool{true, true, true, true, true})
		w.Equal("what does not", []bool{first.IsAfter(next), next.IsKeyless(), next.IsCopying, next.IsInsideTransaction}, []bool{false, false, false, false})
	},
	"a kill shows all of a large transaction or none, and adds nothing twice": func(w *world) {
		w.hurried("t", nil)
		rounds := tier.Depth(w.T, 4, 12)
		for round := range rounds {
			before := w.rows("t")
			w.sql(insert("t", 1500*round+1, 1500*round+1500, "%[1]d, 'some words that fill a segment'"))
			w.KilledAt(int64(2+24*round/rounds), func(_ context.Context, store objstore.Store) { _, _ = w.importWith(source.Env{Store: store}, "t", nil) })
			if shown := w.inTopic("t"); len(shown) != len(before) {
				w.same("the topic after a kill", shown, w.rows("t"))
			}
			_, err := w.importWith(source.Env{}, "t", nil)
			w.Must(err)
		}
		w.same("the topic", w.inTopic("t"), w.rows("t"))
		w.Equal("the messages", len(w.log("t")), 1500*rounds)
	},
	"a copy and a repair span cycles while the table changes": func(w *world) {
		random := rand.New(rand.NewPCG(1, 2))
		w.sql(insert("t", 1, 5000, "%[1]d, 'a'"))
		var shown []string
		unfinished := 0
		for _, event := range []string{"select 1", "alter table t add c int default 5", "update t set n = n + 1"} {
			w.sql(event)
			pausesLeft := tier.Depth(w.T, 5, math.MaxInt)
			for {
				r, err := w.importWith(source.Env{Stop: func() bool { return pausesLeft > 0 }}, "t", nil)
				w.Must(err)
				if !r.IsUnfinished {
					break
				}
				pausesLeft--
				w.same("the topic before the end of "+event, w.inTopic("t"), shown)
				w.Equal("there is no point", w.Latest("t").AwaitsSnapshot(), shown == nil)
				unfinished++
				at := random.IntN(4900)
				w.sql(fmt.Sprintf("delete from t where id between %d and %[1]d + 3", at+1), fmt.Sprintf("update t set id = -id where id = %d", at+10))
			}
			shown = w.rows("t")
			w.same("the topic after "+event, w.inTopic("t"), shown)
		}
		w.Equal("some cycles were unfinished", unfinished >= 3, true)
	},
	"one cycle finishes a copy in several turns": func(w *world) {
		w.sql(insert("t", 1, 5000, "%[1]d, 'a'"))
		w.turns = 1000
		w.Equal("the import is finished", w.hurried("t", nil), true)
		w.same("the topic", w.inTopic("t"), w.rows("t"))
		w.Equal("the messages", len(w.log("t")), 5000)
	},
	"a migration adds only the rows that differ": func(w *world) {
		w.sql(insert("t", 1, 3000, "%[1]d, 'a'"))
		w.syncs("t")
		w.sql("alter table t add c int")
		w.Equal("the messages for an empty column", w.syncs("t").Messages, 0)
		w.sql("alter table t add d int default 1")
		w.Equal("the messages for a column with a default", w.syncs("t").Messages, 3000)
		w.sql("truncate t")
		w.Equal("the messages for a TRUNCATE", w.syncs("t").Messages, 3000)
		w.sql("alter table t drop s")
		w.syncs("t")
		w.Equal("the lost column is listed", w.Latest("t").HasDoubt(manifest.DoubtLostColumn), true)
		w.DoubtsOf("t")
	},
	"DDL behind the snapshot makes the table wait": func(w *world) {
		w.sql(insert("t", 1, 3, "%[1]d, 'a'"))
		isFinished := w.hurried("t", func() { w.sql("alter table t rename column n to m", "alter table t add n int") })
		w.Equal("the import is finished", isFinished, false)
		w.Equal("the log", w.log("t"), "[]")
		w.syncs("t")
	},
	"an erased row stays out until the database has deleted it": func(w *world) {
		w.sql(insert("t", 1, 3, "%[1]d, 'secret%[1]d'"))
		w.syncs("t")
		w.erase("t", "2")
		w.sql("alter table t add c int default 1")
		w.Sync("")
		w.same("the topic after a repair", w.inTopic("t"), slices.Delete(w.rows("t"), 1, 2))
		w.Equal("the erased keys of an audit", w.Audits("t", "source", "").ErasedKeys, 1)
		w.sql("delete from t where id = 2")
		w.syncs("t")
		w.sql("insert into t values (2, 2, 'new', 1)", "alter table t add d int default 1")
		w.syncs("t")
		w.DoubtsOf("t")
	},
	"a dropped column is never stored, also under a new name": func(w *world) {
		w.reads("drop: s, history: true")
		w.sql(insert("t", 1, 3, "%[1]d, 'secret'"))
		w.Sync("")
		w.sql("update t set n = 7", "alter table t rename column s to contact")
		w.fails(`"contact"`)
		w.reads("drop: contact, history: true")
		w.SyncWith(pipeline.Env{Resync: "t"}, "")
		w.Sync("")
		w.Equal("the rows", w.inTopic("t"), "[map[id:1 n:7] map[id:2 n:7] map[id:3 n:7]]")
		w.Equal("the log has the values", strings.Contains(fmt.Sprint(w.log("t")), "secret"), false)
	},
	"an audit finds a wrong row, and the next cycle repairs it": func(w *world) {
		w.sql(insert("t", 1, 3, "%[1]d, 'a'"))
		w.syncs("t")
		w.sql("update t set n = 5 where id = 1")
		w.Equal("the rows of the audit", w.Audits("t", "source", "").Rows, 3)
		_, err := ingest.Append(w.Context(), w.Topic("t"), slices.Values([]segments.Message{
			{Position: segments.None, BatchSize: 1, Key: []byte("3"), Value: []byte(`{"id":3,"n":0,"s":"a"}`)},
		}), ingest.Settings{})
		w.Must(err)
		w.Audits("t", "source", "different 3 n")
		w.syncs("t")
		w.DoubtsOf("t")
	},
	"a repair asks before its cycle undoes a manual import": func(w *world) {
		w.sql(insert("t", 1, 3, "%[1]d, 'a'"))
		w.syncs("t")
		w.ImportByHand("t", []string{`{"id":3,"n":0}`, `{"id":9}`})
		edited := w.inTopic("t")
		w.sql("alter table t add c int default 1")
		declined := errors.New("no")
		result, questions := w.Repair(pipeline.Env{}, "t", declined)
		w.Equal("the refusal and its questions", []any{errors.Is(result.Err, declined), len(questions), result.Health}, []any{true, 1, "ok"})
		w.same("the topic after a no", w.inTopic("t"), edited)
		result, questions = w.Repair(pipeline.Env{}, "t", nil)
		w.Must(result.Err)
		w.Equal("the questions, the steps and the last edit", []any{len(questions), len(result.Steps), w.Latest("t").EditedIn}, []any{1, 1, 0})
		w.same("the topic after a yes", w.inTopic("t"), w.rows("t"))
	},
	"a backfill equals the table, which changes meanwhile": func(w *world) {
		w.sql(insert("t", 1, 9000, "%[1]d, 'a'"))
		plan := w.Plan("t", 3)
		w.Equal("the splits", plan.Splits, 3)
		for i, task := range plan.Rounds()[0] {
			w.sql(fmt.Sprintf("update t set id = id + 20000 where id = %d", 10+i), fmt.Sprintf("update t set id = -id where id = %d", 8990+i), "update t set n = n + 1 where id in (1, 9000)")
			w.Must(w.TryTask(w.Context(), nil, "t", plan, task))
		}
		w.Tasks("t", plan, 1, 2, 3)
		w.Commit("t", plan)
		w.same("the table", w.published("t"), w.rows("t"))
		w.Equal("few rows came twice", len(w.log("t")) < 9100, true)
		w.syncs("t")
	},
	"the topic of a dropped table keeps its rows": func(w *world) {
		w.sql(insert("t", 1, 2, "%[1]d, 'a'"), "create table u (id int primary key)")
		w.syncs("t")
		last := w.rows("t")
		w.sql("drop table t")
		w.Sync("")
		w.same("the table", w.published("t"), last)
		w.Equal("a note says so", strings.Contains(fmt.Sprint(w.Latest("t").Database().Notes), "dropped"), true)
		w.sql("create table t (id int primary key, n int)", "insert into t values (5, 5)")
		w.syncs("t")
	},
}

// beginEmpty runs each case with an empty table t.
func beginEmpty(t *testing.T, start func(*testing.T) *world, cases map[string]func(*world)) {
	for _, name := range slices.Sorted(maps.Keys(cases)) {
		t.Run(name, func(t *testing.T) {
			w := start(t)
			w.sql("create table t (id int primary key, n int, s varchar(100))")
			cases[name](w)
		})
	}
}

func keepsTheContract(t *testing.T, start func(*testing.T) *world) {
	beginEmpty(t, start, contract)
	sourcetest.Run(t, func(t *testing.T) sourcetest.System {
		w := start(t)
		w.sql("create table t (id varchar(10) primary key)")
		o := w.sourceOptions("t")
		return sourcetest.System{Driver: drivers.For(&o), Options: o, Append: func(keys []string) {
			w.sql("insert into t values ('" + strings.Join(keys, "'), ('") + "')")
		}}
	})
}

// The second tier has the contract on MySQL, and Postgres's own cases in internal/test/postgres.
func TestPostgresKeepsTheContractOfDatabases(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	server := peers.StartPostgresRelease(t, peers.NewestPostgres, "max_replication_slots=40")
	for _, option := range []string{"publication=lake", "method=select"} {
		t.Run(option, func(t *testing.T) {
			keepsTheContract(t, func(t *testing.T) *world { return onPostgres(t, server, option) })
		})
	}
}

func TestMySQLKeepsTheContractOfDatabases(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		keepsTheContract(t, func(t *testing.T) *world { return onMySQL(t, server) })
	})
}
