package open_test

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
	"github.com/ledgerfold/ledgerfold/objstore"
)

func TestBothClientsTellThrottlingFromAnOutage(t *testing.T) {
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		for _, c := range []struct {
			call         string
			status       int
			body         string
			isThrottling bool
		}{
			{"Put", 503, "<Error><Code>SlowDown</Code></Error>", true},
			{"large Put", 503, "<Error><Code>SlowDownWrite</Code></Error>", true},
			{"Get", 503, "<Error><Code>SlowDownRead</Code></Error>", true},
			{"ReadAt", 503, "<Error><Code>ServiceUnavailable</Code><Message>Reduce your request rate.</Message></Error>", true},
			{"List", 429, "", true},
			{"Delete", 429, "<html>", true},
			{"Get", 503, "<Error><Code>XMinioServerNotInitialized</Code></Error>", false},
			{"Get", 503, "", false},
		} {
			service.replace(func(w http.ResponseWriter, _ *http.Request) bool {
				w.Header().Set("Retry-After", "7")
				w.WriteHeader(c.status)
				_, _ = io.WriteString(w, c.body)
				return true
			})
			err := calls[c.call](t.Context(), s)
			wantUnknown(t, c.call, err)
			refusal, isThrottling := errors.AsType[*throttle.Refusal](err)
			if isThrottling != c.isThrottling || (isThrottling && refusal.RetryAfter != 7*time.Second) {
				t.Errorf("%+v: the error is %v, with the refusal %#v", c, err, refusal)
			}
		}
	})
}

func TestAThrottledPartOrCompleteIsSentAgainAlone(t *testing.T) {
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		var hasRefusedPart, hasRefusedComplete atomic.Bool
		service.replace(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Query().Get("partNumber") == "2" && !hasRefusedPart.Swap(true) {
				_, _ = io.Copy(io.Discard, r.Body)
				return refuseAll(http.StatusServiceUnavailable, "SlowDown")(w, r)
			}
			return creates(r) && !hasRefusedComplete.Swap(true) && refuseAll(http.StatusOK, "SlowDown")(w, r)
		})
		if err := put(t.Context(), s, large); err != nil {
			t.Fatal(err)
		}
		if b, _ := service.object("new"); len(b) != large || len(service.seen()) != 1+4+2 {
			t.Errorf("%d bytes after %d requests, want a begin, 4 parts and 2 completes", len(b), len(service.seen()))
		}
	})
}

func TestAThrottledCompleteKeepsTheMeaningOfItsCondition(t *testing.T) {
	eachClient(t, func(t *testing.T, service *service, s objstore.Store) {
		// The first Complete of a Put is carried out, but answered with SlowDown.
		putThrottled := func(size int, deniesReads bool) error {
			var hasRefused atomic.Bool
			service.replace(func(w http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodGet && deniesReads {
					return refuseAll(http.StatusForbidden, "AccessDenied")(w, r)
				}
				if !creates(r) || hasRefused.Swap(true) {
					return false
				}
				service.serve(httptest.NewRecorder(), r)
				return refuseAll(http.StatusServiceUnavailable, "SlowDownWrite")(w, r)
			})
			return put(t.Context(), s, size)
		}
		if err := putThrottled(large, false); err != nil {
			t.Errorf("a Put that has created its object = %v", err)
		}
		if err := putThrottled(large+1, false); !errors.Is(err, objstore.ErrExists) {
			t.Errorf("a Put over another object = %v, want ErrExists", err)
		}
		wantUnknown(t, "a Put over an object that cannot be read", putThrottled(large, true))
	})
}
