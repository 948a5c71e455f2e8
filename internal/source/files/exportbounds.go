package files

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// With the option newest, an export ends at the last path element that has a part of a date or a time. In a path without
// such an element, it ends at the first one. The export is in brackets:
//
//	[2026/12/customers-2026-12-02.csv]
//	[dt=2026-12-01/hour=10/]part-0.csv
//	[2026/12/]region=eu/part-0.csv
//	[17/]region=eu/part-0.csv
//
// But a date may also name a partition of an export, as in v7/order_date=2025-03-01/, and a folder without one may be an export,
// as 2026/week-9/. Release 0.4.0 has read these two right: its exports ended at the first folder below a year and a month.
// Where the two bounds group the files differently, the keys decide, since successive exports share keys and the parts of one
// export do not.
//
// If the names count on from the date of their folder, as in the first two lines above, they are separate exports whatever their
// keys. There are two exceptions, since dt=2026-12-01/ may also be one export with a partition for each hour. A topic that has
// had such a folder as one export goes on comparing keys. And exports that share none raise a doubt: those of one day
// each time, and those of one month at the first import.

// exportBounds are the two places at which the export of a file may end, as paths below the folder that was named.
type exportBounds struct{ byDate, byLevel string }

// outer returns the shorter bound, and inner the longer one.
func (b exportBounds) outer() string { return min(b.byDate, b.byLevel) }
func (b exportBounds) inner() string { return max(b.byDate, b.byLevel) }

const unitPattern = `^(?i:year|month|day|hour|minute)=`

var (
	// firstLevel matches the first folder of a path, not counting a year and a month above it.
	firstLevel = lazy.Regexp(`^(?:(?:year=)?20[0-9]{2}/(?:(?:month=)?[0-9]{1,2}/)?)?[^/]+/`)

	// datePart matches a path element that is a year, names a unit of time, or has a month of a year.
	datePart = lazy.Regexp(`^(19|20)[0-9]{2}/$|` + unitPattern + `[0-9]+/$|(^|[^0-9])20[0-9]{2}[-_.]?(0[1-9]|1[0-2])[^0-9]`)

	// timeUnit matches a folder that names a unit of time.
	timeUnit = lazy.Regexp(unitPattern)

	// bareNumber matches a path element that is a month, a day or a time of day if it follows a part of a date.
	bareNumber = lazy.Regexp(`^[0-9]{1,2}([-_:.]?[0-9]{2}){0,2}/$|^[0-9]{2}\.[A-Za-z]`)

	// shortValue matches the end of a folder such as hour=9/.
	shortValue = lazy.Regexp(`=([0-9]/)`)
)

// elementsOf splits a path after each slash.
func elementsOf(name string) []string {
	return slices.DeleteFunc(strings.SplitAfter(name, "/"), func(element string) bool { return element == "" })
}

// hasDate reports whether a path has a date, or a part of one.
func hasDate(name string) bool { return datePart().MatchString(name) || hasWholeDate(name) }

func hasWholeDate(name string) bool {
	return isoDate().MatchString(name) || yearLastDate().MatchString(name)
}

// datedFolders returns the elements of a path that name a unit of time, or have its date. A shop's number can look like a month or a date.
// So only a whole date counts, and only if all dates, years and months of the path agree.
func datedFolders(name string) []string {
	dates := slices.Concat(isoDate().FindAllString(name, -1), yearLastDate().FindAllString(name, -1))
	elements, parts := elementsOf(name), dates
	for _, element := range elements {
		if lower := strings.ToLower(element); strings.HasPrefix(lower, "year=") || strings.HasPrefix(lower, "month=") {
			parts = append(parts, element)
		}
	}
	disagrees := func(part string) bool { return !strings.Contains(digitsOf(dates[0]), digitsOf(part)) }
	return slices.DeleteFunc(elements, func(element string) bool {
		isDate := len(dates) > 0 && hasWholeDate(element) && !slices.ContainsFunc(parts, disagrees)
		isUnit := timeUnit().MatchString(element) && hasDate(element)
		return !isDate && !isUnit
	})
}

func digitsOf(text string) string {
	return strings.Join(strings.FieldsFunc(text, func(r rune) bool { return r < '0' || r > '9' }), "")
}

// boundsOf returns the bounds of a path below the folder that was named.
func boundsOf(name string) exportBounds {
	start := 0
	if archive, _, isBelow := strings.Cut(name, "/"); isBelow && isArchive(archive) { // it holds exports, and is none itself
		start = len(archive) + 1
	}
	b := exportBounds{byLevel: name[:start] + cmp.Or(firstLevel().FindString(name[start:]), name[start:])}
	end, isAfterDate := start, false
	for _, element := range elementsOf(name[start:]) {
		end += len(element)
		text, _ := cutRandomID(element)
		isAfterDate = hasDate(text) || (isAfterDate && bareNumber().MatchString(text))
		if isAfterDate {
			b.byDate = name[:end]
		}
	}
	b.byDate = cmp.Or(b.byDate, b.byLevel)
	return b
}

// groupExports returns the exports of a listing, in their order. bound chooses the name of a file's export, and the folder in
// which an unfinished file holds that export back.
func (j *job) groupExports(in Found, bound func(exportBounds) (name, watched string)) (exports []*export) {
	byPath := make(map[string]*export)
	for _, f := range in.Files {
		root := routeOf(f).root
		var bounds exportBounds
		if isWholeArgument := len(j.Files) > 1 && f.isOfSet; !isWholeArgument { // as when a shell has expanded a pattern
			bounds = boundsOf(f.ID[len(root):])
		}
		name, watched := bound(bounds)
		e := byPath[root+name]
		if e == nil {
			e = &export{name: name, outer: bounds.outer()}
			i := slices.IndexFunc(in.unfinished, func(u *File) bool { return strings.HasPrefix(u.ID, root+watched) })
			if i >= 0 && root+watched != f.ID {
				e.unfinished = in.unfinished[i].Name
			}
			byPath[root+name], exports = e, append(exports, e)
		}
		e.files = append(e.files, f)
	}
	return exports
}

// detailApart is the detail of an export that says that the keys have shown the inner bound to be right.
const detailApart = "apart"

// hasHadOuter reports whether the topic's last export ended above the inner bound of some files.
func (c exportChooser) hasHadOuter(inner string) bool {
	depth := len(elementsOf(c.precedent.Name))
	return 0 < depth && depth < len(elementsOf(inner))
}

// chooseNewest decides where the exports of a listing end, and chooses the last complete one. probe may be nil.
func (c exportChooser) chooseNewest(probe probe) (exportPlan, error) {
	inner := c.groupExports(c.listing, func(b exportBounds) (string, string) { return b.inner(), b.inner() })
	neighbours := lastNeighbours(inner)
	if neighbours == nil { // the bounds agree so far, but an unfinished file within the outer one may be another part
		return c.choose(c.groupExports(c.listing, func(b exportBounds) (string, string) {
			if c.hasHadOuter(b.inner()) { // the topic must not forget that over an export with one part
				return b.outer(), b.outer()
			}
			return b.inner(), b.outer()
		})), nil
	}
	if slices.Contains(c.precedent.Details, detailApart) {
		return c.choose(inner, detailApart), nil
	}
	joined := c.choose(c.groupExports(c.listing, func(b exportBounds) (string, string) { return b.outer(), b.outer() }))
	apart := c.choose(inner)
	isOneInner := func(e *export) bool { return slices.Equal(e.files, joined.files) }
	hasJoined := joined.wasRead && !slices.ContainsFunc(inner, isOneInner)
	switch {
	case hasJoined && len(joined.waiting) == 0: // the topic has had these parts as one export, and nothing came after them
		return joined, nil
	case joined.wasRead && apart.wasRead: // either way the topic has the export
		return apart, nil
	}

	previous, last := neighbours[len(neighbours)-2], neighbours[len(neighbours)-1]
	hasHadParts := hasJoined || c.hasHadOuter(last.name)
	namesDecide := countsOn(previous, last) && !hasHadParts
	mayBeParts := c.record.Files == "" || len(joinNumbers(last.outer)) >= len("20060102")
	if namesDecide && (!mayBeParts || probe == nil) {
		return apart, nil
	}
	// Without keys, a date in the last name makes it an export only after an earlier one. Otherwise an empty partition would
	// pass for the whole table.
	likely := joined
	if boundsOf(last.name).byDate == last.name && !hasHadParts && c.precedent.Files != "" {
		likely = apart
	}
	if probe == nil {
		likely.needsKeys = true
		return likely, nil
	}
	areSuccessive, isKnown, err := compareExports(probe, neighbours)
	switch {
	case err != nil:
		return exportPlan{}, err
	case areSuccessive:
		return c.choose(inner, detailApart), nil
	case namesDecide:
		const reason = "%s was taken for a whole export, but shares no keys with %s, which may be another part of it; " +
			"give the parts of an export names without a date or a time"
		apart.doubt = manifest.Doubt{Kind: manifest.DoubtInput, Reason: fmt.Sprintf(reason, last.name, previous.name)}
		return apart, nil
	case isKnown:
		return joined, nil
	}
	return likely, nil
}

// lastNeighbours returns the exports within the last outer bound that has several, or nil.
func lastNeighbours(inner []*export) (last []*export) {
	byOuter := make(map[string][]*export)
	for _, e := range inner {
		outer := routeOf(e.files[0]).root + e.outer
		byOuter[outer] = append(byOuter[outer], e)
		if len(byOuter[outer]) > 1 {
			last = byOuter[outer]
		}
	}
	return last
}

// countsOn reports whether the names of two exports are different days or hours within the date of their outer bound.
// A bare number does not show that, since it may as well count parts.
func countsOn(previous, last *export) bool {
	const throughHour = len("2006010215")
	period := joinNumbers(last.outer)
	date := func(e *export) string {
		name := shortValue().ReplaceAllString(e.name, "=0$1")
		ofPath, ofInner := dateOf(exportPath(name)), dateOf(exportPath(strings.TrimPrefix(name, e.outer)))
		if strings.HasPrefix(ofInner, ofPath) { // the name repeats the date of its folder
			return ofInner
		}
		return ofPath
	}
	x, y := date(previous), date(last)
	n := min(len(x), len(y), throughHour)
	isInPeriod := period != "" && strings.HasPrefix(x, period) && strings.HasPrefix(y, period)
	elements := elementsOf(last.name)
	return isInPeriod && x[:n] != y[:n] && !bareNumber().MatchString(elements[len(elements)-1])
}

// exportKeys is how many keys of an export are compared at most.
const exportKeys = 1 << 18

// compareExports reports whether the last two of some exports that have keys share more of them than the parts of one export
// may; see checkRepeated. isKnown is false if there are no two such exports.
func compareExports(probe probe, exports []*export) (areSuccessive, isKnown bool, _ error) {
	var found []keySet
	for _, e := range slices.Backward(exports[max(0, len(exports)-comparedFiles):]) {
		keys, err := e.keys(probe)
		if err != nil {
			return false, false, err
		}
		if len(keys.hashes) > 0 {
			found = append(found, keys)
		}
		if len(found) < 2 {
			continue
		}
		a, b := found[0], found[1]
		shared := a.countShared(b)
		areFew := a.isWhole && b.isWhole && shared*100 < min(len(a.hashes), len(b.hashes))
		return shared > 0 && !areFew, true, nil
	}
	return false, false, nil
}

// keys returns the first keys of an export.
func (e *export) keys(probe probe) (keySet, error) {
	all := keySet{isWhole: true}
	for _, f := range e.files {
		keys, err := probe.keys(f, exportKeys-len(all.hashes))
		if err != nil {
			return keySet{}, err
		}
		all.hashes, all.isWhole = append(all.hashes, keys.hashes...), all.isWhole && keys.isWhole
	}
	slices.Sort(all.hashes)
	return all, nil
}
