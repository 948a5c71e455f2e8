package values

import (
	"encoding/binary"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/go-mysql-org/go-mysql/mysql"
)

// go-mysql can decode row images too. But it allocates for each value, and spells some values of JSON columns unlike the server.

// Image is the form of the row images of a table: a bitmap of the nulls, and then the other values.
type Image struct {
	fields []field

	types []byte // as the log has them
	meta  []uint16
}

// field is the form of one column.
type field struct {
	kind   byte // a type of the log; for a string its real type
	size   int  // of the value, or of its length if isLong
	isLong bool

	digits, scale int // of a decimal; scale also of a time
}

// ErrImage says that a row image cannot be read.
var ErrImage = errors.New("a row image does not fit its description")

var fixedSizes = map[byte]int{
	mysql.MYSQL_TYPE_TINY: 1, mysql.MYSQL_TYPE_SHORT: 2, mysql.MYSQL_TYPE_INT24: 3, mysql.MYSQL_TYPE_LONG: 4, mysql.MYSQL_TYPE_LONGLONG: 8,
	mysql.MYSQL_TYPE_FLOAT: 4, mysql.MYSQL_TYPE_DOUBLE: 8, mysql.MYSQL_TYPE_YEAR: 1, mysql.MYSQL_TYPE_DATE: 3,
	mysql.MYSQL_TYPE_TIME2: 3, mysql.MYSQL_TYPE_TIMESTAMP2: 4, mysql.MYSQL_TYPE_DATETIME2: 5,
}

// NewImage takes the description of a table in the log. It returns nil if a type is unknown.
func NewImage(types []byte, meta []uint16) *Image {
	m := &Image{types: slices.Clone(types), meta: slices.Clone(meta)}
	for i, kind := range types {
		f := field{kind: kind, size: fixedSizes[kind]}
		high, low := int(meta[i]>>8), int(meta[i]&0xff)
		switch kind {
		case mysql.MYSQL_TYPE_TIME2, mysql.MYSQL_TYPE_TIMESTAMP2, mysql.MYSQL_TYPE_DATETIME2:
			f.size, f.scale = f.size+(low+1)/2, low
		case mysql.MYSQL_TYPE_NEWDECIMAL:
			f.size, f.digits, f.scale = decimalBytes(high-low)+decimalBytes(low), high, low
		case mysql.MYSQL_TYPE_BIT:
			f.size = high + (low+7)/8
		case mysql.MYSQL_TYPE_VARCHAR:
			f.size, f.isLong = 1+min(high, 1), true
		case mysql.MYSQL_TYPE_BLOB, mysql.MYSQL_TYPE_JSON, mysql.MYSQL_TYPE_GEOMETRY, mysql.MYSQL_TYPE_VECTOR:
			f.size, f.isLong = low, true
		case mysql.MYSQL_TYPE_STRING:
			const lengthBits = 0x30 // of the real type; they are inverted for more than 255 bytes
			f.kind, f.size = byte(high|lengthBits), low
			if f.kind == mysql.MYSQL_TYPE_STRING {
				f.size, f.isLong = 1+min(^high&lengthBits, 1), true
			}
		}
		if f.size <= 0 || f.scale > 38 {
			return nil
		}
		m.fields = append(m.fields, f)
	}
	return m
}

// Is reports whether the image has a description. m can be nil.
func (m *Image) Is(types []byte, meta []uint16) bool {
	return m != nil && slices.Equal(m.types, types) && slices.Equal(m.meta, meta)
}

// Width returns the number of columns.
func (m *Image) Width() int { return len(m.fields) }

var integerKinds = map[string]byte{
	"tinyint": mysql.MYSQL_TYPE_TINY, "smallint": mysql.MYSQL_TYPE_SHORT, "mediumint": mysql.MYSQL_TYPE_INT24, "int": mysql.MYSQL_TYPE_LONG,
	"bigint": mysql.MYSQL_TYPE_LONGLONG,
}

var kindsOf = map[family][]byte{
	bits: {mysql.MYSQL_TYPE_BIT}, years: {mysql.MYSQL_TYPE_YEAR}, decimals: {mysql.MYSQL_TYPE_NEWDECIMAL},
	floats: {mysql.MYSQL_TYPE_FLOAT}, doubles: {mysql.MYSQL_TYPE_DOUBLE}, dates: {mysql.MYSQL_TYPE_DATE},
	datetimes: {mysql.MYSQL_TYPE_DATETIME2}, timestamps: {mysql.MYSQL_TYPE_TIMESTAMP2}, times: {mysql.MYSQL_TYPE_TIME2},
	texts:    {mysql.MYSQL_TYPE_STRING, mysql.MYSQL_TYPE_VARCHAR, mysql.MYSQL_TYPE_BLOB},
	binaries: {mysql.MYSQL_TYPE_STRING}, uuids: {mysql.MYSQL_TYPE_STRING}, addresses: {mysql.MYSQL_TYPE_STRING},
	blobs: {mysql.MYSQL_TYPE_VARCHAR, mysql.MYSQL_TYPE_BLOB, mysql.MYSQL_TYPE_GEOMETRY, mysql.MYSQL_TYPE_VECTOR},
	enums: {mysql.MYSQL_TYPE_ENUM}, sets: {mysql.MYSQL_TYPE_SET}, documents: {mysql.MYSQL_TYPE_JSON},
}

// Fits reports whether the column with an index can be of a type.
func (m *Image) Fits(at int, c *Column) bool {
	if at >= len(m.fields) {
		return false
	}
	kind := m.fields[at].kind
	return slices.Contains(kindsOf[c.family], kind) || kind == integerKinds[c.name]
}

// Cut sets row to the bytes of each column in the first image of data, and returns the other images. A null is nil.
func (m *Image) Cut(data []byte, row [][]byte) (rest []byte, _ error) {
	at := (len(m.fields) + 7) / 8
	if len(data) < at {
		return nil, ErrImage
	}
	for i := range m.fields {
		if data[i/8]&(1<<(i%8)) != 0 {
			row[i] = nil
			continue
		}
		f := &m.fields[i]
		end := at + f.size
		if f.isLong && end <= len(data) {
			at, end = end, end+int(littleEndian(data[at:end]))
		}
		if end > len(data) {
			return nil, ErrImage
		}
		row[i], at = data[at:end], end
	}
	return data[at:], nil
}

func littleEndian(data []byte) (n uint64) {
	for i, b := range data {
		n |= uint64(b) << (8 * i)
	}
	return n
}

func bigEndian(data []byte) (n uint64) {
	for _, b := range data {
		n = n<<8 | uint64(b)
	}
	return n
}

// MayHideLabels reports whether the catalog may not tell some labels of the column.
func (c *Column) MayHideLabels() bool {
	return (c.family == enums || c.family == sets) && (len(c.labels) == 0 || slices.Contains(c.hides, true))
}

// ErrLabel says that only a scan can tell the label of a value.
var ErrLabel = errors.New("the catalog does not tell the label of a value")

// Cell returns the cell of a value that Cut has found in the column with an index. It may lie in *room, which the caller can reuse afterwards.
func (m *Image) Cell(at int, c *Column, value []byte, room *[]byte) (cell []byte, err error) {
	if value == nil || c.family == texts || c.family == blobs {
		return value, nil
	}
	if *room == nil {
		*room = make([]byte, 0, 64) // an empty cell is not nil
	}
	f, dst := &m.fields[at], (*room)[:0]
	switch c.family {
	case integers:
		unused := 64 - 8*len(value)
		if c.isUnsigned {
			dst = strconv.AppendUint(dst, littleEndian(value), 10)
		} else {
			dst = strconv.AppendInt(dst, int64(littleEndian(value)<<unused)>>unused, 10)
		}
	case bits:
		dst = strconv.AppendUint(dst, bigEndian(value), 10)
	case years:
		dst = strconv.AppendUint(dst, min(uint64(value[0]), 1)*1900+uint64(value[0]), 10)
	case decimals:
		dst = appendDecimal(dst, value, f.digits, f.scale)
	case floats:
		dst = strconv.AppendFloat(dst, float64(math.Float32frombits(binary.LittleEndian.Uint32(value))), 'e', -1, 64)
	case doubles:
		dst = strconv.AppendFloat(dst, math.Float64frombits(binary.LittleEndian.Uint64(value)), 'e', -1, 64)
	case dates:
		n := littleEndian(value)
		dst = appendDate(dst, n>>9, n>>5&15, n&31)
	case datetimes:
		dst = appendFraction(appendPackedDatetime(dst, bigEndian(value[:5])-1<<39), microsOf(bigEndian(value[5:]), len(value)-5), f.scale)
	case timestamps:
		dst = appendUnixTime(dst, bigEndian(value[:4]), microsOf(bigEndian(value[4:]), len(value)-4), f.scale)
	case times:
		dst = appendStoredTime(dst, value, f.scale)
	case binaries, uuids, addresses: // the log drops zeros at the end
		dst = append(append(dst, value...), make([]byte, max(c.width-len(value), 0))...)
	case enums, sets:
		dst, err = c.appendLabels(dst, littleEndian(value))
	case documents:
		dst, err = appendBinaryJSON(dst, value)
	}
	*room = dst
	return dst, err
}

// appendLabels takes the number of an enum's label from 1 on, or the bits of a set.
func (c *Column) appendLabels(dst []byte, number uint64) ([]byte, error) {
	isKnown := func(i uint64) bool { return i < uint64(len(c.labels)) && !c.hides[i] }
	if c.family == enums && number > 0 {
		if !isKnown(number - 1) {
			return dst, ErrLabel
		}
		return append(dst, c.labels[number-1]...), nil
	}
	for i := uint64(0); number != 0; i, number = i+1, number>>1 {
		switch {
		case number&1 == 0:
			continue
		case !isKnown(i):
			return dst, ErrLabel
		case len(dst) > 0:
			dst = append(dst, ',')
		}
		dst = append(dst, c.labels[i]...)
	}
	return dst, nil
}

// A decimal is stored in groups of nine digits, outwards from its point. Its first bit is set if it is not negative, and otherwise all bits
// are inverted.
const groupDigits = 9

func decimalBytes(digits int) int { return digits/groupDigits*4 + (digits%groupDigits+1)/2 }

func appendDecimal(dst, value []byte, digits, scale int) []byte {
	var invert byte
	if value[0]&0x80 == 0 {
		invert, dst = 0xff, append(dst, '-')
	}
	from, sign := len(dst), byte(0x80)
	group := func(digits int) {
		var n uint64
		for range decimalBytes(digits) {
			n, value, sign = n<<8|uint64(value[0]^invert^sign), value[1:], 0
		}
		dst = appendDigits(dst, n, digits)
	}
	dst = append(dst, '0')
	group((digits - scale) % groupDigits)
	for range (digits - scale) / groupDigits {
		group(groupDigits)
	}
	zeros := 0
	for from+zeros < len(dst)-1 && dst[from+zeros] == '0' {
		zeros++
	}
	dst = append(dst[:from], dst[from+zeros:]...)
	if scale > 0 {
		dst = append(dst, '.')
	}
	for range scale / groupDigits {
		group(groupDigits)
	}
	group(scale % groupDigits)
	return dst
}

// appendDigits adds the last so many digits of a number.
func appendDigits(dst []byte, n uint64, digits int) []byte {
	dst = append(dst, "000000000"[:digits]...)
	for i := 1; i <= digits; i, n = i+1, n/10 {
		dst[len(dst)-i] += byte(n % 10)
	}
	return dst
}

func appendDate(dst []byte, year, month, day uint64) []byte {
	dst = append(appendDigits(dst, year, 4), '-')
	dst = append(appendDigits(dst, month, 2), '-')
	return appendDigits(dst, day, 2)
}

func appendClock(dst []byte, hour, minute, second uint64) []byte {
	dst = append(appendDigits(dst, hour, 2+int(min(hour/100, 1))), ':')
	dst = append(appendDigits(dst, minute, 2), ':')
	return appendDigits(dst, second, 2)
}

// appendPackedClock takes ten bits of hours, and six each of minutes and seconds.
func appendPackedClock(dst []byte, n uint64) []byte { return appendClock(dst, n>>12, n>>6&63, n&63) }

// appendPackedDate takes the year times 13 plus the month, and then five bits of days and 17 of a clock.
func appendPackedDate(dst []byte, n uint64) []byte {
	return appendDate(dst, n>>22/13, n>>22%13, n>>17&31)
}

func appendPackedDatetime(dst []byte, n uint64) []byte {
	return appendPackedClock(append(appendPackedDate(dst, n), ' '), n&(1<<17-1))
}

// microsOf takes a fraction that is stored in so many bytes, with two digits in each.
func microsOf(fraction uint64, bytes int) uint64 {
	return fraction * [...]uint64{0, 10_000, 100, 1}[min(bytes, 3)]
}

func appendFraction(dst []byte, micros uint64, scale int) []byte {
	if scale == 0 {
		return dst
	}
	dst = appendDigits(append(dst, '.'), micros, 6)
	return dst[:len(dst)-6+min(scale, 6)]
}

func appendUnixTime(dst []byte, seconds, micros uint64, scale int) []byte {
	if seconds == 0 && micros == 0 {
		return appendFraction(appendPackedDatetime(dst, 0), 0, scale)
	}
	year, month, day := time.Unix(int64(seconds), 0).UTC().Date()
	dst = append(appendDate(dst, uint64(year), uint64(month), uint64(day)), ' ')
	return appendFraction(appendClock(dst, seconds/3600%24, seconds/60%60, seconds%60), micros, scale)
}

// appendStoredTime takes a TIME, which is one number with a bias: a packed clock in three bytes, and then the fraction.
func appendStoredTime(dst, value []byte, scale int) []byte {
	n, fractionBits := int64(bigEndian(value))-1<<(8*len(value)-1), 8*(len(value)-3)
	if n < 0 {
		dst, n = append(dst, '-'), -n
	}
	return appendFraction(appendPackedClock(dst, uint64(n>>fractionBits)), microsOf(uint64(n)&(1<<fractionBits-1), len(value)-3), scale)
}
