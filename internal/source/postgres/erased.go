package postgres

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// An erased row stays out of the topic for as long as the database has it. Once the database has deleted it, a row with the same key is a
// new one, as when a customer signs up again. The topic stores that as manifest.Erasure.WasDeleted, whenever it is found out:
//
//	before the erasure   the last message of the key is a delete with the producer primarykey.Deleter
//	after it             a change of the key arrives, or the method select finds that the table lacks the key

// isErased reports whether the row with r.key in a part, which the topic lacks, is one that was erased. It is a new one if the database had
// deleted the key. Otherwise it is the same, unless the log has missed a delete and an insert.
func (r *importer) isErased(ctx context.Context, part uint32) (bool, error) {
	erasure, isErased, err := reconcile.Erasure(ctx, r.start, r.run.Topic().Hasher(), r.key)
	if !isErased {
		return false, err
	}
	if r.hasEnded(erasure) {
		if r.isNewPartition(part) {
			r.to.Doubts.Raise(manifest.DoubtUnerased, "a row of an erased key came with a new partition; it is the erased row if that partition was only detached")
		}
		return false, nil
	}
	if r.plan.gap != "" || r.start.HasDoubt(manifest.DoubtLogGap) {
		r.to.Doubts.Raise(manifest.DoubtErasedRows, "a repair has left out rows of erased keys, which the database may have written again while changes were missed")
	}
	return true, nil
}

// isNewPartition reports whether the table lacked a part at the last commit. Detaching it has looked like deleting its rows.
func (r *importer) isNewPartition(part uint32) bool {
	return r.state.cursor != nil && r.definition.IsPartitioned() && !slices.Contains(r.state.cursor.Table.PartOIDs, part)
}

// endErasure notes that the database no longer has the erased row of a key, if there was one. A message with a value shows that, and so does
// a delete with a producer.
func (r *importer) endErasure(ctx context.Context, key []byte) error {
	erasure, isErased, err := reconcile.Erasure(ctx, r.start, r.run.Topic().Hasher(), key)
	if isErased && !r.hasEnded(erasure) {
		r.endedErasures.add(erasure.Digest)
	}
	return err
}

func (r *importer) hasEnded(e manifest.Erasure) bool {
	return e.WasDeleted || r.endedErasures.has[e.Digest]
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

// findErasedAndGone ends the erasures whose keys the table lacks. A sweep cannot find these, because the topic lacks them too. It scans the
// keys only while the database may still have an erased row.
func (r *selectImporter) findErasedAndGone(ctx context.Context) error {
	if r.start.ErasedIn == 0 || r.definition.Key == nil {
		return nil
	}
	waiting := make(map[segments.Digest]bool)
	for erasure, err := range r.start.Erasures(ctx) {
		if err != nil {
			return err
		}
		if !erasure.WasDeleted {
			waiting[erasure.Digest] = true
		}
	}
	if len(waiting) == 0 {
		return nil
	}
	hasher := r.run.Topic().Hasher()
	err := r.eachRow(ctx, r.scans, region{parts: r.definition.Parts}, r.keyLayout(), func(key []byte, _ *scannedRow) error {
		delete(waiting, hasher.Digest(key))
		return nil
	})
	if err != nil {
		return err
	}
	for digest := range waiting {
		r.endedErasures.add(digest)
		r.mustSave = true
	}
	return nil
}

// addRewrittenRows adds the rows of erased keys that the database has written again, as a change would bring them back. A transaction that
// was open at the last snapshot has an earlier id than some that it has shown. A row with such an id may be the erased one, so it stays out.
func (r *selectImporter) addRewrittenRows(ctx context.Context) error {
	defer clear(r.leftOut)
	for _, part := range r.definition.Parts {
		if !slices.Contains(r.planned.keptParts, part.OID) {
			continue
		}
		for ids := range slices.Chunk(r.leftOut[part.OID], 10_000) {
			var list []string
			for _, id := range ids {
				list = append(list, fmt.Sprintf(`"(%d,%d)"`, id>>pageBits, id&(1<<pageBits-1)))
			}
			part.Filter = fmt.Sprintf("ctid = any('{%s}') and %s", strings.Join(list, ","), writtenSince(r.planned.newSince))
			err := r.scan(ctx, region{parts: []catalog.Part{part}}, r.layout, func(at place, row []pgoutput.Value) error {
				return cmp.Or(r.nextStep(ctx, false), r.addCopied(ctx, part.OID, at.row, row, rowMigrated))
			})
			if err != nil {
				return err
			}
		}
	}
	return nil
}
