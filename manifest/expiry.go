package manifest

import (
	"math"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Expiry counts the messages that compactions have dropped for their age since the topic first had a value_retention. ValuesSince alone
// does not tell whether there are any, because the first compaction sets it.
type Expiry struct {
	Rows int64 `json:"rows,string"` // expired tombstones are among them

	// Since is the ValuesSince for which Rows was counted. Releases up to 0.5.0 move only that, which voids the count.
	Since segments.Millis `json:"since"`
}

// ExpiredRows returns an upper bound of how many rows have expired under value_retention. It is math.MaxInt64 if that is unknown.
func (m *Manifest) ExpiredRows() int64 {
	oldest := m.OriginalTotals().MinPublish
	hasWholeLog := m.RetainedAfter.IsNone()
	switch {
	case m.ValuesSince == 0, hasWholeLog && (!oldest.Valid || oldest.V >= m.ValuesSince):
		return 0
	case m.Expiry.Since == m.ValuesSince:
		return m.Expiry.Rows
	}
	return math.MaxInt64
}

// noteExpired applies what a compaction says about expired values.
func (m *Manifest) noteExpired(since segments.Millis, r *Report) {
	before, added := m.ExpiredRows(), r.Rows.Expired+r.Older.Expired
	m.ValuesSince = max(m.ValuesSince, since)
	if m.ValuesSince != 0 {
		m.Expiry = Expiry{Rows: min(before, math.MaxInt64-added) + added, Since: m.ValuesSince}
	}
}
