package lag

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// Hold is a replication slot or a subscription. It makes a source keep its records until a sync has read them.
type Hold struct {
	ID   string `json:"-"`    // stays the same if the server gets another address
	Name string `json:"name"` // in its server
	From string `json:"from"` // the address of the source, without secrets

	// Topic is the one topic that a subscription is for. It is empty for a slot, which topics share.
	Topic string `json:"topic,omitempty"`

	Schedule Schedule `json:"-"` // that has used it last
}

// Uses notes the hold of a topic, which is zero if it has none. It is called after Imported.
func (b *Board) Uses(topic, from string, h Hold) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s, isOwn := b.sources[pair{topic, from}]
	if _, isKnown := b.holds[h.ID]; !isOwn || (s.Hold == h.ID && (isKnown || h.ID == "")) {
		return
	}
	s.Hold = h.ID
	b.sources[pair{topic, from}] = s
	b.hasNews = true
	if h.ID != "" {
		b.holds[h.ID] = h
	}
}

// Abandoned returns the holds that syncs have used, and that none of some topics uses any more.
func (all Reports) Abandoned(topics []string, now time.Time) []Hold {
	holds := make(map[string]Hold)
	for _, r := range all.since(report{}) {
		for id, h := range r.Holds {
			h.ID, h.Schedule = id, r.Schedule
			holds[id] = h
		}
	}
	if len(holds) == 0 {
		return nil
	}
	for _, topic := range topics {
		if s, _, _ := all.sourceOf(topic, now); !s.IsRemoved {
			delete(holds, s.Hold)
		}
	}
	return slices.SortedFunc(maps.Values(holds), func(a, b Hold) int { return cmp.Compare(a.ID, b.ID) })
}

// HoldOf returns the ID of the hold that a topic has used last, or "".
func (all Reports) HoldOf(topic string, now time.Time) string {
	s, _, _ := all.lastRead(topic, now)
	return s.Hold
}

// Release forgets the holds with some names, and reports whether there were any. A cycle that still uses one brings it back.
func Release(ctx context.Context, store objstore.Store, names []string) (hasReleased bool, _ error) {
	found, err := load(ctx, store, "")
	if err != nil {
		return false, err
	}
	return found.edit(ctx, store, func(r *report) bool {
		had := len(r.Holds)
		maps.DeleteFunc(r.Holds, func(_ string, h Hold) bool { return slices.Contains(names, h.Name) })
		return len(r.Holds) < had
	})
}
