package file

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
)

// A disk that is full could never be emptied: `compact gc`, `trim` and `delete` put a
// version before they delete anything. So the store keeps a file that has no use but
// its size, <dir>/tmp~/~reserve. Each Put makes it larger, up to maxReserve, because
// the versions of a large topic are large, too. On a full disk, a Put that leads to
// deletions makes it smaller until there is enough space.
const (
	maxReserve  = 4 << 20
	reserveStep = 64 << 10 // some blocks for folders, but not much for other processes
)

type reserveKey struct{}

// WithReserve returns a context for calls that free space in the end. On a full disk
// their Puts may use the reserve.
func WithReserve(ctx context.Context) context.Context {
	return context.WithValue(ctx, reserveKey{}, true)
}

func mayUseReserve(ctx context.Context) bool { return ctx.Value(reserveKey{}) != nil }

func (s *Store) reserve() string { return filepath.Join(s.dir, tmp, "~reserve") }

// release makes the reserve smaller if that can help after err, and returns how many bytes it has freed.
func (s *Store) release(err error) int64 {
	if !errors.Is(err, syscall.ENOSPC) && !errors.Is(err, syscall.EDQUOT) {
		return 0
	}
	info, err := os.Stat(s.reserve())
	if err != nil {
		return 0
	}
	freed := min(info.Size(), reserveStep)
	if err := os.Truncate(s.reserve(), info.Size()-freed); err != nil {
		return 0
	}
	return freed
}

// extendReserve makes the reserve larger by size bytes, up to maxReserve, if the disk allows.
// Where its bytes have to be written, they are random, because some file systems store no zeros.
func (s *Store) extendReserve(size int64) {
	info, err := os.Stat(s.reserve())
	if err == nil && info.Size() >= maxReserve {
		return
	}
	f, err := os.OpenFile(s.reserve(), os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return
	}
	defer f.Close()
	if info, err = f.Stat(); err == nil {
		more := min(size, maxReserve-info.Size())
		if !allocate(f, info.Size(), more) {
			_, _ = io.CopyN(io.NewOffsetWriter(f, info.Size()), rand.NewChaCha8([32]byte{}), more)
		}
	}
}
