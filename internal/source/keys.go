package source

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Read yields the messages of a view. Each loop over the result opens the view again, and starts at its beginning.
func Read(ctx context.Context, t *manifest.Topic, o readerlib.Options) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		r, err := readerlib.Open(ctx, t, o)
		if err != nil {
			yield(segments.Message{}, err)
			return
		}
		r.Messages(ctx)(yield)
	}
}

// allHeaders reads the keys of a topic, also those of open transactions.
var allHeaders = readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: true}

// keysOf returns a function that lists the keys of a topic that have a value, or will have one
// if a transaction ends as it may.
func keysOf(t *manifest.Topic) func(context.Context) iter.Seq2[[]byte, error] {
	return func(ctx context.Context) iter.Seq2[[]byte, error] {
		return func(yield func([]byte, error) bool) {
			for m, err := range Read(ctx, t, allHeaders) {
				if hasValue := m.Key != nil && m.Kind == segments.KindMessage; (err != nil || hasValue) && !yield(m.Key, err) {
					return
				}
			}
		}
	}
}

// valuesOf yields the values that a topic has when the iteration begins, or if all its keys are deleted, those in its log. Each is valid
// until the next one.
func valuesOf(ctx context.Context, t *manifest.Topic) iter.Seq2[[]byte, error] {
	return func(yield func([]byte, error) bool) {
		hasYielded := false
		for _, view := range []readerlib.View{readerlib.Compacted, readerlib.Raw} {
			for m, err := range Read(ctx, t, readerlib.Options{View: view}) {
				hasValue := m.Value != nil && m.Kind == segments.KindMessage
				hasYielded = hasYielded || hasValue
				if (err != nil || hasValue) && !yield(m.Value, err) {
					return
				}
			}
			if hasYielded {
				return
			}
		}
	}
}

// ReadKeys yields the rows of some keys in a version, as far as it has any. All of them are in memory at once.
func ReadKeys(ctx context.Context, t *manifest.Topic, v readerlib.Version, keys [][]byte) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		var found []segments.Null[segments.Message]
		r, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.ByKey, Version: v})
		if err == nil {
			found, err = r.GetMany(ctx, keys)
		}
		if err != nil {
			yield(segments.Message{}, err)
			return
		}
		for _, m := range found {
			if m.Valid && !yield(m.V, nil) {
				return
			}
		}
	}
}
