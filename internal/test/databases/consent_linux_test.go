package databases_test

import (
	"cmp"
	"fmt"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// checkConsent runs the histories of pipelinetest.CheckConsent, each on a new database.
func checkConsent(t *testing.T, start func(*testing.T) *world) {
	var counts pipelinetest.ConsentCounts
	for i := range cmp.Or(*seeds, tier.Depth(t, 2, 6)) {
		seed := *firstSeed + i
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := start(t)
			w.sql("create table t (id int primary key, n int)")
			columns := 0
			w.CheckConsent(uint64(seed), pipelinetest.Origin{
				Change: func(id, n int, _ map[int]int) {
					statements := []string{fmt.Sprint("delete from t where id = ", id)}
					if n != 0 {
						statements = append(statements, fmt.Sprintf("insert into t (id, n) values (%d, %d)", id, n))
					}
					w.sql(statements...)
				},
				Disturb: func(map[int]int) {
					columns++
					w.sql(fmt.Sprintf("alter table t add c%d int default 1", columns))
				},
			}, &counts)
		})
	}
	t.Logf("%+v", counts)
	counts.Check(t)
}

func TestARepairOfPostgresUndoesEditsOnlyWithConsent(t *testing.T) {
	t.Parallel()
	server := peers.StartPostgresRelease(t, peers.NewestPostgres, fmt.Sprint("max_replication_slots=", 40+*seeds))
	for _, option := range []string{"publication=lake", "method=select"} {
		t.Run(option, func(t *testing.T) {
			checkConsent(t, func(t *testing.T) *world { return onPostgres(t, server, option) })
		})
	}
}

func TestARepairOfMySQLUndoesEditsOnlyWithConsent(t *testing.T) {
	eachMySQL(t, func(t *testing.T, server *peers.MySQL) {
		checkConsent(t, func(t *testing.T) *world { return onMySQL(t, server) })
	})
}
