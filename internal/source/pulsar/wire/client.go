package wire

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Client has the connections to one cluster, which it opens when they are needed. It is safe for concurrent use. Hosts must be
// set, and the caller closes it.
type Client struct {
	Hosts []string // with their ports; any of them answers lookups
	Login Login

	// Timeout bounds each wait for a broker, and how long a topic that moves is looked up again. It is 30 seconds when 0.
	Timeout time.Duration

	mu    sync.Mutex
	conns map[route]*conn
	host  int // index of the one that has answered last
}

// Patience returns the Timeout that holds.
func (c *Client) Patience() time.Duration { return cmp.Or(c.Timeout, 30*time.Second) }

// Close ends all connections, and so all consumers.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, open := range c.conns {
		open.close()
	}
	c.conns = nil
}

// connect returns a connection that has not failed so far.
func (c *Client) connect(ctx context.Context, to route) (*conn, error) {
	c.mu.Lock()
	known := c.conns[to]
	c.mu.Unlock()
	if known != nil && known.ctx.Err() == nil {
		return known, nil
	}
	opened, err := dial(ctx, to, &c.Login, c.Patience())
	if err != nil {
		return nil, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if other := c.conns[to]; other != known { // another goroutine was faster
		opened.close()
		return cmp.Or(other, opened), nil
	}
	if c.conns == nil {
		c.conns = make(map[route]*conn)
	}
	c.conns[to] = opened
	return opened, nil
}

// service returns a connection to one of the Hosts.
func (c *Client) service(ctx context.Context) (open *conn, err error) {
	c.mu.Lock()
	first := c.host
	c.mu.Unlock()
	for i := range c.Hosts {
		host := (first + i) % len(c.Hosts)
		if open, err = c.connect(ctx, route{host: c.Hosts[host]}); !errors.Is(err, failure.ErrUnreachable) {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.host = host
			break
		}
	}
	return open, err
}

// Retry calls work again while it is interrupted, until the Timeout is over. If no broker was ever reached, the address is
// likely wrong, and it gives up much sooner.
func (c *Client) Retry(ctx context.Context, work func() error) error {
	var waited time.Duration
	for pause := c.Patience() / 1000; ; pause = min(2*pause, c.Patience()/30) {
		began := time.Now()
		err := work()
		waited += pause + time.Since(began)
		if !errors.Is(err, ErrInterrupted) || waited > c.Patience() || !c.hasConnected() && waited > c.Patience()/15 {
			return err
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(pause):
		}
	}
}

func (c *Client) hasConnected() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.conns) > 0
}

// ask sends a request that any broker can answer.
func (c *Client) ask(ctx context.Context, command Command, body Fields) (answer Fields, _ error) {
	err := c.Retry(ctx, func() error {
		open, err := c.service(ctx)
		if err == nil {
			answer, err = open.request(ctx, open.ctx, command, body)
		}
		return err
	})
	return answer, err
}

// maxPartitions is far more than any cluster has for one topic.
const maxPartitions = 100_000

// Partitions returns how many partitions a topic has, or 0 if it is not partitioned. It never creates the topic.
// An old broker also answers 0 for a topic that does not exist.
func (c *Client) Partitions(ctx context.Context, topic string) (int, error) {
	const mayCreate = 6
	answer, err := c.ask(ctx, Partitions, Fields(nil).WithText(1, topic).WithBool(mayCreate, false))
	if n := answer.Int(1); err == nil && (n < 0 || n > maxPartitions) {
		err = garbage("the topic has %d partitions", n)
	}
	if err != nil {
		return 0, fmt.Errorf("look up %s: %w", topic, err)
	}
	return int(answer.Int(1)), nil
}

// Topics returns the full names of the persistent topics in a namespace, such as public/default. Each partition is listed.
func (c *Client) Topics(ctx context.Context, namespace string) (names []string, _ error) {
	answer, err := c.ask(ctx, Topics, Fields(nil).WithText(2, namespace))
	if err != nil {
		return nil, fmt.Errorf("list the topics of %s: %w", namespace, err)
	}
	for _, name := range answer.List(2) {
		names = append(names, string(name))
	}
	return names, nil
}

// Schema is a version of the schema of a topic.
type Schema struct {
	Type       string // as SchemaType of Pulsar's Java client names it; empty if it is bytes, or unknown here
	Definition []byte
	Properties map[string]string
}

var schemaTypes = map[int64]string{
	1: "STRING", 2: "JSON", 3: "PROTOBUF", 4: "AVRO", 5: "BOOLEAN", 6: "INT8", 7: "INT16", 8: "INT32", 9: "INT64", 10: "FLOAT",
	11: "DOUBLE", 12: "DATE", 13: "TIME", 14: "TIMESTAMP", 15: "KEY_VALUE", 20: "PROTOBUF_NATIVE",
}

// Schema returns the version that an entry names, or the latest one for nil. The error is ErrNoTopic if there is none.
func (c *Client) Schema(ctx context.Context, topic string, version []byte) (Schema, error) {
	request := Fields(nil).WithText(2, topic)
	if version != nil {
		request = request.WithBytes(3, version)
	}
	answer, err := c.ask(ctx, GetSchema, request)
	if err != nil {
		return Schema{}, fmt.Errorf("get version %s of the schema of %s: %w", VersionText(version), topic, err)
	}
	found := answer.Bytes(4)
	s := Schema{Type: schemaTypes[found.Int(4)], Definition: found.Bytes(3), Properties: make(map[string]string)}
	for _, property := range found.List(5) {
		s.Properties[property.Text(1)] = property.Text(2)
	}
	return s, nil
}

// VersionText returns a version of a schema as pulsar-admin prints it.
func VersionText(version []byte) string {
	if version == nil {
		return "latest"
	}
	return new(big.Int).SetBytes(version).String()
}

const maxRedirects = 20

// owner returns a connection to the broker that serves a topic.
func (c *Client) owner(ctx context.Context, topic string) (*conn, error) {
	const connect, isAuthoritative, isProxied = 1, 5, 8
	service, err := c.service(ctx)
	if err != nil {
		return nil, err
	}
	asked, authoritative := service, false
	for range maxRedirects {
		answer, err := asked.request(ctx, asked.ctx, Lookup, Fields(nil).WithText(1, topic).WithBool(3, authoritative))
		if err != nil {
			return nil, err
		}
		var to route
		to.host, err = c.hostIn(answer)
		if err != nil {
			return nil, err
		}
		if answer.Int(isProxied) != 0 {
			to = route{host: service.name, broker: to.host}
		}
		if asked, err = c.connect(ctx, to); err != nil || answer.Int(3) == connect {
			return asked, err
		}
		authoritative = answer.Int(isAuthoritative) != 0
	}
	return nil, fmt.Errorf("%w: it has redirected the lookup %d times", ErrInterrupted, maxRedirects)
}

// hostIn returns the broker that a lookup names. A client with TLS never goes on without it.
func (c *Client) hostIn(answer Fields) (string, error) {
	address := answer.Text(1)
	if c.Login.TLS != nil {
		address = answer.Text(2)
	}
	u, err := url.Parse(address)
	if err != nil || u.Port() == "" {
		return "", garbage("a lookup has no address of a broker for this scheme, but %.100q and %.100q", answer.Text(1), answer.Text(2))
	}
	return net.JoinHostPort(u.Hostname(), u.Port()), nil
}
