package commandline

import (
	"cmp"
	"errors"
	"strings"
)

// advice is a command within the message of an error.
type advice struct {
	template, topic string
	kind            error
}

func (a *advice) Error() string { return "`" + Sync{}.fill(a.template, a.topic) + "`" }
func (a *advice) Unwrap() error { return a.kind }

// Run returns a command for the verb %w, which Sync.Complete can find. Its text is in backquotes. The topic can be empty.
func Run(template, topic string) error { return &advice{template: template, topic: topic} }

// ErrResync is in the chain of each error that a resync can end. So "compact repair" knows what to do without a list of such errors.
var ErrResync = errors.New("a resync can end the failure")

// Resync is Run for the command that repairs a topic. It is an ErrResync.
func Resync(topic string) error { return &advice{"compact repair TOPIC", topic, ErrResync} }

// completed is an error that knows how its commands are written.
type completed struct {
	err   error
	sync  Sync
	topic string
}

// Complete returns an error of a topic with the commands of Run, and those of its hint, as s writes them.
// An error that is complete already stays as it is.
func (s Sync) Complete(err error, topic string) error {
	if errors.As(err, new(*completed)) {
		return err
	}
	return &completed{err, s, topic}
}

func (c *completed) Unwrap() error { return c.err }

func (c *completed) Error() string { return c.withCommandsOf(c.err, c.err.Error()) }

// withCommandsOf puts each command that err wraps into the message as a whole.
func (c *completed) withCommandsOf(err error, message string) string {
	switch e := err.(type) {
	case *advice:
		return strings.ReplaceAll(message, e.Error(), "`"+c.sync.fill(e.template, cmp.Or(e.topic, c.topic))+"`")
	case interface{ Unwrap() error }:
		return c.withCommandsOf(e.Unwrap(), message)
	case interface{ Unwrap() []error }:
		for _, inner := range e.Unwrap() {
			message = c.withCommandsOf(inner, message)
		}
	}
	return message
}

// FillHint is Sync.Fill for the hint of an error, with what that was completed with.
func FillHint(hint string, of error) string {
	if c, ok := errors.AsType[*completed](of); ok {
		return c.sync.Fill(hint, c.topic)
	}
	return hint
}
