//go:build unix

// Client stands in for the program whose name it has, and lets a worker run the command. See package warm.
package main

import (
	"os"
	"path"
	"syscall"

	"github.com/ledgerfold/ledgerfold/internal/test/warm/wire"
)

func main() {
	code, err := run()
	if err != nil {
		os.Stderr.WriteString("run " + os.Args[0] + " in a worker: " + err.Error() + "\n")
		code = 125 // no program of ours has this code
	}
	os.Exit(code)
}

func run() (code int, err error) {
	self, err := os.Executable()
	if err != nil {
		return 0, err
	}
	args := append([]string{path.Base(self)}, os.Args[1:]...)
	if isFileSizeLimited() {
		return 0, syscall.Exec(self+".real", args, os.Environ())
	}
	folder, err := os.Getwd()
	if err != nil {
		return 0, err
	}
	socket, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM, 0)
	if err != nil {
		return 0, err
	}
	if err := syscall.Connect(socket, &syscall.SockaddrUnix{Name: path.Join(path.Dir(self), "socket")}); err != nil {
		return 0, err
	}
	if err := wire.Send(socket, wire.Command{Folder: folder, Args: args, Env: os.Environ(), Streams: []int{0, 1, 2}}); err != nil {
		return 0, err
	}
	var reply [1]byte
	err = wire.Read(socket, reply[:])
	return int(reply[0]), err
}

// isFileSizeLimited reports whether ulimit -f is in effect. A worker could not lift that limit again.
func isFileSizeLimited() bool {
	var limit syscall.Rlimit
	return syscall.Getrlimit(syscall.RLIMIT_FSIZE, &limit) == nil && limit.Cur < 1<<40
}
