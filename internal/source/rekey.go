package source

import "errors"

// ErrKeyChanged says that the primary key of a change stream has other columns, names or types than the stored rows.
// All events before the change are committed. The error is also an ingest.ErrBadInput.
var ErrKeyChanged = errors.New("the primary key has changed")

// KeyChangePolicy says what an import does when the primary key of a change stream changes.
type KeyChangePolicy int

const (
	// StopAtKeyChange ends the import with ErrKeyChanged.
	StopAtKeyChange KeyChangePolicy = iota

	// Rekey gives the stored rows their new keys and goes on, if they are certain to equal the rows of the source
	// afterwards. Otherwise the import ends with ErrKeyChanged.
	Rekey

	// RekeyOrReplace is like Rekey, but if the rows cannot be re-keyed, it deletes them all, raises the doubt
	// missing_beginning and goes on. A complete snapshot later in the stream settles the doubt.
	RekeyOrReplace
)
