package segments

import (
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/bitutil"

	"github.com/ledgerfold/ledgerfold/internal/util/bytemask"
)

// validateArray is array.ValidateFull for an array of a loader, whose dictionary has been checked when it was read. The library
// looks at each text on its own, and at the whole dictionary for each batch. So it only gets what is not plainly right.
func validateArray(a arrow.Array) error {
	if isPlainlyRight(a.Data()) {
		return nil
	}
	return array.ValidateFull(a)
}

func isPlainlyRight(data arrow.ArrayData) bool {
	switch data.DataType().ID() {
	case arrow.BINARY:
		_, isRight := textsOf(data)
		return isRight
	case arrow.STRING:
		return hasUTF8Texts(data)
	case arrow.DICTIONARY:
		return hasIndexesWithin(data)
	case arrow.LIST:
		offsets, ascend := offsetsOf(data)
		items := data.Children()[0]
		return ascend && int(offsets[len(offsets)-1]) <= items.Len() && isPlainlyRight(items)
	case arrow.STRUCT:
		isWrong := func(field arrow.ArrayData) bool { return field.Len() != data.Len() || !isPlainlyRight(field) }
		return hasValidity(data) && !slices.ContainsFunc(data.Children(), isWrong)
	}
	return false
}

// hasBuffer reports whether an array has a buffer of at least a size in bytes.
func hasBuffer(data arrow.ArrayData, i, size int) bool {
	return data.Buffers()[i] != nil && data.Buffers()[i].Len() >= size
}

// hasValidity reports whether the bitmap of an array agrees with its count of nulls.
func hasValidity(data arrow.ArrayData) bool {
	if data.Buffers()[0] == nil {
		return data.NullN() == 0
	}
	return hasBuffer(data, 0, (data.Len()+7)/8) && bitutil.CountSetBits(data.Buffers()[0].Bytes(), 0, data.Len()) == data.Len()-data.NullN()
}

// textsOf returns the offsets of an array of texts, and whether they ascend within its bytes.
func textsOf(data arrow.ArrayData) (offsets []int32, isRight bool) {
	offsets, ascend := offsetsOf(data)
	return offsets, ascend && hasBuffer(data, 2, int(offsets[len(offsets)-1]))
}

func offsetsOf(data arrow.ArrayData) (offsets []int32, ascend bool) {
	if !hasValidity(data) || !hasBuffer(data, 1, offsetBytes*(data.Len()+1)) {
		return nil, false
	}
	offsets = arrow.GetData[int32](data.Buffers()[1].Bytes())[:data.Len()+1]
	if &offsets[0] == &arrow.GetData[int32](zeros[:])[0] {
		return offsets, true
	}
	var last, signs int32
	for _, offset := range offsets {
		signs |= offset | (offset - last)
		last = offset
	}
	return offsets, signs >= 0
}

func hasUTF8Texts(data arrow.ArrayData) bool {
	offsets, isRight := textsOf(data)
	if !isRight {
		return false
	}
	texts := data.Buffers()[2].Bytes()[:offsets[len(offsets)-1]]
	if bytemask.IsASCII(texts) {
		return true
	}
	for _, offset := range offsets {
		if int(offset) < len(texts) && !utf8.RuneStart(texts[offset]) {
			return false
		}
	}
	return utf8.Valid(texts)
}

func hasIndexesWithin(data arrow.ArrayData) bool {
	if data.Len() == 0 || !hasValidity(data) {
		return false
	}
	switch data.DataType().(*arrow.DictionaryType).IndexType.ID() {
	case arrow.INT8:
		return hasBuffer(data, 1, data.Len()) && areBelow(data.Buffers()[1].Bytes()[:data.Len()], min(data.Dictionary().Len(), 1<<7))
	case arrow.INT16:
		return hasBuffer(data, 1, 2*data.Len()) && areBelow(arrow.GetData[uint16](data.Buffers()[1].Bytes())[:data.Len()], min(data.Dictionary().Len(), 1<<15))
	}
	return false
}

func areBelow[T uint8 | uint16](indexes []T, end int) bool {
	signs := 0
	for _, i := range indexes {
		signs |= end - 1 - int(i)
	}
	return signs >= 0
}
