package compact

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-lambda-go/lambda/messages"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// runCompact runs a command line in this process.
func runCompact(t *testing.T, in string, words ...string) (code program.Code, errs string) {
	t.Helper()
	var log strings.Builder
	code = Program().Run(t.Context(), words, program.Streams{In: strings.NewReader(in), Out: io.Discard, Err: &log})
	return code, log.String()
}

// twoTopics makes a store with the topics clients and orders, with a message each.
func twoTopics(t *testing.T) {
	t.Helper()
	t.Setenv("LEDGERFOLD_STORE", t.TempDir())
	for _, topic := range []string{"clients", "orders"} {
		for _, words := range [][]string{{"create", topic}, {"ingest", topic}} {
			if code, errs := runCompact(t, `{"key":"k","value":"v"}`, words...); code != program.Done {
				t.Fatalf("%q: exit %d\n%s", words, code, errs)
			}
		}
	}
}

// withWorker calls do with a worker on the store of twoTopics, and returns the log.
func withWorker(t *testing.T, do func(ctx context.Context, w *worker)) string {
	t.Helper()
	twoTopics(t)
	p := &program.Program{Name: "p", Commands: []program.Command{{
		Name: "work", Flags: workerFlags(),
		Run: func(ctx context.Context, s *program.Session) error {
			w, err := newWorker(ctx, s)
			if err == nil {
				do(ctx, w)
			}
			return err
		},
	}}}
	var out, errs strings.Builder
	if code := p.Run(t.Context(), []string{"work"}, program.Streams{Out: &out, Err: &errs}); code != program.Done {
		t.Fatalf("exit %d\n%s", code, errs.String())
	}
	return errs.String()
}

// states returns the state of each topic in an answer.
func states(t *testing.T, answers any) string {
	t.Helper()
	text, err := json.Marshal(answers)
	if err != nil {
		t.Fatal(err)
	}
	var list []struct{ Topic, State string }
	if err := json.Unmarshal(text, &list); err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	var words []string
	for _, l := range list {
		words = append(words, l.Topic+" "+l.State)
	}
	return strings.Join(words, ", ")
}

// post sends a request, and returns the status with the states of the topics.
func post(t *testing.T, url string, event io.Reader) string {
	t.Helper()
	response, err := http.Post(url+"/run", "application/json", event)
	if err != nil {
		t.Error(err)
		return ""
	}
	defer response.Body.Close()
	var answers json.RawMessage
	if err := json.NewDecoder(response.Body).Decode(&answers); err != nil {
		return response.Status[:3]
	}
	return response.Status[:3] + " " + states(t, answers)
}

// downStore is a store that never answers in time.
type downStore struct{ objstore.Store }

func (downStore) Get(context.Context, string, int64) ([]byte, error) {
	return nil, context.DeadlineExceeded
}

func TestARequestRunsTopics(t *testing.T) {
	withWorker(t, func(ctx context.Context, w *worker) {
		server := httptest.NewServer(w.handler(ctx))
		defer server.Close()
		check := func(event, want string) {
			t.Helper()
			if got := post(t, server.URL, strings.NewReader(event)); got != want {
				t.Errorf("%s: got %q, want %q", event, got, want)
			}
		}
		check(`{"topics":[]}`, "200 ")
		check(`{"topics":["clients","clients"]}`, "200 clients compacted")
		check(`{"id":"1","detail-type":"Scheduled Event","detail":{}}`, "200 clients already_compacted, orders compacted")
		check(``, "200 clients already_compacted, orders already_compacted")
		check(`{"topics":["clients","gone"]}`, "404 clients already_compacted, gone failed")
		check(`{"topics":"orders"}`, "400  failed")
		w.store = downStore{w.store}
		check(`{"topics":["orders"]}`, "503 orders failed")

		response, err := http.Get(server.URL + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, _ := io.ReadAll(response.Body)
		for _, want := range []string{
			`ledgerfold_exit_code{command="run",topic="orders"} 4`,
			`ledgerfold_last_success_timestamp_seconds{command="run",topic="orders"} `, // of the run before
			`ledgerfold_rows{command="run",outcome="kept",topic="orders"} 0`,
		} {
			if !strings.Contains(string(text), want) {
				t.Errorf("the metrics lack %s\n%s", want, text)
			}
		}
		if strings.Contains(string(text), "gone") {
			t.Error("there are metrics of a topic that does not exist")
		}
	})
}

func TestTwoRequestsAtOnceAreOneCompaction(t *testing.T) {
	withWorker(t, func(ctx context.Context, w *worker) {
		server := httptest.NewServer(w.handler(ctx))
		defer server.Close()
		var got [2]string
		var both sync.WaitGroup
		for i := range got {
			both.Go(func() { got[i] = post(t, server.URL, strings.NewReader(`{"topics":["orders"]}`)) })
		}
		both.Wait()
		if got[0] > got[1] {
			got[0], got[1] = got[1], got[0]
		}
		if want := [2]string{"200 orders already_compacted", "200 orders compacted"}; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	})
}

// endingStore ends the process as soon as a run reads its first segment.
type endingStore struct {
	objstore.Store
	end func()
}

func (s endingStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	s.end()
	<-ctx.Done() // otherwise a fast run could be complete before it notices
	return ctx.Err()
}

// On a signal, a server stops the runs in progress, answers the client, and starts no other run.
// The topics do not change, and the next run compacts them.
func TestAServerCompletesRequestsBeforeItEnds(t *testing.T) {
	log := withWorker(t, func(ctx context.Context, w *worker) {
		lifetime, end := context.WithCancel(ctx)
		server := httptest.NewServer(w.handler(lifetime))
		defer server.Close()
		store := w.store
		w.store = endingStore{store, end}
		if got := post(t, server.URL, nil); !strings.HasPrefix(got, "503 clients nothing_to_do") {
			t.Errorf("got %q", got)
		}
		w.store = store
		if answers, failures := w.do(ctx, ctx, nil); failures.Err() != nil || states(t, answers) != "clients compacted, orders compacted" {
			t.Errorf("then: got %q, %v", states(t, answers), failures.Err())
		}
	})
	if !strings.Contains(log, "out of time: ") {
		t.Errorf("the log does not report that something is left\n%s", log)
	}
}

func TestAnUnfinishedRequestDoesNotDelayTheEnd(t *testing.T) {
	tier.Slow(t)
	withWorker(t, func(ctx context.Context, w *worker) {
		lifetime, end := context.WithCancel(ctx)
		defer end()
		server := httptest.NewServer(w.handler(lifetime))
		defer server.Close()
		body, more := io.Pipe()
		defer more.Close()
		go func() {
			_, _ = io.WriteString(more, `{"topics":`) // the rest is never sent
			end()
		}()
		if got := post(t, server.URL, body); got != "400" {
			t.Errorf("got %s", got)
		}
	})
}

// Lambda retries only if the answer is an error.
func TestLambdaGetsAnErrorWhereARetryHelps(t *testing.T) {
	log := withWorker(t, func(ctx context.Context, w *worker) {
		answer, err := lambdaAnswer(w.do(ctx, ctx, []byte(`{"id":"e-7","topics":["gone"]}`)))
		if err != nil || states(t, answer) != "gone failed" {
			t.Errorf("a topic that does not exist: %v, %v", answer, err)
		}
		w.store = downStore{w.store}
		answer, err = lambdaAnswer(w.do(ctx, ctx, []byte(`{"id":"e-8","topics":["orders"]}`)))
		if again := (messages.InvokeResponse_Error{}); !errors.As(err, &again) || again.Type != "TryAgain" {
			t.Errorf("a store that is down: %v, %v", answer, err)
		}
	})
	for _, want := range []string{"event=e-7 topic=gone exit_code=3", "event=e-8 topic=orders exit_code=4"} {
		if !strings.Contains(log, want) {
			t.Errorf("the log lacks %s\n%s", want, log)
		}
	}
}
