// Package snapshot copies the rows of a Postgres table into a topic, or only those that differ. It reads the table through Scans, so its
// tests need no server.
//
//	copy.go          the Copier, and a first copy; copybatches.go makes column batches of it
//	compare.go       a repair; digests.go has the digests that it compares, and audit.go tells changes that the log lacks
//	newcolumns.go    a repair after a new column, in one scan
//	deletes.go       deletes stored rows; deleted.go finds a few of them without a sort, by keydifference.go
//	candidates.go    looks up a few rows; givenkey.go checks a key that no index guards
//	erased.go        the rows of erased keys; badrows.go has those that cannot be stored
//	layout.go        keys and values; rowkeys.go has the keys of a table without one
//	scans.go         Scans, and those of a server; spooledscans.go reads rows only once
//	connections.go   the connections that read the snapshot
//	bounds.go        which keys belong into a partition
package snapshot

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

// Copier adds rows of a snapshot to a topic: all of them in a first copy, and those that differ in a repair. What is left to do is in
// cursor.Copy. An importer embeds a copier, and also uses it to add the rows of changes.
type Copier struct {
	database.Writer

	Table   *catalog.Table
	Layout  *Layout           // of the table as it is now
	Cursor  manifest.Postgres // through the last message that was added
	Scans   Scans
	Decoder *server.Decoder // nil if the texts are UTF-8
	At      manifest.LSN    // the position of the snapshot

	HasGap            bool     // the log has missed changes
	FormerParts       []uint32 // the partitions that have just left the table
	HasForgottenParts bool     // the import resumes a copy, whose cursor no longer has these

	// Only the method select needs these.
	ForgetsUpdates bool                // under fold=first it cannot tell which updates it has logged before
	CannotResume   bool                // a later import cannot go on behind a row, so a comparison must not pause
	LeftOut        map[uint32][]uint64 // by part, the ids of the rows that were not added because they are erased; nil: they are not noted
	candidates     *candidates         // whose stored rows a comparison needs; nil: all

	Key, Value []byte        // of the current row
	Bad        *format.Error // what decode has found wrong with it, or nil

	audit audit
}

func (r *Copier) keepsFirst() bool { return r.Start.Settings.Fold == manifest.FoldFirst }

// DeleteRow adds the delete of a row that the table no longer has.
func (r *Copier) DeleteRow(ctx context.Context, key []byte) error {
	if !r.ProvesDeletes() {
		return r.Add(ctx, key, nil, nil)
	}
	return r.AddDelete(ctx, key)
}

// ProvesDeletes reports false under a row filter, where a delete may stand for an update that hides the row, and while the topic is cleared
// for rows that are copied next.
func (r *Copier) ProvesDeletes() bool { return !r.Table.HasFilter() && !r.Cursor.Copy.Clears }

// Region is the rows of some parts.
type Region struct {
	Parts []catalog.Part
	after uint64 // the id of a row in the first part
}

// RegionLeft returns the rows that the cursor has yet to copy.
func (r *Copier) RegionLeft() Region {
	left := Region{after: r.Cursor.Copy.Row}
	for _, id := range r.Cursor.Copy.Parts {
		i, _ := slices.BinarySearchFunc(r.Table.Parts, id, func(p catalog.Part, id string) int { return strings.Compare(p.ID, id) })
		left.Parts = append(left.Parts, r.Table.Parts[i])
	}
	return left
}

// CopyRest does what the cursor has left of its copy, or returns database.ErrPaused.
func (r *Copier) CopyRest(ctx context.Context) error {
	r.UsesTxn = true
	job := &r.Cursor.Copy
	if job.Compares || job.Sweeps {
		if err := r.To.Env.CheckUndo(r.Start); err != nil {
			return err
		}
	}
	if job.Clears {
		if err := r.Truncate(ctx); err != nil {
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
	isIdleSweep := r.Table.Key != nil && r.Table.KeepsDeletedRows()
	if job.Sweeps && !isIdleSweep {
		if err := r.Sweep(ctx); err != nil {
			return err
		}
	}
	*job = manifest.PostgresCopy{}
	return nil
}

// copyParts adds all rows that are left.
func (r *Copier) copyParts(ctx context.Context) error {
	left, ids := r.RegionLeft(), r.Cursor.Copy.Parts
	for i, part := range left.Parts {
		if err := r.CopyFrom(ctx, part, ids[i:], left.lastBefore(i)); err != nil {
			return err
		}
	}
	return nil
}

// CopyFrom adds the rows of a part after an id. ids are those of the part and of the ones behind it.
func (r *Copier) CopyFrom(ctx context.Context, part catalog.Part, ids []string, after uint64) error {
	return r.newPartCopy(part.OID, ids, after).copy(ctx, part, nil)
}

// AddAgain adds all rows of a part that meet its filter, also those of erased keys.
func (r *Copier) AddAgain(ctx context.Context, part catalog.Part) error {
	return r.scan(ctx, Region{Parts: []catalog.Part{part}}, r.Layout, func(at database.Place, row []pgoutput.Value) error {
		return cmp.Or(r.NextStep(ctx, false), r.addCopied(ctx, part.OID, at.Row, row, database.RowMigrated))
	})
}

// addCopied adds a row of the snapshot. An erased key stays erased, unless a change has brought it back into the topic.
func (r *Copier) addCopied(ctx context.Context, part uint32, id uint64, row []pgoutput.Value, how database.Difference) error {
	r.Value = r.Layout.AppendValue(r.Value[:0], row)
	if len(r.Layout.Key) == 0 {
		if r.mayBeStoredOtherwise(part) {
			return nil
		}
		r.Key = AppendRowKey(r.Key[:0], r.DigestOf(r.Layout, r.Value), r.copiedAt(), uint64(part), id)
		r.auditRow(part, database.RowAbsent)
		return r.AddRow(ctx, nil)
	}
	r.Key = r.Layout.AppendKey(r.Key[:0], row)
	if isAdmitted, err := r.admits(ctx, part, id, how); !isAdmitted {
		return err
	}
	return r.AddRow(ctx, nil)
}

// admits reports whether the row with r.key is to be added, and audits it if so.
func (r *Copier) admits(ctx context.Context, part uint32, id uint64, how database.Difference) (bool, error) {
	if how == database.RowAbsent {
		isErased, err := r.isErased(ctx, part)
		if isErased && r.LeftOut != nil {
			r.LeftOut[part] = append(r.LeftOut[part], id)
		}
		if isErased || err != nil {
			return false, err
		}
	}
	r.auditRow(part, how)
	return true, nil
}

// copiedAt returns the position in the log that the keys of copied rows without a key of their own have.
func (r *Copier) copiedAt() manifest.LSN {
	if r.IsSplit {
		return r.Cursor.Position
	}
	return r.At
}

// mayBeStoredOtherwise reports whether a row without a key that a comparison has not found may be in the topic with other values. That is
// so if the topic keeps deleted rows: nothing replaces a row that has changed without a message. Only the rows of a new part are added.
func (r *Copier) mayBeStoredOtherwise(part uint32) bool {
	job := &r.Cursor.Copy
	if !r.Table.KeepsDeletedRows() || !job.Compares {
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
func (r *Copier) scan(ctx context.Context, rows Region, l *Layout, use func(database.Place, []pgoutput.Value) error) error {
	row := make([]pgoutput.Value, len(l.Fields))
	var chunk rowChunk
	for i := range rows.Parts {
		useRow := func(id uint64, values [][]byte) error {
			for column := range row {
				row[column].Text = values[column]
			}
			r.Bad = nil
			if err := r.Decode(ctx, l.Fields, row); err != nil {
				return err
			}
			return use(database.Place{Part: i, Row: id}, row)
		}
		last := rows.lastBefore(i)
		err := r.Scans.Scan(ctx, rows.Parts[i], last, l.Fields, func(data server.Rows, _ int) error {
			return chunk.each(r.Table.Name, data, l.Fields, &last, useRow)
		})
		if err != nil {
			return PauseAfterDDL(err)
		}
	}
	return nil
}

// lastBefore returns the id after which the rows of part i begin.
func (r Region) lastBefore(i int) uint64 {
	if i == 0 {
		return r.after
	}
	return 0
}

// errOvertakenByDDL says that the table was altered after the snapshot was taken.
var errOvertakenByDDL = fmt.Errorf("%w: the table was altered while it was read", manifest.ErrConflict)

// PauseAfterDDL leaves a table that has lost a column or its name since the snapshot to the next cycle.
func PauseAfterDDL(err error) error {
	if errors.Is(err, server.ErrUndefined) || err == errOvertakenByDDL {
		return database.ErrPaused
	}
	return err
}
