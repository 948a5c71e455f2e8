package parquet

import (
	"cmp"
	"encoding/binary"
	"math"
	"math/big"
	"slices"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/parquet-go/parquet-go"
)

// BoundBytes is the length at which the texts of a Summary are cut.
const BoundBytes = 4 << 10

// pageBoundBytes is the length of a bound in the page index.
const pageBoundBytes = 32

// Summary describes the values of a column.
type Summary struct {
	Nulls, NaNs int64

	// The lowest and the highest value: an int32, int64, float32, float64, string, arrow.Date32, arrow.Timestamp
	// or decimal128.Num. A bound of zero includes both signs, since engines disagree on whether -0 is below 0.
	// Both are nil for other types, if all values are null, and if one is NaN.
	Lower, Upper any
}

// Summary describes a column of the schema that is not nested. It is complete after Close.
func (t *TableWriter) Summary(f arrow.Field) Summary {
	i := slices.IndexFunc(t.leaves, func(l *leafColumn) bool { return len(l.Path) == 1 && l.Path[0] == f.Name })
	if i < 0 {
		return Summary{}
	}
	s := t.leaves[i].summary
	if s.nans > 0 || s.lower.IsNull() {
		return Summary{Nulls: s.nulls, NaNs: s.nans}
	}
	lower, upper := s.stored()
	return Summary{Nulls: s.nulls, Lower: arrowValue(f.Type, lower), Upper: arrowValue(f.Type, upper)}
}

func arrowValue(t arrow.DataType, v parquet.Value) any {
	switch t.ID() {
	case arrow.INT32:
		return v.Int32()
	case arrow.INT64:
		return v.Int64()
	case arrow.FLOAT32:
		return v.Float()
	case arrow.FLOAT64:
		return v.Double()
	case arrow.STRING:
		return string(v.ByteArray())
	case arrow.DATE32:
		return arrow.Date32(v.Int32())
	case arrow.TIMESTAMP:
		return arrow.Timestamp(v.Int64())
	case arrow.DECIMAL128:
		if v.Kind() != parquet.FixedLenByteArray {
			return decimal128.FromI64(v.Int64())
		}
		b := v.ByteArray()
		n := big.NewInt(int64(int8(b[0])))
		return decimal128.FromBigInt(n.Lsh(n, uint(8*len(b)-8)).Add(n, new(big.Int).SetBytes(b[1:])))
	}
	return nil
}

// summary is the Summary of a page, a chunk or a leaf.
type summary struct {
	nulls, nans  int64
	lower, upper parquet.Value // null: there are no values
	isCut        bool          // a bound of a page is
}

// summarize describes a page that has values, and so many with its nulls.
func summarize[T cmp.Ordered](values []T, count int, p *physical[T]) summary {
	s := summary{nulls: int64(count - len(values))}
	if len(values) == 0 {
		return s
	}
	lower, upper := p.bounds(values)
	if p.isNaN != nil && (p.isNaN(lower) || p.isNaN(upper)) { // NaN is beyond the infinities
		for _, v := range values {
			if p.isNaN(v) {
				s.nans++
			}
		}
	}
	s.lower, s.upper = p.value(lower), p.value(upper)
	s.isCut = s.lower.Kind() == parquet.ByteArray && max(len(s.lower.ByteArray()), len(s.upper.ByteArray())) == BoundBytes
	return s
}

func numberBounds(values []int64) (lower, upper int64) {
	lower, upper = values[0], values[0]
	for _, v := range values {
		lower, upper = min(lower, v), max(upper, v)
	}
	return lower, upper
}

// textBounds compares the first eight bytes as numbers, which settles it for most texts.
func textBounds(values []string) (lower, upper string) {
	lower, upper = values[0], values[0]
	lowest, highest := headOf(lower), headOf(upper)
	for _, v := range values {
		head := headOf(v)
		if head >= highest && v > upper {
			upper, highest = v, head
		} else if head <= lowest && v < lower {
			lower, lowest = v, head
		}
	}
	return lower, upper
}

func headOf(text string) (head uint64) {
	if len(text) >= 8 {
		return binary.BigEndian.Uint64([]byte(text[:8]))
	}
	for i := range len(text) {
		head |= uint64(text[i]) << (56 - 8*i)
	}
	return head
}

func (s *summary) add(more summary, t parquet.Type) {
	s.nulls, s.nans, s.isCut = s.nulls+more.nulls, s.nans+more.nans, s.isCut || more.isCut
	if more.lower.IsNull() {
		return
	}
	isBelow := func(a, b parquet.Value) bool {
		return t.Compare(a, b) < 0 || isZero(a) && isZero(b) && a.Uint64() > b.Uint64()
	}
	if s.lower.IsNull() || isBelow(more.lower, s.lower) {
		s.lower = more.lower
	}
	if s.upper.IsNull() || isBelow(s.upper, more.upper) {
		s.upper = more.upper
	}
}

// isZero reports whether v is the float 0 or -0.
func isZero(v parquet.Value) bool {
	return v.Kind() == parquet.Double && v.Double() == 0 || v.Kind() == parquet.Float && v.Float() == 0
}

// stored returns the bounds as Parquet wants them: with one zero of floats they include the other.
func (s *summary) stored() (lower, upper parquet.Value) {
	signed := func(v parquet.Value, sign float64) parquet.Value {
		switch zero := math.Copysign(0, sign); {
		case !isZero(v):
			return v
		case v.Kind() == parquet.Float:
			return parquet.FloatValue(float32(zero))
		default:
			return parquet.DoubleValue(zero)
		}
	}
	return signed(s.lower, -1), signed(s.upper, 1)
}

// setBounds gives a chunk its statistics. Every reader loads the footer, so it can't have long values.
// Engines disagree on the order of NaN, and would skip rows that match.
func (c *chunk) setBounds(pages parquet.ColumnIndexer) {
	s := &c.summary
	if c.Statistics.NullCount = s.nulls; s.nans > 0 || s.isCut || s.lower.IsNull() {
		return
	}
	lower, upper := s.stored()
	c.Statistics.MinValue, c.Statistics.MaxValue = lower.AppendBytes([]byte{}), upper.AppendBytes([]byte{})
	c.bounds = new(pages.ColumnIndex())
}
