package parquetrows

import (
	"bytes"
	"errors"
	"math"
	"slices"
	"sync"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/parquet-go/parquet-go/format"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/util/limits"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Columns implements rows.ColumnChunk.
func (c *chunk) Columns(b rows.Batching) (columns *rows.Columns) {
	if c.file.former != nil || !fitsColumns(c.file.fields, 0, false) {
		return nil
	}
	defer func() {
		if recover() != nil { // Next finds the row, and says what is wrong
			columns = nil
		}
	}()
	var t shred.Table
	c.cells.bytesLeft = b.MostBytes
	c.cells.unwritten = slices.Clone(c.values)
	c.addMembers(&t, c.file.fields, 0)
	values := t.Finish(b.MaxColumns())
	if values == nil {
		return nil
	}
	return &rows.Columns{Values: values, Lines: rows.LinesFrom(c.read+1, values.Rows), MaxValueBytes: c.file.maxBytes}
}

// cells adds runs to a member of a batch. It panics if that is not possible.
type cells struct {
	member    *shred.Member
	bytesLeft int64 // for texts. A small dictionary can stand for gigabytes

	unwritten [][]parquet.Value // by column: the values of lists that have not been added yet

	// Of the current run. Its values are some of those of the page, or some of those of the dictionary.
	levels   []byte // 0 for each null; nil without nulls
	values   encoding.Values
	from, to int     // in values, without a dictionary
	indexes  []int32 // in values; nil without a dictionary

	ownLevels []byte
	numbers   []int64
	spans     []shred.Span
	generic   []parquet.Value
	json      []byte
}

var errTooLarge = errors.New("the rows are too large for a batch")

// addValues adds the current run of a column to its member.
type addValues func(c *cells)

func (c *cells) add(r run, n *node) {
	l := &n.leaf
	if l.add == nil {
		c.addOneByOne(r, l)
		return
	}
	c.levels, c.from, c.to = nil, r.from, r.to
	if r.hasNulls {
		c.setLevels(r.page.DefinitionLevels()[r.from:r.to], n.defined)
		c.from -= r.nullsBefore
		c.to = c.from + len(c.levels) - bytes.Count(c.levels, []byte{0})
	}
	c.values, c.indexes = r.page.Data(), nil
	if r.book == nil {
		l.add(c)
		return
	}
	c.values, c.indexes = r.book.dictionary.Page().Data(), slices.Clip(c.values.Int32())[c.from:c.to]
	if book := r.book.of(l); book != nil {
		betweenNulls(c, c.indexes, func(codes []int32) { c.spend(c.member.AddCodes(book, codes, c.bytesLeft)) })
	} else {
		l.add(c)
	}
}

// setLevels takes the definition levels of a run whose values have one of them. In an object, a null can have a level above 0.
func (c *cells) setLevels(levels []byte, defined int) {
	c.levels = levels
	if defined == 1 {
		return
	}
	c.ownLevels = append(c.ownLevels[:0], levels...)
	c.levels = c.ownLevels
	for i, level := range levels {
		if int(level) != defined {
			c.levels[i] = 0
		}
	}
}

// codebook is the dictionary of a column in a row group. The chunks that have its pages share it.
type codebook struct {
	dictionary parquet.Dictionary

	making sync.Once
	texts  *shred.Codebook

	terms []uint64 // see appendTerms; only one goroutine makes digests
}

// of returns the values of the dictionary as strings, or nil if these are not what the column's type becomes.
func (b *codebook) of(l *leaf) *shred.Codebook {
	if !slices.Contains([]declared.Kind{declared.String, declared.Date, declared.Timestamp, declared.LocalTimestamp}, l.Kind) {
		return nil
	}
	if b.dictionary.Size() > limits.AlwaysFits { // NewCodebook would refuse it, but only after it has made a copy
		return nil
	}
	b.making.Do(func() {
		b.texts = shred.NewCodebook(b.dictionary.Len(), func(m *shred.Member) {
			l.add(&cells{member: m, bytesLeft: math.MaxInt32, values: b.dictionary.Page().Data(), to: b.dictionary.Len()})
		})
	})
	return b.texts
}

// betweenNulls passes what the current run has for its values to add, from one null to the next, and adds these nulls.
func betweenNulls[T any](c *cells, values []T, add func([]T)) {
	for levels := c.levels; ; {
		count := bytes.IndexByte(levels, 0)
		if count < 0 {
			break
		}
		if count > 0 {
			add(values[:count])
		}
		c.member.AddNull()
		values, levels = values[count:], levels[count+1:]
	}
	add(values)
}

// addOneByOne takes a type that is rare, or has no shorter way into a batch than its JSON.
func (c *cells) addOneByOne(r run, l *leaf) {
	var err error
	c.generic, err = r.appendValues(c.generic[:0])
	if err != nil {
		panic(err)
	}
	for i := range c.generic {
		switch v := &c.generic[i]; {
		case v.IsNull():
			c.member.AddNull()
		case l.isBytes:
			c.spend(len(v.ByteArray()))
			c.member.AddBytes(v.ByteArray())
		default:
			c.json = l.append(c.json[:0], v)
			c.spend(len(c.json))
			c.member.AddJSON(c.json)
		}
	}
}

func (c *cells) spend(bytes int) {
	c.bytesLeft -= int64(bytes)
	if c.bytesLeft < 0 {
		panic(errTooLarge)
	}
}

// each calls add for each value of the current run, and adds the nulls between them.
func each[T any](c *cells, values []T, add func(T)) {
	next := 0
	for row := range max(len(c.levels), c.to-c.from) {
		switch {
		case c.levels != nil && c.levels[row] == 0:
			c.member.AddNull()
			continue
		case c.indexes != nil:
			add(values[c.indexes[next]])
		default:
			add(values[c.from+next])
		}
		next++
	}
}

func addDecimals[T int32 | int64](c *cells, values []T, scale uint8) {
	numbers := slices.Grow(c.numbers[:0], c.to-c.from)[:c.to-c.from]
	if c.indexes != nil {
		for i, index := range c.indexes {
			numbers[i] = int64(values[index])
		}
	} else {
		for i, n := range slices.Clip(values)[c.from:c.to] {
			numbers[i] = int64(n)
		}
	}
	c.numbers = numbers
	betweenNulls(c, numbers, func(some []int64) { c.member.AddDecimals(some, scale) })
}

// addTexts takes strings. If one is not UTF-8, the batch cannot be finished.
func addTexts(c *cells) {
	data, offsets := c.values.ByteArray()
	spans := slices.Grow(c.spans[:0], max(len(c.levels), c.to-c.from))[:max(len(c.levels), c.to-c.from)]
	size, next := 0, 0
	for row := range spans {
		if c.levels != nil && c.levels[row] == 0 {
			spans[row] = shred.NoValue
			continue
		}
		i := c.from + next
		if c.indexes != nil {
			i = int(c.indexes[next])
		}
		spans[row] = shred.Span{From: int32(offsets[i]), To: int32(offsets[i+1])}
		size += int(offsets[i+1] - offsets[i])
		next++
	}
	c.spans = spans
	c.spend(size)
	c.member.AddTexts(data, spans, 1)
}

// adderOf returns the addValues of the usual types, and nil for others. It adds what leafOf writes. as is what that declares.
func adderOf(t parquet.Type, as declared.Type) addValues {
	var logical format.LogicalTypeValue
	if annotated := t.LogicalType(); annotated != nil {
		logical = annotated.Value
	}
	integer, isInteger := logical.(*format.IntType)
	_, isDecimal := logical.(*format.DecimalType)
	isNumber := logical == nil || isInteger && integer.IsSigned || isDecimal && 0 <= as.Scale && as.Scale <= 18
	timestamp, isTimestamp := logical.(*format.TimestampType)
	_, isString := logical.(*format.StringType)

	switch kind := t.Kind(); {
	case kind == parquet.Int32 && isNumber:
		return func(c *cells) { addDecimals(c, c.values.Int32(), uint8(as.Scale)) }
	case kind == parquet.Int64 && isNumber:
		return func(c *cells) { addDecimals(c, c.values.Int64(), uint8(as.Scale)) }
	case kind == parquet.Double && logical == nil:
		return func(c *cells) { each(c, c.values.Double(), c.member.AddDouble) }
	case kind == parquet.Int32 && as.Kind == declared.Date:
		return func(c *cells) { each(c, c.values.Int32(), c.member.AddDate) }
	case kind == parquet.Int64 && isTimestamp:
		return func(c *cells) {
			each(c, c.values.Int64(), func(n int64) { c.member.AddTimestamp(timeAt(n, timestamp.Unit), timestamp.IsAdjustedToUTC) })
		}
	case kind == parquet.ByteArray && isString:
		return addTexts
	}
	return nil
}
