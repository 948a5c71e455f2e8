package mysql

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/internal/source/mysql/catalog"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/server"
	"github.com/ledgerfold/ledgerfold/internal/source/mysql/values"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
)

// scan reads a table in the order of a unique index, in ranges of about a second. Each range goes into memory or a temporary file before
// any of its rows is used. So an ALTER TABLE never waits for a slow store, and the writes behind it wait for one range at most.
// A table without such an index is one range.
type scan struct {
	snapshot *snapshot
	table    *catalog.Table
	layout   *layout

	index      *catalog.Index // may be nil
	isOfKey    bool           // see catalog.Table.Order
	order      []orderColumn
	selected   []string // the fields of the layout, and then what only the order needs
	chunkBytes int      // of a block, as JSON
	keptBytes  int64    // of a range in memory

	ranges []keyRange // that each has read
	last   *fetched   // of them

	spare chan []byte // the memory of blocks that were used
}

type orderColumn struct {
	name         string // quoted
	typ          values.Column
	isDescending bool
	at           int // in selected
}

// bound has the cells of a row in the columns of the order.
type bound [][]byte

// keyRange is the rows after one bound and through another. nil is no bound.
type keyRange struct {
	After   bound `json:"after,omitempty"`
	Through bound `json:"through,omitempty"`
}

func newScan(s *snapshot, t *catalog.Table, key []string, l *layout) *scan {
	c := &scan{snapshot: s, table: t, layout: l, spare: make(chan []byte, 2*chunksPerRange+2)}
	for _, f := range l.fields {
		c.selected = append(c.selected, f.typ.Expression(server.Quote(f.name)))
	}
	c.index, c.isOfKey = t.Order(key)
	if c.index == nil {
		return c
	}
	for _, part := range c.index.Parts {
		column := t.Columns[part.Column]
		o := orderColumn{name: server.Quote(column.Name), isDescending: part.IsDescending}
		o.typ, _ = values.Parse(column.Type, column.Charset) // Define has checked it
		expression := o.typ.BoundExpression(o.name)
		if !slices.Contains(c.selected, expression) {
			c.selected = append(c.selected, expression)
		}
		o.at = slices.Index(c.selected, expression)
		c.order = append(c.order, o)
	}
	return c
}

// boundOf returns a copy of the bound of a row, or nil without an order.
func (c *scan) boundOf(row []byte) (b bound, _ error) {
	cells := make([][]byte, len(c.selected))
	_, err := server.CutRow(row, cells)
	for _, o := range c.order {
		b = append(b, bytes.Clone(cells[o.at]))
	}
	return b, err
}

// from returns the FROM and WHERE of a range.
func (c *scan) from(r keyRange) (string, error) {
	if c.index == nil {
		return " from " + c.table.Name.SQL(), nil
	}
	sql, joint := fmt.Sprintf(" from %s force index (%s)", c.table.Name.SQL(), server.Quote(c.index.Name)), " where "
	for side, b := range []bound{r.After, r.Through} {
		if b == nil {
			continue
		}
		condition, err := c.beside(b, side == 0)
		if err != nil {
			return "", fmt.Errorf("a bound in the index %s of %s: %w", c.index.Name, c.table.Name, err)
		}
		sql, joint = sql+joint+condition, " and "
	}
	return sql, nil
}

// beside returns the condition for the rows after a bound, or for all others. The server would not use the index for a comparison of rows.
func (c *scan) beside(b bound, isAfter bool) (string, error) {
	if len(b) != len(c.order) {
		return "", values.ErrImage
	}
	var alternatives, equal []string
	for i, o := range c.order {
		operator := map[bool]byte{true: '>', false: '<'}[isAfter != o.isDescending]
		differs, err := o.typ.Compare(o.name, operator, b[i])
		if err != nil {
			return "", err
		}
		equals, _ := o.typ.Compare(o.name, '=', b[i]) // it takes the same cell
		alternatives = append(alternatives, strings.Join(append(slices.Clip(equal), differs), " and "))
		equal = append(equal, equals)
	}
	if !isAfter {
		alternatives = append(alternatives, strings.Join(equal, " and "))
	}
	return "(" + strings.Join(alternatives, " or ") + ")", nil
}

// query returns the SQL for the rows of a range.
func (c *scan) query(r keyRange) (string, error) {
	from, err := c.from(r)
	sql, separator := "select "+strings.Join(c.selected, ", ")+from, " order by "
	for _, o := range c.order {
		sql += separator + o.name + map[bool]string{true: " desc"}[o.isDescending]
		separator = ", "
	}
	return sql, err
}

// fetched is the rows of a range.
type fetched struct {
	keyRange
	spool  spill.Spool
	blocks []block

	rows, bytes int
	took        time.Duration
}

// block is the rows of one chunk.
type block struct {
	data    []byte // nil if it is in the spool
	spooled spill.Block
	rows    int
}

// newBlock returns empty memory for the rows of a block.
func (c *scan) newBlock() []byte {
	select {
	case data := <-c.spare:
		return data
	default:
		return nil
	}
}

// free ends the use of a range.
func (c *scan) free(f *fetched) {
	f.spool.Close()
	for _, b := range f.blocks {
		c.recycle(b.data)
	}
}

func (c *scan) recycle(data []byte) {
	if data = reused(data); data == nil {
		return
	}
	select {
	case c.spare <- data:
	default:
	}
}

// fetch reads the first so many rows of a range, or all with the limit 0. The caller frees the result.
func (c *scan) fetch(ctx context.Context, r keyRange, limit int) (*fetched, error) {
	sql, err := c.query(r)
	if err != nil {
		return nil, err
	}
	if limit > 0 {
		sql += fmt.Sprint(" limit ", limit)
	}
	f := &fetched{keyRange: r}
	data, count := c.newBlock(), 0
	var lastRow []byte
	endBlock := func() (err error) {
		b := block{rows: count}
		f.rows, f.bytes, count = f.rows+count, f.bytes+len(data), 0
		if int64(f.bytes) <= c.keptBytes {
			b.data, data = data, c.newBlock()
		} else {
			b.spooled, err = f.spool.Add(data)
		}
		f.blocks, data = append(f.blocks, b), data[:0]
		return err
	}
	f.took, err = c.snapshot.query(ctx, c.table.Name, sql, func(row []byte) error {
		data, count = append(data, row...), count+1
		lastRow = data[len(data)-len(row):]
		if len(data)+count*c.layout.nameBytes < c.chunkBytes {
			return nil
		}
		return endBlock()
	})
	if err == nil && count > 0 {
		err = endBlock()
	}
	if err == nil && limit > 0 && f.rows == limit {
		f.Through, err = c.boundOf(lastRow)
	}
	c.recycle(data)
	if err != nil {
		f.spool.Close()
		return nil, err
	}
	return f, nil
}

const (
	rangeTime      = time.Second
	chunksPerRange = 16
)

// nextLimit returns how many rows make the range after f.
func (c *scan) nextLimit(f *fetched) int {
	const maxGrowth = 4
	byBytes := float64(chunksPerRange*c.chunkBytes) / float64(f.bytes+f.rows*c.layout.nameBytes)
	return max(1, int(float64(f.rows)*min(byBytes, rangeTime.Seconds()/f.took.Seconds(), maxGrowth)))
}

// fetchAll passes the ranges of some rows to take, until that reports false. take frees them.
func (c *scan) fetchAll(ctx context.Context, rest keyRange, take func(*fetched) bool) error {
	limit := 0
	if c.index != nil {
		const firstRows = 10_000
		limit = min(firstRows, 1+chunksPerRange*c.chunkBytes/(int(c.table.RowBytes)+c.layout.nameBytes))
	}
	for {
		f, err := c.fetch(ctx, rest, limit)
		if err != nil || !take(f) || limit == 0 || f.rows < limit {
			return err
		}
		rest.After, limit = f.Through, c.nextLimit(f)
	}
}

// each calls use for the blocks of some rows, with the index of their range. Another goroutine reads the next range meanwhile.
func (c *scan) each(ctx context.Context, all keyRange, use func(part int, rows []byte, count int) error) error {
	next, unwanted := make(chan *fetched), make(chan struct{})
	var fetching errgroup.Group
	fetching.Go(func() error {
		defer close(next)
		return c.fetchAll(ctx, all, func(f *fetched) bool {
			select {
			case next <- f:
				return true
			case <-unwanted:
				c.free(f)
				return false
			}
		})
	})
	for f := range next {
		c.close()
		c.ranges, c.last = append(c.ranges, f.keyRange), f
		if err := f.each(len(c.ranges)-1, use); err != nil {
			close(unwanted)
			_ = fetching.Wait() // ending its query would end the snapshot of the other tables
			return err
		}
	}
	return fetching.Wait()
}

// again is each for one range that each has read. The rows are the same, in the same order.
func (c *scan) again(ctx context.Context, part int, use func(part int, rows []byte, count int) error) error {
	if part == len(c.ranges)-1 {
		return c.last.each(part, use)
	}
	f, err := c.fetch(ctx, c.ranges[part], 0)
	if err != nil {
		return err
	}
	defer c.free(f)
	return f.each(part, use)
}

func (f *fetched) each(part int, use func(part int, rows []byte, count int) error) error {
	var memory []byte
	for _, b := range f.blocks {
		rows := b.data
		if rows == nil {
			var err error
			if rows, err = f.spool.Read(b.spooled, &memory); err != nil {
				return err
			}
		}
		if err := use(part, rows, b.rows); err != nil {
			return err
		}
	}
	return nil
}

// close frees the last range.
func (c *scan) close() {
	if c.last != nil {
		c.free(c.last)
		c.last = nil
	}
}
