package file

import (
	"bytes"
	"math/rand/v2"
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
