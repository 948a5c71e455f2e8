// Package order finds rows that replace a row with a newer event time, in topics that order by position. It checks each
// segment before its commit, so the doubt is stored with the rows that cause it.
//
// The answer is exact, and each step does only what the one before has left open:
//
//  1. A segment whose times never go back, and begin at the newest time of the topic or later, needs nothing more.
//  2. One pass over the segment compares the rows of each key. The first row of a key is a candidate if the topic has any
//     newer time.
//  3. The rows that the candidates replace are looked up.
//
// A large import of unordered rows would look up all its keys in all its earlier segments. So once its lookups have cost as
// much as reading the headers of the topic, it reads them into an index, each segment once. Then only the candidates whose key
// ever had a newer time are looked up.
//
// In topics that order by event time, the same steps find the rows that contest the row of their key; see contested.go.
package order

import (
	"context"
	"iter"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Checker checks the segments of one import into one topic. The zero value is ready to use, and safe for concurrent use.
type Checker struct {
	// MaxMemory is that of the process, in bytes, or 0 for no limit. An index that is too large for it goes to a
	// temporary file.
	MaxMemory int64

	// IsDeferred makes the checker find nothing, because it cannot see all earlier rows. The compaction of a backfill checks instead.
	IsDeferred  bool
	hasDeferred atomic.Bool

	mu       sync.Mutex
	searches [clocks]search
}

// search is what the checks of an import have learned about stored rows, by one clock.
type search struct {
	index   *index          // nil until it is needed
	indexed map[string]bool // objects of the segments that it has
	lookups int64           // keys that were looked up without the index
}

// HasDeferred reports whether a checker with IsDeferred has had rows to check.
func (c *Checker) HasDeferred() bool { return c.hasDeferred.Load() }

// Span sums up the event times of a segment while it fills. Begin with NewSpan.
type Span struct {
	newest   segments.Instant // of all rows
	oldest   segments.Instant // of the checked rows, if hasRows
	hasRows  bool
	goesBack bool // a checked row is older than a row before it
}

// NewSpan returns the Span of an empty segment.
func NewSpan() Span { return Span{newest: fold.Untimed} }

// Add adds a row that has an event time. isChecked says that it must not replace a newer one.
func (s *Span) Add(at segments.Instant, isChecked bool) {
	if isChecked {
		s.goesBack = s.goesBack || at.Before(s.newest)
		if !s.hasRows || at.Before(s.oldest) {
			s.oldest, s.hasRows = at, true
		}
	}
	s.newest = fold.Later(s.newest, at)
}

// HasCheckedRows reports whether FindOlder may have to compare the rows, for which it holds all their keys in memory.
func (s *Span) HasCheckedRows() bool { return s.hasRows }

// Row is what the check needs of a row with a key.
type Row struct {
	Key       []byte
	Position  segments.Position
	Time      segments.Instant // or fold.Untimed
	Change    segments.ChangeID
	Published segments.Millis
	Deletes   bool

	// These are known only for the rows of the new segment.
	IsChecked bool // by FindOlder
	IsChange  bool
	Timing    record.Timing
}

// RowOf returns what a message says as a Row. It shares the memory of the key.
func RowOf(m *segments.Message) Row {
	return Row{Key: m.Key, Position: m.Position, Time: fold.Rank(m), Change: m.Change, Published: m.PublishTime, Deletes: m.Kind == segments.KindTombstone}
}

// Segment is a segment that is about to be committed.
type Segment struct {
	Span
	Rows iter.Seq2[Row, error]
	Base *manifest.Manifest // the version that it continues
}

// FindOlder returns the position of a row that replaces one with a newer event time, or None. If the topic has got other
// rows since s.Base, the answer may be wrong, but then the commit of the segment fails, too.
func (c *Checker) FindOlder(ctx context.Context, t *manifest.Topic, s Segment) (segments.Position, error) {
	if !s.hasRows {
		return segments.None, nil
	}
	if c.IsDeferred {
		c.hasDeferred.Store(true)
		return segments.None, nil
	}
	newer, newest, err := eventClock.segmentsAfter(ctx, s.Base, s.oldest)
	if err != nil || len(newer) == 0 && !s.goesBack {
		return segments.None, err
	}
	older, candidates, err := compareWithin(t.Hasher(), s.Rows, newest)
	if err != nil || !older.IsNone() || len(candidates) == 0 {
		return older, err
	}
	if candidates, err = c.narrow(ctx, t, eventClock, newer, candidates); err != nil {
		return segments.None, err
	}
	older = segments.None
	err = lookUp(ctx, t, candidates, func(row, held Row) (goesOn bool) {
		if row.Time.Before(held.Time) {
			older = row.Position
		}
		return older.IsNone()
	})
	return older, err
}

// candidate is a row of a segment that must be compared with the stored row of its key, if that has a time after bound.
type candidate struct {
	Row
	digest segments.Digest
	bound  segments.Instant
}

// compareWithin returns the position of a row that replaces a newer one of the same segment. If there is none, it returns the
// candidates that are older than newest.
func compareWithin(h segments.Hasher, rows iter.Seq2[Row, error], newest segments.Instant) (segments.Position, []candidate, error) {
	var candidates []candidate
	last := make(map[segments.Digest]segments.Instant)
	for row, err := range rows {
		if err != nil {
			return segments.None, nil, err
		}
		digest := h.Digest(row.Key)
		held, isRepeated := last[digest]
		last[digest] = row.Time
		switch {
		case !row.IsChecked || row.Time == fold.Untimed:
		case isRepeated && row.Time.Before(held):
			return row.Position, nil, nil
		case !isRepeated && row.Time.Before(newest):
			candidates = append(candidates, candidate{row, digest, row.Time})
		}
	}
	return segments.None, candidates, nil
}

// rowsPerLookup is about how many rows can be indexed at the cost of looking up one key.
const rowsPerLookup = 500

// narrow drops the candidates whose key has no newer row in some segments. It keeps them all as long as the lookups of the
// import have cost less than the index would.
func (c *Checker) narrow(ctx context.Context, t *manifest.Topic, by clock, newer []*manifest.Segment, candidates []candidate) ([]candidate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := &c.searches[by]
	missing := slices.DeleteFunc(newer, func(s *manifest.Segment) bool { return known.indexed[s.Object] })
	var rows int64
	for _, s := range missing {
		rows += s.Info.Counts.Rows()
	}
	if known.lookups*rowsPerLookup < rows {
		known.lookups += int64(len(candidates))
		return candidates, nil
	}
	if known.index == nil {
		known.index, known.indexed = newIndex(c.MaxMemory), make(map[string]bool)
	}
	for _, s := range missing {
		if err := known.addToIndex(ctx, t, by, s); err != nil {
			return nil, err
		}
		known.indexed[s.Object] = true
	}
	left := candidates[:0]
	for _, row := range candidates {
		newest, err := known.index.newest(row.digest)
		if err != nil {
			return nil, err
		}
		if row.bound.Before(newest) {
			left = append(left, row)
		}
	}
	return left, nil
}

// addToIndex adds all rows of a segment. Those that no longer count can only cause a lookup.
func (known *search) addToIndex(ctx context.Context, t *manifest.Topic, by clock, s *manifest.Segment) error {
	file, err := t.OpenSegment(ctx, s)
	if err != nil {
		return err
	}
	hasher := t.Hasher()
	for rows, err := range file.ScanAll(ctx, segments.Headers) {
		if err != nil {
			return err
		}
		for i := range rows.Len() {
			key, at := rows.Key(i), by.timeAt(rows, i)
			if key == nil || at == fold.Untimed {
				continue
			}
			if err := known.index.add(hasher.Digest(key), at); err != nil {
				return err
			}
		}
	}
	return nil
}

// lookupKeys is how many keys are looked up at once. Each lookup can read all headers of the topic.
const lookupKeys = 1 << 16

// lookUp calls compare for each candidate whose key has a row in the topic, until that returns false.
func lookUp(ctx context.Context, t *manifest.Topic, candidates []candidate, compare func(row, held Row) (goesOn bool)) error {
	if len(candidates) == 0 {
		return nil
	}
	reader, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted, Isolation: readerlib.ReadUncommitted, HeadersOnly: true})
	if err != nil {
		return err
	}
	for some := range slices.Chunk(candidates, lookupKeys) {
		keys := make([][]byte, len(some))
		for i := range some {
			keys[i] = some[i].Key
		}
		found, err := reader.Winners(ctx, keys)
		if err != nil {
			return err
		}
		for i := range found {
			if found[i].Valid && !compare(some[i].Row, RowOf(&found[i].V)) {
				return nil
			}
		}
	}
	return nil
}
