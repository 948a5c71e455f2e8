package compact

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/repair"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// The oracle: a restore takes the topic back by some inserts and deletes of equal rows. The resync makes up for their net effect on each
// value, and for nothing if the topic is right.
func TestAResyncOfATableWithoutAKeyChangesOnlyTheRowsThatDiffer(t *testing.T) {
	server := peers.StartPostgres(t)
	for seed := range uint64(tier.Depth(t, 2, 10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			w := &slotWorld{newAlarmWorld(t, rand.New(rand.NewPCG(seed, 97))), server.Create(t)}
			w.use(w.db)
			w.db.Query("create table k (v int); alter table k replica identity full; alter publication lake add table k")
			var counts [4]int64
			change := func() {
				for range 8 {
					v := w.IntN(len(counts))
					if counts[v] > 1 && w.IntN(2) == 0 {
						w.db.Query(fmt.Sprintf("delete from k where ctid = (select min(ctid) from k where v = %d)", v))
						counts[v]--
					} else {
						w.db.Query(fmt.Sprintf("insert into k values (%d)", v))
						counts[v]++
					}
				}
				w.syncSources("{from: '${RETIRED_DB}', table: public.k, " + []string{"publication: lake, slot: s", "method: select"}[seed%2] + "}")
			}
			resync := func(flags string, added, deleted int64) {
				t.Helper()
				_, out, _ := w.run("compact repair public.k --missing delete --sync " + w.path("sync.yaml") + flags)
				var result repair.Result
				w.must(json.Unmarshal([]byte(out), &result))
				if len(result.Steps) == 0 || result.Steps[0].Resync == nil {
					w.fail("no resync is in %s", out)
				}
				if got := result.Steps[0].Resync; got.Added != added || got.Deleted != deleted || got.Changed != 0 {
					w.fail("the resync has %+v, want %d added and %d deleted", got, added, deleted)
				}
				w.succeed("compact audit --sync %s", w.path("sync.yaml"))
			}
			change()
			change()
			resync("", 0, 0)

			w.succeed("compact tag public.k before --store %s", w.path("store"))
			before := counts
			change()
			w.succeed("compact restore public.k --tag before --store %s", w.path("store"))
			var added, deleted int64
			for v := range counts {
				added += max(0, counts[v]-before[v])
				deleted += max(0, before[v]-counts[v])
			}
			resync(" --yes", added, deleted)
			change()
			resync("", 0, 0)
		})
	}
}
