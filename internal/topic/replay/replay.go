// Package replay rebuilds a deleted version of a topic from the log, for time travel and restores. It never writes to the store.
//
// The timeline tells how far each deleted version reached, by which rule it folded, and when messages expired. The headers
// of the log are sorted by key, and each key is folded as those compactions did. The result is a manifest in memory whose
// compacted segments are today's files with new deletion vectors, so readers treat it like any other version:
//
//	                  end of the base      end of the version
//	                        v                      v
//	today's base       |=x==x=|
//	today's originals       |xx=x|=xxx=|==x=|x=x=xx|...          x: hidden by a deletion vector
//
// The base stands for the messages that are trimmed; see manifest.Base. A trim moves it by a replay of its own.
// Only the merged values of fold=partial are in no file; see Values.
//
// An expiry, a gap in the timeline, or a version from before the base can leave the past of a key in doubt. Today's compacted view often settles
// that, because a row that it still has was there all along. If it does not, the answer is an UnknownError.
//
// To read the code: past.go interprets the timeline, evidence.go reads the log, key.go folds one key, and base.go plans the next
// base. A rebuild of the compacted view uses the Sorter too.
//
// Where to find it:
//
//   - The earliest time that time travel can reach: earliest.go.
package replay

import (
	"context"
	"errors"
	"fmt"
	"sort"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/util/exit"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Goal is the part of a version that must be exact.
type Goal int

// The goals.
const (
	// Positions are its bounds and columns, and none of its messages.
	Positions Goal = iota
	// Log is its retained originals.
	Log
	// State is the value of each key. The result is compacted through the end of the version, and may have tombstones and
	// messages without a key that the version had dropped.
	State
	// Compacted is its compacted view, row for row.
	Compacted
)

// Query says what is needed of a version.
type Query struct {
	Goal        Goal
	Uncommitted bool     // the messages of open transactions are needed too
	Keys        [][]byte // if not nil, only these keys are replayed
}

// Result is a version that can be read.
type Result struct {
	Manifest *manifest.Manifest
	Values   *Values           // replace those of the compacted rows; nil if there are none
	Horizon  segments.Position // that the version had, which may be before that of Manifest
}

// ErrUnknown is what all UnknownErrors match.
var ErrUnknown = exit.New(exit.NotFound, "the earlier state is not known any more",
	"nothing was changed. `reader versions TOPIC` lists the versions that are kept; `compact tag` keeps one for good")

// UnknownError says why a version cannot be replayed exactly. It also matches manifest.ErrVersionNotFound.
type UnknownError struct {
	Reason   string
	Earliest time.Time // the next time for which the same query has an answer, in whole milliseconds; zero if none was looked for

	isBisected bool // not all times before Earliest were tried
}

func (e *UnknownError) Error() string {
	text := "the state of that time is not known: " + e.Reason
	switch {
	case e.isBisected:
		text += "; the earliest time found to work is " + segments.MillisOf(e.Earliest).String()
	case !e.Earliest.IsZero():
		text += "; the earliest time that works is " + segments.MillisOf(e.Earliest).String()
	}
	return text
}

// Is reports whether target is ErrUnknown or manifest.ErrVersionNotFound.
func (e *UnknownError) Is(target error) bool {
	//lint:ignore SA1032 this error is all that the sentinel is
	return errors.Is(ErrUnknown, target) || errors.Is(manifest.ErrVersionNotFound, target)
}

func unknown(format string, args ...any) *UnknownError {
	return &UnknownError{Reason: fmt.Sprintf(format, args...)}
}

// History is the timeline of a topic, with the version whose objects replays read. It never changes.
type History struct {
	topic   *manifest.Topic
	newest  *manifest.Manifest
	moments []manifest.Moment
}

// Load reads the history of a topic.
func Load(ctx context.Context, t *manifest.Topic) (*History, error) {
	moments, err := t.Timeline(ctx)
	if err != nil {
		return nil, err
	}
	newest, err := t.Latest(ctx)
	if err == nil && (newest.ValuesSince > 0 || !newest.RetainedAfter.IsNone()) {
		moments, err = t.TimelineThrough(ctx, newest) // it matters what has expired in the kept versions
	}
	return &History{t, newest, moments}, err
}

// LoadKept is Load with the moments of all versions that are kept, which costs a request for each.
func LoadKept(ctx context.Context, t *manifest.Topic) (*History, error) {
	newest, err := t.Latest(ctx)
	if err != nil {
		return nil, err
	}
	moments, err := t.TimelineThrough(ctx, newest)
	return &History{t, newest, moments}, err
}

// Newest returns the version whose objects replays read.
func (h *History) Newest() *manifest.Manifest { return h.newest }

// At returns the moment of the version that was the newest at a time, or false if the timeline does not tell.
func (h *History) At(at time.Time) (manifest.Moment, bool) {
	n := h.countThrough(at)
	if n == 0 || n == len(h.moments) || followsGap(h.moments, n) {
		return manifest.Moment{}, false
	}
	return h.moments[n-1], true
}

// Numbered returns the moment of a version, or false if the timeline lacks it.
func (h *History) Numbered(v manifest.Version) (manifest.Moment, bool) {
	i := h.indexOf(v)
	if i == len(h.moments) || h.moments[i].Version != v {
		return manifest.Moment{}, false
	}
	return h.moments[i], true
}

func (h *History) countThrough(at time.Time) int {
	return sort.Search(len(h.moments), func(i int) bool { return h.moments[i].Time.After(at) })
}

func (h *History) indexOf(v manifest.Version) int {
	return sort.Search(len(h.moments), func(i int) bool { return h.moments[i].Version >= v })
}

// IsTrimmed reports whether the version of a time is known to have ended before the retained log.
func (h *History) IsTrimmed(at time.Time) bool {
	n := h.countThrough(at)
	return n > 0 && n < len(h.moments) && h.moments[n].MaxRead.Before(h.newest.RetainedAfter)
}

// Refuse returns the UnknownError for a time that At has no moment for, or the error that it meets on the way.
func (h *History) Refuse(ctx context.Context, at time.Time, q Query) error {
	refusal := unknown("its version is deleted, and the timeline has no record of it")
	switch {
	case h.IsTrimmed(at):
		refusal = errTrimmed(h.newest)
	case len(h.moments) > 0 && h.moments[0].Version == 0 && at.Before(h.moments[0].Time):
		refusal = unknown("the topic did not exist yet")
	}
	return h.withEarliest(ctx, refusal, at, q)
}

// Replay makes the version of a moment of h again. If the result would not be exact, the error is an UnknownError.
//
// It reads the headers of the log through that version, and the values too if they may have been merged. It holds two
// sorters of sorterBytes in memory, and a few bits for each message.
func (h *History) Replay(ctx context.Context, then manifest.Moment, q Query) (Result, error) {
	r := &run{History: h, query: q}
	defer r.close()
	result, err := r.replay(ctx, h.pastAt(h.indexOf(then.Version), q))
	refusal, isRefused := errors.AsType[*UnknownError](err)
	if isRefused {
		return result, r.withEarliest(ctx, refusal, then.Time)
	}
	return result, err
}

// Prefix folds the log through a position under today's settings, as if nothing had ever expired.
func (h *History) Prefix(ctx context.Context, through segments.Position, q Query) (Result, error) {
	r := &run{History: h, query: q}
	defer r.close()
	return r.replay(ctx, h.pastThrough(through, q))
}

// run answers one query, for one version or several.
type run struct {
	*History
	query    Query
	evidence *evidence // that was read last, or nil
}

func (r *run) close() {
	if r.evidence != nil {
		r.evidence.sorter.Close()
		r.evidence = nil
	}
}

func (r *run) replay(ctx context.Context, p *past) (Result, error) {
	result := Result{Horizon: p.then.Horizon}
	err := p.check()
	var compacted []manifest.Segment
	if err == nil && p.Goal >= State && !p.end.IsNone() {
		compacted, result.Values, err = r.fold(ctx, p)
	}
	if err == nil {
		result.Manifest, err = r.newest.Replayed(p.then, compacted)
	}
	return result, err
}

// fold first tries the log through the version alone, which is enough unless there is a doubt.
func (r *run) fold(ctx context.Context, p *past) ([]manifest.Segment, *Values, error) {
	isComplete := r.evidence != nil || p.isTrimmed()
	for {
		if r.evidence == nil || !r.evidence.isComplete || r.evidence.isByPosition != p.isEventTable || r.evidence.base != p.base {
			r.close()
			r.evidence = newEvidence(r.History, p, isComplete)
			if err := r.evidence.read(ctx, p.then.Last); err != nil {
				return nil, nil, err
			}
		}
		compacted, values, err := r.evidence.fold(ctx, p)
		if isComplete || !errors.Is(err, ErrUnknown) {
			return compacted, values, err
		}
		isComplete = true
	}
}

// CheckErasures returns an UnknownError if a key was erased between two versions. A replay of the first one lacks that key,
// so the changes between them would not remove it from a copy.
func (h *History) CheckErasures(ctx context.Context, from, to *manifest.Manifest) error {
	if h.newest.ErasedIn <= from.Version || from.MaxRead.IsNone() || from.Version == to.Version {
		return nil
	}
	last := h.lastPossibleErasure(from.Version, to.Version)
	for e, err := range h.newest.Erasures(ctx) {
		if err != nil {
			return err
		}
		isBetween := from.Version < e.In && e.In <= to.Version
		if e.In == 0 { // an earlier release has recorded only the time
			isBetween = e.Time.After(from.Time) && !e.Time.After(to.Time)
		}
		if isBetween && e.Time.After(last) {
			last = e.Time
		}
	}
	if last.IsZero() {
		return nil
	}
	refusal := unknown("keys were erased since, or may have been, and the changes cannot name them as deleted")
	return h.withEarliest(ctx, refusal, last.Add(-time.Nanosecond), Query{Goal: State})
}

// lastPossibleErasure returns the time of the last version in (from, to] that may have erased keys, or zero.
//
// The manifest has only the last erasure of each key, so an erasure after the range can hide one within it. Then only the
// timeline tells, and a version for which it has no details counts as an erasure.
func (h *History) lastPossibleErasure(from, to manifest.Version) (last time.Time) {
	mayBeHidden := h.newest.ErasedIn > to
	for i := h.indexOf(from + 1); i < len(h.moments) && h.moments[i].Version <= to; i++ {
		m := h.moments[i]
		isUnknown := !m.Details.IsKnown || followsGap(h.moments, i)
		if m.Details.Erased || mayBeHidden && isUnknown {
			last = m.Time
		}
	}
	return last
}
