package eventtime

import (
	"time"

	"github.com/ledgerfold/ledgerfold/segments"
)

// parseUsual reads the times that most files have, several times as fast as package time: a date, T or a space, a time with seconds and up
// to nine decimals, and nothing, Z, +00 or +00:00. Neighbours mostly share their date.
func (p *Parser) parseUsual(text []byte) (at segments.Instant, ok bool) {
	if len(text) < len(time.DateTime) || (text[10] != 'T' && text[10] != ' ') || text[13] != ':' || text[16] != ':' {
		return at, false
	}
	if date := [len(time.DateOnly)]byte(text); date != p.lastDate || date[0] == 0 {
		day, err := time.Parse(time.DateOnly, string(date[:]))
		if err != nil {
			return at, false
		}
		p.lastDate, p.midnight = date, day.Unix()
	}
	hour, minute, second := twoDigits(text[11:]), twoDigits(text[14:]), twoDigits(text[17:])
	if hour > 23 || minute > 59 || second > 59 {
		return at, false
	}

	rest, nanos := text[len(time.DateTime):], int64(0)
	if len(rest) > 1 && rest[0] == '.' && rest[1]-'0' <= 9 {
		unit := int64(time.Second)
		for rest = rest[1:]; len(rest) > 0 && rest[0]-'0' <= 9 && unit > 1; rest = rest[1:] {
			unit /= 10
			nanos += int64(rest[0]-'0') * unit
		}
	}
	switch string(rest) {
	case "", "Z", "+00:00":
	case "+00":
		if text[10] == 'T' {
			return at, false
		}
	default:
		return at, false
	}
	seconds := p.midnight + hour*3600 + minute*60 + second
	return segments.Instant{Millis: segments.Millis(seconds*1000 + nanos/segments.NanosPerMilli), Nanos: int32(nanos % segments.NanosPerMilli)}, true
}

// twoDigits returns 100 if a text does not begin with two digits.
func twoDigits(text []byte) int64 {
	tens, ones := text[0]-'0', text[1]-'0'
	if tens > 9 || ones > 9 {
		return 100
	}
	return int64(10*tens + ones)
}
