package wire

import (
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/source/failure"
)

// Errors beside those of package failure.
var (
	// ErrNoTopic says that a topic, its namespace or its schema does not exist.
	ErrNoTopic = errors.New("not found in Pulsar")

	// ErrBusy says that a subscription has other consumers.
	ErrBusy = errors.New("the subscription is in use")

	// ErrInterrupted says that a connection or a consumer was closed, as when a topic moves to another broker. A new
	// lookup may help at once. It is a failure.ErrUnreachable.
	ErrInterrupted error = interrupted{}
)

type interrupted struct{}

func (interrupted) Error() string        { return "the broker is not ready" }
func (interrupted) Is(target error) bool { return target == failure.ErrUnreachable }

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
)

// serverError is the error for an answer with a ServerError.
func serverError(code int64, text string) error {
	var kind error
	switch code {
	case CodeAuthentication, CodeAuthorization:
		kind = failure.ErrDenied
	case CodeTopicNotFound:
		kind = ErrNoTopic
	case CodeConsumerBusy:
		kind = ErrBusy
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
