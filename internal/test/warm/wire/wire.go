//go:build unix

// Package wire has the messages between the client, the pool and the workers of package warm. It imports little, so that the
// client starts quickly.
package wire

import (
	"encoding/binary"
	"errors"
	"io"
	"strconv"
	"strings"
	"syscall"
)

// Command is a command line with its surroundings.
type Command struct {
	Folder  string
	Args    []string // the first is the name of the program
	Env     []string
	Streams []int // the descriptors of standard input, output and error
}

const sizeBytes = 4

// Send writes a command to a blocking Unix socket. The receiver gets duplicates of the streams.
func Send(socket int, c Command) error {
	fields := append([]string{c.Folder, strconv.Itoa(len(c.Args))}, c.Args...)
	body := []byte(strings.Join(append(fields, c.Env...), "\x00"))
	size := binary.BigEndian.AppendUint32(nil, uint32(len(body)))
	if err := syscall.Sendmsg(socket, size, syscall.UnixRights(c.Streams...), nil, 0); err != nil {
		return err
	}
	return Write(socket, body)
}

// Receive reads a command from a blocking Unix socket. The caller closes its streams. The error is io.EOF if the peer has left.
func Receive(socket int) (Command, error) {
	size, streams, err := receiveHeader(socket)
	if err != nil {
		return Command{}, err
	}
	body := make([]byte, size)
	if err := Read(socket, body); err != nil {
		Command{Streams: streams}.Close()
		return Command{}, err
	}
	fields := strings.Split(string(body), "\x00")
	args, err := strconv.Atoi(fields[1])
	return Command{Folder: fields[0], Args: fields[2 : 2+args], Env: fields[2+args:], Streams: streams}, err
}

func receiveHeader(socket int) (size uint32, streams []int, err error) {
	header, control := make([]byte, sizeBytes), make([]byte, syscall.CmsgSpace(3*4))
	// Wait without the lock below, which keeps every other goroutine from starting a process.
	for err = syscall.EINTR; errors.Is(err, syscall.EINTR); {
		_, _, err = syscall.Recvfrom(socket, header[:1], syscall.MSG_PEEK)
	}
	// A process that is started before the streams are marked would inherit them, and keep another test's pipes open.
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	n, controlBytes, _, _, err := syscall.Recvmsg(socket, header, control, 0)
	if err != nil {
		return 0, nil, err
	}
	messages, err := syscall.ParseSocketControlMessage(control[:controlBytes])
	if err != nil || n < sizeBytes || len(messages) != 1 {
		return 0, nil, io.EOF
	}
	streams, err = syscall.ParseUnixRights(&messages[0])
	for _, stream := range streams {
		syscall.CloseOnExec(stream)
	}
	return binary.BigEndian.Uint32(header), streams, err
}

// Close closes the streams of a received command.
func (c Command) Close() {
	for _, stream := range c.Streams {
		_ = syscall.Close(stream)
	}
}

// Read fills p from a blocking descriptor.
func Read(descriptor int, p []byte) error { return transfer(syscall.Read, descriptor, p) }

// Write writes all of p to a blocking descriptor.
func Write(descriptor int, p []byte) error { return transfer(syscall.Write, descriptor, p) }

func transfer(call func(int, []byte) (int, error), descriptor int, p []byte) error {
	for len(p) > 0 {
		n, err := call(descriptor, p)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return err
		case n == 0:
			return io.EOF
		default:
			p = p[n:]
		}
	}
	return nil
}
