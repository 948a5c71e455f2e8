package source

import (
	"errors"

	"github.com/ledgerfold/ledgerfold/ingest/format"
)

// Overwritten is the error of a file whose imported lines have changed.
type Overwritten struct {
	File string
	Err  error

	IsOfSync bool // the text of Err advises a new source, which is for single imports
}

func (e Overwritten) Error() string {
	if bad, hasPlace := errors.AsType[*format.Error](e.Err); e.IsOfSync && hasPlace {
		return e.File + ": " + bad.Place + ": the file has changed after it was imported"
	}
	return e.Err.Error()
}

func (e Overwritten) Unwrap() error { return e.Err }
