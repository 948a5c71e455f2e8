package readerlib

import (
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/topic/replay"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib/internal/head"
	"github.com/ledgerfold/ledgerfold/segments"
)

// ErrUnknownState means that the version of a time is deleted, and that the log does not tell exactly what it had. Such
// an error is an *UnknownStateError, and also matches manifest.ErrVersionNotFound.
var ErrUnknownState = replay.ErrUnknown

// UnknownStateError has the fields Reason, a text, and Earliest, the next time for which the same read works.
type UnknownStateError = replay.UnknownError

// IsReplayed reports whether the version of the reader is deleted, and was made again from the log.
func (r *Reader) IsReplayed() bool { return r.snap.past != nil }

// StoredVersion returns the version whose objects the reader reads, and which a pin must hold to protect it. That is the
// version of Snapshot, or a later one if IsReplayed.
func (r *Reader) StoredVersion() manifest.Version {
	if r.IsReplayed() {
		return r.snap.past.history.Newest().Version
	}
	return r.snap.manifest.Version
}

// KnowsColumns reports whether Snapshot has the columns and types of its time. They are not on record if an earlier release
// has deleted the version. Then Columns infers them from the values alone.
func (r *Reader) KnowsColumns() bool {
	return !r.IsReplayed() || r.snap.past.moment.Details.HasColumns()
}

// past is the origin of a replayed snapshot.
type past struct {
	history *replay.History
	moment  manifest.Moment
	prefix  segments.Null[segments.Position] // of Through, which has no moment
	query   replay.Query
	result  replay.Result
}

// openSnapshot loads a version, or replays as much of it as the view needs.
func openSnapshot(ctx context.Context, t *manifest.Topic, o Options) (*snapshot, error) {
	v := o.Version
	var notFound error
	if v.by != byPrefix {
		snap, err := loadSnapshot(ctx, t, v)
		if v.by != byTime && v.by != byRecall || !errors.Is(err, manifest.ErrVersionNotFound) {
			return snap, err
		}
		notFound = err
	}
	history, err := replay.Load(ctx, t)
	if err != nil {
		return nil, head.Expired(err)
	}
	p := past{history: history, query: replay.Query{Goal: goalOf(o.View), Uncommitted: o.Isolation == ReadUncommitted}}
	var isKnown bool
	switch v.by {
	case byPrefix:
		p.prefix = segments.Some(v.through)
	case byRecall:
		p.moment, isKnown = history.Numbered(v.number)
		if v.number > history.Newest().Version {
			return nil, notFound
		}
		if !isKnown {
			return nil, &UnknownStateError{Reason: fmt.Sprintf("version %d is deleted, and the timeline has no record of it, as after a trim", v.number)}
		}
	default:
		p.moment, isKnown = history.At(v.time)
		if !isKnown {
			if o.View == ByKey {
				p.query.Goal = replay.State // the keys are not known yet, so the time must work for all
			}
			return nil, head.Expired(history.Refuse(ctx, v.time, p.query))
		}
		held, err := loadSnapshot(ctx, t, Recalled(p.moment.Version)) // a tag may keep it
		if !errors.Is(err, manifest.ErrVersionNotFound) {
			return held, err
		}
	}
	return p.replay(ctx, t)
}

// loadUnerased loads a kept version, unless it has keys that were erased since and only a pin still holds it.
func loadUnerased(ctx context.Context, t *manifest.Topic, v manifest.Version) (*manifest.Manifest, error) {
	newest, err := t.Latest(ctx)
	switch {
	case err != nil || v == newest.Version:
		return newest, err
	case v < newest.ErasedIn:
		return nil, fmt.Errorf("version %d is from before an erasure: %w", v, manifest.ErrVersionNotFound)
	}
	return t.At(ctx, v)
}

func goalOf(v View) replay.Goal {
	switch v {
	case Raw:
		return replay.Log
	case Latest:
		return replay.State
	case ByKey:
		return replay.Positions
	}
	return replay.Compacted
}

func (p past) replay(ctx context.Context, t *manifest.Topic) (*snapshot, error) {
	var err error
	if p.prefix.Valid {
		p.result, err = p.history.Prefix(ctx, p.prefix.V, p.query)
	} else {
		p.result, err = p.history.Replay(ctx, p.moment, p.query)
	}
	if err != nil {
		return nil, head.Expired(err)
	}
	return &snapshot{topic: t, manifest: p.result.Manifest, past: &p}, nil
}

// withKeys returns a snapshot of the same version in which some keys can be looked up, or all if keys is nil. That is s,
// unless s was replayed without its compacted view.
func (s *snapshot) withKeys(ctx context.Context, keys [][]byte) (*snapshot, error) {
	if s.past == nil || s.past.query.Goal >= replay.State {
		return s, nil
	}
	p := *s.past
	p.query.Goal = replay.State
	p.query.Keys = keys
	return p.replay(ctx, s.topic)
}

// mergedValues returns the values that replace those of the rows of a range, or nil.
func (s *snapshot) mergedValues(r segmentRange) *replay.Values {
	if s.past == nil || !r.compacted {
		return nil
	}
	return s.past.result.Values
}

// withMergedValues gives rows that were read with all columns the values that a replay has merged.
func withMergedValues(rows *segments.Rows, merged *replay.Values) (*segments.Rows, error) {
	byPosition, err := merged.Between(rows.Position(0), rows.Position(rows.Len()-1))
	if err != nil || len(byPosition) == 0 {
		return rows, err
	}
	byRow := make(map[int][]byte, len(byPosition))
	for i := range rows.Len() {
		if value, ok := byPosition[rows.Position(i)]; ok {
			byRow[i] = value
		}
	}
	return rows.WithValues(byRow)
}

// setMergedValue gives a message the value that a replay has merged, if there is one.
func setMergedValue(m *segments.Message, merged *replay.Values) error {
	byPosition, err := merged.Between(m.Position, m.Position)
	if value, ok := byPosition[m.Position]; ok {
		m.Value = value
	}
	return err
}
