package pipeline

import (
	"bytes"
	"context"
	"strings"
	"sync"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// recent is a store that keeps the small objects that a turn has just read or written: each of its jobs begins
// with what the one before has left. Objects are never replaced, and listings, which say what is the latest, always
// come from the store. So an answer from here is like one that was on its way for a while.
type recent struct {
	objstore.Store

	mu      sync.Mutex
	objects map[string][]byte // nil: none are kept
	bytes   int64
	small   map[string]int64 // sizes of objects that are read whole when a part is needed

	preloads preloads // nil: there are none; see preload.go
}

const recentObjectBytes, recentBytes = 1 << 20, 4 << 20

// expect notes the small objects of some segments, which are then read whole. A run and a publish read several parts of each.
func (r *recent) expect(topic manifest.TopicID, list []*manifest.Segment) {
	const smallBytes, mostSegments = 256 << 10, 32
	if len(list) > mostSegments {
		return
	}
	small := make(map[string]int64)
	for _, s := range list {
		if s.Info.Bytes <= smallBytes {
			small[string(topic)+"/"+s.Object] = s.Info.Bytes
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.small = small
}

// wants returns the size of an object that is worth reading whole, or 0.
func (r *recent) wants(key string) int64 {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.objects == nil || r.bytes > recentBytes/2 {
		return 0
	}
	return r.small[key]
}

// bypass forgets all objects, and keeps no later ones.
func (r *recent) bypass() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.objects, r.preloads = nil, nil
}

// set keeps a copy of an object, or forgets it if body is nil.
func (r *recent) set(key string, body objstore.Body) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.objects, key)
	// Tables replace some of their objects, and other programs write there.
	isTable := strings.HasPrefix(key, manifest.TableFolder(manifest.PlaceDelta, "")) || strings.HasPrefix(key, manifest.TableFolder(manifest.PlaceIceberg, ""))
	isNode := strings.Contains(key, "/p/") // the topic keeps those of its lists, decoded
	if r.objects == nil || body == nil || isTable || isNode || body.Size() > min(recentObjectBytes, recentBytes-r.bytes) {
		return
	}
	b := make([]byte, body.Size())
	if n, _ := body.ReadAt(b, 0); n == len(b) {
		r.objects[key], r.bytes = b, r.bytes+body.Size()
	}
}

func (r *recent) get(key string) []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.objects[key]
}

func (r *recent) Put(ctx context.Context, key string, body objstore.Body) error {
	err := r.Store.Put(ctx, key, body)
	if err != nil {
		r.bypass() // a race or a fault is settled by what the store has
	}
	r.set(key, body)
	return err
}

func (r *recent) Get(ctx context.Context, key string, max int64) ([]byte, error) {
	if b := r.get(key); b != nil && int64(len(b)) <= max {
		return bytes.Clone(b), nil
	}
	if b := r.getPreloaded(key); b != nil && int64(len(b)) <= max {
		return bytes.Clone(b), nil
	}
	b, err := r.Store.Get(ctx, key, max)
	if err == nil {
		r.set(key, bytes.NewReader(b))
	}
	return b, err
}

func (r *recent) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	if r.readPreloaded(key, p, off) {
		return nil
	}
	b := r.get(key)
	if size := r.wants(key); b == nil && size > 0 {
		b, _ = r.Get(ctx, key, size) // the ranged read has the error that callers know
	}
	if b != nil && off >= 0 && off <= int64(len(b)-len(p)) {
		copy(p, b[off:])
		return nil
	}
	return r.Store.ReadAt(ctx, key, p, off)
}

func (r *recent) Delete(ctx context.Context, key string) error {
	r.set(key, nil)
	return r.Store.Delete(ctx, key)
}
