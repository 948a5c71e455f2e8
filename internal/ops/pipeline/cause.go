package pipeline

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/ops/audit"
	"github.com/ledgerfold/ledgerfold/internal/ops/health/lag"
	"github.com/ledgerfold/ledgerfold/internal/ops/history"
	"github.com/ledgerfold/ledgerfold/internal/ops/resync"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/kafka"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// failureKinds are the errors whose own texts are stored as causes. The first match counts.
var failureKinds = slices.Concat(
	[]error{kafka.ErrUnreachable, kafka.ErrDenied, kafka.ErrNoTopic, kafka.ErrLost, kafka.ErrRemoved, ingest.ErrDeletes, objstore.ErrDenied},
	failure.Kinds,
	[]error{
		source.ErrRebound, source.ErrKeyChanged, source.ErrEmpty, source.ErrMissing, ErrFile, objstore.ErrFull, history.ErrRefused,
		publish.ErrOtherHistory, publish.ErrDamaged, publish.ErrOtherTable, publish.ErrUsedFolder, publish.ErrUnsupported,
		compactor.ErrQuarantined, manifest.ErrDamaged, manifest.ErrMissing, manifest.ErrUnsupported, manifest.ErrSetting, fs.ErrPermission,
		ingest.ErrBadInput,
	},
)

// causeKinds has those of them that have remedies of their own.
var causeKinds = map[error]lag.CauseKind{
	kafka.ErrUnreachable: lag.Unreachable, failure.ErrUnreachable: lag.Unreachable, kafka.ErrNoTopic: lag.NoTopic, source.ErrRebound: lag.Rebound,
}

// failure returns what the board should learn of the cycle's errors: a lag.Cause, another error if the import was cut short, or nil.
//
// A topic whose table cannot be written is as far behind as one whose source cannot be read, so the later steps count, too.
func (t *task) failure() error {
	var cause lag.Cause
	for _, err := range slices.Concat([]error{t.importErr}, t.errs) {
		refusesPlan := t.PlansBackfill && errors.As(err, new(*source.UsageError)) // an ordinary cycle may still import the source
		if !refusesPlan {
			cause = cmp.Or(cause, causeOf(err))
		}
	}
	if errors.Is(t.importErr, ingest.ErrRejected) && cause.Text == "" { // it has gone on behind them
		return nil
	}
	isDeclined := errors.Is(t.importErr, resync.ErrRefused)
	if t.importErr != nil && !isDeclined {
		cause = cmp.Or(cause, describe(t.importErr)) // an import that is overtaken each time gets nowhere either
	}
	if cause.Text == "" {
		return t.importErr
	}
	cause.Text = t.file.Hide(cause.Text)
	return cause
}

// causeOf names the kind of a failure and its place. It is zero for an error that says nothing about the health of the topic, or
// that has left a doubt.
func causeOf(err error) lag.Cause {
	var overwritten source.Overwritten
	var changed source.ChangedOptions
	switch {
	case err == nil, errors.Is(err, ingest.ErrRejected), errors.Is(err, audit.ErrDifferent), errors.Is(err, resync.ErrRefused):
		return lag.Cause{}
	case errors.Is(err, manifest.ErrConflict), errors.Is(err, publish.ErrConflict): // another cycle is doing the work
		return lag.Cause{}
	case errors.As(err, &overwritten):
		return lag.Cause{Text: overwritten.File + " has changed after it was imported"}
	case errors.As(err, &changed):
		return lag.Cause{Kind: lag.Rebound, Text: changed.Error()}
	case err == fs.ErrNotExist:
		return lag.GoneCause
	}
	return describe(err)
}

// describe is causeOf for any error. It is zero only if time has run out.
func describe(err error) lag.Cause {
	if memory, ok := errors.AsType[limits.NeedsMemory](err); ok {
		return lag.Cause{Text: strings.TrimLeft(placeOf(err)+", ", ", ") + memory.Error()}
	}
	for _, kind := range failureKinds {
		if errors.Is(err, kind) {
			return lag.Cause{Kind: causeKinds[kind], Text: kind.Error() + placeOf(err)}
		}
	}
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return lag.Cause{}
	case errors.Is(err, segments.ErrCorrupt):
		return lag.Cause{Text: "stored data is corrupt"}
	case errors.As(err, new(*source.UsageError)):
		return lag.Cause{Text: "the source or its options are not set up as they must be"}
	}
	return lag.OtherCause
}

// placeOf says where in its input an error is, with a space before that, or returns "".
func placeOf(err error) string {
	bad, isBad := errors.AsType[*format.Error](err)
	isBad = isBad && bad.Place != "input" // that is all of it
	file, isInFile := errors.AsType[*record.InFile](err)
	switch {
	case isBad && isInFile:
		return " at " + bad.Place + " of " + file.Name
	case isBad:
		return " at " + bad.Place
	case isInFile:
		return " in " + file.Name
	}
	return ""
}
