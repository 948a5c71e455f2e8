package shred

// dictionary has the distinct texts of a field in all batches so far, until they are too many. A reader of a single row needs
// all of it, so it stays small.
type dictionary struct {
	places  map[string]int64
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
	if d.places == nil {
		d.places, d.offsets = make(map[string]int64), []int32{0}
	}
	v.numbers = padded(v.numbers[:0], v.length)
	for i := range v.numbers {
		text := v.data[v.offsets[i]:v.offsets[i+1]]
		if len(text) == 0 && v.isNull(i) {
			continue
		}
		place, isKnown := d.places[string(text)]
		if !isKnown {
			if len(d.places) == most || len(d.data)+len(text) > maxDictionaryBytes {
				d.isFull, d.places = true, nil
				return
			}
			place = int64(len(d.places))
			d.places[string(text)] = place
			d.data = append(d.data, text...)
			d.offsets = append(d.offsets, int32(len(d.data)))
		}
		v.numbers[i] = place
	}
	v.isIndexed = true
}

// Dictionary returns the texts to which the indexed arrays of a field refer. No batch may be shredded meanwhile.
func (f *Field) Dictionary() *Array {
	d := &f.dictionary
	return &Array{Type: Type{Kind: f.Kind}, Length: len(d.offsets) - 1, Offsets: d.offsets, Data: d.data}
}
