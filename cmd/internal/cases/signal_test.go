package cases

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// A signal stops a command that waits for input. Its exit code is 128 and the number of the
// signal.
func TestASignalEndsAnIngestThatWaits(t *testing.T) {
	tier.Slow(t)
	for _, test := range []struct {
		signal syscall.Signal
		want   int
	}{{syscall.SIGINT, 130}, {syscall.SIGTERM, 143}} {
		env := append(os.Environ(), "LEDGERFOLD_STORE="+t.TempDir())
		create := exec.Command("compact", "create", "orders")
		create.Env = env
		if out, err := create.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		cmd := exec.Command("compact", "ingest", "orders")
		cmd.Env = env
		var errs strings.Builder
		cmd.Stderr = &errs
		in, err := cmd.StdinPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		// This is more than a pipe can hold. So the command has started to read.
		if _, err := io.WriteString(in, strings.Repeat("\n", 1<<20)); err != nil {
			t.Fatal(err)
		}
		if err := cmd.Process.Signal(test.signal); err != nil {
			t.Fatal(err)
		}
		_ = cmd.Wait() // the exit code is checked below
		if got := cmd.ProcessState.ExitCode(); got != test.want || !strings.Contains(errs.String(), "stopped by a signal") {
			t.Errorf("%v: exit %d, want %d\n%s", test.signal, got, test.want, errs.String())
		}
	}
}

// crash is a program whose commands crash.
var crash = program.Program{Name: "crash", Commands: []program.Command{
	{Name: "panic", NoStore: true, Run: func(context.Context, *program.Session) error {
		go func() { panic("a bug") }()
		select {}
	}},
	{Name: "memory", NoStore: true, Run: func(_ context.Context, s *program.Session) error {
		_, err := s.Out.Write(make([]byte, 1<<46))
		return err
	}},
}}

// Schedulers don't repeat a usage error, whose code is 2. That is also the code with which Go
// programs crash by default.
func TestACrashIsNoUsageError(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	for command, want := range map[string]string{"panic": "a bug", "memory": "out of memory"} {
		cmd := exec.Command("crash", command)
		out, _ := cmd.CombinedOutput() // the error is that of the exit code
		if status := cmd.ProcessState.Sys().(syscall.WaitStatus); status.Signal() != syscall.SIGABRT || !strings.Contains(string(out), want) {
			t.Errorf("%s: %v, want SIGABRT and %q\n%.500s", command, cmd.ProcessState, want, out)
		}
	}
}

// startServer starts compact serve and returns its address. end stops it and returns its log.
func startServer(t *testing.T, env ...string) (url string, end func() string) {
	t.Helper()
	cmd := exec.Command("compact", "serve", "--listen", "127.0.0.1:0", "--log-level", "info")
	cmd.Env = append(os.Environ(), env...)
	errs, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewReader(errs)
	line, err := lines.ReadString('\n')
	_, address, found := strings.Cut(strings.TrimSpace(line), "address=")
	if err != nil || !found {
		_ = cmd.Process.Kill()
		t.Fatalf("the log has no address: %q, %v", line, err)
	}
	return "http://" + address, func() string {
		if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
			t.Error(err)
		}
		rest, _ := io.ReadAll(lines)
		_ = cmd.Wait() // the exit code is checked below
		if got := cmd.ProcessState.ExitCode(); got != 143 {
			t.Errorf("the server: exit %d\n%s", got, rest)
		}
		return string(rest)
	}
}

func TestASignalEndsAServer(t *testing.T) {
	url, end := startServer(t, "LEDGERFOLD_STORE="+t.TempDir())
	defer end()
	response, err := http.Post(url+"/run", "application/json", strings.NewReader("{}"))
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if body, _ := io.ReadAll(response.Body); string(body) != "[]\n" {
		t.Errorf("an empty store: got %q", body)
	}
}
