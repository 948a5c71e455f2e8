//go:build unix

package main

import (
	"os"
	"syscall"
)

// Both fail only if the process has ended.
func pause(p *os.Process)  { _ = p.Signal(syscall.SIGSTOP) }
func resume(p *os.Process) { _ = p.Signal(syscall.SIGCONT) }
