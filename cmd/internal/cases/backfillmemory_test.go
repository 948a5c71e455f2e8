package cases

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

func TestTheTasksOfABackfillNeedTheMemoryOfItsPlan(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	file := filepath.Join(dir, "f.yaml")
	p.env = append(p.env, "LEDGERFOLD_SYNC="+file)
	for name, text := range map[string]string{"f.yaml": "sources: [{from: t.csv, key: id}]", "t.csv": "id\n1\n1\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	plan := func(memory string) string {
		var saved struct{ Plan string }
		if err := json.Unmarshal([]byte(p.run("", "compact", "plan", "t", "--backfill", "--tasks", "1", "--max-memory", memory)), &saved); err != nil {
			t.Fatal(err)
		}
		return saved.Plan
	}
	want := func(code int, text string, words ...string) {
		t.Helper()
		cmd := p.command(append(words, "--max-memory", "128MiB")...)
		out, _ := cmd.CombinedOutput()
		if cmd.ProcessState.ExitCode() != code || !strings.Contains(string(out), text) || strings.Contains(string(out), "another run") {
			t.Errorf("%v: exit %d, want %d and %q:\n%s", words, cmd.ProcessState.ExitCode(), code, text, out)
		}
	}
	large := plan("2GiB")
	want(2, "--max-memory 2048MiB", "compact", "task", large, "0")
	want(0, "--max-memory 2048MiB", "compact", "sync", file)

	small := plan("128MiB")
	for task := range 4 {
		want(0, `"done"`, "compact", "task", small, strconv.Itoa(task))
	}
	want(0, `"rows":1`, "compact", "commit", small)
}
