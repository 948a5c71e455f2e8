package program

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// echo is a program with one command.
func echo(run func(context.Context, *Session) error) *Program {
	return &Program{Name: "p", Usage: "test", Commands: []Command{{
		Name:  "echo",
		Usage: "print the arguments and flags",
		Args:  "TOPIC [MORE]",
		Flags: []cli.Flag{
			&cli.Int64Flag{Name: "limit", Value: 9},
			&cli.BoolFlag{Name: "compacted"},
			&cli.StringSliceFlag{Name: "set"},
			&cli.StringFlag{Name: "key-prefix"},
		},
		Run: run,
	}}}
}

// show prints the arguments and flags of a command, without spaces.
func show(_ context.Context, s *Session) error {
	all := fmt.Sprint(s.Args, s.Flags.Int64("limit"), s.Flags.Bool("compacted"), s.Flags.StringSlice("set"), s.Flags.String("key-prefix"), s.Format)
	_, err := io.WriteString(s.Out, strings.ReplaceAll(all, " ", ""))
	return err
}

// try runs words and returns the code and both streams.
func try(t *testing.T, ctx context.Context, p *Program, words ...string) (Code, string, string) {
	t.Helper()
	var out, errs strings.Builder
	code := p.Run(ctx, words, Streams{In: strings.NewReader(""), Out: &out, Err: &errs})
	return code, out.String(), errs.String()
}

func TestFlagsAndArgumentsComeInAnyOrder(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "s")
	for line, want := range map[string]string{
		"echo a":                           "[a]9false[]json",
		"echo a --limit 3 b --compacted":   "[ab]3true[]json",
		"--limit 3 --store s echo a":       "[a]3false[]json",
		"-q echo a -limit=3":               "[a]3false[]json",
		"echo --set x=1 a --set y=2,z=3":   "[a]9false[x=1y=2,z=3]json",
		"echo help":                        "[help]9false[]json",
		"echo h -o table":                  "[h]9false[]table",
		"echo -1:-1 -":                     "[-1:-1-]9false[]json",
		"echo a --limit -1":                "[a]-1false[]json",
		"echo -- --limit --":               "[--limit--]9false[]json",
		"echo a --key-prefix=":             "[a]9false[]json",
		"echo a --key-prefix -- -o ndjson": "[a]9false[]--json",
	} {
		code, out, errs := try(t, t.Context(), echo(show), strings.Fields(line)...)
		if out != want || code != Done || errs != "" {
			t.Errorf("%s: exit %d\ngot  %q\nwant %q\n%s", line, code, out, want, errs)
		}
	}
}

func TestEveryFlagHasItsVariable(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "s")
	t.Setenv("LEDGERFOLD_LIMIT", "3")
	t.Setenv("LEDGERFOLD_COMPACTED", "true")
	t.Setenv("LEDGERFOLD_SET", "x=1,y=2")
	t.Setenv("LEDGERFOLD_KEY_PREFIX", "k")
	t.Setenv("LEDGERFOLD_OUTPUT", "table")
	if _, out, errs := try(t, t.Context(), echo(show), "echo", "a"); out != "[a]3true[x=1,y=2]ktable" {
		t.Errorf("got %q\n%s", out, errs)
	}
	if _, out, _ := try(t, t.Context(), echo(show), "echo", "a", "--limit=4", "--compacted=false", "--set", "z=3", "-o", "json", "--key-prefix", "l"); out != "[a]4false[z=3]ljson" {
		t.Errorf("variables override the command line: got %q", out)
	}
	for name, value := range map[string]string{"LIMIT": "many", "COMPACTED": "perhaps", "NOW": "now", "LOG_LEVEL": "loud", "OUTPUT": "yaml", "STORE": ""} {
		t.Run(name, func(t *testing.T) {
			t.Setenv("LEDGERFOLD_"+name, value)
			code, out, errs := try(t, t.Context(), echo(show), "echo", "a")
			if code != Usage || out != "" || errs == "" {
				t.Errorf("%q: exit %d, %q, %q", value, code, out, errs)
			}
		})
	}
}

func TestTimesCanBePastedFromSQL(t *testing.T) {
	for _, text := range []string{"2026-01-02 03:04:05.678901+00", "2026-01-01 22:04:05.678-05", "2026-01-02 08:34:05.678+05:30"} {
		if got, err := parseTime(text, time.Time{}); err != nil || got.Format(time.RFC3339Nano) != "2026-01-02T03:04:05.678Z" {
			t.Errorf("%s: got %v, %v", text, got, err)
		}
	}
}

// The error names the wrong word, and a hint suggests the right one.
func TestUsageErrorsDoNothing(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "s")
	p := echo(func(context.Context, *Session) error { t.Error("the command ran"); return nil })
	for line, want := range map[string]string{
		"":                           "a command is missing",
		"ecko a":                     "echo",
		"help nosuch":                "nosuch",
		"echo":                       "expected `echo TOPIC [MORE]`",
		"echo a b c":                 "got 3 arguments",
		"echo a --limt 3":            "did you mean --limit?",
		"echo a --dry-run":           "dry-run",
		"echo a --limit":             "--limit needs a value",
		"echo a --limit many":        `"many"`,
		"echo a --compacted=perhaps": `"perhaps"`,
		"echo a --store=":            "--store has an empty value",
		"echo a --now tomorrow":      `"tomorrow" is not exact; write 20`,
		"echo a -o csv":              "use table, json",
		"echo a --log-level loud":    "loud",
		"version x":                  "expected `version`",
	} {
		code, out, errs := try(t, t.Context(), p, strings.Fields(line)...)
		if code != Usage || out != "" || !strings.HasPrefix(errs, "p: ") || !strings.Contains(errs, want) {
			t.Errorf("%q: exit %d, out %q, want %q in\n%s", line, code, out, want, errs)
		}
	}
}

func TestHelpGoesToStandardOutput(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "")
	for line, want := range map[string]string{
		"help":              "Exit codes:",
		"--help":            "Exit codes:",
		"help echo":         "--key-prefix",
		"echo a b c -h":     "--key-prefix",
		"version -o json":   `"program":"p"`,
		"--version":         `"program":"p"`,
		"version -o table":  "program",
		"version --help -q": "--output",
	} {
		code, out, errs := try(t, t.Context(), echo(show), strings.Fields(line)...)
		if !strings.Contains(out, want) || code != Done {
			t.Errorf("%s: exit %d, want %q in\n%s%s", line, code, want, out, errs)
		}
	}
}

func TestAClosedOutputIsNoFailure(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "s")
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	r.Close()
	defer w.Close()
	var errs strings.Builder
	p := echo(func(_ context.Context, s *Session) error {
		for {
			if _, err := io.WriteString(s.Out, strings.Repeat("x", 100)); err != nil {
				return fmt.Errorf("print: %w", err)
			}
		}
	})
	if code := p.Run(t.Context(), []string{"echo", "a"}, Streams{Out: w, Err: &errs}); code != Done || errs.String() != "" {
		t.Errorf("exit %d, %q", code, errs.String())
	}
}

func TestASignalDecidesTheCodeOfWhatItStopped(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "s")
	for _, test := range []struct {
		signal syscall.Signal
		err    error
		want   Code
	}{
		{syscall.SIGINT, context.Canceled, Interrupt},
		{syscall.SIGTERM, manifest.ErrUnknown, Terminated},
		{syscall.SIGTERM, nil, Done}, // the command ended before it noticed the signal
		{syscall.SIGINT, output.ErrClosed, Done},
	} {
		ctx, cancel := context.WithCancelCause(t.Context())
		p := echo(func(context.Context, *Session) error { cancel(signalError{test.signal}); return test.err })
		if code, _, errs := try(t, ctx, p, "echo", "a"); code != test.want {
			t.Errorf("%v, %v: exit %d, want %d\n%s", test.signal, test.err, code, test.want, errs)
		}
	}
}

func TestEveryFailureIsReported(t *testing.T) {
	t.Setenv("LEDGERFOLD_STORE", "s")
	p := echo(func(context.Context, *Session) error {
		var f Failures
		f.Add(fmt.Errorf("run a: %w", manifest.ErrTopicNotFound))
		f.Add(fmt.Errorf("run b: %w", errors.New("odd")))
		return f.Err()
	})
	code, _, errs := try(t, t.Context(), p, "echo", "a")
	if code != Failed || !strings.Contains(errs, "p: run a: topic not found\n  `compact topics`") || !strings.Contains(errs, "p: run b: odd\n") {
		t.Errorf("exit %d\n%s", code, errs)
	}
}

func TestTimesThatUsersType(t *testing.T) {
	now := time.Date(2026, 3, 1, 0, 30, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"2026-01-02T15:04:05Z":      "2026-01-02T15:04:05Z",
		"2026-01-02T15:04:05+01:00": "2026-01-02T14:04:05Z",
		"90m":                       "2026-02-28T23:00:00Z",
		"7d":                        "2026-02-22T00:30:00Z",
	} {
		if got, err := parseTime(text, now); err != nil || got.Format(time.RFC3339) != want {
			t.Errorf("%s is %s, %v, want %s", text, got, err, want)
		}
	}
}
