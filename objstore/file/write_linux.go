package file

import (
	"context"
	"io"
	"os"

	"golang.org/x/sys/unix"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Tests replace writev, because a file system seldom takes only a part.
var writev = unix.Writev

// writeBody is copyBody, but gives the kernel the pieces of a body that lies in memory, as a segment does.
func writeBody(ctx context.Context, f *os.File, body objstore.Body) (written int64, _ error) {
	inMemory, ok := body.(interface{ Chunks() [][]byte })
	if !ok {
		return copyBody(ctx, f, body)
	}
	const mostPieces, enoughBytes = 1024, 4 * writeBytes // of one call
	var pieces [][]byte
	chunks, skipped := inMemory.Chunks(), 0 // so many bytes of the first one are written
	for len(chunks) > 0 {
		if err := ctx.Err(); err != nil {
			return written, err
		}
		pieces = append(pieces[:0], chunks[0][skipped:])
		for size := len(pieces[0]); size < enoughBytes && len(pieces) < min(len(chunks), mostPieces); size += len(pieces[len(pieces)-1]) {
			pieces = append(pieces, chunks[len(pieces)])
		}
		n, err := writev(int(f.Fd()), pieces)
		switch {
		case err == unix.EINTR:
			continue
		case err != nil:
			return written, &os.PathError{Op: "write", Path: f.Name(), Err: err}
		case n == 0:
			return written, io.ErrShortWrite
		}
		written += int64(n)
		for skipped += n; len(chunks) > 0 && skipped >= len(chunks[0]); chunks = chunks[1:] {
			skipped -= len(chunks[0])
		}
	}
	return written, nil
}

// allocate gives a file blocks for a range without writing it, and reports whether it has them. ZFS accepts the call, and reserves nothing.
func allocate(f *os.File, offset, size int64) bool {
	const blockBytes = 512
	var stat unix.Stat_t
	fd := int(f.Fd())
	return unix.Fallocate(fd, 0, offset, size) == nil && unix.Fstat(fd, &stat) == nil && stat.Blocks*blockBytes >= offset+size
}
