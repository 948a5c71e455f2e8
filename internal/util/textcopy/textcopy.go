// Package textcopy copies many short texts into one buffer, as Arrow and Parquet store them. It moves 32 bytes at a time whatever their
// lengths, with vector instructions where the processor has them. So it reads and writes behind the ends of slices, within their capacities.
package textcopy

import (
	"encoding/binary"
	"math"
	"slices"
	"unsafe"

	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// Span is where a text lies in a larger one.
type Span struct{ From, To int32 }

// Null is the span of no text.
var Null = Span{From: -1}

// Slack is the capacity that a buffer has behind its end once a text was added.
const Slack = 32

// LengthBytes is the size of the lengths that AppendWithLengths writes.
const LengthBytes = 4

// source is some texts. Text i begins at bounds[i*stride], and ends at the next number.
type source struct {
	text   []byte
	bounds []int32
	stride int
	gap    int // LengthBytes if each text follows its length, and otherwise 0
}

// AppendSpans adds every stride'th span of a text to dst, from the first on. It sets ends, one for each, to the length of dst after it.
func AppendSpans(dst []byte, ends []int32, text []byte, spans []Span, stride int) (_ []byte, hasNull bool) {
	bounds := unsafe.Slice((*int32)(unsafe.Pointer(unsafe.SliceData(spans))), 2*len(spans))
	return source{text: text, bounds: bounds, stride: 2 * stride}.appendTo(dst, ends)
}

// AppendRows is AppendSpans for some rows of an Arrow array.
func AppendRows(dst []byte, ends []int32, text []byte, offsets []int32, rows []int) []byte {
	var spans [128]Span
	for some := range slices.Chunk(rows, len(spans)) {
		for i, row := range some {
			spans[i] = Span{offsets[row], offsets[row+1]}
		}
		dst, _ = AppendSpans(dst, ends[:len(some)], text, spans[:len(some)], 1)
		ends = ends[len(some):]
	}
	return dst
}

// AppendWithLengths is AppendSpans for the first rows of an Arrow array. Each text follows its length, as in a plain page of Parquet.
func AppendWithLengths(dst []byte, ends []int32, text []byte, offsets []int32) []byte {
	dst, _ = source{text: text, bounds: offsets, stride: 1, gap: LengthBytes}.appendTo(dst, ends)
	return dst
}

func (s source) appendTo(dst []byte, ends []int32) (_ []byte, hasNull bool) {
	for i := 0; i < len(ends); i++ {
		if hasVectors && hasSizeForVectors(dst) && hasSizeForVectors(s.text) {
			bounds := s.bounds[i*s.stride:]
			_ = bounds[(len(ends)-i-1)*s.stride+1]
			count, foundNull := copyVectors(dst, ends[i:], s.text, &bounds[0], s.stride, s.gap)
			hasNull = hasNull || foundNull
			i += count
			if count > 0 {
				dst = dst[:ends[i-1]]
			}
			if i == len(ends) {
				break
			}
		}
		from, to := int(s.bounds[i*s.stride]), int(s.bounds[i*s.stride+1])
		if from == int(Null.From) {
			hasNull = true
			ends[i] = int32(len(dst))
			continue
		}
		text := s.text[from:to]
		dst = grow.Room(dst, s.gap+len(text)+Slack)
		if s.gap > 0 {
			dst = binary.LittleEndian.AppendUint32(dst, uint32(len(text)))
		}
		if len(text) <= Slack && cap(text) >= Slack {
			CopyShort(dst[len(dst):], text)
			dst = dst[:len(dst)+len(text)]
		} else {
			dst = append(dst, text...)
		}
		ends[i] = int32(len(dst))
	}
	return dst, hasNull
}

func hasSizeForVectors(b []byte) bool { return Slack <= cap(b) && cap(b) <= math.MaxInt32 }

// CopyShort copies Slack bytes, which both slices have within their capacities. It needs no call.
func CopyShort(to, from []byte) {
	t, f := (*[Slack]byte)(to[:Slack]), (*[Slack]byte)(from[:Slack])
	*(*[16]byte)(t[:]) = [16]byte(f[:])
	*(*[16]byte)(t[16:]) = [16]byte(f[16:])
}
