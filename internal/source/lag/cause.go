package lag

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/limits"
	inputs "github.com/ledgerfold/ledgerfold/internal/record"
	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Cause is a failure for which the caller knows a text that may be stored.
type Cause string

func (c Cause) Error() string { return string(c) }

// OtherCause stands for a failure of no known kind.
const OtherCause = "the log of the import has the error"

// GoneCause says that a pattern no longer finds the source of a topic.
const GoneCause = "the source is gone, or no longer published or readable"

// CauseOf names the kind of a failure and its place, or is empty if an import has only run out of time. more has further kinds. The text
// of an error is not stored: it can quote a secret, or a key that is erased later.
func CauseOf(err error, more ...error) string {
	if cause, ok := errors.AsType[Cause](err); ok {
		return string(cause)
	}
	var place string
	bad, isBad := errors.AsType[*format.Error](err)
	isBad = isBad && bad.Place != "input" // that is all of it
	file, isInFile := errors.AsType[*inputs.InFile](err)
	switch {
	case isBad && isInFile:
		place = " at " + bad.Place + " of " + file.Name
	case isBad:
		place = " at " + bad.Place
	case isInFile:
		place = " in " + file.Name
	}
	if memory, ok := errors.AsType[limits.NeedsMemory](err); ok {
		return strings.TrimLeft(place+", "+memory.Error(), ", ")
	}
	known := []error{kafka.ErrUnreachable, kafka.ErrDenied, kafka.ErrNoTopic, kafka.ErrLost, kafka.ErrRemoved, ingest.ErrDeletes, objstore.ErrDenied}
	for _, kind := range slices.Concat(known, failure.Kinds, more, []error{ingest.ErrBadInput}) {
		if errors.Is(err, kind) {
			return kind.Error() + place
		}
	}
	if err == nil || errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded) {
		return ""
	}
	return OtherCause
}
