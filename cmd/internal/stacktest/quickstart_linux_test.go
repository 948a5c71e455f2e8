package stacktest

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// The blocks of the page run word for word, on free ports, once for each way to start MinIO.
func TestTheQuickStartWorksWordForWord(t *testing.T) {
	tier.Second(t)
	page, err := os.ReadFile(filepath.Join(module, "docs", "quickstart.md"))
	check(t, err)
	blocks := regexp.MustCompile("(?s)```(sh|python)\n(.*?)```").FindAllStringSubmatch(string(page), -1)

	// The installation runs in the module itself, so that it can use the build cache.
	gopath := t.TempDir()
	found := terminal{t, module, os.Environ()}.run(`export GOMODCACHE="$(go env GOMODCACHE)" GOBIN= GOPATH=` + commandLine(gopath) + "\n" + blocks[0][2] + "command -v compact")
	bin := filepath.Join(gopath, "bin")
	if filepath.Dir(found) != bin {
		t.Fatalf("the shell finds %s, want the program in %s", found, bin)
	}

	for way, otherWay := range map[string]string{"compose": "minio server", "program": "docker compose"} {
		t.Run(way, func(t *testing.T) {
			term, address := newTerminal(t, bin), peers.FreeAddress(t)
			ports := strings.NewReplacer("127.0.0.1:9000", address, "127.0.0.1:9001", peers.FreeAddress(t))
			var steps []string
			var pasted string
			for _, block := range blocks[1:] {
				switch code := ports.Replace(block[2]); {
				case strings.Contains(code, otherWay):
				case code == "docker compose up --detach --wait\n":
					steps = append(steps, composeUp(term, address))
				case strings.Contains(code, "docker"):
					t.Fatalf("the test has no stand-in for %s", code)
				case block[1] == "python":
					pasted = code
					steps = append(steps, commandLine("python3", "-c", code)+"\n")
				default:
					steps = append(steps, code)
				}
			}
			last := "compact status orders -o table\n"
			if way == "compose" { // the schedule picks up a new file
				last += `echo '{"id":"o3"}' > deploy/local/orders/2026-03-03.ndjson; until reader get orders o3; do sleep 1; done`
			}
			outputs := strings.Split(term.run(strings.Join(append(steps, last), "echo NEXT-STEP\n")), "NEXT-STEP\n")
			outputOf := func(command string) string {
				for i, step := range steps {
					if strings.Contains(step, command) {
						return outputs[i]
					}
				}
				return "the page has no " + command
			}
			wantOrders(t, outputOf("--query duckdb"), "ann paid", "bob shipped")
			wantOrders(t, outputOf("reader read"), "ann paid", "bob shipped", "bob placed", "bob shipped")
			wantOrders(t, outputOf("python3 -c"), "ann paid", "bob shipped")
			if status := outputs[len(steps)]; !strings.Contains(status, pasted) {
				t.Errorf("the page has other code than the status:\n%s", status)
			}
		})
	}
}
