package source

import (
	"context"
	"os"
	"sync"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/objstore/open"
	"github.com/ledgerfold/ledgerfold/objstore/retry"
)

// Shared holds what the sources of one cycle have in common, such as the connections to a cluster. The zero value
// is ready to use, and safe for concurrent use.
type Shared struct {
	// OpenBucket opens a bucket with inputs. Nil takes credentials from the environment.
	OpenBucket func(ctx context.Context, address string) (objstore.Store, error)

	MaxMemory int64 // see manifest.Env

	results sync.Map // of func() (any, error), by key

	mu      sync.Mutex
	closers []func()
}

// Once returns the first result that open has had for a key. If it has a method Close without results, Shared.Close
// calls that.
func Once[T any](s *Shared, key string, open func() (T, error)) (T, error) {
	result, _ := s.results.LoadOrStore(key, sync.OnceValues(func() (any, error) {
		value, err := open()
		if closer, ok := any(value).(interface{ Close() }); ok && err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.closers = append(s.closers, closer.Close)
		}
		return value, err
	}))
	value, err := result.(func() (any, error))()
	typed, _ := value.(T)
	return typed, err
}

// Bucket is an Env.Bucket that opens each bucket once.
func (s *Shared) Bucket(ctx context.Context, address string) (objstore.Store, error) {
	if s.OpenBucket != nil {
		return s.OpenBucket(ctx, address)
	}
	return Once(s, "bucket "+address, func() (objstore.Store, error) { return openBucket(ctx, address) })
}

// Close ends all connections.
func (s *Shared) Close() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, closeOne := range s.closers {
		closeOne()
	}
	s.closers = nil
}

// openBucket opens all objects of a bucket for reading.
func openBucket(ctx context.Context, address string) (objstore.Store, error) {
	store, err := open.Open(ctx, address, os.Getenv)
	if err != nil {
		return nil, WrongAddress(err)
	}
	if bucket, ok := store.(ForeignBucket); ok {
		return inputBucket{retry.New(bucket.Foreign(), nil), bucket}, nil
	}
	return retry.New(store, nil), nil
}

// ForeignBucket is a bucket whose objects other programs may replace. Each store that Foreign returns reads them only as
// it has first listed them.
type ForeignBucket interface{ Foreign() objstore.Store }

// inputBucket is a ForeignBucket whose stores repeat failed requests.
type inputBucket struct {
	objstore.Store
	bucket ForeignBucket
}

func (b inputBucket) Foreign() objstore.Store { return retry.New(b.bucket.Foreign(), nil) }
