package compact

import (
	"os"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
)

// The demo checks its own result. The commands that it prints work in a shell, whatever the
// names of the folder and the topic are.
func TestTheDemoGivesTheRightAnswer(t *testing.T) {
	t.Setenv("TMPDIR", t.TempDir()+"/it's")
	if err := os.Mkdir(os.TempDir(), 0o700); err != nil {
		t.Fatal(err)
	}
	var out, errs strings.Builder
	code := Program().Run(t.Context(), []string{"demo", "--topic", "my orders"}, program.Streams{Out: &out, Err: &errs})
	for _, want := range []string{"the same as the shop has", "/tables/my=20orders')", `it'\''s/ledgerfold-demo-`, "get 'my orders' order-", "unset LEDGERFOLD_STORE", " init FOLDER"} {
		if code != program.Done || !strings.Contains(out.String(), want) {
			t.Errorf("exit %d, want %q in\n%s%s", code, want, out.String(), errs.String())
		}
	}
}
