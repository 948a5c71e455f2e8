// Gate turns the output of "go test -json" into the report of .ci/run: the usual line for each package, the logs of
// failed tests, and the slowest tests.
//
//	go test -json ./... | gate -to-second FILE -to-third OTHER
//	LEDGERFOLD_TEST_PEERS=1 go test -json -run ... | gate -strict -expect FILE -to-third ANOTHER
//
// It also keeps the tiers from repeating or losing a test. The first tier notes each test that it has skipped or run without
// its peer. The second tier runs only those, and fails if one of them has not run, or if a test skips without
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
	toSecond := flag.String("to-second", "", "write the tests that have left work to the second tier into this `file`; without it, none may")
	toThird := flag.String("to-third", "", "the same `file` for the third tier")
	flag.Parse()
	if err := run(*isStrict, *expect, *toSecond, *toThird); err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func run(isStrict bool, expectFile, secondFile, thirdFile string) error {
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
	if len(r.faults) > 0 {
		return errors.Join(r.faults...) // a failed run may have ended early, so its lists would be incomplete
	}
	return errors.Join(writeList(secondFile, r.toSecond), writeList(thirdFile, r.toThird))
}

// writeList writes the tests that are left to a tier. Without a file, there must be none.
func writeList(file string, left tests) error {
	switch {
	case file != "":
		return os.WriteFile(file, []byte(left.String()), 0o644)
	case len(left) > 0:
		return fmt.Errorf("no later tier runs these tests:\n%s", strings.TrimSpace(left.String()))
	}
	return nil
}
