package postgres

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A copy reads the rows of each part in the order of their ids (ctid), and can go on in a later snapshot. A row that has not changed
// in between still has its id, so the copy does not miss it. Any other row comes with its change. A rewrite gives rows other ids, and
// makes another part of them.

// place is that of a row in a region. Places ascend as a scan goes on.
type place struct {
	part int
	row  uint64 // see manifest.PostgresCopy.Row
}

// region is the rows of some parts.
type region struct {
	parts []catalog.Part
	after uint64 // the id of a row in the first part
}

// regionLeft returns the rows that the cursor has yet to copy.
func (r *importer) regionLeft() region {
	left := region{after: r.cursor.Copy.Row}
	for _, id := range r.cursor.Copy.Parts {
		i, _ := slices.BinarySearchFunc(r.definition.Parts, id, func(p catalog.Part, id string) int { return strings.Compare(p.ID, id) })
		left.parts = append(left.parts, r.definition.Parts[i])
	}
	return left
}

// copy does what the cursor has left of its copy, or returns errPaused.
func (r *importer) copy(ctx context.Context) error {
	if !r.feed.canCopy() {
		return errPaused
	}
	r.usesTxn = true
	r.cursor.EventTime = max(r.cursor.EventTime, segments.MillisOf(r.feed.snapshot.Time))
	job := &r.cursor.Copy
	if job.Clears {
		if err := r.truncate(ctx); err != nil {
			return err
		}
		job.Clears = false
	}
	r.beginAudit()
	var err error
	if job.Compares {
		err = r.compareParts(ctx)
	} else {
		err = r.copyParts(ctx)
	}
	if err != nil {
		return err
	}
	job.Parts, job.Row = nil, 0
	isIdleSweep := r.definition.Key != nil && r.definition.KeepsDeletedRows()
	if job.Sweeps && !isIdleSweep {
		if err := r.sweep(ctx); err != nil {
			return err
		}
	}
	*job = manifest.PostgresCopy{}
	return nil
}

// copyParts adds all rows that are left.
func (r *importer) copyParts(ctx context.Context) error {
	left, ids := r.regionLeft(), r.cursor.Copy.Parts
	for i, part := range left.parts {
		if err := r.newPartCopy(part.OID, ids[i:], left.lastBefore(i)).copy(ctx, part, nil); err != nil {
			return err
		}
	}
	return nil
}

// addCopied adds a row of the snapshot. An erased key stays erased, unless a change has brought it back into the topic.
func (r *importer) addCopied(ctx context.Context, part uint32, id uint64, row []pgoutput.Value, how difference) error {
	r.value = r.layout.appendValue(r.value[:0], row)
	if len(r.layout.key) == 0 {
		if r.mayBeStoredOtherwise(part) {
			return nil
		}
		r.key = appendRowKey(r.key[:0], r.digestOf(r.layout, r.value), r.copiedAt(), uint64(part), id)
		r.auditRow(part, rowAbsent)
		return r.addRow(ctx, nil)
	}
	r.key = r.layout.appendKey(r.key[:0], row)
	if isAdmitted, err := r.admits(ctx, part, id, how); !isAdmitted {
		return err
	}
	return r.addRow(ctx, nil)
}

// admits reports whether the row with r.key is to be added, and audits it if so.
func (r *importer) admits(ctx context.Context, part uint32, id uint64, how difference) (bool, error) {
	if how == rowAbsent {
		isErased, err := r.isErased(ctx, part)
		if isErased && r.leftOut != nil {
			r.leftOut[part] = append(r.leftOut[part], id)
		}
		if isErased || err != nil {
			return false, err
		}
	}
	r.auditRow(part, how)
	return true, nil
}

// copiedAt returns the position in the log that the keys of copied rows without a key of their own have.
func (r *importer) copiedAt() manifest.LSN {
	if r.isSplit {
		return r.cursor.Position
	}
	return r.feed.window.end
}

// mayBeStoredOtherwise reports whether a row without a key that a comparison has not found may be in the topic with other values. That is
// so if the topic keeps deleted rows: nothing replaces a row that has changed without a message. Only the rows of a new part are added.
func (r *importer) mayBeStoredOtherwise(part uint32) bool {
	job := &r.cursor.Copy
	if !r.definition.KeepsDeletedRows() || !job.Compares {
		return false
	}
	state := job.PartStates[part]
	isNew := state == manifest.PartUnread || state == manifest.PartAttached
	if isNew && len(job.Migrated) > 0 {
		r.doubtLog(forEachChange, "rows without a key were compared during a migration, so the log may have some of them twice")
	} else if !isNew && state != "" {
		r.doubtUnlogged()
	}
	return !isNew
}

// scan calls use for each row of a region, with the columns of a layout.
func (r *importer) scan(ctx context.Context, rows region, l *layout, use func(place, []pgoutput.Value) error) error {
	row := make([]pgoutput.Value, len(l.fields))
	var chunk rowChunk
	for i := range rows.parts {
		useRow := func(id uint64, values [][]byte) error {
			for column := range row {
				row[column].Text = values[column]
			}
			r.bad = nil
			if err := r.decode(ctx, l.fields, row); err != nil {
				return err
			}
			return use(place{i, id}, row)
		}
		last := rows.lastBefore(i)
		err := r.scans.scan(ctx, rows.parts[i], last, l.fields, func(data server.Rows, _ int) error {
			return chunk.each(r.definition.Name, data, l.fields, &last, useRow)
		})
		if err != nil {
			return pauseAfterDDL(err)
		}
	}
	return nil
}

// lastBefore returns the id after which the rows of part i begin.
func (r region) lastBefore(i int) uint64 {
	if i == 0 {
		return r.after
	}
	return 0
}

// pauseAfterDDL leaves a table that has lost a column or its name since the snapshot to the next cycle.
func pauseAfterDDL(err error) error {
	if errors.Is(err, server.ErrUndefined) || err == errOvertakenByDDL {
		return errPaused
	}
	return err
}
