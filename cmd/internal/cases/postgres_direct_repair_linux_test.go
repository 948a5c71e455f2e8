package cases

import (
	"fmt"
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

func TestALookupByAFormerPrimaryKeyNamesTheNewOne(t *testing.T) {
	r := openReplica(t, peers.NewestPostgres, "", "lake")
	r.query("create table t (id int primary key, region text); insert into t values (1, 'eu'); create publication lake for table t")
	succeed(t, r.env(), "compact", "sync", r.file)
	r.query("alter table t drop constraint t_pkey, add primary key (region, id)")
	succeed(t, r.env(), "compact", "sync", r.file)
	for _, words := range [][]string{{"reader", "get", "t", "1"}, {"reader", "read", "t", "--key", "1"}} {
		if got := try(t, r.env(), "", words...); !strings.Contains(fmt.Sprint(got), "has several columns") {
			t.Errorf("%q: %v", words, got)
		}
	}
}
