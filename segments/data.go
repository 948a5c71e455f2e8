package segments

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"hash/crc32"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// writeData writes the batches into the Arrow file of s, and tells where they
// lie in it and what vouches for them.
func (w *Writer) writeData(s *Sealed, r Range) ([]headBlock, error) {
	schema := fileSchema(w.settings, r)
	if w.hasNanos {
		schema = fileSchema(w.settings, r, nanosField)
	}
	head, end, places, err := fileAround(schema, len(w.batches))
	if err != nil {
		return nil, fmt.Errorf("write the schema: %w", err)
	}
	sum := sha256.New()
	add := func(b []byte) {
		sum.Write(b)
		s.Data.adopt(b)
	}
	add(head)
	var blocks []headBlock
	for i, b := range w.batches {
		if b.encoding.Wait(); b.err != nil {
			return nil, fmt.Errorf("write batch %d: %w", i, b.err)
		}
		parts, err := b.message.parts(w.hasNanos)
		if err != nil {
			return nil, fmt.Errorf("write batch %d: %w", i, err)
		}
		start := s.Data.Size()
		for _, part := range parts {
			add(part)
		}
		block, err := survey(s.Data, start)
		if err != nil {
			return nil, fmt.Errorf("survey batch %d: %w", i, err)
		}
		block.describe(b.Block)
		blocks = append(blocks, block)
		for _, n := range []int64{block.Offset, block.Metadata, block.Body} {
			little.PutUint64(places, uint64(n))
			places = places[8:]
		}
	}
	add(end)
	s.Info.Bytes = s.Data.Size()
	s.Info.SHA256 = hex.EncodeToString(sum.Sum(nil))
	return blocks, nil
}

// fileAround returns what stands before and after the batches of an Arrow file, from one whose batches
// are empty. places is the part of its footer that says where they lie.
func fileAround(schema *arrow.Schema, batches int) (head, end, places []byte, err error) {
	var out bytes.Buffer
	columns := newColumns().batch().Columns()
	for _, optional := range schema.Fields()[len(columns):] {
		columns = append(columns, array.MakeArrayOfNull(memory.NewGoAllocator(), optional.Type, 0))
	}
	file, err := ipc.NewFileWriter(&out, ipc.WithSchema(schema), ipc.WithAllocator(memory.NewGoAllocator()))
	for empty := array.NewRecordBatch(schema, columns, 0); err == nil && batches > 0; batches-- {
		if err = file.Write(empty); err == nil && head == nil {
			const magic = 8
			head = bytes.Clone(out.Bytes()[:magic+frameBytes+little.Uint32(out.Bytes()[magic+4:])])
		}
		out.Reset()
	}
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		return nil, nil, nil, err
	}
	const placeBytes = 24 // Block of Arrow's File.fbs
	return head, out.Bytes(), rootOf(out.Bytes()[frameBytes:]).vector(3, placeBytes), nil
}

// survey finds out where in the record batch message at off, the last one
// written, the headers end, how large it is when decoded, and its checksums.
func survey(data *Buffer, off int64) (b headBlock, err error) {
	defer recoverAs(&err)
	length := int64(binary.LittleEndian.Uint32(data.copyAt(off+4, 4)))
	m, err := parseMessage(data.copyAt(off+frameBytes, length))
	if err != nil {
		return headBlock{}, err
	}
	b = headBlock{Offset: off, Metadata: frameBytes + length, Body: m.bodyBytes}
	buffers := m.header.vector(2, pairBytes)
	_, compressed := m.header.table(3)
	payload := newLoader(m, m.header, nil)
	for i := range headerColumns {
		payload.load(&rowColumns()[i], false)
	}
	for i := range len(buffers) / pairBytes {
		start, n := pair(buffers, i)
		if i == (len(buffers)-len(payload.buffers))/pairBytes {
			b.Header, b.HeaderDecoded = start, b.Decoded
		}
		if n > 0 && compressed {
			raw := int64(binary.LittleEndian.Uint64(data.copyAt(off+b.Metadata+start, lengthBytes)))
			if raw == notCompressed {
				raw = n - lengthBytes
			}
			n = raw
		}
		b.Decoded += n
	}
	b.HeaderCRC = crcOf(0, data, off, b.Metadata+b.Header)
	b.CRC = crcOf(b.HeaderCRC, data, off+b.Metadata+b.Header, b.Body-b.Header)
	return b, nil
}

// crcOf goes on from crc with the CRC-32C of the n bytes of b at off.
func crcOf(crc uint32, b *Buffer, off, n int64) uint32 {
	for chunk := range b.chunksAt(off, n) {
		crc = crc32.Update(crc, castagnoli(), chunk)
	}
	return crc
}

// castagnoli is the table of CRC-32C, which processors compute themselves.
func castagnoli() *crc32.Table { return crc32.MakeTable(crc32.Castagnoli) }

// crc32c is the CRC-32C of b.
func crc32c(b []byte) uint32 { return crc32.Checksum(b, castagnoli()) }
