package cases

import (
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// prometheus evaluates alert rules with the engine of Prometheus.
type prometheus struct{ program string }

func newPrometheus(t *testing.T) prometheus {
	t.Helper()
	tier.Second(t)
	program := filepath.Join(t.TempDir(), "firing")
	build := exec.Command("go", "build", "-C", filepath.Join(module, "deploy", "firing"), "-o", program, ".")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build deploy/firing: %v\n%s", err, out)
	}
	return prometheus{program}
}

type alert struct {
	Alert  string
	Labels map[string]string
}

// alerts returns the alerts that a file of metrics raises.
func (p prometheus) alerts(t *testing.T, rules, metrics string) (all []alert) {
	t.Helper()
	cmd := exec.Command(p.program, rules, metrics)
	cmd.Stderr = t.Output()
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(out)) {
		var a alert
		if err := json.Unmarshal([]byte(line), &a); err != nil {
			t.Fatal(err)
		}
		all = append(all, a)
	}
	return all
}

// world is a store with the topics clients and orders, and the metrics of its commands.
type world struct {
	t              *testing.T
	store, metrics string
}

// do runs a command.
func (w *world) do(input string, words ...string) result {
	w.t.Helper()
	return try(w.t, []string{"LEDGERFOLD_STORE=" + w.store, "LEDGERFOLD_METRICS_FILE=" + w.metrics}, input, words...)
}

// object returns the newest object that matches a pattern below the folder of the topic orders.
func (w *world) object(pattern string) string {
	w.t.Helper()
	var status struct{ Folder string }
	if r := w.do("", "compact", "status", "orders", "-o", "json"); json.Unmarshal([]byte(r.out), &status) != nil {
		w.t.Fatal(r)
	}
	found, err := filepath.Glob(filepath.Join(w.store, status.Folder, pattern))
	if err != nil || len(found) == 0 {
		w.t.Fatalf("no %s, %v", pattern, err)
	}
	return found[len(found)-1]
}

func (w *world) remove(path string) {
	w.t.Helper()
	if err := os.Remove(path); err != nil {
		w.t.Fatal(err)
	}
}

func (w *world) write(path, text string) {
	w.t.Helper()
	w.remove(path)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		w.t.Fatal(err)
	}
}

// age makes all successes in the metrics older.
func (w *world) age(by time.Duration) {
	w.t.Helper()
	text, err := os.ReadFile(w.metrics)
	if err != nil {
		w.t.Fatal(err)
	}
	success := regexp.MustCompile(`(?m)^(ledgerfold_last_success_timestamp_seconds\{.*\}) (.*)$`)
	older := success.ReplaceAllStringFunc(string(text), func(line string) string {
		m := success.FindStringSubmatch(line)
		seconds, err := strconv.ParseFloat(m[2], 64)
		if err != nil {
			w.t.Fatal(err)
		}
		return fmt.Sprint(m[1], " ", seconds-by.Seconds())
	})
	w.write(w.metrics, older)
}

// faults has each fault of docs/reference/operations.md, the exit code of its command, and the alerts.
var faults = map[string]struct {
	begin func(w *world)        // once
	run   func(w *world) result // the command that the scheduler runs again and again
	code  int
	want  []string
}{
	"the schedule has stopped": {
		run: func(w *world) result { return result{} }, want: []string{"run clients", "run orders"},
	},
	"the store is unreachable": {
		run: func(w *world) result {
			return try(w.t, []string{"LEDGERFOLD_METRICS_FILE=" + w.metrics, "AWS_ACCESS_KEY_ID=key", "AWS_SECRET_ACCESS_KEY=secret", "AWS_REGION=us-east-1"}, "",
				"compact", "run", "--all", "--max-duration", "1s", "--store", "s3://bucket?endpoint=http://127.0.0.1:1")
		},
		code: 4, want: []string{"run clients", "run orders"},
	},
	"a wrong flag": {
		run:  func(w *world) result { return w.do("", "compact", "run", "--al") },
		code: 2, want: []string{"run clients", "run orders"},
	},
	"there are no topics": {
		run:  func(w *world) result { return w.do("", "compact", "run", "--all", "--store", w.store+"s") },
		want: []string{"run clients", "run orders"},
	},
	"another failure": {
		begin: func(w *world) { w.write(w.object("m/*"), `{"format":99}`) },
		run:   runAll, code: 1, want: []string{"run orders"},
	},
	"a topic, version": {
		run:  func(w *world) result { return w.do("", "compact", "run", "order") },
		code: 3, want: []string{"run order"},
	},
	"an input has a bad line": {
		run:  func(w *world) result { return w.do("{}", "compact", "ingest", "orders") },
		code: 6, want: []string{"ingest orders"},
	},
	"a key index": {
		begin: func(w *world) { w.remove(w.object("x/*/*")) },
		run:   runAll, code: 6, want: []string{"run orders"},
	},
	"another object is missing": {
		begin: func(w *world) { w.remove(w.object("d/*/*")) },
		run:   func(w *world) result { return w.do("", "compact", "verify", "--all", "--quick") },
		code:  6, want: []string{"verify orders"},
	},
	"an object was changed": {
		begin: func(w *world) {
			object := w.object("d/*/*")
			bytes, err := os.ReadFile(object)
			if err != nil {
				w.t.Fatal(err)
			}
			bytes[len(bytes)/2] ^= 1
			w.write(object, string(bytes))
		},
		run: func(w *world) result { return w.do("", "compact", "verify", "--all") }, code: 6, want: []string{"verify orders"},
	},
	"the name of a topic": {
		begin: func(w *world) { w.remove(filepath.Join(w.store, "topics", "orders", strings.Repeat("0", 20))) },
		run:   runAll, want: []string{"run orders"},
	},
}

func runAll(w *world) result { return w.do("", "compact", "run", "--all") }

// The alarm of deploy/alerts.yaml fires for each fault in the table of docs/reference/operations.md, when the
// table says, and only for the command and the topic that have it.
func TestTheAlarmFiresForEachFault(t *testing.T) {
	t.Parallel()
	p := newPrometheus(t)
	rules := filepath.Join(module, "deploy", "alerts.yaml")
	table := rows(t, page(t, "reference/operations.md"), "## Faults")
	if len(table) != len(faults) {
		t.Errorf("the table has %d faults, want %d", len(table), len(faults))
	}
	for _, row := range table {
		t.Run(row[0], func(t *testing.T) {
			name := ""
			for prefix := range faults {
				if strings.HasPrefix(row[0], prefix) {
					name = prefix
				}
			}
			fault, isKnown := faults[name]
			if !isKnown {
				t.Fatal("the fault is not tested")
			}
			t.Parallel()
			w := &world{t, filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "ledgerfold.prom")}
			check := func(when string, want []string) {
				t.Helper()
				got := []string{}
				for _, a := range p.alerts(t, rules, w.metrics) {
					got = append(got, strings.TrimSpace(a.Labels["command"]+" "+a.Labels["topic"]))
				}
				if slices.Sort(got); !slices.Equal(got, want) {
					t.Errorf("%s, alerts for %q, want %q", when, got, want)
				}
			}
			if err := os.WriteFile(w.metrics, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			check("before the first run", []string{"run"})
			must := func(words ...string) {
				t.Helper()
				if r := w.do(`{"key":"k","value":"v"}`, append([]string{"compact"}, words...)...); r.code != 0 {
					t.Fatalf("%q: %v", words, r)
				}
			}
			for _, topic := range []string{"clients", "orders"} {
				must("create", topic)
				must("ingest", topic)
			}
			must("run", "--all")
			w.age(2 * time.Hour)
			must("run", "--all")
			must("ingest", "orders")
			check("after a run", []string{})

			if fault.begin != nil {
				fault.begin(w)
			}
			repeat := func() {
				t.Helper()
				if r := fault.run(w); r.code != fault.code {
					t.Errorf("exit %d, want %d\n%s", r.code, fault.code, r.err)
				}
			}
			repeat()
			switch alarm := row[2]; {
			case strings.HasPrefix(alarm, "at once"):
				check("at once", fault.want)
			case alarm == "after an hour":
				check("at once", []string{})
				w.age(2 * time.Hour)
				repeat()
				check("after two hours", fault.want)
			default:
				t.Errorf("the table says %q", alarm)
			}
		})
	}
}

// Each query of deploy/dashboard.json has a result from the metrics of an ingest, a run and a sync.
func TestTheDashboardShowsTheMetrics(t *testing.T) {
	t.Parallel()
	text, err := os.ReadFile(filepath.Join(module, "deploy", "dashboard.json"))
	if err != nil {
		t.Fatal(err)
	}
	var dashboard struct {
		Panels []struct {
			Title   string
			Targets []struct{ Expr string }
		}
	}
	if err := json.Unmarshal(text, &dashboard); err != nil {
		t.Fatal(err)
	}
	type rule struct {
		Alert string
		Expr  string
	}
	var rules []rule
	for _, panel := range dashboard.Panels {
		for i, target := range panel.Targets {
			expr := strings.NewReplacer("$command", ".+", "$topic", ".+").Replace(target.Expr)
			rules = append(rules, rule{fmt.Sprint(panel.Title, " ", i), expr})
		}
	}
	file := filepath.Join(t.TempDir(), "rules.yaml")
	if text, err = yaml.Marshal(map[string]any{"groups": []any{map[string]any{"name": "dashboard", "rules": rules}}}); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, text, 0o600); err != nil {
		t.Fatal(err)
	}
	w := &world{t, filepath.Join(t.TempDir(), "store"), filepath.Join(t.TempDir(), "ledgerfold.prom")}
	for _, command := range []string{"create", "ingest", "run"} {
		if r := w.do(`{"key":"k","value":"v"}`, "compact", command, "orders"); r.code != 0 {
			t.Fatal(r)
		}
	}
	dir := t.TempDir()
	for name, text := range map[string]string{"sync.yaml": "sources: [{from: stock.csv, topic: stock, key: id}]", "stock.csv": "id,n\n1,2\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if r := w.do("", "compact", "sync", filepath.Join(dir, "sync.yaml")); r.code != 0 {
		t.Fatal(r)
	}
	shown := map[string]bool{}
	for _, a := range newPrometheus(t).alerts(t, file, w.metrics) {
		shown[a.Alert] = true
	}
	for _, r := range rules {
		if !shown[r.Alert] {
			t.Errorf("%s: no result of %s", r.Alert, r.Expr)
		}
	}
	if len(rules) < 7 {
		t.Errorf("the dashboard has %d queries", len(rules))
	}
}
