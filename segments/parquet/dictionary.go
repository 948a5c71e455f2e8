package parquet

import (
	"cmp"
	"math/bits"
	"slices"
)

// maxDictionary is the most bytes of a dictionary. Readers keep it in memory.
const maxDictionary = 1 << 20

// dictionary has each value of a column chunk once, in the order in which they come.
type dictionary[T cmp.Ordered] struct {
	entries []T
	indexes []int32  // of the entry of each value
	slots   []int32  // a hash table of indexes plus one
	hashes  []uint64 // of the entries
}

// build makes the dictionary of values, and reports whether it pays: if a value comes back about three times.
// Short runs of one value do not count, because Zstandard makes less of them than of their indexes.
func (d *dictionary[T]) build(values []T, p *physical[T]) bool {
	if p.hash == nil || len(values) == 0 {
		return false
	}
	most := min(len(values)*2/5, maxDictionary/8)
	shift := bits.LeadingZeros64(uint64(2*most + 1))
	slots := append(d.slots[:0], make([]int32, 1<<(64-shift))...)
	entries, indexes := slices.Grow(d.entries[:0], most), slices.Grow(d.indexes[:0], len(values))[:len(values)]
	hashes := slices.Grow(d.hashes[:0], most)
	d.slots, d.entries, d.indexes, d.hashes = slots, entries[:most], indexes, hashes
	sample, runs := max(len(values)/16, 2048), 0
	for i, v := range values {
		if i == sample && len(entries) > i-i/20 {
			return false // values that pay would have come back more often by now
		}
		hash := p.hash(v)
		if i > 0 && hash == hashes[indexes[i-1]] {
			indexes[i] = indexes[i-1]
			continue
		}
		at := int(hash >> shift)
		for slots[at] != 0 && hashes[slots[at]-1] != hash {
			at = (at + 1) & (len(slots) - 1)
		}
		if slots[at] == 0 {
			if len(entries) == most {
				return false
			}
			entries = append(entries, v)
			hashes = append(hashes, hash)
			slots[at] = int32(len(entries))
		}
		indexes[i] = slots[at] - 1
		runs++
	}
	d.entries = entries
	pays := len(entries) <= max(runs/2, len(values)/64) && p.fit(entries, maxDictionary) == len(entries)
	return pays && d.holds(values)
}

// holds reports whether each index leads to its value. It does unless two values have the same hash of 64 bits.
//
// Values are compared only here, because the texts of entries lie far apart in memory. A search would wait for each
// of them, also in a column that gets no dictionary in the end.
func (d *dictionary[T]) holds(values []T) bool {
	for i, v := range values {
		if d.entries[d.indexes[i]] != v {
			return false
		}
	}
	return true
}
