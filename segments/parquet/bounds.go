package parquet

import (
	"encoding/binary"
	"math"
	"math/big"
	"math/bits"
	"slices"
	"unicode/utf8"

	"github.com/apache/arrow-go/v18/arrow"
	"github.com/apache/arrow-go/v18/arrow/decimal128"
	"github.com/parquet-go/parquet-go"
)

// BoundBytes is the length at which the texts of a Summary are cut.
const BoundBytes = 4 << 10

// pageBoundBytes is the length at which a bound in the page index is cut, if that leaves a bound.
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
	i := slices.IndexFunc(t.leaves, func(l *leafWriter) bool { return len(l.Path) == 1 && l.Path[0] == f.Name })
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

// summarize describes the values of a page, without its nulls.
func summarize(v *values, p *physical) (s summary) {
	if v.len() == 0 {
		return s
	}
	if v.isText() {
		lower, upper := textBounds(v)
		return summary{lower: p.text(lower), upper: p.text(upper), isCut: max(len(lower), len(upper)) >= BoundBytes}
	}
	lower, upper := numberBounds(v.numbers, p)
	if p.isNaN(lower) || p.isNaN(upper) { // NaN is beyond the infinities
		for _, n := range v.numbers {
			if p.isNaN(n) {
				s.nans++
			}
		}
	}
	s.lower, s.upper = p.number(lower), p.number(upper)
	return s
}

// summarizeEntries is summarize for some entries of a dictionary. It compares each entry once.
func (e *encoder) summarizeEntries(entries *values, indexes []int32, p *physical) summary {
	e.isUsed = append(e.isUsed[:0], make([]bool, entries.len())...)
	for _, i := range indexes {
		e.isUsed[i] = true
	}
	e.used = e.used[:0]
	for i, isUsed := range e.isUsed {
		if isUsed {
			e.used = append(e.used, int32(i))
		}
	}
	e.bounds.reset()
	e.bounds.addPicked(entries, e.used)
	s := summarize(&e.bounds, p)
	if s.nans > 0 { // which are counted by rows
		e.bounds.reset()
		e.bounds.addPicked(entries, indexes)
		s = summarize(&e.bounds, p)
	}
	return s
}

func numberBounds(numbers []int64, p *physical) (lower, upper int64) {
	lower, upper = math.MaxInt64, math.MinInt64
	for _, n := range numbers {
		n = p.ordered(n)
		lower, upper = min(lower, n), max(upper, n)
	}
	return p.ordered(lower), p.ordered(upper)
}

// textBounds compares the first 16 bytes as numbers, which settles it for most texts.
func textBounds(v *values) (lower, upper []byte) {
	lower, upper = v.text(0), v.text(0)
	lowest, highest := headOf(lower), headOf(upper)
	from := v.offsets[0]
	for _, end := range v.offsets[1:] {
		text := v.data[from:end]
		from = end
		head := headOf(text)
		if !head.isBelow(highest) && string(text) > string(upper) {
			upper, highest = text, head
		} else if !lowest.isBelow(head) && string(text) < string(lower) {
			lower, lowest = text, head
		}
	}
	return lower, upper
}

// head is the first 16 bytes of a text, padded with zeros.
type head struct{ high, low uint64 }

// headMasks has the bits that a text of each length has of a head.
var headMasks = func() (masks [17]head) {
	for n := range masks {
		masks[n] = head{^(math.MaxUint64 >> (8 * n)), ^(math.MaxUint64 >> (8 * max(n-8, 0)))}
	}
	return masks
}()

func headOf(text []byte) head {
	mask := &headMasks[min(len(text), 16)]
	if cap(text) < 16 {
		text = append(make([]byte, 0, 16), text...)
	}
	return head{binary.BigEndian.Uint64(text[:8]) & mask.high, binary.BigEndian.Uint64(text[8:16]) & mask.low}
}

func (h head) isBelow(other head) bool {
	_, borrow := bits.Sub64(h.low, other.low, 0)
	_, borrow = bits.Sub64(h.high, other.high, borrow)
	return borrow != 0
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
func (c *chunk) setBounds() {
	s := &c.summary
	if c.Statistics.NullCount = s.nulls; s.nans > 0 || s.isCut || s.lower.IsNull() {
		return
	}
	lower, upper := s.stored()
	c.Statistics.MinValue, c.Statistics.MaxValue = lower.AppendBytes([]byte{}), upper.AppendBytes([]byte{})
	c.bounds = new(c.indexer.ColumnIndex())
}

// pageBounds returns short bounds for values between two others. A text stays valid UTF-8, as the format demands. A value of a fixed
// length keeps it.
func pageBounds(lower, upper parquet.Value) (_, _ parquet.Value) {
	if lower.Kind() != parquet.ByteArray || upper.Kind() != parquet.ByteArray {
		return lower, upper
	}
	return parquet.ByteArrayValue(shortPrefix(lower.ByteArray())), parquet.ByteArrayValue(shortAbove(upper.ByteArray()))
}

// shortPrefix cuts a value, and a text between two characters.
func shortPrefix(value []byte) []byte {
	if len(value) <= pageBoundBytes {
		return value
	}
	end := pageBoundBytes
	for isText := utf8.Valid(value); isText && !utf8.RuneStart(value[end]); {
		end--
	}
	return value[:end]
}

// shortAbove returns a prefix of a long value whose last character or byte is raised. If none can be, it returns the value.
func shortAbove(value []byte) []byte {
	if len(value) <= pageBoundBytes {
		return value
	}
	isText := utf8.Valid(value)
	for prefix := shortPrefix(value); len(prefix) > 0; {
		last, size := rune(prefix[len(prefix)-1]), 1
		if isText {
			last, size = utf8.DecodeLastRune(prefix)
		}
		prefix = slices.Clip(prefix[:len(prefix)-size])
		if isText && utf8.ValidRune(last+1) {
			return utf8.AppendRune(prefix, last+1)
		}
		if !isText && last < 0xff {
			return append(prefix, byte(last+1))
		}
	}
	return value
}
