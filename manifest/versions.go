package manifest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"sync"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

func (t *Topic) versions() chain { return t.chain("m/") }

// Latest returns the newest version. It costs a LIST and a GET, and a second LIST for a new version
// in a store whose ETags are not MD5 digests (see proof.go). Its error is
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
	if t.stage != nil {
		return t.stage.version(), nil
	}
	asked := t.Tick()
	err = listAgain(func() error {
		seen := t.seen.Load()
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
		m, err = t.loadNewest(ctx, last, seen != 0 && first != seen)
		return err
	})
	if err == nil {
		t.saw(m, asked)
	}
	return m, err
}

// ErrNoVersions says that a topic has lost its versions. It is an ErrDamaged: the topic may still have all its messages.
var ErrNoVersions = exit.With(exit.Corrupt, fmt.Errorf("%w: it has no versions", ErrDamaged),
	"restore that folder from a backup or from the versions of the bucket; `compact delete TOPIC` removes what is left of the topic")

// withoutVersions returns the error for a topic of which no version was listed. A delete never removes
// the last version before it has freed the name, so a topic that still has its name was not deleted.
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
	if v >= latest.ExpiredBefore {
		m, err := t.loadAncestor(ctx, latest, v)
		if !errors.Is(err, ErrVersionNotFound) {
			return m, err
		}
	}
	return t.loadHeld(ctx, v)
}

// loadHeld reads a version that has expired. It is kept only if a tag or a pin holds it, and these prove it.
func (t *Topic) loadHeld(ctx context.Context, v Version) (*Manifest, error) {
	m, err := t.load(ctx, v)
	if err != nil {
		return nil, err
	}
	holds, err := t.holds(ctx)
	if err != nil {
		return nil, err
	}
	if !slices.Contains(holds, holdOf(m)) {
		return nil, t.errNoVersion(v)
	}
	return m, nil
}

// AsOf returns the version that was the newest at a time. Its error is
// ErrVersionNotFound if there was none yet, or if it is no longer kept.
func (t *Topic) AsOf(ctx context.Context, at time.Time) (*Manifest, error) {
	var found *Manifest
	err := listAgain(func() (err error) {
		found, err = t.searchByTime(ctx, at)
		return err
	})
	if err == nil && found == nil {
		err = fmt.Errorf("topic %q as of %s: %w", t.Name(), at.UTC().Format(time.RFC3339), ErrVersionNotFound)
	}
	return found, err
}

// searchByTime is one attempt of AsOf. It returns nil if all kept versions are younger, and ErrVersionNotFound
// if one that it has looked at was collected meanwhile.
func (t *Topic) searchByTime(ctx context.Context, at time.Time) (*Manifest, error) {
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
	links = slices.DeleteFunc(links, func(l link) bool { return Version(l.n) >= latest.Version })
	// The times of versions never go back, so this is a binary search.
	var found *Manifest
	var visited []*Manifest // any impostor among them would have misled the search
	for len(links) > 0 {
		middle := len(links) / 2
		m, err := t.load(ctx, Version(links[middle].n))
		if err != nil {
			return nil, err
		}
		visited = append(visited, m)
		if m.Time.After(at) {
			links = links[:middle]
		} else {
			found, links = m, links[middle+1:]
		}
	}
	if err := t.proveAncestors(ctx, latest, visited...); err != nil {
		return nil, err
	}
	return found, nil
}

// Versions yields the versions that can still be read, oldest first.
//
//go:noinline // or each caller compiles the whole iterator again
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
		links = slices.DeleteFunc(links, func(l link) bool {
			v := Version(l.n)
			isHeld := slices.ContainsFunc(holds, func(h hold) bool { return h.Version == v })
			return v > latest.Version || v < latest.ExpiredBefore && !isHeld
		})
		for batch := range slices.Chunk(links, provenAtOnce) {
			versions, err := t.loadKept(ctx, latest, holds, batch)
			for _, m := range versions {
				if !yield(m, nil) {
					return
				}
			}
			if err != nil {
				yield(nil, err)
				return
			}
		}
	}
}

// provenAtOnce is how many old versions share one look at the floor.
const provenAtOnce = 32

// loadKept reads and proves listed versions. It leaves out those that were collected since the listing.
// With an error it returns the versions before the one that has failed.
func (t *Topic) loadKept(ctx context.Context, latest *Manifest, holds []hold, links []link) (versions []*Manifest, err error) {
	for _, l := range links {
		var m *Manifest
		m, err = t.load(ctx, Version(l.n))
		if errors.Is(err, ErrVersionNotFound) {
			err = t.checkExpired(ctx, Version(l.n))
		} else if err == nil && (m.Version >= latest.ExpiredBefore || slices.Contains(holds, holdOf(m))) {
			versions = append(versions, m)
		}
		if err != nil {
			break
		}
	}
	if len(versions) == 0 {
		return nil, err
	}
	floor := Version(0)
	if !latest.remembers(versions[0].Version) {
		var floorErr error
		floor, floorErr = t.floorAbove(ctx, versions[0].Version)
		if floorErr != nil {
			return nil, floorErr
		}
	}
	return slices.DeleteFunc(versions, func(m *Manifest) bool {
		isProven := latest.follows(m) || slices.Contains(holds, holdOf(m)) || !latest.remembers(m.Version) && m.Version >= floor
		return !isProven
	}), err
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

// load reads the object at the key of a version. The caller must prove that it is that version; see proof.go.
func (t *Topic) load(ctx context.Context, v Version) (*Manifest, error) {
	return t.loadWhatIsLeft(ctx, v, false)
}

// loadWhatIsLeft is load for a version of which a collection may have deleted nodes, if mayMiss is set.
func (t *Topic) loadWhatIsLeft(ctx context.Context, v Version, mayMiss bool) (*Manifest, error) {
	m, _, err := t.loadWithBody(ctx, v, mayMiss)
	return m, err
}

// loadWithBody also returns the bytes of the object.
func (t *Topic) loadWithBody(ctx context.Context, v Version, mayMiss bool) (*Manifest, []byte, error) {
	key := t.versions().key(uint64(v))
	body, err := t.store.Get(ctx, key, maxManifestBytes)
	if errors.Is(err, objstore.ErrNotFound) {
		return nil, nil, t.errNoVersion(v)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("load topic %q: %w", t.Name(), err)
	}
	var m *Manifest
	if t.isFirstLayout(body) {
		m, err = t.decodeFirst(ctx, body, mayMiss)
	} else {
		m, err = t.decodeOnce(body)
	}
	if err == nil && (m.Topic != t.id || m.Version != v) {
		err = fmt.Errorf("%w: it is version %d of %s", segments.ErrCorrupt, m.Version, m.Topic)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("load topic %q: %s: %w", t.Name(), key, err)
	}
	m.nodes = &nodes{topic: t, cache: &t.cache, mayMiss: mayMiss}
	return m, body, nil
}

// decodedVersion is the result of decode, with its input.
type decodedVersion struct {
	body     []byte
	manifest Manifest
}

// decodeOnce is decode, but parses the newest version only once. Jobs and followers ask for it again and again, and parsing
// costs more than the rest of a request. The bytes must be equal, so a damaged or replaced object is still noticed.
func (t *Topic) decodeOnce(body []byte) (*Manifest, error) {
	known := t.decoded.Load()
	if known != nil && bytes.Equal(body, known.body) {
		return new(known.manifest), nil
	}
	m, err := decode(body)
	if err == nil && (known == nil || m.Version >= known.manifest.Version) {
		t.decoded.Store(&decodedVersion{body, *m})
	}
	return m, err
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
