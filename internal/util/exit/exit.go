// Package exit lets an error say which exit code it causes, and what the user can do next.
//
// A package declares such errors with New, and wraps them as usual. Of finds them with errors.Is, so an error type that stands for
// one of them must pass its target on:
//
//	func (e *CorruptError) Is(target error) bool { return errors.Is(ErrCorrupt, target) }
package exit

import (
	"context"
	"errors"
	"io/fs"
	"syscall"

	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// Class is the exit code of a program. Schedulers can run a command again after Retryable and Conflict. The other failures need a person.
type Class int

// The classes. Scripts depend on their numbers.
const (
	Failed    Class = 1 // any other failure
	Usage     Class = 2 // wrong arguments, settings or credentials
	NotFound  Class = 3 // a topic, version, tag, key or file does not exist
	Retryable Class = 4 // the store is unreachable, or the outcome of a commit unknown
	Conflict  Class = 5 // other writers were faster every time, or the name is taken
	Corrupt   Class = 6 // a bad input line, or stored data is damaged
)

// Hints that several packages give. A command that commits more than once may have done so before it failed.
const (
	HintRestore = "other stored data is kept. `compact repair TOPIC --verify` rebuilds key indexes (x/). Restore other objects from a backup; see docs/reference/operations.md"
	HintFull    = "earlier commits are kept, and nothing else was changed. Free some space, for example with `compact trim` and `compact gc`, or make the store writable; then run the same command again"
	HintRetry   = "no data is lost; run the same command again"
)

// Outcome is what an error means for the user of a program.
type Outcome struct {
	Class Class

	// Hint says whether the data is safe, and what to type now. Its commands are templates of package commandline. It can be nil.
	Hint option.Speller

	// IsRootCause lets the outcome win over those of the errors that wrap it, as a wrong option does over the failed import.
	IsRootCause bool
}

// New returns an error with a text, a class and a hint, which can be empty.
func New(class Class, text string, hint option.Text) error {
	return With(class, errors.New(text), hint)
}

// With gives a class and a hint to an error, in place of those that it has.
func With(class Class, err error, hint option.Text) error {
	return &classified{err, Outcome{Class: class, Hint: hint}}
}

// RootCause is New for an error that decides the outcome also when another one wraps it.
func RootCause(class Class, text string, hint option.Text) error {
	return &classified{errors.New(text), Outcome{Class: class, Hint: hint, IsRootCause: true}}
}

type classified struct {
	error
	outcome Outcome
}

func (e *classified) Unwrap() error        { return e.error }
func (e *classified) Is(target error) bool { return e.outcome.Answer(target) }

// question is the target with which Of visits all errors of a tree.
type question struct{ answer Outcome }

func (*question) Error() string { return "which outcome does the error have?" }

// Answer is for the method Is of an error that has this outcome. It tells Of, and returns false.
func (o Outcome) Answer(target error) bool {
	q, isAsked := target.(*question)
	if isAsked && (q.answer.Class == 0 || (o.IsRootCause && !q.answer.IsRootCause)) {
		q.answer = o
	}
	return false
}

// Of returns the outcome of an error that is not nil: that of a root cause, or else the outermost one.
func Of(err error) Outcome {
	q := new(question)
	_ = errors.Is(err, q) // only the answers count
	switch {
	case q.answer.Class != 0:
		return q.answer
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT), errors.Is(err, syscall.EROFS):
		return Outcome{Class: Failed, Hint: option.Text(HintFull)}
	case errors.Is(err, fs.ErrPermission):
		return Outcome{Class: Failed, Hint: option.Text("anything already stored is kept. Check the owner and the permissions of the file or folder")}
	case errors.Is(err, context.DeadlineExceeded):
		return Outcome{Class: Retryable, Hint: option.Text(HintRetry)}
	}
	return Outcome{Class: Failed}
}
