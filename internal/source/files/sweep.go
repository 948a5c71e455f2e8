package files

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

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
	return p.noteForgotten(stored, edit.Forget)
}

// noteForgotten keeps in the summary that the topic has rows of files that it no longer knows.
func (p *progress) noteForgotten(stored storedSources, forget []string) error {
	if len(forget) == 0 {
		return nil
	}
	full, err := takeFullInventory(p.plan.set, stored, p.folder, p.listing.Files)
	if err != nil {
		return err
	}
	isForgotten := make(map[string]bool)
	for _, name := range forget {
		isForgotten[name] = true
	}
	var names []*File
	if p.summary.Forgotten != "" {
		names = append(names, p.folder.standIn(p.summary.Forgotten))
	}
	for _, d := range full.deliveries {
		if d.matters() && !slices.ContainsFunc(d.paths, func(k *knownPath) bool { return !isForgotten[k.state.Name] }) {
			names = append(names, d.first)
		}
	}
	if len(names) > 0 {
		p.summary.Forgotten = ordered(names)[len(names)-1].ID
	}
	return nil
}
