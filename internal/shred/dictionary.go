package shred

import (
	"math/bits"
	"slices"
	"sync"
)

// A dictionary is made in two steps, so that little of the work has to be done in order. Each batch finds its own distinct texts.
// Then only these are looked up in the dictionary of the field.

const (
	maxDictionaryTexts = 4096
	maxDictionaryBytes = 128 << 10

	// A dictionary takes some 300 bytes of metadata. In a segment of one batch it must have so many uses, and
	// leastRepeats for each text.
	leastUses, leastRepeats = 128, 4

	// Of so many leaves, about 32 repeat an earlier one if a column has maxDictionaryTexts, and more if it has fewer.
	sampleLeaves, leastSampleRepeats = 512, 12
	leastRepeatShare                 = 12 // one in so many of twice as many leaves
)

// textSet numbers distinct texts. A map would allocate each text, also in the many columns that get no dictionary.
type textSet struct {
	slots   []uint16 // a hash table of numbers plus one
	entries []textEntry
	data    []byte // the texts, one after the other
}

type textEntry struct {
	head   uint64 // the first 8 bytes, padded with zeros
	length int32
	offset int32 // in data
}

const slotsPerText = 4

// reset empties the set, and makes room for so many texts.
func (s *textSet) reset(most int) {
	size := slotsPerText << bits.Len(uint(most-1))
	s.slots, s.entries, s.data = padded(s.slots[:0], size), s.entries[:0], s.data[:0]
}

// maxProbes bounds the time for texts that were made to have the same hash. Their column gets no dictionary.
const maxProbes = 64

// find returns the number of a text, which it adds if that is new. It returns wrong if there is no room. The text has
// wordRoom bytes behind it, within its capacity.
func (s *textSet) find(text []byte) int {
	head := headOf(text)
	hash := head + uint64(len(text))
	for i := 8; i < len(text); i += 8 {
		hash = bits.RotateLeft64(hash*golden, 29) ^ little.Uint64(text[min(i, len(text)-8):])
	}
	at := slotOf(hash)
	for last := at + maxProbes; at < last; at++ {
		slot := &s.slots[at&(len(s.slots)-1)]
		if *slot == 0 {
			return s.add(slot, head, text)
		}
		e := &s.entries[*slot-1]
		if e.head == head && int(e.length) == len(text) && (len(text) <= 8 || string(s.data[e.offset:][:e.length]) == string(text)) {
			return int(*slot - 1)
		}
	}
	return wrong
}

const golden = 0x9E3779B97F4A7C15

func headOf(text []byte) uint64 { return little.Uint64(text[:8]) & headMasks[min(len(text), 8)] }

var headMasks = [9]uint64{0, 1<<8 - 1, 1<<16 - 1, 1<<24 - 1, 1<<32 - 1, 1<<40 - 1, 1<<48 - 1, 1<<56 - 1, 1<<64 - 1}

func slotOf(hash uint64) int {
	high, low := bits.Mul64(hash, golden)
	return int((high ^ low) * golden >> 48)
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
	if slotsPerText*len(s.entries) == len(s.slots) || len(s.data)+len(text) > maxDictionaryBytes {
		return wrong
	}
	s.entries = append(s.entries, textEntry{head, int32(len(text)), int32(len(s.data))})
	s.data = append(s.data, text...)
	*slot = uint16(len(s.entries))
	return len(s.entries) - 1
}

var textSets = sync.Pool{New: func() any { return new(textSet) }}

// FindDistinct prepares the dictionaries of the batch for Schema.Take.
func (b *Batch) FindDistinct() {
	set := textSets.Get().(*textSet)
	defer textSets.Put(set)
	for _, c := range b.Columns {
		if v := c.vector; v.hasTexts() && !v.findDistinct(set) {
			v.distinct = v.distinct[:0]
		}
	}
}

// findDistinct sets distinct and indexes, and reports whether the texts are few enough. A null has the index of the row before it,
// which compresses best.
func (v *vector) findDistinct(set *textSet) bool {
	set.reset(min(v.length, maxDictionaryTexts))
	indexes := slices.Grow(v.indexes[:0], v.length)[:v.length]
	v.indexes, v.distinct = indexes, v.distinct[:0]
	for row, leaves, isSampled := 0, 0, false; row < len(indexes); row++ {
		text := v.text(row)
		if len(text) == 0 && v.isNull(row) {
			indexes[row] = 0
			if row > 0 {
				indexes[row] = indexes[row-1]
			}
			continue
		}
		index := set.find(text)
		if index == wrong {
			return false
		}
		if index == len(v.distinct) {
			v.distinct = append(v.distinct, int32(row))
		}
		indexes[row] = uint16(index)
		leaves++
		if len(text) <= 8 {
			end := set.findShort(v, row+1)
			leaves, row = leaves+end-row-1, end-1
		}
		if !isSampled && leaves >= sampleLeaves {
			if leaves-len(v.distinct) < leastSampleRepeats {
				return false
			}
			isSampled = true
		}
	}
	return true
}

// dictionary has the distinct texts of a field in all batches so far, until they are too many. A reader of a single row needs
// all of it, so it stays small.
type dictionary struct {
	texts  textSet
	uses   int
	isFull bool
}

// take gives a vector the entries of its texts, if the dictionary can hold them.
func (d *dictionary) take(v *vector, isOnly bool) {
	uses, most := v.length-v.nullCount, maxDictionaryTexts
	if isOnly {
		most = len(v.distinct)
		d.isFull = uses < max(leastUses, leastRepeats*len(v.distinct))
	}
	d.isFull = d.isFull || len(v.distinct) == 0
	if d.isFull {
		return
	}
	if d.texts.slots == nil {
		d.texts.reset(most)
	}
	for _, row := range v.distinct {
		entry := d.texts.find(v.text(int(row)))
		if entry == wrong {
			d.isFull, d.texts.slots, v.entries = true, nil, v.entries[:0]
			return
		}
		v.entries = append(v.entries, uint16(entry))
	}
	// Batches of wide rows are too short for the sample of findDistinct. The later a dictionary is given up, the more of them
	// are encoded again.
	d.uses += uses
	if d.uses >= 2*sampleLeaves && d.uses-len(d.texts.entries) < d.uses/leastRepeatShare {
		d.isFull, d.texts.slots, v.entries = true, nil, v.entries[:0]
	}
}

// Dictionary returns the texts to which the indexed arrays of a field refer. Its schema may take no batch meanwhile.
func (f *Field) Dictionary() *Array {
	texts := &f.dictionary.texts
	offsets := make([]int32, 0, len(texts.entries)+1)
	for _, e := range texts.entries {
		offsets = append(offsets, e.offset)
	}
	return &Array{Type: Type{Kind: f.Kind}, Length: len(offsets), Offsets: append(offsets, int32(len(texts.data))), Data: texts.data}
}
