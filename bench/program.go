package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"time"
)

// build builds a command and returns the path of the program, which is in dir.
func build(ctx context.Context, dir, command string) (string, error) {
	program := filepath.Join(dir, filepath.Base(command))
	cmd := exec.CommandContext(ctx, "go", "build", "-C", command, "-o", program, ".")
	if out, err := cmd.CombinedOutput(); err != nil {
		return "", fmt.Errorf("build %s: %w\n%s", command, err, out)
	}
	return program, nil
}

// usage is what a program has used.
type usage struct {
	peak      size // of memory
	wall, cpu seconds
}

// finish runs cmd.
//
// The kernel's own peak of an ended process is of no use: it counts the memory of this
// process, which the child shares until its program is loaded.
func finish(cmd *exec.Cmd) (usage, error) {
	wait, err := start(cmd)
	if err != nil {
		return usage{}, err
	}
	return wait()
}

// start starts cmd, and returns the function that waits for its end.
func start(cmd *exec.Cmd) (wait func() (usage, error), _ error) {
	cmd.Stderr = os.Stderr
	began := time.Now()
	if err := cmd.Start(); err != nil {
		return nil, fmt.Errorf("%v: %w", cmd.Args, err)
	}
	return func() (usage, error) { return await(cmd, began) }, nil
}

func await(cmd *exec.Cmd, began time.Time) (usage, error) {
	stop, peak := make(chan struct{}), make(chan size)
	go func() { peak <- watchPeak(cmd.Process.Pid, stop) }()
	err := cmd.Wait()
	u := usage{wall: seconds(time.Since(began))}
	close(stop)
	u.peak = <-peak
	if err != nil {
		return usage{}, fmt.Errorf("%v: %w", cmd.Args, err)
	}
	u.cpu = seconds(cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime())
	return u, nil
}

var peakPattern = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// watchPeak returns the peak memory of a process. It misses what the process allocates in
// its last milliseconds.
func watchPeak(pid int, stop <-chan struct{}) (peak size) {
	for pause := 5 * time.Millisecond; ; pause = min(pause+pause/8, 50*time.Millisecond) { // each look takes CPU from it
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		if m := peakPattern.FindSubmatch(status); m != nil {
			kib, _ := strconv.ParseInt(string(m[1]), 10, 64)
			peak = max(peak, size(kib<<10))
		}
		select {
		case <-stop:
			return peak
		case <-time.After(pause):
		}
	}
}

func medianUsage(list []usage) usage {
	return usage{
		median(list, func(u usage) size { return u.peak }),
		median(list, func(u usage) seconds { return u.wall }),
		median(list, func(u usage) seconds { return u.cpu }),
	}
}
