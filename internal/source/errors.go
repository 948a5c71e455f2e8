package source

import (
	"context"
	"errors"
	"io/fs"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// UsageError says that options are wrong.
type UsageError struct {
	error
	Hint option.Phrase // what to type instead; may be empty
}

// Usagef makes a UsageError. The format can mark options, as that of option.Errorf.
func Usagef(format string, args ...any) *UsageError {
	return &UsageError{error: option.Errorf(format, args...)}
}

// WithHint adds what to type instead.
func (e *UsageError) WithHint(format string, args ...any) *UsageError {
	e.Hint = option.Sprintf(format, args...)
	return e
}

func (e *UsageError) Unwrap() error { return e.error }

// Is gives the error its exit code.
func (e *UsageError) Is(target error) bool {
	return exit.Outcome{Class: exit.Usage, Hint: e.Hint, IsRootCause: true}.Answer(target)
}

// ErrMissing says that an input does not exist. Such an error is an fs.ErrNotExist, too.
var ErrMissing = exit.New(exit.NotFound, "input not found", "")

// ErrEmpty is the cause of an ErrMissing if a folder or a pattern has no files.
var ErrEmpty = errors.New("there are no such files")

// Missing makes an error an ErrMissing, and keeps its text.
func Missing(err error) error { return missingError{err} }

type missingError struct{ error }

func (e missingError) Is(target error) bool {
	exit.Outcome{Class: exit.NotFound, IsRootCause: true}.Answer(target)
	return target == ErrMissing || target == fs.ErrNotExist || target == ErrEmpty && errors.Is(e.error, target)
}

// WrongAddress is the error of opening a bucket, to which no request was sent. A service for
// credentials that does not answer may answer the next time.
func WrongAddress(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return Usagef("%w", err)
}

// ErrChanged says that an input changed while it was read. It is a manifest.ErrConflict.
var ErrChanged error = changedError{}

type changedError struct{}

func (changedError) Error() string { return "it has changed while it was read" }

func (changedError) Is(target error) bool {
	const hint option.Text = "no data is lost. Run the same command again; it reads the input as it is then"
	return exit.Outcome{Class: exit.Conflict, Hint: hint, IsRootCause: true}.Answer(target) || target == manifest.ErrConflict
}
