// Gate has the parts of .ci/run that are too involved for a shell script.
//
//	go test -json -exec 'gate measure' ./... | gate report -to-second FILE -to-third OTHER
//	LEDGERFOLD_TEST_PEERS=1 go test -json -run ... | gate report -strict -expect FILE -to-third ANOTHER
//	go test -toolexec 'gate link-once FOLDER' ./...
//	gate reached COMMIT
//
// Report turns the output of "go test -json" into the usual line for each package, the logs of failed tests, the slowest
// tests, and the CPU time that measure has found for each package.
//
// Report also keeps the tiers from repeating or losing a test. The first tier notes each test that it has skipped or run without
// its peer. The second tier runs only those, and fails if one of them has not run, or if a test skips without
// belonging to the third tier. Each line of the files has a package and a test, with a space between them.
//
// Link-once passes the test programs of one tier on to the next, which saves linking them again.
//
// Reached prints the packages whose tests can be affected by the changes since a commit.
package main

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"strings"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "gate:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	switch {
	case len(args) >= 1 && args[0] == "report":
		return runReport(args[1:])
	case len(args) >= 2 && args[0] == "measure":
		return measure(args[1], args[2:])
	case len(args) >= 3 && args[0] == "link-once":
		return linkOnce(args[1], args[2], args[3:])
	case len(args) == 2 && args[0] == "reached":
		return printReached(os.Stdout, ".", args[1])
	}
	return errors.New("want report [FLAGS], measure PROGRAM [ARGUMENTS], link-once FOLDER TOOL [ARGUMENTS], or reached COMMIT")
}

func runReport(args []string) error {
	flags := flag.NewFlagSet("gate report", flag.ExitOnError)
	isStrict := flags.Bool("strict", false, "fail on a skip, unless the test belongs to the third tier")
	expectFile := flags.String("expect", "", "`file` with tests that must run")
	filter := flags.String("filter", "", "the `pattern` of go test -run; each of its alternatives must match a test")
	secondFile := flags.String("to-second", "", "write the tests that have left work to the second tier into this `file`; without it, none may")
	thirdFile := flags.String("to-third", "", "the same `file` for the third tier")
	_ = flags.Parse(args) // it exits after an error

	r := newReport(os.Stdout, *isStrict)
	if err := r.read(os.Stdin); err != nil {
		return err
	}
	r.printSummary()
	r.expectMatches(*filter)
	if *expectFile != "" {
		text, err := os.ReadFile(*expectFile)
		if err != nil {
			return err
		}
		r.expect(string(text))
	}
	if len(r.faults) > 0 {
		return errors.Join(r.faults...) // a failed run may have ended early, so its lists would be incomplete
	}
	return errors.Join(writeList(*secondFile, r.toSecond), writeList(*thirdFile, r.toThird))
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
