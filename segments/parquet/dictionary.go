package parquet

import (
	"hash/maphash"
	"math"
	"math/bits"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Readers keep a dictionary in memory, and it pays only if its entries come back about three times in a row group.
const maxDictionaryBytes, maxEntries = 1 << 20, groupRows * 2 / 5

// dictionary has each value of a column chunk once, in the order in which they come. The zero value is empty.
type dictionary struct {
	entries values
	slots   []int32 // a hash table of the numbers of the entries, plus one

	// The last dictionary of Arrow, and for each of its texts the entry plus one, or 0 if it has not come yet.
	source   arrow.ArrayData
	ofSource []int32
}

// The seeds keep an input from making a dictionary slow. They do not change the file.
var (
	textSeed   = maphash.MakeSeed()
	numberSeed = maphash.String(textSeed, "numbers")
)

func hashNumber(n uint64) uint64 {
	const golden = 0x9e3779b97f4a7c15
	product := n * golden
	return (product ^ product>>32) * golden
}

// slotOf returns the slot at which the search for value i begins.
func (d *dictionary) slotOf(v *values, i int) int {
	var hash uint64
	if v.isText() {
		hash = maphash.Bytes(textSeed, v.text(i))
	} else {
		hash = hashNumber(uint64(v.numbers[i]) ^ numberSeed)
	}
	return int(hash>>32) & (len(d.slots) - 1)
}

func isSame(a *values, i int, b *values, j int) bool {
	if a.isText() {
		return string(a.text(i)) == string(b.text(j))
	}
	return a.numbers[i] == b.numbers[j]
}

// find returns the entry of value i, which it adds if that is new. It returns -1 if there is no room.
func (d *dictionary) find(v *values, i int) int32 {
	if 3*d.entries.len() >= len(d.slots) {
		d.grow()
	}
	at := d.slotOf(v, i)
	for ; d.slots[at] != 0; at = (at + 1) & (len(d.slots) - 1) {
		if entry := d.slots[at] - 1; isSame(v, i, &d.entries, int(entry)) {
			return entry
		}
	}
	count, value := d.entries.len(), v.slice(i, i+1)
	if count == maxEntries || d.entries.plainBytes(count)+value.plainBytes(1) > maxDictionaryBytes {
		return -1
	}
	d.entries.addAll(value)
	d.slots[at] = int32(count + 1)
	return int32(count)
}

// grow makes the hash table larger.
func (d *dictionary) grow() {
	d.slots = make([]int32, max(2*len(d.slots), 64))
	for i := range d.entries.len() {
		at := d.slotOf(&d.entries, i)
		for d.slots[at] != 0 {
			at = (at + 1) & (len(d.slots) - 1)
		}
		d.slots[at] = int32(i + 1)
	}
}

// index appends the entry of each value. It reports false if the dictionary is full.
func (d *dictionary) index(dst []int32, v *values) (_ []int32, ok bool) {
	dst = grow.Room(dst, v.len())
	added := dst[len(dst):][:v.len()]
	for i := 0; i < len(added); i++ {
		added[i] = d.find(v, i)
		if added[i] < 0 {
			return dst, false
		}
		if !v.isText() {
			i += d.findAtOnce(added[i+1:], v.numbers[i+1:])
		}
	}
	return dst[:len(dst)+len(added)], true
}

// findAtOnce sets the entries of numbers while these lie in their first slots, and returns how many it has set.
func (d *dictionary) findAtOnce(found []int32, numbers []int64) int {
	slots, entries, seed := d.slots, d.entries.numbers, numberSeed
	for i, n := range numbers {
		if len(entries) == 1 && n == entries[0] { // as ledgers and publish times mostly are
			found[i] = 0
			continue
		}
		entry := slots[int(hashNumber(uint64(n)^seed)>>32)&(len(slots)-1)] - 1
		if uint(entry) >= uint(len(entries)) || entries[entry] != n {
			return i
		}
		found[i] = entry
	}
	return len(numbers)
}

// indexAgain is index for some texts of an array that has a dictionary already. It looks each of these up once.
func (d *dictionary) indexAgain(dst []int32, a *array.Dictionary, texts *values, picked []int32) (_ []int32, ok bool) {
	if source := a.Data().Dictionary(); source != d.source {
		d.source, d.ofSource = source, make([]int32, texts.len())
	}
	dst = grow.Room(dst, len(picked))
	added := dst[len(dst):][:len(picked)]
	for i, text := range picked {
		if d.ofSource[text] == 0 {
			d.ofSource[text] = d.find(texts, int(text)) + 1
		}
		added[i] = d.ofSource[text] - 1
		if added[i] < 0 {
			return dst, false
		}
	}
	return dst[:len(dst)+len(added)], true
}

// A sample of so many values or bytes decides whether a chunk gets a dictionary.
const sampleValues, sampleBytes = 4096, 2 * maxDictionaryBytes

// needsDictionary reports whether a dictionary pays for a chunk that begins with some values, and will have about so many times as many.
// Short runs of one value do not count, because Zstandard makes less of them than of their indexes.
func (e *encoder) needsDictionary(v *values, p *physical, growth float64) bool {
	const bitsPerValue = 64
	count := min(v.len(), sampleValues)
	width := bits.Len(uint(count*bitsPerValue - 1))
	e.seen = slices.Grow(e.seen[:0], 1<<width/64)[:1<<width/64]
	clear(e.seen)
	var last uint64
	runs, distinct := 0, 0
	for i := range count {
		var hash uint64
		if v.isText() {
			hash = xxh3.Hash(v.text(i))
		} else {
			hash = hashNumber(uint64(v.numbers[i]) + 1)
		}
		if hash == last {
			continue
		}
		bit := hash >> (64 - width)
		distinct += int(^e.seen[bit/64] >> (bit % 64) & 1)
		e.seen[bit/64] |= 1 << (bit % 64)
		last = hash
		runs++
	}
	const manyEntries, shortRange = 1024, 1 << 17
	if p.width > 0 && distinct > manyEntries {
		if lower, upper := numberBounds(v.numbers[:count], p); uint64(upper-lower) < shortRange {
			return false // such integers are hardly longer than their indexes
		}
	}
	// The sample must have as many repeats as if it were drawn at random from the most entries that would pay.
	allRuns := growth * float64(runs) * float64(v.len()) / float64(count)
	most := min(allRuns*2/5, maxEntries/2, maxDictionaryBytes*float64(count)/float64(v.plainBytes(count)))
	return distinct <= count/64 || float64(distinct) <= -most*math.Expm1(-float64(runs)/most)
}
