package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"testing"
	"testing/fstest"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// TestTheViewOfTheHistoryPageWorksInDuckDB syncs the file of the page while its source gains a column, and runs the SQL of
// the page on the Delta and the Iceberg table.
func TestTheViewOfTheHistoryPageWorksInDuckDB(t *testing.T) {
	peers.PythonPath(t)
	page, err := os.ReadFile("../../docs/history.md")
	if err != nil {
		t.Fatal(err)
	}
	file := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindStringSubmatch(string(page))[1]
	for _, order := range []string{"position", "event_time"} {
		folder := t.TempDir()
		write := func(name, text string) {
			if err := os.CopyFS(folder, fstest.MapFS{name: {Data: []byte(text)}}); err != nil {
				t.Fatal(err)
			}
		}
		run := func(wantCode int, args ...string) {
			cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
			cmd.Dir = folder
			if out, err := cmd.CombinedOutput(); cmd.ProcessState.ExitCode() != wantCode {
				t.Fatalf("%v: %v, want exit code %d\n%s", args, err, wantCode, out)
			}
		}
		write("sync.yaml", file+"defaults: {order: "+order+"}\n")
		inputs := []string{
			"op,id,price,changed\nI,a,10,2026-01-01\nI,b,20,2026-01-01\nI,c,30,2026-01-01\nI,d,40,2026-01-01\nI,erased,1,2026-01-01\n",
			"op,id,price,changed\nU,a,11,2026-01-03\nD,b,20,2026-01-04\nD,d,40,2026-01-01\n",
			"op,id,note,price,changed\nU,a,sale,12,2026-01-07\nD,c,,30,2026-01-08\nI,b,back,21,2026-01-09\n",
		}
		if order == "event_time" {
			inputs[1], inputs[2] = inputs[2], inputs[1]
		}
		for n, text := range inputs {
			write(fmt.Sprintf("prices/%d.csv", n), text)
			run(0, "compact-iceberg", "sync", "sync.yaml")
			run(0, "compact", "sync", "sync.yaml")
		}
		run(4, "compact", "erase", "prices", "--key", "erased", "--store", "lake")
		run(0, "compact-iceberg", "publish", "prices", "--purge", "--store", "lake")
		run(4, "compact", "verify", "prices", "--store", "lake")
		run(0, "compact-iceberg", "publish", "prices_history", "--purge", "--store", "lake")
		run(0, "compact", "verify", "--all", "--store", "lake")
		if out, err := peers.Python(t, "testdata/history.py", string(page), filepath.Join(folder, "lake"), order).CombinedOutput(); err != nil {
			t.Errorf("order=%s: %v\n%s", order, err, out)
		}
	}
}
