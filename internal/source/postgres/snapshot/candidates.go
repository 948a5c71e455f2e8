package snapshot

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"iter"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The stored rows of a few hundred candidates can lie in as many blocks, which are most of the topic. But one column that differs proves
// a change, and most changes are in the same columns. So a sample tells which these are, and only they are read of the other rows.

// candidates are the rows of the table that a comparison looks up in the topic.
type candidates struct {
	keys, values [][]byte
}

// Up to so many candidates are fetched once, and looked up in the topic. With more it is faster to read the whole topic.
const maxLookedUp = 50_000

// FetchIfFew makes the comparison of some candidates scan the table only once, and read only their stored rows.
func (r *Copier) FetchIfFew(ctx context.Context, spooled *SpooledScans, rows Region, count int64) error {
	if count > maxLookedUp || r.Decoder != nil {
		return nil
	}
	r.Scans = spooled
	few, room := new(candidates), reconcile.SorterBytes(r.To.Env.MaxMemory)
	err := r.eachRow(ctx, spooled, rows, r.Layout, func(key []byte, row *scannedRow) error {
		if room < 0 {
			return nil
		}
		few.keys = append(few.keys, slices.Clone(key))
		value, err := row.value()
		few.values = append(few.values, slices.Clone(value))
		room -= int64(len(value))
		return err
	})
	if room >= 0 && !r.Txn.IsOpen && r.Start.Settings.Fold != manifest.FoldAll {
		r.candidates = few
	}
	return err
}

const sampledCandidates = 16

// stored yields the row of each candidate that the topic has. In place of one that differs it may yield just a part, which differs too.
func (c *candidates) stored(ctx context.Context, t *manifest.Topic) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		parts, err := c.differingParts(ctx, t)
		if err != nil {
			yield(segments.Message{}, err)
			return
		}
		var others [][]byte
		for i, key := range c.keys {
			if parts[i] == nil {
				others = append(others, key)
			} else if !yield(segments.Message{Key: key, Value: parts[i]}, nil) {
				return
			}
		}
		source.ReadKeys(ctx, t, readerlib.Newest(), others)(yield)
	}
}

// differingParts returns nil for the candidates that it cannot prove to differ.
func (c *candidates) differingParts(ctx context.Context, t *manifest.Topic) ([][]byte, error) {
	if len(c.keys) < 8*sampledCandidates {
		return make([][]byte, len(c.keys)), nil
	}
	reader, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.ByKey})
	if err != nil {
		return nil, err
	}
	telling, err := c.tellingColumns(ctx, reader)
	if err != nil || len(telling) == 0 {
		return make([][]byte, len(c.keys)), err
	}
	parts, err := reader.Peek(ctx, c.keys, func(name string) bool { return slices.Contains(telling, name) })
	for i, part := range parts {
		if !slices.ContainsFunc(differingMembers(part, c.values[i]), func(name string) bool { return slices.Contains(telling, name) }) {
			parts[i] = nil
		}
	}
	return parts, err
}

// tellingColumns returns a few columns in one of which each changed row of a sample differs.
func (c *candidates) tellingColumns(ctx context.Context, reader *readerlib.Reader) (telling []string, _ error) {
	var keys, values [][]byte
	for i := range sampledCandidates {
		at := i * len(c.keys) / sampledCandidates
		keys, values = append(keys, c.keys[at]), append(values, c.values[at])
	}
	found, err := reader.GetMany(ctx, keys)
	for i, m := range found {
		names := differingMembers(m.V.Value, values[i])
		if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return slices.Contains(telling, name) }) {
			telling = append(telling, names[0])
		}
	}
	return telling, err
}

// differingMembers returns the names of the members that two objects both have, with different texts. They are sorted.
func differingMembers(a, b []byte) (names []string) {
	var inA, inB map[string]jsontext.Value
	if json.Unmarshal(a, &inA) != nil || json.Unmarshal(b, &inB) != nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(inA)) {
		if inB[name] != nil && !bytes.Equal(inA[name], inB[name]) {
			names = append(names, name)
		}
	}
	return names
}
