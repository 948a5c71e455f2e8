package postgres

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/tables"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// The table has enough rows for batches. The stream brings changes from before and after each migration.
func TestARepairInBatchesAddsExactlyTheDifferences(t *testing.T) { eachMethod(t, repairInBatches) }

func repairInBatches(t *testing.T, server *peers.Database, method string) {
	migrations := []string{
		"add c%d int default 5", "add c%d text default 'x'", "add c%d text default 'null'", "add c%d int[] default '{1,2}'",
		"add c%d int default 1, add d%[1]d int", "add c%d float8 default random()",
		"alter n type bigint using n + (id %% (2 + %d) = 0)::int", "alter n type numeric using n + %d + 1",
	}
	for seed := range tier.Depth[uint64](t, 1, 3) {
		random := rand.New(rand.NewPCG(seed, 3))
		h := startHurried(t, server.Create(t))
		h.env.Stop, h.method = nil, method
		h.db.Query("create table t (id int primary key, n int, note text); create publication lake for table t;" +
			"insert into t select g, g % 7, case when g % 3 > 0 then md5(g::text) end from generate_series(1, 9000) g")
		h.cycle("")
		picks := random.Perm(len(migrations))
		if method == tables.BySelect {
			slices.Reverse(picks) // so that the gate has each migration with one of the methods
		}
		for round, pick := range picks[:tier.Depth(t, len(picks)/2, len(picks))] {
			if random.IntN(4) > 0 {
				_, err := compactor.Run(t.Context(), h.topic, compactor.Job{})
				h.must(err)
			}
			statement := "alter table t " + fmt.Sprintf(migrations[pick], round)
			h.db.Query(fmt.Sprintf("update t set note = 'before %d' where id %% 701 = %d", round, random.IntN(701)))
			h.db.Query(statement)
			h.db.Query(fmt.Sprintf("update t set note = 'after %d' where id %% 503 = %d; delete from t where id %% 997 = %d", round, random.IntN(503), random.IntN(997)))
			h.db.Query(fmt.Sprintf("insert into t (id) values (%d)", 10_000+round))
			if pick < 2 && random.IntN(2) == 0 {
				h.db.Query(fmt.Sprintf("update t set c%d = null where id = 5000 and c%[1]d is not null", round))
			}
			h.cycle("")
			h.shows(h.inDatabase(), fmt.Sprintf("seed %d: after %q", seed, statement))
		}
		last := make(map[string]string)
		for m, err := range source.Read(t.Context(), h.topic, readerlib.Options{}) {
			h.must(err)
			if m.Key != nil && last[string(m.Key)] == string(m.Value) {
				t.Fatalf("seed %d: the log repeats %s", seed, m.Value)
			}
			last[string(m.Key)] = string(m.Value)
		}
	}
}
