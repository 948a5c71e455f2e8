// Gate turns the output of "go test -json" into the report of .ci/run: the usual line for each package, the logs of
// failed tests, and the slowest tests.
//
//	go test -json ./... | gate -left FILE
//	LEDGERFOLD_TEST_PEERS=1 go test -json -run ... | gate -strict -expect FILE -left OTHER
//
// It also keeps the tiers from repeating or losing a test. The first tier notes each test that it has skipped or run at
// less depth. The second tier runs only those, and fails if one of them has not run, or if a test skips without
// belonging to the third tier. Each line of the files has a package and a test, with a space between them.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	isStrict := flag.Bool("strict", false, "fail on a skip, unless the test belongs to the third tier")
	expect := flag.String("expect", "", "`file` with tests that must run")
	left := flag.String("left", "", "write the tests that have left work to a later tier into this `file`; without it, none may")
	flag.Parse()
	if err := run(*isStrict, *expect, *left); err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func run(isStrict bool, expectFile, leftFile string) error {
	r := newReport(os.Stdout, isStrict)
	if err := r.read(os.Stdin); err != nil {
		return err
	}
	r.printSummary()
	if expectFile != "" {
		text, err := os.ReadFile(expectFile)
		if err != nil {
			return err
		}
		r.expect(string(text))
	}
	left := r.left()
	if leftFile == "" && left != "" {
		r.faults = append(r.faults, fmt.Errorf("no later tier runs these tests:\n%s", strings.TrimSpace(left)))
	}
	if len(r.faults) > 0 || leftFile == "" {
		return errors.Join(r.faults...) // a failed run may have ended early, so its list would be incomplete
	}
	return os.WriteFile(leftFile, []byte(left), 0o644)
}
