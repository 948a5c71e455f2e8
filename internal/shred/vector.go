package shred

import (
	"slices"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// vector collects the leaves of a field in one batch. A null costs nothing until the next leaf comes, or the batch ends.
type vector struct {
	kind      Kind
	length    int
	nulls     []byte // a bitmap, through the last null
	nullCount int

	numbers  []int64 // the digits of a number, or 0 and 1 of a boolean; see also isIndexed
	decimals []uint8
	offsets  []int32 // of the texts in data, and their end
	data     []byte

	isIndexed bool // numbers has the places of the texts in the dictionary of the field
	packed    []byte
}

var vectors [kinds]sync.Pool

func newVector(kind Kind) *vector {
	v, _ := vectors[kind].Get().(*vector)
	if v == nil {
		v = new(vector)
	}
	*v = vector{
		kind: kind, nulls: v.nulls[:0], numbers: v.numbers[:0], decimals: v.decimals[:0],
		offsets: append(v.offsets[:0], 0), data: v.data[:0], packed: v.packed[:0],
	}
	return v
}

// maxReusedBytes bounds the texts of a vector whose memory is kept for another one.
const maxReusedBytes = 4 << 20

func (v *vector) release() {
	if cap(v.data) <= maxReusedBytes {
		vectors[v.kind].Put(v)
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
	v.data = append(grow.Room(v.data, len(text)), text...)
	v.endText()
}

// endText makes a leaf of the data behind the last one.
func (v *vector) endText() {
	v.offsets = append(v.offsets, int32(len(v.data)))
	v.length++
}

func (v *vector) hasTexts() bool { return v.kind == Text || v.kind == JSON }

// resize adds nulls, or removes leaves from the end.
func (v *vector) resize(length int) {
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
	if !v.hasTexts() {
		v.numbers, v.decimals = padded(v.numbers, v.length+n), padded(v.decimals, v.length+n)
		return
	}
	v.offsets = grow.Room(v.offsets, n)
	for range n {
		v.offsets = append(v.offsets, int32(len(v.data)))
	}
}

func (v *vector) isNull(i int) bool { return i>>3 < len(v.nulls) && v.nulls[i>>3]&(1<<(i&7)) != 0 }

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

// Column is the leaves of a field in one batch.
type Column struct {
	Field  *Field
	vector *vector
}

// Release frees the memory of the column and of its Array.
func (c Column) Release() { c.vector.release() }

// Array returns the column in the narrowest type that holds it. An indexed one lacks its Dictionary.
func (c Column) Array() *Array {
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
	case v.hasTexts() && !v.isIndexed:
		a.Offsets, a.Data = v.offsets, v.data
		return a
	case v.kind == Bool:
		v.packed = padded(v.packed[:0], (v.length+7)/8)
		for i, n := range v.numbers {
			v.packed[i>>3] |= byte(n) << (i & 7)
		}
	case v.kind == Number && slices.Max(v.decimals) > 0:
		a.Width, a.Scale = decimalWidth, slices.Max(v.decimals)
		v.packed = slices.Grow(v.packed[:0], v.length*decimalWidth)
		for i, n := range v.numbers {
			v.packed = appendDecimal(v.packed, widen(n).scaled(a.Scale-v.decimals[i]))
		}
	default:
		a.Width = widthOf(v.numbers)
		v.packed = appendIntegers(v.packed[:0], v.numbers, a.Width)
	}
	a.Data = v.packed
	return a
}
