package server

import (
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pacedConn is the socket of a replication connection, below TLS.
//
// Postgres sends each change as a packet of its own. A reader that keeps up is woken for each one, which costs both sides several times
// as much as the change itself. So before a read, the socket may fill for a moment. A sleep would not do: the runtime's poller would
// still be woken by each packet, and a fast stream would have to wait. The socket's low-water mark prevents both.
//
// A message is delayed by maxGathering at most, and so is the end of a read whose deadline has passed.
type pacedConn struct {
	net.Conn
	raw   syscall.RawConn
	reads int

	buffer []byte // TLS asks for only a few records at a time
	unread []byte
}

const (
	maxGathering = 5 * time.Millisecond
	gatherBytes  = 128 << 10

	// promptReads is how many reads do not wait. They are enough for the login, and for a cycle with few changes.
	promptReads = 64
)

// paced returns the connection to use for a stream. Only TCP has a low-water mark.
func paced(conn net.Conn) net.Conn {
	socket, isTCP := conn.(*net.TCPConn)
	if !isTCP {
		return conn
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return conn
	}
	return &pacedConn{Conn: conn, raw: raw}
}

func (c *pacedConn) Read(p []byte) (int, error) {
	if c.reads < promptReads {
		c.reads++
		return c.Conn.Read(p)
	}
	if len(c.unread) == 0 {
		if err := c.fill(); err != nil {
			return 0, err
		}
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *pacedConn) fill() error {
	if c.buffer == nil {
		c.buffer = make([]byte, 2*gatherBytes)
	}
	if err := c.gather(); err != nil {
		return err
	}
	n, err := c.Conn.Read(c.buffer)
	c.unread = c.buffer[:n]
	return err // a socket returns either bytes or an error
}

// gather waits until the socket has gatherBytes, or maxGathering is over. It fails only if the mark stays raised, which would keep the
// last messages from waking the reader.
func (c *pacedConn) gather() (err error) {
	_ = c.raw.Control(func(fd uintptr) { // the read reports a closed socket
		if unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, gatherBytes) != nil {
			return
		}
		_, _ = unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, int(maxGathering.Milliseconds())) // a signal only ends it early
		err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_RCVLOWAT, 1)
	})
	return err
}
