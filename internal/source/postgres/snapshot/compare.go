package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// comparison is that of the topic with a region of the table.
type comparison struct {
	*Copier
	region   Region
	columns  *Layout // that are read
	mayPause bool

	through  database.Place // the last row that was compared
	isPaused bool           // the region has more rows
	sweeps   bool           // rows of the topic that the region lacks are deleted

	differing *database.Differences // nil if only deletes are wanted

	stale [][]byte // keys of rows that are yet to be deleted

	// unidentified is why a row of a table without a key was not read whole, or nil. Any stored row may then be that row.
	unidentified error
}

// compareParts adds the rows that are left and that the topic lacks, or has with other values.
func (r *Copier) compareParts(ctx context.Context) error {
	left, job := r.RegionLeft(), &r.Cursor.Copy
	if hasRows, err := r.hasRows(ctx, left); !hasRows || err != nil {
		return err
	}
	if r.Table.Key == nil { // only all twins of a row tell whether one is missing
		job.Sweeps = true
		return nil
	}
	if r.isWhole(left) {
		if err := r.copyNewColumns(ctx); err != nil || len(job.Parts) == 0 {
			return err
		}
		left = r.RegionLeft()
	}
	c := comparison{Copier: r, region: left, sweeps: job.Sweeps && r.isWhole(left)}
	return c.addRows(ctx)
}

// CompareRegion adds the differing rows of a table with a key, and returns how many of them the topic lacked. The region has the parts
// that the cursor has left, perhaps with filters.
func (r *Copier) CompareRegion(ctx context.Context, rows Region) (absent int64, _ error) {
	c := comparison{Copier: r, region: rows}
	err := c.addRows(ctx)
	r.candidates = nil
	return c.differing.Absent, err
}

// addRows is compareParts for a table with a key. The region has the parts that the cursor has left.
func (c *comparison) addRows(ctx context.Context) error {
	job := &c.Cursor.Copy
	c.columns, c.mayPause, c.differing = c.Layout, !c.CannotResume, c.NewDifferences()
	defer c.differing.Close()
	if err := c.find(ctx); err != nil {
		return err
	}
	job.Sweeps = job.Sweeps && !c.sweeps
	ids := job.Parts
	if err := c.addDiffering(ctx, ids); err != nil || !c.isPaused {
		return err
	}
	job.Parts, job.Row = ids[c.through.Part:], c.through.Row
	return database.ErrPaused
}

func (r *Copier) isWhole(rows Region) bool {
	return rows.after == 0 && len(rows.Parts) == len(r.Table.Parts)
}

// Sweep deletes the rows that the table lacks. For a table without a key it also adds the missing twins. It needs one scan of the
// whole table within a cycle.
func (r *Copier) Sweep(ctx context.Context) error {
	c := comparison{Copier: r, region: Region{Parts: r.Table.Parts}, columns: r.Layout, sweeps: true}
	if r.Table.Key != nil {
		c.columns = r.keyLayout()
		return c.find(ctx)
	}
	c.differing = r.NewDifferences()
	defer c.differing.Close()
	if err := c.find(ctx); err != nil {
		return err
	}
	if c.differing.Count > 0 && r.Start.ErasedIn > 0 {
		r.To.Doubts.Raise(manifest.DoubtUnerased, "the table has no key, so a repair adds erased rows again if the database still has them")
	}
	return c.addDiffering(ctx, nil)
}

func (r *Copier) keyLayout() *Layout {
	return LayoutOfColumns(r.Table, func(name string) bool { return slices.Contains(r.Table.Key, name) })
}

func (r *Copier) hasRows(ctx context.Context, rows Region) (bool, error) {
	for _, part := range rows.Parts {
		if hasRows, err := r.Scans.HasRows(ctx, part); hasRows || err != nil {
			return hasRows, PauseAfterDDL(err)
		}
	}
	return false, nil
}

// find notes the differing rows, and deletes the stale rows.
func (c *comparison) find(ctx context.Context) error {
	stored := database.Stored{IsKeyless: c.Table.Key == nil}
	if c.differing != nil {
		digester := c.newDigester(c.Layout)
		stored.Digest = digester.ofStored
	}
	if c.candidates != nil {
		stored.Messages = c.candidates.stored(ctx, c.Run.Topic())
	}
	ignoresUpdates := slices.Contains(c.Table.Unpublished, "update") || (c.keepsFirst() && c.ForgetsUpdates)
	keepsDeleted := c.Table.KeepsDeletedRows()
	err := c.Compare(ctx, stored, c.digestTable, func(stored *database.StoredRow, row *database.TableRow) error {
		switch {
		case row == nil && c.sweeps && !keepsDeleted:
			return c.noteStale(ctx, stored.Key)
		case row == nil, c.differing == nil:
		case stored == nil:
			return c.differing.Add(row.Place, database.RowAbsent)
		case ignoresUpdates:
		case differInKeptColumns(stored.Values, row.Values):
			return c.differing.Add(row.Place, database.RowChanged)
		case stored.Values != row.Values || stored.IsMarked:
			return c.differing.Add(row.Place, database.RowMigrated)
		}
		return nil
	})
	if err != nil {
		return err
	}
	return c.deleteStale(ctx)
}

// errEnough ends a scan early, and with it its connection.
var errEnough = errors.New("enough rows were read")

// digestTable passes the rows of the region to add, until the time is over.
func (c *comparison) digestTable(ctx context.Context, add func(*database.TableRow) error) error {
	const checkEvery = 4096
	count := 0
	err := c.digestRows(ctx, func(row *database.TableRow) error {
		c.through = row.Place
		count++
		if err := add(row); err != nil {
			return err
		}
		if c.mayPause && count%checkEvery == 0 && c.IsTimeOver() {
			return errEnough
		}
		return nil
	})
	if err != errEnough {
		return err
	}
	c.isPaused, c.sweeps = true, false
	c.Scans.Release() // the connection has ended with the scan
	return nil
}

// noteStale collects keys, so that one query can audit many deletes before a commit has any of them.
func (c *comparison) noteStale(ctx context.Context, key []byte) error {
	const batchKeys = 1024
	if c.unidentified != nil {
		return fmt.Errorf("%s has no key, so all its rows must be read to find the deleted ones: %w", c.Table.Name, c.unidentified)
	}
	c.stale = append(c.stale, bytes.Clone(key))
	if len(c.stale) < batchKeys {
		return nil
	}
	return c.deleteStale(ctx)
}

func (c *comparison) deleteStale(ctx context.Context) error {
	if err := c.auditDeletes(ctx, c.stale); err != nil {
		return err
	}
	if err := c.deleteKeys(ctx, c.stale); err != nil {
		return err
	}
	c.stale = c.stale[:0]
	return nil
}

// addDiffering adds the rows that differ, in the order of their places. It advances the cursor if it gets the IDs of the region's parts.
func (c *comparison) addDiffering(ctx context.Context, ids []string) error {
	if c.differing.Count == 0 {
		return nil
	}
	err := c.differing.Sort(ctx)
	switch {
	case err != nil:
		return err
	case ids != nil && c.Decoder == nil:
		err = c.addInBatches(ctx, ids)
	default:
		err = c.addOneByOne(ctx, ids)
	}
	switch err {
	case nil:
		return database.ErrPaused // rows are missing that the same snapshot had, so their partition was detached
	case errEnough:
		c.Scans.Release()
		return nil
	}
	return err
}

// differsAt is Differences.Take. Behind the last row that differs, it returns errEnough, which ends the scan.
func (c *comparison) differsAt(at database.Place) (how database.Difference, differs bool, _ error) {
	if err := c.endIfEnough(); err != nil {
		return 0, false, err
	}
	return c.differing.Take(at)
}

func (c *comparison) endIfEnough() error {
	if _, hasNext := c.differing.Next(); !hasNext {
		return errEnough
	}
	return nil
}

func (c *comparison) addInBatches(ctx context.Context, ids []string) error {
	for next, hasNext := c.differing.Next(); hasNext; {
		i := next.Part
		part := c.region.Parts[i]
		scan := c.newPartCopy(part.OID, ids[i:], next.Row-1)
		scan.mayPause = false // or the comparison would be lost
		err := scan.copy(ctx, part, func(row *scannedRow) (bool, error) {
			how, differs, err := c.differsAt(database.Place{Part: i, Row: row.id})
			if !differs {
				return false, err
			}
			if how == database.RowAbsent {
				key, err := row.key()
				if err != nil {
					return false, err
				}
				c.Key = append(c.Key[:0], key...)
			}
			return c.admits(ctx, part.OID, row.id, how)
		})
		next, hasNext = c.differing.Next()
		if err != nil || (hasNext && next.Part == i) {
			return err
		}
	}
	return errEnough
}

func (c *comparison) addOneByOne(ctx context.Context, ids []string) error {
	err := c.scan(ctx, c.region, c.Layout, func(at database.Place, row []pgoutput.Value) error {
		how, differs, err := c.differsAt(at)
		if !differs {
			return err
		}
		if err := c.NextStep(ctx, false); err != nil {
			return err
		}
		c.Because(input.CheckedRows)
		if err := c.addCopied(ctx, c.region.Parts[at.Part].OID, at.Row, row, how); err != nil {
			return err
		}
		if ids != nil {
			c.Cursor.Copy.Parts, c.Cursor.Copy.Row = ids[at.Part:], at.Row
		}
		return nil
	})
	return cmp.Or(err, c.endIfEnough())
}
