package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/test/tier"
)

// event is a line of "go test -json"; see "go doc cmd/test2json".
type event struct {
	Action, Package, Test, Output string
	Elapsed                       float64 // seconds
}

// name is that of a test or subtest.
type name struct{ pkg, test string }

func (n name) String() string { return n.pkg + " " + n.test }

func (n name) topLevel() name {
	test, _, _ := strings.Cut(n.test, "/")
	return name{n.pkg, test}
}

// tests is a set of tests or subtests.
type tests map[name]bool

// String has a line for each.
func (set tests) String() string {
	var list strings.Builder
	for _, n := range slices.SortedFunc(maps.Keys(set), byName) {
		fmt.Fprintln(&list, n)
	}
	return list.String()
}

// report follows one run of go test.
type report struct {
	out      io.Writer
	isStrict bool

	logs     map[name][]string // of the tests that have not ended
	subtests map[name]float64  // the seconds that the subtests of such a test have taken
	seconds  map[name]float64  // of the top-level tests that have ended
	counts   map[string]int    // of tests and subtests, by their last action
	usages   map[string]usage  // by package; a cached result has none
	toSecond tests             // that have left work to the second tier
	toThird  tests
	faults   []error
}

func newReport(out io.Writer, isStrict bool) *report {
	return &report{
		out: out, isStrict: isStrict,
		logs: map[name][]string{}, subtests: map[name]float64{}, seconds: map[name]float64{}, counts: map[string]int{},
		usages: map[string]usage{}, toSecond: tests{}, toThird: tests{},
	}
}

func (r *report) read(in io.Reader) error {
	for events := json.NewDecoder(in); ; {
		var e event
		err := events.Decode(&e)
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return fmt.Errorf("read the output of go test -json: %w", err)
		}
		if used, isUsage := parseUsage(e.Output); isUsage {
			r.usages[e.Package] = used
		} else if e.Test == "" {
			r.addOfPackage(e)
		} else {
			r.addOfTest(e)
		}
	}
	if len(r.counts) == 0 {
		r.faults = append(r.faults, errors.New("no test has run"))
	}
	return nil
}

func (r *report) addOfPackage(e event) {
	if e.Output != "PASS\n" {
		fmt.Fprint(r.out, e.Output)
	}
	if isResult := strings.HasPrefix(e.Output, "ok "); isResult && strings.Contains(e.Output, "\t(cached)") {
		r.forgetTimes(e.Package)
	}
	if strings.HasPrefix(e.Output, "testing: warning: no tests to run") {
		r.faults = append(r.faults, fmt.Errorf("no test of %s matches the filter", e.Package))
	}
	if e.Action != "fail" {
		return
	}
	// After a panic or a timeout, the cause is in the log of a test that has not ended.
	for _, n := range slices.SortedFunc(maps.Keys(r.logs), byName) {
		if n.pkg == e.Package {
			r.printLog(n)
		}
	}
	r.faults = append(r.faults, fmt.Errorf("%s has failed", e.Package))
}

// forgetTimes drops the times of a package, which are those of the run whose result was cached.
func (r *report) forgetTimes(pkg string) {
	delete(r.usages, pkg)
	for n := range r.seconds {
		if n.pkg == pkg {
			r.seconds[n] = 0
		}
	}
}

// fewerChecks matches what rapid logs for a property that tier.FewerChecks has shortened from its 100 cases.
var fewerChecks = regexp.MustCompile(`\[rapid\] OK, passed \d\d? tests`)

func (r *report) addOfTest(e event) {
	n := name{e.Package, e.Test}
	switch e.Action {
	case "output":
		if !strings.HasPrefix(e.Output, "=== ") {
			r.logs[n] = append(r.logs[n], e.Output)
		}
		if strings.Contains(e.Output, tier.MoreInSecond) {
			r.toSecond[n.topLevel()] = true // subtests may depend on each other, so the second tier repeats the whole test
		}
		if strings.Contains(e.Output, tier.MoreInThird) || (fewerChecks.MatchString(e.Output) && !r.toSecond[n.topLevel()]) {
			r.toThird[n.topLevel()] = true
		}
		return
	case "pass":
	case "fail":
		r.printLog(n)
	case "skip":
		r.addSkip(n)
	default:
		return
	}
	r.counts[e.Action]++
	seconds := max(e.Elapsed, r.subtests[n]) // the time of a test lacks that of its parallel subtests
	if end := strings.LastIndex(n.test, "/"); end >= 0 {
		r.subtests[name{n.pkg, n.test[:end]}] += seconds
	} else {
		r.seconds[n] = seconds
	}
	delete(r.logs, n)
	delete(r.subtests, n)
}

func (r *report) addSkip(n name) {
	isThird := slices.ContainsFunc(r.logs[n], func(line string) bool { return strings.Contains(line, tier.OnlyInThird) })
	switch {
	case isThird:
		r.toThird[n] = true
	case !r.isStrict:
		r.toSecond[n.topLevel()] = true
	default:
		r.printLog(n)
		r.faults = append(r.faults, fmt.Errorf("%s was skipped", n))
	}
}

func (r *report) printLog(n name) {
	fmt.Fprintf(r.out, "=== %s\n%s", n, strings.Join(r.logs[n], ""))
}

// expect notes a fault for each test of a list that has not run.
func (r *report) expect(list string) {
	for line := range strings.Lines(list) {
		pkg, test, _ := strings.Cut(strings.TrimSpace(line), " ")
		if _, hasRun := r.seconds[name{pkg, test}]; !hasRun {
			r.faults = append(r.faults, fmt.Errorf("%s %s has not run", pkg, test))
		}
	}
}

// expectMatches notes a fault for each alternative of a pattern, such as "Cores|AtOnce", that matches no test that has run.
func (r *report) expectMatches(filter string) {
	ran := slices.Collect(maps.Keys(r.seconds))
	for alternative := range strings.SplitSeq(filter, "|") {
		pattern, err := regexp.Compile(alternative)
		if err != nil {
			r.faults = append(r.faults, fmt.Errorf("read the filter: %w", err))
		} else if alternative != "" && !slices.ContainsFunc(ran, func(n name) bool { return pattern.MatchString(n.test) }) {
			r.faults = append(r.faults, fmt.Errorf("%s in the filter matches no test", alternative))
		}
	}
}

func (r *report) printSummary() {
	r.printSlowest()
	r.printUsages()
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.counts["pass"], r.counts["fail"], r.counts["skip"])
}

func (r *report) printUsages() {
	costliest := slices.SortedFunc(maps.Keys(r.usages), func(a, b string) int {
		return cmp.Or(cmp.Compare(r.usages[b].cpu(), r.usages[a].cpu()), strings.Compare(a, b))
	})
	var total usage
	fmt.Fprintf(r.out, "CPU seconds by package, without building and linking:\n%7s %7s %7s\n", "CPU", "system", "elapsed")
	for _, pkg := range costliest {
		used := r.usages[pkg]
		fmt.Fprintf(r.out, "%7.1f %7.1f %7.1f  %s\n", used.cpu(), used.system, used.wall, pkg)
		total.user += used.user
		total.system += used.system
	}
	fmt.Fprintf(r.out, "%7.1f %7.1f %7s  all %d packages that have run\n", total.cpu(), total.system, "", len(costliest))
}

func (r *report) printSlowest() {
	const shown = 20
	slowest := slices.SortedFunc(maps.Keys(r.seconds), func(a, b name) int {
		return cmp.Or(cmp.Compare(r.seconds[b], r.seconds[a]), byName(a, b))
	})
	fmt.Fprintln(r.out, "the slowest tests, with their subtests:")
	for _, n := range slowest[:min(shown, len(slowest))] {
		fmt.Fprintf(r.out, "%7.1f s  %s\n", r.seconds[n], n)
	}
}

func byName(a, b name) int { return strings.Compare(a.String(), b.String()) }
