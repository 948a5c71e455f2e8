package files

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/appender/cursor"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A file that was moved or renamed must add nothing, or its old rows would replace newer ones. It is recognized by its
// contents: it has all the lines that a cursor has counted. The new path then gets a copy of that cursor.
//
// But equal contents alone prove no move. If a price goes from 5 to 6 and back, the first and the third file are equal,
// and the third must be added. The paths decide between the two; see relationOf.

// relation says what a new file is, if it has the contents of a known one.
type relation int

const (
	deliveredAgain relation = iota // a file of its own
	maybeMoved                     // it adds nothing, and the topic gets a doubt
	moved
)

// relationOf returns what a new file is, if it has the contents of a known one. at is its stand-in. isNext says that
// the import reads no other file before it.
func (s *fileSet) relationOf(f, at *File, k *knownFile, hasVanished, isNext bool) relation {
	was := k.delivery.first
	keepsTime := f.info != nil && k.state.Last.Digest == f.stamp // as in a rename
	switch {
	case areSiblings(was, at):
		if hasVanished && keepsTime {
			return maybeMoved
		}
		return deliveredAgain
	case keepsName(was, at) && isFiledAway(was, at):
		return moved // or copied, which in a bucket is the first half of a move
	case !hasVanished:
		return deliveredAgain
	case keepsTime, isFiledAway(was, at), keepsName(was, at) && hasDigit(was.Base()), s.members[f.ID].precedes != nil:
		return moved
	case was.ID == s.summary.Mark && isNext && !s.Latest.IsEventTable():
		return moved // no file came between the two, so the rows would change nothing
	}
	return maybeMoved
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
	return slices.ContainsFunc(strings.Split(now.folder(), "/"), isNewArchive) || isBelow && label != "" && !hasDigit(label)
}

// move is a new path of a known file.
type move struct {
	file     *File
	from     *knownFile
	relation relation
	hasGrown bool
	replaces bool // the path was that of another file before
}

// findMoves returns the moves among some files, and adds them to the inventory.
func (s *fileSet) findMoves(ctx context.Context, v *inventory, pending []*File) (moves []move, _ error) {
	byFirstLine := make(map[manifest.Fingerprint][]*knownFile)
	vanished := make(map[*delivery]bool)
	for _, d := range v.deliveries {
		k := d.furthest()
		if k.cursor.First.Line == 0 {
			continue
		}
		byFirstLine[k.cursor.First] = append(byFirstLine[k.cursor.First], k)
		if s.hasVanished(d) {
			vanished[d] = true
		}
	}
	var candidates []*File
	for _, f := range pending {
		canBeCopy := routeOf(f).labels != "" || slices.ContainsFunc(strings.Split(f.folder(), "/"), isArchive)
		isNew := v.listed[f] == nil || v.listed[f].IsSuperseded && f.isFullLoad() && routeOf(f).isArchived // each load has the same names
		if isNew && f.stream == nil && len(byFirstLine) > 0 && (len(vanished) > 0 || canBeCopy) {
			candidates = append(candidates, f)
		}
	}
	const together = batchBytes / smallBytes
	for some := range slices.Chunk(candidates, together) {
		copies := make([]*File, len(some))
		for i, f := range some {
			copies[i] = new(*f) // what is read ahead goes with the copy
		}
		readAhead(ctx, copies)
		for i, f := range some {
			found, err := s.recognize(ctx, copies[i], byFirstLine, vanished, f == pending[len(moves)])
			if err != nil {
				return nil, err
			}
			if found.from == nil {
				continue
			}
			found.file, found.replaces = f, v.listed[f] != nil
			if former := v.listed[f]; former != nil {
				former.listed = nil
			}
			moves = append(moves, found)
			d := found.from.delivery
			k := &knownFile{id: s.idOf(f), cursor: found.from.cursor, note: found.from.note, listed: f, delivery: d}
			k.cursor.Name, k.From = s.name(":", k.id), cmp.Or(found.from.From, found.from.id)
			d.paths, v.listed[f] = append(d.paths, k), k
			delete(vanished, d)
		}
	}
	return moves, nil
}

// recognize compares a new file with the known ones that have its first line. If it is none of them, the move is zero.
func (s *fileSet) recognize(ctx context.Context, f *File, byFirstLine map[manifest.Fingerprint][]*knownFile, vanished map[*delivery]bool, isNext bool) (best move, _ error) {
	err := s.tally(ctx, f, func(lines *cursor.Tally) error {
		first, err := lines.First()
		if err != nil {
			return err
		}
		var possible []move
		at := s.standIn(f.resolved)
		for _, k := range byFirstLine[first] {
			if r := s.relationOf(f, at, k, vanished[k.delivery], isNext); r != deliveredAgain {
				possible = append(possible, move{from: k, relation: r})
			}
		}
		slices.SortStableFunc(possible, func(a, b move) int { return cmp.Compare(a.from.cursor.Lines, b.from.cursor.Lines) })
		rank := func(m move) int {
			if m.from != nil && keepsName(m.from.delivery.first, at) {
				return 2*int(m.relation) + 1
			}
			return 2 * int(m.relation)
		}
		for _, m := range possible {
			isSame, err := lines.Reaches(m.from.cursor)
			if err != nil {
				return err
			}
			if isSame && rank(m) >= rank(best) {
				best = m
			}
		}
		return nil
	})
	if best.from != nil {
		best.hasGrown = best.from.state.Name == "" || best.from.state.Last.Line != f.Size
	}
	if endsComparison(err) {
		err = nil
	}
	return best, err
}

// endsComparison reports whether an error only says that a file has no more lines that can be compared. If the file is bad,
// that is reported when it is added.
func endsComparison(err error) bool { return err == io.EOF || errors.Is(err, ingest.ErrBadInput) }

// tally opens a file as the import reads it, and lets look follow its lines.
func (s *fileSet) tally(ctx context.Context, f *File, look func(*cursor.Tally) error) error {
	return s.lookAt(ctx, f, func(records *format.Reader) error { return look(cursor.NewTally(records)) })
}

// lookAt opens a file as the import reads it, for a caller that adds nothing.
func (s *fileSet) lookAt(ctx context.Context, f *File, look func(*format.Reader) error) error {
	defer func(width int) { s.width = width }(s.width)
	compared := *f
	compared.isCounted = true
	in, settings, err := s.open(ctx, &compared, func(string) {})
	if err != nil {
		return err
	}
	defer in.Close()
	settings.Format.Warn, settings.Format.Doubt = func(string) {}, nil
	records, err := ingest.Records(ctx, s.Latest, in, settings)
	if err != nil {
		return err
	}
	defer records.Close()
	return look(records)
}

// adopt gives moved files their cursors. Those that have not grown need not be read again.
func (s *fileSet) adopt(ctx context.Context, v *inventory, moves []move) error {
	if len(moves) == 0 {
		return nil
	}
	var edit manifest.Append
	for _, found := range moves {
		f, k := found.file, v.listed[found.file]
		if found.relation == maybeMoved {
			s.Doubts.Raise(manifest.DoubtInput, "%s has the rows of %s, which is gone; it was taken for that file, but may be a new one", f.Name, found.from.id)
		}
		s.noteMove(found, v)
		edit.Sources = append(edit.Sources, k.state)
		if found.replaces {
			edit.Rewound = append(edit.Rewound, k.cursor)
		} else {
			edit.Sources = append(edit.Sources, k.cursor)
		}
		s.Env.Log.Info("a file was moved, and its rows are not added again", "file", f.Name, "from", found.from.id)
	}
	if err := s.saveAliases(ctx); err != nil {
		return err
	}
	s.hasSaved = true
	return s.CommitState(ctx, edit)
}

// noteMove makes the set take a moved file for one that it has read.
func (s *fileSet) noteMove(found move, v *inventory) {
	f, k := found.file, v.listed[found.file]
	m := s.members[f.ID]
	m.note, m.isOld, m.hasLines, m.isRead = k.note, true, true, !found.hasGrown
	s.members[f.ID] = m
	k.state = s.state(f)
	if found.hasGrown {
		k.state.Last = manifest.Fingerprint{}
	}
}

// A file can be moved while two imports overlap, so that each has listed it under another path and neither knows of the
// other. Whichever commits second must not add the rows again.

// findRivals notes the files that other imports have read since this one began, and that this one has not listed.
func (s *fileSet) findRivals(ctx context.Context, now *manifest.Manifest) error {
	listed := make(map[string]bool)
	for id, m := range s.members {
		listed[s.name(":", cmp.Or(m.id, id))] = true
	}
	s.rivals = nil
	for item, err := range s.items(ctx, now) {
		if err != nil {
			return err
		}
		id, isCursor := strings.CutPrefix(item.Name, s.Source+":")
		if !isCursor || listed[item.Name] || item.Target() != "" {
			continue
		}
		was, _, err := s.Latest.Source(ctx, item.Name)
		if err != nil {
			return err
		}
		if was.Lines != item.Lines {
			s.rivals = append(s.rivals, s.standIn(id))
		}
	}
	return nil
}

// checkRivals returns a conflict if another import may have read a file under another path.
func (s *fileSet) checkRivals(f *File) error {
	if len(s.rivals) == 0 {
		return nil
	}
	at := s.standIn(f.resolved)
	for _, rival := range s.rivals {
		if areSiblings(rival, at) {
			continue
		}
		if keepsName(rival, at) && isFiledAway(rival, at) || keepsName(at, rival) && isFiledAway(at, rival) || s.isGone(rival.ID) || s.isGone(at.ID) {
			return fmt.Errorf("%s: %w: another import has just read %s, which may be the same file", f.Name, manifest.ErrConflict, rival.Name)
		}
	}
	return nil
}
