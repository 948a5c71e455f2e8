package files

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/util/lazy"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// Words, random ids and the counters of different writers sort, but not by time. Such files are added in the order of their
// paths all the same, since a copy of a folder keeps no times. One rule says when that order is not good enough:
//
//	The order of two files is unknown if they share a key, and neither their names nor their times confirm it.
//
// Only the user knows whether the names or the times are right then. The option file-order says it.

var extensions = lazy.Regexp(`(\.[A-Za-z][A-Za-z0-9]*)+$`)

// namesTellOrder reports whether the paths of two files show that first is the older one.
func namesTellOrder(first, second *File) bool {
	x, y := routeOf(first), routeOf(second)
	switch {
	case first.isFullLoad(), first.isOfDMS() && second.isOfDMS(), x.isArchived && !y.isArchived:
		return true
	case haveAmbiguousTimes(x.rest, y.rest):
		return false
	case isDatedBefore(first, second), isOfEarlierMonth(x, y):
		return true
	}
	a, b := extensions().ReplaceAllString(x.rest, ""), extensions().ReplaceAllString(y.rest, "")
	if shapeOf(a) != shapeOf(b) {
		return false
	}
	if rewrite := yearFirst([]string{a, b}); rewrite != nil {
		return padded(rewrite(a)) < padded(rewrite(b))
	}
	haveOneWriter := x.labels == y.labels || x.labels == "" || y.labels == ""
	return padded(a) < padded(b) && (isDated(a) || (haveOneWriter && countsUp(a, b)))
}

// countsUp reports whether no number falls from one path to a later one of the same shape, unless a year has risen before it.
// So shard-0/9.csv may be newer than shard-1/8.csv.
func countsUp(a, b string) bool {
	later := digits().FindAllString(b, -1)
	for i, number := range digits().FindAllString(a, -1) {
		order := strings.Compare(padded(number), padded(later[i]))
		isYear := len(number) == 4 && strings.HasPrefix(number, "20")
		if order > 0 || (order < 0 && isYear) {
			return order < 0
		}
	}
	return true
}

// mayBeNewer reports whether a file may be newer than one that is added after it.
func (c *orderChecker) mayBeNewer(f, next *File) bool {
	switch {
	case c.fileOrder == source.ByName, f.modified.Before(next.modified):
		return false
	case c.fileOrder == source.ByTime && f.modified.After(next.modified):
		return true
	}
	return !namesTellOrder(cmp.Or(c.renamed[f], f), next)
}

// misorder is two files in the order in which they are added, although the first may be the newer one.
type misorder struct{ first, second *File }

// doubtOf returns the doubt that the rows of the second file cause.
func (c *orderChecker) doubtOf(m misorder) manifest.Doubt {
	if c.fileOrder == source.ByTime && m.first.modified.After(m.second.modified) {
		return lateFile(m.second, m.first)
	}
	if m.first.modified.Equal(m.second.modified) && c.fileOrder == source.ByTime {
		return manifest.Doubt{Kind: manifest.DoubtFileOrder, Reason: fmt.Sprintf("%s and %s have the same modification time, so first write the newer one again", m.first.Name, m.second.Name)}
	}
	reason := fmt.Sprintf("the names of %s and %s do not tell which is newer, and their times do not confirm this order", m.first.Name, m.second.Name)
	return manifest.Doubt{Kind: manifest.DoubtFileOrder, Reason: reason}
}

// doubtOfLate returns the doubt about a new file that comes before one that the topic has read.
func (c *orderChecker) doubtOfLate(s *step) manifest.Doubt {
	f, later := s.file, s.precedes
	isOrderGiven := c.fileOrder != "" || !c.folder.givesOrder()
	if isOrderGiven || f.modified.Before(later.modified) || namesTellOrder(c.folder.firstName(f, s.note), later) {
		return lateFile(f, later)
	}
	reason := fmt.Sprintf("%s sorts before %s but came after it, and the names do not tell which is newer", f.Name, later.Name)
	return manifest.Doubt{Kind: manifest.DoubtFileOrder, Reason: reason}
}

func lateFile(f, later *File) manifest.Doubt {
	reason := fmt.Sprintf("rows of %s were added after those of %s, which is a later file", f.Name, later.Name)
	return manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: reason}
}

// findMisordered returns a new file and a possibly newer one whose rows it would replace, or nil. files are the new files in
// their order, and read are files that the topic has added before them.
// Keys are read only if names and times leave an order open.
func (c *orderChecker) findMisordered(read, files []*File) (*misorder, error) {
	all := slices.Concat(read, files)
	open := c.openOrders(all, len(read))
	if len(open) == 0 {
		return nil, nil
	}
	lastWith := make(map[uint64]*File)
	for i, f := range all {
		keys, err := c.probe.keys(f, comparedKeys-len(lastWith))
		if err != nil {
			return nil, err
		}
		isCompared := map[*File]bool{nil: true, f: true}
		for _, hash := range keys.hashes {
			earlier := lastWith[hash]
			if i >= len(read) && !isCompared[earlier] && c.mayBeNewer(earlier, f) {
				return &misorder{earlier, f}, nil
			}
			isCompared[earlier] = true
			lastWith[hash] = f
		}
		if !keys.isWhole {
			return firstOfOneWriter(open), nil
		}
	}
	return nil, nil
}

// openOrders returns the pairs whose order neither names nor times confirm. It compares each of files[from:] with its
// predecessor, and with the most recently written file before it.
func (c *orderChecker) openOrders(files []*File, from int) (open []misorder) {
	var newest *File
	for i := 1; i < len(files); i++ {
		if newest == nil || !files[i-1].modified.Before(newest.modified) {
			newest = files[i-1]
		}
		if i < from {
			continue
		}
		for _, before := range slices.Compact([]*File{files[i-1], newest}) {
			if c.mayBeNewer(before, files[i]) {
				open = append(open, misorder{before, files[i]})
			}
		}
	}
	return open
}

// firstOfOneWriter decides for files with too many keys to compare. Only parallel writers are trusted to share none.
func firstOfOneWriter(open []misorder) *misorder {
	for _, m := range open {
		if !seemConcurrent(m.first, m.second) && !seemConcurrent(m.second, m.first) {
			return &m
		}
	}
	return nil
}

// readSince returns the listed files that the topic has read, and that were written after one of some new files. The time of a
// file that was moved or touched says nothing, unless the move has kept it.
func (c *orderChecker) readSince(files []*File, all []step) (read []*File) {
	oldest := slices.MinFunc(files, compareTimes)
	for i := range all {
		s := &all[i]
		hasItsTime := s.note == note{} || c.renamed[s.file] != nil
		if s.isUpToDate && hasItsTime && s.file.modified.After(oldest.modified) {
			read = append(read, s.file)
		}
	}
	slices.SortStableFunc(read, compareTimes)
	return read
}

// findRenamed returns stand-ins for the first paths of the local files that were moved with their times, if those are later than the time
// of a file to add. Only the full inventory tells such a move from a copy, whose time is that of the move.
func (p *planner) findRenamed(adding []*step) (map[*File]*File, error) {
	if len(adding) == 0 {
		return nil, nil
	}
	oldest := slices.MinFunc(filesOf(adding), compareTimes)
	renamed := make(map[*File]*File)
	for i := range p.steps {
		s := &p.steps[i]
		isLater := s.isUpToDate && s.file.isLocal && s.file.modified.After(oldest.modified)
		if !isLater || (s.From == "" && !routeOf(s.file).isArchived) { // the summary keeps no notes
			continue
		}
		if err := p.takeFullInventory(); err != nil {
			return nil, err
		}
		k := p.full.listed[s.file]
		if k == nil || k.note != (note{From: k.From}) {
			continue
		}
		first := p.full.byKey[p.set.key(k.From)]
		if first != nil && first.state.Last.Digest == s.file.stamp {
			renamed[s.file] = k.delivery.first
		}
	}
	return renamed, nil
}
