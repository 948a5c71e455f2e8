package files

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// A later file replaces the rows of an earlier one, so the order of files decides the table. It comes from their paths
// wherever these tell it, because copies and uploads do not keep times.
//
// Paths are compared folder by folder. That is not enough for a series: files whose paths differ only in their numbers.
// A series may lack leading zeros, and its older files may have been moved to another folder. So the files of a series
// then change places among themselves, and all other files stay where they are:
//
//	by path    base.csv  day-10.csv  handled/day-8.csv  handled/day-9.csv  notes.csv
//	in order   base.csv  handled/day-8.csv  handled/day-9.csv  day-10.csv  notes.csv
//
// A label is a folder below the named one that has no digit, such as "handled" or "eu". An archive is a label with one of
// the usual names for files that were processed. dms.go has the order of the files of AWS DMS.

// archives are the usual names of folders to which processed files are moved.
var archives = []string{
	"archive", "archived", "archives", "backup", "complete", "completed", "consumed", "done", "finished", "history",
	"imported", "ingested", "loaded", "old", "processed",
}

func isArchive(folder string) bool {
	return slices.ContainsFunc(archives, func(name string) bool { return strings.EqualFold(name, folder) })
}

// route is the path of a file, split into its labels and the rest.
type route struct {
	root       string // the named folder, with its last slash
	rest       string // below root, without labels
	labels     string // each with a slash at its end
	isArchived bool
}

func routeOf(f *File) route {
	start := len(f.ID)
	for range f.Depth + 1 {
		start = max(0, strings.LastIndexByte(f.ID[:start], '/'))
	}
	r := route{root: f.ID[:min(start+1, len(f.ID))]}
	for part := range strings.SplitAfterSeq(f.ID[len(r.root):], "/") {
		folder, isFolder := strings.CutSuffix(part, "/")
		if isFolder && !hasDigit(folder) {
			r.labels += part
			r.isArchived = r.isArchived || isArchive(folder)
		} else {
			r.rest += part
		}
	}
	return r
}

func hasDigit(text string) bool { return strings.ContainsAny(text, "0123456789") }

// shapeOf returns a name with a 0 for each of its numbers.
func shapeOf(name string) string {
	shape := make([]byte, 0, len(name))
	for _, c := range []byte(name) {
		switch {
		case c < '0' || c > '9':
			shape = append(shape, c)
		case len(shape) == 0 || shape[len(shape)-1] != '0':
			shape = append(shape, '0')
		}
	}
	return string(shape)
}

var (
	formerLoadName = lazy.Regexp(`^LOAD[0-9A-F]{8}\.`)
	numberColumn   = lazy.Regexp(`=[0-9]{1,20}/`)
	digits         = lazy.Regexp(`[0-9]+`)

	// isoDate matches a date that begins with its year, so that such names sort by time.
	isoDate = lazy.Regexp(`(^|[^0-9])20[0-9]{2}([-_/.]|/month=)?(0[1-9]|1[0-2])([-_/.]|/day=)?[0-3][0-9]`)

	countedDay = lazy.Regexp(`(?i)(^|[^a-z])(day|week)[-_]?[0-9]`)

	// randomID matches a UUID that does not begin with a time, with or without its dashes.
	randomID = lazy.Regexp(`(?i)[0-9a-f]{8}-?[0-9a-f]{4}-?[0-68-9a-f][0-9a-f]{3}-?[0-9a-f]{4}-?[0-9a-f]{12}`)
)

// isDated reports whether the numbers of a path are a time, so that they can be compared with those in other folders.
func isDated(path string) bool { return isoDate().MatchString(path) || countedDay().MatchString(path) }

// cutRandomID returns the part of a name before its random id, and that id. The number of a part is left out too, since it
// starts again with each id. A name without an id is returned as it is.
func cutRandomID(name string) (before, id string) {
	if len(name) < 32 {
		return name, ""
	}
	at := randomID().FindStringIndex(name)
	if at == nil || !strings.ContainsAny(name[at[0]:at[1]], "abcdefABCDEF") {
		return name, ""
	}
	if strings.HasPrefix(name, "part-") {
		return "part-", name[at[0]:at[1]]
	}
	return name[:at[0]], name[at[0]:at[1]]
}

// padded gives all numbers of a name the same length.
func padded(name string) string {
	return digits().ReplaceAllStringFunc(name, func(n string) string { return fmt.Sprintf("%020s", n) })
}

// sortFiles puts the files of one folder or pattern into their order.
func sortFiles(files []*File) {
	if isPlainSeries(files) {
		return
	}
	sortByAllRules(files)
}

// isPlainSeries reports whether files are in one folder and in order, and their names differ only in digits that mean nothing but that
// order. No rule moves such files, and a feed that has left thousands is listed in each cycle.
func isPlainSeries(files []*File) bool {
	if len(files) == 0 {
		return true
	}
	first := files[0]
	folder := first.folder()
	for i, f := range files[1:] {
		if f.ID <= files[i].ID || !strings.HasPrefix(f.ID, folder) || !differOnlyInDigits(first.ID, f.ID) {
			return false
		}
	}
	return !yearLastDate().MatchString(routeOf(first).rest) && !slices.ContainsFunc(files, func(f *File) bool { return randomGroupOf(f) != "" })
}

func differOnlyInDigits(a, b string) bool {
	isDigit := func(c byte) bool { return '0' <= c && c <= '9' }
	if len(a) != len(b) {
		return false
	}
	for i := range len(a) {
		if a[i] != b[i] && (!isDigit(a[i]) || !isDigit(b[i])) {
			return false
		}
	}
	return true
}

func sortByAllRules(files []*File) {
	hasFiles := make(map[string]bool)
	for _, f := range files {
		hasFiles[f.folder()] = true
	}
	archivedFirst := func(a, b *File) int { return cmp.Compare(len(b.ID), len(a.ID)) } // such a file is the older one
	sortByThen(files, func(f *File) string { return pathKey(f, hasFiles) }, archivedFirst)
	sortSeries(files)
	rearrange(files, randomGroupOf, sortByTimes)
}

// randomGroupOf returns what the paths of files have in common that only their random ids tell apart, or "".
func randomGroupOf(f *File) string {
	before, id := cutRandomID(f.Base())
	if id == "" {
		return ""
	}
	return f.home() + before
}

// sortByTimes orders files with random ids, as Spark writes them with each append. Those with the same id stay together.
func sortByTimes(files []*File) {
	ids := make(map[*File]string, len(files))
	began := make(map[string]time.Time)
	for _, f := range files {
		_, id := cutRandomID(f.Base())
		ids[f] = id
		if at, isKnown := began[id]; !isKnown || f.modified.Before(at) {
			began[id] = f.modified
		}
	}
	slices.SortStableFunc(files, func(a, b *File) int {
		if a.folder() != b.folder() && routeOf(a).isArchived != routeOf(b).isArchived { // a move may have renewed the time
			if routeOf(a).isArchived {
				return -1
			}
			return 1
		}
		return cmp.Or(began[ids[a]].Compare(began[ids[b]]), cmp.Compare(ids[a], ids[b]))
	})
}

// inFormerOrder returns the files of a folder or a pattern in the order of release 0.3.0, on which the digests of its
// exports depend.
func inFormerOrder(files []*File) (sorted []*File) {
	files = slices.Clone(files)
	sortBy(files, func(f *File) string {
		return strings.ReplaceAll(numberColumn().ReplaceAllStringFunc(f.ID, padded), "/", "\x00")
	})
	isLoad := func(f *File) bool { return formerLoadName().MatchString(f.Base()) }
	loads := make(map[string][]*File)
	for _, f := range files {
		if isLoad(f) {
			loads[f.folder()] = append(loads[f.folder()], f)
		}
	}
	for _, f := range files {
		for folder := range foldersOf(f.ID) {
			sorted = append(sorted, loads[folder]...)
			delete(loads, folder)
		}
		if !isLoad(f) {
			sorted = append(sorted, f)
		}
	}
	return sorted
}

// pathKey orders paths folder by folder, so a/z comes before a.csv. day=9/ comes before day=10/, because the programs that
// write such folders add no zeros. An archive is skipped if its files can have come from the folder above it, and
// otherwise comes before the folders beside it.
func pathKey(f *File, hasFiles map[string]bool) string {
	key := f.ID
	if r := routeOf(f); r.isArchived {
		key = r.root
		for part := range strings.SplitAfterSeq(f.ID[len(r.root):], "/") {
			switch folder, isFolder := strings.CutSuffix(part, "/"); {
			case !isFolder || !isArchive(folder):
				key += part
			case !hasFiles[key]:
				key += "\x01" + part
			}
		}
	}
	if strings.Contains(key, "=") {
		key = numberColumn().ReplaceAllStringFunc(key, padded)
	}
	return strings.ReplaceAll(key, "/", "\x00")
}

// sortSeries orders each series of sorted files by its numbers.
func sortSeries(files []*File) {
	routes := make(map[*File]route, len(files))
	for _, f := range files {
		routes[f] = routeOf(f)
	}
	byNumbers := func(series []*File) {
		names := make([]string, len(series))
		for i, f := range series {
			names[i] = routes[f].rest
		}
		if rewrite := yearFirst(names); rewrite != nil {
			sortBy(series, func(f *File) string { return padded(rewrite(routes[f].rest)) })
			return
		}
		length := len(names[0])
		lacksZeros := slices.ContainsFunc(series, func(f *File) bool { return len(routes[f].rest) != length })
		sortBy(series, func(f *File) string {
			if lacksZeros {
				return padded(routes[f].rest)
			}
			return routes[f].rest
		})
	}
	rearrange(files, func(f *File) string { return shapeOf(routes[f].rest) }, func(series []*File) {
		if isOneSeries(series, routes) {
			byNumbers(series)
		} else {
			rearrange(series, func(f *File) string { return routes[f].labels }, byNumbers)
		}
	})
}

// isOneSeries reports whether files of the same shape belong together whatever their labels are. Otherwise each label has
// a series of its own, as in full/part-1.csv and patch/part-1.csv.
func isOneSeries(files []*File, routes map[*File]route) bool {
	if isDated(routes[files[0]].rest) || slices.ContainsFunc(files, func(f *File) bool { return routes[f].isArchived }) {
		return true
	}
	sizes := make(map[string]int64, len(files))
	for _, f := range files {
		if size, isRepeated := sizes[routes[f].rest]; isRepeated && size != f.Size { // so it is no copy
			return false
		}
		sizes[routes[f].rest] = f.Size
	}
	return slices.ContainsFunc(files, func(f *File) bool { return routes[f].labels == "" })
}

// rearrange lets sort reorder each group of files within the places that the group has. The group "" stays as it is.
func rearrange(files []*File, groupOf func(*File) string, sort func([]*File)) {
	places := make(map[string][]int)
	for i, f := range files {
		if group := groupOf(f); group != "" {
			places[group] = append(places[group], i)
		}
	}
	for _, indexes := range places {
		group := make([]*File, len(indexes))
		for n, i := range indexes {
			group[n] = files[i]
		}
		sort(group)
		for n, i := range indexes {
			files[i] = group[n]
		}
	}
}

// sortBy is a stable sort that computes each key once.
func sortBy(files []*File, keyOf func(*File) string) {
	sortByThen(files, keyOf, func(_, _ *File) int { return 0 })
}

// sortByThen is sortBy with an order for equal keys.
func sortByThen(files []*File, keyOf func(*File) string, then func(a, b *File) int) {
	type keyed struct {
		key  string
		file *File
	}
	list := make([]keyed, len(files))
	for i, f := range files {
		list[i] = keyed{keyOf(f), f}
	}
	slices.SortStableFunc(list, func(a, b keyed) int { return cmp.Or(cmp.Compare(a.key, b.key), then(a.file, b.file)) })
	for i := range list {
		files[i] = list[i].file
	}
}

// ordered returns files of one folder in the order of an import. It may change its argument.
func ordered(files []*File) []*File {
	sortFiles(files)
	return inOrderOfDMS(files)
}

// contradiction returns two ordered files whose names say the opposite of their folders, as new/3.csv and
// seen/1.csv. Nothing tells which is right. If there are none, it returns nil.
func contradiction(files []*File) (first, second *File) {
	series := make(map[string][]*File)
	count := make(map[string]int)
	for _, f := range files {
		shape := shapeOf(f.Base())
		series[shape] = append(series[shape], f)
		count[f.Base()]++
	}
	for _, f := range files {
		list := series[shapeOf(f.Base())]
		if list[0] != f || slices.ContainsFunc(list, func(f *File) bool { return count[f.Base()] > 1 }) {
			continue // folders that repeat the names of their files are not parts of one series
		}
		for i := 1; i < len(list); i++ {
			a, b := routeOf(list[i-1]), routeOf(list[i])
			isMerged := shapeOf(a.rest) == shapeOf(b.rest) && countsBefore(a.rest, b.rest)
			if a.labels != b.labels && !strings.Contains(a.labels+b.labels, "=") && !isMerged && padded(list[i-1].Base()) > padded(list[i].Base()) {
				return list[i-1], list[i]
			}
		}
	}
	return nil, nil
}

// countsBefore reports whether the numbers or the date of a name come before those of another name with the same shape.
func countsBefore(a, b string) bool {
	if rewrite := yearFirst([]string{a, b}); rewrite != nil {
		a, b = rewrite(a), rewrite(b)
	}
	return padded(a) < padded(b)
}

// lacksZeros reports whether two names are in their order only because a number is short, as 10.csv and 9.csv.
func lacksZeros(before, after string) bool {
	return before < after && shapeOf(before) == shapeOf(after) && padded(before) > padded(after) && !yearLastDate().MatchString(before)
}
