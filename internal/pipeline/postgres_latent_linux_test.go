package pipeline

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/manifest"
)

func TestAHistoryThatIsAddedLaterLearnsOfEarlierGaps(t *testing.T) {
	addHistory := func(d *database, reason string) {
		d.Helper()
		d.read("history: true")
		d.cycleWithGap("t", 0, reason)
		d.doubtsOf("public.t_history", manifest.DoubtChanges)
	}
	eachRelease(t, map[string]func(*database){
		"an unlogged update": func(d *database) {
			d.beginWithPartitions("table t")
			d.repairs([]string{"alter table low set unlogged", "update t set n = 7", "alter table low set logged"})
			d.repairs([]string{"update t set n = 8"})
			addHistory(d, "without being logged")
		},
		"a detached partition": func(d *database) {
			d.beginWithPartitions("all tables")
			d.repairs([]string{"update t set n = 2", "alter table t detach partition low"})
			addHistory(d, "left the table")
		},
		"a large value from the snapshot": func(d *database) {
			d.beginWithDocument("")
			d.repairs([]string{"alter table t add more int default 7", "update t set n = 4", "update t set n = 5, doc = 'b' || doc"})
			addHistory(d, "later values")
		},
		"routine maintenance is no gap": func(d *database) {
			d.beginWithPartitions("table t")
			d.repairs([]string{"update t set n = 2", "vacuum full low", "alter table t add more int default 7"})
			d.repairs([]string{"drop table low"})
			d.read("history: true")
			d.cycle("t", 0)
			d.doubtsOf("public.t_history")
		},
	})
}
