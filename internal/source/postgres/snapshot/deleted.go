package snapshot

import (
	"bytes"
	"context"
	"slices"

	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/source/database"
	"github.com/ledgerfold/ledgerfold/internal/source/postgres/catalog"
	"github.com/ledgerfold/ledgerfold/internal/topic/reconcile"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// SweepFor is sweep for a table with a key and so many rows, which has lost at most so many of the keys that the topic has. If they are few, it needs no sort.
func (r *Copier) SweepFor(ctx context.Context, direct *ServerScans, most, rows int64) error {
	if most < 0 || r.Decoder != nil {
		return r.Sweep(ctx)
	}
	difference := newKeyDifference(int(most), reconcile.SorterBytes(r.To.Env.MaxMemory))
	err := r.addStoredKeys(ctx, difference)
	if err == nil {
		err = r.subtractTableKeys(ctx, direct, difference, rows)
	}
	if err == errEnough {
		r.Scans.Release() // the connection may have ended with the scan
		return r.Sweep(ctx)
	} else if err != nil {
		return err
	}
	keys, isComplete := difference.onlyInFirst()
	if !isComplete || int64(len(keys)) > most { // the topic lacks many keys, as after they have expired
		return r.Sweep(ctx)
	}
	slices.SortFunc(keys, bytes.Compare)
	return r.deleteKeys(ctx, keys)
}

// addStoredKeys adds each key that has a row in the topic. It returns errEnough if it cannot add each exactly once.
func (r *Copier) addStoredKeys(ctx context.Context, to *keyDifference) error {
	const entryBytes = 64
	if err := r.Run.CommitSoFar(ctx); err != nil {
		return err
	}
	reader, err := readerlib.Open(ctx, r.Run.Topic(), database.StoredView(false))
	if err != nil {
		return err
	}
	if reader.Snapshot().IsEventTable() { // its compacted rows repeat their keys
		return errEnough
	}
	if err := reader.Seek(ctx, readerlib.After(reader.Snapshot().Horizon.EndOfEntry())); err != nil {
		return err
	}
	isLive, room := make(map[string]bool), reconcile.SorterBytes(r.To.Env.MaxMemory)
	var mayBeRecent [1 << 16]bool // by the hash of a key, which spares most of them the map
	for m, err := range reader.Messages(ctx) {
		room -= entryBytes + int64(len(m.Key))
		switch {
		case err != nil:
			return err
		case room < 0:
			return errEnough
		case m.Key != nil:
			isLive[string(m.Key)], mayBeRecent[uint16(xxh3.Hash(m.Key))] = m.Kind != segments.KindTombstone, true
		}
	}
	for block, err := range reader.Project(ctx, reader.Bounds(), &segments.Projection{Keys: true}) {
		if err != nil {
			return err
		}
		for _, row := range block.Rows {
			key := block.Headers.Key(row)
			hash, isRecent := xxh3.Hash(key), false
			if mayBeRecent[uint16(hash)] {
				_, isRecent = isLive[string(key)]
			}
			if key != nil && !isRecent && block.Headers.Kind(row) != segments.KindTombstone && !to.add(key, hash, 1) {
				return errEnough
			}
		}
	}
	for key, isLive := range isLive {
		if isLive && !to.add([]byte(key), xxh3.HashString(key), 1) {
			return errEnough
		}
	}
	return nil
}

// subtractTableKeys returns errEnough unless it finds so many.
func (r *Copier) subtractTableKeys(ctx context.Context, direct *ServerScans, from *keyDifference, rows int64) error {
	subtract := func(key []byte, _ *scannedRow) error {
		rows--
		if !from.add(key, xxh3.Hash(key), -1) {
			return errEnough
		}
		return nil
	}
	keys := r.keyLayout()
	const int8OID, int2OID, int4OID = 20, 21, 23
	isInteger := func(c catalog.Column) bool {
		return c.Name == keys.Fields[0].Name && slices.Contains([]uint32{int2OID, int4OID, int8OID}, c.TypeOID)
	}
	if len(keys.Fields) > 1 || !slices.ContainsFunc(r.Table.Columns, isInteger) {
		return r.eachRow(ctx, r.Scans, Region{Parts: r.Table.Parts}, keys, subtract)
	}
	for _, part := range r.Table.Parts {
		if err := direct.scanIntegers(ctx, part, keys.Fields[0].Name, func(text []byte) error { return subtract(text, nil) }); err != nil {
			return PauseAfterDDL(err)
		}
	}
	if rows != 0 {
		return errEnough
	}
	return nil
}
