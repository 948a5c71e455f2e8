package shred

import (
	"math"
	"slices"
	"sync/atomic"
)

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

// dictionary has the distinct texts of a field in all batches so far, until they are too many. A reader of a single row needs
// all of it, so it stays small.
//
// Batches take turns at each dictionary, in their order. So its entries depend only on the rows, and two batches can work at the same
// time on different fields.
type dictionary struct {
	texts    textSet
	codes    translation
	uses     int
	isFull   atomic.Bool
	lastTurn chan struct{} // closed when all batches so far have had their turn; nil before the first
}

// turn is the place of a batch in the queue of a dictionary. The zero value has none.
type turn struct{ begin, end chan struct{} }

// nextTurn returns the turn of the next batch.
func (d *dictionary) nextTurn() turn {
	if d.isFull.Load() {
		return turn{}
	}
	t := turn{d.lastTurn, make(chan struct{})}
	d.lastTurn = t.end
	return t
}

// Index looks up the texts of the batch in the dictionaries of their fields. It must be called once after Schema.Take, since later
// batches wait for it. isOnly says that the segment has no other batch.
func (b *Batch) Index(isOnly bool) {
	for _, c := range b.Columns {
		if c.turn.end == nil {
			continue
		}
		if c.turn.begin != nil {
			<-c.turn.begin
		}
		if d := &c.Field.dictionary; !d.isFull.Load() && !d.index(c.vector, isOnly) {
			d.isFull.Store(true)
			d.texts.slots, d.codes = nil, translation{}
		}
		close(c.turn.end)
	}
}

// index gives a vector the entries of its texts, and reports whether these are few enough. A null has the entry of the row before it,
// which compresses best.
func (d *dictionary) index(v *vector, isOnly bool) bool {
	leaves, set := v.length-v.nullCount, &d.texts
	if isOnly && leaves < leastUses {
		return false
	}
	v.indexes = slices.Grow(v.indexes[:0], v.length)[:v.length]
	if v.book != nil && !d.codes.translate(v, set) || v.book == nil && !d.findEach(v) {
		return false
	}
	// The later a dictionary is given up, the more batches are encoded again.
	d.uses += leaves
	if d.uses >= 2*sampleLeaves && d.uses-len(set.entries) < d.uses/leastRepeatShare || isOnly && leaves < leastRepeats*len(set.entries) {
		return false
	}
	v.entries = len(set.entries)
	return true
}

// findEach sets the indexes of a vector without codes. It gives up early if hardly any text comes twice.
func (d *dictionary) findEach(v *vector) bool {
	set, indexes := &d.texts, v.indexes
	set.warm(v.length - v.nullCount)
	for row, uses, isSampled := 0, d.uses, d.uses >= sampleLeaves; row < len(indexes); row++ {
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
		indexes[row] = uint16(index)
		uses++
		if len(text) <= 8 {
			end := set.findShort(v, row+1)
			uses, row = uses+end-row-1, end-1
		}
		if !isSampled && uses >= sampleLeaves {
			if uses-len(set.entries) < leastSampleRepeats {
				return false
			}
			isSampled = true
		}
	}
	return true
}

// packIndexes packs the entry of each row in the narrowest width that holds the dictionary, and returns that.
func (v *vector) packIndexes() (width int) {
	if v.entries > math.MaxInt8+1 {
		packed := slices.Grow(v.packed[:0], 2*v.length)[:2*v.length]
		for i, index := range v.indexes {
			little.PutUint16(packed[2*i:], index)
		}
		v.packed = packed
		return 2
	}
	packed := slices.Grow(v.packed[:0], v.length)[:len(v.indexes)]
	for i, index := range v.indexes {
		packed[i] = byte(index)
	}
	v.packed = packed
	return 1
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
