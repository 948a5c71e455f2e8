package cuts_test

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestTheResultOfPostgresDoesNotDependOnTheCuts(t *testing.T) {
	t.Parallel()
	count := cmp.Or(*seeds, tier.Depth(t, 1, 4))
	const slotsPerSeed, temporarySlots = 3, 10
	server := peers.StartPostgresRelease(t, peers.NewestPostgres, fmt.Sprint("max_replication_slots=", slotsPerSeed*count+temporarySlots))
	for method, options := range map[string]string{"replication": "publication: lake", "select": "method: select"} {
		t.Run(method, func(t *testing.T) {
			checkSeeds(t, count, func(r *rand.Rand) input { return statements(r, server, options) })
		})
	}
}

// statements has a transaction in each step. The first cycle takes a snapshot, so the log depends on when that is.
func statements(r *rand.Rand, server *peers.Database, options string) input {
	steps := []string{"insert into t values (9, 9)"}
	for n := range 6 {
		id := r.IntN(3)
		upsert := fmt.Sprintf("insert into t values (%d, %d) on conflict (id) do update set n = %[2]d", id, n)
		steps = append(steps, pick(r,
			upsert, upsert, fmt.Sprint("delete from t where id = ", id), "truncate t; "+upsert,
			fmt.Sprintf("update t set id = %d where id = %d", 10+n, id), fmt.Sprintf("alter table t add c%d int default 1", n),
		))
	}
	var db *peers.Database
	return input{
		steps: len(steps), story: steps, isTimeline: true, column: "n",
		start: func(w *world) (string, func(from, to int)) {
			db = server.Create(w.T)
			db.Query("create table t (id int primary key, n int); create publication lake for table t")
			return fmt.Sprintf("from: %q, table: public.t, %s", db.Address(), options), func(from, to int) {
				db.Query(strings.Join(steps[from:to], "; "))
			}
		},
		rows: func(*world) []string {
			rows := db.Query(`select id || '=' || n from t`) // an empty result has one empty line
			return slices.Sorted(slices.Values(strings.Fields(strings.Join(rows, " "))))
		},
	}
}
