package pgtype

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/value/shred"
)

// A copy fetches the common types in their binary form, which saves the server more than half of its work. The text of a value stays its
// definition: AppendText makes it of the binary form, and Column.AddAll adds what AppendJSON would make of that text.

// form is the binary form of a type; see the send functions in the source of Postgres.
type form uint8

const (
	noForm form = iota
	boolForm
	integerForm
	floatForm
	numericForm
	dateForm
	timestampForm
	byteaForm
	uuidForm
)

// binaryForms has the forms by the OIDs of their types, and their sizes if these are fixed.
var binaryForms = map[uint32]binaryForm{
	16: {boolForm, 1}, 17: {byteaForm, 0}, 20: {integerForm, 8}, 21: {integerForm, 2}, 23: {integerForm, 4}, 700: {floatForm, 4}, 701: {floatForm, 8},
	1700: {numericForm, 0}, 1082: {dateForm, 4}, 1114: {timestampForm, 8}, 1184: {timestampForm, 8}, 2950: {uuidForm, 16},
}

type binaryForm struct {
	form form
	size int
}

// HasBinaryForm reports whether AppendText knows the type.
func (t *Type) HasBinaryForm() bool { return t.binary.form != noForm }

// IsInteger reports whether the type is smallint, integer or bigint.
func (t *Type) IsInteger() bool { return t.binary.form == integerForm }

// ErrBinary says that bytes are no value of their type.
var ErrBinary = errors.New("a value does not have the binary form of its type")

var big = binary.BigEndian

func (t *Type) isWellFormed(value []byte) bool {
	if t.binary.form != numericForm {
		return t.binary.size == 0 || len(value) == t.binary.size
	}
	if len(value) < numericHeadBytes || len(value) != numericHeadBytes+2*int(big.Uint16(value)) {
		return false
	}
	for at := numericHeadBytes; at < len(value); at += 2 {
		if big.Uint16(value[at:]) >= 10000 {
			return false
		}
	}
	hasLeadingZero := len(value) > numericHeadBytes && big.Uint16(value[numericHeadBytes:]) == 0
	isZeroWithWeight := len(value) == numericHeadBytes && int16(big.Uint16(value[2:])) > 0
	return !hasLeadingZero && !isZeroWithWeight
}

// AppendText adds a text of a value in binary form, of which AppendJSON makes the same as of the text that Postgres writes.
func (t *Type) AppendText(dst, value []byte) ([]byte, error) {
	if !t.isWellFormed(value) {
		return nil, ErrBinary
	}
	switch t.binary.form {
	case boolForm:
		return append(dst, "ft"[min(value[0], 1)]), nil
	case integerForm:
		return shred.AppendInteger(dst, integerOf(value)), nil
	case floatForm:
		if len(value) == 4 {
			return strconv.AppendFloat(dst, float64(math.Float32frombits(big.Uint32(value))), 'e', -1, 32), nil
		}
		return strconv.AppendFloat(dst, math.Float64frombits(big.Uint64(value)), 'e', -1, 64), nil
	case numericForm:
		return appendNumeric(dst, value), nil
	case dateForm, timestampForm:
		return t.appendTimeText(dst, value), nil
	case byteaForm:
		return hex.AppendEncode(append(dst, `\x`...), value), nil
	}
	return appendUUID(dst, value), nil
}

func integerOf(value []byte) int64 {
	switch len(value) {
	case 2:
		return int64(int16(big.Uint16(value)))
	case 4:
		return int64(int32(big.Uint32(value)))
	}
	return int64(big.Uint64(value))
}

// uuidBytes is the length of the text of a UUID.
const uuidBytes = 36

func appendUUID(dst, value []byte) []byte {
	dst = slices.Grow(dst, uuidBytes)
	text, little := (*[uuidBytes]byte)(dst[len(dst):][:uuidBytes]), binary.LittleEndian
	second, third := hexDigits(value[4:]), hexDigits(value[8:])
	little.PutUint64(text[:], hexDigits(value))
	little.PutUint32(text[9:], uint32(second))
	little.PutUint32(text[14:], uint32(second>>32))
	little.PutUint32(text[19:], uint32(third))
	little.PutUint32(text[24:], uint32(third>>32))
	little.PutUint64(text[28:], hexDigits(value[12:]))
	text[8], text[13], text[18], text[23] = '-', '-', '-', '-'
	return dst[:len(dst)+len(text)]
}

// hexDigits returns the digits of the first four bytes, the first digit in the lowest byte.
func hexDigits(b []byte) uint64 {
	const ones = 0x0101010101010101
	spread := uint64(binary.LittleEndian.Uint32(b))
	spread = (spread | spread<<16) & 0x0000FFFF0000FFFF
	spread = (spread | spread<<8) & 0x00FF00FF00FF00FF
	nibbles := (spread>>4 | spread<<8) & (ones * 0x0F)
	letters := (nibbles + ones*6) >> 4 & ones
	return nibbles + ones*'0' + letters*('a'-'0'-10)
}

// Dates count days and timestamps microseconds from the year 2000. The lowest and the highest number are infinite.
const (
	epochSeconds  = 946_684_800
	secondsPerDay = 24 * 60 * 60

	firstDay, lastDay = -730_119, 2_921_939 // of the years 1 to 9999
)

func timestampOf(micros int64) time.Time {
	return time.Unix(epochSeconds+micros/1e6, micros%1e6*1000)
}

func (t *Type) appendTimeText(dst, value []byte) []byte {
	n := integerOf(value)
	highest := int64(1)<<(8*len(value)-1) - 1
	switch n {
	case highest:
		return append(dst, "infinity"...)
	case -highest - 1:
		return append(dst, "-infinity"...)
	}
	at, layout := timestampOf(n).UTC(), "-01-02 15:04:05.999999"
	if t.binary.form == dateForm {
		at, layout = time.Unix(epochSeconds+n*secondsPerDay, 0).UTC(), "-01-02"
	}
	year, era := at.Year(), ""
	if year < 1 {
		year, era = 1-year, " BC"
	}
	dst = at.AppendFormat(fmt.Appendf(dst, "%04d", year), layout)
	if t.Declared.Kind == declared.Timestamp {
		dst = append(dst, "+00"...)
	}
	return append(dst, era...)
}

// A numeric is four numbers of 16 bits, and then its digits in base 10000: how many these are, the power of the first, the sign,
// and how many decimals are shown.
const (
	numericHeadBytes = 8
	numericNegative  = 0x4000
)

var numericWords = map[uint16]string{0xC000: "NaN", 0xD000: "Infinity", 0xF000: "-Infinity"}

// numericDigit returns the digit of a numeric that stands for a power of 10000.
func numericDigit(value []byte, power int) uint64 {
	at := numericHeadBytes + 2*(int(int16(big.Uint16(value[2:])))-power)
	if at < numericHeadBytes || at >= len(value) {
		return 0
	}
	return uint64(big.Uint16(value[at:]))
}

func appendNumeric(dst, value []byte) []byte {
	weight, sign, scale := int(int16(big.Uint16(value[2:]))), big.Uint16(value[4:]), int(big.Uint16(value[6:]))
	if word, ok := numericWords[sign]; ok {
		return append(dst, word...)
	}
	if sign == numericNegative {
		dst = append(dst, '-')
	}
	appendDigit := func(power int) {
		n := numericDigit(value, power)
		dst = append(dst, '0'+byte(n/1000), '0'+byte(n/100%10), '0'+byte(n/10%10), '0'+byte(n%10))
	}
	dst = strconv.AppendUint(dst, numericDigit(value, max(weight, 0)), 10)
	for power := weight - 1; power >= 0; power-- {
		appendDigit(power)
	}
	if scale == 0 {
		return dst
	}
	dst = append(dst, '.')
	end := len(dst) + scale
	for power := -1; len(dst) < end; power-- {
		appendDigit(power)
	}
	return dst[:end]
}

// shortNumeric returns the digits and the scale of a finite numeric that has at most 16 digits with those of its base.
func shortNumeric(value []byte) (digits int64, scale uint8, ok bool) {
	weight, sign, shown := int(int16(big.Uint16(value[2:]))), big.Uint16(value[4:]), int(big.Uint16(value[6:]))
	lowest := -(shown + 3) / 4
	if sign&^numericNegative != 0 || max(weight, 0)-lowest >= 4 {
		return 0, 0, false
	}
	var n uint64
	for power := weight; power >= lowest; power-- {
		n = 10000*n + numericDigit(value, power)
	}
	for range -4*lowest - shown {
		n /= 10
	}
	if sign == numericNegative {
		return -int64(n), uint8(shown), n > 0
	}
	return int64(n), uint8(shown), true
}
