// Package s3proxy stands in front of an S3 server. It counts the requests for each prefix, and can throttle them as S3 does.
package s3proxy

import (
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path"
	"sync"
	"time"
)

// Counts are the requests that the server has got, and those that were refused.
type Counts struct {
	Gets, Puts, Refused int64            // as S3 bills them: a LIST or a POST costs as much as a PUT, and a DELETE nothing
	ByPrefix            map[string]int64 // all but the refused ones, by the folder of their key
}

// Busiest returns the prefix with the most requests, and their number.
func (c Counts) Busiest() (prefix string, most int64) {
	for p, n := range c.ByPrefix {
		if n > most {
			prefix, most = p, n
		}
	}
	return prefix, most
}

// Proxy listens on a free port of the loopback interface, at URL. The caller closes it.
type Proxy struct {
	*httptest.Server
	perSecond float64

	mu        sync.Mutex
	counts    Counts
	busyUntil map[string]time.Time // by prefix
}

// Start starts a proxy for an endpoint. It answers SlowDown beyond so many requests a second for one prefix, or with 0 never.
func Start(endpoint string, perSecond float64) (*Proxy, error) {
	target, err := url.Parse(endpoint)
	if err != nil {
		return nil, err
	}
	p := &Proxy{perSecond: perSecond, busyUntil: make(map[string]time.Time)}
	p.Take()
	forward := httputil.NewSingleHostReverseProxy(target) // it keeps the host, which is a part of the signature
	forward.Transport = &http.Transport{MaxIdleConnsPerHost: 64, DisableCompression: true}
	forward.ErrorHandler = func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) }
	p.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if p.admit(r) {
			forward.ServeHTTP(w, r)
			return
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, "<Error><Code>SlowDown</Code><Message>The prefix has too many requests.</Message></Error>")
	}))
	return p, nil
}

func (p *Proxy) admit(r *http.Request) bool {
	prefix, isList := path.Dir(r.URL.Path), r.URL.Query().Has("list-type")
	if isList {
		prefix = path.Join(r.URL.Path, path.Dir(r.URL.Query().Get("prefix")))
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if now := time.Now(); p.perSecond > 0 {
		if now.Before(p.busyUntil[prefix]) {
			p.counts.Refused++
			return false
		}
		p.busyUntil[prefix] = now.Add(time.Duration(float64(time.Second) / p.perSecond))
	}
	p.counts.ByPrefix[prefix]++
	switch {
	case r.Method == http.MethodDelete:
	case isList, r.Method == http.MethodPut, r.Method == http.MethodPost:
		p.counts.Puts++
	default:
		p.counts.Gets++
	}
	return true
}

// Take returns the counts since the last call.
func (p *Proxy) Take() Counts {
	p.mu.Lock()
	defer p.mu.Unlock()
	counts := p.counts
	p.counts = Counts{ByPrefix: make(map[string]int64)}
	return counts
}
