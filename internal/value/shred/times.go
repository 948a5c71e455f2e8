package shred

import (
	"time"

	"github.com/ledgerfold/ledgerfold/segments/jsonvalue"
)

const secondsPerDay = 24 * 60 * 60

// calendar remembers the text of the last day, which most times share with their neighbours.
type calendar struct {
	day  int64
	text []byte // in quotes; empty before the first day
}

func (c *calendar) dateOf(day int64) []byte {
	if len(c.text) == 0 || day != c.day {
		c.day, c.text = day, jsonvalue.AppendTime(c.text[:0], time.Unix(day*secondsPerDay, 0), jsonvalue.Date)
	}
	return c.text[1 : len(c.text)-1]
}

// AddDate adds a day since 1970 as jsonvalue.AppendTime writes it.
func (m *Member) AddDate(day int32) { m.AddText(m.calendar.dateOf(int64(day))) }

// AddTimestamp adds a time, with or without the zone UTC, as jsonvalue.AppendTime writes it.
func (m *Member) AddTimestamp(t time.Time, hasZone bool) {
	const first, last = -62167219200, 253402300799 // the years 0 to 9999
	seconds := t.Unix()
	if seconds < first || seconds > last {
		layout := jsonvalue.Local
		if hasZone {
			layout = jsonvalue.Timestamp
		}
		m.room = jsonvalue.AppendTime(m.room[:0], t, layout)
		m.AddJSON(m.room)
		return
	}
	sinceFirst := uint64(seconds - first)
	ofDay := uint32(sinceFirst % secondsPerDay)
	if !m.continues(Text) {
		m.use(Text, 0)
	}
	text := m.vector.textRoom()
	*(*[len(time.DateOnly)]byte)(text[:]) = [len(time.DateOnly)]byte(m.calendar.dateOf(int64(sinceFirst/secondsPerDay) + first/secondsPerDay))
	text[10] = 'T'
	// The digits of hh0mm0ss, with colons added to the zeros.
	clock := uint64(ofDay/3600*1_000_000 + ofDay/60%60*1000 + ofDay%60)
	little.PutUint64(text[11:], eightDigits(clock)|0x30303A30303A3030)
	n := len(time.DateTime)
	if nanos := uint64(t.Nanosecond()); nanos > 0 {
		text[n], text[n+9] = '.', '0'+byte(nanos%10)
		little.PutUint64(text[n+1:], eightDigits(nanos/10)|0x3030303030303030)
		for n += len(".123456789"); text[n-1] == '0'; {
			n--
		}
	}
	if hasZone {
		text[n] = 'Z'
		n++
	}
	if m.checked == len(m.vector.data) {
		m.checked += n // a time has no special bytes
	}
	m.vector.endText(n)
	m.rows++
}
