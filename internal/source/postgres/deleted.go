package postgres

import (
	"context"
	"maps"
	"math/rand/v2"
	"slices"

	"github.com/parquet-go/parquet-go/bloom"
	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/reconcile"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The counts tell how many keys were deleted since the last pass, or more if the topic lacks some on purpose. A Bloom filter of the
// table's keys then finds them without a sort: a stored key that it lacks is certainly gone. The filter can hide a deleted key, but then
// too few are found, and the general sweep follows.

// sweepFor is sweep for a table with a key and some rows, which has lost at most so many of those that the topic has.
func (r *importer) sweepFor(ctx context.Context, most, rows int64) error {
	const (
		mostBits, leastBits = 64, 12 // of the filter, for each key. They hide one key in 500,000 and one in 200
		keyBytes            = 128    // in the map of deleted keys
		maxTries            = 2
	)
	if most == 0 {
		return nil
	}
	memory := 2 * reconcile.SorterBytes(r.to.Env.MaxMemory)
	if r.to.Env.MaxMemory > 0 {
		memory = r.to.Env.MaxMemory / 8
	}
	bits := min(mostBits, 8*memory/max(rows, 1))
	if most < 0 || most*keyBytes > memory || bits < leastBits || r.feed.decoder != nil {
		return r.sweep(ctx)
	}
	filter := make(bloom.SplitBlockFilter, bloom.NumSplitBlocksOf(rows+1, uint(bits)))
	deleted := make(map[string]bool)
	for range maxTries {
		before := len(deleted)
		if err := r.findDeleted(ctx, filter, deleted); err != nil {
			return err
		}
		if int64(len(deleted)) == most {
			var keys [][]byte
			for _, key := range slices.Sorted(maps.Keys(deleted)) {
				keys = append(keys, []byte(key))
			}
			return r.deleteKeys(ctx, keys)
		}
		if len(deleted) == before {
			break
		}
	}
	return r.sweep(ctx)
}

// findDeleted adds to a set most of the stored keys that the table lacks. Each call misses others.
func (r *importer) findDeleted(ctx context.Context, filter bloom.SplitBlockFilter, deleted map[string]bool) error {
	const atOnce = 1024 // so that the reads of the filter overlap
	seed, hashes := rand.Uint64(), make([]uint64, 0, atOnce)
	filter.Reset()
	err := r.eachKey(ctx, r.scans, region{parts: r.definition.Parts}, r.keyLayout(), func(key []byte) error {
		hashes = append(hashes, xxh3.HashSeed(key, seed))
		if len(hashes) == atOnce {
			filter.InsertBulk(hashes)
			hashes = hashes[:0]
		}
		return nil
	})
	if err != nil {
		return err
	}
	filter.InsertBulk(hashes)

	reader, err := readerlib.Open(ctx, r.run.Topic(), storedView(false))
	if err != nil {
		return err
	}
	for block, err := range reader.Project(ctx, reader.Bounds(), &segments.Projection{Keys: true}) {
		if err != nil {
			return err
		}
		hashes = hashes[:0]
		for _, row := range block.Rows {
			hashes = append(hashes, xxh3.HashSeed(block.Headers.Key(row), seed))
		}
		for i, hash := range hashes {
			if filter.Check(hash) {
				continue
			}
			switch key := block.Headers.Key(block.Rows[i]); {
			case key == nil:
			case block.Headers.Kind(block.Rows[i]) == segments.KindTombstone:
				delete(deleted, string(key))
			default:
				deleted[string(key)] = true
			}
		}
	}
	return nil
}
