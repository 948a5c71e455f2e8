package throttle

import (
	"bytes"
	"context"
	"log/slog"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// burst sends 32 requests that take a second and end with err. It returns how many were under way at first.
func burst(ctx context.Context, l *Limiter, err func() error) int64 {
	var begun atomic.Int64
	var all sync.WaitGroup
	ctx, cancel := context.WithTimeout(ctx, 1500*time.Millisecond)
	defer cancel()
	for range 32 {
		all.Go(func() {
			_ = l.Do(ctx, func() error {
				begun.Add(1)
				time.Sleep(time.Second)
				return err()
			})
		})
	}
	synctest.Wait()
	first := begun.Load()
	all.Wait()
	return first
}

func TestRefusalsHalveTheConcurrencyAndItRecoversGradually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := NewLimiter("b", 16)
		for _, want := range []int64{16, 8, 4, 2, 1, 1} {
			if got := burst(t.Context(), l, func() error { return new(Refusal) }); got != want {
				t.Fatalf("%d requests at a time, want %d", got, want)
			}
		}
		for want := int64(1); want < 20; want++ {
			if got := burst(t.Context(), l, func() error { return nil }); got != min(want, 16) {
				t.Fatalf("%d requests at a time while it recovers, want %d", got, min(want, 16))
			}
		}
	})
}

func TestAThrottledStoreWarnsOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var logged bytes.Buffer
		WarnTo(slog.New(slog.NewTextHandler(&logged, nil)).Warn)
		defer WarnTo(nil)
		for range 150 {
			NewLimiter("bucket b", 16).Observe(&Refusal{Answer: "503 SlowDown"})
			time.Sleep(time.Second)
		}
		if n := strings.Count(logged.String(), `store="bucket b" reason="503 SlowDown"`); n != 3 {
			t.Errorf("%d warnings, want 3:\n%s", n, &logged)
		}
	})
}

func TestRetryAfterIsSecondsOrADate(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"": 0, "7": 7 * time.Second, "-1": 0, "soon": 0, "99999999999999999999": 0,
		"Thu, 01 Jan 2026 00:01:00 GMT": time.Minute, "Wed, 31 Dec 2025 00:00:00 GMT": 0,
	} {
		if got := RetryAfter(http.Header{"Retry-After": {text}, "Date": {"Thu, 01 Jan 2026 00:00:00 GMT"}}); got != want {
			t.Errorf("%q is %v, want %v", text, got, want)
		}
	}
}
