// Package lockedfile lets some processes append to a file while another one replaces it. On Unix, no
// append is lost.
package lockedfile

import (
	"bufio"
	"errors"
	"io"
	"os"
	"path/filepath"

	"github.com/ledgerfold/ledgerfold/internal/util/fsync"
)

// Open is os.OpenFile, but waits until no other caller has the file open. Close releases it.
func Open(name string, flag int) (*os.File, error) {
	for {
		f, err := os.OpenFile(name, flag, 0o666)
		if err != nil {
			return nil, err
		}
		lock(f)
		opened, err := f.Stat()
		named, nameErr := os.Stat(name)
		if err = errors.Join(err, nameErr); err == nil && os.SameFile(opened, named) {
			return f, nil
		}
		if f.Close(); err != nil {
			return nil, err
		}
	}
}

// Replace replaces a file by what change writes, or leaves it as it is. Its permissions stay.
func Replace(name string, change func(out io.Writer, in io.Reader) error) error {
	name, err := filepath.EvalSymlinks(name)
	if err != nil {
		return err
	}
	in, err := Open(name, os.O_RDWR)
	if err != nil {
		return err
	}
	defer in.Close()
	info, err := in.Stat()
	if err != nil {
		return err
	}
	next := name + ".ledgerfold~"
	_ = os.Remove(next) // of a process that was killed
	out, err := os.OpenFile(next, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	w := bufio.NewWriter(out)
	if err = errors.Join(change(w, in), w.Flush(), out.Chmod(info.Mode()), fsync.File(out), out.Close()); err == nil {
		beforeRename(in)
		err = os.Rename(next, name)
	}
	if err != nil {
		_ = os.Remove(next)
	}
	return err
}
