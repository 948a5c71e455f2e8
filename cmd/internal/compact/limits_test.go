package compact

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/aws/aws-lambda-go/lambda/messages"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// The time is over while a command still waits for credentials, for the names of the topics, or
// for a topic.
func TestACommandEndsInTimeIfNothingAnswers(t *testing.T) {
	tier.Slow(t)
	end := make(chan struct{})
	silent := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-end }))
	defer silent.Close()
	defer close(end)
	t.Setenv("HOME", t.TempDir())
	t.Setenv("AWS_ENDPOINT_URL_S3", silent.URL)
	t.Setenv("LEDGERFOLD_STORE", "s3://bucket/prefix")
	t.Setenv("LEDGERFOLD_MAX_DURATION", "1s") // on a busy machine, less can pass before the first request
	check := func(words ...string) {
		t.Helper()
		code, errs := runCompact(t, "", words...)
		if code != program.Retryable || !strings.Contains(errs, jobs.ErrNoAnswer.Error()) || !strings.Contains(errs, "no data is lost") {
			t.Errorf("%q: exit %d, want %d and %q\n%s", words, code, program.Retryable, jobs.ErrNoAnswer, errs)
		}
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", silent.URL)
	check("run", "orders")
	t.Setenv("AWS_ACCESS_KEY_ID", "key")
	t.Setenv("AWS_SECRET_ACCESS_KEY", "secret")
	check("run", "orders")
	check("run", "--all")
}

// silentStore does not answer to a Get.
type silentStore struct{ objstore.Store }

func (silentStore) Get(ctx context.Context, _ string, _ int64) ([]byte, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

func TestAFunctionEndsBeforeItsTimeout(t *testing.T) {
	tier.Slow(t)
	withWorker(t, func(ctx context.Context, w *worker) {
		w.store = silentStore{w.store}
		request, stop := context.WithTimeout(ctx, time.Second)
		defer stop()
		_, err := lambdaAnswer(w.do(request, ctx, []byte(`{"topics":["orders"]}`)))
		if again := (messages.InvokeResponse_Error{}); !errors.As(err, &again) || !strings.Contains(again.Message, jobs.ErrNoAnswer.Error()) {
			t.Errorf("got %v, want %q", err, jobs.ErrNoAnswer)
		}
	})
}
