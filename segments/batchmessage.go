package segments

import (
	"slices"

	flatbuffers "github.com/google/flatbuffers/go"
)

// encodedArray is an array whose buffers are compressed.
type encodedArray struct {
	length, nulls int
	buffers       []*encodedBuffer
}

// encodedBuffer is a buffer as the body of a message has it. Several arrays can share one.
type encodedBuffer struct {
	padded []byte // to a multiple of 8 bytes
	size   int
}

// decode returns the bytes that were encoded; nil if there are none.
func (b *encodedBuffer) decode(codec byte) ([]byte, error) {
	stored := b.padded[:b.size]
	switch {
	case b.size == 0:
		return nil, nil
	case codec == codecNone:
		return stored, nil
	}
	length := int64(little.Uint64(stored))
	if length == notCompressed {
		return stored[lengthBytes:], nil
	}
	plain := make([]byte, length)
	return plain, decompress(codec, plain, stored[lengthBytes:])
}

// batchMessage is a record batch or a dictionary while its message is put together.
type batchMessage struct {
	rows          int
	codec         byte
	dictionary    Null[int64] // its id
	nodes, places []int64     // pairs, as the metadata lists them

	body      [][]byte
	bodyBytes int
	offsets   map[*encodedBuffer]int // of those that addArray has put into the body
}

func (m *batchMessage) addToBody(part []byte) {
	if len(part) > 0 {
		m.body = append(m.body, part[:len(part):len(part)])
		m.bodyBytes += len(part)
	}
}

func (m *batchMessage) addArray(a encodedArray) {
	if m.offsets == nil {
		m.offsets = make(map[*encodedBuffer]int)
	}
	m.nodes = append(m.nodes, int64(a.length), int64(a.nulls))
	for _, b := range a.buffers {
		if _, isThere := m.offsets[b]; !isThere {
			m.offsets[b] = m.bodyBytes
			m.addToBody(b.padded)
		}
		m.places = append(m.places, int64(m.offsets[b]), int64(b.size))
	}
}

// parts returns the bytes of the message. The first part is its frame and its metadata, as Arrow's Message.fbs describes it.
func (m *batchMessage) parts() [][]byte {
	b := flatbuffers.NewBuilder(200 + 8*(len(m.nodes)+len(m.places)))
	nodeList, placeList := addPairs(b, m.nodes), addPairs(b, m.places)
	var compression flatbuffers.UOffsetT
	if m.codec != codecNone {
		b.StartObject(2)
		b.PrependByteSlot(0, m.codec, codecLZ4)
		compression = b.EndObject()
	}
	b.StartObject(4)
	b.PrependInt64Slot(0, int64(m.rows), 0)
	b.PrependUOffsetTSlot(1, nodeList, 0)
	b.PrependUOffsetTSlot(2, placeList, 0)
	b.PrependUOffsetTSlot(3, compression, 0)
	kind, header := byte(messageRecordBatch), b.EndObject()
	if m.dictionary.Valid {
		b.StartObject(3)
		b.PrependInt64Slot(0, m.dictionary.V, 0)
		b.PrependUOffsetTSlot(1, header, 0)
		kind, header = messageDictionary, b.EndObject()
	}

	b.StartObject(4)
	b.PrependInt16Slot(0, metadataV5, 0)
	b.PrependByteSlot(1, kind, 0)
	b.PrependUOffsetTSlot(2, header, 0)
	b.PrependInt64Slot(3, int64(m.bodyBytes), 0)
	b.Finish(b.EndObject())
	metadata := b.FinishedBytes() // a multiple of 8 bytes, as its largest numbers have
	frame := little.AppendUint32(little.AppendUint32(nil, continuation), uint32(len(metadata)))
	return append([][]byte{append(frame, metadata...)}, m.body...)
}

// addPairs adds a list of pairs.
func addPairs(b *flatbuffers.Builder, numbers []int64) flatbuffers.UOffsetT {
	b.StartVector(pairBytes, len(numbers)/2, 8)
	for _, n := range slices.Backward(numbers) {
		b.PrependInt64(n)
	}
	return b.EndVector(len(numbers) / 2)
}
