package postgres

import (
	"errors"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func TestAnAuditOfPostgres(t *testing.T) {
	pending := func(d *database) {
		d.fill()
		d.sql("create table k (n int); alter table k replica identity full; insert into k values (1), (1), (2); create publication lake for table t, k")
		d.Sync("")
		d.sql("update t set n = 5 where id = 1; delete from t where id = 2; insert into t values (4, 4); delete from k where n = 2; insert into k values (1)")
		slot := d.slot("confirmed_flush_lsn")
		d.Equal("the pending keys", d.Audits("public.t", "source", "").PendingKeys, 3)
		d.Equal("the rows without a key", d.Audits("public.k", "source", "").Rows, 3)
		d.sql("alter table t add m int default 1")
		d.Audits("public.t", "source", "")
		d.Equal("the slot", d.slot("confirmed_flush_lsn"), slot)
		d.cycle("t", 0)
	}
	eachRelease(t, map[string]func(*database){
		"changes that bypass replication": func(d *database) {
			d.fill()
			d.sql("create publication lake for table t")
			d.cycle("t", 3)
			// The stream leaves out what is written while the publication has no actions.
			d.sql("update pg_publication set pubinsert = false, pubupdate = false, pubdelete = false",
				"update t set n = 6 where id = 1; delete from t where id = 3; insert into t values (5, 5)",
				"update pg_publication set pubinsert = true, pubupdate = true, pubdelete = true")
			d.Audits("public.t", "source", "different 1 n, extra 3, missing 5")
			d.DoubtsOf("public.t", manifest.DoubtLogGap, manifest.DoubtWrongRows)
			d.Sync("")
			d.DoubtsOf("public.t", manifest.DoubtLogGap)
			d.Audits("public.t", "source", "")
		},
		"pending changes": pending,
		"pending changes with select": func(d *database) {
			d.selects()
			pending(d)
		},
		"an erased row without a key": func(d *database) {
			d.sql("create table t (n int); alter table t replica identity full; insert into t values (1), (2); create publication lake for table t")
			d.read("history: true")
			d.Sync("")
			d.erases("t", jobs.EraseOptions{}, string(d.HistoryRows("public.t")[0].Key))
			d.Audits("public.t", "log", "")
		},
		"a lost slot": func(d *database) {
			d.begin()
			d.whenSlotIsFree("pg_drop_replication_slot(slot_name)")
			d.Equal("the error and the slots", []any{errors.Is(d.Audit("public.t").Err, source.ErrMissing), d.slot("slot_name")}, "[true ]")
		},
		"other cycles": func(d *database) {
			d.begin()
			for n := range 30 {
				var mu sync.Mutex
				a := d.AuditWith(pipeline.Env{Store: fault.New(d.Store, func(fault.Op) fault.Fault {
					mu.Lock()
					defer mu.Unlock()
					if n--; n == -1 {
						d.sql("update t set v = v || '+' where id = 1")
						d.Sync("")
					}
					return fault.None
				})}, "public.t")
				d.Must(a.Err)
			}
		},
	})
}
