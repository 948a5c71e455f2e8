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
		Detail: `Install this program as the bootstrap of the function. Lambda starts it without arguments. Settings
come from the environment variables of the function, such as LEDGERFOLD_STORE.

With LEDGERFOLD_SYNC, which names a file in the package of the function, an event such as that of an
EventBridge schedule runs a cycle of compact sync. {"sync":{"shard":"0/4"}} does a part of the topics.
If a source fails, the others go on, and the response is an error.

An event can name topics to compact, as {"topics":["orders","clients"]}. Without a file, other
events compact all topics. The response is a list of what compact run -o json prints.
For a topic that failed, it has {"topic","state":"failed","exit_code","error"}.

Several functions can share the work on a large topic: deploy/step-functions.json has the state machine.

A run ends before the timeout of the function, and commits what is complete. The next one continues.
If an event arrives twice, no data is lost or repeated. If a retry helps (exit codes 4 and 5), the
response is an error, and Lambda tries again. Other failures are in the response and the log.`,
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
