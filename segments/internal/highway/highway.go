// Package highway computes the HighwayHash-128 of many short keys. The library spends most of its time for such a key on setting up
// and storing its state. A loop that keeps the state in registers is several times as fast.
package highway

import "github.com/minio/highwayhash"

// Sum128 sets sums[i] to the hash of data[offsets[i]:offsets[i+1]]. The offsets do not decrease.
func Sum128(sums [][16]byte, data []byte, offsets []int32, secret *[highwayhash.Size]byte) {
	done := sumVectorized(sums, data, offsets, secret)
	sumPortable(sums[done:], data, offsets[done:], secret)
}

func sumPortable(sums [][16]byte, data []byte, offsets []int32, secret *[highwayhash.Size]byte) {
	for i := range sums {
		sums[i] = highwayhash.Sum128(data[offsets[i]:offsets[i+1]], secret[:])
	}
}
