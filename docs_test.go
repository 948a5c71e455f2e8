package ledgerfold_test

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// programs returns the Go programs on a page of the docs. The page has the function check once, for all of
// them.
func programs(t *testing.T, page string) (list []string) {
	t.Helper()
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	check := ""
	for _, part := range strings.Split(string(text), "```go\n")[1:] {
		program, _, _ := strings.Cut(part, "```")
		if strings.HasPrefix(program, "package main") {
			list = append(list, program)
		} else {
			check = program
		}
	}
	for i := range list {
		list[i] += check
	}
	return list
}

// TestTheProgramsOfTheDocsRun builds them in a module of their own, as a user does.
func TestTheProgramsOfTheDocsRun(t *testing.T) {
	tier.Third(t)
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	module, err := os.ReadFile("go.mod")
	if err != nil {
		t.Fatal(err)
	}
	sums, err := os.ReadFile("go.sum")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.MkdirAll(filepath.Dir(filepath.Join(dir, name)), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const name = "github.com/ledgerfold/ledgerfold"
	write("go.mod", strings.Replace(string(module), "module "+name, "module example.com/orders", 1)+
		fmt.Sprintf("\nrequire %s v0.0.0\nreplace %s => %s\n", name, name, root))
	write("go.sum", string(sums))
	list := programs(t, "docs/go.md")
	for i, program := range list {
		write(fmt.Sprintf("p%d/main.go", i), program)
	}
	command := func(name string, args ...string) *exec.Cmd {
		c := exec.CommandContext(t.Context(), name, args...)
		c.Dir, c.Stderr = dir, os.Stderr
		return c
	}
	if err := command("go", "build", "-mod=mod", "-ldflags=-s -w", "-o", "bin/", "./...").Run(); err != nil {
		t.Fatal(err)
	}
	run := func(i int, args ...string) string {
		out, err := command(fmt.Sprintf("%s/bin/p%d", dir, i), args...).Output()
		if err != nil {
			t.Fatalf("program %d: %v", i, err)
		}
		return strings.TrimSpace(string(out))
	}
	const sum, structs, incremental, timeTravel, splits, appends, watches = 0, 1, 2, 3, 4, 5, 6
	run(appends)
	if first, second := run(incremental), run(incremental); first != "7.5" || second != "" {
		t.Errorf("the incremental job prints %q, and then %q", first, second)
	}
	for i, want := range map[int]string{sum: "7.5", structs: "o1 7.5 false", splits: "[7.5]"} {
		if got := run(i); got != want {
			t.Errorf("program %d prints %s, want %s", i, got, want)
		}
	}
	beforeDelete := time.Now().Format(time.RFC3339Nano)
	follower := command(fmt.Sprintf("%s/bin/p%d", dir, watches))
	out, err := follower.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := follower.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() {
		_ = follower.Process.Kill()
		_ = follower.Wait()
	}()
	deleteKey := func() {
		store, err := ledgerfold.Open(t.Context(), filepath.Join(dir, "store"))
		if err != nil {
			t.Fatal(err)
		}
		orders, err := store.Topic(t.Context(), "orders")
		if err != nil {
			t.Fatal(err)
		}
		if err := orders.Append(t.Context(), ledgerfold.Message{Key: []byte("o1")}); err != nil {
			t.Fatal(err)
		}
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() || lines.Text() != `map[o1:{"amount":7.5}]` {
		t.Errorf("the state is %q", lines.Text())
	}
	deleteKey()
	if !lines.Scan() || lines.Text() != `map[]` {
		t.Errorf("after a delete, the state is %q", lines.Text())
	}
	if got := run(timeTravel, beforeDelete); got != "7.5" {
		t.Errorf("the state before the delete is %q, want 7.5", got)
	}
}
