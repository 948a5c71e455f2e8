package shred

import (
	"bytes"
	"hash/maphash"
)

// dictionary has the distinct texts of a field in all batches so far, until they are too many. A reader of a single row needs
// all of it, so it stays small.
type dictionary struct {
	slots   []uint16 // a hash table of places plus one. A map would allocate each text, also in the many columns that get no dictionary
	offsets []int32
	data    []byte
	isFull  bool
}

const (
	maxDictionaryTexts = 4096
	maxDictionaryBytes = 128 << 10

	// A dictionary takes some 300 bytes of metadata. In a segment of one batch it must have so many uses, and
	// leastRepeats for each text.
	leastUses, leastRepeats = 128, 4
)

// encode gives a vector the places of its texts, if the dictionary can hold them.
func (d *dictionary) encode(v *vector, isOnly bool) {
	most := maxDictionaryTexts
	if isOnly {
		uses := v.length - v.nullCount
		most = min(most, uses/leastRepeats)
		d.isFull = uses < leastUses
	}
	if d.isFull {
		return
	}
	if d.slots == nil {
		d.slots, d.offsets = make([]uint16, 16), []int32{0}
	}
	v.numbers = padded(v.numbers[:0], v.length)
	for i := range v.numbers {
		text := v.data[v.offsets[i]:v.offsets[i+1]]
		if len(text) == 0 && v.isNull(i) {
			continue
		}
		place := int(*d.slotOf(text)) - 1
		if place < 0 {
			place = len(d.offsets) - 1
			if place == most || len(d.data)+len(text) > maxDictionaryBytes {
				d.isFull, d.slots = true, nil
				return
			}
			d.add(text)
		}
		v.numbers[i] = int64(place)
	}
	v.isIndexed = true
}

var dictionarySeed = maphash.MakeSeed()

// slotOf returns the slot that has a text, or the empty one where it belongs.
func (d *dictionary) slotOf(text []byte) *uint16 {
	for at := maphash.Bytes(dictionarySeed, text); ; at++ {
		slot := &d.slots[at&uint64(len(d.slots)-1)]
		if *slot == 0 || bytes.Equal(d.text(*slot), text) {
			return slot
		}
	}
}

func (d *dictionary) text(slot uint16) []byte { return d.data[d.offsets[slot-1]:d.offsets[slot]] }

// add adds a new text. At most half of the slots are taken.
func (d *dictionary) add(text []byte) {
	d.data = append(d.data, text...)
	d.offsets = append(d.offsets, int32(len(d.data)))
	count := uint16(len(d.offsets) - 1)
	first := count
	if 2*int(count) > len(d.slots) {
		d.slots, first = make([]uint16, 4*len(d.slots)), 1
	}
	for slot := first; slot <= count; slot++ {
		*d.slotOf(d.text(slot)) = slot
	}
}

// Dictionary returns the texts to which the indexed arrays of a field refer. No batch may be shredded meanwhile.
func (f *Field) Dictionary() *Array {
	d := &f.dictionary
	return &Array{Type: Type{Kind: f.Kind}, Length: len(d.offsets) - 1, Offsets: d.offsets, Data: d.data}
}
