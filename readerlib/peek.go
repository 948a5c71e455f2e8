package readerlib

import (
	"bytes"
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Peek is a cheaper GetMany for the jobs of this module, which reads only the columns of some members. Other members of the values that
// it returns may be null. A value is nil if the key has none, and also if the key indexes alone do not tell which message counts.
func (r *Reader) Peek(ctx context.Context, keys [][]byte, isWanted func(member string) bool) ([][]byte, error) {
	values := make([][]byte, len(keys))
	if !r.snap.rule().IsPlain() || r.IsReplayed() {
		return values, nil
	}
	all := r.snap.searches(keys)
	var room []byte
	for h, err := range r.snap.lookup(ctx, newView(r.snap, Compacted, r.options.Isolation), all.open) {
		if err != nil {
			return nil, err
		}
		byBlock := make(map[int]map[uint32]*search)
		for _, f := range h.hits {
			rows := f.blocks[len(f.blocks)-1]
			row := rows[len(rows)-1]
			if !f.done && h.surelyShows(row, h.blockOf(row)) {
				number := slices.Index(h.File.Blocks(), h.blockOf(row))
				if byBlock[number] == nil {
					byBlock[number] = make(map[uint32]*search)
				}
				byBlock[number][row] = f.search
			}
			f.done = true
		}
		numbers := slices.Sorted(maps.Keys(byBlock))
		for e, err := range h.File.Project(ctx, numbers, segments.Projection{Member: isWanted}) {
			if err != nil {
				return nil, head.Expired(err)
			}
			for row, s := range byBlock[slices.Index(h.File.Blocks(), h.blockOf(e.First))] {
				value, err := e.Value(int(row-e.First), &room)
				if err != nil {
					return nil, err
				}
				s.winner.V.Value = bytes.Clone(value)
			}
		}
	}
	for i, key := range keys {
		if key != nil {
			values[i] = all.byKey[string(key)].winner.V.Value
		}
	}
	return values, nil
}
