// Package locator is an index of the keys of many segments, in which a lookup takes one small read however many keys there are.
//
// The key index of a segment can be searched cheaply, but a changed key may be in any segment, and the filters that tell in
// which take two bytes for each key of the topic. A locator has all entries of those indexes in one hash table:
//
//	shard   | block | block | ... | block | overflow |        one object for a range of digests
//	block   | slot | slot | ... | CRC-32C |
//	slot    | digest | number of the segment, from 1 | row |   zero if it is empty
//
// Digests are random, so the first word of a digest gives its home block. The entries are in the order of their homes. Each lies in
// the first free slot from its home on, and about a tenth of the slots stay free, so it is nearly always in its home or the next block.
//
// A locator is made of key indexes alone, which never change. So it stays right for each segment that still has its index, whatever
// rows are deleted later.
package locator

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"math"
	"math/bits"
	"slices"
	"sort"

	"github.com/ledgerfold/ledgerfold/segments"
)

const (
	digestBytes = 16
	slotBytes   = digestBytes + 2 + 4
	blockSlots  = 46
	blockBytes  = blockSlots*slotBytes + 4
	meanEntries = 41 // of a home
	entryBytes  = 20 // of a segments.IndexPage

	// MaxSegments is the most that one locator can have.
	MaxSegments = math.MaxUint16

	// LookupBytes is what the lookup of one digest reads.
	LookupBytes = 2 * blockBytes
)

var (
	little     = binary.LittleEndian
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// Shape says where the entries of a locator lie.
type Shape struct {
	Shards int
	Homes  int64 // of each shard
}

// ShapeFor returns the shape for so many entries, whose shards have about a size in bytes at most.
func ShapeFor(entries, shardBytes int64) Shape {
	homes := max(1, (entries+meanEntries-1)/meanEntries)
	shardBytes = max(shardBytes, blockBytes)
	shards := (homes*blockBytes + shardBytes - 1) / shardBytes
	return Shape{int(shards), (homes + shards - 1) / shards}
}

// place returns the shard and the home of the digests that begin with a word.
func (s Shape) place(word uint64) (shard int, home int64) {
	high, rest := bits.Mul64(word, uint64(s.Shards))
	block, _ := bits.Mul64(rest, uint64(s.Homes))
	return int(high), int64(block)
}

// Split returns the entries of a page that belong to a shard, which has none before them, and the rest.
func (s Shape) Split(page segments.IndexPage, shard int) (in, rest segments.IndexPage) {
	n := sort.Search(page.Len(), func(i int) bool {
		word, _ := page.Digest(i)
		of, _ := s.place(word)
		return of > shard
	})
	return page[:n*entryBytes], page[n*entryBytes:]
}

// Encode returns a shard, in the memory of body if that is large enough. pages has its entries for each segment.
func (s Shape) Encode(body []byte, shard int, pages [][]segments.IndexPage) []byte {
	next := make([]int64, s.Homes) // the number of entries of each home, and then its next slot
	for _, list := range pages {
		for _, page := range list {
			for i := range page.Len() {
				word, _ := page.Digest(i)
				_, home := s.place(word)
				next[home]++
			}
		}
	}
	var end int64
	for home, entries := range next {
		next[home] = max(end, int64(home)*blockSlots)
		end = next[home] + entries
	}
	size := int(max(s.Homes, end/blockSlots+1) * blockBytes)
	body = slices.Grow(body[:0], size)[:size]
	clear(body)
	for segment, list := range pages {
		for _, page := range list {
			for ; len(page) >= entryBytes; page = page[entryBytes:] {
				_, home := s.place(binary.BigEndian.Uint64(page))
				slot := body[next[home]/blockSlots*blockBytes+next[home]%blockSlots*slotBytes:][:slotBytes]
				next[home]++
				copy(slot, page[:digestBytes])
				little.PutUint16(slot[digestBytes:], uint16(segment+1))
				copy(slot[digestBytes+2:], page[digestBytes:entryBytes])
			}
		}
	}
	for block := range int64(len(body) / blockBytes) {
		b := body[block*blockBytes:][:blockBytes]
		little.PutUint32(b[blockSlots*slotBytes:], checksum(shard, block, b))
	}
	return body
}

// checksum covers the place of a block too, so that a wrong object or range is noticed.
func checksum(shard int, block int64, b []byte) uint32 {
	return crc32.Update(uint32(shard)<<20^uint32(block), castagnoli, b[:blockSlots*slotBytes])
}

// Shard is a stored shard.
type Shard struct {
	segments.Source
	Name  string // for errors
	Bytes int64
}

// Entry is a row of the segment with an index in the list that the locator was made of.
type Entry struct {
	Segment int
	Row     uint32
}

// Lookup returns the entries with a digest. Damage is a segments.CorruptError.
func (s Shape) Lookup(ctx context.Context, shards []Shard, d segments.Digest) (found []Entry, _ error) {
	number, home := s.place(binary.BigEndian.Uint64(d[:]))
	shard := shards[number]
	for block, count := home, int64(LookupBytes/blockBytes); block < shard.Bytes/blockBytes; count *= 4 {
		read := make([]byte, min(count*blockBytes, shard.Bytes-block*blockBytes))
		if err := shard.ReadAt(ctx, read, block*blockBytes); err != nil {
			return nil, err
		}
		for b := range slices.Chunk(read, blockBytes) {
			if len(b) < blockBytes || little.Uint32(b[blockSlots*slotBytes:]) != checksum(number, block, b) {
				return nil, &segments.CorruptError{Object: shard.Name, Batch: -1, Err: fmt.Errorf("the checksum of block %d is wrong", block)}
			}
			for slot := range slices.Chunk(b[:blockSlots*slotBytes], slotBytes) {
				segment := int(little.Uint16(slot[digestBytes:]))
				if _, of := s.place(binary.BigEndian.Uint64(slot)); segment == 0 || of > home {
					return found, nil
				}
				if segments.Digest(slot) == d {
					found = append(found, Entry{segment - 1, little.Uint32(slot[digestBytes+2:])})
				}
			}
			block++
		}
	}
	return found, nil
}
