package segments

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
)

// Reindex makes the key index of a segment anew, from the segment alone: the
// same bytes as the writer's, whose digest is in info. It reads the whole
// segment and holds it in memory. A segment whose own bytes are damaged is a
// CorruptError that names object; nothing of it is decoded.
func Reindex(ctx context.Context, object string, data Source, info Info, h Hasher) (*Buffer, error) {
	r := reindexer{info: info, data: new(Buffer), hasher: h}
	if err := r.read(ctx, object, data); err != nil {
		return nil, fmt.Errorf("reindex %s: %w", object, err)
	}
	blocks, err := r.blocks()
	if err != nil {
		return nil, fmt.Errorf("reindex %s: %w", object, err)
	}
	index, made, err := writeIndex([]indexPart{r.index}, blocks)
	if err != nil {
		return nil, fmt.Errorf("reindex %s: %w", object, err)
	}
	if info.Index.FilterBytes == 0 { // manifests of release 7f1263a do not have it
		made.FilterBytes = 0
	}
	if made != info.Index {
		return nil, fmt.Errorf("reindex %s: this program makes another index of it than its writer did", object)
	}
	return index, nil
}

type reindexer struct {
	info   Info
	data   *Buffer
	hasher Hasher
	index  indexPart
	rows   uint32 // so far
}

// read reads the segment, and holds it to its digest.
func (r *reindexer) read(ctx context.Context, object string, data Source) error {
	sum := sha256.New()
	for off := int64(0); off < r.info.Bytes; {
		s, err := fetch(ctx, data, byteRange{off, min(fetchBytes, r.info.Bytes-off)})
		if err != nil {
			return err
		}
		sum.Write(s.bytes)
		r.data.Write(s.bytes)
		off += int64(len(s.bytes))
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != r.info.SHA256 {
		return &CorruptError{Object: object, Batch: -1, Err: fmt.Errorf("its SHA-256 is %s, want %s", got, r.info.SHA256)}
	}
	return nil
}

// blocks goes through the record batches, tells where they lie, and gives
// their keys to the index.
func (r *reindexer) blocks() ([]headBlock, error) {
	const magic = 8
	length := func(off int64) int64 { return int64(binary.LittleEndian.Uint32(r.data.copyAt(off+4, 4))) }
	var blocks []headBlock
	for off := magic + 8 + length(magic); length(off) != 0; {
		b, err := survey(r.data, off)
		if err != nil {
			return nil, err
		}
		m, err := parseMessage(r.data.copyAt(off+frameBytes, b.Metadata-frameBytes))
		if err != nil {
			return nil, err
		}
		rows, err := decodeRows(m, r.data.copyAt(off+b.Metadata, b.Body), All, maxDecoded, newBytes)
		if err != nil {
			return nil, err
		}
		rows.first = r.rows
		b.describe(r.note(rows))
		blocks = append(blocks, b)
		off += b.Metadata + b.Body
	}
	return blocks, nil
}

// note gives the rows of a batch to the index.
func (r *reindexer) note(rows *Rows) Block {
	b := Block{FirstRow: r.rows, Rows: uint32(rows.Len()), First: rows.Position(0), Last: rows.Position(rows.Len() - 1), MaxPublish: rows.PublishTime(0)}
	for i := range rows.Len() {
		r.index.add(&r.hasher, rows.Key(i), rows.Kind(i), r.rows)
		b.MaxPublish = max(b.MaxPublish, rows.PublishTime(i))
		r.rows++
	}
	return b
}
