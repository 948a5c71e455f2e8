// Package failure has the kinds of errors that live sources share. Exit codes and the health of a source follow from the
// kind, so a driver needs no entry in their tables. The text of its error says what the user can do.
package failure

import "errors"

// The kinds.
var (
	ErrUnreachable = errors.New("the source does not answer")             // the next run may succeed
	ErrBlocked     = errors.New("the source is blocked")                  // by its other users; the next run may succeed
	ErrDenied      = errors.New("the source denies access")               // the login or its permissions are wrong
	ErrLost        = errors.New("the source has lost records")            // that the topic has, or had yet to read
	ErrProtocol    = errors.New("the source does not speak its protocol") // the address is that of something else
)

// Kinds lists them.
var Kinds = []error{ErrUnreachable, ErrBlocked, ErrDenied, ErrLost, ErrProtocol}
