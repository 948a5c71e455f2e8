package cases

import (
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

func TestSyncPrintsTheReasonForAPostgresRepair(t *testing.T) {
	r := openReplica(t, peers.NewestPostgres, "", "lake")
	r.query("create table t (id int primary key, n int); insert into t values (1); create publication lake for table t")
	succeed(t, r.env(), "compact", "sync", r.file)
	for output, want := range map[string]string{"table": "\nrepair of t: the table or a partition was rewritten", "json": `"repair":"the table or`} {
		r.query("alter table t alter n type int using n + 0")
		if cycle := r.sync(t.Context(), "-o", output); !strings.Contains(cycle.out, want) {
			t.Errorf("the output lacks %q: %v", want, cycle)
		}
	}
}
