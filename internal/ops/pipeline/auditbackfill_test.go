package pipeline_test

import (
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
)

func TestAnAuditLeavesARunningBackfillAlone(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/stock/, key: id}]")
	w.put("stock/0.csv", "I,a,0")
	w.Sync("stock:synced")
	w.put("stock/1.csv", "I,b,1")
	w.put("stock/2.csv", "I,c,2")
	p := w.Plan("stock", 2)
	w.Tasks("stock", p, 0, 1)

	before := w.Latest("stock").Version
	a := w.Audit("stock")
	w.wantError(a.Err, audit.ErrBackfill)
	w.Equal("the verdict", a.State, "")
	w.Equal("the version", w.Latest("stock").Version, before)

	w.Tasks("stock", p, 2, 3)
	w.Commit("stock", p)
	w.Equal("the verdict after the commit", w.Audit("stock").State, "equal")
}
