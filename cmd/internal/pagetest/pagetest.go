// Package pagetest runs the commands and programs on a page of the documentation.
package pagetest

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
)

// Run runs the blocks of shell and Python on a page in their order. A server runs until the end. Each
// program in Python must print what the orders of ann and bob come to. The test must have called
// testscript.Main. It is in the second tier, and the programs for Spark are in the third.
func Run(t *testing.T, page string) {
	text, err := os.ReadFile(page)
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```(sh|python)\n(.*?)```").FindAllStringSubmatch(string(text), -1)
	if slices.ContainsFunc(blocks, needsSpark) {
		t.Run("Spark", func(t *testing.T) { run(t, blocks, peers.Spark(t)) })
	}
	run(t, slices.DeleteFunc(slices.Clone(blocks), needsSpark), nil)
}

func needsSpark(block []string) bool {
	return block[1] == "python" && strings.Contains(block[2], "pyspark")
}

// run runs blocks, which are the matches of a language and a text. spark starts a Python with Spark.
func run(t *testing.T, blocks [][]string, spark []string) {
	tools := peers.PythonPath(t)
	address := peers.FreeAddress(t)
	var script, files strings.Builder
	for i, block := range blocks {
		switch {
		case block[2] == "compact serve\n":
			fmt.Fprintf(&script, "exec compact serve --listen %s &\nexec python3 wait\n", address)
		case block[1] == "sh":
			fmt.Fprintf(&script, "exec sh -e %d\n", i)
		default:
			python := []string{"python3"}
			if needsSpark(block) {
				python = spark
			}
			fmt.Fprintf(&script, "exec '%s' %d\nstdout 'ann.*11\\.0'\nstdout 'bob.*12\\.5'\n", strings.Join(python, "' '"), i)
		}
		fmt.Fprintf(&files, "-- %d --\n%s", i, strings.ReplaceAll(block[2], "127.0.0.1:8080", address))
	}
	fmt.Fprintf(&files, "-- wait --\n"+waitProgram, address)
	file := filepath.Join(t.TempDir(), "page.txtar")
	if err := os.WriteFile(file, []byte(script.String()+files.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	testscript.Run(t, testscript.Params{
		Files:               []string{file},
		RequireExplicitExec: true,
		Setup: func(env *testscript.Env) error {
			env.Vars = append(env.Vars, "LEDGERFOLD_STORE=./store", "PYTHONPATH="+tools, "HOME="+env.WorkDir, "PYTHONUTF8=1")
			return installExtensions(tools, env.WorkDir)
		},
	})
}

// waitProgram ends when a server answers.
const waitProgram = `
import time, urllib.request
while True:
    try:
        urllib.request.urlopen("http://%s/healthz", timeout=60).read()
        break
    except OSError:
        time.sleep(0.05)
`

// installExtensions links the extensions of DuckDB to where it looks for them. Elsewhere it loads
// them from its website.
func installExtensions(tools, home string) error {
	names, err := filepath.Glob(filepath.Join(tools, "duckdb_extension_*", "extensions", "*", "*.duckdb_extension"))
	if err != nil {
		return err
	}
	for _, name := range names {
		version := filepath.Base(filepath.Dir(name))
		for _, platform := range []string{"linux_amd64", "linux_arm64", "osx_amd64", "osx_arm64"} {
			folder := filepath.Join(home, ".duckdb", "extensions", version, platform)
			if err := os.MkdirAll(folder, 0o755); err != nil {
				return err
			}
			if err := os.Symlink(name, filepath.Join(folder, filepath.Base(name))); err != nil {
				return err
			}
		}
	}
	return nil
}
