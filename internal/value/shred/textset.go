package shred

import (
	"math/bits"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// textSet numbers distinct texts. A map would allocate each text, also in the many columns that get no dictionary. The zero value
// is empty.
type textSet struct {
	slots   []uint16 // a hash table of numbers plus one
	entries []textEntry
	data    []byte // the texts, one after the other

	warmed uint64 // keeps the compiler from leaving out the reads of warm
}

type textEntry struct {
	head   uint64 // the first 8 bytes, padded with zeros
	length int32
	offset int32 // in data
}

const (
	slotsPerText = 8
	leastSlots   = 256

	// maxProbes bounds the time for texts that were made to have the same hash. Their column gets no dictionary.
	maxProbes = 64
)

// find returns the number of a text, which it adds if that is new. It returns wrong if there is no room. The text has
// wordRoom bytes behind it, within its capacity.
func (s *textSet) find(text []byte) int {
	if slotsPerText*len(s.entries) == len(s.slots) && len(s.entries) < maxDictionaryTexts {
		s.grow()
	}
	head := headOf(text)
	at := slotOf(hashOf(head, text))
	for last := at + maxProbes; at < last; at++ {
		slot := &s.slots[at&(len(s.slots)-1)]
		if *slot == 0 {
			return s.add(slot, head, text)
		}
		e := &s.entries[*slot-1]
		if e.head == head && int(e.length) == len(text) && (len(text) <= 8 || string(s.text(e)) == string(text)) {
			return int(*slot - 1)
		}
	}
	return wrong
}

func (s *textSet) text(e *textEntry) []byte { return s.data[e.offset:][:e.length] }

const golden = 0x9E3779B97F4A7C15

func headOf(text []byte) uint64 { return little.Uint64(text[:8]) & headMasks[min(len(text), 8)] }

var headMasks = [9]uint64{0, 1<<8 - 1, 1<<16 - 1, 1<<24 - 1, 1<<32 - 1, 1<<40 - 1, 1<<48 - 1, 1<<56 - 1, 1<<64 - 1}

func hashOf(head uint64, text []byte) uint64 {
	hash := head + uint64(len(text))
	for i := 8; i < len(text); i += 8 {
		hash = bits.RotateLeft64(hash*golden, 29) ^ little.Uint64(text[min(i, len(text)-8):])
	}
	return hash
}

func slotOf(hash uint64) int {
	high, low := bits.Mul64(hash, golden)
	return int((high ^ low) * golden >> 48)
}

// warm brings the set into the cache of this core, if so many lookups would touch most of it. The batch before has used it on another
// one, and reading it in order is several times as fast as at random.
func (s *textSet) warm(lookups int) {
	const slotsPerLine, entriesPerLine = 32, 4
	if lookups < len(s.entries) {
		return
	}
	var sum uint64
	for i := 0; i < len(s.slots); i += slotsPerLine {
		sum += uint64(s.slots[i])
	}
	for i := 0; i < len(s.entries); i += entriesPerLine {
		sum += s.entries[i].head
	}
	s.warmed = sum
}

// findShort sets the indexes of texts from a row on, as long as these are short, are not empty, and lie in their first slot. It returns
// the row at which that ends.
func (s *textSet) findShort(v *vector, row int) int {
	slots, entries, data := s.slots, s.entries, v.data[:cap(v.data)]
	offsets, indexes := v.offsets[1:], v.indexes
	from := int(v.offsets[row])
	for ; row < len(indexes) && row < len(offsets); row++ {
		n := int(offsets[row]) - from
		if uint(n-1) >= 8 {
			break
		}
		head := little.Uint64(data[from:from+8]) & headMasks[n]
		entry := int(slots[slotOf(head+uint64(n))&(len(slots)-1)]) - 1
		if uint(entry) >= uint(len(entries)) || entries[entry].head != head || int(entries[entry].length) != n {
			break
		}
		indexes[row] = uint16(entry)
		from += n
	}
	return row
}

func (s *textSet) add(slot *uint16, head uint64, text []byte) int {
	if len(s.entries) == maxDictionaryTexts || len(s.data)+len(text) > maxDictionaryBytes {
		return wrong
	}
	s.entries = append(s.entries, textEntry{head, int32(len(text)), int32(len(s.data))})
	s.data = append(s.data, text...)
	*slot = uint16(len(s.entries))
	return len(s.entries) - 1
}

// grow makes the hash table larger.
func (s *textSet) grow() {
	s.slots = grow.Table[uint16](min(max(2*len(s.slots), leastSlots), slotsPerText*maxDictionaryTexts))
	for i := range s.entries {
		e := &s.entries[i]
		at := slotOf(hashOf(e.head, s.text(e)))
		for s.slots[at&(len(s.slots)-1)] != 0 {
			at++
		}
		s.slots[at&(len(s.slots)-1)] = uint16(i + 1)
	}
}
