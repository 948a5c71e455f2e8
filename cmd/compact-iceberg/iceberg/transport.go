package iceberg

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs/icebergmeta"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// retrying is an HTTP transport that sends a request again while a catalog is busy. It follows the rules of
// Iceberg's Java client:
//
//	429, or 503 with Retry-After               any request
//	408, 500, 502, 503, 504, lost connection   only a request that changes nothing
//
// It never returns a response with one of these statuses. The caller gets an error, as if nobody had answered,
// and must assume that the request may have taken effect.
type retrying struct {
	next       http.RoundTripper
	isReadOnly bool // no request changes anything, whatever its method is
}

const (
	maxRetries     = 5
	firstBackoff   = 500 * time.Millisecond // doubles with each retry
	maxTotalWait   = time.Minute            // for one request; the next run is the better place to wait longer
	requestTimeout = 3 * time.Minute        // of one try
)

// RoundTrip implements http.RoundTripper.
func (t retrying) RoundTrip(r *http.Request) (*http.Response, error) {
	ctx := r.Context()
	isSafe := t.isReadOnly || r.Method == http.MethodGet || r.Method == http.MethodHead
	var waited time.Duration
	for try := 1; ; try++ {
		response, err := t.send(r)
		wait := backoff(try)
		var mayRetry bool
		switch {
		case err != nil:
			mayRetry = isSafe && isConnectionLost(err)
		case isBusy(response.StatusCode):
			err = statusError(response)
			asked, hasAsked := retryAfter(response.Header)
			wait = max(wait, asked)
			mayRetry = isSafe || response.StatusCode == http.StatusTooManyRequests ||
				response.StatusCode == http.StatusServiceUnavailable && hasAsked
			if response.StatusCode != http.StatusTooManyRequests {
				noteDoubt(ctx)
			}
		default:
			return response, nil
		}
		waited += wait
		deadline, hasDeadline := ctx.Deadline()
		if !mayRetry || try > maxRetries || waited > maxTotalWait || hasDeadline && time.Until(deadline) < wait {
			return nil, fmt.Errorf("try %d: %w", try, err)
		}
		if cause := manifest.Sleep(ctx, wait); cause != nil {
			return nil, fmt.Errorf("try %d: %w (%w)", try, err, cause)
		}
	}
}

// send makes one try. It reads the whole response, so that a connection that breaks in the body counts as lost,
// and not as a catalog that sends invalid JSON.
func (t retrying) send(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithTimeout(r.Context(), requestTimeout)
	defer cancel()
	request := r.Clone(ctx)
	if r.GetBody != nil {
		body, err := r.GetBody()
		if err != nil {
			return nil, err
		}
		request.Body = body
	}
	response, err := t.next.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, icebergmeta.MaxBytes))
	if err != nil {
		return nil, err
	}
	response.Body = io.NopCloser(bytes.NewReader(body))
	return response, nil
}

func isBusy(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests,
		http.StatusInternalServerError, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	}
	return status > http.StatusNetworkAuthenticationRequired // proxies have statuses of their own, such as 520 to 530
}

func isConnectionLost(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

// statusError describes a response by its status and the beginning of its body.
func statusError(response *http.Response) error {
	head, _ := io.ReadAll(io.LimitReader(response.Body, 300)) // the body is in memory
	return fmt.Errorf("the catalog answers %s %s", response.Status, strings.Join(strings.Fields(string(head)), " "))
}

// backoff returns the pause after a try. Half of it is random, so that clients that failed together do not return together.
func backoff(try int) time.Duration {
	half := firstBackoff << (try - 1) / 2
	return half + rand.N(half)
}

// retryAfter returns the pause that a response asks for, in seconds or as a date.
func retryAfter(h http.Header) (time.Duration, bool) {
	text := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(text)
	if err != nil {
		return 0, false
	}
	return min(time.Until(at), 24*time.Hour), true
}

type doubtKey struct{}

// withDoubt returns a context for one request. The transport sets *inDoubt if a try has failed in a way that
// leaves its outcome unknown. The answer to a later try then says nothing about the earlier one.
func withDoubt(ctx context.Context, inDoubt *bool) context.Context {
	return context.WithValue(ctx, doubtKey{}, inDoubt)
}

func noteDoubt(ctx context.Context) {
	if inDoubt, ok := ctx.Value(doubtKey{}).(*bool); ok {
		*inDoubt = true
	}
}
