package pipeline_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"
)

func TestAnAuditAccountsForPendingChangesUnderEachSetting(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for _, set := range []string{
		"fold: last", "fold: first", "fold: partial", "fold: all", "layout: rows", "table_mode: copy-on-write", "min_lag: 1h", "schema: 'n long'", "columns: detect",
	} {
		t.Run(set, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id, delete-when: op=D, drop: secret, rejects: bad, set: {"+set+"}}]")
			w.write("t/1.ndjson", `{"id":"a","n":1,"secret":1}|{"id":"b","n":2,"o":{"x":[1]}}|{"id":"c","n":3,"op":"I"}|`)
			w.Sync("")
			w.Audits("t", "source", "")
			w.write("t/2.ndjson", `{"id":"a","m":"x","o":{"y":2}}|{"id":"b","op":"D"}|{"id":|{"id":"d","n":"text"}|`)
			w.Equal("the rejected records", w.Audits("t", "source", "").Rejected, 1)
			w.Sync("")
			w.Audits("t", "source", "")
			_, err := w.Runner.Erase(t.Context(), w.Topic("t"), [][]byte{[]byte("a")}, jobs.EraseOptions{})
			w.Equal(fmt.Sprint("whether the erasure fails: ", err), err != nil && !errors.Is(err, erase.ErrHeld), false)
			w.Equal("the erased keys", w.Audits("t", "source", "").ErasedKeys, 1)
			w.Must(w.In.Delete(t.Context(), "t/1.ndjson"))
			w.Equal("the reason", strings.Contains(w.Audits("t", "log", "").Reason, "1.ndjson"), true)
		})
	}
}

func TestAnAuditFindsAFileThatWasEdited(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,b,2 I,c,3")
	w.Sync("")
	w.put("stock/1.csv", "I,a,7 I,b,2 I,d,3")
	w.Equal("the doubts", w.Audits("stock", "source", "different a n, extra c, missing d").Doubts, "[wrong_rows]")
	w.DoubtsOf("stock", manifest.DoubtWrongRows)
	w.SyncWith(pipeline.Env{Resync: "stock", Missing: resync.Delete}, "")
	w.DoubtsOf("stock")
	w.Audits("stock", "source", "")
}

func TestAnAuditAccountsForErasedAndExpiredRows(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, set: {value_retention: 1h}}]")
	w.put("t/1.csv", "I,a,1 I,b,2 I,c,3")
	w.Sync("")
	w.erase("a")
	w.Equal("the erased keys", w.Audits("t", "source", "").ErasedKeys, 1)
	w.Advance(3 * time.Hour)
	w.put("t/2.csv", "I,c,4")
	w.Sync("")
	w.Equal("the expired rows", w.Audits("t", "source", "").ExpiredRows, 1)
}

func TestAnAuditLeavesOutKeysThatChangeMeanwhile(t *testing.T) {
	for n := range 12 {
		w := newWorld(t, "sources: ["+stock+"]")
		w.put("stock/1.csv", "I,a,1 I,b,2")
		w.Sync("")
		var mu sync.Mutex
		in := fault.New(w.In, func(fault.Op) fault.Fault {
			mu.Lock()
			defer mu.Unlock()
			if n--; n == -1 {
				w.put("stock/2.csv", "U,a,2 D,b,2 I,c,3")
			}
			return fault.None
		})
		w.Must(w.AuditWith(pipeline.Env{Bucket: func(context.Context, string) (objstore.Store, error) { return in, nil }}, "stock").Err)
	}
}

func TestAnAuditNamesSourcesWithoutATable(t *testing.T) {
	w := newWorld(t, "defaults: {key: id}\nsources: [{from: s3://in/a/}, {from: s3://in/empty/}, {from: s3://in/new/}]")
	w.put("a/1.csv", "I,a,1")
	w.Sync("")
	w.put("new/1.csv", "I,a,1")
	f, env, err := w.Open(pipeline.Env{})
	w.Must(err)
	var outcomes []any
	w.Must(f.Audit(t.Context(), env, "", func(a pipeline.Audited) { outcomes = append(outcomes, a.Topic, errors.Is(a.Err, audit.ErrNoTable)) }))
	w.Equal("the outcomes", outcomes, "[a false new true]")
}

func TestAnAuditFindsAnotherSchemaInTheLog(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	w.Sync("")
	const first = "tables/stock/_delta_log/00000000000000000000.json"
	w.Replace(first, map[string][]byte{first: bytes.Replace(w.Objects(first)[first], []byte(`\"long\"`), []byte(`\"double\"`), 1)})
	w.Equal("the doubts", w.Audit("stock").Doubts, "[wrong_table]")
	w.Sync("")
	w.Audits("stock", "source", "")
}

func TestASyncAuditsWhenThatIsDue(t *testing.T) {
	w := newWorld(t, "audit: 7d\nsources: [{from: s3://in/t/, key: id, history: true}]")
	w.put("t/1.csv", "I,a,1")
	isAudited := func() bool { return w.Sync("")[0].Audit != nil }
	w.Equal("the audits of two cycles", []bool{isAudited(), isAudited()}, "[true false]")
	w.Equal("what is proved", w.Latest("t").Audits[0].Against, "source")
	w.Audits("t_history", "log", "")
	w.Advance(6 * 24 * time.Hour)
	w.Equal("an audit after 6 days", isAudited(), false)

	w.Advance(2 * 24 * time.Hour)
	for key := range w.Objects("tables/t/d/") {
		body := w.Objects(key)[key]
		body[10] ^= 1
		w.Replace(key, map[string][]byte{key: body})
	}
	r := w.Sync("t:failed t_history:up_to_date")[0]
	w.Equal("the outcome", []any{r.Health, len(r.Audit.Damage), r.Audit.Doubts}, "[suspect 1 [wrong_table]]")
	w.Equal("the health after the next cycle", w.Sync("")[0].Health, "ok")
	w.Audits("t", "source", "")
}
