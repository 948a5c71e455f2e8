package files

import (
	"os"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// sharedFile is a local file whose large reads are divided among idle cores. Copying from the page cache would otherwise be most of what
// a load has to do on one core.
type sharedFile struct{ file *os.File }

func (f sharedFile) ReadAt(p []byte, off int64) (n int, err error) {
	const leastPartBytes = 96 << 10
	parts := len(p) / leastPartBytes
	if parts < 2 {
		return f.file.ReadAt(p, off)
	}
	sizes, errs := make([]int, parts), make([]error, parts)
	ahead.Share(parts, parts, func(i int) {
		from, to := i*len(p)/parts, (i+1)*len(p)/parts
		sizes[i], errs[i] = f.file.ReadAt(p[from:to], off+int64(from))
	})
	for i := 0; i < parts && err == nil; i++ {
		n, err = n+sizes[i], errs[i]
	}
	return n, err
}
