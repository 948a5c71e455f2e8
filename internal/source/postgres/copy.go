package postgres

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A copy reads the rows of each part in the order of their ids (ctid), and can go on in a later snapshot. A row that has not changed
// in between still has its id, so the copy does not miss it. Any other row comes with its change. A rewrite gives rows other ids, and
// makes another part of them.

// copier adds rows of a snapshot to a topic: all of them in a first copy, and those that differ in a repair. What is left to do is in
// cursor.Copy. An importer embeds a copier, and also uses it to add the rows of changes.
type copier struct {
	database.Writer

	table   *catalog.Table
	layout  *layout           // of the table as it is now
	cursor  manifest.Postgres // through the last message that was added
	scans   scans
	decoder *server.Decoder // nil if the texts are UTF-8
	at      manifest.LSN    // the position of the snapshot

	hasGap            bool     // the log has missed changes
	formerParts       []uint32 // the partitions that have just left the table
	hasForgottenParts bool     // the import resumes a copy, whose cursor no longer has these

	// Only the method select needs these.
	forgetsUpdates bool                // under fold=first it cannot tell which updates it has logged before
	cannotResume   bool                // a later import cannot go on behind a row, so a comparison must not pause
	leftOut        map[uint32][]uint64 // by part, the ids of the rows that were not added because they are erased; nil: they are not noted
	candidates     *candidates         // whose stored rows a comparison needs; nil: all

	key, value []byte        // of the current row
	bad        *format.Error // what decode has found wrong with it, or nil

	audit audit
}

func (r *copier) keepsFirst() bool { return r.Start.Settings.Fold == manifest.FoldFirst }

// deleteRow adds the delete of a row that the table no longer has.
func (r *copier) deleteRow(ctx context.Context, key []byte) error {
	if !r.provesDeletes() {
		return r.Add(ctx, key, nil, nil)
	}
	return r.AddDelete(ctx, key)
}

// provesDeletes reports false under a row filter, where a delete may stand for an update that hides the row, and while the topic is cleared
// for rows that are copied next.
func (r *copier) provesDeletes() bool { return !r.table.HasFilter() && !r.cursor.Copy.Clears }

// region is the rows of some parts.
type region struct {
	parts []catalog.Part
	after uint64 // the id of a row in the first part
}

// regionLeft returns the rows that the cursor has yet to copy.
func (r *copier) regionLeft() region {
	left := region{after: r.cursor.Copy.Row}
	for _, id := range r.cursor.Copy.Parts {
		i, _ := slices.BinarySearchFunc(r.table.Parts, id, func(p catalog.Part, id string) int { return strings.Compare(p.ID, id) })
		left.parts = append(left.parts, r.table.Parts[i])
	}
	return left
}

// copyRest does what the cursor has left of its copy, or returns database.ErrPaused.
func (r *copier) copyRest(ctx context.Context) error {
	r.UsesTxn = true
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
	isIdleSweep := r.table.Key != nil && r.table.KeepsDeletedRows()
	if job.Sweeps && !isIdleSweep {
		if err := r.sweep(ctx); err != nil {
			return err
		}
	}
	*job = manifest.PostgresCopy{}
	return nil
}

// copyParts adds all rows that are left.
func (r *copier) copyParts(ctx context.Context) error {
	left, ids := r.regionLeft(), r.cursor.Copy.Parts
	for i, part := range left.parts {
		if err := r.copyFrom(ctx, part, ids[i:], left.lastBefore(i)); err != nil {
			return err
		}
	}
	return nil
}

// copyFrom adds the rows of a part after an id. ids are those of the part and of the ones behind it.
func (r *copier) copyFrom(ctx context.Context, part catalog.Part, ids []string, after uint64) error {
	return r.newPartCopy(part.OID, ids, after).copy(ctx, part, nil)
}

// addAgain adds all rows of a part that meet its filter, also those of erased keys.
func (r *copier) addAgain(ctx context.Context, part catalog.Part) error {
	return r.scan(ctx, region{parts: []catalog.Part{part}}, r.layout, func(at database.Place, row []pgoutput.Value) error {
		return cmp.Or(r.NextStep(ctx, false), r.addCopied(ctx, part.OID, at.Row, row, database.RowMigrated))
	})
}

// addCopied adds a row of the snapshot. An erased key stays erased, unless a change has brought it back into the topic.
func (r *copier) addCopied(ctx context.Context, part uint32, id uint64, row []pgoutput.Value, how database.Difference) error {
	r.value = r.layout.appendValue(r.value[:0], row)
	if len(r.layout.key) == 0 {
		if r.mayBeStoredOtherwise(part) {
			return nil
		}
		r.key = appendRowKey(r.key[:0], r.digestOf(r.layout, r.value), r.copiedAt(), uint64(part), id)
		r.auditRow(part, database.RowAbsent)
		return r.addRow(ctx, nil)
	}
	r.key = r.layout.appendKey(r.key[:0], row)
	if isAdmitted, err := r.admits(ctx, part, id, how); !isAdmitted {
		return err
	}
	return r.addRow(ctx, nil)
}

// admits reports whether the row with r.key is to be added, and audits it if so.
func (r *copier) admits(ctx context.Context, part uint32, id uint64, how database.Difference) (bool, error) {
	if how == database.RowAbsent {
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
func (r *copier) copiedAt() manifest.LSN {
	if r.IsSplit {
		return r.cursor.Position
	}
	return r.at
}

// mayBeStoredOtherwise reports whether a row without a key that a comparison has not found may be in the topic with other values. That is
// so if the topic keeps deleted rows: nothing replaces a row that has changed without a message. Only the rows of a new part are added.
func (r *copier) mayBeStoredOtherwise(part uint32) bool {
	job := &r.cursor.Copy
	if !r.table.KeepsDeletedRows() || !job.Compares {
		return false
	}
	state := job.PartStates[part]
	isNew := state == manifest.PartUnread || state == manifest.PartAttached
	if isNew && len(job.Migrated) > 0 {
		r.DoubtLog(database.ForEachChange, "rows without a key were compared during a migration, so the log may have some of them twice")
	} else if !isNew && state != "" {
		r.doubtUnlogged()
	}
	return !isNew
}

// scan calls use for each row of a region, with the columns of a layout.
func (r *copier) scan(ctx context.Context, rows region, l *layout, use func(database.Place, []pgoutput.Value) error) error {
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
			return use(database.Place{Part: i, Row: id}, row)
		}
		last := rows.lastBefore(i)
		err := r.scans.scan(ctx, rows.parts[i], last, l.fields, func(data server.Rows, _ int) error {
			return chunk.each(r.table.Name, data, l.fields, &last, useRow)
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

// errOvertakenByDDL says that the table was altered after the snapshot was taken.
var errOvertakenByDDL = fmt.Errorf("%w: the table was altered while it was read", manifest.ErrConflict)

// pauseAfterDDL leaves a table that has lost a column or its name since the snapshot to the next cycle.
func pauseAfterDDL(err error) error {
	if errors.Is(err, server.ErrUndefined) || err == errOvertakenByDDL {
		return database.ErrPaused
	}
	return err
}
