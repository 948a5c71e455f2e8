package order

import (
	"encoding/binary"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/segments"
)

// index has the newest time of each key, by one clock. It is a hash table of buckets with linear probing, in memory or, beyond
// maxBytes, in a temporary file. Keys are told apart by 63 bits of their digest. Two that share them get the newer time of
// both, which only costs a lookup.
type index struct {
	maxBytes int64
	bits     int // there are 1<<bits buckets
	keys     int64

	memory []byte
	file   *spill.File // is closed by the garbage collector
	buffer [bucketBytes]byte
}

const (
	slotBytes   = 20 // the hash, which is never 0; milliseconds; nanoseconds
	bucketSlots = 8
	bucketBytes = bucketSlots * slotBytes

	defaultIndexBytes = 256 << 20
)

var little = binary.LittleEndian

func newIndex(maxMemory int64) *index {
	x := &index{maxBytes: defaultIndexBytes, bits: 4}
	if maxMemory > 0 {
		x.maxBytes = min(x.maxBytes, maxMemory/8)
	}
	x.memory = make([]byte, bucketBytes<<x.bits)
	return x
}

func hashOf(key segments.Digest) uint64 { return little.Uint64(key[:]) | 1 }

func timeIn(slot []byte) segments.Instant {
	return segments.Instant{Millis: segments.Millis(little.Uint64(slot[8:])), Nanos: int32(little.Uint32(slot[16:]))}
}

// newest returns the newest time that was added for a key, or fold.Untimed.
func (x *index) newest(key segments.Digest) (segments.Instant, error) {
	slot, _, err := x.find(hashOf(key))
	if err != nil || little.Uint64(slot) == 0 {
		return fold.Untimed, err
	}
	return timeIn(slot), nil
}

// add notes a time of a key.
func (x *index) add(key segments.Digest, at segments.Instant) error {
	if x.keys >= bucketSlots<<x.bits*3/4 {
		if err := x.grow(); err != nil {
			return err
		}
	}
	return x.put(hashOf(key), at)
}

func (x *index) put(hash uint64, at segments.Instant) error {
	slot, offset, err := x.find(hash)
	switch {
	case err != nil:
		return err
	case little.Uint64(slot) == 0:
		x.keys++
	case !timeIn(slot).Before(at):
		return nil
	}
	little.PutUint64(slot, hash)
	little.PutUint64(slot[8:], uint64(at.Millis))
	little.PutUint32(slot[16:], uint32(at.Nanos))
	if x.file != nil {
		_, err = x.file.WriteAt(slot, offset)
	}
	return fileError(err)
}

// find returns the slot of a hash, or the empty one in which it belongs, and the offset of that slot.
func (x *index) find(hash uint64) (slot []byte, offset int64, err error) {
	for n := int64(hash >> (64 - x.bits)); ; n = (n + 1) % (1 << x.bits) {
		bucket, err := x.bucket(n)
		if err != nil {
			return nil, 0, err
		}
		for i := 0; i < bucketBytes; i += slotBytes {
			if found := little.Uint64(bucket[i:]); found == hash || found == 0 {
				return bucket[i : i+slotBytes], n*bucketBytes + int64(i), nil
			}
		}
	}
}

// bucket returns bucket n. That of a file is valid until the next call.
func (x *index) bucket(n int64) ([]byte, error) {
	if x.file == nil {
		return x.memory[n*bucketBytes:][:bucketBytes], nil
	}
	_, err := x.file.ReadAt(x.buffer[:], n*bucketBytes)
	return x.buffer[:], fileError(err)
}

// grow doubles the number of buckets.
func (x *index) grow() error {
	next := &index{maxBytes: x.maxBytes, bits: x.bits + 1}
	if err := next.allocate(); err != nil {
		return err
	}
	for n := range int64(1) << x.bits {
		bucket, err := x.bucket(n)
		if err != nil {
			return err
		}
		for ; len(bucket) > 0 && little.Uint64(bucket) != 0; bucket = bucket[slotBytes:] {
			if err := next.put(little.Uint64(bucket), timeIn(bucket)); err != nil {
				return err
			}
		}
	}
	if x.file != nil {
		_ = x.file.Close() // nothing in it is needed any more
	}
	*x = *next
	return nil
}

func (x *index) allocate() (err error) {
	size := int64(bucketBytes) << x.bits
	if size <= x.maxBytes {
		x.memory = make([]byte, size)
		return nil
	}
	x.file, err = spill.NewFile()
	if err != nil {
		return fileError(err)
	}
	return fileError(x.file.Truncate(size))
}

func fileError(err error) error {
	if err != nil {
		return fmt.Errorf("keep event times in a temporary file: %w", err)
	}
	return nil
}
