package files

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
)

var _ source.GapFinder = Driver{}

// Gaps compares the files that a version has read with those that a first import would read now. It writes nothing.
// The plan says which files were moved or replaced by a full load, so these count as lost exactly if an import would lose them.
func (d Driver) Gaps(ctx context.Context, sourceJob *source.Job, m *manifest.Manifest) (source.Gaps, error) {
	if d.Log != nil || !countsLines(sourceJob.Format) {
		return source.Gaps{}, nil
	}
	j := withoutOptions(sourceJob)
	in, err := j.findFiles(ctx)
	if err != nil && !errors.Is(err, source.ErrEmpty) {
		return source.Gaps{}, err
	}
	if !j.Snapshot {
		if _, isSet, err := m.Source(ctx, setName(j.Source).marker()); err != nil || !isSet {
			return source.Gaps{}, err
		}
	}
	topic, err := j.Env.OpenTopic(ctx, m.Name, false)
	if err != nil {
		return source.Gaps{}, err
	}
	if j.Snapshot { // no cursor has to fit, so the options count
		j.Format = sourceJob.Format
	}
	t, err := j.targetFor(ctx, topic, m)
	if err != nil {
		return source.Gaps{}, err
	}
	if j.Snapshot {
		return t.exportGaps(ctx, in)
	}
	return t.fileGaps(ctx, in, sourceJob.Format.Key != "")
}

// fileGaps is Gaps for files with changes. hasKey says that the options of the resync name a key.
func (t *target) fileGaps(ctx context.Context, in Found, hasKey bool) (source.Gaps, error) {
	set := setName(t.Source)
	inv, err := takeInventory(set, versionSources{ctx, t.Latest}, in)
	if err != nil {
		return source.Gaps{}, err
	}
	settings, probe := t.planSettings(), fileProbe{ctx, t}
	settings.hasKeys = settings.hasKeys || hasKey
	p, err := makePlan(in.Files, inv, settings, withoutKeys{probe})
	if err != nil {
		return source.Gaps{}, err
	}
	known := p.full
	if known == nil {
		if known, err = takeFullInventory(set, inv.stored, settings.folder, in.Files); err != nil {
			return source.Gaps{}, err
		}
	}
	finder := gapFinder{plan: p, planSettings: settings, listing: in.Files, known: known, probe: probe}
	// The times of returned files are no longer those by which the topic has first ordered them.
	finder.hasForgotten = inv.summary.lacksFiles(known, settings.folder) || (inv.summary.Forgotten != "" && settings.fileOrder == source.ByTime)
	gaps, err := finder.find(t.Latest.Settings)
	if err != nil {
		return gaps, err
	}
	if gaps.Notes, err = forgottenLoads(set, known, t.Saved.Memory); err != nil {
		return gaps, err
	}
	_, wasEmptied, err := inv.stored.get(set.emptied())
	if wasEmptied { // the resync deals with that TRUNCATE, and the next one gets a doubt of its own
		gaps.Notes = append(gaps.Notes, manifest.Source{Name: set.emptied()})
	}
	return gaps, err
}

// withoutKeys is a probe that reads no keys. They only decide whether late files cause a doubt, and a resync reads no file late.
type withoutKeys struct{ probe }

func (withoutKeys) keys(*File, int) (keySet, error) { return keySet{}, nil }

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

// gapFinder reads from a plan what a first import would lack.
type gapFinder struct {
	*plan
	planSettings
	listing      []*File
	known        *fullInventory // as it is after the plan's moves and reload
	probe        probe
	hasForgotten bool // a sweep has forgotten files, which may not all be back
}

// find returns the gaps for a topic with some settings.
func (g gapFinder) find(topic manifest.Settings) (gaps source.Gaps, err error) {
	gaps.IsUnread = g.unread()
	if gaps.ReadThrough, err = g.readThrough(); err != nil {
		return gaps, err
	}
	gaps.Overwritten = g.overwritten(gaps.ReadThrough)
	if r := g.reload; r != nil && len(r.older) > 0 {
		gaps.Lost, gaps.HasHoles = mixedLoads(r.firstOlder()), true
		return gaps, nil
	} else if r != nil && r.isNew && r.doubt.Kind == "" {
		for _, s := range r.parts {
			gaps.Reloaded = append(gaps.Reloaded, g.set.cursor(s.file.ID))
		}
	}
	gaps.Lost, gaps.HasHoles = g.lostFiles()
	last := g.summary.Forgotten
	missesLastForgotten := last != "" && gaps.Lost == last
	if missesLastForgotten && slices.ContainsFunc(g.listing, func(f *File) bool { return f.resolved == last }) {
		gaps.Lost = "files that are known to be complete (" + last + " is back, but the topic has forgotten the files up to it, and cannot confirm them all)"
	}
	if !gaps.HasHoles && g.folder.givesOrder() && !topic.EventTimeOrder {
		order := orderChecker{folder: g.folder, fileOrder: g.fileOrder, probe: g.probe, timesBeforeMove: g.known.timesBeforeMove(g.set, g.listing)}
		found, err := order.findMisordered(nil, g.listing)
		if err != nil {
			return gaps, err
		}
		if found != nil {
			gaps.Lost = "a known order (" + order.doubtOf(*found).Reason + "; set `file-order` to time or name)"
			gaps.HasHoles = true
		}
	}
	if gaps.Lost == "" {
		gaps.Lost, err = g.lostRows()
	}
	return gaps, err
}

// unread returns Gaps.IsUnread. It leaves out the files that may be known ones under another name, or forgotten ones.
func (g gapFinder) unread() func(string) bool {
	goneSizes := make(map[int64]bool)
	for _, d := range g.known.deliveries {
		if !d.isListed() && d.paths[0].cursor.Lines > 0 {
			goneSizes[d.paths[0].state.Last.Line] = true
		}
	}
	names := make(map[string]bool)
	for i := range g.steps {
		s := &g.steps[i]
		isNew := s.action != skipFile && g.known.listed[s.file] == nil
		mayBeOld := s.isBehind && (goneSizes[s.file.Size] || g.hasForgotten)
		if isNew && !mayBeOld {
			names[g.set.cursor(s.file.ID)] = true
		}
	}
	return func(name string) bool { return names[name] }
}

// readThrough returns Gaps.ReadThrough.
func (g gapFinder) readThrough() (map[string]int64, error) {
	ends := make(map[string]int64)
	for i := range g.steps {
		f := g.steps[i].file
		k := g.known.listed[f]
		if g.steps[i].action != addFile || k == nil || k.cursor.Last.Line == 0 {
			continue
		}
		err := g.probe.tally(f, func(lines *cursor.Tally) (err error) {
			ends[g.set.cursor(f.ID)], err = lines.FindLast(k.cursor)
			return err
		})
		if err != nil && !endsComparison(err) {
			return nil, err
		}
	}
	return ends, nil
}

// overwritten returns Gaps.Overwritten.
func (g gapFinder) overwritten(readThrough map[string]int64) string {
	for _, f := range g.listing {
		k := g.known.listed[f]
		if k == nil || k.IsSuperseded {
			continue
		}
		end, hasChanged := readThrough[g.set.cursor(f.ID)]
		if f.Size < k.state.Lines || (hasChanged && end < k.cursor.Lines) { // the Lines of a state are its bytes
			return f.Name
		}
	}
	return ""
}

// lostFiles names a file that is gone, and reports whether a first import would leave rows that are older than those of the
// topic. That is so if it lacks a file after one that it reads, and also if it reads files in another order.
func (g gapFinder) lostFiles() (lost string, hasHoles bool) {
	var names []*File              // of all files, as they were first read
	isGone := make(map[*File]bool) // of these
	nameOf := make(map[*File]*File)
	for _, d := range g.known.deliveries {
		if !d.matters() || (d.isLeftOver() && !d.isListed()) {
			continue
		}
		if d.isListed() || g.folder.contains(d.first) {
			names, isGone[d.first] = append(names, d.first), !d.isListed()
		} else {
			lost = cmp.Or(lost, d.first.Name) // its name says nothing about its place in the order
		}
	}
	if g.hasForgotten && g.summary.Forgotten != "" { // a reload ends that
		forgotten := g.folder.standIn(g.summary.Forgotten)
		names, isGone[forgotten] = append(names, forgotten), true
	}
	for i := range g.steps {
		f, isUpToDate := g.steps[i].file, g.steps[i].isUpToDate
		looksCurrent := f.isChangeFile() && !f.hasTimeOfDMS() // a first import could not tell that it is old
		switch k := g.known.listed[f]; {
		case k == nil, k.IsSuperseded && k.cursor.Lines == 0 && (k.IsEmpty || !looksCurrent):
			nameOf[f] = g.folder.standIn(f.resolved)
			names = append(names, nameOf[f])
		case k.IsSuperseded, k.IsLeftOver && f.isFullLoad() && isUpToDate:
			return mixedLoads(f), true
		case k.delivery.matters():
			nameOf[f] = k.delivery.first
		}
	}

	wasMoved := func(f *File) bool { return g.known.listed[f] != nil && g.known.listed[f].From != "" }
	if g.fileOrder == source.ByTime { // a first import would know only the times that the files have now
		if i := slices.IndexFunc(names, func(name *File) bool { return isGone[name] }); i >= 0 {
			return names[i].Name, true
		}
		times := g.known.timesBeforeMove(g.set, g.listing)
		hasLostItsTime := func(f *File) bool { return wasMoved(f) && !times[f].Equal(f.modified) }
		if i := slices.IndexFunc(g.listing, hasLostItsTime); i >= 0 {
			return "the time that " + g.listing[i].Name + " had before it was moved", true
		}
		wasTouched := func(f *File) bool { return g.known.listed[f] != nil && g.known.listed[f].IsTouched }
		if i := slices.IndexFunc(g.listing, wasTouched); i >= 0 {
			return "the time that " + g.listing[i].Name + " had before it was written again", true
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
	for _, f := range g.listing {
		if nameOf[f] == nil {
			continue
		}
		isComparable := before != nil && g.folder.contains(nameOf[f]) == g.folder.contains(nameOf[before])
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
	return "a consistent set of files (" + f.Name + " is older than the last full load, or than a part of it; remove all files from before " +
		"that load, or add `--missing delete` if there are none)"
}

// lostRows names a file that was overwritten with one that begins differently, as a log after its rotation. Other changes of a
// file are taken for corrections.
func (g gapFinder) lostRows() (string, error) {
	for i := range g.steps {
		f := g.steps[i].file
		k := g.known.listed[f]
		if g.steps[i].action != addFile || k == nil || k.cursor.First.Line == 0 || k.state.Last == f.fingerprint() {
			continue
		}
		var first manifest.Fingerprint
		err := g.probe.tally(f, func(lines *cursor.Tally) (err error) {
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
