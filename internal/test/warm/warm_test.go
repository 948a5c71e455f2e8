//go:build unix

package warm

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestMain(m *testing.M) { Main(m, map[string]func() int{"sample": sample}) }

// sample is a program whose first argument says what it does.
func sample() int {
	switch os.Args[1] {
	case "show":
		folder, _ := os.Getwd()
		input, _ := io.ReadAll(os.Stdin)
		fmt.Printf("%q %s [%s] [%s] ", os.Args, filepath.Base(folder), os.Getenv("COLOUR"), input)
		fmt.Fprint(os.Stderr, time.Unix(0, 0).Format("15:04"))
		return 3
	case "leak":
		go time.Sleep(time.Hour)
	case "hang":
		fmt.Println(os.Getpid())
		time.Sleep(time.Hour)
	case "crash":
		panic("the cause")
	case "write":
		if os.WriteFile("file", []byte("text"), 0o600) != nil {
			return 1
		}
	}
	fmt.Print(os.Getpid())
	return 0
}

// shell returns all output of a script that finds the clients.
func shell(t *testing.T, script string) string {
	t.Helper()
	if _, err := os.Stat("client/main.go"); err != nil { // so that the cache of results knows this input
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "sh", "-c", script)
	cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=" + PATH(), "GOCOVERDIR=" + os.Getenv("GOCOVERDIR")}
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func TestACommandHasOnlyItsOwnSurroundings(t *testing.T) {
	got := shell(t, `mkdir a b; export TZ=UTC
		(cd a; printf one | COLOUR=red sample show '' 'x y'; echo " $?")
		(cd b; sample show; echo " $?")`)
	const want = `["sample" "show" "" "x y"] a [red] [one] 00:00 3` + "\n" + `["sample" "show"] b [] [] 00:00 3` + "\n"
	if got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestAWorkerIsReusedOnlyIfThatChangesNothing(t *testing.T) {
	for between, isReused := range map[string]bool{
		"sample pid":          true,
		"sample leak":         false,
		"sample crash":        false,
		"export GOMAXPROCS=1": false,
		"ulimit -f 1000":      false,
	} {
		before, after, _ := strings.Cut(shell(t, "sample pid; "+between+" >/dev/null 2>&1; echo; sample pid"), "\n")
		if _, err := strconv.Atoi(after); err != nil || (before == after) != isReused {
			t.Errorf("around %q, the processes are %s and %s", between, before, after)
		}
	}
}

func TestACrashAndALimitShowAsInARealProcess(t *testing.T) {
	if out := shell(t, "sample crash; echo exit $?"); !strings.Contains(out, "panic: the cause") || !strings.HasSuffix(out, "exit 2\n") {
		t.Errorf("a crash prints\n%s", out)
	}
	if out := shell(t, "ulimit -f 0; sample write; echo exit $?"); strings.HasSuffix(out, "exit 0\n") {
		t.Errorf("beyond the limit of its file size, a command prints\n%s", out)
	}
}

func TestACommandEndsWithItsClient(t *testing.T) {
	cmd := exec.Command(Program("sample"), "hang")
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() || lines.Text() == strconv.Itoa(cmd.Process.Pid) {
		t.Errorf("the command runs in the process %q, and its client is %d", lines.Text(), cmd.Process.Pid)
	}
	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	if lines.Scan() { // it returns when the worker has ended, too
		t.Errorf("the command goes on to print %q", lines.Text())
	}
	_ = cmd.Wait()
}
