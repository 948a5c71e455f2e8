package manifest

import (
	"context"
	"errors"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/util/ahead"
)

// Before yields the versions before m that have not expired, the newest first. It reads several at
// once.
//
//go:noinline // or each caller compiles the whole iterator again
func (t *Topic) Before(ctx context.Context, m *Manifest) iter.Seq2[*Manifest, error] {
	type result struct {
		m   *Manifest
		err error
	}
	return func(yield func(*Manifest, error) bool) {
		numbers := func(yield func(Version) bool) {
			for v := m.Version; v > m.ExpiredBefore && yield(v-1); v-- {
			}
		}
		loads := ahead.Reader[Version, result]{MaxJobs: maxSmallRequests, Ramp: true, Do: func(ctx context.Context, v Version) result {
			m, err := t.load(ctx, v)
			return result{m, err}
		}}
		child := m
		for r := range loads.Run(ctx, numbers) {
			if errors.Is(r.err, ErrVersionNotFound) || r.err == nil && r.m.Commit != child.Parent {
				return // it has expired since m
			}
			if !yield(r.m, r.err) || r.err != nil {
				return
			}
			child = r.m
		}
	}
}
