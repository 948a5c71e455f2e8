package postgres

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/reconcile"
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
	rowMigrated // only in columns that are new or redefined (see comparedDigest), or in its mark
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

	stale [][]byte // keys of rows that are yet to be deleted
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
	isWhole := left.after == 0 && len(left.parts) == len(r.definition.Parts)
	c := comparison{importer: r, region: left, columns: r.layout, mayPause: true, sweeps: job.Sweeps && isWhole, differing: r.newSorter()}
	defer c.differing.Close()
	if err := c.find(ctx); err != nil {
		return err
	}
	job.Sweeps = job.Sweeps && !c.sweeps
	ids := job.Parts
	advance := func(at place) { job.Parts, job.Row = ids[at.part:], at.row }
	if err := c.addDiffering(ctx, advance); err != nil || !c.isPaused {
		return err
	}
	advance(c.through)
	return errPaused
}

// sweep deletes the rows that the table lacks. For a table without a key it also adds the missing twins. It needs one scan of the
// whole table within a cycle.
func (r *importer) sweep(ctx context.Context) error {
	c := comparison{importer: r, region: region{parts: r.definition.Parts}, columns: r.layout, sweeps: true}
	if r.definition.Key != nil {
		c.columns = layoutOfColumns(r.definition, func(name string) bool { return slices.Contains(r.definition.Key, name) })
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
	return c.addDiffering(ctx, func(place) {})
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
	stored, err := c.readStored(ctx, c.differing != nil)
	if err != nil {
		return err
	}
	defer stored.close()
	sorter := c.newSorter()
	defer sorter.Close()
	if err := c.sortTable(ctx, sorter); err != nil {
		return err
	}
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

// errEnough ends a scan early.
var errEnough = errors.New("enough rows were read")

// sortTable adds a record for each row: its identity and its number, and as data the digest of its values and its place.
func (c *comparison) sortTable(ctx context.Context, sorter *spill.Sorter) error {
	const checkEvery = 4096
	var number uint64
	var data []byte
	err := c.scan(ctx, c.region, c.columns, func(at place, row []pgoutput.Value) error {
		c.value = c.columns.appendValue(c.value[:0], row)
		values := c.comparedDigest(c.columns, c.value)
		id := reconcile.Identity{reconcile.IdentityOf(values)[0]}
		if len(c.columns.key) > 0 {
			c.key = c.columns.appendKey(c.key[:0], row)
			id = reconcile.IdentityOf(c.run.Topic().Hasher().Digest(c.key))
		}
		data = binary.BigEndian.AppendUint64(append(data[:0], values[:]...), uint64(at.part))
		data = binary.BigEndian.AppendUint64(data, at.row)
		c.through = at
		number++
		if err := sorter.Add(spill.Key{id[0], id[1], number}, data); err != nil {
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
	ignoresUpdates := slices.Contains(c.definition.Unpublished, "update")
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
	return c.differing.Add(spill.Key{binary.BigEndian.Uint64(at), binary.BigEndian.Uint64(at[8:])}, []byte{byte(how)})
}

// addDiffering adds the rows that differ, in the order of their places, and tells advance of each.
func (c *comparison) addDiffering(ctx context.Context, advance func(place)) error {
	if c.count == 0 {
		return nil
	}
	read, err := c.differing.Sorted(ctx)
	if err != nil {
		return err
	}
	var next spill.Record
	if err := read(&next); err != nil {
		return err
	}
	err = c.scan(ctx, c.region, c.layout, func(at place, row []pgoutput.Value) error {
		if next.Key != (spill.Key{uint64(at.part), at.row}) {
			return nil
		}
		if err := c.nextStep(ctx, false); err != nil {
			return err
		}
		if err := c.addCopied(ctx, c.region.parts[at.part].OID, at.row, row, difference(next.Data[0])); err != nil {
			return err
		}
		advance(at)
		return read(&next)
	})
	switch err {
	case nil:
		return errPaused // rows are missing that the same snapshot had, so their partition was detached
	case io.EOF:
		c.scans.release()
		return nil
	}
	return err
}
