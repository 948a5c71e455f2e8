// Package failure has the kinds of errors that live sources share. Exit codes and the health of a source follow from the
// kind, so a driver needs no entry in their tables. The text of its error says what the user can do.
package failure

import (
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
)

// The kinds.
var (
	// ErrUnreachable: the next run may succeed.
	ErrUnreachable = exit.New(exit.Retryable, "the source does not answer",
		"no data is lost, and earlier commits are kept. Check that the server is running, and its address; then run the same command again")
	// ErrBlocked: by its other users; the next run may succeed.
	ErrBlocked = exit.New(exit.Retryable, "the source is blocked",
		"no data is lost, and earlier commits are kept. Run the same command again")
	// ErrDenied: the login or its permissions are wrong.
	ErrDenied = exit.New(exit.Usage, "the source denies access",
		"earlier commits are kept. Check the login (for a database also PGPASSWORD or MYSQL_PWD), and whether it may read the source")
	// ErrLost: that the topic has, or had yet to read.
	ErrLost = exit.New(exit.Corrupt, "the source has lost records",
		"nothing was added after them")
	// ErrProtocol: the address is that of something else.
	ErrProtocol = exit.New(exit.Failed, "the source does not speak its protocol",
		"no data is lost, and earlier commits are kept")
)

// Kinds lists them.
var Kinds = []error{ErrUnreachable, ErrBlocked, ErrDenied, ErrLost, ErrProtocol}
