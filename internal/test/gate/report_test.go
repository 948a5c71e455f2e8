package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// TestMain makes the test binary run as the gate if it is started under that name.
func TestMain(m *testing.M) {
	if filepath.Base(os.Args[0]) == "gate" {
		main()
		return
	}
	m.Run()
}

// newGate returns a new path under which the test binary runs as the gate.
func newGate(t *testing.T) string {
	t.Helper()
	gate := filepath.Join(t.TempDir(), "gate")
	if err := os.Symlink(os.Args[0], gate); err != nil {
		t.Fatal(err)
	}
	return gate
}

// reportOn runs the tests of testdata/sample that match a pattern, with a value of the switch for the tiers.
func reportOn(t *testing.T, tiers, pattern string) (r *report, printed *strings.Builder) {
	t.Helper()
	return reportWith(t, tiers, "-count=1", "-run", pattern)
}

func reportWith(t *testing.T, tiers string, flags ...string) (r *report, printed *strings.Builder) {
	t.Helper()
	if _, err := os.Stat("testdata/sample/sample_test.go"); err != nil { // so that the cache of results knows this input
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), "go", slices.Concat([]string{"test", "-json", "-vet=off"}, flags, []string{"./testdata/sample"})...)
	cmd.Env = slices.DeleteFunc(os.Environ(), func(variable string) bool { return strings.HasPrefix(variable, "RAPID_") })
	cmd.Env = append(cmd.Env, "LEDGERFOLD_TEST_PEERS="+tiers)
	events, err := cmd.Output()
	if _, hasFailed := errors.AsType[*exec.ExitError](err); err != nil && !hasFailed {
		t.Fatal(err)
	}
	printed = new(strings.Builder)
	r = newReport(printed, tiers != "0")
	if err := r.read(bytes.NewReader(events)); err != nil {
		t.Fatal(err)
	}
	return r, printed
}

const sample = "github.com/ledgerfold/ledgerfold/internal/test/gate/testdata/sample "

func TestEachTierListsWhatItLeavesToTheNext(t *testing.T) {
	tier.Slow(t)
	const third = "TestGoodDepth\nTestGoodProperty\nTestGoodSubtests/expensive\n"
	for tiers, want := range map[string]string{
		"0":   "TestGoodPeer\n|" + third,
		"1":   "|" + third,
		"all": "|",
	} {
		r, printed := reportOn(t, tiers, "Good")
		if got := strings.ReplaceAll(r.toSecond.String()+"|"+r.toThird.String(), sample, ""); got != want || len(r.faults) > 0 {
			t.Errorf("tiers %s: left %q with the faults %v, want %q", tiers, got, r.faults, want)
		}
		if !strings.HasPrefix(printed.String(), "ok  \t") || strings.Count(printed.String(), "\n") != 1 {
			t.Errorf("tiers %s: want only the line of the package, got\n%s", tiers, printed)
		}
	}
}

func TestASkipAFailureAndAMissingTestAreFaults(t *testing.T) {
	r, printed := reportOn(t, "1", "Bad")
	r.expect(sample + "TestBadFailure\n" + sample + "TestGoodPeer\n")
	want := sample + "TestBadSkip was skipped\n" + sample + "has failed\n" + sample + "TestGoodPeer has not run"
	if faults := errors.Join(r.faults...); faults == nil || faults.Error() != want {
		t.Errorf("got the faults\n%v\nwant\n%s", faults, want)
	}
	for _, log := range []string{"--- SKIP", "the reason", "the last words"} {
		if !strings.Contains(printed.String(), log) {
			t.Errorf("the report lacks %q:\n%s", log, printed)
		}
	}
}

func TestAFilterThatMatchesNoTestIsAFault(t *testing.T) {
	tier.Slow(t)
	r, _ := reportOn(t, "0", "GoodPlain|Renamed")
	r.expectMatches("GoodPlain|Renamed")
	if faults := fmt.Sprint(r.faults); faults != "[Renamed in the filter matches no test]" {
		t.Errorf("with one alternative too many, the faults are %s", faults)
	}
	r, _ = reportOn(t, "0", "Renamed")
	if faults := fmt.Sprint(r.faults); !strings.Contains(faults, "no test of "+sample+"matches the filter") {
		t.Errorf("without a match in a package, the faults are %s", faults)
	}
}

// If a release of Go looks for the log of inputs in another place, this test fails, and the gate only becomes slower.
func TestMeasuredResultsAreCachedUntilAnInputChanges(t *testing.T) {
	tier.Slow(t)
	gate := newGate(t) // its path is part of the key of a cached result
	for i, step := range []struct {
		tiers    string
		isCached bool
	}{{"0", false}, {"0", true}, {"1", false}} {
		r, printed := reportWith(t, step.tiers, "-exec", gate+" measure", "-run", "GoodPeer")
		r.printSummary()
		used, isMeasured := r.usages[strings.TrimSpace(sample)]
		if strings.Contains(printed.String(), "(cached)") != step.isCached || isMeasured == step.isCached || len(r.faults) > 0 {
			t.Errorf("run %d has the faults %v, and prints\n%s", i, r.faults, printed)
		}
		if isMeasured && used.wall <= 0 {
			t.Errorf("run %d has used %+v", i, used)
		}
		if leavesWork := len(r.toSecond) == 1; leavesWork != (step.tiers == "0") {
			t.Errorf("run %d leaves %q to the second tier", i, r.toSecond)
		}
	}
	r, _ := reportWith(t, "0", "-exec", gate+" measure", "-run", "BadExit")
	if len(r.faults) == 0 {
		t.Error("a measured binary has failed unnoticed")
	}
}

func TestARunWithoutTestsIsAFault(t *testing.T) {
	r := newReport(io.Discard, false)
	if err := r.read(strings.NewReader("")); err != nil || len(r.faults) != 1 {
		t.Errorf("got %v and the faults %v", err, r.faults)
	}
}
