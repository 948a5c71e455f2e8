// Package surface tests that the programs keep what scripts and dashboards rely on: commands, arguments,
// flags, settings, JSON fields, routes and metrics.
//
// A script uses the programs from the outside, and notes each thing that it sees as a fact of one line. A
// snapshot has the facts that were promised. A fact that is gone fails the test, and a new one does not.
package surface

import (
	"errors"
	"flag"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/warm"
)

var (
	record   = flag.Bool("record", false, "add new facts to the snapshot of the surface; none is removed")
	programs = flag.String("programs", "", "absolute path of a `folder` with other builds of the programs, for the test of the surface")
)

// Check runs testdata/surface.script, and compares its facts with testdata/surface.txt. The test must have
// called testscript.Main. The script has a store, a free $ADDRESS, a $WEBHOOK that keeps its last request in the file
// webhook.json, and these commands:
//
//	help PROGRAM                notes its commands, arguments and flags
//	settings                    notes the settings in the last output, which is that of compact help set
//	keys PAGE                   notes the keys of a sync file; a test keeps that page equal to the code
//	json PROGRAM COMMAND ...    runs it, and notes the fields of the output; after "!" it must fail
//	fields FILE                 notes the fields of a file of JSON lines
//	metrics FILE                notes the metrics in a file
//	route METHOD PATH [BODY]    sends a request to $ADDRESS, and notes the answer
//	capture NAME PATTERN        sets a variable to the group of a pattern in the last output
func Check(t *testing.T) { CheckScript(t, "surface") }

// CheckScript is Check for testdata/NAME.script and testdata/NAME.txt, with more environment variables as NAME=value.
func CheckScript(t *testing.T, base string, env ...string) {
	seen := facts{}
	// testscript runs in a parallel subtest, which this one waits for.
	if !t.Run("script", func(t *testing.T) { testscript.Run(t, params(t, seen, base, env)) }) {
		return
	}
	name := "testdata/" + base + ".txt"
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	promised := strings.FieldsFunc(string(text), func(r rune) bool { return r == '\n' || r == '\r' })
	for _, fact := range promised {
		if !seen[fact] {
			t.Errorf("removed or changed: %s", fact)
		}
		seen[fact] = true
	}
	t.Logf("%d facts are promised, and %d are new; -record adds them", len(promised), len(seen)-len(promised))
	if *record {
		if err := os.WriteFile(name, []byte(strings.Join(slices.Sorted(maps.Keys(seen)), "\n")+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

type script = testscript.TestScript

func params(t *testing.T, f facts, base string, vars []string) testscript.Params {
	address := peers.FreeAddress(t)
	return testscript.Params{
		Files:               []string{"testdata/" + base + ".script"},
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Setenv("LEDGERFOLD_STORE", filepath.Join(env.WorkDir, "store"))
			env.Vars = append(env.Vars, vars...)
			env.Setenv("ADDRESS", address)
			env.Setenv("WEBHOOK", startWebhook(t, filepath.Join(env.WorkDir, "webhook.json")))
			env.Setenv("COLUMNS", "1000") // one line of help for each flag
			env.Setenv("PATH", warm.PATH())
			if *programs != "" {
				env.Setenv("PATH", *programs+string(os.PathListSeparator)+env.Getenv("PATH"))
			}
			return nil
		},
		Cmds: map[string]func(*script, bool, []string){
			"help": func(s *script, _ bool, args []string) {
				s.Check(s.Exec(args[0], "help", "--all"))
				for _, command := range commandsOf(s.ReadFile("stdout")) {
					s.Check(s.Exec(args[0], "help", command, "--all"))
					f.addHelp(args[0]+" "+command, s.ReadFile("stdout"))
				}
			},
			"settings": func(s *script, _ bool, _ []string) { f.addSettings(s.ReadFile("stdout")) },
			"keys": func(s *script, _ bool, args []string) {
				page, err := os.ReadFile(args[0])
				s.Check(err)
				f.addKeys(string(page))
			},
			"json": func(s *script, fails bool, args []string) {
				if err := s.Exec(args[0], append(args[1:], "-o", "json")...); (err != nil) != fails {
					s.Fatalf("the command ended with %v", err)
				}
				s.Check(f.addJSON(args[0]+" "+args[1], s.ReadFile("stdout")))
			},
			"fields":  func(s *script, _ bool, args []string) { s.Check(f.addJSON(args[0], s.ReadFile(args[0]))) },
			"metrics": func(s *script, _ bool, args []string) { f.addMetrics("file", s.ReadFile(args[0])) },
			"route":   func(s *script, _ bool, args []string) { route(s, f, args[0], args[1], strings.Join(args[2:], "")) },
			"capture": func(s *script, _ bool, args []string) {
				match := regexp.MustCompile(args[1]).FindStringSubmatch(s.ReadFile("stdout"))
				if match == nil {
					s.Fatalf("the output has no %s", args[1])
				} else {
					s.Setenv(args[0], match[1])
				}
			},
		},
	}
}

// startWebhook returns the URL of a server that writes the body of each POST to a file.
func startWebhook(t *testing.T, file string) string {
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodPost {
			return
		}
		body, err := io.ReadAll(r.Body)
		if err := errors.Join(err, os.WriteFile(file, body, 0o600)); err != nil {
			t.Error(err)
		}
	}))
	t.Cleanup(server.Close)
	return server.URL
}

// route sends a request, as soon as the server has started. The body of the answer becomes the last output.
func route(s *script, f facts, method, path, body string) {
	var response *http.Response
	for start := time.Now(); response == nil; {
		request, err := http.NewRequest(method, "http://"+s.Getenv("ADDRESS")+path, strings.NewReader(body))
		s.Check(err)
		if response, err = http.DefaultClient.Do(request); err != nil {
			if time.Since(start) > time.Minute {
				s.Check(err)
			}
			time.Sleep(20 * time.Millisecond)
		}
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.TeeReader(response.Body, s.Stdout()))
	s.Check(err)
	f.add("route %s %s answers %d", method, path, response.StatusCode)
	path, _, _ = strings.Cut(path, "?")
	if strings.Contains(response.Header.Get("Content-Type"), "json") {
		s.Check(f.addJSON(method+" "+path, string(answer)))
	} else if path == "/metrics" {
		f.addMetrics(path, string(answer))
	}
}
