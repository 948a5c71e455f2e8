package cases

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
)

// function is the runtime API of AWS Lambda for one function.
type function struct {
	events  chan string // for the function
	answers chan string // the kind of each answer, response or error, and its body
}

func (f *function) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if strings.HasSuffix(r.URL.Path, "/invocation/next") {
		select {
		case event := <-f.events:
			w.Header().Set("Lambda-Runtime-Aws-Request-Id", "request")
			w.Header().Set("Lambda-Runtime-Deadline-Ms", "4102444800000") // 2100
			_, _ = io.WriteString(w, event)
		case <-r.Context().Done(): // the process has ended
		}
		return
	}
	body, _ := io.ReadAll(r.Body)
	w.WriteHeader(http.StatusAccepted)
	f.answers <- r.URL.Path[strings.LastIndex(r.URL.Path, "/")+1:] + " " + string(body)
}

// start starts compact as Lambda does, without arguments. Call end to stop it.
func (f *function) start(t *testing.T, store string, env ...string) (end func()) {
	t.Helper()
	f.events, f.answers = make(chan string), make(chan string, 1)
	api := httptest.NewServer(f)
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), "compact")
	cmd.Env = append(os.Environ(), "LEDGERFOLD_STORE="+store, "AWS_LAMBDA_RUNTIME_API="+strings.TrimPrefix(api.URL, "http://"),
		"AWS_LAMBDA_FUNCTION_MEMORY_SIZE=512")
	cmd.Env = append(cmd.Env, env...)
	var errs strings.Builder
	cmd.Stderr = &errs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	return func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		_ = cmd.Wait() // the exit code is checked below
		api.Close()
		if code := cmd.ProcessState.ExitCode(); code != 143 {
			t.Errorf("the function: exit %d\n%s", code, errs.String())
		}
	}
}

// storeWith returns a store with the topic orders, which has some lines.
func storeWith(t *testing.T, lines string) string {
	t.Helper()
	store := t.TempDir()
	cmd := exec.Command("compact", "ingest", "orders", "--create")
	cmd.Env = append(os.Environ(), "LEDGERFOLD_STORE="+store)
	cmd.Stdin = strings.NewReader(lines)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return store
}

// Lambda can deliver an event twice, even at the same time. Only one of the runs compacts the
// topic, and the other one answers already_compacted.
func TestARepeatedLambdaEventCompactsOnce(t *testing.T) {
	const event = `{"version":"0","id":"53dc4d37","detail-type":"Scheduled Event","source":"aws.events","detail":{}}`
	store := storeWith(t, `{"key":"k","value":"1"}`+"\n"+`{"key":"k","value":"2"}`)
	var one, other function
	defer one.start(t, store)()
	defer other.start(t, store)()
	one.events <- event
	other.events <- event
	n := map[string]int{}
	count := func(answer string) {
		kind, body, _ := strings.Cut(answer, " ")
		var lines []struct{ Topic, State string }
		if err := json.Unmarshal([]byte(body), &lines); err != nil || kind != "response" || len(lines) != 1 {
			t.Fatalf("got %s, %v", answer, err)
		}
		n[lines[0].State]++
	}
	count(<-one.answers)
	count(<-other.answers)
	one.events <- event
	count(<-one.answers)
	if n["compacted"] != 1 || n["already_compacted"] != 2 {
		t.Errorf("got %v", n)
	}
}

// Several functions share a run: each event of the answer for a plan can go to any of them, and more than once.
func TestFunctionsShareAPlan(t *testing.T) {
	var lines strings.Builder
	for i := range 2000 {
		fmt.Fprintf(&lines, `{"key":"%d","value":"%d"}`+"\n", i%700, i)
	}
	store := storeWith(t, lines.String())
	functions := make([]function, 2)
	for i := range functions {
		defer functions[i].start(t, store)()
	}
	call := func(f *function, event string, to any) {
		t.Helper()
		f.events <- event
		answer := <-f.answers
		body, isResponse := strings.CutPrefix(answer, "response ")
		if err := json.Unmarshal([]byte(body), &[]any{to}); !isResponse || err != nil {
			t.Fatalf("%s gave %s, %v", event, answer, err)
		}
	}
	var plan struct {
		State          string
		Resolve, Write []json.RawMessage
		Commit         json.RawMessage
	}
	const ask = `{"plan":{"topic":"orders","tasks":3}}`
	call(&functions[0], ask, &plan)
	if plan.State != "planned" || len(plan.Resolve) != 3 || len(plan.Write) != 3 {
		t.Fatalf("the plan is %+v", plan)
	}
	functions[0].events <- string(plan.Write[0]) // too early
	if answer := <-functions[0].answers; !strings.HasPrefix(answer, "error ") || !strings.Contains(answer, "TryAgain") {
		t.Errorf("a write task before the resolve tasks gave %s", answer)
	}
	for i, event := range append(append(plan.Resolve, plan.Resolve[1]), plan.Write...) {
		call(&functions[i%2], string(event), &struct{}{})
	}
	var done struct {
		State string
		Rows  struct{ In, Kept int }
	}
	call(&functions[1], string(plan.Commit), &done)
	if done.State != "compacted" || done.Rows.In != 2000 || done.Rows.Kept != 700 {
		t.Errorf("the commit came to %+v", done)
	}
	if call(&functions[0], ask, &plan); plan.State != "nothing_to_do" {
		t.Errorf("the next plan is %+v", plan)
	}
	functions[0].events <- `{"task":{"plan":"01MAJH55G74TDEPXQVD1GX54G4","index":0}}`
	if answer := <-functions[0].answers; !strings.HasPrefix(answer, "error ") || !strings.Contains(answer, "Failed") {
		t.Errorf("an unknown plan gave %s", answer)
	}
}
