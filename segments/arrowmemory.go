package segments

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/util/limits"
)

// A record batch that is read whole takes its body, the buffers that the body decompresses to, and all dictionaries. This file keeps
// that within the memory limit. A large batch is read in pieces. A batch that cannot be divided, and a dictionary, are read whole if they
// can fit, and are otherwise refused before they are allocated.

var errBatchTooLarge = errors.New("its buffers decompress to more than is allowed for one batch; write smaller batches")

// extent is where a buffer lies in a body.
type extent struct{ off, size int64 }

// beginBatch returns a loader for the record batch m and its number of rows, or those of its first piece; see nextPiece. It may read
// the body into b. visit loads or passes over the columns as the caller is going to.
func (r *ArrowReader) beginBatch(m message, b []byte, visit func(*loader)) (*loader, int64, error) {
	beside := r.dictionaryBytes()
	mayDivide := r.limit > 0 && m.bodyBytes <= r.max && canDivide(r.schema)
	isLarge := func(size int64) bool { return size > mostPieceBytes && beside+size > int64(r.limit)/3 }

	// A large body goes straight to the temporary file.
	var obstacle error
	if mayDivide && isLarge(m.bodyBytes) {
		if obstacle = r.divideFromInput(m); obstacle == nil {
			return r.nextPiece()
		}
		if !errors.Is(obstacle, errNotDivided) {
			return nil, 0, obstacle
		}
	}

	// A small body may still decompress to a large batch.
	b, inflated, err := r.weighBody(m, m.header, b, beside, visit)
	if err != nil {
		return nil, 0, err
	}
	isRead := int64(len(b)) == m.bodyBytes
	if mayDivide && obstacle == nil && isRead && isLarge(m.bodyBytes+inflated) {
		if obstacle = r.divideFromMemory(m, b); obstacle == nil {
			return r.nextPiece()
		}
		if !errors.Is(obstacle, errNotDivided) {
			return nil, 0, obstacle
		}
	}
	if err := r.admit(beside+m.bodyBytes+inflated, inflated); err != nil {
		if obstacle != nil {
			err = fmt.Errorf("%v: %w", obstacle, err)
		}
		return nil, 0, err
	}
	return newLoader(m, m.header, b), m.header.GetInt64Slot(4, 0), nil
}

// divideFromInput prepares the pieces of a batch whose body is next in the input. After errNotDivided, the body is next again.
func (r *ArrowReader) divideFromInput(m message) error {
	p, err := r.newPieces(m)
	if err != nil {
		return err
	}
	unwritten, err := p.spool(r, m.bodyBytes)
	if err == nil {
		err = p.findBuffers(m, p.file, r.max)
	}
	switch {
	case err == nil:
		r.pieces = p
	case errors.Is(err, errNotDivided): // the file is closed when it is garbage
		r.in = io.MultiReader(io.NewSectionReader(p.file, 0, min(p.size, m.bodyBytes)), bytes.NewReader(unwritten), r.in)
	default:
		p.close()
	}
	return err
}

func (r *ArrowReader) divideFromMemory(m message, body []byte) error {
	p, err := r.newPieces(m)
	if err != nil {
		return err
	}
	if err := p.findBuffers(m, bytes.NewReader(body), r.max); err != nil {
		p.close()
		return err
	}
	r.pieces = p
	return nil
}

// nextPiece returns a loader for the next piece of the current batch, and its number of rows. After the last one, r.pieces is nil.
func (r *ArrowReader) nextPiece() (*loader, int64, error) {
	l, rows, err := r.pieces.next()
	if err != nil || r.pieces.row == r.pieces.rows {
		r.pieces.close()
		r.pieces = nil
	}
	return l, rows, err
}

// readWhole reads the body of a batch that is not divided, or returns a limits.NeedsMemory. copies is how many times its values will
// be in memory, and besideBytes is what else has to be there.
func (r *ArrowReader) readWhole(m message, batch table, copies, besideBytes int64, visit func(*loader)) ([]byte, error) {
	b, inflated, err := r.weighBody(m, batch, nil, besideBytes, visit)
	if err != nil {
		return nil, err
	}
	return b, r.admit(besideBytes+m.bodyBytes+inflated+(copies-1)*max(m.bodyBytes, inflated), inflated)
}

// admit returns a limits.NeedsMemory if a batch needs too many bytes, and otherwise makes room for those that are still to be allocated.
func (r *ArrowReader) admit(needed, unallocated int64) error {
	if needed > r.limit.HoldBytes() {
		return limits.NeedsMemory{What: limits.ArrowBatch, Bytes: needed, Limit: r.limit}
	}
	r.makeRoom(unallocated)
	return nil
}

// weighBody reads the body of a batch into b, and returns how many bytes visit would decompress. It returns no body if that cannot fit
// with besideBytes. Without a memory limit, it counts nothing.
func (r *ArrowReader) weighBody(m message, batch table, b []byte, besideBytes int64, visit func(*loader)) (_ []byte, inflated int64, err error) {
	if r.limit <= 0 || m.bodyBytes > r.max {
		b, err = r.readBody(m, b)
		return b, 0, err
	}
	b = b[:0]

	// Each compressed buffer begins with its decompressed length. A body that cannot fit is passed over for these lengths, so that the
	// error can name a limit that will do.
	var at int64
	lengthAt := func(off int64) (int64, error) {
		if _, err := io.CopyN(io.Discard, r.in, off-at); err != nil && err != io.EOF {
			return 0, readError{err}
		}
		length, err := r.fill(nil, lengthBytes)
		if err != nil {
			return 0, cut(err)
		}
		at = off + lengthBytes
		return int64(binary.LittleEndian.Uint64(length)), nil
	}
	if besideBytes+m.bodyBytes <= r.limit.HoldBytes() {
		if int64(cap(b)) < m.bodyBytes {
			r.makeRoom(m.bodyBytes)
			b = make([]byte, 0, m.bodyBytes) // to grow it would take twice as much
		}
		if b, err = r.readBody(m, b); err != nil {
			return nil, 0, err
		}
		lengthAt = func(off int64) (int64, error) { return int64(binary.LittleEndian.Uint64(b[off:])), nil }
	}

	var end int64
	for _, e := range r.compressedBuffers(m, batch, visit) {
		if e.off < end || e.size < lengthBytes || e.size > m.bodyBytes-e.off {
			continue // shared with the last buffer, or wrong, which the loader reports
		}
		end = e.off + e.size
		length, err := lengthAt(e.off)
		if err != nil {
			return nil, 0, err
		}
		if length > r.max-inflated {
			return nil, 0, errBatchTooLarge
		}
		inflated += max(length, 0)
	}
	return b, inflated, nil
}

// makeRoom frees the previous batch before a large allocation. The runtime would do that only after it has passed its limit.
func (r *ArrowReader) makeRoom(size int64) {
	if size > int64(r.limit)/4 {
		r.limit.Release(size)
	}
}

// compressedBuffers returns the buffers that visit would decompress, in the order of the body.
func (r *ArrowReader) compressedBuffers(m message, batch table, visit func(*loader)) []extent {
	l := newLoader(m, batch, nil)
	if l.codec == codecNone {
		return nil
	}
	var list []extent
	l.dictionaries, l.note = r.dictionaries, func(e extent) { list = append(list, e) }
	func() {
		defer func() { _ = recover() }() // the loader meets the same error again, and names its column
		visit(l)
	}()
	slices.SortFunc(list, func(a, b extent) int { return cmp.Compare(a.off, b.off) })
	return list
}

// dictionaryBytes returns the least memory that the dictionaries hold.
func (r *ArrowReader) dictionaryBytes() (n int64) {
	for _, d := range r.dictionaries {
		n += d.heldBytes
	}
	return n
}
