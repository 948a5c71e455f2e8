package main

import (
	"bytes"
	"errors"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
)

// reportOn runs the tests of testdata/sample that match a pattern, with a value of the switch for the tiers.
func reportOn(t *testing.T, tiers, pattern string) (r *report, printed *strings.Builder) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "go", "test", "-json", "-vet=off", "-count=1", "-run", pattern, "./testdata/sample")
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

func TestARunWithoutTestsIsAFault(t *testing.T) {
	r := newReport(io.Discard, false)
	if err := r.read(strings.NewReader("")); err != nil || len(r.faults) != 1 {
		t.Errorf("got %v and the faults %v", err, r.faults)
	}
}
