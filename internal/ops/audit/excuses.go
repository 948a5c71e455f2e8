package audit

import (
	"context"
	"math"

	"github.com/zeebo/xxh3"

	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/internal/util/spill"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
)

// excuses decides which rows of the source a table may lack. Nothing excuses a row that is extra or different.
//
// The copy of a source lacks the erased rows already, except for an event table. An expired row is proved by the log, whose last message
// of the key is a value that is old enough. Where a trim has taken that proof, the topic's count of expired rows is the limit.
type excuses struct {
	topic   *manifest.Topic
	version *manifest.Manifest

	unproven   int64 // rows that are excused only by that count
	expired    int64
	erasedKeys int64
}

// lastMessage is what the log has last of a key.
type lastMessage byte

const (
	noMessage lastMessage = iota
	oldValue              // it has expired
	otherMessage
)

// ofLog is the second part of the sort key of a message of the log, which so follows the rows of its key.
const ofLog = math.MaxUint64

func (e *excuses) needsLog() bool {
	return e != nil && (e.version.ExpiredRows() > 0 || (e.version.ErasedIn > 0 && e.version.IsEventTable()))
}

// addLog adds a record with the lastMessage of each message.
func (e *excuses) addLog(ctx context.Context, to *spill.Sorter) error {
	var number uint64
	for m, err := range source.Read(ctx, e.topic, readerlib.Options{Version: readerlib.Numbered(e.version.Version), HeadersOnly: true}) {
		if err != nil {
			return err
		}
		if m.Key == nil {
			continue
		}
		last := otherMessage
		if fold.HasValue(&m) && fold.IsOld(m.PublishTime, e.version.ValuesSince) {
			last = oldValue
		}
		number++
		if err := to.Add(spill.Key{xxh3.Hash(m.Key), ofLog, number}, []byte{byte(last)}); err != nil {
			return err
		}
	}
	return nil
}

// apply returns how many of the missing rows of a key are left without an excuse. The key is nil for a row without one. e may be nil.
func (e *excuses) apply(ctx context.Context, key []byte, last lastMessage, missing int64) (int64, error) {
	if missing == 0 || !e.needsLog() {
		return missing, nil
	}
	m := e.version
	if m.IsEventTable() && key != nil {
		erasure, isErased, err := m.Erasure(ctx, e.topic.Hasher().Digest(key))
		if err != nil {
			return 0, err
		}
		if isErased {
			e.erasedKeys++
			if last == noMessage {
				return 0, nil
			}
			missing -= min(missing, erasure.Messages)
		}
	}

	hasOneRow := key != nil && !m.IsEventTable()
	var expired int64
	switch {
	case hasOneRow && last == oldValue:
		expired = missing
	case !hasOneRow, last == noMessage && !m.RetainedAfter.IsNone():
		expired = min(missing, m.ExpiredRows()-e.unproven)
		e.unproven += expired
	}
	e.expired += expired
	return missing - expired, nil
}
