package files

import (
	"cmp"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A file that was moved or renamed must add nothing, or its old rows would replace newer ones. It is recognized by its
// contents: it has all the lines that a cursor has counted. The new path then gets a copy of that cursor.
//
// But equal contents alone prove no move. If a price goes from 5 to 6 and back, the first and the third file are equal,
// and the third must be added. The paths decide between the two; see relationOf.

// move says that a listed file is a known one under a new path.
type move struct {
	from          string          // the path that the topic knows
	cursor, state manifest.Source // for the new path
	reusesPath    bool            // the new path was that of another file before, whose cursor may be further
	doubt         manifest.Doubt  // zero unless the file may be a new one all the same
}

// relation says what a new file is, if it has the contents of a known one.
type relation int

const (
	deliveredAgain relation = iota // a file of its own
	maybeMoved                     // it adds nothing, and the topic gets a doubt
	moved
)

// match is a known path whose lines a new file has.
type match struct {
	known    *knownPath // nil: there is none
	relation relation
}

// moveFinder compares new files with the known ones.
type moveFinder struct {
	*planner
	byFirstLine map[manifest.Fingerprint][]*knownPath
	emptyParts  map[string][]*knownPath // by placeOfPart; as a new file, such a part would be a load that empties the table
	vanished    map[*delivery]bool
}

// planMoves finds the moved files among the pending ones, and adds their new paths to the full inventory.
func (p *planner) planMoves(pending []*step) error {
	finder := moveFinder{p, make(map[manifest.Fingerprint][]*knownPath), make(map[string][]*knownPath), make(map[*delivery]bool)}
	for _, d := range p.full.deliveries {
		k := d.furthest()
		switch {
		case k.cursor.First.Line > 0:
			finder.byFirstLine[k.cursor.First] = append(finder.byFirstLine[k.cursor.First], k)
		case k.hadNoRows() && d.first.isFullLoad():
			finder.emptyParts[placeOfPart(d.first)] = append(finder.emptyParts[placeOfPart(d.first)], k)
		default:
			continue
		}
		if d.hasVanished(p.probe) {
			finder.vanished[d] = true
		}
	}
	candidates := slices.DeleteFunc(slices.Clone(pending), func(s *step) bool { return !finder.mayBeMoved(s.file) })
	moves := 0
	for some := range slices.Chunk(candidates, batchBytes/smallBytes) {
		for i, contents := range p.probe.prefetch(filesOf(some)) {
			s := some[i]
			isNext := s == pending[moves] // all pending files before it were moved
			found, err := finder.recognize(s, contents, isNext)
			if err != nil {
				return err
			}
			if found.known != nil {
				finder.adopt(s, found)
				moves++
			}
		}
	}
	return nil
}

// placeOfPart returns the path of a part without its labels and endings.
func placeOfPart(f *File) string {
	folders, _ := path.Split(routeOf(f).rest)
	return folders + f.partName()
}

// mayBeMoved reports whether a file is worth comparing with the known ones.
func (m moveFinder) mayBeMoved(f *File) bool {
	k := m.full.listed[f]
	isNew := k == nil || (k.IsSuperseded && f.isFullLoad() && (routeOf(f).isArchived || k.From != "")) // each load has the same names
	mayBeCopy := routeOf(f).labels != "" || slices.ContainsFunc(strings.Split(f.folder(), "/"), isArchive)
	return isNew && f.stream == nil && len(m.byFirstLine)+len(m.emptyParts) > 0 && (len(m.vanished) > 0 || mayBeCopy)
}

// recognize compares a new file with the known ones that have its first line. contents is the file, or its prefetched copy.
// isNext says that the import reads no other file before it.
func (m moveFinder) recognize(s *step, contents *File, isNext bool) (best match, _ error) {
	at := m.folder.standIn(s.file.resolved)
	rank := func(found match) int {
		if found.known != nil && keepsName(found.known.delivery.first, at) {
			return 2*int(found.relation) + 1
		}
		return 2 * int(found.relation)
	}
	err := m.probe.tally(contents, func(lines *cursor.Tally) error {
		first, err := lines.First()
		known := m.byFirstLine[first]
		if err == io.EOF && at.isFullLoad() {
			known, err = m.emptyParts[placeOfPart(at)], nil
		}
		if err != nil {
			return err
		}
		var possible []match
		for _, k := range known {
			if r := m.relationOf(s, at, k, isNext); r != deliveredAgain {
				possible = append(possible, match{k, r})
				lines.Expect(k.cursor)
			}
		}
		slices.SortStableFunc(possible, func(a, b match) int { return cmp.Compare(a.known.cursor.Lines, b.known.cursor.Lines) })
		for _, found := range possible {
			isSame, err := lines.Reaches(found.known.cursor)
			if err != nil {
				return err
			}
			if isSame && rank(found) >= rank(best) {
				best = found
			}
		}
		return nil
	})
	if endsComparison(err) {
		err = nil
	}
	return best, err
}

// relationOf returns what a new file is, if it has the contents of a known one. at is its stand-in.
func (m moveFinder) relationOf(s *step, at *File, k *knownPath, isNext bool) relation {
	was, hasVanished := k.delivery.first, m.vanished[k.delivery]
	keepsTime := s.file.isLocal && k.state.Last.Digest == s.file.stamp // as in a rename
	switch {
	case areSiblings(was, at):
		if hasVanished && keepsTime {
			return maybeMoved
		}
		return deliveredAgain
	case was.isFullLoad() && at.isFullLoad() && m.hasKeys && isOfNewLoad(s.file, was, at, k):
		return deliveredAgain // DMS has divided a new load in another way
	case k.cursor.Lines == 0 && !keepsTime && !isFiledAway(was, at) && at.Depth <= was.Depth:
		return deliveredAgain // all parts without rows are equal
	case keepsName(was, at) && isFiledAway(was, at):
		return moved // or copied, which in a bucket is the first half of a move
	case !hasVanished:
		return deliveredAgain
	case keepsTime, isFiledAway(was, at), keepsName(was, at) && hasDigit(was.Base()), s.isLate():
		return moved
	case was.ID == m.summary.Mark && isNext && !m.isEventTable:
		return moved // no file came between the two, so the rows would change nothing
	}
	return maybeMoved
}

// isOfNewLoad reports whether a part that begins with the rows of a known one has another number or segment, or more rows in a folder that
// DMS may have chosen. was and at are the stand-ins for the two.
func isOfNewLoad(part, was, at *File, k *knownPath) bool {
	isLonger := k.state.Last.Line > 0 && part.Size > k.state.Last.Line && part.Base() == path.Base(k.id)
	return was.partName() != at.partName() || (isLonger && !isFiledAway(was, at))
}

// adopt makes a step take its file for a known one. Unless the file has grown, it need not be read again.
func (m moveFinder) adopt(s *step, found match) {
	f, from := s.file, found.known
	hasGrown := !from.hadNoRows() && (from.state.Name == "" || from.state.Last.Line != f.Size)
	s.note, s.wasRead, s.lines = from.note, true, from.cursor.Lines
	s.From, s.hasReturned = cmp.Or(from.From, from.id), wasGoneAtReload(f, from.state)

	k := &knownPath{id: s.id, cursor: from.cursor, state: s.state(m.set, f), note: s.note, listed: f, delivery: from.delivery}
	k.cursor.Name = m.set.cursor(s.id)
	if hasGrown {
		k.state.Last = manifest.Fingerprint{}
	} else {
		s.action, s.isUpToDate = adoptFile, true
	}
	former := m.full.listed[f]
	if former != nil {
		former.listed = nil
	}
	k.delivery.paths, m.full.listed[f] = append(k.delivery.paths, k), k
	delete(m.vanished, k.delivery)

	s.move = &move{from: from.id, cursor: k.cursor, state: k.state, reusesPath: former != nil}
	if found.relation == maybeMoved {
		reason := fmt.Sprintf("%s has the rows of %s, which is gone; it was taken for that file, but may be a new one", f.Name, from.id)
		s.move.doubt = manifest.Doubt{Kind: manifest.DoubtInput, Reason: reason}
	}
}

// areSiblings reports whether two paths look like different files of one series.
func areSiblings(a, b *File) bool {
	if a.folder() == b.folder() && len(a.ID) == len(b.ID) && path.Ext(a.ID) == path.Ext(b.ID) {
		isRelabeled := hasOtherWord(a.Base(), b.Base()) && slices.Equal(digits().FindAllString(a.ID, -1), digits().FindAllString(b.ID, -1))
		return a.ID != b.ID && !isRelabeled // they are counted with letters, or have random names
	}
	x, y := routeOf(a), routeOf(b)
	shape := func(r route) string {
		folder, name := path.Split(r.root + r.rest)
		name, _ = cutRandomID(name)
		return shapeOf(folder + name)
	}
	return x.root+x.rest != y.root+y.rest && shape(x) == shape(y)
}

// hasOtherWord reports whether two names have their digits in the same places, and differ in a word, as new-1.csv and old-2.csv.
func hasOtherWord(a, b string) bool {
	if len(a) != len(b) || !hasDigit(a) {
		return false
	}
	differences := 0
	for i := range len(a) {
		switch isDigit := hasDigit(a[i : i+1]); {
		case isDigit != hasDigit(b[i:i+1]):
			return false
		case !isDigit && a[i] != b[i]:
			differences++
		}
	}
	return differences > 2
}

// keepsName reports whether the name of a file has that of an earlier one in it, with all its numbers and those of its folders.
func keepsName(was, now *File) bool {
	stem, _, _ := strings.Cut(was.Base(), ".")
	numbers := digits().FindAllString(now.ID, -1)
	for _, number := range digits().FindAllString(routeOf(was).rest, -1) {
		i := slices.Index(numbers, number)
		if i < 0 {
			return false
		}
		numbers = numbers[i+1:]
	}
	return strings.Contains(now.Base(), stem)
}

// isFiledAway reports whether a file has got into an archive, or under a label below its earlier folder.
func isFiledAway(was, now *File) bool {
	before := strings.Split(was.folder(), "/")
	isNewArchive := func(folder string) bool { return isArchive(folder) && !slices.Contains(before, folder) }
	below, isBelow := strings.CutPrefix(now.folder(), was.folder())
	label, _, _ := strings.Cut(below, "/")
	return slices.ContainsFunc(strings.Split(now.folder(), "/"), isNewArchive) || (isBelow && label != "" && !hasDigit(label))
}
