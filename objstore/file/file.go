// Package file is an objstore.Store in a folder: one file per object, at the path
// that is its key.
//
// Several processes can use the folder at the same time, and each can be killed at
// any moment. Put writes a temporary file in tmp~, syncs it, and then links it to
// its name. Of several links to one name the file system lets one succeed, so a
// name is missing or has a whole object, and it never changes.
//
//	<dir>/tmp~/01J...~m~0000000000000002~123456789     temporary; "~" is in no key
//	<dir>/tmp~/~reserve                                space for deletions on a full disk
//	<dir>/01J.../m/0000000000000001
//
// A killed process can leave its temporary file. It takes space and is otherwise
// harmless. `compact gc` deletes it, and so may anybody while nothing is writing.
package file

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"syscall"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Store is an objstore.Store in a folder.
type Store struct {
	dir string // absolute

	// Linux creates one file of a folder at a time, and the threads that wait for that spin. Goroutines that wait here sleep.
	creating sync.Mutex
}

var _ objstore.Uploader = (*Store)(nil)

// Open returns the store in dir. A missing folder is an empty store; the first Put
// creates it.
func Open(dir string) (*Store, error) {
	abs, err := filepath.Abs(dir)
	if err != nil {
		return nil, fmt.Errorf("open %s: %w", dir, err)
	}
	switch info, err := os.Stat(abs); {
	case errors.Is(err, fs.ErrNotExist):
	case err != nil:
		return nil, fmt.Errorf("open %s: %w", dir, outcome(err))
	case !info.IsDir():
		return nil, fmt.Errorf("open %s: not a folder", dir)
	}
	return &Store{dir: abs}, nil
}

func (s *Store) path(key string) string { return filepath.Join(s.dir, filepath.FromSlash(key)) }

func (s *Store) Get(ctx context.Context, key string, max int64) ([]byte, error) {
	f, size, err := s.open(ctx, key)
	if err != nil {
		return nil, objstore.Failed("get", key, outcome(err))
	}
	defer f.Close()
	if size > max {
		return nil, objstore.Failed("get", key, objstore.ErrTooLarge)
	}
	b := make([]byte, size)
	if _, err := io.ReadFull(f, b); err != nil {
		return nil, objstore.Failed("get", key, err)
	}
	return b, nil
}

func (s *Store) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	if err := s.readAt(ctx, key, p, off); err != nil {
		return objstore.Failed("read", key, fmt.Errorf("%d bytes at %d: %w", len(p), off, outcome(err)))
	}
	return nil
}

func (s *Store) readAt(ctx context.Context, key string, p []byte, off int64) error {
	f, size, err := s.open(ctx, key)
	if err != nil {
		return err
	}
	defer f.Close()
	if off < 0 || off > size || int64(len(p)) > size-off {
		return objstore.ErrRange
	}
	_, err = io.ReadFull(io.NewSectionReader(f, off, int64(len(p))), p)
	return err
}

// open returns the file of key and its size. A folder is not an object.
func (s *Store) open(ctx context.Context, key string) (*os.File, int64, error) {
	if err := check(ctx, key); err != nil {
		return nil, 0, err
	}
	f, err := os.Open(s.path(key))
	if err != nil {
		return nil, 0, err
	}
	info, err := f.Stat()
	if err == nil && !info.Mode().IsRegular() {
		err = objstore.ErrNotFound
	}
	if err != nil {
		f.Close()
		return nil, 0, err
	}
	return f, info.Size(), nil
}

// Delete also removes folders that become empty, so that an object can have the
// key of such a folder, as in S3.
func (s *Store) Delete(ctx context.Context, key string) error {
	return objstore.Failed("delete", key, outcome(s.delete(ctx, key)))
}

func (s *Store) delete(ctx context.Context, key string) error {
	if err := check(ctx, key); err != nil {
		return err
	}
	path := s.path(key)
	if info, err := os.Lstat(path); missing(err) || err == nil && info.IsDir() {
		return nil
	}
	if err := os.Remove(path); err != nil && !missing(err) {
		return err
	}
	removed := path
	for filepath.Dir(removed) != s.dir && os.Remove(filepath.Dir(removed)) == nil { // fails if the folder is not empty
		removed = filepath.Dir(removed)
	}
	if staged.Is(ctx) {
		s.unsynced().add(removed)
		return nil
	}
	if err := syncDir(filepath.Dir(removed)); !missing(err) {
		return err
	}
	return nil
}

func check(ctx context.Context, key string) error {
	if err := objstore.CheckKey(key); err != nil {
		return err
	}
	return ctx.Err()
}

// outcome adds to an error of the file system the outcome that it means, if any.
func outcome(err error) error {
	switch {
	case missing(err):
		return objstore.ErrNotFound
	case errors.Is(err, fs.ErrPermission):
		return denied(err)
	}
	return err
}

// denied returns an objstore.ErrDenied whose hint is for a folder, which has no credentials.
func denied(err error) error {
	return exit.With(exit.Usage, fmt.Errorf("%w: %w", objstore.ErrDenied, err),
		"anything already stored is kept. Check the owner and the permissions of the folder and its files, and which user runs the command")
}

// missing reports whether err says that a file does not exist. The error is ENOTDIR
// if the path leads through a file.
func missing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}
