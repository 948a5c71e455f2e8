package cases

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/open"
)

// syncedWorld has the topic "t", which a sync file fills from a file.
type syncedWorld struct {
	*world
	file, input string
}

func newSyncedWorld(t *testing.T) *syncedWorld {
	dir := t.TempDir()
	w := &syncedWorld{&world{t, filepath.Join(dir, "store"), filepath.Join(dir, "ledgerfold.prom")}, filepath.Join(dir, "sync.yaml"), filepath.Join(dir, "t.csv")}
	w.write(t, w.file, "sources: [{from: t.csv, topic: t, key: id}]")
	w.write(t, w.input, "id,n\n1,2\n2,3\n")
	w.want(t, `"health":"ok"`, "sync", w.file)
	return w
}

func (w *syncedWorld) write(t *testing.T, name, text string) {
	if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// want runs a command of compact that must succeed and print a text.
func (w *syncedWorld) want(t *testing.T, text string, args ...string) {
	t.Helper()
	if r := w.do("", append([]string{"compact"}, args...)...); r.code != 0 || !strings.Contains(r.out, text) {
		t.Fatalf("%v: want %s, got %v", args, text, r)
	}
}

func (w *syncedWorld) wantGauges(t *testing.T, value string) {
	t.Helper()
	w.want(t, "", "sync", w.file)
	w.want(t, "", "run", "--all")
	text, _ := os.ReadFile(w.metrics)
	for _, command := range []string{"sync", "run"} {
		if series := `ledgerfold_doubts{command="` + command + `",topic="t"} ` + value; !strings.Contains(string(text), series) {
			t.Errorf("no %s in\n%s", series, text)
		}
	}
	if tier.IsSecond(t) {
		alerts := newPrometheus(t).alerts(t, filepath.Join(module, "deploy", "alerts.yaml"), w.metrics)
		if fires := slices.ContainsFunc(alerts, func(a alert) bool { return a.Alert == "LedgerfoldSuspect" }); fires != (value != "0") {
			t.Errorf("with %s doubts, the alerts are %v", value, alerts)
		}
	}
}

func (w *syncedWorld) raise(t *testing.T, kinds ...manifest.DoubtKind) {
	store, err := open.Open(t.Context(), w.store, os.Getenv)
	if err != nil {
		t.Fatal(err)
	}
	topic, err := manifest.Open(t.Context(), store, "t", manifest.Env{})
	if err != nil {
		t.Fatal(err)
	}
	m, err := topic.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	edit := manifest.Append{After: m.Last}
	for _, kind := range kinds {
		edit.Doubts = append(edit.Doubts, manifest.Doubt{Kind: kind, Reason: "a reason"})
	}
	if _, err := topic.Commit(t.Context(), manifest.Change{Edit: edit}); err != nil {
		t.Fatal(err)
	}
}

func TestADoubtShowsEverywhereUntilItIsAcknowledged(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	w := newSyncedWorld(t)
	w.raise(t, manifest.DoubtLateFile, manifest.DoubtInput)
	const suspect, doubt = `"health":"suspect"`, `"kind":"late_file","reason":"a reason"`
	w.want(t, "`compact repair t --sync "+w.file+"`", "status", "t")
	w.want(t, "`compact repair t --sync "+w.file+"`", "sync", w.file)
	for _, args := range [][]string{{"status", "t"}, {"topics"}, {"sync", w.file}, {"sync", w.file, "--dry-run"}} {
		w.want(t, suspect, args...)
		w.want(t, "suspect", append(args, "-o", "table")...)
	}
	for _, args := range [][]string{{"verify", "t"}, {"verify", "t", "--quick"}, {"run", "--all"}, {"ingest", "t", w.input}} {
		w.want(t, doubt, args...)
	}
	w.want(t, "The topic may differ from its source", "report", "t", "--html", "-")
	w.wantGauges(t, "2")

	for _, args := range [][]string{
		{"publish", "t"}, {"restore", "t", "--version", "0"}, {"set", "t", "retention=0s"}, {"run", "t"}, {"trim", "t"},
		{"erase", "t", "--key", "1", "--yes", "--keep-age", "0s"}, {"gc", "t", "--keep-age", "0s"},
	} {
		w.want(t, "", args...)
	}
	if r := w.do("", "compact", "acknowledge", "t", "late"); r.code != 2 {
		t.Errorf("a kind that does not exist: %v", r)
	}
	w.want(t, `"acknowledged":[{`+doubt, "acknowledge", "t", "late_file")
	w.want(t, `"acknowledged":[],"doubts":[{"kind":"unsure_input"`, "acknowledge", "t", "late_file")
	w.want(t, `"doubts":[]`, "acknowledge", "t")
	w.wantGauges(t, "0")
	w.want(t, `"health":"ok"`, "topics")
}

func TestAFailingSourceShowsInTheHealth(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	w := newSyncedWorld(t)
	w.write(t, w.input, "id,n\n1,2\n2,3\n,4\n")
	const failing = `"health":"failing"`
	if r := w.do("", "compact", "sync", w.file); r.code != 6 || !strings.Contains(r.out, failing) {
		t.Fatal(r)
	}
	w.want(t, failing, "status", "t")
	w.want(t, failing, "topics")
	w.write(t, w.input, "id,n\n1,2\n2,3\n3,4\n")
	w.want(t, `"health":"ok"`, "sync", w.file)
	w.want(t, `"health":"ok"`, "status", "t")
}
