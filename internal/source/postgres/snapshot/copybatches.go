package snapshot

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	input "github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/server"
	"github.com/ledgerfold/ledgerfold/internal/util/failure"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
)

// partCopy adds the rows of one part. If none of them needs a decision, it collects them in chunks, of which other goroutines make
// column batches. The first rows, the last ones, and a chunk that makes no batch are added one by one, which gives the same messages.
type partCopy struct {
	*Copier
	part   uint32   // its OID
	ids    []string // of this part and those behind it
	fields []Field  // of the layout, with the forms in which they are fetched

	mayPause bool
	how      database.Difference // of all rows, as far as addCopied has to know

	whyNone    input.Reason // why each row needs a decision, or ""
	mostBytes  int64        // of a batch; 0 if there are none
	mostRows   int          // of a batch; 0 until the first rows have shown their size
	alone      int          // rows that addAlone has had
	valueBytes int64        // of the first rows
	last       uint64       // id of the last row that was added
	chunks     *database.Chunks[batchChunk]

	parsed rowChunk
	row    []pgoutput.Value
	room   []byte
}

func (r *Copier) newPartCopy(part uint32, ids []string, after uint64) *partCopy {
	return &partCopy{
		Copier: r, part: part, ids: ids, fields: r.fetched(r.Layout), mayPause: true, how: database.RowAbsent, last: after,
		row: make([]pgoutput.Value, len(r.Layout.Fields)),
	}
}

// fetched returns the fields of a layout with the forms in which a scan can fetch them.
func (r *Copier) fetched(l *Layout) []Field {
	fields := slices.Clone(l.Fields)
	for i := range fields {
		fields[i].isBinary = fields[i].Type.HasBinaryForm() && r.Scans.SendsBinary()
	}
	return fields
}

// copy scans the part, and adds the rows that a filter takes, or all if that is nil. A filter is for a table with a key whose texts are
// UTF-8, and makes all decisions about a row. If it returns errEnough, the rows before that one are added first.
func (c *partCopy) copy(ctx context.Context, part catalog.Part, takes func(*scannedRow) (bool, error)) error {
	c.chunks = database.NewChunks(func(chunk *batchChunk) error { return c.take(ctx, chunk) })
	defer c.chunks.Close()
	use := func(rows server.Rows, count int) error { return c.add(ctx, rows, count) }
	switch {
	case takes != nil:
		use, c.how = c.filtered(ctx, takes), database.RowMigrated
	case len(c.Layout.Key) == 0:
		c.whyNone = input.NoKey
	case c.Decoder != nil:
		c.whyNone = input.NotUTF8
	case c.Start.ErasedIn != 0 || c.audit.suspect[c.part]:
		c.whyNone = input.CheckedRows
	}
	if c.whyNone == "" {
		c.mostBytes = appender.BatchBytesOf(c.Run)
	}
	err := c.Scans.Scan(ctx, part, c.last, c.fields, use)
	if err != nil && err != errEnough {
		return PauseAfterDDL(err)
	}
	return cmp.Or(c.flush(ctx), err)
}

// filtered returns add for the rows that a filter takes.
func (c *partCopy) filtered(ctx context.Context, takes func(*scannedRow) (bool, error)) server.UseRows {
	var parsed rowChunk
	row, last := newScannedRow(c.Layout, c.fields), c.last
	return func(rows server.Rows, _ int) error {
		if err := parsed.load(c.Table.Name, rows, c.fields, &last); err != nil {
			return err
		}
		first := 0 // of the rows that are taken and not added yet
		addBefore := func(end int) error { return c.add(ctx, parsed.rows(first, end), end-first) }
		for i := range parsed.ids {
			row.moveTo(&parsed, i)
			isTaken, err := takes(row)
			if isTaken && err == nil {
				continue
			}
			if err := cmp.Or(addBefore(i), err); err != nil {
				return err
			}
			first = i + 1
		}
		return addBefore(len(parsed.ids))
	}
}

// add takes the next rows of the scan, which are so many.
func (c *partCopy) add(ctx context.Context, rows server.Rows, left int) error {
	for len(rows) > 0 {
		chunk := c.chunks.Filling
		size, count := c.fitting(rows, left)
		left -= max(count, 1)
		if count == 0 {
			var row server.Rows
			row, rows = rows.Cut(1)
			if err := c.addAlone(ctx, row); err != nil {
				return err
			}
			continue
		}

		chunk.data, rows = append(grow.Room(chunk.data, size), rows[:size]...), rows[size:]
		chunk.rows += count
		if bytesLeft, rowsLeft := c.roomLeft(); bytesLeft > 0 && rowsLeft > 0 {
			continue
		}
		if err := c.startBatch(); err != nil {
			return err
		}
	}
	return nil
}

// fitting returns the size and the number of the first of so many rows that belong into the chunk that fills.
func (c *partCopy) fitting(rows server.Rows, all int) (size, count int) {
	bytesLeft, rowsLeft := c.roomLeft()
	longest := int(c.mostBytes / 16)
	if len(rows) <= min(bytesLeft, longest) && all <= rowsLeft {
		return len(rows), all
	}
	for ; size < min(len(rows), bytesLeft) && count < rowsLeft; count++ {
		next := rows[size:].FirstBytes()
		if next > longest {
			break
		}
		size += next
	}
	return size, count
}

// roomLeft returns what the chunk that fills can take. It is full when one of both is used up.
func (c *partCopy) roomLeft() (bytes, rows int) {
	return int(c.mostBytes/3) - len(c.chunks.Filling.data), c.mostRows - c.chunks.Filling.rows
}

// addAlone adds a row without a batch, behind all that were taken.
func (c *partCopy) addAlone(ctx context.Context, row server.Rows) error {
	if err := c.flush(ctx); err != nil {
		return err
	}
	why := input.LargeRows
	if c.alone < database.LeastBatchRows {
		why = input.FirstCopied
	}
	c.Because(cmp.Or(c.whyNone, why))
	err := c.addEach(ctx, row)
	c.alone++
	if c.alone <= database.LeastBatchRows {
		c.valueBytes += int64(len(c.Value))
	}
	if c.alone == database.LeastBatchRows {
		c.mostRows = c.Batching().Rows(int(c.valueBytes/database.LeastBatchRows), len(c.fields))
	}
	return err
}

// flush adds all rows that were taken.
func (c *partCopy) flush(ctx context.Context) error {
	if c.chunks.Filling.rows >= database.LeastBatchRows {
		if err := c.startBatch(); err != nil {
			return err
		}
	}
	if err := c.chunks.Flush(); err != nil {
		return err
	}
	defer c.chunks.Filling.reset()
	if c.chunks.Filling.rows > 0 {
		c.Because(input.FewRows)
	}
	return c.addEach(ctx, c.chunks.Filling.data)
}

func (c *partCopy) startBatch() error {
	each, batching := c.Message(nil, nil), c.Batching()
	allFit := int64(len(c.chunks.Filling.data)) <= c.Memory.IncompressibleBytes()/2 // otherwise addEach checks each row
	return c.chunks.Start(func(chunk *batchChunk) {
		if allFit {
			chunk.makeBatch(c.Layout, c.fields, each, batching)
		}
	})
}

// take adds a chunk that was started.
func (c *partCopy) take(ctx context.Context, chunk *batchChunk) error {
	defer chunk.reset()
	if c.mayPause && c.IsTimeOver() {
		return database.ErrPaused
	}
	switch {
	case chunk.batch == nil || chunk.firstID <= c.last:
		c.Because(input.NoColumns)
		return c.addEach(ctx, chunk.data)
	case chunk.batch.Bytes() > c.mostBytes:
		c.Because(input.LargeRows)
		return c.addEach(ctx, chunk.data)
	}

	batch := chunk.batch
	chunk.batch = nil
	isTaken, err := c.AddBatch(ctx, batch, chunk.rows, batch.Shredded().Bytes())
	if err != nil {
		return err
	}
	if !isTaken {
		return c.addEach(ctx, chunk.data)
	}
	c.last = chunk.lastID
	c.Cursor.Copy.Parts, c.Cursor.Copy.Row = c.ids, chunk.lastID
	return ctx.Err()
}

// addEach adds rows one by one.
func (c *partCopy) addEach(ctx context.Context, rows server.Rows) error {
	return c.parsed.each(c.Table.Name, rows, c.fields, &c.last, func(id uint64, values [][]byte) error { return c.addOne(ctx, id, values) })
}

func (c *partCopy) addOne(ctx context.Context, id uint64, values [][]byte) error {
	if err := setTexts(c.row, c.fields, values, &c.room); err != nil {
		return err
	}
	c.Bad = nil
	if err := c.Decode(ctx, c.fields, c.row); err != nil {
		return err
	}
	if err := c.NextStep(ctx, c.mayPause); err != nil {
		return err
	}
	if err := c.addCopied(ctx, c.part, id, c.row, c.how); err != nil {
		return err
	}
	c.Cursor.Copy.Parts, c.Cursor.Copy.Row = c.ids, id
	return nil
}

// setTexts gives some fields of a row the texts of their values. Those that it has to make lie in room.
func setTexts(row []pgoutput.Value, fields []Field, values [][]byte, room *[]byte) (err error) {
	*room = (*room)[:0]
	for i := range fields {
		f := &fields[i]
		row[f.At].Text = values[f.At]
		if !f.isBinary || values[f.At] == nil || server.OmittedBytes(values[f.At]) > 0 {
			continue
		}
		from := len(*room)
		if *room, err = f.Type.AppendText(*room, values[f.At]); err != nil {
			return fmt.Errorf("%w: column %q: %w", failure.ErrProtocol, f.Name, err)
		}
		row[f.At].Text = (*room)[from:]
	}
	return nil
}
