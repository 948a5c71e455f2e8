package lag

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Pending is a source that has no topic yet: a folder without files, a pattern without a match, or a source
// whose first import fails.
type Pending struct {
	From  string `json:"source"`
	Cause string `json:"cause,omitempty"` // of its failure; empty if it only waits for data

	Schedule Schedule `json:"-"` // of its sync; only Reports.Pending sets it
}

// Unmatched notes a pattern that has given no topic in this cycle, and the error of the search, if any.
// from is stored, so it must have no secrets.
func (b *Board) Unmatched(from string, now time.Time, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unmatched = sortPending(append(b.unmatched, Pending{From: from, Cause: Source{}.after(now, source.Lag{}, err).Cause}))
}

// Pending returns the sources of running syncs that have none of the given topics.
//
// A new writer may be a sync file that has moved, so it ends the earlier reports. Syncs that still run are back with their next cycle.
func (all Reports) Pending(topics []string, now time.Time) (pending []Pending) {
	exists := make(map[string]bool, len(topics))
	for _, topic := range topics {
		exists[topic] = true
	}
	reports := all.since(report{})
	for _, r := range reports {
		isEdited := slices.ContainsFunc(reports, func(later report) bool { return later.follows(r) || later.Began.After(r.At) })
		if isEdited || now.Sub(r.At) > r.staleAfter() {
			continue
		}
		for _, p := range r.Unmatched {
			p.Schedule = r.Schedule
			pending = append(pending, p)
		}
		for _, s := range r.Sources {
			if !exists[s.Topic] && s.Checked.After(r.Previous) { // reports also keep the sources of deleted topics
				pending = append(pending, Pending{From: s.From, Cause: s.Cause, Schedule: r.Schedule})
			}
		}
	}
	return sortPending(pending)
}

func sortPending(list []Pending) []Pending {
	slices.SortFunc(list, func(a, b Pending) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Cause, b.Cause)) })
	return slices.CompactFunc(list, Pending.isLike)
}

func (p Pending) isLike(other Pending) bool { return p.From == other.From && p.Cause == other.Cause }

// ForgetPending removes the sources without one of some topics from the reports of a sync file, because a cycle of that file has had no
// error. A mistake that was made twice looks like a sync of its own (see edits.go), so its report would count until it is stale. A sync
// that still fails brings its sources back with its next cycle.
func ForgetPending(ctx context.Context, store objstore.Store, file string, topics []string) error {
	found, err := load(ctx, store, "")
	if err != nil {
		return err
	}
	_, err = found.edit(ctx, store, func(r *report) bool {
		had := len(r.Sources) + len(r.Unmatched)
		r.Sources = slices.DeleteFunc(r.Sources, func(s Source) bool { return s.Cause != "" && !slices.Contains(topics, s.Topic) })
		r.Unmatched = slices.DeleteFunc(r.Unmatched, func(p Pending) bool { return p.Cause != "" })
		return r.Schedule.File == file && len(r.Sources)+len(r.Unmatched) < had
	})
	return err
}
