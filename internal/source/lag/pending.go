package lag

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Pending is a source that has no topic yet: a folder without files, a pattern without a match, or a source
// whose first import fails.
type Pending struct {
	From  string `json:"source"`
	Cause string `json:"cause,omitempty"` // of its failure; empty if it only waits for data
}

// Unmatched notes a pattern that has given no topic in this cycle, and the error of the search, if any.
// from is stored, so it must have no secrets.
func (b *Board) Unmatched(from string, now time.Time, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.unmatched = sortPending(append(b.unmatched, Pending{from, Source{}.after(now, Backlog{}, err).Cause}))
}

// Pending returns the sources of running syncs that have none of the given topics.
//
// An edited sync file is a new writer, and the report of the old file stays. So a report counts only if it was written
// after the newest writer began. Other syncs that still run are back with their next heartbeat.
func (all Reports) Pending(topics []string, now time.Time) (pending []Pending) {
	exists := make(map[string]bool, len(topics))
	for _, topic := range topics {
		exists[topic] = true
	}
	var newest time.Time
	for _, r := range all {
		if r.Began.After(newest) {
			newest = r.Began
		}
	}
	for _, r := range all {
		if r.At.Before(newest) || now.Sub(r.At) > r.staleAfter() {
			continue
		}
		pending = append(pending, r.Unmatched...)
		for _, s := range r.Sources {
			if !exists[s.Topic] && s.Checked.After(r.Previous) { // reports also keep the sources of deleted topics
				pending = append(pending, Pending{s.From, s.Cause})
			}
		}
	}
	return sortPending(pending)
}

func sortPending(list []Pending) []Pending {
	slices.SortFunc(list, func(a, b Pending) int { return cmp.Or(cmp.Compare(a.From, b.From), cmp.Compare(a.Cause, b.Cause)) })
	return slices.Compact(list)
}

// ForgetPending removes the sources without one of some topics from the reports of a sync file, because a cycle of that file has had no
// error. Its writer is not new if an edit was undone, so the report of the edit would still count. A sync that still fails brings its
// sources back with its next cycle.
func ForgetPending(ctx context.Context, store objstore.Store, file string, topics []string) error {
	listed, reports, err := load(ctx, store, "")
	if err != nil {
		return err
	}
	for writer, r := range reports {
		had := len(r.Sources) + len(r.Unmatched)
		r.Sources = slices.DeleteFunc(r.Sources, func(s Source) bool { return s.Cause != "" && !slices.Contains(topics, s.Topic) })
		r.Unmatched = slices.DeleteFunc(r.Unmatched, func(p Pending) bool { return p.Cause != "" })
		if r.Schedule.File != file || len(r.Sources)+len(r.Unmatched) == had {
			continue
		}
		if err := (&Board{store: store, writer: writer, listed: listed}).write(ctx, r); err != nil {
			return err
		}
	}
	return nil
}
