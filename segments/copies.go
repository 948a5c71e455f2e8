package segments

import (
	"errors"
	"fmt"
	"slices"
	"sort"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Copies says that Picks may copy rows into batches, column by column, for Writer.AppendCopy. The zero value says that it may not.
// Like Batch, it is for the packages of this module.
type Copies struct {
	BatchBytes int64 // of the writer, which has LayoutColumns
	MostBytes  int64 // that the messages of a batch can have (Message.Bytes)

	// Filter must accept the picked rows of each block. It may be nil.
	Filter CopyFilter
}

// CopyFilter chooses the rows that may be copied. It is safe for concurrent use, and can be compared with ==. Like Batch, it is for the packages of
// this module.
type CopyFilter interface {
	// Accepts gets a block that was read as Typed, and some of its rows.
	Accepts(block *Rows, rows []int) bool
}

// batchRows returns how many of some rows of a file go into each batch, or 0 if they make none. blocks are those that have the rows.
//
// A batch becomes a block of its own, and small blocks compress badly. So few rows are left to Writer.Append, which joins them with others.
func (c Copies) batchRows(f *File, blocks []int, picked int) int {
	const enoughRows = 4096
	if c == (Copies{}) || slices.ContainsFunc(blocks, func(b int) bool { return !f.blocks[b].IsShredded }) {
		return 0
	}
	var rows, values int64
	for _, b := range blocks {
		rows += int64(f.blocks[b].Rows)
		values += f.head.Blocks[b].Values
	}
	valueBytes := values / rows
	size := min(shred.BatchBytes(c.BatchBytes, int(valueBytes), len(f.values.Load().fields)), c.MostBytes/2)
	most := int(max(size/(shred.HeaderBytes+valueBytes), 1))
	if 2*picked < most && picked < enoughRows {
		return 0
	}
	batches := (picked + most - 1) / most
	return (picked + batches - 1) / batches
}

// copier makes batches of rows that were read as Typed.
type copier struct {
	Copies
	rowsEach int
	batches  []*Batch

	filling *Batch // nil between two batches
	values  *shred.Gatherer
	room    []byte
}

// errNoCopy says that rows have to be copied one by one.
var errNoCopy = errors.New("the rows make no batch")

// add copies the picked rows of a block.
func (c *copier) add(block *Rows) error {
	if block.shapes == nil || (c.Filter != nil && !c.Filter.Accepts(block, block.picked)) {
		return errNoCopy
	}
	for picked := block.picked; len(picked) > 0; {
		if c.filling == nil {
			c.filling, c.values = NewBatch(), new(shred.Gatherer)
		}
		some := picked[:min(len(picked), c.rowsEach-c.filling.Len())]
		some = inFirstLedger(block, some)
		picked = picked[len(some):]
		if err := c.addRows(block, some); err != nil {
			return err
		}
		if c.filling.Len() < c.rowsEach {
			continue
		}
		if err := c.finish(); err != nil {
			return err
		}
	}
	return nil
}

// inFirstLedger returns those of some rows of a block that are of the ledger of the first.
func inFirstLedger(block *Rows, rows []int) []int {
	ledger := block.Position(rows[0]).Ledger
	return rows[:sort.Search(len(rows), func(i int) bool { return block.Position(rows[i]).Ledger != ledger })]
}

// addRows copies rows of one ledger.
func (c *copier) addRows(block *Rows, rows []int) error {
	b := c.filling
	first, err := c.whole(block, rows[0])
	if err != nil {
		return err
	}
	b.last, err = c.whole(block, rows[len(rows)-1])
	if err != nil {
		return err
	}
	if b.Len() == 0 {
		b.first = first
	}
	if !c.values.Add(block.shapes, rows) {
		return errNoCopy
	}
	var added tally
	for _, row := range rows {
		var m Message
		block.fill(row, &m)
		if block.shapes.Has(row) {
			m.Value = nil
		}
		b.columns.add(&m)
		added.add(&m)
		b.bytes += m.Bytes()
	}
	b.tally.addBatch(&added)
	b.ledgers = appendLedger(b.ledgers, ledgerOf(&first, &b.last, added.maxPublish))
	return nil
}

// whole returns a message with its value, in memory of its own.
func (c *copier) whole(block *Rows, i int) (Message, error) {
	var row Row
	block.Row(i, &row)
	m, err := row.Rebuilt(&c.room)
	return m.Clone(), err
}

// finish ends the current batch, if there is one.
func (c *copier) finish() error {
	b := c.filling
	if b == nil {
		return nil
	}
	b.values, b.isShredded = c.values.Finish(), true
	if b.values != nil {
		b.bytes += int64(b.values.Bytes())
	}
	c.batches, c.filling = append(c.batches, b), nil
	if b.bytes > c.MostBytes {
		return errNoCopy
	}
	return nil
}

// release frees the memory of all batches.
func (c *copier) release() {
	if c.filling != nil {
		c.values.Release()
		c.filling.Release()
	}
	for _, b := range c.batches {
		b.Release()
	}
}

// AppendCopy adds a batch of Picks.Batches, whose rows keep their positions. It takes the batch over, unless it returns an error.
func (w *Writer) AppendCopy(rows *Batch) error {
	if err := w.appendBatch(rows); err != nil {
		return fmt.Errorf("append rows at %s: %w", rows.first.Position, err)
	}
	return nil
}
