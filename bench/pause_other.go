//go:build !unix

package main

import "os"

// A process cannot be paused here, so it runs beside the other job.
func pause(*os.Process)  {}
func resume(*os.Process) {}
