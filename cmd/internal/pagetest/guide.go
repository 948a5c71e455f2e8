package pagetest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

// Guide says what a page takes for granted.
type Guide struct {
	Files   map[string]string // that are in the folder from the beginning
	Before  string            // a script that runs first
	Replace []string          // pairs of texts in the examples and their stand-ins, such as addresses
	Env     []string

	// SQL runs a block of SQL that is not for DuckDB. It can be nil.
	SQL func(text string)
}

var fencedBlock = regexp.MustCompile("(?s)```(sh|python|yaml|sql)\n(.*?)```")

// Follow does what a page says, in an empty folder, and fails if an example does. Its first sync file becomes ledgerfold.yaml, unless a script
// has written that. Each later one gets two cycles with a store of its own. At the end, another cycle must leave all topics healthy.
//
// The test must have called testscript.Main. It is in the second tier.
func Follow(t *testing.T, page string, g Guide) {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	f := &follower{T: t, dir: t.TempDir()}
	tools := peers.PythonPath(t)
	f.env = append(os.Environ(), "PYTHONPATH="+tools, "HOME="+f.dir, "PYTHONUTF8=1", "PATH="+warm.PATH())
	f.env = append(f.env, g.Env...)
	if err := installExtensions(tools, f.dir); err != nil {
		t.Fatal(err)
	}
	for name, content := range g.Files {
		f.write(name, content)
	}
	f.run("sh", "-ec", g.Before)
	variables := filepath.Join(f.dir, ".variables") // that a script leaves for the next ones
	f.write(".variables", "")
	blocks := fencedBlock.FindAllStringSubmatch(strings.NewReplacer(g.Replace...).Replace(string(text)), -1)
	if len(blocks) == 0 {
		t.Fatal("the page has no examples")
	}
	for _, block := range blocks {
		switch language, code := block[1], block[2]; {
		case language == "sh":
			f.run("sh", "-aec", `. "$0"; `+code+`export -p > "$0"`, variables)
		case language == "python":
			f.run("python3", "-c", code)
		case language == "yaml":
			f.trySyncFile(code)
		case strings.Contains(code, "delta_scan"):
			f.run("python3", "-c", "import duckdb, sys; duckdb.execute(sys.argv[1])", code)
		case g.SQL != nil:
			g.SQL(code)
		}
	}
	if f.hasSyncFile() {
		f.run("sh", "-ec", "compact sync; compact status --check")
	}
}

type follower struct {
	*testing.T
	dir string
	env []string
}

func (f *follower) hasSyncFile() bool {
	_, err := os.Stat(filepath.Join(f.dir, "ledgerfold.yaml"))
	return err == nil
}

func (f *follower) write(name, content string) {
	path := filepath.Join(f.dir, name)
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		f.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		f.Fatal(err)
	}
}

func (f *follower) run(words ...string) {
	cmd := exec.CommandContext(f.Context(), words[0], words[1:]...)
	cmd.Dir, cmd.Env = f.dir, f.env
	if out, err := cmd.CombinedOutput(); err != nil {
		f.Fatalf("%q\n%v\n%s", words, err, out)
	}
}

// trySyncFile takes an example of a sync file. One without sources gets a file to read.
func (f *follower) trySyncFile(text string) {
	if !strings.Contains(text, "sources:") {
		f.write("example.csv", "id\n1\n")
		text += "sources: [{from: example.csv, key: id}]\n"
	} else if !f.hasSyncFile() {
		f.write("ledgerfold.yaml", text)
		return
	}
	f.write("example.yaml", text)
	const script = `for cycle in 1 2; do compact sync example.yaml --store "$0"; done; [ -z "$(compact topics --store "$0")" ] || compact status --check --store "$0"`
	f.run("sh", "-ec", script+" # "+strings.ReplaceAll(text, "\n", " "), f.TempDir())
}
