package appender

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/util/hidden"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// A record can say that a key has changed without saying how. Debezium looks up a document of MongoDB after its update, and sends the
// update without it if the document was deleted meanwhile. Then the delete follows, and the update does not matter. With some settings no
// update has its document, and nothing follows.
//
// The delete may come in any later commit, so the topic stores which keys are stale. It has the doubt lost_update while there are any.
// The list and the doubt change in the commit of the records that change them.

// staleKeys is what a topic stores. It counts only while the topic has the doubt, so acknowledging that also empties the list.
type staleKeys struct {
	Prefixes []byte `json:"prefixes,omitempty"` // 8 bytes of the digest of each key, in order
	HasMore  bool   `json:"more,omitzero"`      // they were too many to list, so only a snapshot can end the doubt
}

var staleRecord = hidden.JSON[staleKeys]("stale_keys")

const maxStaleKeys = 10_000

// staleSet has the keys that records have made stale since the last commit, and no later message has renewed. With each key it has the place
// of its record, for a rebase.
type staleSet map[uint64]*Record

func (a *Appender) prefixOf(key []byte) uint64 {
	digest := a.topic.Hasher().Digest(key)
	return binary.BigEndian.Uint64(digest[:])
}

// followStale takes each new record.
func (a *Appender) followStale(rec *Record) {
	s := &a.segment
	for i := 0; len(s.stale) > 0 && i < len(rec.Messages); i++ {
		delete(s.stale, a.prefixOf(rec.Messages[i].Key))
	}
	for _, key := range record.NotesOf(rec).StaleKeys {
		if s.stale == nil {
			s.stale = make(staleSet)
		}
		if len(s.stale) <= maxStaleKeys {
			s.stale[a.prefixOf(key)] = &Record{Line: rec.Line, Offset: rec.Offset, ID: rec.ID, Copy: rec.Copy}
		} else {
			s.hasMoreStale = true
		}
	}
}

// addStaleAgain follows a rebase, and the rows of a segment that was not committed. It keeps the stale keys of that segment, unless
// another run has committed their records.
func (a *Appender) addStaleAgain(ctx context.Context, lost *segment) error {
	for prefix, rec := range lost.stale {
		isOld, err := a.isPassed(ctx, rec)
		if err != nil {
			return err
		}
		if isOld {
			continue
		}
		if a.segment.stale == nil {
			a.segment.stale = make(staleSet)
		}
		a.segment.stale[prefix] = rec
		a.segment.hasMoreStale = a.segment.hasMoreStale || lost.hasMoreStale
	}
	return nil
}

// commitStale adds to the commit of a sealed or an empty segment what that changes about the stale keys of a version.
func (a *Appender) commitStale(ctx context.Context, base *manifest.Manifest, s *segment, edit *manifest.Append) error {
	hasDoubt, isRaised := base.HasDoubt(manifest.DoubtLostUpdate), len(s.stale) > 0 || s.hasMoreStale
	if !hasDoubt && !isRaised {
		return nil
	}
	stored, err := staleRecord.Load(func(name string) (hidden.Item, bool, error) {
		source, isStored, err := base.Source(ctx, name)
		return hidden.Item{Name: name, Revision: source.Lines, Text: source.Origin}, isStored, err
	}, manifest.ErrUnsupported)
	if err != nil {
		return err
	}

	keys, hasMore := make(map[uint64]bool), s.hasMoreStale
	if hasDoubt {
		hasMore = hasMore || stored.V.HasMore || len(stored.V.Prefixes) == 0
		for prefix := range slices.Chunk(stored.V.Prefixes, 8) {
			keys[binary.BigEndian.Uint64(append(prefix, make([]byte, 8-len(prefix))...))] = true
		}
	}
	before := len(keys)
	if before > 0 {
		for m, err := range messagesOf(ctx, s.parts, segments.Headers) {
			if err != nil {
				return err
			}
			delete(keys, a.prefixOf(m.Key))
		}
	}
	if len(keys) == before && !isRaised {
		return nil
	}
	for prefix := range s.stale {
		keys[prefix] = true
	}

	next := staleKeys{HasMore: hasMore || len(keys) > maxStaleKeys}
	if !next.HasMore {
		for _, prefix := range slices.Sorted(maps.Keys(keys)) {
			next.Prefixes = binary.BigEndian.AppendUint64(next.Prefixes, prefix)
		}
	}
	item, err := staleRecord.Item(next, stored.Revision+1)
	if err != nil {
		return err
	}
	edit.Sources = append(slices.Clip(edit.Sources), manifest.Source{Name: item.Name, Lines: item.Revision, Origin: item.Text})
	switch {
	case isRaised:
		edit.Doubts = append(slices.Clip(edit.Doubts), manifest.Doubt{
			Kind: manifest.DoubtLostUpdate, Reason: "an update of MongoDB has no document, so its row keeps the older values",
			Resending: manifest.Resending{IsReady: true}, // an update is outside of snapshots, so the next one is read from its first row
		})
	case len(keys) == 0 && !next.HasMore:
		edit.Settles.Kinds = append(slices.Clip(edit.Settles.Kinds), manifest.DoubtLostUpdate)
		edit.Settles.Through = max(edit.Settles.Through, base.Version)
	}
	return nil
}
