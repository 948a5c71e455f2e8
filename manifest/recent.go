package manifest

import (
	"context"
	"time"
)

// sighting is a proven version that was the latest at a time.
type sighting struct {
	hold
	manifest *Manifest // nil unless Env.RecentFor keeps it
	at       time.Time // by Env.Now
	since    time.Time // by the system's monotonic clock, which cannot be stopped or set back
	after    Tick      // it was the latest version at some time after this
}

// Tick is a point in the order in which the requests of one Topic begin. It does not depend on a clock.
type Tick uint64

// Tick returns a tick after all that the caller has done, and before all later requests of t.
func (t *Topic) Tick() Tick { return Tick(t.tick.Add(1)) }

// LatestAfter returns a version that was the latest at some time after a tick. It is Latest, but takes no request
// if t has read or committed the latest version since, and Env.RecentFor has kept that.
func (t *Topic) LatestAfter(ctx context.Context, tick Tick) (*Manifest, error) {
	if s := t.recent.Load(); s != nil && s.after > tick {
		return t.Recent(ctx)
	}
	return t.Latest(ctx)
}

// Recent is Latest, but takes no request within Env.RecentFor after t has read or committed the latest version.
// The result is like that of a Latest whose caller has stalled since. So it can be the base of a change,
// but it may be older than something else that the caller has read.
func (t *Topic) Recent(ctx context.Context) (*Manifest, error) {
	s := t.recent.Load()
	if s != nil && s.manifest != nil && max(t.Now().Sub(s.at), time.Since(s.since)) < t.env.RecentFor {
		return s.manifest, nil
	}
	return t.Latest(ctx)
}

// saw notes a proven version that was the latest after a tick, unless a later one is known.
func (t *Topic) saw(m *Manifest, after Tick) {
	next := &sighting{hold: holdOf(m), after: after}
	if t.env.RecentFor > 0 && !m.Deleted {
		next.manifest, next.at, next.since = m, t.Now(), time.Now()
	}
	for {
		s := t.recent.Load()
		if s != nil && s.Version > m.Version || t.recent.CompareAndSwap(s, next) {
			return
		}
	}
}

// hasSeen reports whether m is the last version that t has proven.
func (t *Topic) hasSeen(m *Manifest) bool {
	s := t.recent.Load()
	return s != nil && s.hold == holdOf(m)
}
