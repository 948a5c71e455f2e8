package shred

import (
	"bytes"
	"math/bits"
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/util/textcopy"
	"github.com/ledgerfold/ledgerfold/internal/value/shred/integers"
)

// vector collects the leaves of a field in one batch. A null costs nothing until the next leaf comes, or the batch ends.
type vector struct {
	kind      Kind
	length    int
	nulls     []byte // a bitmap, through the last null
	nullCount int

	numbers  []int64 // the digits of a number, or 0 and 1 of a boolean
	decimals []uint8
	offsets  []int32 // of the texts in data, and their end
	data     []byte

	// A vector with a codebook has codes in place of offsets and data.
	book       *Codebook
	codes      []uint16
	codedBytes int // of their texts

	indexes []uint16 // of each row's text in the dictionary of the field
	entries int      // that the dictionary had after this batch; 0 if the column is not indexed

	packed []byte
	pool   *sync.Pool
}

// vectors has a pool for each of the first columns of a batch, so that a short column does not get the memory of a long one.
var vectors [kinds][32]sync.Pool

// newVector returns a vector for a column that has a number in its batch.
func newVector(kind Kind, column int) *vector {
	pool := &vectors[kind][column%len(vectors[kind])]
	v, _ := pool.Get().(*vector)
	if v == nil {
		v = new(vector)
	}
	*v = vector{
		pool: pool, kind: kind, nulls: v.nulls[:0], numbers: v.numbers[:0], decimals: v.decimals[:0],
		offsets: append(v.offsets[:0], 0), data: v.data[:0], packed: v.packed[:0], indexes: v.indexes[:0], codes: v.codes[:0],
	}
	return v
}

// maxReusedBytes bounds the texts of a vector whose memory is kept for another one.
const maxReusedBytes = 4 << 20

func (v *vector) release() {
	v.book = nil
	if cap(v.data) <= maxReusedBytes {
		v.pool.Put(v)
	}
}

func (v *vector) addNumber(n number) {
	if len(v.numbers) == cap(v.numbers) {
		v.numbers, v.decimals = grow.Room(v.numbers, 1), grow.Room(v.decimals, 1)
	}
	v.numbers = append(v.numbers, n.digits)
	v.decimals = append(v.decimals, n.decimals)
	v.length++
}

func (v *vector) addBool(b bool) {
	var n number
	if b {
		n.digits = 1
	}
	v.addNumber(n)
}

func (v *vector) addText(text []byte) {
	if size := len(v.data); len(text) <= wordRoom && cap(text) >= wordRoom && size+2*wordRoom <= cap(v.data) && len(v.offsets) < cap(v.offsets) {
		textcopy.CopyShort(v.data[size:], text)
		v.data, v.offsets = v.data[:size+len(text)], append(v.offsets, int32(size+len(text)))
		v.length++
		return
	}
	v.data = append(grow.Room(v.data, len(text)+wordRoom), text...)
	v.offsets = append(grow.Room(v.offsets, 1), int32(len(v.data)))
	v.length++
}

// textRoom returns the memory in which the caller writes the next text, if that is short. endText adds it.
func (v *vector) textRoom() *[wordRoom]byte {
	if cap(v.data)-len(v.data) < 2*wordRoom || len(v.offsets) == cap(v.offsets) {
		v.data, v.offsets = grow.Room(v.data, 2*wordRoom), grow.Room(v.offsets, 1)
	}
	return (*[wordRoom]byte)(v.data[len(v.data):][:wordRoom])
}

func (v *vector) endText(length int) {
	v.data = v.data[:len(v.data)+length]
	v.offsets = append(v.offsets, int32(len(v.data)))
	v.length++
}

// addTexts adds a text for every stride'th span of a text, from the first on. NoValue stands for null.
func (v *vector) addTexts(text []byte, spans []Span, stride int) {
	count := (len(spans) + stride - 1) / stride
	v.offsets = grow.Room(v.offsets, count)[:len(v.offsets)+count]
	var hasNull bool
	v.data, hasNull = textcopy.AppendSpans(v.data, v.offsets[len(v.offsets)-count:], text, spans, stride)
	for i := 0; hasNull && i < count; i++ {
		if spans[i*stride].From < 0 {
			v.markNull(v.length + i)
		}
	}
	v.length += count
}

// wordRoom is the capacity behind the texts of a vector, so that short ones can be read and written in whole words.
const wordRoom = textcopy.Slack

func (v *vector) text(i int) []byte {
	if v.book != nil {
		v, i = v.book.texts, int(v.codes[i])
	}
	return v.data[v.offsets[i]:v.offsets[i+1]]
}

func (v *vector) hasTexts() bool { return v.kind == Text || v.kind == JSON }

// resize adds nulls, or removes leaves from the end of a vector without codes.
func (v *vector) resize(length int) {
	for i := length; i < v.length; i++ {
		if v.isNull(i) {
			v.nulls[i>>3] &^= 1 << (i & 7)
			v.nullCount--
		}
	}
	switch {
	case length >= v.length:
		v.addNulls(length - v.length)
	case v.hasTexts():
		v.offsets = v.offsets[:length+1]
		v.data = v.data[:v.offsets[length]]
	default:
		v.numbers, v.decimals = v.numbers[:length], v.decimals[:length]
	}
	v.length = length
}

func (v *vector) addNulls(n int) {
	if n == 0 {
		return
	}
	v.nullCount += n
	v.nulls = padded(v.nulls, (v.length+n+7)/8)
	for i, end := v.length, v.length+n; i < end; i = i&^7 + 8 {
		v.nulls[i>>3] |= byte(1<<min(end-i, 8)-1) << (i & 7)
	}
	if v.book != nil {
		v.addNullCodes(n)
		return
	}
	if !v.hasTexts() {
		v.numbers, v.decimals = padded(v.numbers, v.length+n), padded(v.decimals, v.length+n)
		return
	}
	v.offsets = grow.Room(v.offsets, n)
	for range n {
		v.offsets = append(v.offsets, int32(len(v.data)))
	}
}

// markNull notes that a row is null, for a caller that sets its offset and the length.
func (v *vector) markNull(row int) {
	v.nulls = padded(v.nulls, row/8+1)
	v.nulls[row/8] |= 1 << (row % 8)
	v.nullCount++
}

func (v *vector) isNull(i int) bool { return i>>3 < len(v.nulls) && v.nulls[i>>3]&(1<<(i&7)) != 0 }

// hasNull reports whether a row of a range is null.
func (v *vector) hasNull(from, to int) bool { return v.nextNull(from, to) < to }

// nextNull returns the first row of a range that is null, or the end of the range.
func (v *vector) nextNull(from, to int) int {
	for ; from < min(to, 8*len(v.nulls)); from = from&^7 + 8 {
		if later := v.nulls[from>>3] >> (from & 7); later != 0 {
			return min(from+bits.TrailingZeros8(later), to)
		}
	}
	return to
}

// padded fills s with zeros to a length.
func padded[T any](s []T, length int) []T {
	had := len(s)
	if had >= length {
		return s
	}
	s = grow.Room(s, length-had)[:length]
	clear(s[had:])
	return s
}

// Column is the leaves of one kind at one path, in one batch.
type Column struct {
	Path  []string // the names of members, from the outermost
	Kind  Kind
	Field *Field // nil until a Schema has taken the batch

	order  int     // in which the members were met
	vector *vector // nil while it has no leaf
	turn   turn    // at the dictionary of the field
}

// Array returns the column in the narrowest type that holds it. It is valid until the next call, or until the batch is released.
// It is indexed only after Batch.Index, and then lacks its Dictionary.
func (c *Column) Array() *Array {
	v := c.vector
	a := &Array{Type: Type{Kind: v.kind}, Length: v.length, Nulls: v.nullCount}
	if v.nullCount > 0 {
		a.Valid = make([]byte, (v.length+7)/8)
		copy(a.Valid, v.nulls)
		for i := range a.Valid {
			a.Valid[i] ^= 0xFF
		}
		a.Valid[len(a.Valid)-1] &= 0xFF >> (-v.length & 7)
	}
	switch {
	case v.entries > 0:
		a.Width = v.packIndexes()
	case v.hasTexts():
		v.spellOut()
		a.Offsets, a.Data = v.offsets, v.data
		return a
	case v.kind == Bool:
		v.packed = padded(v.packed[:0], (v.length+7)/8)
		for i, n := range v.numbers {
			v.packed[i>>3] |= byte(n) << (i & 7)
		}
	case !isZero(v.decimals):
		a.Width, a.Scale = decimalWidth, slices.Max(v.decimals)
		v.packDecimals(a.Scale)
	default:
		a.Width = integers.Width(v.numbers)
		v.packed = integers.Append(v.packed[:0], v.numbers, a.Width)
	}
	a.Data = v.packed
	return a
}

func isZero(decimals []uint8) bool { return bytes.Count(decimals, []byte{0}) == len(decimals) }

func (v *vector) packDecimals(scale uint8) {
	packed := slices.Grow(v.packed[:0], v.length*decimalWidth)[:v.length*decimalWidth]
	decimals := v.decimals[:len(v.numbers)]
	for i, digits := range v.numbers {
		n, to := widen(digits).scaled(scale-decimals[i]), (*[decimalWidth]byte)(packed[decimalWidth*i:])
		little.PutUint64(to[:], n.lo)
		little.PutUint64(to[8:], n.hi)
	}
	v.packed = packed
}
