package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// usage is what the tests of a package have used, in seconds. It includes the programs that they have waited for.
type usage struct{ user, system, wall float64 }

func (u usage) cpu() float64 { return u.user + u.system }

// usageFormat is that of the line with which measure tells the report a usage.
const usageFormat = "gate: user %f system %f wall %f\n"

func parseUsage(line string) (u usage, ok bool) {
	_, err := fmt.Sscanf(line, usageFormat, &u.user, &u.system, &u.wall)
	return u, err == nil
}

// measure runs a test binary for "go test -exec", and prints its usage.
func measure(binary string, args []string) error {
	// With -exec, go test no longer asks the binary for the log of its inputs, and caches no result without that log. It
	// still looks for the log beside the binary.
	if !slices.ContainsFunc(args, func(arg string) bool { return strings.HasPrefix(arg, "-test.count=") }) {
		args = slices.Insert(args, 0, "-test.testlogfile="+filepath.Join(filepath.Dir(binary), "testlog.txt"))
	}
	cmd := exec.Command(binary, args...)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.Env = slices.DeleteFunc(os.Environ(), isForCompiler)
	start := time.Now()
	if err := cmd.Start(); err != nil {
		return err
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGQUIT, syscall.SIGTERM) // go test asks a binary that hangs for its stacks
	go func() {
		for s := range signals {
			_ = cmd.Process.Signal(s)
		}
	}()
	err := cmd.Wait()
	if _, hasFailed := errors.AsType[*exec.ExitError](err); err == nil || hasFailed {
		state := cmd.ProcessState
		fmt.Printf(usageFormat, state.UserTime().Seconds(), state.SystemTime().Seconds(), time.Since(start).Seconds())
	}
	return err
}

// isForCompiler reports whether .ci/run has set a variable to speed up the build. Tests keep the defaults, because some measure memory.
func isForCompiler(variable string) bool {
	return strings.HasPrefix(variable, "GOGC=") || strings.HasPrefix(variable, "GOMEMLIMIT=")
}
