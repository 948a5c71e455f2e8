package lag

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// report is what a Board stores.
type report struct {
	writer string

	Began    time.Time `json:"began"`             // At of the writer's first report
	Previous time.Time `json:"previous,omitzero"` // At of the one before this
	At       time.Time `json:"at"`
	Sources  []Source  `json:"sources"` // in the order of their topics

	// These are only for display and alarms, so older releases may ignore them.
	Unmatched []Pending           `json:"unmatched,omitempty"`
	Schedule  Schedule            `json:"schedule,omitzero"`
	Gaps      []time.Duration     `json:"gaps_ns,omitempty"`      // between the last reports
	Records   map[string]record   `json:"records,omitempty"`      // by topic
	Announced map[string]string   `json:"announced,omitempty"`    // see Board.Announced
	Excluded  map[string]bool     `json:"excluded,omitempty"`     // the topics that the sync file leaves out on purpose
	Troubled  []string            `json:"troubled,omitempty"`     // see Board.Conclude
	Holds     map[string]Hold     `json:"holds,omitempty"`        // by ID: all that its topics have used, until they are released
	Handovers map[string]handover `json:"handovers,omitempty"`    // by topic
	Mistake   time.Time           `json:"mistake_since,omitzero"` // see NoteMistake

	Peers   map[string]peer        `json:"peers,omitempty"`   // by writer
	Follows map[string]predecessor `json:"follows,omitempty"` // by writer
}

func (r report) of(topic string) []Source {
	from, _ := slices.BinarySearchFunc(r.Sources, topic, func(s Source, topic string) int { return cmp.Compare(s.Topic, topic) })
	to := from
	for to < len(r.Sources) && r.Sources[to].Topic == topic {
		to++
	}
	return r.Sources[from:to]
}

// Reports are what the syncs of a store have last seen, by writer.
type Reports map[string]report

// Read costs a LIST, and a GET for each file and shard that is synced. Without the permission it finds no reports.
func Read(ctx context.Context, store objstore.Store) (Reports, error) {
	found, err := load(ctx, store, "")
	if errors.Is(err, objstore.ErrDenied) {
		return nil, nil
	}
	return found.reports, err
}

// Status is the lag of one topic.
type Status struct {
	Sources []Source `json:"sources,omitempty"`
	Table   *Table   `json:"table,omitempty"` // nil: none is known

	Cycles []Cycle `json:"cycles,omitempty"` // the last ones that had work or failed, the newest first

	// These are zero unless a sync reads the topic.
	Usage    Usage     `json:"-"`
	Schedule Schedule  `json:"-"`
	Synced   time.Time `json:"synced_at,omitzero"` // about when the last cycle ended

	// FreshFor is how far the topic may be behind.
	FreshFor time.Duration `json:"-"`

	// HistoryOf names the main topic of a history, whose Sources it shares unless it is switched off.
	HistoryOf     string `json:"history_of,omitempty"`
	IsSwitchedOff bool   `json:"switched_off,omitempty"`
}

// Table says when a table got its last version.
type Table struct {
	Published time.Time `json:"published_at"`
	Seconds   int64     `json:"age_seconds"`
}

// StatusOf returns the lag of the topic whose latest version is m. If no sync reads it, that is what imports of
// merged partitions have noted in m.
func (all Reports) StatusOf(m *manifest.Manifest, now time.Time) (st Status) {
	topic := m.Name
	if m.IsHistory() {
		topic, _ = names.Origin(m.Name)
		st.HistoryOf = topic
	}
	s, last, isFound := all.sourceOf(topic, now)
	st.Cycles, st.Usage = last.Records[m.Name].Cycles, last.Records[m.Name].Usage
	st.Schedule, st.FreshFor = last.Schedule, last.staleAfter()
	st.IsSwitchedOff = m.IsHistory() && s.History.IsOff
	if isFound && !st.IsSwitchedOff {
		isImporting := m.Kind == "append" && now.Sub(m.Time) < st.FreshFor // a long cycle reports only at its end
		if s.State == Stale && !s.IsRemoved && isImporting && m.Time.After(s.Checked) {
			s = s.at(now, math.MaxInt64)
		}
		if m.IsHistory() {
			s = s.ofHistory()
		}
		st.Synced = s.Checked
		st.published(s.Published, now)
		s.Topic, s.Published, s.History, s.Hold = "", time.Time{}, history{}, ""
		st.Sources = []Source{s}
		return st
	}
	for _, merged := range m.Merged {
		l := merged.Lag
		s := Source{From: "kafka:///" + merged.Topic, Records: segments.Some(l.Records), Checked: l.At, Since: l.Failing, Failing: l.Failing}
		if merged.Pulsar != nil {
			s.From = merged.Topic
		}
		if l.Oldest.Valid {
			s.Since = l.Oldest.V.Time()
		} else if l.Records > 0 {
			s.Since = cmp.Or(l.Failing, l.At)
		}
		if !l.Failing.IsZero() {
			s.Cause = OtherCause.Text
		}
		st.Sources = append(st.Sources, s.at(now, math.MaxInt64)) // these imports leave no trace while they are idle
	}
	return st
}

func (st *Status) published(at, now time.Time) {
	if !at.IsZero() && (st.Table == nil || at.After(st.Table.Published)) {
		st.Table = &Table{at.UTC(), secondsBetween(at, now)}
	}
}

// FindTable looks for the Delta table of a topic in its store, if no sync has published one. That costs two requests.
func (st *Status) FindTable(ctx context.Context, t *manifest.Topic) error {
	if st.Table != nil {
		return nil
	}
	table := delta.Table{Objects: objstore.Below(t.Objects(), manifest.TableFolder(manifest.PlaceDelta, t.Name()))}
	at, err := table.CommittedAt(ctx)
	if st.published(at, t.Now()); errors.Is(err, objstore.ErrDenied) {
		return nil
	}
	return err
}

// KeepsTable reports whether syncs keep a table of the topic at a source.Lag.Table.
func (st *Status) KeepsTable(table string) bool {
	return slices.ContainsFunc(st.Sources, func(s Source) bool { return s.Table == table })
}
