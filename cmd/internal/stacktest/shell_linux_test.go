package stacktest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/cmd/internal/pagetest"
	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/util/shell"
)

const module = "../../.."

// image stands for the root folder of the container image.
var image string

func TestMain(m *testing.M) {
	var err error
	image, err = os.MkdirTemp("", "ledgerfold-image-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(image)
	m.Run()
}

// buildImage runs the commands of the Dockerfile that fill the image. It leaves out the file's variables, with which
// nothing in the build cache could be used.
var buildImage = sync.OnceValue(func() error {
	text, err := os.ReadFile(filepath.Join(module, "Dockerfile"))
	if err != nil {
		return err
	}
	for _, line := range regexp.MustCompile(`(?m)^RUN (.*/image/.*)$`).FindAllStringSubmatch(string(text), -1) {
		cmd := exec.Command("sh", "-c", strings.ReplaceAll(line[1], "/image", shell.Quote(image)))
		cmd.Dir = module
		if out, err := cmd.CombinedOutput(); err != nil {
			return fmt.Errorf("%s: %w\n%s", line[0], err, out)
		}
	}
	_, err = os.Stat(filepath.Join(image, "bin", "compact"))
	return err
})

func imagePrograms(t *testing.T) string {
	t.Helper()
	check(t, buildImage())
	return filepath.Join(image, "bin")
}

// terminal runs scripts in a folder that has the local stack's files, as a clone does.
type terminal struct {
	t   *testing.T
	dir string
	env []string
}

// newTerminal returns a terminal whose PATH begins with the folder bin.
func newTerminal(t *testing.T, bin string, env ...string) terminal {
	t.Helper()
	dir := t.TempDir()
	for _, name := range []string{"compose.yaml", "Dockerfile", "deploy/compose.yaml", "deploy/local/ledgerfold.yaml", "deploy/local/orders/2026-03-01.ndjson"} {
		text, err := os.ReadFile(filepath.Join(module, name))
		check(t, err)
		check(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755))
		check(t, os.WriteFile(filepath.Join(dir, name), text, 0o644))
	}
	path := "PATH=" + bin + ":" + peers.MinIOPrograms(t) + ":" + os.Getenv("PATH")
	return terminal{t, dir, slices.Concat(pagetest.OfflineEnv(t), peers.OfflineMinIO, []string{path}, env)}
}

// run returns the standard output of a script, which must succeed. Its background processes end with it.
func (term terminal) run(script string) string {
	t := term.t
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Minute)
	defer cancel()
	var out, errs strings.Builder
	cmd := exec.CommandContext(ctx, "bash", "-e", "-o", "pipefail", "-c", "trap 'for job in $(jobs -pr); do kill $job; done; wait' EXIT\n"+script)
	cmd.Dir, cmd.Env = term.dir, term.env
	cmd.Stdout, cmd.Stderr = &out, &errs
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s\n%v\n%s%s", script, err, &out, &errs)
	}
	return out.String()
}

func commandLine(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = shell.Quote(word)
	}
	return strings.Join(quoted, " ")
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// wantOrders checks that an output has exactly these states of orders, such as "ann paid", in any order.
func wantOrders(t *testing.T, out string, want ...string) {
	t.Helper()
	var got []string
	for _, row := range regexp.MustCompile(`\b(ann|bob)\b.*\b(placed|paid|shipped)\b`).FindAllStringSubmatch(out, -1) {
		got = append(got, row[1]+" "+row[2])
	}
	slices.Sort(got)
	if !slices.Equal(got, slices.Sorted(slices.Values(want))) {
		t.Errorf("got %q, want %q in\n%s", got, want, out)
	}
}
