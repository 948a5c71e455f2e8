package parquetrows

import (
	"bytes"
	"fmt"
	"math"
	"slices"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding"
	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/decode/rows"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// Field is a top-level column of a file.
type Field struct {
	Name string
	ID   int // 0 if the file has no field ids
}

// Fields returns those of the file, in order.
func (f *File) Fields() (all []Field) {
	for _, c := range f.file.Root().Columns() {
		all = append(all, Field{c.Name(), c.ID()})
	}
	return all
}

// Len returns the number of rows in a chunk of a File.
func Len(c rows.Chunk) int { return c.(*chunk).rows }

// AddDigests adds to the sum of each row in a chunk of a File the digest of one of its fields. That takes far less time than its JSON.
// A null adds nothing. Equal values have equal digests if they are stored with the same type, so the sums can only prove rows equal.
func AddDigests(sums []uint64, of rows.Chunk, field int, seed uint64) (err error) {
	c := of.(*chunk)
	defer c.file.blame(c.read+1, &err)
	n := c.file.fields[field]
	for i := n.begin; i < n.end; i++ {
		column := &c.file.columns[i]
		salt := seed + c.file.saltOf(i)
		if column.isList {
			addValueDigests(sums, c.values[i], salt)
			continue
		}
		left := sums
		for _, r := range c.runs[i] {
			if err := c.addRunDigests(left[:r.to-r.from], r, column.defined, salt); err != nil {
				return err
			}
			left = left[r.to-r.from:]
		}
	}
	return nil
}

// saltOf returns a digest of the type of a column, and of its place within its field.
func (f *File) saltOf(column int) uint64 {
	for _, path := range f.file.Schema().Columns()[len(f.salts):] {
		leaf, _ := f.file.Schema().Lookup(path...)
		f.salts = append(f.salts, xxh3.HashString(fmt.Sprint(path[1:], leaf.Node.Type().Kind(), leaf.Node.Type())))
	}
	return f.salts[column]
}

// addValueDigests takes a column in a list. The digest of a value depends on those before it in its row.
func addValueDigests(sums []uint64, values []parquet.Value, salt uint64) {
	var room []byte
	var digest uint64
	row := -1
	for _, v := range values {
		if v.RepetitionLevel() == 0 {
			row, digest = row+1, salt
		}
		if v.DefinitionLevel() > 0 {
			room = append(v.AppendBytes(room[:0]), byte(v.RepetitionLevel()), byte(v.DefinitionLevel()))
			digest = xxh3.HashSeed(room, digest)
			sums[row] += digest
		}
	}
}

func (c *chunk) addRunDigests(sums []uint64, r run, defined byte, salt uint64) error {
	from, to := r.from, r.to
	var levels []byte
	if r.hasNulls {
		levels = r.page.DefinitionLevels()[r.from:r.to]
		from -= r.nullsBefore
		to = from + bytes.Count(levels, []byte{defined})
	}
	values := r.page.Data()
	c.terms = c.terms[:0]
	if r.book == nil {
		c.terms = appendTerms(c.terms, values, from, to)
	} else {
		if r.book.terms == nil {
			r.book.terms = appendTerms(nil, r.book.dictionary.Page().Data(), 0, r.book.dictionary.Len())
		}
		for _, index := range slices.Clip(values.Int32())[from:to] {
			c.terms = append(c.terms, r.book.terms[index])
		}
	}
	if values.Kind() == encoding.Boolean { // a page does not tell at which bit it begins
		all, err := r.appendValues(nil)
		if err != nil {
			return err
		}
		c.terms = c.terms[:0]
		for _, v := range slices.DeleteFunc(all, parquet.Value.IsNull) {
			c.terms = append(c.terms, uint64(v.Byte()))
		}
	}
	if levels == nil {
		for i, term := range c.terms {
			sums[i] += shred.Scramble(term + salt)
		}
		return nil
	}
	next := 0
	for i, level := range levels {
		if level == defined {
			sums[i] += shred.Scramble(c.terms[next] + salt)
			next++
		} else if level > 0 { // a null in an object
			sums[i] += shred.Scramble(shred.Scramble(salt) + uint64(level))
		}
	}
	return nil
}

// appendTerms appends a number for each of some values. Booleans get none.
func appendTerms(terms []uint64, values encoding.Values, from, to int) []uint64 {
	switch values.Kind() {
	case encoding.Int32:
		for _, n := range values.Int32()[from:to] {
			terms = append(terms, uint64(n))
		}
	case encoding.Int64:
		for _, n := range values.Int64()[from:to] {
			terms = append(terms, uint64(n))
		}
	case encoding.Float:
		for _, n := range values.Float()[from:to] {
			terms = append(terms, uint64(math.Float32bits(n)))
		}
	case encoding.Double:
		for _, n := range values.Double()[from:to] {
			terms = append(terms, math.Float64bits(n))
		}
	case encoding.Int96:
		for _, n := range values.Int96()[from:to] {
			terms = append(terms, shred.Scramble(uint64(n.Int64()))+uint64(n[2]))
		}
	case encoding.ByteArray:
		data, offsets := values.ByteArray()
		for i := from; i < to; i++ {
			terms = append(terms, xxh3.Hash(data[offsets[i]:offsets[i+1]]))
		}
	case encoding.FixedLenByteArray:
		data, size := values.FixedLenByteArray()
		for value := range slices.Chunk(data[from*size:to*size], size) {
			terms = append(terms, xxh3.Hash(value))
		}
	}
	return terms
}
