package pipeline

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"github.com/ledgerfold/ledgerfold/compactor"
	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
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
	t.planning.Add(1)
	planned := sync.OnceFunc(t.planning.Done)
	loaded := inBackground(func() preloads {
		defer planned()
		return t.loadIndexes(ctx, m, newKeys, planned)
	})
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

// loadIndexes returns when all preloads for the successor of a version are done. m can be nil. It calls planned once the store knows them.
func (t *turn) loadIndexes(ctx context.Context, m *manifest.Manifest, newKeys int64, planned func()) preloads {
	var err error
	if m == nil {
		m, err = t.topic.Recent(ctx)
	}
	if err != nil || len(m.Quarantined) > 0 || m.IsEventTable() { // which searches no keys
		return nil
	}
	compacted, err := manifest.Collect(m.Compacted(ctx, manifest.All))
	if err != nil {
		return nil // the run reports it
	}
	t.store.expect(m.Topic, compacted)
	compacted = compactor.NotLocated(m, compacted, newKeys)
	kept, room := t.indexes.take(t.result.Topic, compactor.IndexBytes(compacted))
	most := min(turnPreloadBytes, t.memory/8)
	if room > 0 {
		newKeys, most = compactor.AnyKeys, room
	}
	all := make(preloads)
	var missing []*preload
	for _, read := range compactor.IndexReads(m.Topic, compacted, newKeys, most) {
		p := kept.covering(read.Key, read.Offset, read.Bytes)
		if p == nil {
			p = &preload{IndexRead: read, done: make(chan struct{})}
			missing = append(missing, p)
		}
		if !slices.Contains(all[read.Key], p) { // a kept range can cover several reads
			all[read.Key] = append(all[read.Key], p)
		}
	}
	t.store.mu.Lock()
	t.store.preloads = all
	t.store.mu.Unlock()
	planned()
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

// indexCache keeps the preloads of topics from one cycle to the next. A nil cache keeps nothing.
//
// Its room is divided at the beginning of a cycle, by what the topics have asked for in earlier ones. So the turns of the
// cycle can have all other memory.
type indexCache struct {
	mu     sync.Mutex
	topics map[string]keptPreloads
}

type keptPreloads struct {
	preloads
	wanted, room int64 // bytes
}

// cacheShare is the part of the memory limit that the cache may take.
const cacheShare = 4

// begin prepares a cycle, and forgets topics that are gone. memory is the limit of the file. It returns the bytes
// that the cache can have during the cycle.
func (c *indexCache) begin(topics []string, memory int64) (reserved int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	all, _ := jobs.Shares(memory, 1)
	left := make(map[string]keptPreloads)
	for _, topic := range topics {
		kept := c.topics[topic]
		kept.room = min(kept.wanted+kept.wanted/8, all/cacheShare-reserved) // a topic grows
		if kept.room < min(kept.wanted, turnPreloadBytes) {
			kept.room = 0 // a turn preloads more than that anyway
		}
		if kept.bytes() > kept.room {
			kept.preloads = nil
		}
		left[topic] = kept
		reserved += kept.room
	}
	c.topics = left
	return reserved
}

// take returns what is kept of a topic and its room, and notes how many bytes it wants.
func (c *indexCache) take(topic string, wanted int64) (_ preloads, room int64) {
	if c == nil {
		return nil, 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := c.topics[topic]
	c.topics[topic] = keptPreloads{wanted: wanted, room: kept.room}
	return kept.preloads, kept.room
}

// keep stores the preloads of a turn, if they fit into the room of the topic.
func (c *indexCache) keep(topic string, all preloads) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := c.topics[topic]
	kept.preloads = nil
	if all.bytes() <= kept.room {
		kept.preloads = all
	}
	c.topics[topic] = kept
}

func (all preloads) bytes() (sum int64) {
	for _, list := range all {
		for _, p := range list {
			sum += p.Bytes
		}
	}
	return sum
}
