package files

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// Some names do not sort by time. A date that ends with its year, as in 30-11-2026.csv, can usually be put into its order.
// Names of months, years of two digits and short random ids cannot. Such files keep the order of their paths, but that order
// is doubted unless the times of the files confirm it.

var (
	yearLastDate = lazy.Regexp(`(?:^|[^0-9])([0-9]{1,2})[-_/.]([0-9]{1,2})[-_/.](20[0-9]{2})(?:[^0-9]|$)`)

	// looseDates match three numbers that may be a date in any order.
	looseDates = []func() *regexp.Regexp{
		yearLastDate,
		lazy.Regexp(`(?:^|[^0-9])([0-3]?[0-9])[-_/.]([0-3]?[0-9])[-_/.]([0-9]{2})(?:[^0-9]|$)`),
		lazy.Regexp(`(?:^|[^0-9])([0-3][0-9])([0-3][0-9])(20[0-9]{2})(?:[^0-9]|$)`),
	}

	letters      = lazy.Regexp(`[A-Za-z]+`)
	calendarWord = lazy.Regexp(`(?i)^(jan(uary)?|feb(ruary)?|mar(ch)?|apr(il)?|may|june?|july?|aug(ust)?|sep(t|tember)?|oct(ober)?|` +
		`(nov|dec)(ember)?|(mon|fri|sun)(day)?|tue(sday)?|wed(nesday)?|thu(rsday)?|sat(urday)?|[ap]m)$`)

	alphanumeric = lazy.Regexp(`[0-9A-Za-z]+`)
	hexadecimal  = lazy.Regexp(`^[0-9A-Fa-f]+$`)
)

func exceedsMonths(number string) bool {
	n, _ := strconv.Atoi(number)
	return n > 12
}

// yearFirst returns a function that rewrites the dates of a series so that they begin with their years, or nil if they do not
// end with them. The day comes first if one of the names proves that.
func yearFirst(series []string) func(string) string {
	if !yearLastDate().MatchString(series[0]) || !slices.ContainsFunc(series, func(name string) bool { return !isoDate().MatchString(name) }) {
		return nil
	}
	isDayFirst := false
	for _, name := range series {
		date := yearLastDate().FindStringSubmatch(name)
		if date == nil {
			return nil
		}
		isDayFirst = isDayFirst || exceedsMonths(date[1])
	}
	return func(name string) string {
		at := yearLastDate().FindStringSubmatchIndex(name)
		month, day, year := name[at[2]:at[3]], name[at[4]:at[5]], name[at[6]:at[7]]
		if isDayFirst {
			month, day = day, month
		}
		return name[:at[2]] + year + "-" + month + "-" + day + name[at[7]:]
	}
}

// areUnsortable reports whether two paths differ in something that does not sort by time.
func areUnsortable(a, b string) bool {
	return haveAmbiguousDates(a, b) || differInCalendarWords(a, b) || differInRandomWord(a, b)
}

// haveAmbiguousDates reports whether the order of two paths depends on which of their numbers is the day.
func haveAmbiguousDates(a, b string) bool {
	for _, compiled := range looseDates {
		pattern := compiled()
		x, y := pattern.FindStringSubmatch(a), pattern.FindStringSubmatch(b)
		if x == nil || y == nil {
			continue
		}
		if iso := isoDate().FindStringIndex(a); iso != nil && iso[0] <= pattern.FindStringIndex(a)[0] {
			return false
		}
		if pattern == yearLastDate() && yearFirst([]string{a, b}) != nil {
			return x[3] == y[3] && x[1] != y[1] && x[2] != y[2] && !slices.ContainsFunc([]string{x[1], x[2], y[1], y[2]}, exceedsMonths)
		}
		differences := 0
		for i := 1; i <= 3; i++ {
			if x[i] != y[i] {
				differences++
			}
		}
		return differences > 1
	}
	return false
}

// differInCalendarWords reports whether two paths have different months, weekdays or halves of a day, and no date that decides.
func differInCalendarWords(a, b string) bool {
	if shapeOf(a) == shapeOf(b) || isoDate().FindString(a) != isoDate().FindString(b) {
		return false
	}
	x, y := firstDifference(letters(), a, b)
	return calendarWord().MatchString(x) && calendarWord().MatchString(y)
}

// differInRandomWord reports whether two paths first differ in what looks like a short random id, as f3a9 and ab7c.
func differInRandomWord(a, b string) bool {
	if shapeOf(a) == shapeOf(b) {
		return false
	}
	x, y := firstDifference(alphanumeric(), a, b)
	if len(x) < 4 || len(x) != len(y) || shapeOf(x) == shapeOf(y) {
		return false
	}
	if x[:2] == y[:2] && (x[:2] == "00" || x[:2] == "01") { // a counter, or an id that begins with a time
		return false
	}
	isMixed := func(word string) bool { return strings.Count(shapeOf(word), "0") > 1 }
	return hexadecimal().MatchString(x) && hexadecimal().MatchString(y) || isMixed(x) || isMixed(y)
}

// firstDifference returns the first matches of a pattern in which two texts differ, or empty strings.
func firstDifference(pattern *regexp.Regexp, a, b string) (string, string) {
	x, y := pattern.FindAllString(a, -1), pattern.FindAllString(b, -1)
	for i := range min(len(x), len(y)) {
		if x[i] != y[i] {
			return x[i], y[i]
		}
	}
	return "", ""
}

// mayBeNewer reports whether neither the names nor the times show that a file is older than one that sorts after it.
func (f *File) mayBeNewer(next *File) bool {
	if f.modified.Before(next.modified) || f.isChangeFile() || f.isFullLoad() || randomGroupOf(f) != "" && f.folder() == next.folder() {
		return false
	}
	x, y := routeOf(f), routeOf(next)
	return x.labels == y.labels && areUnsortable(x.rest, y.rest)
}

// findMisordered returns one of some ordered files that may replace rows of a newer one, and why. If there is none, it returns
// nil. Keys are read only if the names and times of two neighbors leave their order open.
func (s *fileSet) findMisordered(ctx context.Context, files []*File) (*File, string, error) {
	reason := func(first, second *File) string {
		return fmt.Sprintf("%s sorts before %s, but may have been written later", first.Name, second.Name)
	}
	suspect := 1
	for suspect < len(files) && !files[suspect-1].mayBeNewer(files[suspect]) {
		suspect++
	}
	if suspect >= len(files) {
		return nil, "", nil
	}
	lastWith := make(map[uint64]*File)
	for _, f := range files {
		keys, err := s.keysOf(ctx, f, comparedKeys-len(lastWith))
		if err != nil {
			return nil, "", err
		}
		if !keys.isWhole {
			return files[suspect], reason(files[suspect-1], files[suspect]), nil
		}
		isCompared := map[*File]bool{nil: true, f: true}
		for _, hash := range keys.hashes {
			earlier := lastWith[hash]
			if !isCompared[earlier] && earlier.mayBeNewer(f) {
				return f, reason(earlier, f), nil
			}
			isCompared[earlier], lastWith[hash] = true, f
		}
	}
	return nil, "", nil
}
