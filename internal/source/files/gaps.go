package files

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/appender/cursor"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/source/reading"
	"github.com/ledgerfold/ledgerfold/manifest"
)

var _ source.GapFinder = Driver{}

// Gaps compares the files that a version has read with those that a first import would read now. It writes nothing.
func (d Driver) Gaps(ctx context.Context, sourceJob *source.Job, m *manifest.Manifest) (source.Gaps, error) {
	if d.Log != nil || !countsLines(sourceJob.Format) {
		return source.Gaps{}, nil
	}
	j := withoutOptions(sourceJob)
	in, err := j.findFiles(ctx)
	if err != nil && !errors.Is(err, source.ErrEmpty) {
		return source.Gaps{}, err
	}
	if j.Snapshot {
		return j.exportGaps(ctx, m, in)
	}
	if _, isSet, err := m.Source(ctx, j.Source+":"); err != nil || !isSet {
		return source.Gaps{}, err
	}
	topic, err := j.Env.OpenTopic(ctx, m.Name, false)
	if err != nil {
		return source.Gaps{}, err
	}
	t, err := j.targetFor(ctx, topic, m)
	if err != nil {
		return source.Gaps{}, err
	}
	s, err := loadFileSet(ctx, t, in)
	if err != nil {
		return source.Gaps{}, err
	}
	return s.gaps(ctx, in.Files)
}

// withoutOptions returns a job that reads files as the topic remembers. The cursors fit that way, which the options may no longer have.
func withoutOptions(given *source.Job) *job {
	o := given.Options
	o.Format = reading.Way{Format: o.Format.Name}.In(o.Format)
	return &job{Job: source.NewJob(o, given.Env)}
}

// targetFor returns a target for looking at files. Nothing may be added to it.
func (j *job) targetFor(ctx context.Context, topic *manifest.Topic, m *manifest.Manifest) (*target, error) {
	saved, err := reading.Begin(ctx, topic, m, false)
	return &target{Import: &source.Import{Job: j.Job, Topic: topic, Latest: m, Saved: saved}}, err
}

func (s *fileSet) gaps(ctx context.Context, files []*File) (gaps source.Gaps, _ error) {
	pending, err := s.pending(ctx, files)
	if err != nil {
		return gaps, err
	}
	v, err := s.survey(ctx, pending, files)
	if err != nil {
		return gaps, err
	}
	gaps.IsUnread = s.unread(v, pending)
	gaps.Notes, err = s.forgottenLoads(v)
	if err != nil {
		return gaps, err
	}

	r, err := s.findReload(ctx, files, v)
	switch {
	case err != nil && !blamesInput(err):
		return gaps, err
	case err == nil && r != nil && len(r.older) > 0:
		gaps.Lost, gaps.HasHoles = mixedLoads(r.older[0]), true
		return gaps, nil
	case err == nil && r != nil:
		if r.isNew && r.doubt == "" {
			for _, f := range r.parts {
				gaps.Reloaded = append(gaps.Reloaded, s.name(":", f.ID))
			}
		}
		s.supersede(r, v, new(manifest.Append))
		s.summary.Forgotten = ""
		pending = slices.DeleteFunc(pending, (*File).isFullLoad)
	}
	gaps.Lost, gaps.HasHoles = s.lostFiles(files, v)
	if !gaps.HasHoles && s.root != "" && !s.Latest.Settings.EventTimeOrder {
		found, err := s.findMisordered(ctx, nil, files)
		if err != nil {
			return gaps, err
		}
		if found != nil {
			gaps.Lost = "a known order (" + s.doubtOf(*found).Reason + "; set `file-order` to time or name)"
			gaps.HasHoles = true
		}
	}
	if gaps.Lost != "" {
		return gaps, nil
	}
	gaps.Lost, err = s.lostRows(ctx, pending, v)
	return gaps, err
}

// survey takes an inventory in which the moved files are known. It writes nothing.
func (s *fileSet) survey(ctx context.Context, pending, listing []*File) (*inventory, error) {
	v, err := s.takeInventory(ctx, listing)
	if err != nil {
		return nil, err
	}
	s.raiseMark(s.namesInPlace(v))
	s.findLate(listing)
	moves, err := s.findMoves(ctx, v, pending)
	if err != nil {
		return nil, err
	}
	for _, found := range moves {
		s.noteMove(found, v)
	}
	return v, nil
}

// unread returns Gaps.IsUnread. It leaves out the files that may be known ones under another name, or forgotten ones.
func (s *fileSet) unread(v *inventory, pending []*File) func(string) bool {
	goneSizes := make(map[int64]bool)
	for _, d := range v.deliveries {
		if !d.isListed() && d.paths[0].cursor.Lines > 0 {
			goneSizes[d.paths[0].state.Last.Line] = true
		}
	}
	names := make(map[string]bool)
	for _, f := range pending {
		mayBeOld := goneSizes[f.Size] || s.summary.Forgotten != ""
		if v.listed[f] == nil && !(mayBeOld && s.members[f.ID].precedes != nil) {
			names[s.name(":", f.ID)] = true
		}
	}
	return func(name string) bool { return names[name] }
}

// lostFiles names a file that is gone, and reports whether a first import would leave rows that are older than those of the
// topic. That is so if it lacks a file after one that it reads, and also if it reads files in another order.
func (s *fileSet) lostFiles(files []*File, v *inventory) (lost string, hasHoles bool) {
	var names []*File              // of all files, as they were first read
	isGone := make(map[*File]bool) // of these
	nameOf := make(map[*File]*File)
	for _, d := range v.deliveries {
		if !d.matters() || d.isLeftOver() && !d.isListed() {
			continue
		}
		if d.isListed() || s.isInPlace(d.first) {
			names, isGone[d.first] = append(names, d.first), !d.isListed()
		} else {
			lost = cmp.Or(lost, d.first.Name) // its name says nothing about its place in the order
		}
	}
	if s.summary.Forgotten != "" {
		forgotten := s.standIn(s.summary.Forgotten)
		names, isGone[forgotten] = append(names, forgotten), true
	}
	for _, f := range files {
		switch k := v.listed[f]; {
		case k == nil || k.IsSuperseded && k.cursor.Lines == 0:
			nameOf[f] = s.standIn(f.resolved)
			names = append(names, nameOf[f])
		case k.IsSuperseded, k.IsLeftOver && f.isFullLoad() && s.members[f.ID].isRead:
			return mixedLoads(f), true
		case k.delivery.matters():
			nameOf[f] = k.delivery.first
		}
	}

	wasMoved := func(f *File) bool { return v.listed[f] != nil && v.listed[f].From != "" }
	if s.FileOrder == source.ByTime { // the set does not remember the times that files had
		if i := slices.IndexFunc(names, func(name *File) bool { return isGone[name] }); i >= 0 {
			return names[i].Name, true
		}
		if i := slices.IndexFunc(files, wasMoved); i >= 0 {
			return "the time that " + files[i].Name + " had before it was moved", true
		}
		return lost, lost != ""
	}

	ranks := make(map[*File]int)
	hasEarlier := false
	for i, name := range ordered(names) {
		ranks[name] = i
		if isGone[name] && hasEarlier {
			return name.Name, true
		} else if isGone[name] {
			lost = cmp.Or(lost, name.Name)
		}
		hasEarlier = hasEarlier || !isGone[name]
	}

	var before *File
	for _, f := range files {
		if nameOf[f] == nil {
			continue
		}
		isComparable := before != nil && s.isInPlace(nameOf[f]) == s.isInPlace(nameOf[before])
		if isComparable && ranks[nameOf[f]] < ranks[nameOf[before]] && (wasMoved(f) || wasMoved(before)) {
			if !wasMoved(f) {
				f = before
			}
			return nameOf[f].Name + " at its place in the order (it is now " + f.Name + ")", true
		}
		before = f
	}
	return lost, false
}

// mixedLoads is the Gaps.Lost of a source that still has a file from before its last full load.
func mixedLoads(f *File) string {
	return "a consistent set of files (" + f.Name + " is older than the last full load; remove all such files)"
}

// lostRows names a file that was overwritten with one that begins differently, as a log after its rotation. Other changes of a
// file are taken for corrections.
func (s *fileSet) lostRows(ctx context.Context, pending []*File, v *inventory) (string, error) {
	for _, f := range pending {
		k := v.listed[f]
		if k == nil || k.cursor.First.Line == 0 || k.state.Last == (manifest.Fingerprint{Line: f.Size, Digest: f.stamp}) {
			continue
		}
		var first manifest.Fingerprint
		err := s.tally(ctx, f, func(lines *cursor.Tally) (err error) {
			first, err = lines.First()
			return err
		})
		if err != nil && !endsComparison(err) {
			return "", err
		}
		if first.Digest != k.cursor.First.Digest {
			return "the rows that " + f.Name + " had before it was overwritten", nil
		}
	}
	return "", nil
}
