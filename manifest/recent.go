package manifest

import (
	"context"
	"time"
)

// sighting is a version that was the latest at a time.
type sighting struct {
	*Manifest
	at time.Time
}

// Recent is Latest, but takes no request within Env.RecentFor after t has read or committed the latest version.
// The result is like that of a Latest whose caller has stalled since. So it can be the base of a change,
// but it may be older than something else that the caller has read.
func (t *Topic) Recent(ctx context.Context) (*Manifest, error) {
	if s := t.recent.Load(); s != nil && !s.Deleted && t.Now().Sub(s.at) < t.env.RecentFor {
		return s.Manifest, nil
	}
	return t.Latest(ctx)
}

// saw notes a version that is the latest, unless a later one is known.
func (t *Topic) saw(m *Manifest) {
	for t.env.RecentFor > 0 {
		s := t.recent.Load()
		if s != nil && s.Version > m.Version || t.recent.CompareAndSwap(s, &sighting{m, t.Now()}) {
			return
		}
	}
}
