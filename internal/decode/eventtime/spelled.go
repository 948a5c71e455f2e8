package eventtime

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/internal/util/option"
)

// A time is cut into its date, its time of day and its zone, which combine freely. Package time reads and checks each.
var (
	clockForm = lazy.Regexp(`(?i)^(.+?)(?:,? at |[ T_:,-]+)(\d\d?):(\d\d)(?::(\d\d(?:[.,]\d+)?))? ?(?:([AP])\.?M\b\.?)? ?(.*?)( ?\b\d{4})??$`)
	basicForm = lazy.Regexp(`(?i)^(\d{8}|\d{4}-\d\d-\d\d)[T _-](\d\d)[.-]?(\d\d)(?:[.-]?(\d\d(?:[.,]\d+)?))?() ?([Z+-].*|UTC)?()$`)
	zoneForm  = lazy.Regexp(`(?i)^(?:Z|(?:UTC|GMT)? ?([+-])(\d\d?)(?::?([0-5]\d))?)(?: [A-Z]{3,5}| [+-]\d+| \(.*\)|\[.*\])?$`)
	weekday   = lazy.Regexp(`(?i)^(?:mon|tue|wed|thu|fri|sat|sun)[a-z]*\b`)
	ordinal   = lazy.Regexp(`(?i)(\d)(?:st|nd|rd|th)\b|(sep)t\b`)
)

// dates are the layouts with one meaning, with spaces for all separators.
var dates = []string{"2006 1 2", "20060102", "2 Jan 2006", "2 January 2006", "Jan 2 2006", "January 2 2006", "2006 Jan 2", "2006 January 2", "02Jan2006"}

// hoursOf has the abbreviations that stand for one offset. CST, IST and BST stand for several.
var hoursOf = map[string]int{
	"": 0, "UTC": 0, "UT": 0, "GMT": 0, "WET": 0, "WEST": 1, "CET": 1, "CEST": 2, "EET": 2, "EEST": 3, "JST": 9, "AEST": 10, "AEDT": 11,
	"EST": -5, "EDT": -4, "MST": -7, "MDT": -6, "PST": -8, "PDT": -7,
}

// spelled reads a time that has none of the common layouts.
func (p *Parser) spelled(text string) (time.Time, error) {
	plain := strings.Join(strings.Fields(strings.ReplaceAll(text, "\u2212", "-")), " ")
	m := basicForm().FindStringSubmatch(plain)
	if m == nil {
		m = clockForm().FindStringSubmatch(plain)
	}
	if m == nil {
		return p.date(plain, text)
	}
	date, half, zone, year := m[1], m[5], m[6], m[7]
	if strings.HasSuffix(zone, "+") || strings.HasSuffix(zone, "-") {
		zone, year = zone+year, ""
	}
	day, err := p.date(date+" "+year, text)
	if err != nil {
		return day, err
	}
	layout, clock := time.TimeOnly, m[2]+":"+m[3]+":"+cmp.Or(m[4], "00")
	if half != "" {
		layout, clock = "3:04:05PM", clock+strings.ToUpper(half)+"M"
	} else if clock == "24:00:00" {
		day, clock = day.AddDate(0, 0, 1), "00:00:00"
	}
	t, err := time.Parse(time.DateOnly+" "+layout, day.Format(time.DateOnly)+" "+clock)
	if err != nil {
		return t, p.notATime(text)
	}
	return p.inZone(t, zone, text)
}

// date reads the date of a text.
func (p *Parser) date(date, text string) (time.Time, error) {
	date = ordinal().ReplaceAllString(weekday().ReplaceAllString(date, ""), "$1$2")
	date = strings.Join(strings.FieldsFunc(date, func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("-/.,年月日", r) }), " ")
	read := func(layouts ...string) (time.Time, bool) {
		for _, layout := range layouts {
			if t, err := time.Parse(layout, date); err == nil {
				return t, true
			}
		}
		return time.Time{}, false
	}
	if t, ok := read(dates...); ok {
		return t, nil
	}
	byDay, isByDay := read("2 1 2006", "2 1 06", "2 Jan 06")
	byMonth, isByMonth := read("1 2 2006", "1 2 06", "Jan 2 06")
	_, hasCentury := read("2 1 2006", "1 2 2006")
	isByDay, isByMonth = isByDay && p.Format != monthFirst, isByMonth && p.Format != dayFirst
	switch {
	case !isByDay && !isByMonth:
		return byDay, p.notATime(text)
	case !hasCentury && p.Format != dayFirst && p.Format != monthFirst:
		return byDay, option.Errorf("%q does not show which number is the year; say {time-format %s} or %s if it is the last, or give a pattern as %%y-%%m-%%d", text, dayFirst, monthFirst)
	case !isByDay:
		return byMonth, nil
	case isByMonth && !byDay.Equal(byMonth):
		return byDay, option.Errorf("%q is ambiguous: it can be %s or %s; say which with {time-format %s} or {time-format %s}",
			text, byDay.Format("2 January"), byMonth.Format("2 January"), dayFirst, monthFirst)
	}
	return byDay, nil
}

// inZone returns the time at which the clocks of a zone show what wall shows in UTC.
func (p *Parser) inZone(wall time.Time, zone, text string) (time.Time, error) {
	if hours, ok := hoursOf[strings.ToUpper(zone)]; ok {
		return wall.Add(-time.Duration(hours) * time.Hour), nil
	}
	if m := zoneForm().FindStringSubmatch(zone); m != nil {
		hours, _ := strconv.Atoi(m[1] + m[2])
		minutes, _ := strconv.Atoi(m[1] + m[3])
		if max(hours, -hours) > 18 {
			return wall, p.notATime(text)
		}
		return wall.Add(-time.Duration(60*hours+minutes) * time.Minute), nil
	}
	if p.zone == nil || p.zone.String() != zone {
		if p.zone = nil; strings.Contains(zone, "/") {
			p.zone, _ = time.LoadLocation(zone)
		}
		if p.zone == nil {
			return wall, fmt.Errorf("%q has the zone %q, which is unknown or ambiguous; write its offset, as in +01:00", text, zone)
		}
	}
	var found []time.Time
	for _, days := range []int{-1, 1} { // the offsets before and after a change
		_, offset := wall.AddDate(0, 0, days).In(p.zone).Zone()
		t := wall.Add(-time.Duration(offset) * time.Second)
		if _, then := t.In(p.zone).Zone(); then == offset {
			found = append(found, t)
		}
	}
	if len(found) == 0 || !found[0].Equal(found[len(found)-1]) {
		return wall, fmt.Errorf("%q lies in the hour in which the clocks were changed; write its offset, as in +01:00", text)
	}
	return found[0], nil
}
