package segments

import (
	"context"
	"crypto/sha256"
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
	outline, err := r.outline()
	if err != nil {
		return nil, fmt.Errorf("reindex %s: %w", object, err)
	}
	style, secrets := pagesAndFilter, [][]byte{nil}
	if info.Index.HasNoPages {
		style, secrets = onlyFilter, [][]byte{h.secret[:], nil} // release 0.4.0 has left the secret out
	}
	for _, outline.Secret = range secrets {
		index, made, err := writeIndex(r.parts, outline, style)
		if err != nil {
			return nil, fmt.Errorf("reindex %s: %w", object, err)
		}
		if info.Index.FilterBytes == 0 { // manifests of release 0.1.0 do not have it
			made.FilterBytes = 0
		}
		if made == info.Index {
			return index, nil
		}
	}
	return nil, fmt.Errorf("reindex %s: this program makes another index of it than its writer did", object)
}

type reindexer struct {
	info   Info
	data   *Buffer
	hasher Hasher
	parts  []indexPart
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

// outline goes through the record batches, tells where they lie, and gives
// their keys to the index.
func (r *reindexer) outline() (h head, _ error) {
	front, err := surveyFront(r.data)
	if err != nil {
		return h, err
	}
	d := decoding{cols: Typed, maxBytes: maxDecoded, allocate: newBytes, maxValueBytes: maxBatchBytes}
	if r.info.Layout == LayoutColumns {
		if d.values, err = parseFront(r.data.copyAt(0, front.Bytes), front.Decoded); err != nil {
			return h, err
		}
		front.HasNanos, d.lacksNanos = d.values.hasNanos, !d.values.hasNanos
		h.Front, h.Directory = front, surveyDirectory(r.data)
	}
	for off := front.Bytes; ; {
		m, body, err := messageAt(r.data, off)
		if err != nil || m.kind == messageEnd {
			return h, err
		}
		b, err := survey(r.data, off)
		if err != nil {
			return h, err
		}
		rows, err := d.rows(m, r.data.copyAt(body, b.Body))
		if err != nil {
			return h, err
		}
		rows.first = r.rows
		b.describe(r.note(rows))
		if rows.shapes != nil {
			b.Values = int64(rows.shapes.Bytes)
		}
		h.Blocks = append(h.Blocks, b)
		off = body + b.Body
	}
}

// note gives the rows of a batch to the index.
func (r *reindexer) note(rows *Rows) Block {
	b := Block{FirstRow: r.rows, Rows: uint32(rows.Len()), First: rows.Position(0), Last: rows.Position(rows.Len() - 1), MaxPublish: rows.PublishTime(0)}
	var part indexPart
	part.fill(&r.hasher, keyColumnOf(rows.key), rows.kind, r.rows)
	for i := range rows.Len() {
		if rows.changes != nil && rows.changes[i].exactness != Exact {
			part.inexact = append(part.inexact, r.rows)
		}
		b.MaxPublish = max(b.MaxPublish, rows.PublishTime(i))
		r.rows++
	}
	r.parts = append(r.parts, part)
	return b
}
