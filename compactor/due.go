package compactor

import (
	"time"

	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
)

// IsDue reports whether a run at now may change a version that a run at an earlier time has made or left as it was.
func IsDue(m *manifest.Manifest, earlier, now time.Time) bool {
	earlier, _ = ageLimit(m.Settings, StopEnd, earlier)
	now, _ = ageLimit(m.Settings, StopEnd, now)
	compacted, since := m.CompactedTotals(), m.Settings.ValuesSince(now)
	return m.Horizon != m.Last || len(m.Quarantined) > 0 ||
		!compacted.Tombstones.IsZero() && m.Settings.DeleteRetention().Passed(compacted.Tombstones, now) ||
		compacted.Live > 0 && since != m.Settings.ValuesSince(earlier) && fold.IsOld(compacted.MinPublish.V, since)
}
