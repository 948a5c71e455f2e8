package files

import (
	"fmt"
	"slices"
	"strings"
	"time"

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

// timeOf returns when a file was written, which is not when it was moved. It returns zero if that is unknown.
func (c *orderChecker) timeOf(f *File) time.Time {
	if before, wasMoved := c.timesBeforeMove[f]; wasMoved {
		return before
	}
	return f.modified
}

// mayBeNewer reports whether a file may be newer than one that is added after it.
func (c *orderChecker) mayBeNewer(f, next *File) bool {
	written, nextWritten := c.timeOf(f), c.timeOf(next)
	_, wasMoved := c.timesBeforeMove[f]
	if wasMoved && !nextWritten.IsZero() && written.After(nextWritten) {
		f = c.folder.standIn(f.home() + f.Base()) // its archive does not make it the older one
	}
	if written.IsZero() { // the time of its move is later than its own, and objects are usually moved in their order
		written = f.modified
		if nextWritten.IsZero() {
			nextWritten = next.modified
		}
	}
	switch {
	case c.fileOrder == source.ByName, written.Before(nextWritten):
		return false
	case c.fileOrder == source.ByTime && written.After(nextWritten):
		return true
	}
	return !namesTellOrder(f, next)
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
	if isOrderGiven || f.modified.Before(c.timeOf(later)) || namesTellOrder(c.folder.firstName(f, s.note), later) {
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
// file that was moved or touched says nothing, unless the topic knows the earlier one.
func (c *orderChecker) readSince(files []*File, all []step) (read []*File) {
	oldest := slices.MinFunc(files, compareTimes)
	for i := range all {
		s := &all[i]
		_, wasMoved := c.timesBeforeMove[s.file]
		if s.isUpToDate && (wasMoved || s.note == note{}) && c.timeOf(s.file).After(oldest.modified) {
			read = append(read, s.file)
		}
	}
	slices.SortStableFunc(read, func(a, b *File) int { return c.timeOf(a).Compare(c.timeOf(b)) })
	return read
}

// findMovedSince returns orderChecker.timesBeforeMove for the local files that may have been written after a file to add.
func (p *planner) findMovedSince(adding []*step) (map[*File]time.Time, error) {
	if len(adding) == 0 {
		return nil, nil
	}
	oldest := slices.MinFunc(filesOf(adding), compareTimes)
	var moved []*File
	for i := range p.steps {
		s := &p.steps[i]
		isLater := s.isUpToDate && s.file.isLocal && s.file.modified.After(oldest.modified)
		if !isLater || s.file.isOfDMS() { // the names of DMS tell their order
			continue
		}
		if s.From != "" || routeOf(s.file).isArchived { // the summary keeps no notes
			moved = append(moved, s.file)
		}
	}
	if len(moved) == 0 {
		return nil, nil
	}
	if err := p.takeFullInventory(); err != nil {
		return nil, err
	}
	return p.full.timesBeforeMove(p.set, moved), nil
}
