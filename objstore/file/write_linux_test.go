package file

import (
	"bytes"
	"math/rand/v2"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestAWriteGoesOnAfterAPartOrASignal(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	defer func() { writev = unix.Writev }()
	writev = func(fd int, pieces [][]byte) (int, error) {
		if r.IntN(4) == 0 {
			return -1, unix.EINTR
		}
		all := bytes.Join(pieces, nil)
		return unix.Write(fd, all[:1+r.IntN(len(all))])
	}
	TestABodyInChunksIsStoredWhole(t)
}

func TestTheReserveHoldsBlocksOfTheDisk(t *testing.T) {
	store := &Store{dir: t.TempDir()}
	if err := store.Put(t.Context(), "a", strings.NewReader(strings.Repeat("x", 1<<20))); err != nil {
		t.Fatal(err)
	}
	var stat unix.Stat_t
	if err := unix.Stat(store.reserve(), &stat); err != nil || stat.Size < 1<<20 || stat.Blocks*512 < stat.Size {
		t.Errorf("the reserve has %d bytes in %d blocks (error: %v)", stat.Size, stat.Blocks, err)
	}
}
