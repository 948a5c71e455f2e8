package pipeline

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/audit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/fault"

	"github.com/ledgerfold/ledgerfold/internal/source/resync"

	"github.com/ledgerfold/ledgerfold/internal/jobs"
)

func (w *world) audit(topic string) Audited { return w.auditWith(Env{}, topic) }

func (w *world) auditWith(env Env, topic string) (a Audited) {
	w.Helper()
	f, env, err := w.open(env)
	w.ok(err)
	w.ok(f.Audit(w.Context(), env, topic, func(one Audited) { a = one }))
	return a
}

// audits checks what an audit compares with, and the examples that it finds.
func (w *world) audits(topic, against, want string) Audited {
	w.Helper()
	a := w.audit(topic)
	var found []string
	for _, e := range a.Examples {
		found = append(found, strings.TrimSpace(e.Kind+" "+e.Key+" "+strings.Join(e.Columns, " ")))
	}
	slices.Sort(found)
	w.equal(fmt.Sprintf("the audit %+v", a), []any{a.Against, strings.Join(found, ", "), errors.Is(a.Err, audit.ErrDifferent), a.Err != nil}, []any{against, want, want != "", want != ""})
	return a
}

func TestAnAuditAccountsForPendingChangesUnderEachSetting(t *testing.T) {
	t.Parallel()
	for _, set := range []string{
		"fold: last", "fold: first", "fold: partial", "fold: all", "layout: rows", "table_mode: copy-on-write", "min_lag: 1h", "schema: 'n long'", "columns: detect",
	} {
		t.Run(set, func(t *testing.T) {
			w := newWorld(t, "sources: [{from: s3://in/t/, key: id, delete-when: op=D, drop: secret, rejects: bad, set: {"+set+"}}]")
			w.write("t/1.ndjson", `{"id":"a","n":1,"secret":1}|{"id":"b","n":2,"o":{"x":[1]}}|{"id":"c","n":3,"op":"I"}|`)
			w.sync("")
			w.audits("t", "source", "")
			w.write("t/2.ndjson", `{"id":"a","m":"x","o":{"y":2}}|{"id":"b","op":"D"}|{"id":|{"id":"d","n":"text"}|`)
			w.equal("the rejected records", w.audits("t", "source", "").Rejected, 1)
			w.sync("")
			w.audits("t", "source", "")
			_, err := w.runner.Erase(t.Context(), w.topic("t"), [][]byte{[]byte("a")}, jobs.EraseOptions{})
			w.equal(fmt.Sprint("whether the erasure fails: ", err), err != nil && !errors.Is(err, erase.ErrHeld), false)
			w.equal("the erased keys", w.audits("t", "source", "").ErasedKeys, 1)
			w.ok(w.in.Delete(t.Context(), "t/1.ndjson"))
			w.equal("the reason", strings.Contains(w.audits("t", "log", "").Reason, "1.ndjson"), true)
		})
	}
}

func TestAnAuditFindsAFileThatWasEdited(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1 I,b,2 I,c,3")
	w.sync("")
	w.put("stock/1.csv", "I,a,7 I,b,2 I,d,3")
	w.equal("the doubts", w.audits("stock", "source", "different a n, extra c, missing d").Doubts, "[wrong_rows]")
	w.doubtsOf("stock", manifest.DoubtWrongRows)
	w.syncWith(Env{Resync: "stock", Missing: resync.Delete}, "")
	w.doubtsOf("stock")
	w.audits("stock", "source", "")
}

func TestAnAuditAccountsForErasedAndExpiredRows(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t/, key: id, set: {value_retention: 1h}}]")
	w.put("t/1.csv", "I,a,1 I,b,2 I,c,3")
	w.sync("")
	w.erase("a")
	w.equal("the erased keys", w.audits("t", "source", "").ErasedKeys, 1)
	w.advance(3 * time.Hour)
	w.put("t/2.csv", "I,c,4")
	w.sync("")
	w.equal("the expired rows", w.audits("t", "source", "").ExpiredRows, 1)
}

func TestAnAuditLeavesOutKeysThatChangeMeanwhile(t *testing.T) {
	for n := range 12 {
		w := newWorld(t, "sources: ["+stock+"]")
		w.put("stock/1.csv", "I,a,1 I,b,2")
		w.sync("")
		var mu sync.Mutex
		in := fault.New(w.in, func(fault.Op) fault.Fault {
			mu.Lock()
			defer mu.Unlock()
			if n--; n == -1 {
				w.put("stock/2.csv", "U,a,2 D,b,2 I,c,3")
			}
			return fault.None
		})
		w.ok(w.auditWith(Env{Bucket: func(context.Context, string) (objstore.Store, error) { return in, nil }}, "stock").Err)
	}
}

func TestAnAuditNamesSourcesWithoutATable(t *testing.T) {
	w := newWorld(t, "defaults: {key: id}\nsources: [{from: s3://in/a/}, {from: s3://in/empty/}, {from: s3://in/new/}]")
	w.put("a/1.csv", "I,a,1")
	w.sync("")
	w.put("new/1.csv", "I,a,1")
	f, env, err := w.open(Env{})
	w.ok(err)
	var outcomes []any
	w.ok(f.Audit(t.Context(), env, "", func(a Audited) { outcomes = append(outcomes, a.Topic, errors.Is(a.Err, audit.ErrNoTable)) }))
	w.equal("the outcomes", outcomes, "[a false new true]")
}

func TestAnAuditFindsAnotherSchemaInTheLog(t *testing.T) {
	w := newWorld(t, "sources: ["+stock+"]")
	w.put("stock/1.csv", "I,a,1")
	w.sync("")
	const first = "tables/stock/_delta_log/00000000000000000000.json"
	w.replace(first, map[string][]byte{first: bytes.Replace(w.objects(first)[first], []byte(`\"long\"`), []byte(`\"double\"`), 1)})
	w.equal("the doubts", w.audit("stock").Doubts, "[wrong_table]")
	w.sync("")
	w.audits("stock", "source", "")
}

func TestASyncAuditsWhenThatIsDue(t *testing.T) {
	w := newWorld(t, "audit: 7d\nsources: [{from: s3://in/t/, key: id, history: true}]")
	w.put("t/1.csv", "I,a,1")
	isAudited := func() bool { return w.sync("")[0].Audit != nil }
	w.equal("the audits of two cycles", []bool{isAudited(), isAudited()}, "[true false]")
	w.equal("what is proved", w.latest("t").Audits[0].Against, "source")
	w.audits("t_history", "log", "")
	w.advance(6 * 24 * time.Hour)
	w.equal("an audit after 6 days", isAudited(), false)

	w.advance(2 * 24 * time.Hour)
	for key := range w.objects("tables/t/d/") {
		body := w.objects(key)[key]
		body[10] ^= 1
		w.replace(key, map[string][]byte{key: body})
	}
	r := w.sync("t:failed t_history:up_to_date")[0]
	w.equal("the outcome", []any{r.Health, len(r.Audit.Damage), r.Audit.Doubts}, "[suspect 1 [wrong_table]]")
	w.equal("the health after the next cycle", w.sync("")[0].Health, "ok")
	w.audits("t", "source", "")
}
