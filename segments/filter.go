package segments

import (
	"context"
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Filter tells of most digests that are not in a key index that they are not,
// without a read; of those that are it says maybe, and of one in a thousand
// others. A nil Filter says maybe of all. It is safe for concurrent use.
//
// It is a Bloom filter in blocks of 64 bytes, one line of a processor's cache.
// Digests are as good as random, so their bits are the hashes: the first word
// of a digest chooses the block, and the second one a bit in each of its eight
// words. As blocks are in the order of digests, a filter is written from front
// to back. Any bytes are a filter, if not a good one, so none can do harm.
type Filter []byte

const (
	filterWords      = 8 // of 64 bits, in a block
	filterBlockBytes = 8 * filterWords
	filterBlockKeys  = 32 // two bytes a key: one in a thousand gets through in vain
)

// newFilter is the filter of entries, which are sorted.
func newFilter(entries IndexPage) Filter {
	keys := 1
	lastHi, lastLo := entries.Digest(0)
	for rest := entries; len(rest) >= entryBytes; rest = rest[entryBytes:] {
		hi, lo := rest.Digest(0)
		keys += int(min((hi^lastHi)|(lo^lastLo), 1))
		lastHi, lastLo = hi, lo
	}
	f := emptyFilter(keys)
	for ; len(entries) >= entryBytes; entries = entries[entryBytes:] {
		f.add(entries.Digest(0))
	}
	return f
}

// newFilterOfParts is the filter of entries in any order. It counts their keys by 8 to 16 bits of a bitmap for each entry, which
// misses at most one key in 16.
func newFilterOfParts(parts []indexPart) Filter {
	width := bits.Len(uint(countEntries(parts))) + 3
	seen := grow.Table[uint64](max(1, 1<<width/64))
	for _, p := range parts {
		for i := range p.entries {
			bit := p.entries[i].hi >> (64 - width)
			seen[bit/64] |= 1 << (bit % 64)
		}
	}
	keys := 0
	for _, word := range seen {
		keys += bits.OnesCount64(word)
	}
	f := emptyFilter(keys)
	for _, p := range parts {
		for i := range p.entries {
			f.add(p.entries[i].hi, p.entries[i].lo)
		}
	}
	return f
}

func emptyFilter(keys int) Filter {
	return grow.Table[byte]((keys + filterBlockKeys - 1) / filterBlockKeys * filterBlockBytes)
}

// add is a loop over filterBit, unrolled.
func (f Filter) add(hi, lo uint64) {
	b := f.block(hi)
	little.PutUint64(b[0:], little.Uint64(b[0:])|1<<(lo&63))
	little.PutUint64(b[8:], little.Uint64(b[8:])|1<<(lo>>6&63))
	little.PutUint64(b[16:], little.Uint64(b[16:])|1<<(lo>>12&63))
	little.PutUint64(b[24:], little.Uint64(b[24:])|1<<(lo>>18&63))
	little.PutUint64(b[32:], little.Uint64(b[32:])|1<<(lo>>24&63))
	little.PutUint64(b[40:], little.Uint64(b[40:])|1<<(lo>>30&63))
	little.PutUint64(b[48:], little.Uint64(b[48:])|1<<(lo>>36&63))
	little.PutUint64(b[56:], little.Uint64(b[56:])|1<<(lo>>42&63))
}

// MayHold reports whether the key index may have entries of d.
func (f Filter) MayHold(d Digest) bool {
	if len(f) < filterBlockBytes {
		return true
	}
	e := newEntry(d, 0)
	block := f.block(e.hi)
	for word := range filterWords {
		if binary.LittleEndian.Uint64(block[8*word:])&filterBit(e.lo, word) == 0 {
			return false
		}
	}
	return true
}

// block is the block of digests that begin with hi.
func (f Filter) block(hi uint64) *[filterBlockBytes]byte {
	n, _ := bits.Mul64(hi, uint64(len(f)/filterBlockBytes))
	return (*[filterBlockBytes]byte)(f[n*filterBlockBytes:])
}

// filterBit is the bit that digests ending in lo have in a word of their block:
// six bits of lo number it, the lowest ones that of word 0.
func filterBit(lo uint64, word int) uint64 { return 1 << (lo >> (6 * word & 63) & 63) }

// FilterBytes is the size of the filter, 0 where the key index has none.
func (f *File) FilterBytes() int64 { return f.head.Filter.Bytes }

// Filter is the filter of the key index, in one ranged read. It is nil where
// the index has no entries.
func (f *File) Filter(ctx context.Context) (Filter, error) {
	at := f.head.Filter
	if at.Bytes == 0 {
		return nil, nil
	}
	s, err := fetch(ctx, f.index, f.behindHead(byteRange{at.Offset, at.Bytes}))
	if err != nil {
		return nil, fmt.Errorf("read key filter of %s: %w", f.object, err)
	}
	if crc := crc32c(s.bytes); crc != at.CRC {
		return nil, f.corrupt(fmt.Errorf("key filter has CRC-32C %08x, want %08x", crc, at.CRC))
	}
	return s.bytes, nil
}
