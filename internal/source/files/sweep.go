package files

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/ledgerfold/ledgerfold/manifest"
)

// A large set looks for files that are gone every sweepEvery, and forgets those that all looks have missed for forgetAfter.
// A single look proves little: a volume may not have been mounted.
const (
	sweepEvery  = 7 * 24 * time.Hour
	forgetAfter = 30 * 24 * time.Hour
)

func (p *progress) isSweepDue() bool {
	last := p.summary.SweptAt
	return p.Latest.HasManySources() && p.plan.reload == nil && !last.IsZero() && p.Topic.Now().Sub(last).Abs() >= sweepEvery
}

// sweep adds to an edit which files are gone, which are back, and which are forgotten. It also notes that in the summary.
func (p *progress) sweep(ctx context.Context, edit *manifest.Append) error {
	set, stored, now := p.plan.set, versionSources{ctx, p.Latest}, p.Topic.Now()
	p.summary.SweptAt = now
	listed, rewritten := make(map[string]bool), make(map[string]bool)
	err := identifyAll(set, stored, p.listing.Files, func(_ int, found identity) { listed[set.state(found.id)] = true })
	if err != nil {
		return err
	}
	for _, state := range edit.Sources {
		rewritten[state.Name] = true
	}
	for state, err := range p.Latest.SourcesWithPrefix(ctx, set.state("")) {
		if err != nil {
			return err
		}
		key := strings.TrimPrefix(state.Name, set.state(""))
		file := cmp.Or(state.Target(), key)
		isGone := !listed[set.state(file)] && p.job().isGone(file)
		wasGone := !state.GoneSince.IsZero()
		switch {
		case rewritten[state.Name]:
		case state.Target() != "": // an alias goes after its file
			_, isKnown, err := stored.get(set.state(file))
			if err != nil {
				return err
			}
			if isGone && !isKnown {
				edit.Forget = append(edit.Forget, state.Name, set.cursor(key))
			}
		case !isGone && wasGone:
			state.GoneSince = time.Time{}
			edit.Sources = append(edit.Sources, state)
		case isGone && !wasGone:
			state.GoneSince = now
			edit.Sources = append(edit.Sources, state)
		case isGone && now.Sub(state.GoneSince) >= forgetAfter:
			edit.Forget = append(edit.Forget, state.Name, set.cursor(key))
		}
	}
	if len(edit.Forget) == 0 {
		return nil
	}
	full, err := takeFullInventory(set, stored, p.folder, p.listing.Files)
	if err != nil {
		return err
	}
	isKept := make(map[string]bool)
	for _, d := range full.evidenceOfLoads() {
		for _, k := range d.paths {
			isKept[k.state.Name], isKept[set.cursor(k.id)] = true, true
		}
	}
	edit.Forget = slices.DeleteFunc(edit.Forget, func(name string) bool { return isKept[name] })
	p.noteForgotten(full, edit.Forget)
	return nil
}

// evidenceOfLoads returns the files of DMS that a sweep keeps: the parts of its loads, and the first change file of each table. They show
// whether a later load replaces the rows of the topic, and whether some of those are of another shard. Any change file would show that. But
// if the forgotten ones return, they are read again, and must not undo a later one that is skipped.
func (full *fullInventory) evidenceOfLoads() (kept []*delivery) {
	var files []*File
	byFile := make(map[*File]*delivery)
	for _, d := range full.deliveries {
		isPartOfLoad := d.first.isFullLoad() && !d.furthest().IsSuperseded // also without rows
		if isPartOfLoad || d.matters() && d.first.isOfDMS() {
			files, byFile[d.first] = append(files, d.first), d
		}
	}
	if !slices.ContainsFunc(files, (*File).isFullLoad) {
		return nil
	}
	tables, hasChange := tableFolders(files), make(map[string]bool)
	for _, f := range ordered(files) {
		if f.isFullLoad() || !hasChange[tables[f]] {
			kept = append(kept, byFile[f])
		}
		hasChange[tables[f]] = hasChange[tables[f]] || f.isChangeFile()
	}
	return kept
}

// noteForgotten keeps in the summary that the topic has rows of files that it no longer knows.
func (p *progress) noteForgotten(full *fullInventory, forget []string) {
	isForgotten := make(map[string]bool)
	for _, name := range forget {
		isForgotten[name] = true
	}
	isNew := make(map[*delivery]bool) // among the forgotten files
	for _, d := range full.deliveries {
		if d.matters() && !slices.ContainsFunc(d.paths, func(k *knownPath) bool { return !isForgotten[k.state.Name] }) {
			isNew[d] = true
		}
	}
	if len(isNew) == 0 {
		return
	}
	s := &p.summary
	if !s.lacksFiles(full, p.folder) {
		s.Forgotten, s.ForgottenSum = "", 0
	}

	// The order of some files can differ from that of all, so one order decides which are added to the sum.
	all, summed := full.inOrder(p.folder, s.Forgotten)
	end, isContinued := summed, s.Forgotten == "" || s.ForgottenSum != 0
	for i, d := range all {
		if isNew[d] {
			end = max(end, i+1)
			isContinued = isContinued && i >= summed // the sum may lack an earlier file that came late
		}
	}
	if end > summed {
		s.Forgotten = all[end-1].first.ID
	}
	s.ForgottenSum += sumOf(all[summed:end])
	isOrderedByTime := func(d *delivery) bool { return randomGroupOf(d.first) != "" } // and may come back with another one
	if !isContinued || slices.ContainsFunc(all[summed:end], isOrderedByTime) {
		s.ForgottenSum = 0
	}
}

// lacksFiles reports whether a sweep has forgotten files that the topic may not have read again.
func (s *summary) lacksFiles(full *fullInventory, folder inputFolder) bool {
	if s.Forgotten == "" {
		return false
	}
	all, through := full.inOrder(folder, s.Forgotten)
	return s.ForgottenSum == 0 || s.ForgottenSum != sumOf(all[:through])
}

// inOrder returns the known files with rows in order, and how many of them are not behind the place of an ID. That may be empty.
func (full *fullInventory) inOrder(folder inputFolder, id string) (all []*delivery, through int) {
	var names []*File
	byName := make(map[*File]*delivery)
	var mark *File
	if id != "" {
		mark = folder.standIn(id)
	}
	for _, d := range full.deliveries {
		if !d.matters() {
			continue
		}
		name := d.first
		if mark != nil && name.ID == mark.ID {
			name = mark
		}
		names, byName[name] = append(names, name), d
	}
	if mark != nil && byName[mark] == nil {
		names = append(names, mark)
	}
	for _, name := range ordered(names) {
		if d := byName[name]; d != nil {
			all = append(all, d)
		}
		if name == mark {
			through = len(all)
		}
	}
	return all, through
}

// sumOf adds the checksums of some files. A checksum covers the name and the size of a file, and the last line that was read.
func sumOf(files []*delivery) (sum uint64) {
	for _, d := range files {
		k := d.furthest()
		sum += xxhash.Sum64String(fmt.Sprint(d.first.ID, k.state.Lines, k.cursor.Lines, k.cursor.Last))
	}
	return sum
}
