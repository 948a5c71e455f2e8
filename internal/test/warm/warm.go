// Package warm runs the command lines of tests in processes that are already running. Starting a program of this size
// costs several times as much as a small command does, and the tests run thousands of commands.
//
// A command cannot run in the process of the test, because parallel tests would share one environment and one working
// folder. So each command has a worker to itself, which is another process of the test binary and is reused afterwards:
//
//	test or shell --starts--> client --arguments, variables, folder, streams--> pool --> idle worker
//	                          client <--------------- exit code --------------- pool <-- worker
//
// The client is a tiny program that has the name of the real one, so scripts and shells need no change. A worker is
// reused only if its command has left no goroutine behind.
//
// A signal to the client ends the command a moment later, and never gracefully. Tests of signals, kills, terminals and
// memory therefore start the real program, which is on PATH. So does a client under ulimit -f.
package warm

import (
	"os"
	"path/filepath"
	"slices"
)

// clients is the folder of the clients, and programs has their names. Both are empty unless [Main] runs the tests.
var (
	clients  string
	programs []string
)

// Program returns the path of the client for a program of [Main]. It returns any other name unchanged.
func Program(name string) string {
	if slices.Contains(programs, name) {
		return filepath.Join(clients, name)
	}
	return name
}

// PATH returns a value for that variable, with which a script or a shell finds the clients before the real programs.
func PATH() string {
	if clients == "" {
		return os.Getenv("PATH")
	}
	return clients + string(os.PathListSeparator) + os.Getenv("PATH")
}
