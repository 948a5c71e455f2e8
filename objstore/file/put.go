package file

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"

	"github.com/ledgerfold/ledgerfold/internal/store/staged"
	"github.com/ledgerfold/ledgerfold/internal/util/fsync"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// tmp is the folder of temporary files.
const tmp = "tmp~"

// Put returns when the object and its name are on disk. The name of a staged object is synced by the next put that is not staged.
func (s *Store) Put(ctx context.Context, key string, body objstore.Body) error {
	err := s.put(ctx, key, body)
	var released int64
	for mayUseReserve(ctx) {
		freed := s.release(err)
		if freed == 0 {
			break
		}
		released += freed
		err = s.put(ctx, key, body)
	}
	if errors.Is(err, objstore.ErrFull) && released > 0 { // the reserve has not helped this put, but may help a smaller one
		s.extendReserve(released)
	}
	if err == nil && !mayUseReserve(ctx) {
		s.extendReserve(body.Size() + reserveStep)
	}
	return objstore.Failed("put", key, err)
}

func (s *Store) put(ctx context.Context, key string, body objstore.Body) error {
	if err := check(ctx, key); err != nil {
		return err
	}
	file, err := s.writeTemporary(ctx, key, body)
	if file != "" {
		defer os.Remove(file)
	}
	if err == nil && !staged.Is(ctx) {
		err = s.unsynced().flush(s.syncNames)
	}
	if err == nil {
		err = s.link(ctx, file, s.path(key))
		durable.dismiss(s.dir, s.path(key))
	}
	if err != nil && !errors.Is(err, objstore.ErrExists) {
		return putOutcome(err)
	}
	if staged.Is(ctx) {
		s.unsynced().add(s.path(key))
		return err
	}
	// The names are synced also if the object exists, because the caller will rely
	// on it, and the process that linked it may have been killed before it synced.
	if syncErr := s.syncNames(s.path(key)); syncErr != nil {
		return syncErr
	}
	return err
}

func putOutcome(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return denied(err)
	}
	for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT, syscall.EROFS, syscall.EFBIG} {
		if errors.Is(err, full) {
			return fmt.Errorf("%w: %w", objstore.ErrFull, err)
		}
	}
	return err
}

// temporaryName is the beginning of the name of a temporary file: its key, with "~"
// for "/". If the key is too long for a file name it is cut, and Uploads does not
// find the file.
func temporaryName(key string) string {
	name := strings.ReplaceAll(key, "/", "~")
	return name[:min(len(name), 200)] + "~"
}

// writeBytes is the size of a write. Large ones let the kernel use larger pages for its cache.
const writeBytes = 256 << 10

var writeBuffers = sync.Pool{New: func() any { return new([writeBytes]byte) }}

// writeTemporary writes body to a new file and syncs it. The caller removes the
// file, also after an error.
func (s *Store) writeTemporary(ctx context.Context, key string, body objstore.Body) (path string, err error) {
	f, err := s.createTemporary(key)
	if err != nil {
		return "", err
	}
	n, err := writeBody(ctx, f, body)
	if err == nil && n != body.Size() {
		err = fmt.Errorf("body ends after %d of %d bytes: %w", n, body.Size(), io.ErrUnexpectedEOF)
	}
	if err == nil {
		err = fsync.File(f)
	}
	return f.Name(), errors.Join(err, f.Close())
}

// createTemporary makes the folder only if it is missing, because even a mkdir that fails locks the store's folder.
func (s *Store) createTemporary(key string) (*os.File, error) {
	dir := filepath.Join(s.dir, tmp)
	s.creating.Lock()
	defer s.creating.Unlock()
	f, err := os.CreateTemp(dir, temporaryName(key)) // 0600
	if !errors.Is(err, fs.ErrNotExist) {
		return f, err
	}
	if err := makeDir(dir, syncParent); err != nil {
		return nil, err
	}
	return os.CreateTemp(dir, temporaryName(key))
}

// copyBody writes a body, through a buffer unless it is a small slice, and returns how many bytes it has had.
func copyBody(ctx context.Context, f *os.File, body objstore.Body) (int64, error) {
	if inMemory, ok := body.(*bytes.Reader); ok && body.Size() <= 4*writeBytes {
		whole := *inMemory // others may read the body at the same time
		_, _ = whole.Seek(0, io.SeekStart)
		return whole.WriteTo(f)
	}
	var buffer []byte
	if body.Size() < writeBytes/8 {
		buffer = make([]byte, body.Size()+1)
	} else {
		large := writeBuffers.Get().(*[writeBytes]byte)
		defer writeBuffers.Put(large)
		buffer = large[:]
	}
	return io.CopyBuffer(struct{ io.Writer }{f}, &bodyReader{ctx, io.NewSectionReader(body, 0, body.Size())}, buffer)
}

// bodyReader fails when its context ends.
type bodyReader struct {
	ctx  context.Context // of the one Put
	body io.Reader
}

func (r *bodyReader) Read(p []byte) (int, error) {
	if err := r.ctx.Err(); err != nil {
		return 0, err
	}
	return r.body.Read(p)
}

// link gives file the name path if the name is free.
//
// A Delete can remove an empty folder just before the link. Then link makes the
// folder again. It gives up only if that happens a thousand times in a row.
func (s *Store) link(ctx context.Context, file, path string) error {
	dir := filepath.Dir(path)
	var err error
	for range 1000 {
		if err := ctx.Err(); err != nil {
			return err
		}
		err = os.Link(file, path)
		if errors.Is(err, fs.ErrNotExist) {
			if err = makeDir(dir, s.forget); err == nil {
				err = os.Link(file, path)
			}
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if errors.Is(err, fs.ErrExist) {
		if info, statErr := os.Lstat(path); statErr == nil && info.IsDir() {
			return errors.New("other objects have this key as their folder")
		}
		return objstore.ErrExists
	}
	return err
}
