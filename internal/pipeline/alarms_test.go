package pipeline

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// hooks is a server that notes the requests of alarms.
type hooks struct {
	*httptest.Server
	mu     sync.Mutex
	calls  []string
	status int

	onCall func() // can be nil
}

func newHooks(t *testing.T) *hooks {
	h := &hooks{status: http.StatusOK}
	h.Server = httptest.NewServer(http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		var message struct{ Text string }
		_ = json.Unmarshal(body, &message) // a heartbeat has none
		if strings.Contains(string(body), "private") {
			t.Errorf("a secret, a key or a value was sent: %s", body)
		}
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.onCall != nil {
			h.onCall()
		}
		h.calls = append(h.calls, strings.TrimSpace(r.Method+" "+message.Text))
		out.WriteHeader(h.status)
	}))
	t.Cleanup(h.Close)
	return h
}

// after runs a cycle whose requests get a status, and returns them.
func (h *hooks) after(w *world, status int, env Env) string {
	h.mu.Lock()
	h.calls, h.status = nil, status
	h.mu.Unlock()
	_, err := w.try(w.Context(), env)
	w.ok(err)
	h.mu.Lock()
	defer h.mu.Unlock()
	return strings.Join(h.calls, "; ")
}

func TestAlarmsFollowTheHealth(t *testing.T) {
	h := newHooks(t)
	w := newWorld(t, "{notify: "+h.URL+"/private-a, heartbeat: "+h.URL+"/private-b, sources: [{from: 's3://in/${FOLDER}/', topic: t, key: id}]}")
	w.variables["FOLDER"] = "private-folder"
	w.putText("private-folder/1.csv", "id,v\n1,a\n")
	w.equal("a dry run", h.after(w, 200, Env{DryRun: true}), "")
	w.equal("a healthy cycle", h.after(w, 200, Env{}), "GET")
	w.equal("a cycle by hand", h.after(w, 200, Env{IsByHand: true}), "")

	w.putText("private-folder/2.csv", "id,v\nprivate-key,private-value,more\n")
	const failing = "POST Ledgerfold: t is failing: bad input at line 2 of s3://in/${FOLDER}/2.csv. Run `compact repair t --sync f.yaml`."
	w.equal("a failure during a repair", h.after(w, 200, Env{IsByHand: true}), "")
	w.equal("a failure", h.after(w, 500, Env{}), failing)
	w.equal("the next try", h.after(w, 200, Env{}), failing)
	w.equal("the same failure", h.after(w, 200, Env{}), "")

	w.putText("private-folder/2.csv", "id,v\n2,b\n")
	w.equal("the recovery", h.after(w, 200, Env{}), "POST Ledgerfold: t is ok again.; GET")
	w.equal("a heartbeat that fails", h.after(w, 404, Env{}), "GET")
	h.Close()
	w.sync("t:up_to_date")
	if log := w.log.String(); strings.Contains(log, "private-a") || strings.Contains(log, "private-b") || !strings.Contains(log, "the heartbeat was not sent") {
		t.Errorf("the log is %s", log)
	}
}

func TestAValueThatDoesNotFitRaisesTheAlarms(t *testing.T) {
	h := newHooks(t)
	right := "{notify: " + h.URL + ", heartbeat: " + h.URL + ", sources: [{from: s3://in/t/, key: id, history: true}]}"
	w := newWorld(t, right)
	w.putText("t/1.csv", "id,v\n1,5\n")
	w.equal("the first cycle", h.after(w, 200, Env{}), "GET")

	w.putText("t/2.csv", "id,v\n1,private\n")
	const misfit = "POST Ledgerfold: t has a value that does not fit its table. Run `compact repair t --sync f.yaml`."
	w.equal("the value", h.after(w, 500, Env{}), misfit)
	w.equal("the next try", h.after(w, 200, Env{}), misfit)
	w.equal("an idle cycle", h.after(w, 200, Env{}), "")

	w.text = strings.Replace(right, "key: id", "key: id, set: {schema: 'v string, *'}", 1)
	w.equal("the column is meant to be text", h.after(w, 200, Env{}), "POST Ledgerfold: t is ok again.; GET")
}

func TestAHistoryHasAnAlarmOnlyForItsOwnFailure(t *testing.T) {
	h := newHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", sources: [{from: s3://in/t/, key: id, history: true}]}")
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.equal("the first cycle", h.after(w, 200, Env{}), "")

	w.putText("t/2.csv", "id,v\n1,a,more\n")
	w.equal("a bad file", h.after(w, 200, Env{}), "POST Ledgerfold: t is failing: bad input at line 2 of s3://in/t/2.csv. Run `compact repair t --sync f.yaml`.")
	w.equal("the history", w.healthWithLag("t_history"), "failing")
	w.putText("t/2.csv", "id,v\n1,b\n")
	w.equal("the recovery", h.after(w, 200, Env{}), "POST Ledgerfold: t is ok again.")

	w.putText("t/3.csv", "id,v\n1,c\n")
	got := h.after(w, 200, Env{Store: withoutPuts{w.store, "tables/t_history/"}})
	w.equal("a table that cannot be written", got, "POST Ledgerfold: t_history is failing: "+objstore.ErrDenied.Error()+". Run `compact repair t --sync f.yaml`.")
	w.equal("the two topics", w.healthWithLag("t")+" "+w.healthWithLag("t_history"), "ok failing")
	w.equal("the next cycle", h.after(w, 200, Env{}), "POST Ledgerfold: t_history is ok again.")
	w.equal("the history at the end", w.healthWithLag("t_history"), "ok")
}

func (w *world) healthWithLag(name string) string {
	w.Helper()
	reports, err := lag.Read(w.Context(), w.store)
	w.ok(err)
	st, err := w.runner.StateOf(w.Context(), w.topic(name), w.latest(name), reports)
	w.ok(err)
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
	h := newHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", sources: [{from: s3://in/dump/, topic: '*', key: id}]}")
	for _, name := range strings.Fields("a b c d e f g h i j k l") {
		w.putText("dump/"+name+".csv", "id\n1,2\n")
	}
	got := h.after(w, 200, Env{})
	if strings.Count(got, "POST") != 1 || strings.Count(got, "is failing") != 10 || !strings.Contains(got, "2 more") {
		t.Errorf("got %s", got)
	}
}

func TestANameCannotMentionAChannel(t *testing.T) {
	var message struct{ Text string }
	body := notification([]healthChange{{Topic: "<!channel>", Health: "ok"}})
	if err := json.Unmarshal(body, &message); err != nil || message.Text != "Ledgerfold: &lt;!channel&gt; is ok again." {
		t.Errorf("got %s, %v", body, err)
	}
}

func TestAFailureIsStoredBeforeASlowServerCanTakeTheTime(t *testing.T) {
	h := newHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", sources: [{from: s3://in/t/, key: id}]}")
	w.putText("t/1.csv", "id,v\n1,a\n")
	h.after(w, 200, Env{})
	w.putText("t/2.csv", "id,v\n1,a,more\n")
	var stored []byte
	h.onCall = func() {
		reports, _ := lag.Read(t.Context(), w.store)
		stored, _ = json.Marshal(reports)
	}
	h.after(w, 200, Env{})
	if !strings.Contains(string(stored), "failing_since") {
		t.Errorf("during the notification, the store has %s", stored)
	}
}

func TestATopicThatLeavesTheFileIsAnnouncedUntilItIsBack(t *testing.T) {
	h := newHooks(t)
	right := "{notify: " + h.URL + ", sources: [{from: s3://in/t/, topic: orders, key: id}]}"
	w := newWorld(t, right)
	w.putText("t/1.csv", "id,v\n1,a\n")
	w.equal("the first cycle", h.after(w, 200, Env{}), "")

	w.text = strings.Replace(right, "orders", "ordrs", 1)
	const stale = " is stale: the sync file no longer has the topic. Run `compact repair %s --sync f.yaml`."
	w.equal("a typing mistake", h.after(w, 500, Env{IsByHand: true}), "POST Ledgerfold: orders"+fmt.Sprintf(stale, "orders"))
	w.equal("the next try", h.after(w, 200, Env{}), "POST Ledgerfold: orders"+fmt.Sprintf(stale, "orders"))
	w.equal("its warning", strings.Count(w.log.String(), "compact acknowledge orders stale"), 1)
	w.equal("the next cycle", h.after(w, 200, Env{}), "")

	w.text = right
	w.equal("its correction", h.after(w, 200, Env{}), "POST Ledgerfold: orders is ok again.\nLedgerfold: ordrs"+fmt.Sprintf(stale, "ordrs"))
	w.equal("the next cycle", h.after(w, 200, Env{}), "")
}

func TestAnExcludedTopicIsNotStale(t *testing.T) {
	h := newHooks(t)
	w := newWorld(t, "{notify: "+h.URL+", stale-after: 1h, sources: [{from: s3://in/dump/, topic: '*', key: id}]}")
	w.putText("dump/a.csv", "id\n1\n")
	w.putText("dump/b.csv", "id\n1\n")
	h.after(w, 200, Env{})
	whole := w.text
	for range 2 {
		w.text = strings.Replace(whole, "key: id", "key: id, exclude: [b]", 1)
		w.equal("the notification", h.after(w, 200, Env{}), "")
		w.advance(2 * time.Hour)
		reports, err := lag.Read(t.Context(), w.store)
		w.ok(err)
		s := reports.StatusOf(w.latest("b"), w.now()).Sources[0]
		w.equal("its source", []any{s.State, s.IsExcluded}, []any{lag.OK, true})
		w.text = whole
		h.after(w, 200, Env{})
	}
}
