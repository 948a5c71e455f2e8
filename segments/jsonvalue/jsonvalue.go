// Package jsonvalue writes values of typed formats as JSON that keeps all of their digits.
package jsonvalue

import (
	"encoding/base64"
	"encoding/hex"
	"encoding/json/jsontext"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"
)

// The layouts of times. A local time has no zone.
const (
	Date      = time.DateOnly
	Local     = "2006-01-02T15:04:05.999999999"
	Timestamp = time.RFC3339Nano
)

// AppendTimeOfDay adds a time since midnight, as in "03:04:05.678". MySQL has times with more hours, and
// times below zero.
func AppendTimeOfDay(dst []byte, d time.Duration) []byte {
	dst = append(dst, '"')
	if d < 0 {
		dst, d = append(dst, '-'), -d
	}
	if d < 10*time.Hour {
		dst = append(dst, '0')
	}
	dst = strconv.AppendInt(dst, int64(d/time.Hour), 10)
	return append(time.Unix(0, int64(d%time.Hour)).UTC().AppendFormat(dst, ":04:05.999999999"), '"')
}

// BinarySuffix is the end of the name of a member whose bytes are not UTF-8.
const BinarySuffix = "_base64"

// AppendTime adds a time in UTC.
func AppendTime(dst []byte, t time.Time, layout string) []byte {
	const secondsPerDay = 24 * 60 * 60
	const first, end = -719468 * secondsPerDay, 2932897 * secondsPerDay // 0000-03-01 and 10000-01-01
	seconds := t.Unix()
	if seconds < first || seconds >= end || layout != Date && layout != Local && layout != Timestamp {
		return append(t.UTC().AppendFormat(append(dst, '"'), layout), '"')
	}

	// AppendFormat would take a twentieth of an import of rows that have one time each.
	const blank = `"0000-00-00T00:00:00.000000000`
	const dateEnd, secondsEnd = len(`"0000-00-00`), len(`"0000-00-00T00:00:00`)
	from := len(dst)
	dst = append(dst, blank...)
	text := (*[len(blank)]byte)(dst[from:])
	two := func(at int, n uint32) { text[at], text[at+1] = '0'+byte(n/10), '0'+byte(n%10) }
	year, month, day := dateOf(uint32(uint64(seconds-first) / secondsPerDay))
	two(1, year/100)
	two(3, year%100)
	two(6, month)
	two(9, day)
	if layout == Date {
		return append(dst[:from+dateEnd], '"')
	}
	clock := uint32(uint64(seconds-first) % secondsPerDay)
	two(12, clock/3600)
	two(15, clock/60%60)
	two(18, clock%60)
	length := secondsEnd
	if nanos := uint32(t.Nanosecond()); nanos > 0 {
		two(21, nanos/1e7)
		two(23, nanos/1e5%100)
		two(25, nanos/1e3%100)
		two(27, nanos/10%100)
		text[29] += byte(nanos % 10)
		for length = len(text); text[length-1] == '0'; {
			length--
		}
	}
	dst = dst[:from+length]
	if layout == Timestamp {
		dst = append(dst, 'Z')
	}
	return append(dst, '"')
}

// dateOf returns the date that is so many days after 0000-03-01. A year that begins in March has its leap day at its end.
func dateOf(days uint32) (year, month, day uint32) {
	const daysPer400Years, daysPer4Years = 146097, 1461
	century, dayOfCentury := (4*days+3)/daysPer400Years, (4*days+3)%daysPer400Years/4
	year, dayOfYear := 100*century+(4*dayOfCentury+3)/daysPer4Years, (4*dayOfCentury+3)%daysPer4Years/4
	month, day = (5*dayOfYear+2)/153+3, (5*dayOfYear+2)%153/5+1 // five months from March on have 153 days
	if month > 12 {
		return year + 1, month - 12, day
	}
	return year, month, day
}

// AppendText adds a text.
func AppendText(dst []byte, text string) []byte {
	dst, _ = jsontext.AppendQuote(dst, text)
	return dst
}

// AppendBytes adds bytes as text, or as base64 if they are not UTF-8.
func AppendBytes(dst, b []byte) (_ []byte, isText bool) {
	if utf8.Valid(b) {
		dst, _ = jsontext.AppendQuote(dst, b)
		return dst, true
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, '"'), b), '"'), false
}

// AppendUUID adds an id of 16 bytes.
func AppendUUID(dst, b []byte) []byte {
	dst = hex.AppendEncode(append(dst, '"'), b[:4])
	for _, part := range [...][]byte{b[4:6], b[6:8], b[8:10], b[10:]} {
		dst = hex.AppendEncode(append(dst, '-'), part)
	}
	return append(dst, '"')
}

// AppendFloat adds a number with the fewest digits that name it. JSON has no infinite ones, so they
// are text.
func AppendFloat(dst []byte, f float64, bits int) []byte {
	switch {
	case math.IsNaN(f):
		return append(dst, `"NaN"`...)
	case math.IsInf(f, 1):
		return append(dst, `"Infinity"`...)
	case math.IsInf(f, -1):
		return append(dst, `"-Infinity"`...)
	}
	layout := byte('f')
	if size := math.Abs(f); size != 0 && (size < 1e-6 || size >= 1e21) {
		layout = 'e'
	}
	return strconv.AppendFloat(dst, f, layout, -1, bits)
}

// Unscaled returns the number of a decimal's bytes: big-endian, in two's complement.
func Unscaled(b []byte) *big.Int {
	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}
	return n
}

// AppendDecimal adds n with scale digits after its point, as in 12.30.
func AppendDecimal(dst []byte, n *big.Int, scale int) []byte {
	if n.Sign() < 0 {
		dst = append(dst, '-')
	}
	digits := new(big.Int).Abs(n).String()
	if scale < 0 || scale > 100 {
		return fmt.Appendf(dst, "%se%d", digits, -scale)
	}
	digits = strings.Repeat("0", max(0, scale+1-len(digits))) + digits
	dst = append(dst, digits[:len(digits)-scale]...)
	if scale > 0 {
		dst = append(append(dst, '.'), digits[len(digits)-scale:]...)
	}
	return dst
}
