package postgres

import (
	"context"
	"fmt"
	"runtime"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	input "github.com/ledgerfold/ledgerfold/internal/record"
	"github.com/ledgerfold/ledgerfold/internal/shred"
	"github.com/ledgerfold/ledgerfold/internal/source/failure"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgoutput"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/pgtype"
	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/internal/util/opaque"
	"github.com/ledgerfold/ledgerfold/segments"
)

// partCopy adds the rows of one part. If none of them needs a decision, it collects them in chunks, of which other goroutines make
// column batches. The first rows, the last ones, and a chunk that makes no batch are added one by one, which gives the same messages.
type partCopy struct {
	*importer
	part   uint32   // its OID
	ids    []string // of this part and those behind it
	fields []field  // of the layout, with the forms in which they are fetched

	mostBytes  int64 // of a batch; 0 if there are none
	taken      int   // rows so far
	valueBytes int64 // of the first rows
	filling    *rowChunk
	making     *ahead.Pool[*rowChunk]
	spare      []*rowChunk

	row  []pgoutput.Value
	room []byte
}

// leastBatchRows is how many rows are worth a batch. So many also show how large the rows are.
const leastBatchRows = 1024

func (r *importer) newPartCopy(part uint32, ids []string) *partCopy {
	c := &partCopy{importer: r, part: part, ids: ids, making: ahead.NewPool[*rowChunk](), filling: new(rowChunk)}
	for _, f := range r.layout.fields {
		f.isBinary = f.typ.HasBinaryForm() && r.scans.sendsBinary()
		c.fields = append(c.fields, f)
	}
	c.row = make([]pgoutput.Value, len(c.fields))
	needsDecisions := len(r.layout.key) == 0 || r.start.ErasedIn != 0 || r.audit.suspect[part] || r.feed.decoder != nil
	if !needsDecisions {
		c.mostBytes = appender.BatchBytesOf(r.run)
	}
	return c
}

// add takes the next row of the scan.
func (c *partCopy) add(ctx context.Context, id uint64, values [][]byte) error {
	c.taken++
	size := 0
	for _, v := range values[:len(c.fields)] {
		size += len(v)
	}
	if c.mostBytes == 0 || c.taken <= leastBatchRows || int64(size) > c.mostBytes/16 {
		if err := c.flush(ctx); err != nil {
			return err
		}
		err := c.addOne(ctx, id, values)
		if c.taken <= leastBatchRows {
			c.valueBytes += int64(len(c.value))
		}
		return err
	}

	c.filling.add(id, values[:len(c.fields)], size)
	if c.filling.most == 0 {
		c.filling.most = c.batching().Rows(int(c.valueBytes/leastBatchRows), len(c.fields))
	}
	if len(c.filling.ids) < c.filling.most && int64(len(c.filling.data)) < c.mostBytes/3 {
		return nil
	}
	c.startBatch()
	for pending, _ := c.making.Pending(); pending > min(runtime.GOMAXPROCS(0), 8); pending-- {
		if err := c.takeFirst(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (c *partCopy) batching() rows.Batching {
	return rows.Batching{Setting: c.run.Settings().BatchBytes, MostBytes: c.mostBytes, SkipsJSON: c.run.Version().ColumnChecksums != ""}
}

// flush adds all rows that were taken.
func (c *partCopy) flush(ctx context.Context) error {
	if len(c.filling.ids) >= leastBatchRows {
		c.startBatch()
	}
	for pending, _ := c.making.Pending(); pending > 0; pending-- {
		if err := c.takeFirst(ctx); err != nil {
			return err
		}
	}
	defer c.filling.reset()
	return c.addEach(ctx, c.filling)
}

func (c *partCopy) startBatch() {
	chunk, each := c.filling, c.messageOf(nil, nil)
	batching := c.batching()
	c.making.Start(0, func() *rowChunk {
		chunk.batch = chunk.makeBatch(c.layout, c.fields, each, batching)
		return chunk
	})
	c.filling = new(rowChunk)
	if last := len(c.spare) - 1; last >= 0 {
		c.filling, c.spare = c.spare[last], c.spare[:last]
	}
}

// takeFirst adds the oldest chunk that was started.
func (c *partCopy) takeFirst(ctx context.Context) error {
	chunk, _ := c.making.First()
	c.making.Release()
	c.spare = append(c.spare, chunk)
	defer chunk.reset()
	if c.to.Env.Stop != nil && c.to.Env.Stop() {
		return errPaused
	}
	if chunk.batch == nil || chunk.batch.Bytes() > c.mostBytes {
		return c.addEach(ctx, chunk)
	}

	b := input.ColumnBatch{Rows: chunk.batch, Lines: make([]int64, len(chunk.ids)), Event: format.OtherEvent}
	for i := range b.Lines {
		b.Lines[i] = c.line + 1 + int64(i)
	}
	valueBytes := opaque.Unwrap(chunk.batch.Shredded()).Bytes()
	c.state.isOpen = true
	isTaken, err := appender.TakeBatch(ctx, c.run, &b)
	if err != nil {
		return err
	}
	if !isTaken {
		return c.addEach(ctx, chunk)
	}
	chunk.batch = nil
	c.line = b.LastLine()
	c.bytes += int64(valueBytes)
	c.cursor.Copy.Parts, c.cursor.Copy.Row = c.ids, chunk.ids[len(chunk.ids)-1]
	return ctx.Err()
}

func (c *partCopy) addEach(ctx context.Context, chunk *rowChunk) error {
	var values [][]byte
	for row, id := range chunk.ids {
		values = chunk.appendRow(values[:0], row, len(c.fields))
		if err := c.addOne(ctx, id, values); err != nil {
			return err
		}
	}
	return nil
}

func (c *partCopy) addOne(ctx context.Context, id uint64, values [][]byte) error {
	if err := setTexts(c.row, c.fields, values, &c.room); err != nil {
		return err
	}
	c.badText = nil
	if err := c.decode(ctx, c.fields, c.row); err != nil {
		return err
	}
	if err := c.nextStep(ctx, true); err != nil {
		return err
	}
	if err := c.addCopied(ctx, c.part, id, c.row, rowAbsent); err != nil {
		return err
	}
	c.cursor.Copy.Parts, c.cursor.Copy.Row = c.ids, id
	return nil
}

// setTexts gives some fields of a row the texts of their values. Those that it has to make lie in room.
func setTexts(row []pgoutput.Value, fields []field, values [][]byte, room *[]byte) (err error) {
	*room = (*room)[:0]
	for i := range fields {
		f := &fields[i]
		row[f.at].Text = values[f.at]
		if !f.isBinary || values[f.at] == nil {
			continue
		}
		from := len(*room)
		if *room, err = f.typ.AppendText(*room, values[f.at]); err != nil {
			return fmt.Errorf("%w: column %q: %w", failure.ErrProtocol, f.name, err)
		}
		row[f.at].Text = (*room)[from:]
	}
	return nil
}

// rowChunk is a copy of some rows as the server has sent them.
type rowChunk struct {
	ids   []uint64
	data  []byte
	cells []shred.Span // in data, row by row
	most  int          // rows; 0 while there are none

	batch *segments.Batch // nil if the rows make none
}

// add adds a row whose values have a size together.
func (c *rowChunk) add(id uint64, values [][]byte, size int) {
	c.ids = append(c.ids, id)
	const wordBytes = 16 // a short value is copied with so many, which needs no call
	at, first := len(c.data), len(c.cells)
	c.data = grow.Room(c.data, size+wordBytes)[:at+size]
	c.cells = grow.Room(c.cells, len(values))[:first+len(values)]
	data, cells := c.data[:cap(c.data)], c.cells[first:]
	for i, v := range values {
		cells[i] = shred.Span{From: int32(at), To: int32(at + len(v))}
		switch {
		case v == nil:
			cells[i] = shred.NoValue
		case len(v) <= wordBytes && cap(v) >= wordBytes:
			*(*[wordBytes]byte)(data[at:]) = [wordBytes]byte(v[:wordBytes])
		default:
			copy(data[at:], v)
		}
		at += len(v)
	}
}

func (c *rowChunk) reset() {
	if c.batch != nil {
		c.batch.Release()
	}
	*c = rowChunk{ids: c.ids[:0], data: c.data[:0], cells: c.cells[:0]}
}

func (c *rowChunk) value(cell int) []byte {
	if span := c.cells[cell]; span.From >= 0 {
		return c.data[span.From:span.To]
	}
	return nil
}

// appendRow adds the values of a row, each of which has so many.
func (c *rowChunk) appendRow(values [][]byte, row, columns int) [][]byte {
	for i := range columns {
		values = append(values, c.value(row*columns+i))
	}
	return values
}

// makeBatch returns the messages of the rows, whose other headers are those of each. It returns nil if addOne has to say what is wrong
// with a row, or if the values do not fit into columns.
func (c *rowChunk) makeBatch(l *layout, fields []field, each segments.Message, batching rows.Batching) *segments.Batch {
	keys := c.keys(l, fields)
	if keys == nil {
		return nil
	}
	row, values := make([]pgoutput.Value, len(fields)), make([][]byte, len(fields))
	var room []byte
	ends := [2]segments.Message{each, each}
	for n, i := range [2]int{0, len(c.ids) - 1} {
		if setTexts(row, fields, c.appendRow(values[:0], i, len(fields)), &room) != nil {
			return nil
		}
		ends[n].Key, ends[n].Value = keys.Text(i), l.appendValue(nil, row)
	}

	var t shred.Table
	columns := make([]pgtype.Column, len(fields))
	for i := range fields {
		columns[i] = pgtype.Column{Type: &fields[i].typ, IsBinary: fields[i].isBinary, Member: t.AddMember(fields[i].name)}
	}
	const groupRows = 128 // which stay in the cache from their first column to their last
	for from := 0; from < len(c.cells); from += groupRows * len(fields) {
		end := min(from+groupRows*len(fields), len(c.cells))
		for i := range columns {
			if columns[i].AddAll(c.data, c.cells[from+i:end], len(fields)) != nil {
				t.Release()
				return nil
			}
		}
	}
	shredded := t.Finish(batching.MaxColumns())
	if shredded == nil {
		return nil
	}
	if !batching.SkipsJSON {
		shredded.AddChecksum()
	}
	return segments.NewShreddedBatch(opaque.Wrap(shredded), keys, ends[0], ends[1])
}

// keys returns the keys of the rows, or nil if a value is malformed.
func (c *rowChunk) keys(l *layout, fields []field) *shred.Array {
	keyFields := make([]field, len(l.key))
	for i, f := range l.key {
		keyFields[i] = fields[f.at]
	}
	keys := &shred.Array{Offsets: make([]int32, 1, len(c.ids)+1), Data: make([]byte, 0, 8*len(c.ids))}
	row, values := make([]pgoutput.Value, len(fields)), make([][]byte, len(fields))
	isInteger := len(keyFields) == 1 && keyFields[0].isBinary && keyFields[0].typ.IsInteger()
	var room []byte
	for i := range c.ids {
		for _, f := range keyFields {
			values[f.at] = c.value(i*len(fields) + f.at)
		}
		var err error
		if f := &keyFields[0]; isInteger && values[f.at] != nil { // its text is its JSON
			keys.Data, err = f.typ.AppendText(keys.Data, values[f.at])
		} else if err = setTexts(row, keyFields, values, &room); err == nil {
			keys.Data = l.appendKey(keys.Data, row)
		}
		if err != nil {
			return nil
		}
		keys.Offsets = append(keys.Offsets, int32(len(keys.Data)))
	}
	return keys
}
