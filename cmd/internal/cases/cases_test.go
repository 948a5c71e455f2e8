// Package cases tests the command lines compact and reader. Each file below
// testdata is one behaviour: a sentence, and a script that shows it. See testdata/README.md.
package cases

import (
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ledgerfold/ledgerfold/cmd/internal/compact"
	"github.com/ledgerfold/ledgerfold/cmd/internal/reader"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

// noExitDelay is a setting of the race detector. By default each process sleeps for a
// second before it exits, and the scripts start thousands of processes.
const noExitDelay = "atexit_sleep_ms=0"

// TestMain makes the test binary run as compact or reader if it is started under that name.
// Tests of the process start the programs in this way. All others use the workers of package warm.
func TestMain(m *testing.M) {
	os.Setenv("GORACE", noExitDelay)
	warm.Main(m, map[string]func() int{
		"compact": func() int { return compact.Program().Main() },
		"reader":  func() int { return reader.Program().Main() },
		"crash":   crash.Main,

		"measured-compact": measuredCompact,
	})
}

// caseFiles returns the scripts below root, as folder/name without the ending.
func caseFiles(t *testing.T, root string) []string {
	t.Helper()
	var names []string
	err := fs.WalkDir(os.DirFS(root), ".", func(path string, _ fs.DirEntry, err error) error {
		if name, isCase := strings.CutSuffix(path, ".txtar"); isCase {
			names = append(names, name)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return names
}

func TestCases(t *testing.T) {
	t.Parallel()
	names := caseFiles(t, "testdata")
	if len(names) < 100 {
		t.Errorf("found %d cases, want at least 100", len(names))
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			testscript.Run(t, testscript.Params{
				Files:               []string{filepath.Join("testdata", name+".txtar")},
				RequireExplicitExec: true,
				Cmds:                map[string]func(*testscript.TestScript, bool, []string){"answer-with": answerWith},
				Setup: func(env *testscript.Env) error {
					env.Vars = append(env.Vars, "LEDGERFOLD_STORE="+filepath.Join(env.WorkDir, "store"), "GORACE="+noExitDelay)
					env.Setenv("PATH", warm.PATH())
					return nil
				},
			})
		})
	}
}

// answerWith is the command "answer-with FILE" of scripts. It starts a server that answers every request with
// the file, and sets $SERVER to its URL.
func answerWith(script *testscript.TestScript, _ bool, args []string) {
	body := script.ReadFile(args[0])
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }))
	script.Defer(server.Close)
	script.Setenv("SERVER", server.URL)
}
