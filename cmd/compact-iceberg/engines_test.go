package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/peers"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// inEngines runs a script of testdata/engines in an empty folder, and returns what it prints. It also gets
// the packages in the folders of path.
func inEngines(t *testing.T, script string, path []string, args ...string) string {
	t.Helper()
	file, err := filepath.Abs(filepath.Join("testdata", "engines", script))
	if err != nil {
		t.Fatal(err)
	}
	var errs strings.Builder
	python := peers.Python(t, append([]string{file}, args...)...)
	python.Dir, python.Stderr = t.TempDir(), &errs
	path = append([]string{peers.PythonPath(t)}, path...)
	python.Env = append(python.Env, "PYTHONPATH="+strings.Join(path, string(os.PathListSeparator)))
	python.Env = append(python.Env, "JAVA_TOOL_OPTIONS="+tier.JavaTrustOption())
	out, err := python.Output()
	if t.Log(errs.String()); err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return string(out)
}

func TestEnginesReadWhatTheDocsSay(t *testing.T) {
	clickHouse := peers.ClickHouse(t)
	args := []string{startBroker(t)}
	if withSparkAndTrino := tier.Depth(t, false, true); withSparkAndTrino {
		args = slices.Concat(args, []string{peers.Trino(t), peers.Spark3(t)}, peers.Spark(t))
	}
	rows := inEngines(t, "readers.py", []string{clickHouse}, args...)
	if page, err := os.ReadFile("../../docs/reference/tables.md"); err != nil || rows == "" || !strings.Contains(string(page), rows) {
		t.Errorf("docs/reference/tables.md does not have these rows (%v):\n%s", err, rows)
	}
}

func TestEnginesOfSpark3ReadOldDates(t *testing.T) {
	if got := inEngines(t, "old_dates.py", nil, peers.Spark3(t)); got != "2 tables are right\n" {
		t.Error(got)
	}
}

func TestEnginesGetTheTypesOfTheirParquetFilesBack(t *testing.T) {
	if got := inEngines(t, "column_types.py", nil); got != "clock\n" {
		t.Errorf("these columns differ: %swant only the time of day", got)
	}
}

func TestEnginesRewriteATableAndTheNextUpdateMakesItRight(t *testing.T) {
	if got := inEngines(t, "rewrites.py", nil, peers.Spark(t)...); got != "4 tables are right\n" {
		t.Error(got)
	}
}

func TestEnginesSkipFilesAndNoRows(t *testing.T) {
	if got := inEngines(t, "filters.py", nil); got != "Delta: 1 of 29\nIceberg: 1 of 29\n" {
		t.Error(got)
	}
}
