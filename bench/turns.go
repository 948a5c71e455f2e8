package main

import (
	"os/exec"
	"time"
)

// turnTaker is a process that runs only in the turns that it is given. The speed of a shared machine drifts by a fifth within a
// minute, so two long jobs can be compared only if they take turns.
type turnTaker struct {
	cmd   *exec.Cmd
	ended chan struct{}

	usage usage // set before ended is closed; its wall time includes the pauses
	err   error
}

// startPaused starts a command and pauses it. The context of the command ends it also while it is paused.
func startPaused(cmd *exec.Cmd) (*turnTaker, error) {
	wait, err := start(cmd)
	if err != nil {
		return nil, err
	}
	t := &turnTaker{cmd: cmd, ended: make(chan struct{})}
	go func() {
		t.usage, t.err = wait()
		close(t.ended)
	}()
	pause(cmd.Process)
	return t, nil
}

// runFor lets the process run for a time, or until it ends.
func (t *turnTaker) runFor(d time.Duration) {
	resume(t.cmd.Process)
	select {
	case <-time.After(d):
		pause(t.cmd.Process)
	case <-t.ended:
	}
}

// runToEnd returns what the process has used in all turns.
func (t *turnTaker) runToEnd() (usage, error) {
	resume(t.cmd.Process)
	<-t.ended
	return t.usage, t.err
}
