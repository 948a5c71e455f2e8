package jobs

import (
	"bytes"
	"context"
	"encoding/json"
	"slices"

	"github.com/ledgerfold/ledgerfold/erase"
	"github.com/ledgerfold/ledgerfold/internal/value/keyspell"
	"github.com/ledgerfold/ledgerfold/objstore"
)

// Orphans returns the tables of the deleted topics whose names chooses accepts.
func (j *Runner) Orphans(store objstore.Store, chooses func(topic string) bool, dryRun bool) *erase.Orphans {
	return &erase.Orphans{Store: store, Address: j.addressOf, Chooses: chooses, Settings: erase.Settings{OpenStore: j.openStore, DryRun: dryRun}}
}

// SearchOrphans returns the tables of deleted topics that keep an erasure from being complete. keys and o are those of Erase.
//
// No topic says how such a table spells its keys, so every reading of a key counts. That destroys nothing, because
// the tables are only reported.
func SearchOrphans(ctx context.Context, orphans *erase.Orphans, keys [][]byte, o EraseOptions) ([]erase.Orphan, error) {
	if o.Finish {
		return orphans.Check(ctx)
	}
	var listed [][]byte
	if o.List != nil {
		var err error
		if listed, err = o.List.readings(); err != nil {
			return nil, err
		}
	}
	var speller keyspell.Speller
	likeness := speller.Likeness
	if o.Exact {
		likeness = func(key []byte) string { return string(key) }
	}
	isWanted, isListed := make(map[string]bool), make(map[string]bool)
	for _, key := range keys {
		isWanted[likeness(key)] = true
	}
	for _, key := range listed {
		isListed[likeness(key)] = true
	}
	// A list without key columns can have the parts of a composite key in any of its cells.
	hasAllParts := func(key []byte) bool {
		var parts map[string]json.RawMessage
		if len(listed) == 0 || !bytes.HasPrefix(key, []byte("{")) || json.Unmarshal(key, &parts) != nil {
			return false
		}
		for _, part := range parts {
			if !isListed[likeness(part)] {
				return false
			}
		}
		return len(parts) > 0
	}
	return orphans.Search(ctx, slices.Concat(keys, listed), func(key []byte) bool {
		like := likeness(key)
		return isWanted[like] || isListed[like] || hasAllParts(key)
	})
}

// readings returns all that a list can mean in any topic.
func (l *KeyList) readings() (keys [][]byte, err error) {
	if l.columns != "" {
		rows, err := l.rows(new(speller), l.columns)
		return meaningsOf(rows), err
	}
	for _, line := range l.lines {
		keys = append(keys, line)
		if !l.literal[string(line)] {
			keys = append(keys, withAccents(append(cellsOf(line), bytes.TrimFunc(line, isBlank))...)...)
		}
	}
	return append(keys, l.raw...), nil
}
