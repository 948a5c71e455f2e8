package postgres

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"

	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A repair adds only differences. It sorts digests of the topic's rows and of the table's, and merges them. A second scan of the same
// snapshot then fetches the rows that differ. So its temporary files have some 50 bytes for a row, however wide that is.

// difference says how the topic differs from a row of the table.
type difference byte

const (
	rowAbsent difference = iota // it lacks the row
	rowChanged
	rowMigrated // only in columns that are new or redefined (see digester), or in its mark
)

// comparison is that of the topic with a region of the table.
type comparison struct {
	*importer
	region   region
	columns  *layout // that are read
	mayPause bool

	through  place // the last row that was compared
	isPaused bool  // the region has more rows
	sweeps   bool  // rows of the topic that the region lacks are deleted

	differing *spill.Sorter // places of rows; the data is their difference
	count     int64         // of these
	absent    int64         // of these, how many the topic lacks

	stale [][]byte // keys of rows that are yet to be deleted

	// unidentified is why a row of a table without a key was not read whole, or nil. Any stored row may then be that row.
	unidentified error
}

// compareParts adds the rows that are left and that the topic lacks, or has with other values.
func (r *importer) compareParts(ctx context.Context) error {
	left, job := r.regionLeft(), &r.cursor.Copy
	if hasRows, err := r.hasRows(ctx, left); !hasRows || err != nil {
		return err
	}
	if r.definition.Key == nil { // only all twins of a row tell whether one is missing
		job.Sweeps = true
		return nil
	}
	if r.isWhole(left) {
		if err := r.copyNewColumns(ctx); err != nil || len(job.Parts) == 0 {
			return err
		}
		left = r.regionLeft()
	}
	c := comparison{importer: r, region: left, sweeps: job.Sweeps && r.isWhole(left)}
	return c.addRows(ctx)
}

// addRows is compareParts for a table with a key. The region has the parts that the cursor has left.
func (c *comparison) addRows(ctx context.Context) error {
	job := &c.cursor.Copy
	c.columns, c.mayPause, c.differing = c.layout, !c.cannotResume, c.newSorter()
	defer c.differing.Close()
	if err := c.find(ctx); err != nil {
		return err
	}
	job.Sweeps = job.Sweeps && !c.sweeps
	ids := job.Parts
	if err := c.addDiffering(ctx, ids); err != nil || !c.isPaused {
		return err
	}
	job.Parts, job.Row = ids[c.through.part:], c.through.row
	return errPaused
}

func (r *importer) isWhole(rows region) bool {
	return rows.after == 0 && len(rows.parts) == len(r.definition.Parts)
}

// sweep deletes the rows that the table lacks. For a table without a key it also adds the missing twins. It needs one scan of the
// whole table within a cycle.
func (r *importer) sweep(ctx context.Context) error {
	c := comparison{importer: r, region: region{parts: r.definition.Parts}, columns: r.layout, sweeps: true}
	if r.definition.Key != nil {
		c.columns = r.keyLayout()
		return c.find(ctx)
	}
	c.differing = r.newSorter()
	defer c.differing.Close()
	if err := c.find(ctx); err != nil {
		return err
	}
	if c.count > 0 && r.start.ErasedIn > 0 {
		r.to.Doubts.Raise(manifest.DoubtUnerased, "the table has no key, so a repair adds erased rows again if the database still has them")
	}
	return c.addDiffering(ctx, nil)
}

func (r *importer) keyLayout() *layout {
	return layoutOfColumns(r.definition, func(name string) bool { return slices.Contains(r.definition.Key, name) })
}

func (r *importer) hasRows(ctx context.Context, rows region) (bool, error) {
	for _, part := range rows.parts {
		if hasRows, err := r.scans.hasRows(ctx, part); hasRows || err != nil {
			return hasRows, pauseAfterDDL(err)
		}
	}
	return false, nil
}

// find notes the differing rows, and deletes the stale rows.
func (c *comparison) find(ctx context.Context) error {
	sorter := c.newSorter()
	defer sorter.Close()
	stored, err := c.readStoredBeside(ctx, c.differing != nil, func(ctx context.Context) error { return c.sortTable(ctx, sorter) })
	if err != nil {
		return err
	}
	defer stored.close()
	c.sweeps = c.sweeps && !c.isPaused
	wanted, err := sorter.Sorted(ctx)
	if err != nil {
		return err
	}
	if err := c.merge(ctx, stored, wanted); err != nil {
		return err
	}
	return c.deleteStale(ctx)
}

// errEnough ends a scan early, and with it its connection.
var errEnough = errors.New("enough rows were read")

// sortTable adds a record for each row: its identity and its number, and as data the digest of its values and its place.
func (c *comparison) sortTable(ctx context.Context, sorter *spill.Sorter) error {
	const checkEvery = 4096
	var number uint64
	var data []byte
	err := c.digestRows(ctx, func(row *digestedRow) error {
		data = binary.BigEndian.AppendUint64(append(data[:0], row.values[:]...), uint64(row.part))
		data = binary.BigEndian.AppendUint64(data, row.row)
		c.through = row.place
		number++
		if err := sorter.Add(spill.Key{row.id[0], row.id[1], number}, data); err != nil {
			return err
		}
		if stop := c.to.Env.Stop; c.mayPause && number%checkEvery == 0 && stop != nil && stop() {
			return errEnough
		}
		return nil
	})
	if err != errEnough {
		return err
	}
	c.isPaused = true
	c.scans.release() // the connection has ended with the scan
	return nil
}

func (c *comparison) merge(ctx context.Context, stored *storedRows, wanted spill.Reader) error {
	// The method select cannot tell which updates it has logged before, because such a topic forgets them.
	ignoresUpdates := slices.Contains(c.definition.Unpublished, "update") || (c.state.keepsFirst && c.feed.method == bySelect)
	var record spill.Record
	recordErr := wanted(&record)
	row, err := stored.next()
	for err == nil && (recordErr == nil || recordErr == io.EOF && row != nil) {
		order := c.order(row, &record, recordErr == nil)
		switch {
		case order < 0 && c.definition.KeepsDeletedRows():
		case order == 0 && ignoresUpdates:
		case order < 0 && c.sweeps:
			err = c.noteStale(ctx, row.key)
		case order > 0:
			err = c.noteDiffering(&record, rowAbsent)
		case order == 0 && differInKeptColumns(row.values, segments.Digest(record.Data)):
			err = c.noteDiffering(&record, rowChanged)
		case order == 0 && (row.values != segments.Digest(record.Data) || row.isMarked):
			err = c.noteDiffering(&record, rowMigrated)
		}
		if order >= 0 {
			recordErr = wanted(&record)
		}
		if order <= 0 && err == nil {
			row, err = stored.next()
		}
	}
	if recordErr == io.EOF {
		return err
	}
	return cmp.Or(err, recordErr)
}

// order returns -1 if the table lacks the stored row, 1 if the topic lacks the row of the record, and 0 if they are the same row.
func (c *comparison) order(row *storedRow, record *spill.Record, hasRecord bool) int {
	switch {
	case !hasRecord:
		return -1
	case row == nil:
		return 1
	case c.definition.Key != nil:
		return slices.Compare(row.id[:], record.Key[:2])
	case row.id[0] == record.Key[0] && row.values != segments.Digest(record.Data):
		return -1
	}
	return cmp.Compare(row.id[0], record.Key[0])
}

// noteStale collects keys, so that one query can audit many deletes before a commit has any of them.
func (c *comparison) noteStale(ctx context.Context, key []byte) error {
	const batchKeys = 1024
	if c.unidentified != nil {
		return fmt.Errorf("%s has no key, so all its rows must be read to find the deleted ones: %w", c.definition.Name, c.unidentified)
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

func (c *comparison) noteDiffering(record *spill.Record, how difference) error {
	if c.differing == nil {
		return nil
	}
	at := record.Data[len(segments.Digest{}):]
	c.count++
	if how == rowAbsent {
		c.absent++
	}
	return c.differing.Add(spill.Key{binary.BigEndian.Uint64(at), binary.BigEndian.Uint64(at[8:])}, []byte{byte(how)})
}

// addDiffering adds the rows that differ, in the order of their places. It advances the cursor if it gets the IDs of the region's parts.
func (c *comparison) addDiffering(ctx context.Context, ids []string) error {
	if c.count == 0 {
		return nil
	}
	read, err := c.differing.Sorted(ctx)
	if err != nil {
		return err
	}
	d := differences{read: read}
	if err := read(&d.next); err != nil {
		return err
	}
	if ids != nil && c.feed.decoder == nil {
		err = c.addInBatches(ctx, ids, &d)
	} else {
		err = c.addOneByOne(ctx, ids, &d)
	}
	switch err {
	case nil:
		return errPaused // rows are missing that the same snapshot had, so their partition was detached
	case errEnough:
		c.scans.release()
		return nil
	}
	return err
}

// differences reads comparison.differing.
type differences struct {
	read   spill.Reader
	next   spill.Record
	isOver bool
}

// at reports whether the row at a place differs. Behind the last one that does, it returns errEnough, which ends the scan.
func (d *differences) at(p place) (how difference, differs bool, err error) {
	if d.isOver {
		return 0, false, errEnough
	}
	if d.next.Key != (spill.Key{uint64(p.part), p.row}) {
		return 0, false, nil
	}
	how = difference(d.next.Data[0])
	if err = d.read(&d.next); err == io.EOF {
		d.isOver, err = true, nil
	}
	return how, err == nil, err
}

// end returns what at would return for a further row.
func (d *differences) end() error {
	if d.isOver {
		return errEnough
	}
	return nil
}

func (c *comparison) addInBatches(ctx context.Context, ids []string, d *differences) error {
	for !d.isOver {
		i := int(d.next.Key[0])
		part := c.region.parts[i]
		scan := c.newPartCopy(part.OID, ids[i:], d.next.Key[1]-1)
		scan.mayPause = false // or the comparison would be lost
		err := scan.copy(ctx, part, func(row *scannedRow) (bool, error) {
			how, differs, err := d.at(place{i, row.id})
			if !differs {
				return false, err
			}
			if how == rowAbsent {
				key, err := row.key()
				if err != nil {
					return false, err
				}
				c.key = append(c.key[:0], key...)
			}
			return c.admits(ctx, part.OID, row.id, how)
		})
		if err != nil || !d.isOver && int(d.next.Key[0]) == i {
			return err
		}
	}
	return d.end()
}

func (c *comparison) addOneByOne(ctx context.Context, ids []string, d *differences) error {
	err := c.scan(ctx, c.region, c.layout, func(at place, row []pgoutput.Value) error {
		how, differs, err := d.at(at)
		if !differs {
			return err
		}
		if err := c.nextStep(ctx, false); err != nil {
			return err
		}
		c.because(input.CheckedRows)
		if err := c.addCopied(ctx, c.region.parts[at.part].OID, at.row, row, how); err != nil {
			return err
		}
		if ids != nil {
			c.cursor.Copy.Parts, c.cursor.Copy.Row = ids[at.part:], at.row
		}
		return nil
	})
	return cmp.Or(err, d.end())
}
