package reader

import (
	"context"
	"slices"

	"github.com/ledgerfold/ledgerfold/cmd/internal/program"
	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// otherSpellings returns a function that lists what else a typed key can mean in the topic: {"id":17} for 17,
// or an object with its members in order. A key in base64 is exact.
func otherSpellings(ctx context.Context, s *program.Session, t *manifest.Topic, m *manifest.Manifest) (func(typed []byte) [][]byte, error) {
	if s.Flags.Bool("key-base64") {
		return func([]byte) [][]byte { return nil }, nil
	}
	candidates, err := reading.Candidates(ctx, t, m)
	return func(typed []byte) [][]byte { return candidates(typed)[1:] }, err
}

// getTyped is GetMany for typed keys. One that has no value is looked up in its other spellings.
func (src *source) getTyped(ctx context.Context, s *program.Session, keys [][]byte) ([]segments.Null[segments.Message], error) {
	found, err := src.GetMany(ctx, keys)
	if err != nil || !slices.ContainsFunc(found, func(m segments.Null[segments.Message]) bool { return !m.Valid }) {
		return found, err
	}
	spellings, err := otherSpellings(ctx, s, src.topic, src.Snapshot())
	if err != nil {
		return nil, err
	}
	var others [][]byte
	var of []int // index of the key of each
	for i, key := range keys {
		for _, other := range spellings(key) {
			if !found[i].Valid {
				others, of = append(others, other), append(of, i)
			}
		}
	}
	if len(others) == 0 {
		return found, nil
	}
	more, err := src.GetMany(ctx, others)
	for n, m := range more {
		if !found[of[n]].Valid {
			found[of[n]] = m
		}
	}
	return found, err
}

// meantKey returns the first spelling of a typed key that has messages in a stored version. If none has, it is the one that
// an import would write.
func meantKey(ctx context.Context, s *program.Session, t *manifest.Topic, m *manifest.Manifest, stored manifest.Version, typed []byte) ([]byte, error) {
	spellings, err := otherSpellings(ctx, s, t, m)
	if err != nil {
		return nil, err
	}
	key := typed
	for _, next := range spellings(typed) {
		for _, view := range []readerlib.View{readerlib.Compacted, readerlib.Raw} {
			r, err := readerlib.Open(ctx, t, readerlib.Options{View: view, Version: readerlib.Numbered(stored), Isolation: readerlib.ReadUncommitted, HeadersOnly: true})
			if err != nil {
				return nil, err
			}
			for _, err := range r.MessagesOf(ctx, key) {
				return key, err
			}
		}
		key = next
	}
	return key, nil
}

// warnOfShape tells how to write a key if one of some keys without a value has other columns than those of the topic, as after a change of the
// primary key.
func (src *source) warnOfShape(ctx context.Context, s *program.Session, keys ...[]byte) {
	if s.Flags.Bool("key-base64") {
		return
	}
	spelling, _ := src.currentSpelling(ctx) // without it there is no advice, and the answer stands
	for _, key := range keys {
		if advice := spelling.Advice(key); advice != "" {
			s.Log.Warn(advice)
			return
		}
	}
}

// currentSpelling returns the spelling of the topic's keys. The topic of a database table remembers none, and its log can have the keys of several
// primary keys, so there it is that of a row.
func (src *source) currentSpelling(ctx context.Context) (keyspell.Spelling, error) {
	if src.Snapshot().Database() == nil {
		return reading.Spelling(ctx, src.topic, src.Snapshot())
	}
	r, err := readerlib.Open(ctx, src.topic, readerlib.Options{View: readerlib.Compacted, Version: readerlib.Numbered(src.StoredVersion()), HeadersOnly: true})
	if err != nil {
		return keyspell.Spelling{}, err
	}
	for m, err := range r.Messages(ctx) {
		if err != nil || m.Kind == segments.KindMessage {
			return keyspell.Infer(slices.Values([][]byte{m.Key})), err
		}
	}
	return keyspell.Spelling{}, nil
}
