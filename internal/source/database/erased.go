package database

import (
	"context"

	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// An erased row stays out of the topic for as long as the database has it. Once the database has deleted it, a row with the same key is a
// new one, as when a customer signs up again. The topic stores that as manifest.Erasure.WasDeleted, whenever it is found out:
//
//	before the erasure   the last message of the key is a delete with the producer primarykey.Deleter
//	after it             a change of the key arrives, or a scan finds that the table lacks the key

// Erasure reports whether a key was erased, and whether the database has deleted that row.
func (w *Writer) Erasure(ctx context.Context, key []byte) (wasErased, hasEnded bool, _ error) {
	erasure, wasErased, err := reconcile.Erasure(ctx, w.Start, w.Run.Topic().Hasher(), key)
	return wasErased, wasErased && w.hasEnded(erasure), err
}

// DoubtErasedRows is for a scan that leaves out an erased row, although the log may lack a delete and an insert of its key.
func (w *Writer) DoubtErasedRows() {
	w.To.Doubts.Raise(manifest.DoubtErasedRows, "a repair has left out rows of erased keys, which the database may have written again while changes were missed")
}

// EndErasure notes that the database no longer has the erased row of a key, if there was one. A message with a value shows that, and so does
// a delete with a producer.
func (w *Writer) EndErasure(ctx context.Context, key []byte) error {
	erasure, isErased, err := reconcile.Erasure(ctx, w.Start, w.Run.Topic().Hasher(), key)
	if isErased && !w.hasEnded(erasure) {
		w.endedErasures.add(erasure.Digest)
	}
	return err
}

// OpenErasures returns the digests of the erased keys whose rows the database may still have.
func (w *Writer) OpenErasures(ctx context.Context) (map[segments.Digest]bool, error) {
	if w.Start.ErasedIn == 0 {
		return nil, nil
	}
	open := make(map[segments.Digest]bool)
	for erasure, err := range w.Start.Erasures(ctx) {
		if err != nil {
			return nil, err
		}
		if !w.hasEnded(erasure) {
			open[erasure.Digest] = true
		}
	}
	return open, nil
}

// EndErasures takes those of OpenErasures whose keys a scan of the whole table has not found.
func (w *Writer) EndErasures(gone map[segments.Digest]bool) {
	for digest := range gone {
		w.endedErasures.add(digest)
	}
}

func (w *Writer) hasEnded(e manifest.Erasure) bool {
	return e.WasDeleted || w.endedErasures.has[e.Digest]
}

// digestList is a set that keeps its order, so that a mark can share its beginning. The zero value is empty.
type digestList struct {
	all []segments.Digest
	has map[segments.Digest]bool
}

func (l *digestList) add(d segments.Digest) {
	if l.has == nil {
		l.has = make(map[segments.Digest]bool)
	}
	l.all = append(l.all, d)
	l.has[d] = true
}
