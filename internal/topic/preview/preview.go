// Package preview shows a publish the segments that a compaction in the same process is about to commit. It can then make their table
// files while the compaction waits for the store. A preview only saves time: it is no promise that the segments will be committed.
package preview

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/manifest"
)

type contextKey struct{}

// With returns a context that passes one preview from Offer to Await.
func With(ctx context.Context) context.Context {
	return context.WithValue(ctx, contextKey{}, make(chan []manifest.Segment, 1))
}

func channelOf(ctx context.Context) chan []manifest.Segment {
	c, _ := ctx.Value(contextKey{}).(chan []manifest.Segment)
	return c
}

// Offer passes on copies of new compacted segments, if the context takes them. It leaves out those that cannot be read yet.
func Offer(ctx context.Context, segments []manifest.Segment) {
	readable := slices.DeleteFunc(slices.Clone(segments), func(s manifest.Segment) bool {
		return s.Object == "" || s.Deletions != nil && s.Deletions.Inline == nil
	})
	for i := range readable {
		readable[i].LiveIndex = nil
	}
	select {
	case channelOf(ctx) <- readable:
	default:
	}
}

// Await returns the segments of the first Offer, which must follow. It returns nil at once if the context passes no preview.
func Await(ctx context.Context) []manifest.Segment {
	c := channelOf(ctx)
	if c == nil {
		return nil
	}
	return <-c
}
