package program

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"github.com/ledgerfold/ledgerfold/cmd/internal/output"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/store/commandline"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// Code is the exit code of a program: an exit.Class, Done, or that of a signal.
type Code int

// The codes. Scripts depend on them.
const (
	Done       Code = 0 // done, or nothing to do
	Failed          = Code(exit.Failed)
	Usage           = Code(exit.Usage)
	NotFound        = Code(exit.NotFound)
	Retryable       = Code(exit.Retryable)
	Conflict        = Code(exit.Conflict)
	Corrupt         = Code(exit.Corrupt)
	Interrupt  Code = 130
	Terminated Code = 143
)

// ErrSyncFileExists is the error of "compact init", which never overwrites a file.
var ErrSyncFileExists = exit.New(exit.Usage, commandline.DefaultFile+" already exists",
	"nothing was changed. To add a source, run the same command with --dry-run and copy its entry into the file. To start over, delete the file")

// The hints of limits.NeedsMemory.
const (
	hintMemory      option.Text = "earlier commits are kept. Give this and later commands on the topic that much memory, also in their container, and run again"
	hintLargeRecord option.Text = ". Or add {rejects FILE} to go on without such records; their values are not kept, so Pulsar and pipes also need {allow-incomplete}"
	hintLargeRow    option.Text = ". Or shrink or delete that row in its source; a history still has it then"
)

// outcomeOf returns the exit code and the hint for an error.
func outcomeOf(err error) (Code, string) {
	if failures := (*Failures)(nil); errors.As(err, &failures) {
		return failures.code(), ""
	}
	if usage := (*UsageError)(nil); errors.As(err, &usage) {
		return Usage, commandline.FillHint(usage.hint, err)
	}
	outcome := exit.Of(err)
	if memory, ok := errors.AsType[limits.NeedsMemory](err); ok && !outcome.IsRootCause {
		outcome = exit.Outcome{Class: exit.Corrupt, Hint: hintForMemory(err, memory)}
	}
	if outcome.Hint == nil {
		return Code(outcome.Class), ""
	}
	return Code(outcome.Class), commandline.FillHint(outcome.Hint.Spell(option.StyleOf(err)), err)
}

func hintForMemory(err error, memory limits.NeedsMemory) option.Text {
	switch {
	case errors.Is(err, record.ErrBadRecord):
		return hintMemory + hintLargeRecord
	case memory.What == limits.StoredValue:
		return hintMemory + hintLargeRow
	}
	return hintMemory
}

// CodeOf returns the exit code for an error.
func CodeOf(err error) Code {
	if err == nil {
		return Done
	}
	code, _ := outcomeOf(err)
	return code
}

// Problem is an error for people who don't see standard error.
type Problem struct {
	Error string `json:"error"`
	Hint  string `json:"hint,omitempty"` // what to do
}

// ProblemOf describes an error, without secrets.
func ProblemOf(err error) *Problem {
	_, hint := outcomeOf(err)
	return &Problem{Redact(err), hint}
}

// HTTPStatus returns the HTTP status that says the same as an exit code.
func (c Code) HTTPStatus() int {
	switch c {
	case Done:
		return http.StatusOK
	case Usage:
		return http.StatusBadRequest
	case NotFound:
		return http.StatusNotFound
	case Retryable:
		return http.StatusServiceUnavailable
	case Conflict:
		return http.StatusConflict
	case Corrupt:
		return http.StatusUnprocessableEntity
	}
	return http.StatusInternalServerError
}

// CodeIn returns the exit code of a command that ended with err, and which a signal may
// have ended by ending ctx.
func CodeIn(ctx context.Context, err error) Code {
	if err == nil || errors.Is(err, output.ErrClosed) {
		return Done
	}
	if code, yes := interrupted(ctx); yes {
		return code
	}
	return CodeOf(err)
}

// UsageError means that the command line, or a variable, is wrong. Nothing was done.
type UsageError struct {
	error
	hint string
}

// Usagef makes a UsageError.
func Usagef(format string, args ...any) *UsageError {
	return &UsageError{error: fmt.Errorf(format, args...)}
}

// WithHint adds what to type instead.
func (e *UsageError) WithHint(format string, args ...any) *UsageError {
	e.hint = fmt.Sprintf(format, args...)
	return e
}

func (e *UsageError) Unwrap() error { return e.error }

// Missing returns err with the exit code NotFound.
func Missing(err error) error { return missing{err} }

type missing struct{ error }

func (m missing) Unwrap() error { return m.error }

func (missing) Is(target error) bool {
	return exit.Outcome{Class: exit.NotFound, IsRootCause: true}.Answer(target)
}

// Failures collects the errors of a command that continues after a failure.
type Failures struct{ errs []error }

// Add adds an error, unless it is nil.
func (f *Failures) Add(err error) {
	if err != nil {
		f.errs = append(f.errs, err)
	}
}

// AddOnce is Add, unless that would print the same message again.
func (f *Failures) AddOnce(err error) {
	if err != nil && !slices.ContainsFunc(f.errs, func(known error) bool { return known.Error() == err.Error() }) {
		f.Add(err)
	}
}

// Err returns f, or nil if nothing failed.
func (f *Failures) Err() error {
	if len(f.errs) == 0 {
		return nil
	}
	return f
}

// Unwrap returns all errors.
func (f *Failures) Unwrap() []error { return f.errs }

func (f *Failures) Error() string { return errors.Join(f.errs...).Error() }

// Has reports whether one of the errors has one of these codes.
func (f *Failures) Has(codes ...Code) bool {
	return slices.ContainsFunc(f.errs, func(err error) bool { return slices.Contains(codes, CodeOf(err)) })
}

// severity has the codes in order, the most severe last. A scheduler runs a command again after
// Retryable and Conflict. So these must not hide an error that a person has to fix.
var severity = []Code{Done, Retryable, Conflict, NotFound, Usage, Failed, Corrupt}

// code returns the most severe code of all errors.
func (f *Failures) code() Code {
	code := Done
	for _, err := range f.errs {
		code = slices.MaxFunc([]Code{code, CodeOf(err)}, func(a, b Code) int {
			return cmp.Compare(slices.Index(severity, a), slices.Index(severity, b))
		})
	}
	return code
}
