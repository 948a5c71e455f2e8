package cases

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// A purge refuses a value that it cannot read within the limit, which shows that the limit reaches it.
func TestAnErasureRewritesTheTableWithinItsMemoryLimit(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	rows := `{"id":"a","text":"small"}` + "\n" + `{"id":"b","text":"` + strings.Repeat("x", 20<<20) + `"}` + "\n"
	for name, text := range map[string]string{"f.yaml": "sources: [{from: t.ndjson, key: id}]", "t.ndjson": rows} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	p.run("", "compact", "sync", filepath.Join(dir, "f.yaml"))

	limited := p.command("compact", "erase", "t", "--key", "a", "--yes")
	limited.Env = append(limited.Env, "LEDGERFOLD_MAX_MEMORY=32MiB")
	if out, err := limited.CombinedOutput(); err == nil || !strings.Contains(string(out), "32 MiB") {
		t.Errorf("with too little memory: %v\n%s", err, out)
	}
	p.run("", "compact", "erase", "t", "--finish", "--max-memory", "1GiB")
	p.run("", "compact", "verify", "t")
}
