package cases

import (
	"bytes"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

var messages = flag.Int("messages", 2000, "`number` of messages of TestSchedulersMakeTheSameView")

// TestSchedulersMakeTheSameView compacts copies of a topic with compact run, and with the examples in deploy
// that share the work between machines.
func TestSchedulersMakeTheSameView(t *testing.T) {
	tier.Second(t)
	t.Parallel()
	var lines strings.Builder
	for i := range *messages {
		value := fmt.Sprintf(`"%d"`, i)
		if i%11 == 0 {
			value = "null"
		}
		fmt.Fprintf(&lines, `{"key":"%d","value":%s}`+"\n", i*i%(*messages/3), value)
	}
	store := storeWith(t, lines.String())
	lines.Reset()
	view := func(t *testing.T, compact func(t *testing.T, store string)) string {
		dir := t.TempDir()
		if err := os.CopyFS(dir, os.DirFS(store)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		compact(t, dir)
		t.Log("compacted in", time.Since(began))
		p := &programs{t, append(os.Environ(), "LEDGERFOLD_STORE="+dir)}
		if r := p.run("", "compact", "plan", "orders"); !strings.Contains(r, `"tasks":[]`) {
			t.Errorf("not all is compacted: %s", r)
		}
		read, sum := p.command("reader", "read", "orders", "--compacted"), sha256.New()
		read.Stdout = sum
		if err := read.Run(); err != nil {
			t.Fatal(err)
		}
		return fmt.Sprintf("%x", sum.Sum(nil))
	}
	want := view(t, func(t *testing.T, store string) {
		p := &programs{t, append(os.Environ(), "LEDGERFOLD_STORE="+store)}
		t.Log(p.run("", "compact", "run", "orders"))
	})
	for name, compact := range map[string]func(t *testing.T, store string){
		"step-functions": byStateMachine, "airflow": byDAG, "kubernetes": byIndexedJob,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if got := view(t, compact); got != want {
				t.Errorf("the view is %s, and that of compact run is %s", got, want)
			}
		})
	}
}

func byStateMachine(t *testing.T, store string) {
	runStateMachine(t, store, `{"topic":"orders","tasks":4}`, "SUCCEEDED")
}

func TestTheStateMachineSyncsAllShards(t *testing.T) {
	tier.Third(t)
	t.Parallel()
	for end, more := range map[string]string{"SUCCEEDED": "", "FAILED SourceFailed": ", {from: nowhere}"} {
		dir := t.TempDir()
		text := "{defaults: {from: in.csv, key: id}, sources: [{topic: a}, {topic: b}, {topic: c}, {topic: d}" + more + "]}"
		if err := os.CopyFS(dir, fstest.MapFS{"f.yaml": {Data: []byte(text)}, "in.csv": {Data: []byte("id,n\na,1\n")}}); err != nil {
			t.Fatal(err)
		}
		runStateMachine(t, dir+"/store", `{"shards":3}`, end, "LEDGERFOLD_SYNC="+dir+"/f.yaml")
		if tables, err := os.ReadDir(dir + "/store/tables"); len(tables) != 4 {
			t.Errorf("%s: the tables are %v, %v", end, tables, err)
		}
	}
}

// runStateMachine uses functions of AWS Lambda. Moto runs the state machine, and calls them as the API of
// AWS does.
func runStateMachine(t *testing.T, store, input, end string, env ...string) {
	tools := peers.PythonPath(t)
	free := make(chan *function, 3)
	for range cap(free) {
		f := new(function)
		defer f.start(t, store, env...)()
		free <- f
	}
	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		f := <-free
		defer func() { free <- f }()
		event, _ := io.ReadAll(r.Body)
		f.events <- string(event)
		kind, body, _ := strings.Cut(<-f.answers, " ")
		if kind == "error" {
			w.Header().Set("X-Amz-Function-Error", "Unhandled")
		}
		_, _ = io.WriteString(w, body)
	}))
	defer api.Close()
	machine, err := os.ReadFile(filepath.Join(module, "deploy", "step-functions.json"))
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "machine.json")
	if err := os.WriteFile(file, bytes.ReplaceAll(machine, []byte("${Function}"), []byte("compact")), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "python3", "testdata/schedulers/stepfunctions.py", file, input)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+tools, "AWS_ENDPOINT_URL_LAMBDA="+api.URL,
		"AWS_ACCESS_KEY_ID=x", "AWS_SECRET_ACCESS_KEY=x", "AWS_DEFAULT_REGION=us-east-1")
	if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains("\n"+string(out), "\n"+end) {
		t.Fatalf("%v\n%s", err, out)
	}
}

func byDAG(t *testing.T, store string) { runDAG(t, "compact_orders", "", "LEDGERFOLD_STORE="+store) }

// runDAG runs a DAG of deploy in Airflow. Unless syncFile is "", its text replaces that of the sync file.
func runDAG(t *testing.T, dag, syncFile string, env ...string) {
	home := t.TempDir()
	if err := os.CopyFS(filepath.Join(home, "dags"), os.DirFS(filepath.Join(module, "deploy"))); err != nil {
		t.Fatal(err)
	}
	if syncFile != "" {
		if err := os.WriteFile(filepath.Join(home, "dags", "ledgerfold.yaml"), []byte(syncFile), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env = append(env, "PYTHONPATH="+peers.Airflow(t), "AIRFLOW_HOME="+home, "AIRFLOW__CORE__LOAD_EXAMPLES=False", "AIRFLOW__CORE__DEFAULT_TASK_RETRY_DELAY=1")
	for _, command := range []string{"db migrate", "dags test " + dag} {
		r := try(t, env, "", append([]string{"python3", "-m", "airflow"}, strings.Fields(command)...)...)
		if r.code != 0 {
			t.Fatalf("airflow %s: exit %d\n%s%s", command, r.code, r.out, r.err)
		}
	}
}
