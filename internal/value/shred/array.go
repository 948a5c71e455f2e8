package shred

import (
	"encoding/binary"

	"github.com/ledgerfold/ledgerfold/internal/value/shred/integers"
)

// Kind is what the leaves of a column are.
type Kind uint8

// The kinds of columns.
const (
	Number Kind = iota
	Text        // the content of a string, without escapes
	Bool
	JSON // any other leaf as it was written: lists, empty and very deep objects, and unusual numbers and strings
	kinds
)

// Type is how a column is laid out.
type Type struct {
	Kind Kind

	// Width is the bytes of a number: 1, 2, 4 or 8 for an integer, and 16 for a decimal. For Text and JSON it is the bytes of
	// an index into the dictionary, or 0 without one.
	Width int

	Scale uint8 // the decimals of a decimal
}

const decimalWidth = 16

// Decimal returns the type of numbers with so many decimals, or with the nearest number of them that a column can have.
func Decimal(scale int32) Type {
	return Type{Number, decimalWidth, uint8(min(max(scale, 1), maxDecimals))}
}

// IsDecimal reports whether the column has numbers with decimals.
func (t Type) IsDecimal() bool { return t.Width == decimalWidth }

// IsIndexed reports whether the column has indexes into a dictionary.
func (t Type) IsIndexed() bool { return t.Kind != Number && t.Width > 0 }

// Join returns the narrowest type that holds two arrays of one field.
func (t Type) Join(u Type) Type {
	if t.IsIndexed() != u.IsIndexed() {
		return Type{Kind: t.Kind}
	}
	return Type{t.Kind, max(t.Width, u.Width), max(t.Scale, u.Scale)}
}

// Array is a column with the buffers that Arrow has for its type.
type Array struct {
	Type
	Length, Nulls int

	Valid      []byte  // a bit for each row; nil if none is null
	Offsets    []int32 // only of texts without a dictionary
	Data       []byte
	Dictionary *Array
}

// Nulls returns an array without a leaf.
func Nulls(t Type, length int) *Array {
	a := &Array{Type: t, Length: length, Nulls: length, Valid: make([]byte, (length+7)/8)}
	switch {
	case t.Kind == Bool:
		a.Data = a.Valid
	case t.Width > 0:
		a.Data = make([]byte, length*t.Width)
	default:
		a.Offsets = make([]int32, length+1)
	}
	return a
}

// IsValid reports whether row i has a leaf.
func (a *Array) IsValid(i int) bool { return a.Valid == nil || a.Valid[i>>3]&(1<<(i&7)) != 0 }

// Text returns the leaf of row i of a column of Text or JSON.
func (a *Array) Text(i int) []byte {
	if a.Dictionary != nil {
		a, i = a.Dictionary, int(a.Integer(i))
	}
	return a.Data[a.Offsets[i]:a.Offsets[i+1]]
}

// Bool returns the leaf of row i of a column of Bool.
func (a *Array) Bool(i int) bool { return a.Data[i>>3]&(1<<(i&7)) != 0 }

var little = binary.LittleEndian

// Integer returns the integer or the index of row i.
func (a *Array) Integer(i int) int64 {
	switch a.Width {
	case 1:
		return int64(int8(a.Data[i]))
	case 2:
		return int64(int16(little.Uint16(a.Data[2*i:])))
	case 4:
		return int64(int32(little.Uint32(a.Data[4*i:])))
	}
	return int64(little.Uint64(a.Data[8*i:]))
}

// scaledNumber returns the number of row i, times 10^Scale.
func (a *Array) scaledNumber(i int) int128 {
	if !a.IsDecimal() {
		return widen(a.Integer(i))
	}
	b := a.Data[decimalWidth*i:]
	return int128{little.Uint64(b), little.Uint64(b[8:])}
}

// To returns the array in a type that Join has made of its own.
func (a *Array) To(t Type) *Array {
	to := &Array{Type: t, Length: a.Length, Nulls: a.Nulls, Valid: a.Valid}
	switch {
	case t.IsDecimal():
		to.Data = make([]byte, 0, a.Length*decimalWidth)
		for i := range a.Length {
			to.Data = appendDecimal(to.Data, a.scaledNumber(i).scaled(t.Scale-a.Scale))
		}
	case t.Width > 0:
		numbers := make([]int64, a.Length)
		for i := range numbers {
			numbers[i] = a.Integer(i)
		}
		to.Data = integers.Append(nil, numbers, t.Width)
	default:
		to.Offsets = make([]int32, 1, a.Length+1)
		for i := range a.Length {
			if a.IsValid(i) {
				to.Data = append(to.Data, a.Text(i)...)
			}
			to.Offsets = append(to.Offsets, int32(len(to.Data)))
		}
	}
	return to
}

func appendDecimal(dst []byte, n int128) []byte {
	return little.AppendUint64(little.AppendUint64(dst, n.lo), n.hi)
}
