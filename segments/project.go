package segments

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/array"
	"github.com/apache/arrow-go/v18/arrow/memory"

	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Project is Scan for some columns. Of a segment with a column directory it reads only their buffers, and checks each against its
// own checksum. It reads other segments as Scan does. An Excerpt is valid until the next one.
//
//go:noinline // or each caller compiles the whole iterator again
func (f *File) Project(ctx context.Context, blocks []int, p Projection) iter.Seq2[*Excerpt, error] {
	return func(yield func(*Excerpt, error) bool) {
		if f.head.Directory.Bytes > 0 && len(blocks) > 0 {
			if err := f.project(ctx, blocks, p, yield); err != nil {
				yield(nil, err)
			}
			return
		}
		for rows, err := range f.Scan(ctx, blocks, p.Columns()) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(rows.Excerpt(), nil) {
				return
			}
		}
	}
}

func (f *File) project(ctx context.Context, blocks []int, p Projection, yield func(*Excerpt, error) bool) error {
	if err := f.checkBlocks(blocks); err != nil {
		return fmt.Errorf("scan %s: %w", f.object, err)
	}
	d, err := f.readDirectory(ctx)
	if err != nil {
		return err
	}
	projector := newProjector(f, d, p)
	plans := make([]blockPlan, len(blocks))
	var reads []byteRange
	for i, b := range blocks {
		if plans[i], err = projector.plan(b); err != nil {
			return corruptBlock(f.object, b, err)
		}
		reads = append(reads, plans[i].reads...)
	}
	next, stop := iter.Pull2(fetchAhead(ctx, f.data, reads))
	defer stop()
	room := arenas.Get().(*arena)
	defer room.release()
	for _, plan := range plans {
		stored := make([]fetched, len(plan.reads))
		for i := range stored {
			if stored[i], err, _ = next(); err != nil {
				return fmt.Errorf("scan %s: %w", f.object, err)
			}
		}
		room.reset()
		excerpt, err := projector.decode(&plan, stored, room.take)
		if err != nil {
			return corruptBlock(f.object, plan.block, err)
		}
		if !yield(excerpt, nil) {
			break
		}
	}
	return nil
}

// projector reads a Projection of a segment with a directory.
type projector struct {
	Projection
	file      *File
	directory *directory
	values    *valueSchema

	columns  []column // all of the segment
	shapes   int      // the number of that column. The fields follow it
	fields   []int    // the numbers of the fields of the needed members
	isNested bool     // a needed member is an object
}

func newProjector(f *File, d *directory, wanted Projection) *projector {
	p := &projector{Projection: wanted, file: f, directory: d, values: f.values.Load(), columns: slices.Clone(rowColumns())}
	if p.values.hasNanos {
		p.columns = append(p.columns, nanosColumn)
	}
	p.shapes = len(p.columns)
	p.columns = append(append(p.columns, shapesColumn), p.values.fields...)
	if p.Member == nil {
		return p
	}
	for i, member := range d.Members {
		if p.Member(member) {
			p.fields = append(p.fields, i)
		}
	}
	p.isNested = slices.ContainsFunc(d.Objects, p.Member)
	return p
}

// blockPlan says what is read of a block.
type blockPlan struct {
	block   int
	columns []storedColumn
	reads   []byteRange
}

// storedColumn is the part of a batch's metadata that describes one column.
type storedColumn struct {
	number                    int
	nodes, buffers, checksums []byte
}

func (c storedColumn) isEmpty() bool {
	length, nulls := pair(c.nodes, 0)
	return length == nulls
}

func (p *projector) plan(block int) (plan blockPlan, err error) {
	defer recoverAs(&err)
	plan = blockPlan{block: block, columns: p.choose(p.file.blocks[block], p.locate(block))}
	head := &p.file.head.Blocks[block]
	var buffers []byteRange
	for _, c := range plan.columns {
		for place := range slices.Chunk(c.buffers, pairBytes) {
			off, size := pair(place, 0)
			if off < 0 || size < 0 || size > head.Body-off {
				return plan, fmt.Errorf("a buffer has %d bytes at %d, in a body of %d", size, off, head.Body)
			}
			if size > 0 {
				buffers = append(buffers, byteRange{head.Offset + head.Metadata + off, size})
			}
		}
	}
	slices.SortFunc(buffers, func(a, b byteRange) int { return cmp.Compare(a.off, b.off) })
	// The usual gap would span most of a block that compresses well.
	const leastGap, gapShare = 256, 32
	most := bound{fetchBytes, min(fetchGap, max(leastGap, head.Body/gapShare))}
	for len(buffers) > 0 {
		n, read := reach(len(buffers), func(i int) byteRange { return buffers[i] }, most)
		plan.reads, buffers = append(plan.reads, read), buffers[n:]
	}
	return plan, nil
}

// locate returns all columns of a block.
func (p *projector) locate(block int) []storedColumn {
	stored := p.directory.blocks[block]
	l, checksums := newLoader(stored.message, stored.message.header, nil), stored.checksums
	all := make([]storedColumn, len(p.columns))
	for i := range all {
		nodes, buffers := l.nodes, l.buffers
		l.load(&p.columns[i], false)
		all[i] = storedColumn{i, nodes, buffers[:len(buffers)-len(l.buffers)], checksums}
		checksums = checksums[len(all[i].buffers)/pairBytes*checksumBytes:]
	}
	return all
}

// choose returns the columns that must be read of a block.
func (p *projector) choose(block Block, all []storedColumn) (chosen []storedColumn) {
	add := func(isNeeded bool, columns ...storedColumn) {
		for _, c := range columns {
			if isNeeded && !c.isEmpty() {
				chosen = append(chosen, c)
			}
		}
	}
	needsHeaders := p.Keys || p.Properties || p.Headers != nil && p.Headers(block)
	add(needsHeaders, all[:columnKey]...)
	add(needsHeaders, all[columnKey+1:headerColumns]...)
	add(needsHeaders, all[columnCount:p.shapes]...)
	add(p.Keys, all[columnKey])
	add(p.Properties, all[columnProperties])
	if p.Member == nil {
		return chosen
	}
	var fields []storedColumn
	var leaves []Leaves
	for _, i := range p.fields {
		if c := all[p.shapes+1+i]; !c.isEmpty() {
			fields = append(fields, c)
			leaves = append(leaves, Leaves{p.directory.Members[i], &shred.Array{Type: p.values.types[i]}})
		}
	}
	needsJSON := p.isNested || p.TakesLeaves == nil || !p.TakesLeaves(leaves)
	for i, c := range fields {
		add(needsJSON || p.SkipsLeaves == nil || !p.SkipsLeaves(leaves[i]), c)
	}
	add(true, all[columnValue])
	add(needsJSON, all[p.shapes])
	return chosen
}

func (p *projector) decode(plan *blockPlan, reads []fetched, allocate func(int64) []byte) (e *Excerpt, err error) {
	defer recoverAs(&err)
	head, m := &p.file.head.Blocks[plan.block], p.directory.blocks[plan.block].message
	e = &Excerpt{First: head.FirstRow, Len: int(head.Rows), object: p.file.object}
	l := newLoader(m, m.header, nil)
	l.left, l.allocate, l.dictionaries = head.Decoded, allocate, p.values.dictionaries
	arrays := make([]arrow.Array, len(p.columns))
	for _, c := range plan.columns {
		column := &p.columns[c.number]
		if err := l.seek(c, head.Offset+head.Metadata, reads); err != nil {
			return nil, &columnError{column.Name, err}
		}
		if arrays[c.number], err = l.column(column); err != nil {
			return nil, err
		}
		if n := arrays[c.number].Len(); n != e.Len {
			return nil, &columnError{column.Name, fmt.Errorf("it has %d values, want %d", n, e.Len)}
		}
	}
	e.whole, _ = arrays[columnValue].(*array.Binary)
	if arrays[columnLedger] != nil {
		if e.Headers, err = p.headers(e, arrays); err != nil {
			return nil, err
		}
	}
	return e, p.addLeaves(e, arrays)
}

// seek checks the buffers of a column, and makes it the next one of the loader. body is the offset of the batch's body in its file.
func (l *loader) seek(c storedColumn, body int64, reads []fetched) error {
	var total int64
	l.nodes, l.buffers, l.first = c.nodes, nil, l.first[:0]
	for place := range slices.Chunk(c.buffers, pairBytes) {
		_, size := pair(place, 0)
		l.buffers = appendPair(l.buffers, total, size)
		total += size + -size&7
	}
	l.body = l.allocate(total)
	for i := range len(c.buffers) / pairBytes {
		off, size := pair(c.buffers, i)
		if size == 0 {
			continue
		}
		place := byteRange{body + off, size}
		read := slices.IndexFunc(reads, func(r fetched) bool { return place.end() <= r.off+int64(len(r.bytes)) })
		buffer := reads[read].at(place)
		if crc, want := crc32c(buffer), little.Uint32(c.checksums[i*checksumBytes:]); crc != want {
			return fmt.Errorf("its CRC-32C is %08x, want %08x", crc, want)
		}
		to, _ := pair(l.buffers, i)
		copy(l.body[to:], buffer)
	}
	return nil
}

// headers makes rows of the columns that were read. The others are null.
func (p *projector) headers(e *Excerpt, arrays []arrow.Array) (*Rows, error) {
	cols := Headers
	if arrays[columnProperties] != nil {
		cols = All
	}
	columns := arrays[:Schema(cols).NumFields()]
	for i := range columns {
		if columns[i] == nil {
			columns[i] = nullArray(&p.columns[i], e.Len)
		}
	}
	rows, err := newRows(array.NewRecordBatch(Schema(cols), columns, int64(e.Len)), cols)
	if err != nil {
		return nil, err
	}
	rows.first, rows.object = e.First, e.object
	if p.values.hasNanos {
		rows.nanos = arrays[columnCount].(*array.Int32).Values()
	}
	return rows, nil
}

// nullArray returns an array of nulls for a header column, which for usual lengths takes no memory.
func nullArray(c *column, length int) arrow.Array {
	if length >= len(zeros)/8 {
		return array.MakeArrayOfNull(memory.NewGoAllocator(), c.Type, length)
	}
	buffers := slices.Repeat([]*memory.Buffer{memory.NewBufferBytes(zeros[:])}, len(c.layout.Buffers))
	return array.MakeFromData(array.NewData(c.Type, length, buffers, nil, length, 0))
}

// addLeaves gives an excerpt the fields that were read: through its shapes if these were read, and else as they are.
func (p *projector) addLeaves(e *Excerpt, arrays []arrow.Array) (err error) {
	fields := make([]*shred.Array, len(p.values.fields))
	shapes, hasShapes := arrays[p.shapes].(*array.Binary)
	noneValid := make([]byte, (e.Len+7)/8)
	for i, a := range arrays[p.shapes+1:] {
		switch t := p.values.types[i]; {
		case a != nil && hasShapes:
			fields[i] = shredArray(a.Data(), t)
		case a != nil:
			e.Leaves = append(e.Leaves, Leaves{p.directory.Members[i], shredArray(a.Data(), t)})
		case hasShapes:
			fields[i] = &shred.Array{Type: t, Length: e.Len, Nulls: e.Len, Valid: noneValid}
		}
	}
	if hasShapes {
		e.shapes, err = shred.ParseShapes(shapes.Value(0), e.Len, fields)
	}
	return err
}
