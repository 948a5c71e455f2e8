package keyspell

import (
	"bytes"
	"strconv"
	"time"

	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

// stamp is a date or a timestamp, cut into what programs write differently.
type stamp struct {
	date, separator, clock, fraction, zone []byte // of a date all but the first are empty
}

// dateOnly is the Time of a part that has dates.
const dateOnly = "date"

// fits reports whether a text begins with a form, in which 0 is any digit, and T also a space.
func fits(text []byte, form string) bool {
	for i := range len(form) {
		if i == len(text) {
			return false
		}
		if c, want := text[i], form[i]; c != want && !(want == '0' && c-'0' < 10) && !(want == 'T' && c == ' ') {
			return false
		}
	}
	return true
}

func stampOf(text []byte) (s stamp, ok bool) {
	const date, clock = "0000-00-00", "T00:00:00"
	if !fits(text, date+clock) {
		return stamp{date: text}, len(text) == len(date) && fits(text, date)
	}
	rest := text[len(date):]
	s = stamp{date: text[:len(date)], separator: rest[:1], clock: rest[1:len(clock)], zone: rest[len(clock):]}
	if after, found := bytes.CutPrefix(s.zone, []byte(".")); found {
		s.zone = bytes.TrimLeft(after, "0123456789")
		s.fraction = after[:len(after)-len(s.zone)]
	}
	return s, isUTC(string(s.zone)) || offsetLayout(s.zone) != ""
}

func isUTC(zone string) bool {
	return zone == "" || zone == "Z" || zone == "+00" || zone == "+00:00" || zone == "+0000" || zone == " UTC"
}

// offsetLayout returns the layout of an offset from UTC, or "".
func offsetLayout(zone []byte) string {
	for _, form := range [...][2]string{{"00", "-07"}, {"0000", "-0700"}, {"00:00", "-07:00"}} {
		if len(zone) == len(form[1]) && (zone[0] == '+' || zone[0] == '-') && fits(zone[1:], form[0]) {
			return form[1]
		}
	}
	return ""
}

// setTime notes how a value writes its time, if it is one. cutsZeros says that its format ends no fraction with 0.
func (p *part) setTime(text []byte, cutsZeros bool) {
	s, ok := stampOf(text)
	if !ok {
		return
	}
	if p.Time = string(s.separator) + string(s.zone); s.clock == nil {
		p.Time = dateOnly
	}
	isPadded := bytes.HasSuffix(s.fraction, []byte("0"))
	if n := len(s.fraction); n <= maxDigits && (isPadded || !cutsZeros && n%3 == 0) {
		p.Digits = n
	}
	// .123 may be followed by .120 or by .12, and an offset may change in summer.
	p.IsUnsure = p.Digits > 0 && !isPadded || !isUTC(string(s.zone))
}

// appendTime adds a time as the part writes it, and all else as it is. The format of the first key keeps its dates, fractions
// and offsets, since older programs write them so.
func (p *part) appendTime(dst, text []byte, isForeign bool) []byte {
	if p.Time == "" {
		return append(dst, text...)
	}
	s, ok := stampOf(text)
	zone := p.Time[1:]
	areUTC := isUTC(string(s.zone)) && isUTC(zone)
	switch {
	case !ok, !isForeign && (s.clock == nil || !areUTC):
		return append(dst, text...)
	case p.Time == dateOnly && string(s.clock) == "00:00:00" && isZero(s.fraction) && isUTC(string(s.zone)):
		return append(dst, s.date...)
	case p.Time == dateOnly:
		return append(dst, text...)
	case s.clock == nil:
		s.clock = midnight
	case !areUTC:
		t, err := time.Parse(time.DateOnly+time.TimeOnly, string(s.date)+string(s.clock))
		if err != nil {
			return append(dst, text...)
		}
		t = t.Add(offsetOf([]byte(zone)) - offsetOf(s.zone))
		s.date, s.clock = t.AppendFormat(nil, time.DateOnly), t.AppendFormat(nil, time.TimeOnly)
	}
	zeros := 0
	if isForeign {
		s.fraction = bytes.TrimRight(s.fraction, "0")
		zeros = max(0, p.Digits-len(s.fraction))
	}
	if dst = append(append(append(dst, s.date...), p.Time[0]), s.clock...); len(s.fraction)+zeros > 0 {
		dst = appendZeros(append(append(dst, '.'), s.fraction...), zeros)
	}
	return append(dst, zone...)
}

// readDays makes a date of the days since 1970, as Debezium sends one without its schema.
func (p *part) readDays(v *value) bool {
	const first, last = -719162, 2932896 // the years 1 to 9999
	days, err := strconv.Atoi(string(v.text))
	if p.Time != dateOnly || err != nil || days < first || days > last {
		return false
	}
	v.text, v.isString = time.Unix(0, 0).UTC().AddDate(0, 0, days).AppendFormat(nil, time.DateOnly), true
	return true
}

// readEpoch makes a timestamp of the milliseconds, microseconds or nanoseconds since 1970. Their size shows the unit only if
// the time is not far from the present.
func (p *part) readEpoch(v *value) bool {
	n, err := strconv.ParseInt(string(v.text), 10, 64)
	if p.Time == dateOnly || err != nil {
		return false
	}
	for _, t := range [...]time.Time{time.UnixMilli(n), time.UnixMicro(n), time.Unix(0, n)} {
		if t = t.UTC(); 1990 <= t.Year() && t.Year() < 2100 {
			v.text, v.isString = t.AppendFormat(nil, jsonvalue.Local), true
			return true
		}
	}
	return false
}

var midnight = []byte("00:00:00")

func offsetOf(zone []byte) time.Duration {
	t, _ := time.Parse(offsetLayout(zone), string(zone)) // the others are UTC
	_, seconds := t.Zone()
	return time.Duration(seconds) * time.Second
}
