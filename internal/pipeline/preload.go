package pipeline

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// A compaction searches the key indexes of all compacted segments. These exist before the ingest, so a turn reads them during it. Objects never
// change, so a process that runs one cycle after the other keeps them for the next one.

// preload is a range of an object that is being read, or was.
type preload struct {
	compactor.IndexRead
	done  chan struct{}
	bytes []byte // nil if the read has failed; the job then makes it again, and gets the error
}

// preloads has the preloads of a turn, by the keys of their objects. It is not changed after it is shared.
type preloads map[string][]*preload

// covering waits for the preload that has a range, and returns it, or nil if there is none.
func (all preloads) covering(key string, off, size int64) *preload {
	i := slices.IndexFunc(all[key], func(p *preload) bool { return p.Offset <= off && off+size <= p.Offset+p.Bytes })
	if i < 0 {
		return nil
	}
	<-all[key][i].done
	if all[key][i].bytes == nil {
		return nil
	}
	return all[key][i]
}

func (r *recent) preloaded() preloads {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.preloads
}

func (r *recent) readPreloaded(key string, to []byte, off int64) bool {
	p := r.preloaded().covering(key, off, int64(len(to)))
	if p != nil {
		copy(to, p.bytes[off-p.Offset:])
	}
	return p != nil
}

// getPreloaded returns a whole object, or nil.
func (r *recent) getPreloaded(key string) []byte {
	if p := r.preloaded().covering(key, 0, 0); p != nil && p.IsWhole {
		return p.bytes
	}
	return nil
}

const (
	turnPreloadBytes = 8 << 20 // at most, unless they are kept
	preloadsAtOnce   = 16
)

// preload begins to read what the compaction after the ingest will need. The result ends that.
func (t *turn) preload(ctx context.Context) (end func()) {
	ctx, cancel := context.WithCancel(ctx)
	m, newKeys := t.looked, t.expectedKeys()
	t.looked = nil
	loaded := inBackground(func() preloads { return t.loadIndexes(ctx, m, newKeys) })
	return func() {
		cancel()
		all := loaded()
		if len(t.errs) > 0 {
			all = nil // the store may have sent wrong bytes
		}
		t.indexes.keep(t.result.Topic, all)
	}
}

// expectedKeys guesses how many keys the ingest will change.
func (t *turn) expectedKeys() int64 {
	const rowBytes = 256
	return max(1, t.result.Backlog.Records, t.result.Backlog.Bytes/rowBytes)
}

// loadIndexes returns when all preloads for the successor of a version are done. m can be nil.
func (t *turn) loadIndexes(ctx context.Context, m *manifest.Manifest, newKeys int64) preloads {
	var err error
	if m == nil {
		m, err = t.topic.Recent(ctx)
	}
	if err != nil || len(m.Quarantined) > 0 {
		return nil
	}
	compacted, err := manifest.Collect(m.Compacted(ctx, manifest.All))
	if err != nil {
		return nil // the run reports it
	}
	t.store.expect(m.Topic, compacted)
	kept, room := t.indexes.take(t.result.Topic, compactor.IndexBytes(compacted))
	if room > 0 {
		newKeys = compactor.AnyKeys
	}
	all := make(preloads)
	var missing []*preload
	for _, read := range compactor.IndexReads(m.Topic, compacted, newKeys, max(room, min(turnPreloadBytes, t.memory/8))) {
		p := kept.covering(read.Key, read.Offset, read.Bytes)
		if p == nil {
			p = &preload{IndexRead: read, done: make(chan struct{})}
			missing = append(missing, p)
		}
		all[read.Key] = append(all[read.Key], p)
	}
	t.store.mu.Lock()
	t.store.preloads = all
	t.store.mu.Unlock()
	var loading errgroup.Group
	loading.SetLimit(preloadsAtOnce)
	for _, p := range missing {
		loading.Go(func() error {
			defer close(p.done)
			bytes := make([]byte, p.Bytes)
			if t.store.Store.ReadAt(ctx, p.Key, bytes, p.Offset) == nil {
				p.bytes = bytes
			}
			return nil
		})
	}
	_ = loading.Wait() // they return no errors
	return all
}

// indexCache keeps the preloads of topics from one cycle to the next. A topic gets the room that it needs, as long as there is
// any. A nil cache keeps nothing.
type indexCache struct {
	mu     sync.Mutex
	limit  int64 // bytes
	topics map[string]keptPreloads
}

type keptPreloads struct {
	preloads
	room int64 // bytes that are reserved for them
}

// cacheShare is the part of the memory limit that the cache may take. Turns share the rest.
const cacheShare = 4

// begin prepares a cycle, and forgets topics that are gone. memory is the limit of the file.
func (c *indexCache) begin(topics []string, memory int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, _ := jobs.Shares(memory, 1)
	c.limit = all / cacheShare
	left := make(map[string]keptPreloads)
	for _, topic := range topics {
		if kept, ok := c.topics[topic]; ok {
			left[topic] = kept
		}
	}
	c.topics = left
}

// take returns what is kept of a topic, and reserves room for up to so many bytes of it.
func (c *indexCache) take(topic string, bytes int64) (kept preloads, room int64) {
	if c == nil {
		return nil, 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	kept = c.topics[topic].preloads
	delete(c.topics, topic)
	room = min(bytes, c.limit-c.reserved())
	c.topics[topic] = keptPreloads{room: room}
	return kept, room
}

// size returns the bytes that the cache has.
func (c *indexCache) size() int64 {
	if c == nil {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.reserved()
}

func (c *indexCache) reserved() (bytes int64) {
	for _, kept := range c.topics {
		bytes += kept.room
	}
	return bytes
}

// keep stores the preloads of a turn, if they fit into the room that it has taken.
func (c *indexCache) keep(topic string, all preloads) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	var bytes int64
	for _, list := range all {
		for _, p := range list {
			bytes += p.Bytes
		}
	}
	if bytes > c.topics[topic].room {
		all, bytes = nil, 0
	}
	c.topics[topic] = keptPreloads{all, bytes}
}
