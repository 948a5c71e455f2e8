package reading

import (
	"bytes"
	"context"
	"errors"
	"iter"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/internal/value/primarykey"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Candidates returns a function that lists the keys that a user can mean by some bytes, as
// keyspell.Spelling.Candidates does.
func Candidates(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (func(typed []byte) [][]byte, error) {
	spelling, err := Spelling(ctx, t, m)
	return spelling.Candidates, err
}

// Spelling returns the spelling that a topic remembers, or else that of its keys.
func Spelling(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (keyspell.Spelling, error) {
	memory, err := Of(ctx, m)
	if err != nil {
		return keyspell.Spelling{}, err
	}
	if memory.Spelling == "" {
		return infer(ctx, t, m)
	}
	return keyspell.Parse(memory.typedSpelling())
}

// typedSpelling returns the spelling with the types that change events have shown for its columns.
func (m Memory) typedSpelling() string {
	spelling, err := keyspell.Parse(m.Spelling)
	if err != nil || len(m.Keys) != 1 {
		return m.Spelling
	}
	return spelling.WithTypes(m.Keys[0].TypeOf).String()
}

// ResetsPlainReading reports whether the import resets the reading of a topic that has decoded no values so far.
func (i *Import) ResetsPlainReading() bool { return i.before != nil && !i.before.Decodes() }

// SetKeys makes the next commit store the primary keys of the change events. It ends a re-keying.
func (i *Import) SetKeys(keys primarykey.Tables) {
	isKnown := !i.IsRekeying && slices.EqualFunc(keys, i.Keys, func(a, b primarykey.Group) bool {
		return a.Equal(b.Shape) && slices.Equal(a.Names, b.Names)
	})
	if !isKnown {
		i.Keys, i.IsRekeying, i.hasOwnKeys = keys, false, true
	}
}

// BeginRekeying makes the next commit store that rows get new keys.
func (i *Import) BeginRekeying() { i.IsRekeying, i.hasOwnKeys = true, true }

// Respell makes the next commit store the spelling that the keys have after a change of the primary key. Later files of rows
// get the new key columns.
func (i *Import) Respell(text string) {
	i.Spelling = text
	spelling, _ := keyspell.Parse(text)
	if spelling.OfRows || len(spelling.Names()) == 0 {
		return
	}
	i.Ways = slices.Clone(i.Ways)
	for n := range i.Ways {
		if w := &i.Ways[n]; w.isRows() && w.Key != "" {
			w.Key = strings.Join(spelling.Names(), ",")
		}
	}
}

// infer returns the spelling of the keys of a topic that remembers none. It reads the keys of the first block of the
// oldest and of the newest segment of both tiers. A damaged one is passed over, since messages can still be added.
func infer(ctx context.Context, t *manifest.Topic, m *manifest.Manifest) (keyspell.Spelling, error) {
	var keys [][]byte
	seen := make(map[string]bool)
	for _, tier := range []iter.Seq2[*manifest.Segment, error]{
		m.Compacted(ctx, manifest.All), m.CompactedBackward(ctx), m.Originals(ctx, manifest.All), m.OriginalsBackward(ctx),
	} {
		for s, err := range tier {
			if err == nil && s.Object == "" {
				continue
			}
			if err == nil && !seen[s.Object] {
				seen[s.Object] = true
				keys, err = appendKeys(ctx, keys, t, s)
			}
			if err != nil && !errors.Is(err, segments.ErrCorrupt) && !errors.Is(err, manifest.ErrMissing) && !errors.Is(err, objstore.ErrNotFound) {
				return keyspell.Spelling{}, err
			}
			break
		}
	}
	return keyspell.Infer(slices.Values(keys)), nil
}

func appendKeys(ctx context.Context, keys [][]byte, t *manifest.Topic, s *manifest.Segment) ([][]byte, error) {
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return keys, err
	}
	for rows, err := range file.Scan(ctx, []int{0}, segments.Headers) {
		if err != nil {
			return keys, err
		}
		for i := range rows.Len() {
			keys = append(keys, bytes.Clone(rows.Key(i)))
		}
	}
	return keys, nil
}
