// Package rest has what the clients of Google Cloud Storage and Azure share: sending a request exactly once, reading a refusal,
// and bearer tokens. The vendors' storage libraries would add 30 MB to each program, and they repeat requests by themselves.
package rest

import (
	"context"
	"errors"
	"fmt"
	"hash"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/bucket"
	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Client sends requests to one service. It is safe for concurrent use.
type Client struct {
	transport http.RoundTripper
	sign      func(*http.Request) error
}

// NewClient returns a client with connections of its own. sign adds the credentials to a request that is otherwise complete.
func NewClient(sign func(*http.Request) error) *Client {
	return &Client{transport: newTransport(), sign: sign}
}

// newTransport returns a transport for HTTP/1.1. With HTTP/2, concurrent transfers would share one connection.
func newTransport() *http.Transport {
	return &http.Transport{
		Proxy:               http.ProxyFromEnvironment,
		DialContext:         (&net.Dialer{Timeout: 30 * time.Second}).DialContext,
		TLSHandshakeTimeout: 10 * time.Second,
		MaxIdleConnsPerHost: 64,               // ranges are read in parallel
		IdleConnTimeout:     30 * time.Second, // before the services close them
		DisableCompression:  true,             // ranges and sizes are those of the stored bytes
	}
}

// Request is a request before it is signed.
type Request struct {
	Method string
	URL    string // without a query
	Query  url.Values
	Header map[string]string // empty values are left out
	Body   *io.SectionReader // or nil
}

// Send sends a request once, and returns the reply whatever its status. It follows no redirect, which would take the credentials
// elsewhere. The caller closes the reply's body. The request's body is not read after Send has returned.
func (c *Client) Send(ctx context.Context, r Request) (*http.Response, error) {
	req, err := http.NewRequestWithContext(ctx, r.Method, r.URL, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.URL.RawQuery = strings.ReplaceAll(r.Query.Encode(), "+", "%20")
	req.Header.Set("User-Agent", "ledgerfold")
	for name, value := range r.Header {
		if value != "" {
			req.Header.Set(name, value)
		}
	}
	if r.Body != nil && r.Body.Size() > 0 {
		body := &lentBody{r: io.NewSectionReader(r.Body, 0, r.Body.Size())}
		defer body.takeBack()
		req.Body, req.ContentLength = io.NopCloser(body), r.Body.Size()
	}
	if err := c.sign(req); err != nil {
		return nil, err
	}

	reply, err := c.transport.RoundTrip(req)
	if err != nil {
		return nil, &url.Error{Op: r.Method, URL: r.URL, Err: err} // the query can have a signature
	}
	if reply.StatusCode == http.StatusUnauthorized {
		forgetToken(req.Header.Get("Authorization"))
	}
	return reply, nil
}

// lentBody is the body of a request. If a service answers early, net/http may go on reading it while the caller reuses its memory.
type lentBody struct {
	mu sync.Mutex
	r  io.Reader // nil when the request has ended
}

func (b *lentBody) Read(p []byte) (int, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.r == nil {
		return 0, errors.New("the request has ended")
	}
	return b.r.Read(p)
}

func (b *lentBody) takeBack() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.r = nil
}

// Checksum returns the sum of a body, with which the service refuses bytes that were damaged on their way.
func Checksum(h hash.Hash, body *io.SectionReader) ([]byte, error) {
	if _, err := io.CopyN(h, io.NewSectionReader(body, 0, body.Size()), body.Size()); err != nil {
		return nil, fmt.Errorf("read the body of %d bytes: %w", body.Size(), err)
	}
	return h.Sum(nil), nil
}

// maxReply bounds a reply that is no object. The largest is a page of 5,000 names with their metadata.
const maxReply = 64 << 20

// Text reads and closes the body of a reply that is no object. An error means that the reply broke off.
func Text(reply *http.Response) ([]byte, error) {
	defer reply.Body.Close()
	text, err := io.ReadAll(io.LimitReader(reply.Body, maxReply))
	if err != nil {
		return nil, fmt.Errorf("read the reply %s: %w", reply.Status, err)
	}
	return text, nil
}

// Answer returns the object in a successful reply to a GET with the Range header rng, which may be empty.
func Answer(reply *http.Response, rng, tag string) bucket.Answer {
	answer := bucket.Answer{Body: reply.Body, Length: reply.ContentLength, Range: reply.Header.Get("Content-Range"), Tag: tag}
	if reply.StatusCode == http.StatusOK && strings.HasPrefix(rng, "bytes=0-") { // the range covers the whole object
		answer.Range = fmt.Sprintf("bytes 0-%d/%d", answer.Length-1, answer.Length)
	}
	return answer
}

// NoStore returns the error for a reply that the service would not send, as that of a web page or a proxy. Taken at its status, such a
// reply would be an empty listing, a successful write or a missing object.
func NoStore(reply *http.Response) error {
	return fmt.Errorf("%w (%s, %s)", objstore.ErrNoStore, reply.Status, reply.Header.Get("Content-Type"))
}

// Throttled returns the error for a reply that asks for fewer requests.
func Throttled(reply *http.Response, r bucket.Refusal) error {
	return &throttle.Refusal{Answer: r.String(), RetryAfter: throttle.RetryAfter(reply.Header)}
}

// Line returns the text of another program as one line of bounded length, for an error.
func Line(text string) string {
	return fmt.Sprintf("%.500s", strings.Join(strings.Fields(text), " "))
}
