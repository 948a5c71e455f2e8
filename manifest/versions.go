package manifest

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

func (t *Topic) versions() chain { return t.chain("m/") }

// Latest returns the newest version. It costs a LIST and a GET. Its error is
// ErrTopicNotFound if the topic was deleted, and ErrNoVersions if its versions are lost.
func (t *Topic) Latest(ctx context.Context) (*Manifest, error) {
	m, err := t.latest(ctx)
	if err == nil && m.Deleted {
		return nil, errNoTopic(t.Name())
	}
	return m, err
}

// latest is Latest, but returns the last version of a deleted topic too.
func (t *Topic) latest(ctx context.Context) (m *Manifest, err error) {
	err = listAgain(func() error {
		seen, listed := t.seen.Load(), time.Now()
		first, last, ok, err := t.versions().last(ctx, seen)
		if err == nil && !ok && seen > 0 {
			_, last, ok, err = t.versions().last(ctx, 0) // maybe the topic was deleted
		}
		if err != nil {
			return fmt.Errorf("topic %q: %w", t.Name(), err)
		}
		if !ok {
			t.seen.Store(0)
			return t.withoutVersions(ctx)
		}
		t.seen.Store(last.n)
		m, err = t.loadNewest(ctx, last, listed, seen != 0 && first != seen)
		return err
	})
	if err == nil {
		t.saw(m)
	}
	return m, err
}

// stallTime is the time between a listing and a read from which on the listing is doubted.
const stallTime = 5 * time.Second

// loadNewest reads the version that a listing, begun at a time, had as the last one. A collection may have deleted it
// since, and a writer that stalled may have created it again (see Commit). An ingest would take the messages of that
// one for added. So after any sign of this the floor is read, and a version below it is ErrVersionNotFound.
// isSeenGone is such a sign: the listing lacked a version that was seen, so the topic may have been deleted.
func (t *Topic) loadNewest(ctx context.Context, l link, listed time.Time, isSeenGone bool) (*Manifest, error) {
	m, size, err := t.loadSized(ctx, Version(l.n), false)
	waited := max(time.Since(listed), time.Since(listed.Round(0))) // only the wall clock runs while a machine is suspended
	if err != nil || m.Deleted || !isSeenGone && size == l.Bytes && waited < stallTime {
		return m, err
	}
	switch _, floor, isBelow, err := t.chain("floor/").last(ctx, l.n+1); {
	case err != nil:
		return nil, err
	case Version(floor.n) == floorOfDeleted:
		return nil, errNoTopic(t.Name())
	case isBelow:
		return nil, t.errNoVersion(m.Version)
	}
	return m, nil
}

// ErrNoVersions says that a topic has lost its versions. It is an ErrDamaged: the topic may still have all its messages.
var ErrNoVersions = fmt.Errorf("%w: it has no versions", ErrDamaged)

// withoutVersions returns the error for a topic of which no version was listed. A delete frees the
// name before it removes the last version, so a topic that still has its name was not deleted.
func (t *Topic) withoutVersions(ctx context.Context) error {
	switch _, found, err := findTopic(ctx, t.store, t.name, t.env); {
	case err != nil && !errors.Is(err, ErrUpgrade):
		return err
	case found.Topic != t.id:
		return errNoTopic(t.name)
	}
	return fmt.Errorf("topic %q: %w in %s", t.name, ErrNoVersions, t.versions().folder)
}

// HasNext reports whether there is a version after v. It costs a GET, which is a twelfth of the
// price of a LIST, and reads a byte. It is false also where a collection has deleted the next
// version already, or where the topic is gone. So if nothing comes for long, call Latest.
func (t *Topic) HasNext(ctx context.Context, v Version) (bool, error) {
	next, err := t.versions().has(ctx, uint64(v)+1)
	if err != nil {
		return false, fmt.Errorf("topic %q: %w", t.Name(), err)
	}
	return next, nil
}

// At returns version v. Its error is ErrVersionNotFound if there was none, or if
// it is no longer kept.
func (t *Topic) At(ctx context.Context, v Version) (*Manifest, error) {
	latest, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	if v == latest.Version {
		return latest, nil
	}
	if v > latest.Version {
		return nil, t.errNoVersion(v)
	}
	m, err := t.load(ctx, v)
	if err != nil || v >= latest.ExpiredBefore {
		return m, err
	}
	// One that has expired is kept only if a tag or a pin holds it: what is there otherwise
	// may be what a stalled writer has created (see Commit).
	holds, err := t.holds(ctx)
	if err == nil && !slices.Contains(holds, holdOf(m)) {
		err = t.errNoVersion(v)
	}
	if err != nil {
		return nil, err
	}
	return m, nil
}

// AsOf returns the version that was the newest at a time. Its error is
// ErrVersionNotFound if there was none yet, or if it is no longer kept.
func (t *Topic) AsOf(ctx context.Context, at time.Time) (*Manifest, error) {
	latest, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	if !latest.Time.After(at) {
		return latest, nil
	}
	links, err := t.versions().list(ctx, uint64(latest.ExpiredBefore))
	if err != nil {
		return nil, fmt.Errorf("topic %q: %w", t.Name(), err)
	}
	// The times of versions never go back, so this is a binary search.
	var found *Manifest
	for len(links) > 0 {
		middle := len(links) / 2
		m, err := t.load(ctx, Version(links[middle].n))
		if err != nil {
			return nil, err
		}
		if m.Time.After(at) {
			links = links[:middle]
		} else {
			found, links = m, links[middle+1:]
		}
	}
	if found == nil {
		return nil, fmt.Errorf("topic %q as of %s: %w", t.Name(), at.UTC().Format(time.RFC3339), ErrVersionNotFound)
	}
	return found, nil
}

// Versions yields the versions that can still be read, oldest first.
func (t *Topic) Versions(ctx context.Context) iter.Seq2[*Manifest, error] {
	return func(yield func(*Manifest, error) bool) {
		latest, err := t.Latest(ctx)
		var holds []hold
		if err == nil {
			holds, err = t.holds(ctx)
		}
		var links []link
		if err == nil {
			links, err = t.versions().list(ctx, 0)
		}
		if err != nil {
			yield(nil, err)
			return
		}
		for _, l := range links {
			v := Version(l.n)
			isHeld := func(h hold) bool { return h.Version == v }
			if v > latest.Version || v < latest.ExpiredBefore && !slices.ContainsFunc(holds, isHeld) {
				continue
			}
			m, err := t.load(ctx, v)
			if err == nil && v < latest.ExpiredBefore && !slices.Contains(holds, holdOf(m)) {
				continue // see At
			}
			if errors.Is(err, ErrVersionNotFound) {
				if err = t.checkExpired(ctx, v); err == nil {
					continue
				}
			}
			if !yield(m, err) || err != nil {
				return
			}
		}
	}
}

// checkExpired returns an error if version v, which was listed and is not there
// any more, has not expired since. Then it is lost.
func (t *Topic) checkExpired(ctx context.Context, v Version) error {
	latest, err := t.Latest(ctx)
	if err == nil && v >= latest.ExpiredBefore {
		err = fmt.Errorf("topic %q version %d: %w", t.Name(), v, ErrMissing)
	}
	return err
}

func (t *Topic) errNoVersion(v Version) error {
	return fmt.Errorf("topic %q version %d: %w", t.Name(), v, ErrVersionNotFound)
}

// load reads a version.
func (t *Topic) load(ctx context.Context, v Version) (*Manifest, error) {
	return t.loadWhatIsLeft(ctx, v, false)
}

// loadWhatIsLeft is load for a version of which a collection may have deleted nodes, if mayMiss is set.
func (t *Topic) loadWhatIsLeft(ctx context.Context, v Version, mayMiss bool) (*Manifest, error) {
	m, _, err := t.loadSized(ctx, v, mayMiss)
	return m, err
}

// loadSized also returns the bytes of the object.
func (t *Topic) loadSized(ctx context.Context, v Version, mayMiss bool) (*Manifest, int64, error) {
	key := t.versions().key(uint64(v))
	body, err := t.store.Get(ctx, key, maxManifestBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, 0, t.errNoVersion(v)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("load topic %q: %w", t.Name(), err)
	}
	var m *Manifest
	if t.isFirstLayout(body) {
		m, err = t.decodeFirst(ctx, body, mayMiss)
	} else {
		m, err = decode(body)
	}
	if err == nil && (m.Topic != t.id || m.Version != v) {
		err = fmt.Errorf("%w: it is version %d of %s", segments.ErrCorrupt, m.Version, m.Topic)
	}
	if err != nil {
		return nil, 0, fmt.Errorf("load topic %q: %s: %w", t.Name(), key, err)
	}
	m.nodes = &nodes{topic: t, cache: &t.cache, mayMiss: mayMiss}
	return m, int64(len(body)), nil
}

// maxCached bounds the nodes that a topic keeps in memory, in bytes as they are stored. They
// take about twice that.
const maxCached = 16 << 20

// cache keeps the items of nodes that were read.
type cache struct {
	mu    sync.Mutex
	items map[string]any // by object
	bytes int64
}

func (c *cache) get(object string) any {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.items[object]
}

func (c *cache) put(object string, items any, bytes int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.bytes += bytes; c.items == nil || c.bytes > maxCached {
		c.items, c.bytes = make(map[string]any), bytes
	}
	c.items[object] = items
}
