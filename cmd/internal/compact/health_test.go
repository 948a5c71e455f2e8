package compact

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore/file"
)

// ask runs a command, and returns its exit code and all that it prints.
func ask(t *testing.T, input string, words ...string) (program.Code, string) {
	t.Helper()
	var out strings.Builder
	code := Program().Run(t.Context(), words, program.Streams{In: strings.NewReader(input), Out: &out, Err: &out})
	return code, out.String()
}

// must is ask for a command that has to succeed.
func must(t *testing.T, input string, words ...string) string {
	t.Helper()
	code, text := ask(t, input, words...)
	if code != program.Done {
		t.Fatalf("%q: exit %d\n%s", words, code, text)
	}
	return text
}

// fullTopic makes a store with the topic orders, which has all kinds of objects, and returns them.
func fullTopic(t *testing.T) (store string, objects []string) {
	t.Helper()
	store = t.TempDir()
	t.Setenv("LEDGERFOLD_STORE", store)
	lines := func(n, step int, value string) string {
		var b strings.Builder
		for i := range n {
			fmt.Fprintf(&b, `{"key":"%d","value":%q,"producer":"producer-%d","sequence":"%d"}`+"\n", i*step%2000, value, i%200, len(value)*10000+i)
		}
		return b.String()
	}
	must(t, "", "create", "orders")
	must(t, lines(2000, 7, "1"), "ingest", "orders")
	must(t, "", "run", "orders")
	must(t, lines(300, 13, "22"), "ingest", "orders")
	opened, err := file.Open(store)
	if err != nil {
		t.Fatal(err)
	}
	topic, err := manifest.Open(t.Context(), opened, "orders", manifest.Env{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := compactor.Run(t.Context(), topic, compactor.Job{Policy: compactor.Policy{InlineBytes: 1}}); err != nil {
		t.Fatal(err)
	}
	must(t, "", "run", "--all")
	m, err := topic.Latest(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	folders := ""
	for object, err := range m.Objects(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if !strings.Contains(folders, object[:2]) {
			folders += object[:2]
		}
		objects = append(objects, filepath.Join(string(topic.ID()), object))
	}
	if len(folders) != len("d/x/b/p/") {
		t.Fatalf("the topic has objects in %s only", folders)
	}
	slices.Sort(objects)
	return store, slices.Compact(objects)
}

// Whichever object of a topic is missing or too short, all commands that look at the topic say so,
// as long as it is, and no longer.
func TestEveryMissingObjectIsNoticed(t *testing.T) {
	tier.Slow(t)
	store, objects := fullTopic(t)
	metrics := filepath.Join(t.TempDir(), "ledgerfold.prom")
	t.Setenv("LEDGERFOLD_METRICS_FILE", metrics)
	looks := [][]string{
		{"status", "orders"}, {"topics"}, {"report", "orders"}, {"verify", "orders", "--quick"}, {"run", "orders"}, {"run", "--all"},
	}
	says := func(words []string, wrong bool) {
		t.Helper()
		code, text := ask(t, "", words...)
		isReported := strings.Contains(text, `"health":"damaged"`) || code == program.Corrupt
		if isReported != wrong {
			t.Errorf("%q: exit %d\n%s", words, code, text)
		}
		if words[0] == "run" && len(series(t, metrics, `ledgerfold_exit_code{command="run",topic="orders"} 6`)) > 0 != wrong {
			t.Errorf("%q: the metrics say something else", words)
		}
	}
	for i, object := range append([]string{""}, objects...) {
		copied := t.TempDir()
		if err := os.CopyFS(copied, os.DirFS(store)); err != nil {
			t.Fatal(err)
		}
		t.Setenv("LEDGERFOLD_STORE", copied)
		path, kept := filepath.Join(copied, object), filepath.Join(t.TempDir(), "kept")
		if object != "" {
			if err := os.Rename(path, kept); err != nil {
				t.Fatal(err)
			}
			if i%2 == 0 {
				if err := os.WriteFile(path, []byte("short"), 0o600); err != nil {
					t.Fatal(err)
				}
			}
		}
		for _, words := range looks {
			says(words, object != "")
		}
		if object == "" {
			continue
		}
		if err := os.Rename(kept, path); err != nil {
			t.Fatal(err)
		}
		for _, words := range slices.Backward(looks) {
			says(words, false)
		}
	}
}

// A run that finds nothing to do takes at most 8 requests, also if these are too few to look for
// missing objects.
func TestAnIdleRunTakesFewRequests(t *testing.T) {
	tier.Slow(t)
	store, objects := fullTopic(t)
	for _, want := range []int{8, 8} {
		var answer struct{ Actual struct{ Gets, Puts int } }
		if err := json.Unmarshal([]byte(must(t, "", "run", "orders", "-o", "json")), &answer); err != nil {
			t.Fatal(err)
		}
		if got := answer.Actual.Gets + answer.Actual.Puts; got != want {
			t.Errorf("%d requests, want %d", got, want)
		}
		for i := range 3000 { // more objects than two requests list
			if err := os.WriteFile(filepath.Join(store, filepath.Dir(objects[0]), fmt.Sprint(i)), nil, 0o600); err != nil {
				t.Fatal(err)
			}
		}
	}
}
