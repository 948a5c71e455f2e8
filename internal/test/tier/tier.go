// Package tier divides the tests into three tiers. Each includes the ones before it.
//
// The first tier is plain "go test ./...". It needs only Go and the modules of go.mod. With
// LEDGERFOLD_TEST_PEERS=1 the second tier runs too: tests with real peers (see package peers), slow tests, and more
// rounds of the seeded tests. Then a test that cannot run fails.
// LEDGERFOLD_TEST_PEERS=all adds the third tier: still more rounds, and peers
// that take too long for each run of the gate, such as Spark, a browser or an older server.
//
// Tests skip only through this package; internal/test/arch checks that. A test that leaves work to a later tier
// says so in its log, and the gate reads from there which tests it must run again.
package tier

import (
	"flag"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const (
	switchVariable     = "LEDGERFOLD_TEST_PEERS"
	exhaustiveVariable = "LEDGERFOLD_TEST_EXHAUSTIVE"
	dataVariable       = "LEDGERFOLD_TEST_DATA"
)

// These lines in the log of a test say that it has left work to a later tier.
const (
	MoreInSecond = "more in the second tier: set " + switchVariable + "=1"
	MoreInThird  = "more in the third tier: set " + switchVariable + "=all"
	OnlyInThird  = "only in the third tier: set " + switchVariable + "=all"
)

var (
	hasLogged   sync.Map // the tests that have logged MoreInSecond
	leftToThird sync.Map // the tests that Third has skipped
)

// IsSwitchedOn reports whether the second tier runs; a test calls [IsSecond] instead. It accepts any value of the switch but
// an empty or a false one, so that "yes" does not pass by skipping.
func IsSwitchedOn() bool { return isOn(switchVariable) }

// IsExhaustive reports whether the longest tests on Postgres run all their cases and rounds, of which the third tier has a sample.
func IsExhaustive() bool { return isOn(exhaustiveVariable) }

func isOn(variable string) bool {
	value := os.Getenv(variable)
	on, err := strconv.ParseBool(value)
	return on || err != nil && value != ""
}

// IsSecond reports whether the second tier runs. If it does not, the test is noted as one that has more to do there.
func IsSecond(t testing.TB) bool {
	t.Helper()
	if IsSwitchedOn() {
		return true
	}
	if _, isRepeated := hasLogged.LoadOrStore(t, true); !isRepeated {
		t.Log(MoreInSecond)
	}
	return false
}

func isThirdTier() bool { return os.Getenv(switchVariable) == "all" }

// Second puts a test into the second tier. Without the switch the test is skipped. With it, the test
// fails if anything but [Third] skips it later.
func Second(t testing.TB) {
	t.Helper()
	if !IsSecond(t) {
		t.SkipNow()
	}
	t.Cleanup(func() {
		if _, isThird := leftToThird.Load(t); t.Skipped() && !isThird {
			t.Errorf("with %s, a skip is a failure", switchVariable)
		}
	})
}

// Slow puts a test into the second tier because of its time: it takes about half a second or more, and quicker tests reach nearly all
// the code that it does. It needs no peer, so it also runs in the first tier if the command line has -run, or a flag that is
// not one of go test, such as a seed.
func Slow(t testing.TB) {
	t.Helper()
	if IsSwitchedOn() || !isRunSpecific() {
		Second(t)
	}
}

func isRunSpecific() (is bool) {
	flag.Visit(func(f *flag.Flag) {
		is = is || f.Name == "test.run" || !strings.HasPrefix(f.Name, "test.")
	})
	return is
}

// Third puts the rest of a test into the third tier. Call it in a subtest if other parts belong to an earlier tier.
func Third(t testing.TB) {
	t.Helper()
	if !isThirdTier() {
		leftToThird.Store(t, true)
		t.Skip(OnlyInThird)
	}
	Second(t)
}

// Depth returns full in the third tier, and quick before it. The values are usually numbers of seeds.
func Depth[T any](t testing.TB, quick, full T) T {
	t.Helper()
	if isThirdTier() {
		return full
	}
	t.Log(MoreInThird)
	return quick
}

// Rounds returns the number for the tier that runs. It is [Depth] for a test whose rounds in the gate are too many for the
// first tier. The second tier then runs the test again.
func Rounds(t testing.TB, first, second, third int) int {
	t.Helper()
	switch {
	case !IsSecond(t):
		return first
	case second == third:
		return second
	}
	return Depth(t, second, third)
}

// FirstChecks makes rapid try the properties of a test only so many times in the first tier, unless a flag or a variable
// of rapid says otherwise. The test cannot be parallel.
func FirstChecks(t *testing.T, checks int) {
	t.Helper()
	count := flag.Lookup("rapid.checks")
	before := count.Value.String()
	if os.Getenv("RAPID_CHECKS") != "" || before != count.DefValue || IsSecond(t) {
		return
	}
	t.Setenv("RAPID_CHECKS", strconv.Itoa(checks)) // panics in a parallel test, which would share the flag with others
	_ = count.Value.Set(strconv.Itoa(checks))
	t.Cleanup(func() { _ = count.Value.Set(before) })
}

// Missing ends a test that this machine cannot run: with a skip in the first tier, and a failure in the second.
func Missing(t testing.TB, format string, args ...any) {
	t.Helper()
	if IsSecond(t) {
		t.Fatalf(format, args...)
	}
	t.Skipf(format, args...)
}

// Outside returns the files of other projects that match a pattern, below the folder that LEDGERFOLD_TEST_DATA names.
// A test reads them in addition to its own inputs. There are none in the first tier, or without the variable,
// because the repository does not have them. With it, a pattern that matches nothing fails the test.
func Outside(t testing.TB, pattern string) []string {
	t.Helper()
	folder := os.Getenv(dataVariable)
	if !IsSecond(t) || folder == "" {
		t.Logf("%s is read only with %s and %s", pattern, switchVariable, dataVariable)
		return nil
	}
	names, err := filepath.Glob(filepath.Join(folder, filepath.FromSlash(pattern)))
	if err != nil {
		t.Fatal(err)
	}
	if len(names) == 0 {
		t.Fatalf("%s=%s has no %s; give an absolute path", dataVariable, folder, pattern)
	}
	return names
}

// FixSeed makes rapid draw the same cases in every run. Call it, or [FewerChecks], from init in the tests of each
// package that has properties. The flag -rapid.seed and the variable RAPID_SEED override it; seed 0 is a random one.
// Give go test -count=1 with the variable, which its cache of results does not notice.
func FixSeed() {
	if seed := flag.Lookup("rapid.seed"); seed != nil && os.Getenv("RAPID_SEED") == "" {
		_ = seed.Value.Set("1")
	}
}

// FewerChecks makes rapid try each property 10 times with about 10 steps, and only in the third tier 100 times with 30.
// Call it from init in the tests of a package whose properties are slow. It also calls [FixSeed]. The flags and
// variables of rapid override these numbers.
func FewerChecks() {
	FixSeed()
	for _, name := range []string{"checks", "steps"} {
		if count := flag.Lookup("rapid." + name); count != nil && !isThirdTier() && os.Getenv("RAPID_"+strings.ToUpper(name)) == "" {
			_ = count.Value.Set("10") // it is a number
		}
	}
}
