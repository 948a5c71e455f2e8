package console

import (
	"cmp"
	"context"
	"encoding/json"
	"iter"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/ops/jobs"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Summary is the row of a topic in the list of all topics. It comes from the manifest alone.
type Summary struct {
	Topic string `json:"topic"`

	// Messages can be read, and State of them are in the latest state, which has the value of each key. Of
	// those that are not compacted yet, all count. Saved is the share of the messages
	// that a reader of the state need not read. It is missing if originals were deleted, because
	// then the number of all messages is unknown.
	Messages int64                  `json:"messages"`
	State    int64                  `json:"state"`
	Saved    segments.Null[float64] `json:"saved,omitzero"`

	Stored      int64           `json:"stored"`  // bytes
	Dollars     float64         `json:"dollars"` // a month, for Stored
	DayMessages int64           `json:"day_messages"`
	DayBytes    int64           `json:"day_bytes"`
	DaysSeen    int             `json:"days_seen"`      // over which these two are averaged; with 0 they are not known
	Days        []int64         `json:"days,omitempty"` // bytes of each of the last 30 days
	LastMessage segments.Millis `json:"last_message,omitempty"`
	LastRun     segments.Millis `json:"last_run,omitempty"`
	NewMessages int64           `json:"new_messages"` // that are not compacted
}

// Detail is the page of a topic without its messages.
type Detail struct {
	Summary
	Version       manifest.Version  `json:"version,string"`
	Horizon       segments.Position `json:"horizon"`
	MaxRead       segments.Position `json:"max_read"`
	Last          segments.Position `json:"last"`
	FirstRetained segments.Position `json:"first_retained"`

	Originals  Tier     `json:"originals"`
	Compacted  Tier     `json:"compacted"`
	StateBytes int64    `json:"state_bytes"` // that a reader of the state reads, about
	Axis       Axis     `json:"axis"`
	Settings   []string `json:"settings"`
}

// Tier has the totals of the segments of a tier.
type Tier struct {
	Segments  int64 `json:"segments"`
	Messages  int64 `json:"messages"`
	Live      int64 `json:"live"`
	Bytes     int64 `json:"bytes"`
	LiveBytes int64 `json:"live_bytes"`
}

func tierOf(t manifest.Totals) Tier {
	return Tier{t.Items, messagesOf(t), t.Live, t.Bytes, t.LiveBytes}
}

func messagesOf(t manifest.Totals) int64 { return t.Counts.Messages + t.Counts.Tombstones }

// summaryOf describes a version. parts are those of its originals.
func (c *Console) summaryOf(ctx context.Context, m *manifest.Manifest, parts []manifest.Part) (Summary, error) {
	originals, compacted := m.OriginalTotals(), m.CompactedTotals()
	waiting, err := m.NewTotals(ctx)
	if err != nil {
		return Summary{}, err
	}
	stored, err := jobs.StoredBy(ctx, m)
	if err != nil {
		return Summary{}, err
	}
	s := Summary{
		Topic: m.Name, State: stored.Latest + messagesOf(waiting), NewMessages: messagesOf(waiting),
		Stored: stored.Bytes,
	}
	s.Messages = messagesOf(originals)
	if m.RetainedAfter.IsNone() && s.Messages > 0 {
		s.State = min(s.State, s.Messages)
		s.Saved = segments.Some(1 - float64(s.State)/float64(s.Messages))
	}
	s.Messages = max(s.Messages, s.State)
	s.Dollars = c.MonthlyPrice(s.Stored)
	for _, last := range []segments.Null[segments.Millis]{originals.MaxPublish, compacted.MaxPublish} {
		if last.Valid {
			s.LastMessage = max(s.LastMessage, last.V)
		}
	}
	if !m.CompactedAt.IsZero() {
		s.LastRun = segments.MillisOf(m.CompactedAt)
	}
	s.growth(parts, segments.MillisOf(c.Now()))
	return s, nil
}

const day = segments.Millis(24 * time.Hour / time.Millisecond)

// growth sets what was added each day. The messages of a part are spread evenly over its time.
func (s *Summary) growth(parts []manifest.Part, now segments.Millis) {
	const days, recent = 30, 7
	begin := now - days*day + 1
	first := now
	perDay := make([]struct{ rows, bytes float64 }, days)
	for _, p := range parts {
		from, to, ok := timeOf(p.Totals, now)
		if !ok {
			continue
		}
		first = min(first, from)
		spread(from, to, begin, day, days, func(i int, share float64) {
			perDay[i].rows += share * float64(messagesOf(p.Totals))
			perDay[i].bytes += share * float64(p.Bytes)
		})
	}
	// The day of the first message has the initial load, which says nothing about growth.
	s.DaysSeen = int(min(recent, (now-first)/day))
	var rows, bytes, most float64
	for i, d := range perDay {
		s.Days = append(s.Days, int64(d.bytes))
		most = max(most, d.bytes)
		if i >= days-s.DaysSeen {
			rows, bytes = rows+d.rows, bytes+d.bytes
		}
	}
	if most == 0 {
		s.Days = nil
	}
	over := float64(max(1, s.DaysSeen))
	s.DayMessages, s.DayBytes = int64(rows/over), int64(bytes/over)
}

// timeOf returns when the messages of some segments were published. Times after now are those of
// clocks that are fast, or mistakes.
func timeOf(t manifest.Totals, now segments.Millis) (from, to segments.Millis, ok bool) {
	if t.Items == 0 || !t.MinPublish.Valid || t.MaxPublish.V <= 0 {
		return 0, 0, false
	}
	to = min(t.MaxPublish.V, now)
	from = min(t.MinPublish.V, to)
	if from <= 0 {
		from = to // some messages have no time
	}
	return from, to, true
}

// spread calls add for each of n bins that has a share of the time from one moment to another. Each
// has the length step, and the first one begins at begin.
func spread(from, to, begin, step segments.Millis, n int, add func(bin int, share float64)) {
	for i := int(max(0, (from-begin)/step)); i < n; i++ {
		start := begin + step*segments.Millis(i)
		overlap := min(to+1, start+step) - max(from, start)
		if overlap <= 0 {
			return
		}
		add(i, float64(overlap)/float64(to-from+1))
	}
}

// Axis has the segments of both tiers in bins of time.
type Axis struct {
	From segments.Millis `json:"from"` // of the first bin
	Step segments.Millis `json:"step"` // the length of each bin
	Bins int             `json:"bins"`

	Originals []Bin `json:"originals"` // in order; empty ones are left out
	Compacted []Bin `json:"compacted"`

	Horizon segments.Millis `json:"horizon,omitempty"` // when the last compacted message was published
	Open    segments.Millis `json:"open,omitempty"`    // when the first open transaction began, about
}

// Bin is what was published in a span of time.
type Bin struct {
	At        int   `json:"at"` // its number, from 0
	Segments  int64 `json:"segments"`
	Messages  int64 `json:"messages"`
	New       int64 `json:"new,omitempty"`  // messages after the horizon
	Live      int64 `json:"live,omitempty"` // of a compacted segment
	Bytes     int64 `json:"bytes"`
	LiveBytes int64 `json:"live_bytes,omitempty"`
}

// steps are the lengths that bins can have.
var steps = []time.Duration{
	time.Second, 5 * time.Second, 15 * time.Second, time.Minute, 5 * time.Minute, 15 * time.Minute, time.Hour, 3 * time.Hour, 6 * time.Hour,
	12 * time.Hour, 24 * time.Hour, 2 * 24 * time.Hour, 7 * 24 * time.Hour, 14 * 24 * time.Hour, 28 * 24 * time.Hour, 91 * 24 * time.Hour, 365 * 24 * time.Hour,
}

// An axis has so many bins, whatever the number of segments.
const (
	minBins = 24
	maxBins = 120
)

// axisOf puts the parts of both tiers into bins.
func axisOf(originals, compacted []manifest.Part, horizon segments.Position, now segments.Millis) Axis {
	first, last := now, segments.Millis(0)
	for _, p := range slices.Concat(originals, compacted) {
		if from, to, ok := timeOf(p.Totals, now); ok {
			first, last = min(first, from), max(last, to)
		}
	}
	if last == 0 {
		return Axis{}
	}
	step := segments.Millis(0)
	for _, d := range steps {
		if step = segments.Millis(d.Milliseconds()); last/step-first/step < maxBins {
			break
		}
	}
	for last/step-first/step >= maxBins { // centuries
		step *= 10
	}
	a := Axis{From: first / step * step, Step: step, Bins: int(last/step-first/step) + 1}
	if missing := minBins - a.Bins; missing > 0 { // a single bar says little
		a.From, a.Bins = a.From-step*segments.Millis(missing), minBins
	}
	a.Originals = a.binsOf(originals, now, func(p manifest.Part) bool { return !p.After.Before(horizon) })
	a.Compacted = a.binsOf(compacted, now, func(manifest.Part) bool { return false })
	return a
}

func (a *Axis) binsOf(parts []manifest.Part, now segments.Millis, isNew func(manifest.Part) bool) []Bin {
	sums := make([]struct{ segments, messages, fresh, live, bytes, liveBytes float64 }, a.Bins)
	for _, p := range parts {
		from, to, ok := timeOf(p.Totals, now)
		if !ok {
			continue
		}
		spread(from, to, a.From, a.Step, a.Bins, func(i int, share float64) {
			b := &sums[i]
			b.segments += max(1, share*float64(p.Items))
			b.messages += share * float64(messagesOf(p.Totals))
			b.bytes += share * float64(p.Bytes)
			b.live += share * float64(p.Live)
			b.liveBytes += share * float64(p.LiveBytes)
			if isNew(p) {
				b.fresh += share * float64(messagesOf(p.Totals))
			}
		})
	}
	bins := []Bin{}
	for i, b := range sums {
		if b.bytes > 0 {
			whole := func(x float64) int64 { return int64(x + 0.5) }
			bins = append(bins, Bin{i, whole(b.segments), whole(b.messages), whole(b.fresh), whole(b.live), whole(b.bytes), whole(b.liveBytes)})
		}
	}
	return bins
}

// leastParts is how finely the segments of a large topic are looked at.
const leastParts = 64

// describe returns the page of a topic.
func (c *Console) describe(ctx context.Context, m *manifest.Manifest) (*Detail, error) {
	originals, err := m.OriginalParts(ctx, leastParts)
	if err != nil {
		return nil, err
	}
	compacted, err := m.CompactedParts(ctx, leastParts)
	if err != nil {
		return nil, err
	}
	s, err := c.summaryOf(ctx, m, originals)
	if err != nil {
		return nil, err
	}
	d := &Detail{
		Summary: s, Version: m.Version, Horizon: m.Horizon, MaxRead: m.MaxRead, Last: m.Last, FirstRetained: m.FirstRetained,
		Originals: tierOf(m.OriginalTotals()), Compacted: tierOf(m.CompactedTotals()),
		Axis: axisOf(originals, compacted, m.Horizon, segments.MillisOf(c.Now())),
	}
	waiting, err := m.NewTotals(ctx)
	if err != nil {
		return nil, err
	}
	d.StateBytes = d.Compacted.LiveBytes + waiting.Bytes
	if _, d.Axis.Horizon, err = timesAt(ctx, m, m.Horizon); err != nil {
		return nil, err
	}
	if m.MaxRead != m.Last {
		if d.Axis.Open, _, err = timesAt(ctx, m, m.MaxRead.NextEntry()); err != nil {
			return nil, err
		}
	}
	d.Settings, err = settingsOf(m.Settings)
	return d, err
}

// timesAt returns when the first and the last message of the segment at a position were published, or 0.
func timesAt(ctx context.Context, m *manifest.Manifest, p segments.Position) (first, last segments.Millis, err error) {
	if p.IsNone() {
		return 0, 0, nil
	}
	r := segments.Range{After: segments.At(p.Ledger, p.Entry-1), Through: p}
	for _, tier := range []iter.Seq2[*manifest.Segment, error]{m.Compacted(ctx, r), m.Originals(ctx, r)} {
		for s, err := range tier {
			if err != nil {
				return 0, 0, err
			}
			if s.Info.Counts.Rows() > 0 {
				first, last = s.Info.MinPublish, s.Info.MaxPublish
			}
		}
	}
	return first, last, nil
}

// settingsOf returns the settings as compact set takes them.
func settingsOf(s manifest.Settings) ([]string, error) {
	b, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	var texts map[string]string
	if err := json.Unmarshal(b, &texts); err != nil {
		return nil, err
	}
	list := make([]string, 0, len(texts))
	for name, value := range texts {
		list = append(list, name+"="+value)
	}
	slices.SortFunc(list, cmp.Compare[string])
	return list, nil
}
