package pipeline_test

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/test/pipelinetest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func TestAlarmsFollowTheHealth(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+"/private-a, heartbeat: "+h.URL+"/private-b, sources: [{from: 's3://in/${FOLDER}/', topic: t, key: id}]}")
	w.Variables["FOLDER"] = "private-folder"
	w.putText("private-folder/1.csv", "id,v\n1,a\n")
	w.Equal("a dry run", h.After(w.World, 200, pipeline.Env{DryRun: true}), "")
	w.Equal("a healthy cycle", h.After(w.World, 200, pipeline.Env{}), "GET")
	w.Equal("a cycle by hand", h.After(w.World, 200, pipeline.Env{IsByHand: true}), "")

	w.putText("private-folder/2.csv", "id,v\nprivate-key,private-value,more\n")
	const failing = "POST Ledgerfold: t is failing: `bad input at line 2 of s3://in/${FOLDER}/2.csv`. Run `compact repair t --sync f.yaml`."
	w.Equal("a failure during a repair", h.After(w.World, 200, pipeline.Env{IsByHand: true}), "")
	w.Equal("a failure", h.After(w.World, 500, pipeline.Env{}), failing)
	w.Equal("the next try", h.After(w.World, 200, pipeline.Env{}), failing)
	w.Equal("the same failure", h.After(w.World, 200, pipeline.Env{}), "")

	w.putText("private-folder/2.csv", "id,v\n2,b\n")
	w.Equal("the recovery", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: t is ok again.; GET")
	w.Equal("a heartbeat that fails", h.After(w.World, 404, pipeline.Env{}), "GET")
	h.Close()
	w.Sync("t:up_to_date")
	if log := w.Logged.String(); strings.Contains(log, "private-a") || strings.Contains(log, "private-b") || !strings.Contains(log, "the heartbeat was not sent") {
		t.Errorf("the log is %s", log)
	}
}

func TestAValueThatDoesNotFitRaisesTheAlarms(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	right := "{notify: " + h.URL + ", heartbeat: " + h.URL + ", sources: [{from: s3://in/t/, key: id, history: true}]}"
	w := newWorld(t, right)
	w.putText("t/1.csv", "id,v\n1,5\n")
	w.Equal("the first cycle", h.After(w.World, 200, pipeline.Env{}), "GET")

	w.putText("t/2.csv", "id,v\n1,private\n")
	const misfit = "POST Ledgerfold: t has a value that does not fit its table: the column v is text. Run `compact repair t --sync f.yaml`."
	w.Equal("the value", h.After(w.World, 500, pipeline.Env{}), misfit)
	w.Equal("the next try", h.After(w.World, 200, pipeline.Env{}), misfit)
	w.Equal("an idle cycle", h.After(w.World, 200, pipeline.Env{}), "")

	w.Text = strings.Replace(right, "key: id", "key: id, set: {schema: 'v string, *'}", 1)
	w.Equal("the column is meant to be text", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: t is ok again.; GET")
}

func TestAHistoryHasAnAlarmOnlyForItsOwnFailure(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", sources: [{from: s3://in/t/, key: id, history: true}]}")
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.Equal("the first cycle", h.After(w.World, 200, pipeline.Env{}), "")

	w.putText("t/2.csv", "id,v\n1,a,more\n")
	w.Equal("a bad file", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: t is failing: `bad input at line 2 of s3://in/t/2.csv`. Run `compact repair t --sync f.yaml`.")
	w.Equal("the history", w.healthWithLag("t_history"), "failing")
	w.putText("t/2.csv", "id,v\n1,b\n")
	w.Equal("the recovery", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: t is ok again.")

	w.putText("t/3.csv", "id,v\n1,c\n")
	got := h.After(w.World, 200, pipeline.Env{Store: withoutPuts{w.Store, "tables/t_history/"}})
	w.Equal("a table that cannot be written", got, "POST Ledgerfold: `t_history` is failing: "+objstore.ErrDenied.Error()+". Run `compact repair t --sync f.yaml`.")
	w.Equal("the two topics", w.healthWithLag("t")+" "+w.healthWithLag("t_history"), "ok failing")
	w.Equal("the next cycle", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: `t_history` is ok again.")
	w.Equal("the history at the end", w.healthWithLag("t_history"), "ok")
}

func (w *world) healthWithLag(name string) string {
	w.Helper()
	reports, err := lag.Read(w.Context(), w.Store)
	w.Must(err)
	st, err := w.Runner.StateOf(w.Context(), w.Topic(name), w.Latest(name), reports)
	w.Must(err)
	return st.State
}

// withoutPuts refuses to write the objects with a prefix.
type withoutPuts struct {
	objstore.Store
	prefix string
}

func (s withoutPuts) Put(ctx context.Context, key string, body objstore.Body) error {
	if strings.HasPrefix(key, s.prefix) {
		return objstore.ErrDenied
	}
	return s.Store.Put(ctx, key, body)
}

func TestAFailureOfManyTopicsIsOneMessage(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", sources: [{from: s3://in/dump/, topic: '*', key: id}]}")
	for _, name := range strings.Fields("a b c d e f g h i j k l") {
		w.putText("dump/"+name+".csv", "id\n1,2\n")
	}
	got := h.After(w.World, 200, pipeline.Env{})
	if strings.Count(got, "POST") != 1 || strings.Count(got, "is failing") != 10 || !strings.Contains(got, "2 more") {
		t.Errorf("got %s", got)
	}
}

func TestAFailureIsStoredBeforeASlowServerCanTakeTheTime(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", sources: [{from: s3://in/t/, key: id}]}")
	w.putText("t/1.csv", "id,v\n1,a\n")
	h.After(w.World, 200, pipeline.Env{})
	w.putText("t/2.csv", "id,v\n1,a,more\n")
	var stored []byte
	h.OnCall = func() {
		reports, _ := lag.Read(t.Context(), w.Store)
		stored, _ = json.Marshal(reports)
	}
	h.After(w.World, 200, pipeline.Env{})
	if !strings.Contains(string(stored), "failing_since") {
		t.Errorf("during the notification, the store has %s", stored)
	}
}

func TestATopicThatLeavesTheFileIsAnnouncedUntilItIsBack(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	right := "{notify: " + h.URL + ", sources: [{from: s3://in/t/, topic: orders, key: id}]}"
	w := newWorld(t, right)
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.Equal("the first cycle", h.After(w.World, 200, pipeline.Env{}), "")

	w.Text = strings.Replace(right, "orders", "ordrs", 1)
	const stale = " is stale: the sync file no longer has the topic. Run `compact acknowledge %s stale --sync f.yaml`."
	w.Equal("a typing mistake", h.After(w.World, 500, pipeline.Env{IsByHand: true}), "POST Ledgerfold: orders"+fmt.Sprintf(stale, "orders"))
	w.Equal("the next try", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: orders"+fmt.Sprintf(stale, "orders"))
	w.Equal("its warning", strings.Count(w.Logged.String(), "compact acknowledge orders stale"), 1)
	w.Equal("the next cycle", h.After(w.World, 200, pipeline.Env{}), "")

	w.Text = right
	w.Equal("its correction", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: orders is ok again.\nLedgerfold: ordrs"+fmt.Sprintf(stale, "ordrs"))
	w.Equal("the next cycle", h.After(w.World, 200, pipeline.Env{}), "")
}

func TestAnExcludedTopicIsNotStale(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", stale-after: 1h, sources: [{from: s3://in/dump/, topic: '*', key: id}]}")
	w.putText("dump/a.csv", "id\n1\n")
	w.putText("dump/b.csv", "id\n1\n")
	h.After(w.World, 200, pipeline.Env{})
	whole := w.Text
	for range 2 {
		w.Text = strings.Replace(whole, "key: id", "key: id, exclude: [b]", 1)
		w.Equal("the notification", h.After(w.World, 200, pipeline.Env{}), "")
		w.Advance(2 * time.Hour)
		reports, err := lag.Read(t.Context(), w.Store)
		w.Must(err)
		s := reports.StatusOf(w.Latest("b"), w.Now()).Sources[0]
		w.Equal("its source", []any{s.State, s.IsExcluded}, []any{lag.OK, true})
		w.Text = whole
		h.After(w.World, 200, pipeline.Env{})
	}
}

func TestAStoreThatCannotBeWrittenIsAnnouncedOnceAndSoIsItsRecovery(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", heartbeat: "+h.URL+", sources: [{from: s3://in/t/, key: id}]}")
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.Equal("the first cycle", h.After(w.World, 200, pipeline.Env{}), "GET")
	w.putText("t/2.csv", "id,v\n1,b\n")
	readOnly := pipeline.Env{Store: withoutPuts{w.Store, ""}}
	w.Equal("whether the store is named", strings.Contains(h.After(w.World, 200, readOnly), "the store is failing"), true)
	w.Equal("the next cycle", h.After(w.World, 200, readOnly), "")
	w.Equal("the recovery", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: t is ok again.\nLedgerfold: the store is ok again.; GET")
}

func TestAStoreWhoseReportsCannotBeWrittenStaysFailingInAnIdleCycle(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", heartbeat: "+h.URL+", sources: [{from: s3://in/t/, key: id}]}")
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.Equal("the first cycle", h.After(w.World, 200, pipeline.Env{}), "GET")
	w.putText("t/2.csv", "id,v\n1,b\n")
	withoutReports := pipeline.Env{Store: withoutPuts{w.Store, "lag/"}}
	w.Equal("whether the store is named", strings.Contains(h.After(w.World, 200, withoutReports), "the store is failing"), true)
	w.Equal("the next cycle", h.After(w.World, 200, withoutReports), "")
	w.Equal("the recovery", h.After(w.World, 200, pipeline.Env{}), "POST Ledgerfold: the store is ok again.; GET")
}

func TestAnExportThatLosesAColumnIsListedOnce(t *testing.T) {
	w := newWorld(t, "sources: [{from: s3://in/t.csv, key: id, snapshot: true}]")
	for i, step := range []struct {
		header   string
		isListed bool
	}{{"id,a,b", false}, {"id,a,b,c", false}, {"id,a,c", true}, {"id,a,c", false}, {"id,a,b,c", false}, {"id,a,c", true}} {
		w.Advance(time.Minute)
		w.putText("t.csv", step.header+"\n1"+strings.Repeat(fmt.Sprint(",", i), strings.Count(step.header, ","))+"\n")
		w.Equal("the health", w.Sync("")[0].Health, "ok")
		acknowledged, err := w.Runner.Acknowledge(w.Context(), w.Topic("t"), nil)
		w.Must(err)
		w.Equal(fmt.Sprint("whether export ", i, " is listed"), len(acknowledged.Removed) > 0, step.isListed)
	}
}

func TestNoShardSendsAHeartbeatWhileAnotherFails(t *testing.T) {
	h := pipelinetest.NewHooks(t)
	w := newWorld(t, "{heartbeat: "+h.URL+", sources: [{from: 's3://in/t/', topic: t, key: id}]}")
	bothShards := func() (calls string) {
		for i := range 2 {
			calls += h.After(w.World, 200, pipeline.Env{Shard: pipeline.Shard{Index: i, Count: 2}})
		}
		return calls
	}
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.Equal("healthy shards", bothShards(), "GETGET")
	w.putText("t/2.csv", "id,v\n2,b,more\n")
	bothShards() // the first may run before the failure is known
	w.Equal("beside a failing shard", bothShards(), "")
	w.putText("t/2.csv", "id,v\n2,b\n")
	bothShards()
	w.Equal("after the recovery", bothShards(), "GETGET")
}
