package compact

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"os"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-lambda-go/lambda/messages"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
)

func lambdaCommand() program.Command {
	return program.Command{
		Name:    "lambda",
		Usage:   "sync or compact topics as an AWS Lambda function",
		NoStore: true, // the file can name it
		Flags:   append(workerFlags(), syncFlag()),
		Detail: `Install this program as the function's bootstrap. Lambda starts it without arguments, so configure
it with environment variables such as LEDGERFOLD_STORE.

If LEDGERFOLD_SYNC names a sync file in the deployment package, each event (for example from an
EventBridge schedule) runs one sync cycle. The event {"sync":{"shard":"0/4"}} syncs one shard. If a
source fails, the others continue, and the response is an error.

The event {"topics":["orders","clients"]} compacts those topics. Without a sync file, any other
event compacts all topics. The response lists the results in the format of compact run -o json, with
{"topic","state":"failed","exit_code","error"} for a failed topic. To share a large topic among
several functions, see deploy/step-functions.json.

A run commits its finished work before the function times out, and the next run continues. Duplicate
events are harmless. If a retry can help (exit codes 4 and 5), the response is an error, so Lambda
retries. Other failures are reported in the response and the log.`,
		Run: func(ctx context.Context, s *program.Session) error {
			if os.Getenv("AWS_LAMBDA_RUNTIME_API") == "" {
				return program.Usagef("this is not AWS Lambda").WithHint("use `compact run`, or `compact serve` for HTTP requests")
			}
			w, err := newWorker(ctx, s)
			if err != nil {
				return err
			}
			// The runtime logs errors that end it to the default logger.
			slog.SetDefault(s.Log)
			slog.SetLogLoggerLevel(slog.LevelError)
			go lambda.Start(func(request context.Context, event json.RawMessage) (any, error) {
				return w.invoke(request, ctx, event)
			})
			// lambda.Start never returns. On a signal, wait for the running request.
			<-ctx.Done()
			w.busy <- struct{}{}
			return context.Cause(ctx)
		},
	}
}

// invoke answers an event. Each failure of a cycle is an error, by which alarms and state machines see it.
func (w *worker) invoke(ctx, lifetime context.Context, event []byte) (any, error) {
	if !w.isSync(event) {
		return lambdaAnswer(w.do(ctx, lifetime, event))
	}
	answers, failures := w.sync(ctx, lifetime, event)
	answer, err := lambdaAnswer(answers, failures)
	if err == nil && failures.Err() != nil {
		return nil, messages.InvokeResponse_Error{Type: "Failed", Message: program.Redact(failures)}
	}
	return answer, err
}

// lambdaAnswer returns an error if a retry helps, because Lambda retries after errors, and if a part of
// a plan failed, because the others must not go on.
func lambdaAnswer(answers []any, failures *program.Failures) (any, error) {
	if failures.Has(program.Retryable, program.Conflict) {
		return nil, messages.InvokeResponse_Error{Type: "TryAgain", Message: program.Redact(failures)}
	}
	if planned := (*errPlanned)(nil); errors.As(failures.Err(), &planned) {
		return nil, messages.InvokeResponse_Error{Type: "Failed", Message: program.Redact(failures)}
	}
	return answers, nil
}
