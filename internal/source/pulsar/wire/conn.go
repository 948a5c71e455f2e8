package wire

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

const (
	clientVersion   = "Ledgerfold"
	protocolVersion = 21
	minProtocol     = 17 // of Pulsar 2.8, the first to answer acknowledgements

	// A frame can exceed the largest message of its broker by its headers.
	defaultMessageBytes = 5 << 20
	maxMessageBytes     = 256 << 20
	framePadding        = 64 << 10
)

// conn is a connection to a broker, or through a proxy to one. A goroutine reads it all the time, and never waits for a
// consumer, because a broker hangs up if a ping or a challenge is not answered at once. It is safe for concurrent use.
type conn struct {
	socket  net.Conn
	name    string // host and port
	login   *Login
	timeout time.Duration

	ctx    context.Context // ends with the connection; its cause says why
	cancel context.CancelCauseFunc
	work   sync.WaitGroup

	writing sync.Mutex

	mu        sync.Mutex
	lastID    int64 // of a request or a consumer
	waiting   map[int64]chan Frame
	consumers map[int64]*Consumer
	token     string // that was sent last
}

// route is where a connection leads.
type route struct {
	host   string // and port
	broker string // behind that host, if it is a proxy
}

// dial connects and logs in.
func dial(ctx context.Context, to route, login *Login, timeout time.Duration) (*conn, error) {
	c := &conn{name: to.host, login: login, timeout: timeout, waiting: make(map[int64]chan Frame), consumers: make(map[int64]*Consumer)}
	var err error
	c.socket, err = (&net.Dialer{Timeout: timeout}).DialContext(ctx, "tcp", to.host)
	if err != nil {
		return nil, orCause(ctx, fmt.Errorf("%w: %w", ErrInterrupted, err))
	}
	if login.TLS != nil {
		config := login.TLS.Clone()
		config.ServerName, _, _ = net.SplitHostPort(to.host)
		c.socket = tls.Client(c.socket, config)
	}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	stop := context.AfterFunc(ctx, func() { c.fail(context.Cause(ctx)) })
	defer stop()
	in := bufio.NewReaderSize(c.socket, 64<<10)
	maxBytes, err := c.handshake(ctx, in, to.broker)
	if err != nil {
		c.fail(err)
		return nil, orCause(ctx, fmt.Errorf("connect to %s: %w", to.host, err))
	}
	c.work.Go(func() { c.fail(c.read(in, maxBytes)) })
	return c, nil
}

// orCause returns why a context has ended, or else err.
func orCause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

// handshake logs in, and returns the size of the largest frame.
func (c *conn) handshake(ctx context.Context, in *bufio.Reader, broker string) (maxBytes int64, _ error) {
	token, err := c.nextToken(ctx)
	if err != nil {
		return 0, err
	}
	const refreshesAuth, asksWithoutCreating = 1, 5
	features := Fields(nil).WithBool(refreshesAuth, true).WithBool(asksWithoutCreating, true)
	body := Fields(nil).WithText(1, clientVersion).WithInt(4, protocolVersion).WithText(5, c.login.method()).WithText(3, token).WithBytes(10, features)
	if broker != "" {
		body = body.WithText(6, broker)
	}
	_ = c.socket.SetDeadline(time.Now().Add(c.timeout)) // if it is closed, the write fails
	var f Frame
	if _, err = c.socket.Write(Frame{Command: Connect, Body: body}.Append(nil)); err == nil {
		f, err = ReadFrame(in, framePadding)
	}
	switch {
	case err != nil:
		return 0, c.explainHandshake(err)
	case f.Command == Error:
		return 0, c.errorOf(f)
	case f.Command != Connected:
		return 0, garbage("it answers a login with command %d", f.Command)
	case f.Body.Int(2) < minProtocol:
		return 0, garbage("it has version %d of the protocol, and version %d (Pulsar 2.8) is needed", f.Body.Int(2), minProtocol)
	}
	return min(max(f.Body.Int(3), defaultMessageBytes), maxMessageBytes) + framePadding, c.socket.SetDeadline(time.Time{})
}

// explainHandshake names the likely cause of an error on a new connection.
func (c *conn) explainHandshake(err error) error {
	const checkPort = "check that this is the binary port of a broker or a proxy, and whether it wants pulsar:// or pulsar+ssl://"
	var alert *net.OpError
	switch {
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return option.Errorf("%w: %w; name its authority with {pulsar-ca}", failure.ErrDenied, err)
	case errors.As(err, &alert) && alert.Op == "remote error":
		return option.Errorf("%w: %w; check {pulsar-cert} and {pulsar-key}", failure.ErrDenied, err)
	case errors.As(err, new(tls.RecordHeaderError)):
		return garbage("%v; %s", err, checkPort)
	case errors.Is(err, failure.ErrProtocol):
		return fmt.Errorf("%w; %s", err, checkPort)
	case errors.As(err, &alert) && alert.Timeout():
		return fmt.Errorf("%w within %s; %s", failure.ErrUnreachable, c.timeout, checkPort)
	}
	return fmt.Errorf("%w: it has hung up (%w); %s", ErrInterrupted, err, checkPort)
}

func (c *conn) nextToken(ctx context.Context) (string, error) {
	if c.login.Token == nil {
		return "", nil
	}
	token, err := c.login.Token(ctx)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.token = token
	return token, err
}

// read dispatches frames until the connection fails.
func (c *conn) read(in *bufio.Reader, maxBytes int64) error {
	for {
		f, err := ReadFrame(in, maxBytes)
		if errors.Is(err, failure.ErrProtocol) {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		if err != nil {
			return c.lost(err)
		}
		switch f.Command {
		case Ping:
			err = c.send(Pong, nil)
		case AuthChallenge:
			c.work.Go(c.answerChallenge) // a new token can take a request
		case Message, CloseConsumer:
			err = c.deliver(f)
		default:
			err = c.answer(f)
		}
		if err != nil {
			return err
		}
	}
}

func (c *conn) lost(err error) error {
	return fmt.Errorf("%w: the connection to %s is lost: %w", ErrInterrupted, c.name, err)
}

func (c *conn) answerChallenge() {
	token, err := c.nextToken(c.ctx)
	if err == nil {
		data := Fields(nil).WithText(1, c.login.method()).WithText(2, token)
		err = c.send(AuthResponse, Fields(nil).WithText(1, clientVersion).WithBytes(2, data).WithInt(3, protocolVersion))
	}
	if err != nil {
		c.fail(err)
	}
}

// deliver gives a frame to its consumer, unless that is closed.
func (c *conn) deliver(f Frame) error {
	c.mu.Lock()
	consumer := c.consumers[f.Body.Int(1)]
	c.mu.Unlock()
	switch at := f.Body.Position(2); {
	case consumer == nil:
	case f.Command == CloseConsumer:
		consumer.interrupt(fmt.Errorf("%w: it has closed the consumer", ErrInterrupted))
	case at.Entry < 0:
		return garbage("%s has sent a message without an id", c.name)
	default:
		consumer.push(Entry{At: at, Data: f.Entry})
	}
	return nil
}

// answer gives a frame to the request that waits for it. Other commands are of no concern to a reader.
func (c *conn) answer(f Frame) error {
	fields, isAnswer := answers[f.Command]
	if !isAnswer {
		return nil
	}
	id := f.Body.Int(fields.request)
	if f.Command == Error && id < 0 { // it is about the connection, as for an expired token
		return c.errorOf(f)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if waiting := c.waiting[id]; waiting != nil {
		delete(c.waiting, id)
		waiting <- f
	}
	return nil
}

// errorOf returns the error in an answer, or nil. A broker can repeat the token in its text.
func (c *conn) errorOf(f Frame) error {
	fields := answers[f.Command]
	if f.Command != Error && !f.Body.Has(fields.code) {
		return nil
	}
	text := f.Body.Text(fields.text)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.token != "" {
		text = strings.ReplaceAll(text, c.token, "***")
	}
	return serverError(f.Body.Int(fields.code), text)
}

func (c *conn) send(command Command, body Fields) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	_ = c.socket.SetWriteDeadline(time.Now().Add(c.timeout)) // if it is closed, the write fails
	if _, err := c.socket.Write(Frame{Command: command, Body: body}.Append(nil)); err != nil {
		c.fail(c.lost(err))
		return context.Cause(c.ctx)
	}
	return nil
}

// request sends a command with a new request id, and returns the body of its answer. A broker does not answer for a
// consumer that it has closed, so the wait also ends with a second context.
func (c *conn) request(ctx, consumer context.Context, command Command, body Fields) (Fields, error) {
	answered := make(chan Frame, 1)
	c.mu.Lock()
	c.lastID++
	id := c.lastID
	c.waiting[id] = answered
	c.mu.Unlock()
	defer func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.waiting, id)
	}()
	if err := c.send(command, body.WithInt(requests[command].idField, id)); err != nil {
		return nil, err
	}
	var f Frame
	select {
	case f = <-answered:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	case <-consumer.Done():
		if len(answered) == 0 {
			return nil, context.Cause(consumer)
		}
		f = <-answered // its error says more than the end of the connection that follows it
	case <-time.After(c.timeout):
		c.fail(fmt.Errorf("%w: %s has left a request unanswered for %s", failure.ErrUnreachable, c.name, c.timeout))
		return nil, context.Cause(c.ctx)
	}
	// Pulsar's proxy refuses a request for partitions with the answer of a lookup.
	isRefusal := f.Command == Error || f.Command == LookupAnswer && c.errorOf(f) != nil
	if !isRefusal && f.Command != requests[command].answer {
		return nil, garbage("%s answers command %d with %d", c.name, command, f.Command)
	}
	return f.Body, c.errorOf(f)
}

// fail ends the connection. Only the first cause counts.
func (c *conn) fail(cause error) {
	c.cancel(cause)
	_ = c.socket.Close() // nothing more is sent
}

// close returns when the goroutines of the connection have ended.
func (c *conn) close() {
	c.fail(net.ErrClosed)
	c.work.Wait()
}
