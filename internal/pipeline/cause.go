package pipeline

import (
	"errors"
	"io/fs"
	"slices"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/internal/audit"
	"github.com/ledgerfold/ledgerfold/internal/history"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/lag"
	"github.com/ledgerfold/ledgerfold/internal/source/resync"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/publish"
	"github.com/ledgerfold/ledgerfold/segments"
)

// failureKinds are the errors whose own texts are stored as causes, beside those that package lag knows.
var failureKinds = []error{
	source.ErrRebound, source.ErrKeyChanged, source.ErrEmpty, source.ErrMissing, ErrFile, objstore.ErrFull, history.ErrRefused,
	publish.ErrOtherHistory, publish.ErrDamaged, publish.ErrOtherTable, publish.ErrUsedFolder, publish.ErrUnsupported,
	compactor.ErrQuarantined, manifest.ErrDamaged, manifest.ErrMissing, manifest.ErrUnsupported, manifest.ErrSetting, fs.ErrPermission,
}

// failure returns what the board should learn of the cycle's errors: a lag.Cause, or else the error of the import, which can be nil.
//
// A topic whose table cannot be written is as far behind as one whose source cannot be read, so the later steps count, too.
func (t *task) failure() error {
	for _, err := range slices.Concat([]error{t.importErr}, t.errs) {
		if cause := causeOf(err); cause != "" {
			return lag.Cause(t.file.Hide(cause))
		}
	}
	return t.importErr
}

// causeOf is lag.CauseOf for any step of a cycle. It is empty for an error that says nothing about the health of the topic, or
// that has left a doubt.
func causeOf(err error) string {
	var overwritten source.Overwritten
	var changed source.ChangedOptions
	switch {
	case errors.Is(err, ingest.ErrRejected), errors.Is(err, audit.ErrDifferent), errors.Is(err, resync.ErrRefused):
		return ""
	case errors.Is(err, manifest.ErrConflict), errors.Is(err, publish.ErrConflict): // another cycle is doing the work
		return ""
	case errors.As(err, &overwritten):
		return overwritten.File + " has changed after it was imported"
	case errors.As(err, &changed):
		return changed.Error()
	case err == fs.ErrNotExist:
		return lag.GoneCause
	}
	cause := lag.CauseOf(err, failureKinds...)
	switch {
	case cause != lag.OtherCause:
	case errors.Is(err, segments.ErrCorrupt):
		return "stored data is corrupt"
	case errors.As(err, new(*source.UsageError)):
		return "the source or its options are not set up as they must be"
	}
	return cause
}
