//go:build unix

package warm

import (
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// Main is the body of a TestMain, and does not return. It puts each program on PATH, as [testscript.Main] does, and
// provides a client for it. A program takes its arguments from os.Args, and returns its exit code. The tests and the
// workers run with [tier.Economize], and the real programs without it.
func Main(m *testing.M, mains map[string]func() int) {
	commands := map[string]func(){workerName: func() { work(mains) }}
	for name, main := range mains {
		commands[name] = func() { os.Exit(main()) }
	}
	testscript.Main(tests{m, slices.Collect(maps.Keys(mains))}, commands)
}

// tests runs the tests of a package beside a pool of workers.
type tests struct {
	m        *testing.M
	programs []string
}

func (t tests) Run() int {
	tier.Economize()
	code, err := t.run()
	if err != nil {
		fmt.Fprintln(os.Stderr, "start the workers for command lines:", err)
		return 1
	}
	return code
}

func (t tests) run() (code int, err error) {
	folder, err := os.MkdirTemp("", "warm")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(folder)
	if err := installClients(folder, t.programs); err != nil {
		return 0, err
	}
	workerPath, err := exec.LookPath(workerName)
	if err != nil {
		return 0, err
	}
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(folder, "socket")})
	if err != nil {
		return 0, err
	}
	workers := &pool{program: workerPath, idle: make(map[string][]*worker)}
	defer workers.close()
	defer listener.Close()
	go workers.serve(listener)
	clients, programs = folder, t.programs
	return t.m.Run(), nil
}

// installClients builds the client, and gives it the name of each program. The real program is linked beside it as NAME.real.
func installClients(folder string, names []string) error {
	client := filepath.Join(folder, "client")
	const source = "github.com/ledgerfold/ledgerfold/internal/test/warm/client"
	if out, err := exec.Command("go", "build", "-buildvcs=false", "-ldflags=-s -w", "-o", client, source).CombinedOutput(); err != nil {
		return fmt.Errorf("build the client: %w\n%s", err, out)
	}
	for _, name := range names {
		program, err := exec.LookPath(name)
		if err != nil {
			return err
		}
		if err := os.Link(client, filepath.Join(folder, name)); err != nil {
			return err
		}
		if err := os.Symlink(program, filepath.Join(folder, name+".real")); err != nil {
			return err
		}
	}
	return nil
}
