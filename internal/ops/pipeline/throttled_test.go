package pipeline_test

import (
	"context"
	"fmt"
	"iter"
	"math/rand/v2"
	"sync"
	"testing"

	"github.com/ledgerfold/ledgerfold/internal/ops/pipeline"
	"github.com/ledgerfold/ledgerfold/internal/store/throttle"
	"github.com/ledgerfold/ledgerfold/internal/test/tier"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
)

// throttledStore refuses half of all requests, and counts the bytes of all puts and of the accepted ones.
type throttledStore struct {
	objstore.Store
	limiter *throttle.Limiter

	mu             sync.Mutex
	dice           *rand.Rand
	sent, accepted int64
}

func newThrottledStore(s objstore.Store) *throttledStore {
	return &throttledStore{Store: s, limiter: throttle.NewLimiter("test", 16), dice: rand.New(rand.NewPCG(1, 2))}
}

func (s *throttledStore) request(ctx context.Context, bytes int64, do func() error) error {
	return s.limiter.Do(ctx, func() error {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sent += bytes
		if s.dice.IntN(2) == 0 {
			return &throttle.Refusal{Answer: "503 SlowDown"}
		}
		s.accepted += bytes
		return do()
	})
}

func (s *throttledStore) Put(ctx context.Context, key string, body objstore.Body) error {
	return s.request(ctx, body.Size(), func() error { return s.Store.Put(ctx, key, body) })
}

func (s *throttledStore) Get(ctx context.Context, key string, most int64) (b []byte, err error) {
	err = s.request(ctx, 0, func() error {
		b, err = s.Store.Get(ctx, key, most)
		return err
	})
	return b, err
}

func (s *throttledStore) ReadAt(ctx context.Context, key string, p []byte, off int64) error {
	return s.request(ctx, 0, func() error { return s.Store.ReadAt(ctx, key, p, off) })
}

func (s *throttledStore) Delete(ctx context.Context, key string) error {
	return s.request(ctx, 0, func() error { return s.Store.Delete(ctx, key) })
}

func (s *throttledStore) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Entry, error] {
	if err := s.request(ctx, 0, func() error { return nil }); err != nil {
		return func(yield func(objstore.Entry, error) bool) { yield(objstore.Entry{}, err) }
	}
	return s.Store.List(ctx, prefix, after)
}

func TestJobsSucceedIfHalfOfAllRequestsAreRefused(t *testing.T) {
	tier.Slow(t)
	for name, job := range map[string]func(*world, objstore.Store){
		"sync": func(w *world, store objstore.Store) {
			in := retry.New(newThrottledStore(w.In), nil)
			w.SyncWith(pipeline.Env{Store: store, Bucket: func(context.Context, string) (objstore.Store, error) { return in, nil }}, "stock:synced")
		},
		"backfill": func(w *world, store objstore.Store) {
			p := *w.SyncWith(pipeline.Env{Store: store, Only: "stock", PlansBackfill: true, Tasks: 2}, "")[0].Backfill
			for _, round := range p.Rounds() {
				for _, index := range round {
					w.Must(w.TryTask(w.Context(), store, "stock", p, index))
				}
			}
			_, err := w.TryCommit(w.Context(), store, "stock", p)
			w.Must(err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			tier.Bubble(t, func(t *testing.T) {
				var sent, accepted int64
				for seed := range uint64(30) { // one job has too few objects for a stable ratio
					w := newWorld(t, "sources: [{from: s3://in/stock/, key: id}]")
					for i := range 3 {
						w.put(fmt.Sprintf("stock/%d.csv", i), fmt.Sprintf("I,a,%d I,k%d,0", i, i))
					}
					store := newThrottledStore(w.Store)
					store.dice = rand.New(rand.NewPCG(seed, 0))
					job(w, retry.New(store, nil))
					w.Has("stock", "a=2 k0=0 k1=0 k2=0")
					sent, accepted = sent+store.sent, accepted+store.accepted
				}
				t.Logf("sent %.2f times the bytes", float64(sent)/float64(accepted))
				if 2*sent > 5*accepted {
					t.Errorf("%d bytes were sent for %d, which is more than 2.5 times", sent, accepted)
				}
			})
		})
	}
}
