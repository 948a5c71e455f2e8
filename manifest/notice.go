package manifest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/objstore"
)

// A run over all topics finds those that have something to compact by their notices, and opens
// no other. A notice is an object without content:
//
//	notices/<escaped name>/<topic>/<version>
//
// A notice may be false, but none is ever missing. The first version that has something to
// compact names the notice of its own number, which is put before the version is created. Later
// versions name the same one, until there is nothing to compact. So of all appends only the
// first one after a compaction costs a request more.
//
// A notice can be deleted when there is a version of its number, or a later one, that does not
// name it. Then no version ever will: a writer that did not get the number puts the notice of
// the next one. So a delete may also take effect much later.
//
// Notice 0 is that of a topic without messages. Create leaves it, so that a run knows that there
// is nothing, and not nothing new.

func noticesOf(name string) string { return "notices/" + EscapeName(name) }

func (t *Topic) notices() chain {
	return chain{t.store, t.env.Pause, noticesOf(t.Name()) + "/" + string(t.id) + "/"}
}

// putNotice returns nil if the notice of version v is there.
func (t *Topic) putNotice(ctx context.Context, v Version) error {
	body, err := seal(struct{}{})
	if err == nil {
		_, err = t.notices().create(ctx, uint64(v), body)
	}
	return err
}

// PutNotice puts the notice that an append to base needs, while the caller puts its segments. Otherwise Commit does so before it
// can create the version. The result is for Change.Noticed. It is 0 if no notice is needed, or if the request has failed.
func (t *Topic) PutNotice(ctx context.Context, base *Manifest) Version {
	if base.Notice != 0 || t.stage != nil || t.putNotice(ctx, base.Version+1) != nil {
		return 0
	}
	return base.Version + 1
}

// hasWork reports whether a run has something to do, now or when time has passed. Reporting doubts counts, so
// that a run knows that a topic without a notice has none.
func (m *Manifest) hasWork() bool {
	compacted := m.CompactedTotals()
	expires := !compacted.Tombstones.IsZero() && m.Settings.DeleteRetention() != Forever ||
		compacted.Live > 0 && m.Settings.ValueRetention != Forever
	return !m.Deleted && (m.Horizon != m.Last || expires || len(m.Quarantined) > 0 || m.IsSuspect())
}

// Notices are the notices of a store, by the names of the topics.
type Notices map[string][]link

// ListNotices lists the notices of all topics. It costs a LIST for each thousand of them.
func ListNotices(ctx context.Context, s objstore.Store) (Notices, error) {
	links, err := chain{store: s, folder: "notices/"}.list(ctx, 0)
	if err != nil {
		return nil, err
	}
	all := make(Notices)
	for _, l := range links {
		name := path.Dir(path.Dir(l.Key))
		all[name] = append(all[name], l)
	}
	return all, nil
}

// NamesAndNotices returns what Names yields and what ListNotices returns, at the same cost. A topic that
// needs an Upgrade has no notices; here it has work, so that a run opens it and reports that.
func NamesAndNotices(ctx context.Context, s objstore.Store) ([]string, Notices, error) {
	names, err := listNames(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	notices, err := ListNotices(ctx, s)
	if err != nil {
		return nil, nil, err
	}
	for name, l := range names {
		if lacksSecret(name, l) {
			notices[noticesOf(name)] = nil // they tell nothing
		}
	}
	return slices.Sorted(maps.Keys(names)), notices, nil
}

// HasWork reports whether a run may have something to do for the topic called name.
func (n Notices) HasWork(name string) bool {
	links, isListed := n[noticesOf(name)]
	return isListed && links == nil || slices.ContainsFunc(links, func(l link) bool { return l.n > 0 && !l.isReminder() })
}

// IsEmpty reports whether the topic called name never had a message. It may be false for one that
// had none.
func (n Notices) IsEmpty(name string) bool {
	return slices.ContainsFunc(n[noticesOf(name)], func(l link) bool { return l.n == 0 }) && !n.HasWork(name)
}

// Forget deletes the notices of deleted topics. names are those of all topics.
func (n Notices) Forget(ctx context.Context, s objstore.Store, names []string) error {
	exists := make(map[string]bool, len(names))
	for _, name := range names {
		exists[noticesOf(name)] = true
	}
	for name, links := range n {
		if exists[name] {
			continue
		}
		for _, l := range links {
			// The topic may also be new, or have lost its name. A deleted one has the highest floor.
			id := strings.TrimSuffix(path.Base(path.Dir(l.Key)), reminderEnd)
			isDeleted, err := chain{store: s, folder: id + "/floor/"}.has(ctx, uint64(floorOfDeleted))
			if isDeleted {
				err = s.Delete(ctx, l.Key)
			}
			if err != nil && !errors.Is(err, objstore.ErrNotFound) {
				return fmt.Errorf("delete notice: %w", err)
			}
		}
	}
	return nil
}

// Settle deletes those of the topic's notices that have become useless by m, a version that was
// read after n was listed. If the notice that m names was lost, Settle puts it again.
func (t *Topic) Settle(ctx context.Context, n Notices, m *Manifest) error {
	isLost := m.Notice > 0
	var useless []string
	for _, l := range n[noticesOf(t.Name())] {
		isOwn, v := l.folder() == t.notices().folder, Version(l.n) // others are of a deleted topic
		switch isNamed := v == m.Notice && (v > 0 || m.Last.IsNone()); {
		case l.folder() == t.reminders().folder:
		case isOwn && isNamed:
			isLost = false
		case !isOwn || v <= m.Version:
			useless = append(useless, l.Key)
		}
	}
	if isLost {
		if err := t.putNotice(ctx, m.Notice); err != nil {
			return err
		}
	}
	if len(useless) == 0 {
		return nil
	}
	// What a stalled writer has created in place of an old version says nothing (see Commit).
	floor, err := t.chain("floor/").list(ctx, uint64(m.Version)+1)
	if err != nil || len(floor) > 0 {
		return err
	}
	for _, key := range useless {
		if err := t.store.Delete(ctx, key); err != nil {
			return fmt.Errorf("delete notice: %w", err)
		}
	}
	return nil
}
