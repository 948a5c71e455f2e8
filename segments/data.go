package segments

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash/crc32"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/ipc"
	"github.com/apache/arrow-go/v18/arrow/memory"
)

// writeData writes the batches into the Arrow file of s. It returns the part of the head that tells where they
// lie in it and what vouches for them.
func (w *Writer) writeData(s *Sealed, r Range) (h head, err error) {
	for i, b := range w.batches {
		if b.encoding.Wait(); b.err != nil {
			return h, fmt.Errorf("write batch %d: %w", i, b.err)
		}
	}
	schema, dictionaries, err := w.schema(r)
	if err != nil {
		return h, err
	}
	file, err := fileAround(schema, len(w.batches))
	if err != nil {
		return h, fmt.Errorf("write the schema: %w", err)
	}
	add := func(parts ...[]byte) {
		for _, b := range parts {
			s.Data.adopt(b)
		}
	}
	addMessage := func(m *batchMessage, places *[]byte) (offset int64) {
		offset, parts := s.Data.Size(), m.parts()
		add(parts...)
		for _, n := range []int{int(offset), len(parts[0]), m.bodyBytes} {
			little.PutUint64(*places, uint64(n))
			*places = (*places)[8:]
		}
		return offset
	}
	add(file.head)
	for _, m := range dictionaries {
		addMessage(m, &file.dictionaries)
	}
	var directoryBlocks []byte
	for i, b := range w.batches {
		m, err := b.message.message(w.hasNanos)
		if err != nil {
			return h, fmt.Errorf("write batch %d: %w", i, err)
		}
		block, err := survey(s.Data, addMessage(m, &file.batches))
		if err != nil {
			return h, fmt.Errorf("survey batch %d: %w", i, err)
		}
		if w.fields != nil { // while the block is in the cache
			if directoryBlocks, err = appendDirectoryBlock(directoryBlocks, s.Data, block.Offset); err != nil {
				return h, fmt.Errorf("describe batch %d: %w", i, err)
			}
		}
		block.describe(b.Block)
		block.Values = int64(b.message.valueBytes)
		h.Blocks = append(h.Blocks, block)
	}
	end, err := w.withDirectory(file.end, s.Data, directoryBlocks)
	if err != nil {
		return h, fmt.Errorf("write the column directory: %w", err)
	}
	add(end)
	s.Info.Bytes = s.Data.Size()
	if w.fields != nil {
		h.Front, err = surveyFront(s.Data)
		h.Front.HasNanos = w.hasNanos
		h.Directory = surveyDirectory(s.Data)
	}
	return h, err
}

// sha256Of returns the digest of a file as Info has it.
func sha256Of(data *Buffer) string {
	sum := sha256.New()
	for chunk := range data.chunksAt(0, data.Size()) {
		sum.Write(chunk)
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// schema returns the schema and the dictionaries of the segment, whose batches are encoded.
func (w *Writer) schema(r Range) (*arrow.Schema, []*batchMessage, error) {
	schema := fileSchema(w.settings, r)
	if w.hasNanos {
		schema = fileSchema(w.settings, r, nanosField)
	}
	if w.fields == nil {
		return schema, nil, nil
	}
	fields, err := w.settleTypes()
	if err != nil {
		return nil, nil, err
	}
	dictionaries, err := dictionaryMessages(fields, w.settings.Compression)
	return columnsSchema(schema, fields), dictionaries, err
}

// fileFrame is what stands before and after the dictionaries and batches of an Arrow file.
type fileFrame struct {
	head, end             []byte
	dictionaries, batches []byte // the parts of end that say where they lie
}

// fileAround takes the frame from a file whose batches are empty.
func fileAround(schema *arrow.Schema, batches int) (f fileFrame, err error) {
	var out bytes.Buffer
	columns := newColumns().batch().Columns()
	for _, optional := range schema.Fields()[len(columns):] {
		columns = append(columns, array.MakeArrayOfNull(memory.NewGoAllocator(), optional.Type, 0))
	}
	file, err := ipc.NewFileWriter(&out, ipc.WithSchema(schema), ipc.WithAllocator(memory.NewGoAllocator()))
	for empty := array.NewRecordBatch(schema, columns, 0); err == nil && batches > 0; batches-- {
		if err = file.Write(empty); err == nil && f.head == nil {
			f.head = bytes.Clone(out.Bytes()[:magicBytes+frameBytes+little.Uint32(out.Bytes()[magicBytes+4:])])
		}
		out.Reset()
	}
	if err == nil {
		err = file.Close()
	}
	if err != nil {
		return f, err
	}
	const placeBytes = 24 // Block of Arrow's File.fbs
	f.end = out.Bytes()
	footer := rootOf(f.end[frameBytes:])
	f.dictionaries, f.batches = footer.vector(2, placeBytes), footer.vector(3, placeBytes)
	return f, nil
}

// messageAt returns the message at an offset, and the offset of its body.
func messageAt(data *Buffer, off int64) (m message, body int64, err error) {
	length := int64(little.Uint32(data.copyAt(off+4, 4)))
	if length == 0 {
		return message{kind: messageEnd}, off + frameBytes, nil
	}
	m, err = parseMessage(data.copyAt(off+frameBytes, length))
	return m, off + frameBytes + length, err
}

// decodedSizes returns the size of each buffer of a record batch when it is decompressed.
func decodedSizes(data *Buffer, batch table, body int64) []int64 {
	buffers := batch.vector(2, pairBytes)
	_, isCompressed := batch.table(3)
	sizes := make([]int64, len(buffers)/pairBytes)
	for i := range sizes {
		start, n := pair(buffers, i)
		sizes[i] = n
		if n > 0 && isCompressed {
			sizes[i] = int64(little.Uint64(data.copyAt(body+start, lengthBytes)))
		}
		if sizes[i] == notCompressed {
			sizes[i] = n - lengthBytes
		}
	}
	return sizes
}

// surveyFront finds out where the first record batch begins, and how large the dictionaries before it are when decoded.
func surveyFront(data *Buffer) (f headFront, err error) {
	defer recoverAs(&err)
	for f.Bytes = magicBytes; ; {
		m, body, err := messageAt(data, f.Bytes)
		if err != nil || m.kind == messageRecordBatch || m.kind == messageEnd {
			f.CRC = crcOf(0, data, 0, f.Bytes)
			return f, err
		}
		if m.kind == messageDictionary {
			batch, _ := m.header.table(1)
			for _, n := range decodedSizes(data, batch, body) {
				f.Decoded += n
			}
		}
		f.Bytes = body + m.bodyBytes
	}
}

// survey finds out where in the record batch message at off, the last one
// written, the headers end, how large it is when decoded, and its checksums.
func survey(data *Buffer, off int64) (b headBlock, err error) {
	defer recoverAs(&err)
	m, body, err := messageAt(data, off)
	if err != nil {
		return headBlock{}, err
	}
	b = headBlock{Offset: off, Metadata: body - off, Body: m.bodyBytes}
	buffers := m.header.vector(2, pairBytes)
	payload := newLoader(m, m.header, nil)
	for i := range headerColumns {
		payload.load(&rowColumns()[i], false)
	}
	firstPayload := (len(buffers) - len(payload.buffers)) / pairBytes
	isCounted := make(map[int64]bool) // by offset
	for i, n := range decodedSizes(data, m.header, body) {
		start, _ := pair(buffers, i)
		if i == firstPayload {
			b.Header, b.HeaderDecoded = start, b.Decoded
		}
		// Columns without a leaf share their buffers, which readers skip. Counted for each column, they could exceed maxDecoded.
		if i >= firstPayload && start >= b.Header && n > 0 {
			if isCounted[start] {
				continue
			}
			isCounted[start] = true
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
