//go:build unix

package cases

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/creack/pty"
	"github.com/jedib0t/go-pretty/v6/text"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// terminal is a real terminal with a process, and what a person sees on it.
type terminal struct {
	t       *testing.T
	pty     *os.File
	columns int
	raw     string // all that the process has written
}

// openTerminal starts a process on a terminal.
func openTerminal(t *testing.T, columns int, cmd *exec.Cmd) *terminal {
	t.Helper()
	f, err := pty.StartWithSize(cmd, &pty.Winsize{Rows: 24, Cols: uint16(columns)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cmd.Process.Kill()
		cmd.Wait()
		f.Close()
	})
	return &terminal{t: t, pty: f, columns: columns}
}

// await reads until the screen has a text, or to the end if the text is empty.
func (s *terminal) await(want string) {
	s.t.Helper()
	slow := time.AfterFunc(time.Minute, func() { s.pty.Close() })
	defer slow.Stop()
	b := make([]byte, 4096)
	for want == "" || !strings.Contains(s.screen(), want) {
		n, err := s.pty.Read(b)
		s.raw += string(b[:n])
		if err != nil && want == "" {
			return // Linux reports the end as an error
		}
		if err != nil {
			s.t.Fatalf("the terminal ends without %q: %v\n%s", want, err, s.screen())
		}
	}
}

func (s *terminal) write(text string) {
	s.t.Helper()
	if _, err := s.pty.WriteString(text); err != nil {
		s.t.Fatal(err)
	}
}

// screen returns the lines that are visible. It knows the commands that our programs write.
func (s *terminal) screen() string {
	lines := [][]rune{nil}
	column := 0
	for rest := s.raw; rest != ""; {
		if after, ok := strings.CutPrefix(rest, "\x1b[K"); ok {
			last := &lines[len(lines)-1]
			*last = (*last)[:min(column, len(*last))]
			rest = after
			continue
		}
		r := []rune(rest)[0]
		rest = rest[len(string(r)):]
		switch {
		case r == '\r':
			column = 0
		case r == '\n':
			lines = append(lines, nil)
		default:
			if column == s.columns {
				lines, column = append(lines, nil), 0
			}
			last := &lines[len(lines)-1]
			for len(*last) <= column {
				*last = append(*last, ' ')
			}
			(*last)[column] = r
			column++
		}
	}
	var all []string
	for _, line := range lines {
		all = append(all, string(line))
	}
	return strings.Join(all, "\n")
}

func TestAProgressBarLeavesNothingOnTheTerminal(t *testing.T) {
	t.Parallel()
	p := newPrograms(t)
	topic := strings.Repeat("long-name-", 6)
	p.run("", "compact", "create", topic)
	input := filepath.Join(t.TempDir(), "in.ndjson")
	if err := os.WriteFile(input, []byte(strings.Repeat(`{"key":"k","value":"1"}`+"\n", 1000)), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, words := range [][]string{{"ingest", topic, input, "-o", "json"}, {"run", topic, "-o", "json"}} {
		s := openTerminal(t, 40, p.command(append([]string{"compact"}, words...)...))
		s.await("")
		if bar := strings.Replace(words[0], "run", "compact", 1) + " long-name-"; !strings.Contains(s.raw, bar) {
			t.Errorf("there was no bar %q:\n%q", bar, s.raw)
		}
		if got := strings.ReplaceAll(s.screen(), "\n", ""); !strings.HasPrefix(got, `{"topic":`) || !strings.HasSuffix(got, "}") {
			t.Errorf("%s left:\n%s", words[0], s.screen())
		}
	}
}

func TestSyncShowsTheProgressOfEachStep(t *testing.T) {
	t.Parallel()
	p, dir := newPrograms(t), t.TempDir()
	for name, text := range map[string]string{"orders.ndjson": `{"id":1}` + "\n", "sync.yaml": "sources: [{from: orders.ndjson, key: id}]"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	s := openTerminal(t, 200, p.command("compact", "sync", filepath.Join(dir, "sync.yaml")))
	s.await("")
	for _, bar := range []string{"ingest orders", "compact orders", "publish orders"} {
		if !strings.Contains(s.raw, bar) || strings.Contains(s.screen(), bar) {
			t.Errorf("the bar %q was not shown, or was left on the screen:\n%q", bar, s.raw)
		}
	}
}

func TestATableFitsTheWindow(t *testing.T) {
	t.Parallel()
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	value := strings.Repeat("a long value ", 100)
	p.run(`{"key":"k","value":"`+value+`"}`, "compact", "ingest", "orders")
	for _, columns := range []int{60, 120} {
		s := openTerminal(t, columns, p.command("reader", "read", "orders"))
		s.await("")
		for line := range strings.SplitSeq(s.raw, "\r\n") {
			if n := text.StringWidthWithoutEscSequences(line); n > columns || strings.HasPrefix(line, "0:0") && n < columns {
				t.Errorf("a line has %d of %d columns: %s", n, columns, line)
			}
		}
	}
	s := openTerminal(t, 60, p.command("reader", "get", "orders", "k"))
	s.await("")
	if !strings.Contains(s.raw, strings.TrimSpace(value)) {
		t.Errorf("the value is not whole:\n%s", s.raw)
	}
}

func TestErrorsAndHeadersAreColoured(t *testing.T) {
	tier.Slow(t)
	t.Parallel()
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	look := func(words ...string) string {
		s := openTerminal(t, 80, p.command(words...))
		s.await("")
		return s.raw
	}
	if got := look("compact", "status", "none"); !strings.HasPrefix(got, "\x1b[1;31mcompact:\x1b[0m topic") {
		t.Errorf("an error is %q", got)
	}
	if got := look("compact", "topics"); !strings.HasPrefix(got, "\x1b[1mTOPIC") {
		t.Errorf("a table is %q", got)
	}
	p.env = append(p.env, "NO_COLOR=1")
	if got := look("compact", "topics") + look("compact", "status", "none"); strings.Contains(got, "\x1b") {
		t.Errorf("with NO_COLOR they are %q", got)
	}
}

func TestDeleteAsksOnATerminal(t *testing.T) {
	t.Parallel()
	p := newPrograms(t)
	p.run("", "compact", "create", "orders")
	for _, answer := range []string{"y", "yes"} {
		s := openTerminal(t, 80, p.command("compact", "delete", "orders"))
		s.await("Type yes: ")
		if got := p.run("", "reader", "topics"); !strings.Contains(got, "orders") {
			t.Fatalf("it was deleted before %q", answer)
		}
		s.write(answer + "\n")
		s.await("")
	}
	if got := p.run("", "reader", "topics"); got != "" {
		t.Errorf("there is still %s", got)
	}
}

// Each shell completes a command, a topic and a flag, as in a session of a person.
func TestShellsCompleteWords(t *testing.T) {
	t.Parallel()
	for shell, start := range map[string][]string{
		"bash": {"--norc", "--noprofile", "-i"},
		"zsh":  {"-f", "-i"},
		"fish": {"--no-config", "-i"},
	} {
		t.Run(shell, func(t *testing.T) {
			t.Parallel()
			program := peers.Shell(t, shell)
			p := newPrograms(t)
			topic := "persistent://public/default/orders"
			p.run("", "compact", "create", topic)
			p.run(`{"key":"k","value":"1"}`, "compact", "ingest", topic)
			p.env = append(p.env, "HOME="+t.TempDir(), "TERM=dumb", "PS1=> ")
			s := openTerminal(t, 200, p.command(append([]string{program}, start...)...))
			load := "source <(reader completion " + shell + ")"
			if shell == "fish" {
				load = "reader completion fish | source"
			}
			s.write(load + "; echo load''ed\n")
			s.await("loaded")
			s.write("reader last-m\t")
			s.await("last-message-id")
			s.write("pers\t")
			s.await("orders")
			s.write(" --comp\t")
			s.await("--compacted")
			s.write("\n")
			s.await("0:0")
		})
	}
}

// PowerShell has a function for what the tab key does.
func TestPowerShellCompletesWords(t *testing.T) {
	t.Parallel()
	pwsh := peers.Shell(t, "pwsh")
	p := newPrograms(t)
	p.env = append(p.env, "HOME="+t.TempDir(), "POWERSHELL_TELEMETRY_OPTOUT=1", "POWERSHELL_UPDATECHECK=Off")
	p.run("", "compact", "create", "orders")
	for line, want := range map[string]string{
		"reader last-m":                       "last-message-id",
		"reader last-message-id ":             "orders",
		"reader last-message-id orders --com": "--compacted",
	} {
		got := p.run("", pwsh, "-NoProfile", "-Command", "reader completion powershell | Out-String | Invoke-Expression; "+
			"(TabExpansion2 -inputScript '"+line+"' -cursorColumn "+strconv.Itoa(len(line))+").CompletionMatches.CompletionText")
		if strings.TrimSpace(got) != want {
			t.Errorf("%q is completed by %q, want %q", line, got, want)
		}
	}
}
