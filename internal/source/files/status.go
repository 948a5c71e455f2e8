package files

import (
	"errors"
	"fmt"
	"io/fs"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
)

// status is what stat tells of a local file, after symbolic links are followed.
type status struct {
	isRegular, isFolder bool

	size     int64 // in bytes
	modified time.Time
	changed  uint64 // see ChangeTime
	inode    inode
}

// stat describes a local file. If there is none, the error is fs.ErrNotExist.
func stat(name string) (status, error) { return new(openFolder).stat(name) }

// asMissing turns the error of stat for a file that does not exist into a source.ErrMissing.
func asMissing(name string, err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return source.Missing(fmt.Errorf("%s: %w", name, errors.Unwrap(err))) // without the name of the system call
	}
	return err
}
