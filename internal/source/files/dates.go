package files

import (
	"regexp"
	"slices"
	"strconv"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// A date that ends with its year, as in 30-11-2026.csv, can usually be put into its order. Other dates and times look like
// numbers that sort, and do not.

var (
	yearLastDate = lazy.Regexp(`(?:^|[^0-9])([0-9]{1,2})[-_/.]([0-9]{1,2})[-_/.](20[0-9]{2})(?:[^0-9]|$)`)

	// looseDates match three numbers that may be a date in any order.
	looseDates = []func() *regexp.Regexp{
		yearLastDate,
		lazy.Regexp(`(?:^|[^0-9])([0-3]?[0-9])[-_/.]([0-3]?[0-9])[-_/.]([0-9]{2})(?:[^0-9]|$)`),
		lazy.Regexp(`(?:^|[^0-9])([0-3][0-9])([0-3][0-9])(20[0-9]{2})(?:[^0-9]|$)`),
	}

	halfOfDay = lazy.Regexp(`(?i)[0-9][-_ ]?[ap]m([^a-z]|$)`)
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

// haveAmbiguousTimes reports whether the numbers of two paths may not sort by time, as those of 10am and 03pm.
func haveAmbiguousTimes(a, b string) bool {
	isSameDay := isoDate().FindString(a) == isoDate().FindString(b)
	return haveAmbiguousDates(a, b) || isSameDay && halfOfDay().MatchString(a) && halfOfDay().MatchString(b)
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

// monthFolder matches a first folder that is a month, as 2026-01/, 202601/ or month=2026-01/. A number such as that in
// 2026/01/ may as well count the writers.
var monthFolder = lazy.Regexp(`^([A-Za-z_]+=)?20[0-9]{2}-?(?:0[1-9]|1[0-2])/`)

// isOfEarlierMonth reports whether both paths are in the folder of a month, and that of a is the earlier one.
func isOfEarlierMonth(a, b route) bool {
	x, y := monthFolder().FindString(a.rest), monthFolder().FindString(b.rest)
	return x != "" && shapeOf(x) == shapeOf(y) && x < y
}
