package tier

import (
	"flag"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// TestTheSwitchTurnsSkipsIntoFailures runs itself as each kind of test, without and with the switch.
func TestTheSwitchTurnsSkipsIntoFailures(t *testing.T) {
	const kindVariable = "LEDGERFOLD_TEST_KIND"
	install := func(words ...string) {
		Installed(t, []string{"pin"}, func(folder string) []string { return append(words, folder) })
	}
	kinds := map[string]struct {
		run                  func()
		first, second, third string
	}{
		"second tier":         {func() { Second(t) }, "SKIP", "PASS", "PASS"},
		"third tier":          {func() { Second(t); Third(t) }, "SKIP", "SKIP", "PASS"},
		"a skip in the third": {func() { Third(t); t.SkipNow() }, "SKIP", "SKIP", "FAIL"},
		"a later skip":        {func() { Second(t); t.SkipNow() }, "SKIP", "FAIL", "FAIL"},
		"a failed install":    {func() { install("false") }, "SKIP", "FAIL", "FAIL"},
		"installed already":   {func() { install("mkdir"); install("false") }, "PASS", "PASS", "PASS"},
		"absent files":        {func() { Outside(t, "absent/*") }, "PASS", "FAIL", "FAIL"},
	}
	if kind, isChild := kinds[os.Getenv(kindVariable)]; isChild {
		kind.run()
		return
	}
	for name, kind := range kinds {
		for value, want := range map[string]string{"": kind.first, "0": kind.first, "1": kind.second, "yes": kind.second, "all": kind.third} {
			home := t.TempDir()
			cmd := exec.Command(os.Args[0], "-test.v", "-test.run=^"+t.Name()+"$")
			cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "HOME=" + home, dataVariable + "=" + home, kindVariable + "=" + name, switchVariable + "=" + value}
			if out, err := cmd.CombinedOutput(); !strings.Contains(string(out), "--- "+want) || (err != nil) != (want == "FAIL") {
				t.Errorf("%s with %s=%s: want %s, got %v\n%s", name, switchVariable, value, want, err, out)
			}
		}
	}
}

var _ = flag.Int("seed", 0, "stands for the flags of seeded tests")

// TestASlowTestRunsIfItIsAskedFor runs itself as a slow test of the first tier.
func TestASlowTestRunsIfItIsAskedFor(t *testing.T) {
	const childVariable = "LEDGERFOLD_TEST_IS_SLOW"
	if os.Getenv(childVariable) != "" {
		Slow(t)
		return
	}
	for argument, want := range map[string]string{"-test.count=1": "SKIP", "-test.run=ASlowTest": "PASS", "-seed=2": "PASS"} {
		cmd := exec.Command(os.Args[0], "-test.v", "-test.skip=TheSwitch", argument)
		cmd.Env = []string{childVariable + "=1"}
		if out, err := cmd.CombinedOutput(); err != nil || !strings.Contains(string(out), "--- "+want+": "+t.Name()) {
			t.Errorf("with %s: want %s, got %v\n%s", argument, want, err, out)
		}
	}
}
