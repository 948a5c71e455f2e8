package cases

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// install is the command in README that installs the programs, which the tests have.
var install = regexp.MustCompile(`(?m)^GOTOOLCHAIN=auto go install.*\n`)

// TestWhatREADMESaysRunsAsItStands runs the commands below "Use it" in order.
func TestWhatREADMESaysRunsAsItStands(t *testing.T) {
	readme, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	block := regexp.MustCompile("(?s)## Use it\n\n```sh\n(.*?)```").FindSubmatch(readme)
	if block == nil || !install.Match(block[1]) {
		t.Fatalf("README has no commands below Use it, or installs them in another way:\n%s", block)
	}
	script := filepath.Join(t.TempDir(), "readme.txtar")
	const text = `exec sh -ex use.sh
stdout '"key":"o1","value":.*shipped'
stdout -count=2 '"key"'
exists store/tables/orders/_delta_log
`
	if err := os.WriteFile(script, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Files: []string{script},
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, "GORACE="+noExitDelay)
			return os.WriteFile(filepath.Join(env.WorkDir, "use.sh"), install.ReplaceAll(block[1], nil), 0o600)
		},
	})
}
