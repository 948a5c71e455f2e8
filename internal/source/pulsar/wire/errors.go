package wire

import (
	"errors"
	"fmt"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/failure"
)

// Errors beside those of package failure.
var (
	// ErrNoTopic says that a topic, its namespace or its schema does not exist.
	ErrNoTopic = errors.New("not found in Pulsar")

	// ErrBusy says that a subscription has other consumers.
	ErrBusy = errors.New("the subscription is in use")

	// ErrNoSubscription says that a durable subscription does not exist, and that only administrators can create it.
	ErrNoSubscription = errors.New("the subscription does not exist, and Pulsar does not let clients create one")

	// ErrNotAllowed says that a policy or a rule of the broker forbids a request.
	ErrNotAllowed = errors.New("the broker does not allow it")

	// ErrInterrupted says that a connection or a consumer was closed, as when a topic moves to another broker. A new
	// lookup may help at once. It is a failure.ErrUnreachable.
	ErrInterrupted error = interrupted{}
)

type interrupted struct{}

func (interrupted) Error() string { return "the broker is not ready" }
func (interrupted) Is(target error) bool {
	//lint:ignore SA1032 this error is all that the sentinel is
	return errors.Is(failure.ErrUnreachable, target)
}

// The values of ServerError that have a meaning here.
const (
	CodeUnknown         = 0
	CodeMetadata        = 1
	CodePersistence     = 2
	CodeAuthentication  = 3
	CodeAuthorization   = 4
	CodeConsumerBusy    = 5
	CodeNotReady        = 6
	CodeTopicNotFound   = 11
	CodeNoSubscription  = 12
	CodeNoConsumer      = 13
	CodeTooManyRequests = 14
	CodeProducerBusy    = 16 // also for a wrong name of a subscription
	CodeNotAllowed      = 22
)

// causes are the refusals that share their code with others, so that only the broker's text tells them apart.
var causes = []struct {
	text string
	kind error
}{
	{"Subscription does not exist", ErrNoSubscription},
	{"consumers limit", fmt.Errorf("%w by a limit on consumers, of which each import needs up to three for a partition", failure.ErrBlocked)},
	{"maximum number of subscriptions", fmt.Errorf("%w by a limit on subscriptions, of which each import needs up to three for a partition", failure.ErrBlocked)},
	{"subscribe rate limit", fmt.Errorf("%w, because it limits the rate of new consumers", ErrInterrupted)},
	{"readCompacted only allowed", errSharedCompacted},
}

// errSharedCompacted is the refusal that CheckDurable expects.
var errSharedCompacted = errors.New("a shared subscription cannot read the compacted view")

// serverError is the error for an answer with a ServerError.
func serverError(code int64, text string) error {
	for _, cause := range causes {
		if strings.Contains(text, cause.text) {
			return fmt.Errorf("%w: %.300q", cause.kind, text)
		}
	}
	var kind error
	switch code {
	case CodeAuthentication, CodeAuthorization:
		kind = failure.ErrDenied
	case CodeTopicNotFound:
		kind = ErrNoTopic
	case CodeConsumerBusy:
		kind = ErrBusy
	case CodeNotAllowed, CodeProducerBusy:
		kind = ErrNotAllowed
	case CodeUnknown, CodeMetadata, CodePersistence, CodeNotReady, CodeNoSubscription, CodeNoConsumer, CodeTooManyRequests:
		kind = ErrInterrupted
	default:
		return fmt.Errorf("the broker refuses with error %d: %.300q", code, text)
	}
	if text == "" {
		return kind
	}
	return fmt.Errorf("%w: %.300q", kind, text)
}

// answerFields are the numbers of the fields that all answers have in some place. 0 stands for none.
type answerFields struct{ request, code, text int }

var answers = map[Command]answerFields{
	Success:             {1, 0, 0},
	Error:               {1, 2, 3},
	PartitionsAnswer:    {2, 4, 5},
	LookupAnswer:        {4, 6, 7},
	StatsAnswer:         {1, 2, 3},
	LastMessageIDAnswer: {2, 0, 0},
	TopicsAnswer:        {1, 0, 0},
	GetSchemaAnswer:     {1, 2, 3},
	AckAnswer:           {6, 4, 5},
}

// requests has the answer to each request, and the number of the field with its id.
var requests = map[Command]struct {
	answer  Command
	idField int
}{
	Subscribe:     {Success, 5},
	Unsubscribe:   {Success, 2},
	CloseConsumer: {Success, 2},
	Ack:           {AckAnswer, 8},
	Partitions:    {PartitionsAnswer, 2},
	Lookup:        {LookupAnswer, 2},
	Stats:         {StatsAnswer, 1},
	LastMessageID: {LastMessageIDAnswer, 2},
	Topics:        {TopicsAnswer, 1},
	GetSchema:     {GetSchemaAnswer, 1},
}
