package files

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest"
	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// prepare finds out what the new and changed files of a listing are, before any of them is added. Most are simply the next
// ones. Others were moved (moves.go), are a new full load (reload.go), or come late (lanes.go).
func (s *fileSet) prepare(ctx, working context.Context, in Found) error {
	if s == nil {
		return nil
	}
	pending, err := s.pending(ctx, in.Files)
	if err != nil {
		return err
	}
	gone := s.partlyReadAndGone(ctx, in.Files)
	s.dropFinished(in.Files, gone)
	if len(pending) == 0 {
		return s.prepareIdle(ctx, in, gone)
	}
	if err := s.loadWidth(ctx, pending); err != nil {
		return err
	}
	s.findLate(in.Files)
	areNext, err := s.areNext(ctx, pending)
	if err != nil {
		return err
	}
	var v *inventory
	if !areNext || len(gone) > 0 {
		if v, err = s.takeInventory(ctx, in.Files); err != nil {
			return err
		}
		s.raiseMark(s.namesInPlace(v))
		s.findLate(in.Files)
		moves, err := s.findMoves(ctx, v, pending)
		if err != nil {
			return err
		}
		if err := s.adopt(working, v, moves); err != nil {
			return err
		}
		if err := s.reloadIfDue(ctx, working, in, v); err != nil {
			return err
		}
		s.accountForGone(ctx, gone, pending, v)
		s.findLate(in.Files)
	}
	return s.checkOrder(ctx, pending, in.Files, v)
}

// prepareIdle is prepare for a listing in which nothing is new. gone are the partly read files that it lacks.
func (s *fileSet) prepareIdle(ctx context.Context, in Found, gone []string) error {
	if len(gone) == 0 {
		return nil
	}
	v, err := s.takeInventory(ctx, in.Files)
	if err != nil {
		return err
	}
	s.accountForGone(ctx, gone, nil, v)
	return nil
}

// checkOrder decides which of the pending files cause a doubt, once those that were moved are known. v may be nil.
func (s *fileSet) checkOrder(ctx context.Context, pending, listing []*File, v *inventory) error {
	if err := s.clearParallel(ctx, listing, v); err != nil {
		return err
	}
	isOld := func(f *File) bool { return s.members[f.ID].isOld }
	return s.findUnordered(ctx, slices.DeleteFunc(slices.Clone(pending), isOld), listing)
}

// pending returns the files that the topic does not have to their ends, and notes which of them it has begun.
func (s *fileSet) pending(ctx context.Context, files []*File) ([]*File, error) {
	pending, err := s.unfinished(ctx, files)
	if err != nil {
		return nil, err
	}
	for _, f := range pending {
		counted, _, err := s.Latest.Source(ctx, s.source(f))
		if err != nil {
			return nil, err
		}
		m := s.members[f.ID]
		m.hasLines = counted.Lines > 0
		s.members[f.ID] = m
	}
	return pending, nil
}

// areNext reports whether the summary alone shows that files continue the set, so that no inventory is needed.
func (s *fileSet) areNext(ctx context.Context, pending []*File) (bool, error) {
	if s.Latest.Last.IsNone() {
		return true, nil
	}
	if s.summary.Last != s.Latest.Last.String() || s.mark() == nil {
		return false, nil // an import that was killed, for example, has not raised the mark
	}
	var last manifest.Source // the state of the mark
	if !s.isIntact && pending[0].info != nil {
		var err error
		if last, _, err = s.Latest.Source(ctx, s.name("=", s.summary.Mark)); err != nil {
			return false, err
		}
	}
	mark := s.mark()
	for _, f := range pending {
		m, at := s.members[f.ID], s.standIn(f.resolved)
		switch {
		case f.isFullLoad():
			return false, nil
		case m.isOld || m.hasLines:
		case m.precedes != nil || routeOf(at).isArchived:
			return false, nil
		case !s.isIntact && (!areSiblings(mark, at) || hasOtherWord(mark.Base(), at.Base()) || f.info != nil && f.stamp <= last.Last.Digest):
			return false, nil // a file is gone, and this one has an unusual name or is older than the mark
		case !areSiblings(mark, at) && isFiledAway(mark, at):
			return false, nil
		}
	}
	return true, nil
}

// mark returns a stand-in for the high-water mark, or nil. Names from another place say nothing about the order.
func (s *fileSet) mark() *File {
	if s.summary.Mark == "" || s.summary.Place == "" || s.summary.Place != s.place() {
		return nil
	}
	return s.standIn(s.summary.Mark)
}

// raiseMark moves the high-water mark to the last of some stand-ins, unless it is behind them all.
func (s *fileSet) raiseMark(read []*File) {
	if mark := s.mark(); mark != nil {
		read = append(read, mark)
	}
	if len(read) > 0 {
		s.summary.Mark, s.summary.Place = ordered(read)[len(read)-1].ID, s.place()
	}
}

// namesInPlace returns stand-ins for the files that the topic has rows of, as far as they come from the folder of the import.
func (s *fileSet) namesInPlace(v *inventory) (names []*File) {
	for _, d := range v.deliveries {
		if d.matters() && s.isInPlace(d.first) {
			names = append(names, d.first)
		}
	}
	return names
}

// firstName returns a stand-in for the path that gives a file its place in the order. Moving a file does not change that.
func (s *fileSet) firstName(f *File) *File {
	return s.standIn(cmp.Or(s.members[f.ID].From, f.resolved))
}

// findLate notes which of the pending files belong before one that the topic has read, even if that one is gone.
func (s *fileSet) findLate(files []*File) {
	if s.FileOrder == source.ByTime {
		s.findLateByTime(files)
		return
	}
	var last *File // of the listed files that were read
	pending := make(map[*File]*File)
	var names []*File
	for _, f := range slices.Backward(files) {
		m := s.members[f.ID]
		if !m.isRead {
			m.precedes = nil
			if last != nil && m.From == "" && !areOfSameTime(f, last) {
				m.precedes = last
			}
			s.members[f.ID] = m
			name := s.firstName(f)
			pending[name], names = f, append(names, name)
		}
		if last == nil && (m.isOld || m.hasLines) && m.note == (note{}) {
			last = f
		}
	}
	mark := s.mark()
	if mark == nil {
		return
	}
	for _, name := range ordered(append([]*File{mark}, names...)) {
		if name == mark {
			break
		}
		if m := s.members[pending[name].ID]; m.precedes == nil && !areOfSameTime(name, mark) {
			m.precedes = mark
			s.members[pending[name].ID] = m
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
	return a.ID == b.ID || x.rest == y.rest && isDated(x.rest) && !x.isArchived && !y.isArchived
}

// findUnordered notes the new files of a folder that may be older than those before them.
func (s *fileSet) findUnordered(ctx context.Context, files, listing []*File) error {
	if s.root == "" {
		return nil // the arguments give the order
	}
	note := func(f *File, d manifest.Doubt) {
		m := s.members[f.ID]
		m.unordered = d
		s.members[f.ID] = m
	}
	if first, second := contradiction(files); first != nil && s.FileOrder == "" {
		if other, _ := contradiction(listing); other != nil && s.summary.Parallel[laneGroupOf(s.firstName(first))] < parallelAfter {
			matters, err := s.shareKeys(ctx, files)
			if err != nil {
				return err
			}
			if matters {
				reason := second.Name + " was added after " + first.Name + " because of its folder, but its name is the earlier one"
				note(second, manifest.Doubt{Kind: manifest.DoubtFileOrder, Reason: reason})
			}
		}
	}
	for i, left := range leftOversOfDMS(files, s.reloaded) {
		if i == 0 {
			note(left.file, manifest.Doubt{Kind: manifest.DoubtLateFile, Reason: left.reason})
		}
		m := s.members[left.file.ID]
		m.IsLeftOver = left.isOlder
		s.members[left.file.ID] = m
	}
	found, err := s.findMisordered(ctx, s.readSince(files, listing), files)
	if found != nil {
		note(found.second, s.doubtOf(*found))
	}
	return err
}

// guarded returns the input of a file, so that its run calls beforeRows.
func (s *fileSet) guarded(f *File, input ingest.Input) ingest.Input {
	if s == nil {
		return input
	}
	f.isCounted = s.members[f.ID].hasLines
	return ingest.Input{IsSmall: input.IsSmall, Open: func() (io.ReadCloser, ingest.Settings, error) {
		in, settings, err := input.Open()
		remember, way := settings.Remember, &settings.Format
		settings.Remember = func(ctx context.Context, after *manifest.Manifest, spelling string) (manifest.Reading, error) {
			reading, err := remember(ctx, after, spelling)
			if err == nil {
				err = s.beforeRows(ctx, after, f, way)
			}
			reading.IsOutOfOrder = s.isOutOfOrder
			return reading, err
		}
		settings.Observer = ownCommits{settings.Observer, s}
		return in, settings, err
	}}
}

// beforeRows is called before rows of a file are committed behind a version. A doubt that it raises is stored with them,
// and a file that adds nothing raises none.
func (s *fileSet) beforeRows(ctx context.Context, after *manifest.Manifest, f *File, way *format.Settings) error {
	if after.Last != s.seen {
		if err := cmp.Or(s.checkSameLoad(ctx, after), s.findRivals(ctx, after)); err != nil {
			return err
		}
		s.seen = after.Last
	}
	if err := s.checkRivals(f); err != nil {
		return err
	}
	m := s.members[f.ID]
	if m.precedes != nil && !s.hasWarnedOfLate && !hasPlainEvents(after, way) {
		s.hasWarnedOfLate = true
		what := "a new file"
		if m.isOld {
			what = "a file that has grown"
		}
		s.Warn(what+" comes before one that was added earlier; its messages replace newer ones of the same keys, unless the topic has order=event_time",
			"file", f.Name, "before", m.precedes.Name)
	}
	s.isOutOfOrder = s.isOutOfOrder || after.Settings.EventTimeOrder && (m.precedes != nil || m.unordered.Kind != "")
	if d := s.orderDoubt(f, after, way); d.Kind != "" {
		s.Doubts.Add(d)
	}
	return nil
}

// orderDoubt returns the doubt that rows of a file cause if they are added behind a version, or the zero value.
func (s *fileSet) orderDoubt(f *File, after *manifest.Manifest, way *format.Settings) manifest.Doubt {
	m, isTimed := s.members[f.ID], way.EventTime != "" || way.HasEvents()
	switch {
	case isTimed && after.Settings.EventTimeOrder, hasPlainEvents(after, way): // the order of the files does not matter
		return manifest.Doubt{}
	case m.precedes != nil:
		return s.doubtOfLate(f, m.precedes)
	}
	return m.unordered
}

// hasPlainEvents reports whether the rows of a file are events that replace nothing, so that they may come in any order.
// The changes of a table are different: their order tells its history.
func hasPlainEvents(m *manifest.Manifest, way *format.Settings) bool {
	return m.Settings.Fold == manifest.FoldAll && !way.HasEvents() && len(way.DeleteWhen) == 0
}

// ownCommits lets a set tell the appends of its import from those of others.
type ownCommits struct {
	ingest.Observer
	set *fileSet
}

func (o ownCommits) SegmentCommitted(e ingest.SegmentCommitted) {
	o.set.seen = e.Range.Through
	o.Observer.SegmentCommitted(e)
}
