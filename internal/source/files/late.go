package files

import (
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// orderChecker finds the files of a plan whose rows may replace newer ones. It takes three passes:
//
//  1. findLate marks each file that sorts before one that the topic has read.
//  2. excuseOtherWriters unmarks those whose order does not matter; see writers.go.
//  3. findDoubts gives a doubt to the others, and to files whose order is unknown; see unknown.go.
//
// With file-order=time, files are in the order of their modification times, and their paths only break ties.
type orderChecker struct {
	folder    inputFolder
	fileOrder source.FileOrder
	probe     probe
	summary   *summary // has the high-water mark, and counts the imports of parallel writers

	timesBeforeMove map[*File]time.Time // see fullInventory.timesBeforeMove
}

func compareTimes(a, b *File) int { return a.modified.Compare(b.modified) }

// isLate reports whether the step adds a file that belongs before one that the topic has read.
func (s *step) isLate() bool { return s.precedes != nil }

// findLate sets which later file each file to add precedes, even if that one is gone.
func (c *orderChecker) findLate(steps []step) {
	for i := range steps {
		steps[i].precedes = nil
	}
	if c.fileOrder == source.ByTime {
		c.findLateByTime(steps)
		return
	}
	var last *File // of the listed files that were read
	var names []*File
	byName := make(map[*File]*step)
	for i := len(steps) - 1; i >= 0; i-- {
		s := &steps[i]
		if s.action == addFile {
			if last != nil && s.From == "" && !areOfSameTime(s.file, last) {
				s.precedes = last
			}
			name := c.folder.firstName(s.file, s.note)
			byName[name], names = s, append(names, name)
		}
		if last == nil && s.isBegun() && s.keepsItsPlace() {
			last = s.file
		}
	}
	mark := c.summary.mark(c.folder)
	if mark == nil {
		return
	}
	for _, name := range ordered(append([]*File{mark}, names...)) {
		if name == mark {
			break
		}
		if s := byName[name]; s.precedes == nil && !areOfSameTime(name, mark) {
			s.precedes = mark
		}
	}
}

// findLateByTime is findLate for file-order=time, where the high-water mark is a time.
func (c *orderChecker) findLateByTime(steps []step) {
	mark := &File{Name: "a file of " + c.summary.Written.Format(time.RFC3339)}
	for i := range steps {
		if s := &steps[i]; s.action == addFile && s.file.modified.Before(c.summary.Written) {
			s.precedes = mark
		}
	}
}

// areOfSameTime reports whether two paths are equal, or differ only in their labels and have a date, as
// eu/2026-01-05.csv and us/2026-01-05.csv, or differ in their random ids. Such files may come in any order.
func areOfSameTime(a, b *File) bool {
	if group := randomGroupOf(a); group != "" && group == randomGroupOf(b) {
		_, x := cutRandomID(a.Base())
		_, y := cutRandomID(b.Base())
		return x != y || a.ID == b.ID
	}
	x, y := routeOf(a), routeOf(b)
	return a.ID == b.ID || (x.rest == y.rest && isDated(x.rest) && !x.isArchived && !y.isArchived)
}

// findDoubts sets the orderDoubt of the steps that add files. all are the steps of the whole listing, and applied may be nil.
func (c *orderChecker) findDoubts(adding []*step, all []step, applied *reload) error {
	unread := slices.DeleteFunc(slices.Clone(adding), func(s *step) bool { return s.wasRead })
	if c.folder.givesOrder() && len(unread) > 0 {
		if err := c.findUnordered(unread, all, applied); err != nil {
			return err
		}
	}
	for _, s := range adding {
		if s.isLate() {
			s.orderDoubt = c.doubtOfLate(s)
		}
	}
	return nil
}

// findUnordered gives a doubt to new files that may be older than those before them.
func (c *orderChecker) findUnordered(unread []*step, all []step, applied *reload) error {
	files := filesOf(unread)
	stepOf := make(map[*File]*step, len(unread))
	for _, s := range unread {
		stepOf[s.file] = s
	}

	if first, second := contradiction(files); first != nil && c.fileOrder == "" {
		matters, err := c.contradictionMatters(stepOf[first], files, all)
		if err != nil {
			return err
		}
		if matters {
			reason := second.Name + " was added after " + first.Name + " because of its folder, but its name is the earlier one"
			stepOf[second].orderDoubt = manifest.Doubt{Kind: manifest.DoubtFileOrder, Reason: reason}
		}
	}

	var parts []*File
	if applied != nil {
		parts = filesOf(applied.parts)
	}
	if first, second := findTwoLoads(slices.Concat(parts, files)); stepOf[second] != nil {
		stepOf[second].orderDoubt = twoLoadsDoubt(first, second)
	}

	found, err := c.findMisordered(c.readSince(files, all), files)
	if found != nil {
		stepOf[found.second].orderDoubt = c.doubtOf(*found)
	}
	return err
}

// contradictionMatters reports whether new files whose names contradict their folders may replace each other's rows.
// first is the step of one such file.
func (c *orderChecker) contradictionMatters(first *step, files []*File, all []step) (bool, error) {
	listing := make([]*File, len(all))
	for i := range all {
		listing[i] = all[i].file
	}
	other, _ := contradiction(listing)
	if other == nil || c.summary.areParallel(writerGroupOf(c.folder.firstName(first.file, first.note))) {
		return false, nil
	}
	return shareKeys(c.probe, files)
}

// orderMatters reports whether the order of files can change the rows of a topic, if the files are read in some way.
func orderMatters(topic manifest.Settings, way *format.Settings) bool {
	hasEventTimes := way.EventTime != "" || way.HasEvents()
	return !(hasEventTimes && topic.EventTimeOrder) && !hasPlainEvents(topic, way)
}

// hasPlainEvents reports whether the rows of a file are events that replace nothing, so that they may come in any order.
// The changes of a table are different: their order tells its history.
func hasPlainEvents(topic manifest.Settings, way *format.Settings) bool {
	return topic.Fold == manifest.FoldAll && !way.HasEvents() && len(way.DeleteWhen) == 0
}
