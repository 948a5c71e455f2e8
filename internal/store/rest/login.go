package rest

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/oauth2"
)

// LoginTimeout ends a request for a token to a service that does not answer.
const LoginTimeout = time.Minute

// ErrOutage says that a token could not be had just now. A token source wraps it if it does not use the login's HTTP client.
var ErrOutage = errors.New("the service for credentials does not answer")

// Login gets bearer tokens from a vendor's library, and renews them before they expire.
//
// The libraries report a refused secret and an unreachable service alike, often only as text. But a job must stop at the first
// and try again after the second. So a Login gives the library an HTTP client that counts outages.
type Login struct {
	create  func() (oauth2.TokenSource, error)
	outages atomic.Int64

	mu     sync.Mutex
	tokens oauth2.TokenSource // nil after the service has refused its token
	sent   string             // the header Authorization with that token
}

// logins has the Login for each set of credentials. A job opens many stores, and a token from Azure's CLI takes a second.
var logins sync.Map

// SharedLogin returns the process's Login for the credentials that id identifies. If there is none yet, it calls create, which
// must send no request.
func SharedLogin(id string, create func(*http.Client) (oauth2.TokenSource, error)) (*Login, error) {
	if l, ok := logins.Load(id); ok {
		return l.(*Login), nil
	}
	l := new(Login)
	transport := newTransport()
	transport.DisableKeepAlives = true // a token lasts an hour
	client := &http.Client{Transport: outageCounter{transport, &l.outages}, Timeout: LoginTimeout}
	l.create = func() (oauth2.TokenSource, error) { return create(client) }
	if _, err := l.source(); err != nil {
		return nil, err
	}
	first, _ := logins.LoadOrStore(id, l)
	return first.(*Login), nil
}

// source returns the source of the tokens, which keeps each until shortly before it expires.
func (l *Login) source() (oauth2.TokenSource, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.tokens == nil {
		source, err := l.create()
		if err != nil {
			return nil, err
		}
		l.tokens = oauth2.ReuseTokenSourceWithExpiry(nil, source, 2*time.Minute)
	}
	return l.tokens, nil
}

// forgetToken makes the Login that has sent a header Authorization log in again. A token can be revoked before it expires, and the
// libraries keep it, too.
func forgetToken(authorization string) {
	for _, login := range logins.Range {
		l := login.(*Login)
		l.mu.Lock()
		if l.sent != "" && l.sent == authorization {
			l.tokens, l.sent = nil, ""
		}
		l.mu.Unlock()
	}
}

// Sign adds a token to a request. If the credentials are refused, it returns the result of denied.
func (l *Login) Sign(req *http.Request, denied func(reason string) error) error {
	outages := l.outages.Load()
	token, err := l.token(req.Context())
	switch {
	case err == nil:
		l.mu.Lock()
		defer l.mu.Unlock()
		l.sent = "Bearer " + token.AccessToken
		req.Header.Set("Authorization", l.sent)
		return nil
	case req.Context().Err() != nil:
		return req.Context().Err()
	case errors.Is(err, ErrOutage):
		return err
	case l.outages.Load() != outages:
		return fmt.Errorf("%w: %s", ErrOutage, Line(err.Error()))
	}
	return denied("the login failed: " + Line(err.Error()))
}

// token returns when ctx ends, although a token source takes no context.
func (l *Login) token(ctx context.Context) (*oauth2.Token, error) {
	type result struct {
		token *oauth2.Token
		err   error
	}
	source, err := l.source()
	if err != nil {
		return nil, err
	}
	done := make(chan result, 1)
	go func() {
		token, err := source.Token()
		done <- result{token, err}
	}()
	select {
	case r := <-done:
		return r.token, r.err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

type outageCounter struct {
	next    http.RoundTripper
	outages *atomic.Int64
}

func (c outageCounter) RoundTrip(req *http.Request) (*http.Response, error) {
	reply, err := c.next.RoundTrip(req)
	if err != nil || reply.StatusCode >= 500 || reply.StatusCode == http.StatusTooManyRequests || reply.StatusCode == http.StatusRequestTimeout {
		c.outages.Add(1)
	}
	return reply, err
}
