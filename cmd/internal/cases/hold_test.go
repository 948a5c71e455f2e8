package cases

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// compact gc keeps a version while reader read --hold reads it, and deletes it afterwards.
// The hold of a killed reader ends with --hold-age.
func TestAHeldVersionIsReadToItsEnd(t *testing.T) {
	tier.Slow(t)
	const messages = 2000
	env := []string{"LEDGERFOLD_STORE=" + t.TempDir()}
	must := func(stdin string, words ...string) {
		t.Helper()
		if r := try(t, env, stdin, words...); r.code != 0 {
			t.Fatalf("%q: exit %d\n%s", words, r.code, r.err)
		}
	}
	var lines strings.Builder
	for n := range messages { // more than a pipe holds
		fmt.Fprintf(&lines, `{"key":"%d","value":"%s"}`+"\n", n%7, strings.Repeat("v", 500))
	}
	must("", "compact", "create", "orders", "--set", "retention=0s")
	must(lines.String(), "compact", "ingest", "orders")
	overtake := func() {
		t.Helper()
		must(`{"key":"k","value":"v"}`, "compact", "ingest", "orders")
		must("", "compact", "run", "orders")
		must("", "compact", "trim", "orders")
		must("", "compact", "gc", "orders", "--keep-age", "0s")
	}
	begin := func() (*exec.Cmd, *bufio.Scanner) {
		t.Helper()
		cmd := exec.CommandContext(t.Context(), "reader", "read", "orders", "--hold", "--version", "1")
		cmd.Env = append(os.Environ(), env...)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		in := bufio.NewScanner(out)
		if !in.Scan() {
			t.Fatal("the reader printed no message")
		}
		return cmd, in
	}
	wantVersion1 := func(when string, want int) {
		t.Helper()
		if r := try(t, env, "", "reader", "read", "orders", "--version", "1", "--limit", "1"); r.code != want {
			t.Errorf("%s: read version 1: exit %d, want %d\n%s", when, r.code, want, r.err)
		}
	}

	killed, _ := begin()
	if err := killed.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = killed.Wait()
	slow, in := begin()
	overtake()
	wantVersion1("during the read", 0)
	if r := try(t, env, "", "reader", "read", "orders", "--hold", "--version", "1"); r.code != 2 || !strings.Contains(r.err, "another reader holds it") {
		t.Errorf("hold an expired version that another reader holds: exit %d, want 2\n%s", r.code, r.err)
	}
	n := 1
	for in.Scan() {
		n++
	}
	if err := slow.Wait(); err != nil || n != messages {
		t.Errorf("the reader printed %d messages, %v, want %d", n, err, messages)
	}
	overtake()
	wantVersion1("held by a killed reader", 0)
	must("", "compact", "gc", "orders", "--keep-age", "0s", "--hold-age", "0s")
	wantVersion1("after --hold-age", 3)
}

// A reader cannot hold an expired version. If the version has a tag, the reader does not need
// to: the tag keeps the version.
func TestAnExpiredVersionIsHeldByItsTag(t *testing.T) {
	env := []string{"LEDGERFOLD_STORE=" + t.TempDir()}
	for _, c := range []struct {
		stdin string
		words string
		code  int
		says  string
	}{
		{"", "compact create orders", 0, ""},
		{`{"key":"k","value":"1"}`, "compact ingest orders", 0, ""},
		{"", "compact tag orders backup", 0, ""},
		{`{"key":"k","value":"2"}`, "compact ingest orders", 0, ""},
		{`{"key":"k","value":"3"}`, "compact ingest orders", 0, ""},
		{"", "compact gc orders --keep-age 0s", 0, ""},
		{"", "reader read orders --hold --tag backup", 0, `"value":"1"`},
		{"", "reader read orders --hold --version 1", 0, `"value":"1"`},
		{"", "reader read orders --hold --version 0", 3, "version not found"},
		{"", "compact tag orders more --version 1", 3, "it has expired"},
	} {
		r := try(t, env, c.stdin, strings.Fields(c.words)...)
		if r.code != c.code || !strings.Contains(r.out+r.err, c.says) {
			t.Errorf("%s: exit %d, want %d and %q\n%s%s", c.words, r.code, c.code, c.says, r.out, r.err)
		}
	}
}
