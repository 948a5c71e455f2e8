package lag

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Hold is a replication slot or a subscription. It makes a source keep its records until a sync has read them.
type Hold struct {
	ID   string `json:"-"`    // stays the same if the server gets another address
	Name string `json:"name"` // in its server
	From string `json:"from"` // the address of the source, without secrets

	// Topic is the one topic that a subscription is for. It is empty for a slot, which topics share.
	Topic string `json:"topic,omitempty"`

	// Store is the address of the store that has used it last. A copy of the store can tell by it that the hold is not its own.
	Store string `json:"store,omitempty"`

	// FormerID is that of a slot before pg_upgrade. Idle topics still have it.
	FormerID string `json:"former_id,omitempty"`

	// LeftBy is the last topic that has gone over to another hold, or to none.
	LeftBy string `json:"left_by,omitempty"`

	Schedule Schedule `json:"-"` // that has used it last

	// IsReplaced says that From now leads to another server, where a sync uses a hold of the same name. Abandoned sets it.
	IsReplaced bool `json:"-"`
}

// holdPrefix begins with a byte that no topic has.
const holdPrefix = "\x00\x02"

// HoldKey names a hold among the announced subjects.
func HoldKey(name, from string) string { return holdPrefix + name + "\x00" + from }

// ParseHoldKey is the inverse of HoldKey.
func ParseHoldKey(key string) (name, from string, isHold bool) {
	rest, isHold := strings.CutPrefix(key, holdPrefix)
	name, from, _ = strings.Cut(rest, "\x00")
	return name, from, isHold
}

// HoldIn returns the hold through which a version of a topic was read, or the zero value. It lacks the addresses.
func HoldIn(m *manifest.Manifest) Hold {
	if table := m.Database(); table.HoldsLog() {
		return Hold{ID: source.SlotID(table.Log, table.Slot), Name: table.Slot}
	}
	for _, s := range m.Merged {
		if s.Pulsar != nil {
			return Hold{ID: s.Topic + "/" + s.Pulsar.Subscription, Name: s.Pulsar.Subscription, Topic: m.Name}
		}
	}
	return Hold{}
}

// Uses notes the hold of a topic, which is zero if it has none. It is called after Imported.
func (b *Board) Uses(topic, from string, h Hold) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.setHold(pair{topic, from}, h.ID) {
		return
	}
	known, isKnown := b.holds[h.ID]
	h.FormerID = cmp.Or(h.FormerID, known.FormerID)
	if h.ID != "" && (!isKnown || h.Store != known.Store || h.FormerID != known.FormerID) {
		b.holds[h.ID] = h
		b.hasNews = true
	}
}

// Needs is Uses for a topic whose source has not answered. The hold stays in use, and keeps the address at which it was last found.
func (b *Board) Needs(topic, from, id string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.setHold(pair{topic, from}, id)
}

// setHold reports whether the board has the source.
func (b *Board) setHold(p pair, id string) bool {
	s, isOwn := b.sources[p]
	if !isOwn || s.Hold == id {
		return isOwn
	}
	if former, isKnown := b.holds[s.Hold]; isKnown {
		former.LeftBy = p.topic
		b.holds[s.Hold] = former
	}
	s.Hold = id
	b.sources[p] = s
	b.hasNews = true
	return true
}

// Holds has holds by their IDs. One that pg_upgrade has moved is there under both.
type Holds map[string]Hold

// Holds returns all that syncs have used, and that were not released.
func (all Reports) Holds() Holds {
	holds := make(Holds)
	for _, r := range all.since(report{}) {
		for id, h := range r.Holds {
			h.ID, h.Schedule = id, r.Schedule
			holds[id] = h
		}
	}
	for _, h := range holds.sorted() {
		if h.FormerID != "" {
			holds[h.FormerID] = h
		}
	}
	return holds
}

// Named returns the holds with a name.
func (holds Holds) Named(name string) []Hold {
	return slices.DeleteFunc(holds.sorted(), func(h Hold) bool { return h.Name != name })
}

func (holds Holds) sorted() []Hold {
	list := slices.SortedFunc(maps.Values(holds), func(a, b Hold) int { return cmp.Compare(a.ID, b.ID) })
	return slices.CompactFunc(list, func(a, b Hold) bool { return a.ID == b.ID })
}

// LastHoldAt returns the hold of a name that a sync has used last at an address.
func (all Reports) LastHoldAt(from, name string) (last Hold, isFound bool) {
	var checked time.Time
	for _, r := range all {
		for _, s := range r.Sources {
			h := r.Holds[s.Hold]
			if h.From == from && h.Name == name && s.Checked.After(checked) {
				h.ID = s.Hold
				last, isFound, checked = h, true, s.Checked
			}
		}
	}
	return last, isFound
}

// Files returns the program that has run each sync file last, by the path that the file has on the machine of its cycles.
func (all Reports) Files() map[string]string {
	programs := make(map[string]string)
	for _, r := range all.since(report{}) {
		if r.Schedule.File != "" {
			programs[r.Schedule.File] = r.Schedule.Program
		}
	}
	return programs
}

// Abandoned returns the holds that the syncs have left, and that no import by hand reads for one of some topics.
func (all Reports) Abandoned(topics []string, now time.Time) []Hold {
	return slices.DeleteFunc(all.Left(topics, now), func(h Hold) bool { return len(all.ReadersByHand(h, topics)) > 0 })
}

// Left returns the holds that syncs have used, and that no sync uses for one of some topics any more. A source without a topic keeps a
// slot at its address in use if its file names that slot, because it may be an earlier source with a mistyped table.
func (all Reports) Left(topics []string, now time.Time) (left []Hold) {
	holds := all.Holds()
	if len(holds) == 0 {
		return nil
	}
	used := make(Holds)
	for _, topic := range topics {
		s, in, _ := all.sourceOf(topic, now)
		hasLeft := s.IsRemoved || (s.State == Stale && all.isReverted(in))
		if h, isKnown := holds[s.Hold]; isKnown && !hasLeft {
			used[h.ID] = h
		}
	}
	pending := all.Pending(topics, now)
	for _, h := range holds.sorted() {
		mayBeUsed := h.Topic == "" && slices.ContainsFunc(pending, func(p Pending) bool {
			return p.From == h.From && p.Cause != "" && slices.Contains(p.Schedule.Slots, h.Name)
		})
		if _, isUsed := used[h.ID]; !isUsed && !mayBeUsed {
			h.IsReplaced = slices.ContainsFunc(used.Named(h.Name), func(other Hold) bool { return other.From == h.From })
			left = append(left, h)
		}
	}
	return left
}

// Displaced returns the holds of what may be an earlier version of the sync file, in the first whole cycle after it. They are not
// abandoned yet; see Reports.isReplaced. It is called after Save.
func (b *Board) Displaced(topics []string, now time.Time) []Hold {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !b.found.isAll || b.saved.lacksTopics() {
		return nil
	}
	all, displaced := b.withSaved(), make(Holds)
	holds := all.Holds()
	for _, r := range b.others() {
		if !b.saved.follows(r) || b.last.follows(r) {
			continue
		}
		for _, s := range r.Sources {
			current, in, _ := all.sourceOf(s.Topic, now)
			h, isKnown := holds[s.Hold]
			if isKnown && in.writer == r.writer && !current.IsRemoved && slices.Contains(topics, s.Topic) {
				displaced[h.ID] = h
			}
		}
	}
	return displaced.sorted()
}

// HoldsOf returns the holds that the syncs of a topic have used, under any version of their files.
func (all Reports) HoldsOf(topic string) []Hold {
	holds, used := all.Holds(), make(Holds)
	for _, h := range holds {
		if h.LeftBy == topic {
			used[h.ID] = h
		}
	}
	for _, r := range all {
		for _, s := range r.of(topic) {
			if h, isKnown := holds[s.Hold]; isKnown {
				used[h.ID] = h
			}
		}
	}
	return used.sorted()
}

// Release forgets some holds. A cycle that still uses one brings it back.
func Release(ctx context.Context, store objstore.Store, holds ...Hold) error {
	if len(holds) == 0 {
		return nil
	}
	found, err := load(ctx, store, "")
	if err != nil {
		return err
	}
	_, err = found.edit(ctx, store, func(r *report) bool {
		had := len(r.Holds)
		for _, h := range holds {
			delete(r.Holds, h.ID)
			delete(r.Holds, h.FormerID)
		}
		return len(r.Holds) < had
	})
	return err
}
