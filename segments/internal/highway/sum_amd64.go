//go:build !purego

package highway

import (
	"encoding/binary"
	"math/bits"

	"golang.org/x/sys/cpu"
)

const packetBytes = 32

// constants has the vectors that the kernel needs. Its layout is known to sum_amd64.s.
type constants struct {
	v0, v1, mul0, mul1 [4]uint64 // the state before the first packet

	zipper   [32]byte  // the order in which an update mixes the bytes of two lanes
	rotation [8]uint32 // the order in which the final rounds take the halves of the lanes

	// The last packet has the whole words of the remaining bytes, and one more word in place 4 or 7. From byte 32-n on,
	// keep is the mask of n bytes, and from byte 28-4n on, place is the mask of word n.
	keep  [64]byte
	place [16]uint32
}

var initial = func() (c constants) {
	c.mul0 = [4]uint64{0xdbe6d5d5fe4cce2f, 0xa4093822299f31d0, 0x13198a2e03707344, 0x243f6a8885a308d3}
	c.mul1 = [4]uint64{0x3bd39e10cb0ef593, 0xc0acf169b5f18a8c, 0xbe5466cf34e90c6c, 0x452821e638d01377}
	for i := range c.zipper {
		c.zipper[i] = [16]byte{3, 12, 2, 5, 14, 1, 15, 0, 11, 4, 10, 13, 9, 6, 8, 7}[i%16]
		c.keep[i] = 0xFF
	}
	c.rotation = [8]uint32{5, 4, 7, 6, 1, 0, 3, 2}
	c.place[7] = ^uint32(0)
	return c
}()

// sumVectorized hashes the first keys, and returns how many. It leaves those whose last packet would reach beyond the data.
func sumVectorized(sums [][16]byte, data []byte, offsets []int32, secret *[32]byte) (done int) {
	if !cpu.X86.HasAVX2 {
		return 0
	}
	for done < len(sums) && 0 <= offsets[done] && offsets[done] <= offsets[done+1] && int(offsets[done+1])+packetBytes <= len(data) {
		done++
	}
	c := initial
	for i := range c.v0 {
		word := binary.LittleEndian.Uint64(secret[8*i:])
		c.v0[i], c.v1[i] = c.mul0[i]^word, c.mul1[i]^bits.RotateLeft64(word, 32)
	}
	if done > 0 {
		sumAVX2(&sums[0], &data[0], &offsets[0], done, &c)
	}
	return done
}

//go:noescape
func sumAVX2(sums *[16]byte, data *byte, offsets *int32, keys int, c *constants)
