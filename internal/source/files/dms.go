package files

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
)

// AWS DMS writes the first state of a table into numbered files, the full load. It names the files with later changes
// by the time at which it writes them, and can put them into folders for the date of their commits:
//
//	stock/LOAD00000001.csv                    also SEGMENT1_LOAD00000001.csv, or in a folder for each partition
//	stock/20251231-100000000.csv
//	stock/01/01/2026/20260101-100000000.csv   see DatePartitionSequence and DatePartitionDelimiter
//
// Qlik Replicate, from which DMS descends, also writes LOAD_1_00000001.csv and LOAD00001.csv.
//
// By their paths, the changes would come before the full load, and January before December.

var (
	fullLoadName   = lazy.Regexp(`^(SEGMENT[0-9A-Z]+_)?LOAD(_[0-9]+_)?([0-9A-F]{8}|[0-9]{5})\.`)
	firstPartName  = lazy.Regexp(`LOAD(_[0-9]+_)?0+1\.`)
	changeFileName = lazy.Regexp(`^20[0-9]{6}-[0-9]{9,10}\.`)
)

func (f *File) isFullLoad() bool {
	return strings.Contains(f.Base(), "LOAD") && fullLoadName().MatchString(f.Base())
}

func (f *File) isChangeFile() bool {
	return strings.HasPrefix(f.Base(), "20") && changeFileName().MatchString(f.Base())
}

// partName returns the name of a part without what follows its number.
func (f *File) partName() string { return fullLoadName().FindString(f.Base()) }

// isFirstPart reports whether a file begins a full load, or that of a partition.
func (f *File) isFirstPart() bool { return f.isFullLoad() && firstPartName().MatchString(f.Base()) }

// loadSeries returns what the parts of a full load have in common that are numbered together. The segments of a parallel load and
// the folders of partitions each count from 1.
func (f *File) loadSeries() string {
	name := fullLoadName().FindStringSubmatch(f.Base())
	return f.home() + name[1] + name[2]
}

// layout returns what all parts of a full load have in common: the kind of their names, and their format.
func (f *File) layout() string {
	name := fullLoadName().FindStringSubmatch(f.Base())
	_, endings, _ := strings.Cut(f.Base(), ".")
	return fmt.Sprint(name[1] != "", name[2] != "", len(name[3]), endings)
}

// uncompressedLayout is like layout, but ignores compression, which a person may add when archiving a part.
func (f *File) uncompressedLayout() string {
	name := fullLoadName().FindStringSubmatch(f.Base())
	return fmt.Sprint(name[1] != "", name[2] != "", len(name[3]), strings.Contains(f.Base(), ".parquet"))
}

// hasOtherLayout reports whether the path of a part shows that it is of another full load than a first part. Folders side by side
// show nothing, since they may be those of shards.
func hasOtherLayout(part, first *File) bool {
	a, b := part.home(), first.home()
	if a == b {
		return part.layout() != first.layout()
	}
	return part.isFirstPart() && (strings.HasPrefix(a, b) || strings.HasPrefix(b, a))
}

// isOfDMS reports whether a file has the name of a full load or of a change file of AWS DMS.
func (f *File) isOfDMS() bool { return f.isFullLoad() || f.isChangeFile() }

// home returns the folder of a file without the archives in it.
func (f *File) home() string {
	r := routeOf(f)
	if !r.isArchived {
		return f.folder()
	}
	return r.root + strings.Join(slices.DeleteFunc(strings.Split(f.folder()[len(r.root):], "/"), isArchive), "/")
}

// tablesOfDMS says to which tables the files of a listing belong.
type tablesOfDMS struct {
	allLoads []*File
	loads    map[string][]*File // by their homes
	owners   map[*File]string   // of the change files: the nearest folder with a full load, or "/"
	isOne    bool               // perhaps with its partitions, or with some files moved to another folder
}

func findTablesOfDMS(files []*File) tablesOfDMS {
	t := tablesOfDMS{loads: make(map[string][]*File), owners: make(map[*File]string), isOne: true}
	for _, f := range files {
		if f.isFullLoad() {
			t.loads[f.home()] = append(t.loads[f.home()], f)
			t.allLoads = append(t.allLoads, f)
		}
	}
	folders := make(map[string]bool)
	for _, f := range files {
		if !f.isChangeFile() {
			continue
		}
		t.owners[f] = "/"
		for folder := range foldersOf(f.home()) {
			if t.loads[folder] != nil {
				t.owners[f] = folder
			}
		}
		folders[t.owners[f]] = true
	}
	delete(folders, "/")
	for owner := range folders {
		t.isOne = t.isOne && !slices.ContainsFunc(t.allLoads, func(load *File) bool { return !strings.HasPrefix(load.home(), owner) })
	}
	return t
}

// areSeveral also knows tables that have no changes yet. Their loads lie deeper than those of partitions.
func (t tablesOfDMS) areSeveral() bool {
	isDeep := func(f *File) bool { return strings.Count(f.home()[len(routeOf(f).root):], "/") > 1 }
	return !t.isOne || (len(t.owners) == 0 && len(t.loads) > 1 && slices.ContainsFunc(t.allLoads, isDeep))
}

// tableFolders returns the folder of the table of each file of DMS. That is the outermost one with a full load at or above the file, if
// it has change files. Otherwise it is the folder of the change files, below which the partitions lie. The loads without changes get "".
func tableFolders(files []*File) map[*File]string {
	hasLoad, hasChanges := make(map[string]bool), make(map[string]bool)
	for _, f := range files {
		if f.isFullLoad() {
			hasLoad[f.home()] = true
		}
	}
	tables := make(map[*File]string, len(files))
	for _, f := range files {
		if f.isChangeFile() {
			tables[f] = cmp.Or(outermost(hasLoad, f), f.homeWithoutDate())
			hasChanges[tables[f]] = true
		}
	}
	for _, f := range files {
		if f.isFullLoad() {
			tables[f] = outermost(hasChanges, f)
		}
	}
	return tables
}

// outermost returns the first of some folders that a file is in or below, or "".
func outermost(folders map[string]bool, f *File) string {
	for folder := range foldersOf(f.home()) {
		if folders[folder] {
			return folder
		}
	}
	return ""
}

// homeWithoutDate returns the home of a change file without the folders for the date of its commits. The name of a shard can look like
// a date, too, but hardly like a recent one.
func (f *File) homeWithoutDate() string {
	const longestDelay = 62 * 24 * time.Hour
	if folder, end := cutDateFolder(f); end.Sub(f.writtenAt()).Abs() < longestDelay {
		return folder
	}
	return f.home()
}

// inOrderOfDMS sorts the change files of each table by time, and moves its full load before them and before all other
// files in and below the folder of the load.
func inOrderOfDMS(files []*File) (sorted []*File) {
	tables := findTablesOfDMS(files)
	all, loads := tables.allLoads, tables.loads
	tableOf := func(f *File) string {
		if tables.isOne && tables.owners[f] != "" {
			return "/"
		}
		return tables.owners[f]
	}
	rearrange(files, tableOf, func(changes []*File) { sortBy(changes, commitKey) })
	if len(all) == 0 {
		return files
	}

	isPlaced := make(map[*File]bool)
	place := func(files ...*File) {
		for _, f := range files {
			if !isPlaced[f] {
				isPlaced[f] = true
				sorted = append(sorted, f)
			}
		}
	}
	for _, f := range files {
		for folder := range foldersOf(f.home()) {
			place(loads[folder]...)
			delete(loads, folder)
		}
		if tableOf(f) == "/" {
			place(all...)
			all = nil
		}
		place(f)
	}
	return sorted
}

// writtenAt returns the time in the name of a change file, or zero.
func (f *File) writtenAt() time.Time {
	const layout = "20060102-150405"
	at, _ := time.Parse(layout, f.Base()[:len(layout)])
	return at
}

// dateFolders are the values of DatePartitionSequence, each with the end of the period that such a folder has.
var dateFolders = []struct {
	layout string
	end    func(time.Time) time.Time
}{
	{"2006010215", func(t time.Time) time.Time { return t.Add(time.Hour) }}, // YYYYMMDDHH
	{"20060102", nextDay}, // YYYYMMDD
	{"01200602", nextDay}, // MMYYYYDD
	{"02012006", nextDay}, // DDMMYYYY
	{"200601", func(t time.Time) time.Time { return t.AddDate(0, 1, 0) }}, // YYYYMM
}

func nextDay(t time.Time) time.Time { return t.AddDate(0, 0, 1) }

// cutDateFolder returns the home of a change file without its folders for a date, and the end of the period that those have, or zero.
// Without delimiters, the digits of a folder can fit several layouts. The date nearest to the name counts.
func cutDateFolder(f *File) (folder string, end time.Time) {
	written := f.writtenAt()
	folder = f.home()
	for rest, date := folder, ""; rest != "" && len(date) < len(dateFolders[0].layout); {
		var name string
		rest, name = path.Split(strings.TrimSuffix(rest, "/"))
		if strings.Trim(name, "0123456789-_") != "" {
			break
		}
		date = strings.Join(digits().FindAllString(name, -1), "") + date
		for _, d := range dateFolders {
			begin, err := time.Parse(d.layout, date)
			if err == nil && d.end(begin).Sub(written).Abs() < end.Sub(written).Abs() {
				folder, end = rest, d.end(begin)
			}
		}
	}
	return folder, end
}

// commitKey orders change files by the time of their commits. That is the time in the name, but no later than the end of
// the date folder: DMS may write the last file of one day after the first file of the next.
func commitKey(f *File) string {
	written := f.writtenAt()
	_, end := cutDateFolder(f)
	committed := written
	if !end.IsZero() && !end.After(written) {
		committed = end.Add(-time.Second)
	}
	return committed.Format("20060102150405") + f.Base()
}
