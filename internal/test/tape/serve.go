package tape

import (
	"bufio"
	"context"
	"io"
	"net"
	"sync"
)

// Serve returns a port on 127.0.0.1 that answers as the server has, for the rest of the test. A recording passes each request on
// to the real server, whose port on that host is serverPort. Its connections must not be encrypted.
func (tape *Tape) Serve(protocol Protocol, serverPort string) (port string) {
	tape.t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(tape.t, err)
	var connections sync.WaitGroup
	connections.Go(func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			connections.Go(func() { tape.answer(client, protocol, serverPort) })
		}
	})
	tape.t.Cleanup(func() {
		_ = listener.Close()
		connections.Wait()
	})
	_, port, _ = net.SplitHostPort(listener.Addr().String())
	return port
}

// connection is that of a client.
type connection struct {
	*Tape
	client   net.Conn
	requests *bufio.Reader
	protocol Protocol
	openedIn int // a step
}

func (tape *Tape) answer(client net.Conn, protocol Protocol, serverPort string) {
	defer client.Close()
	stop := context.AfterFunc(tape.t.Context(), func() { _ = client.Close() })
	defer stop()
	c := connection{tape, client, bufio.NewReader(client), protocol, tape.currentStep()}
	if IsRecording() {
		c.record(serverPort)
		return
	}
	c.replay()
}

// A connection begins with an empty request, to which the server may reply with a greeting.
func (c connection) replay() {
	var current request
	for isFirst := true; ; isFirst = false {
		reply, isKnown := c.reply(c.key(c.openedIn, current.meaning), current.meaning)
		if !isKnown {
			return
		}
		if _, err := c.client.Write(reply); err != nil {
			return
		}
		next, err := c.protocol(c.requests, isFirst)
		if err != nil {
			return
		}
		current = next
	}
}

// record takes all that the server sends before the next request for the reply to the last one.
func (c connection) record(serverPort string) {
	server, err := net.Dial("tcp", net.JoinHostPort("127.0.0.1", serverPort))
	if err != nil {
		c.t.Error(err)
		return
	}
	replies := &recorder{connection: c}
	replies.begin(nil)
	var copying sync.WaitGroup
	copying.Go(func() { _, _ = io.Copy(io.MultiWriter(replies, c.client), server) })
	defer copying.Wait()
	defer server.Close()
	for isFirst := true; ; isFirst = false {
		next, err := c.protocol(c.requests, isFirst)
		if err != nil {
			return
		}
		replies.begin(next.meaning)
		if _, err := server.Write(next.bytes); err != nil {
			return
		}
	}
}

// recorder keeps what is written to it as the reply to the current request.
type recorder struct {
	connection
	mutex      sync.Mutex
	currentKey string
	received   []byte
}

func (r *recorder) begin(meaning []byte) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.currentKey, r.received = r.key(r.openedIn, meaning), nil
	r.keep(r.currentKey, nil)
}

func (r *recorder) Write(data []byte) (int, error) {
	r.mutex.Lock()
	defer r.mutex.Unlock()
	r.received = append(r.received, data...)
	r.keep(r.currentKey, r.received)
	return len(data), nil
}
