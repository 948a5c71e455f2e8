package lag

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ledgerfold/ledgerfold/delta"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

const (
	folder         = "lag/"
	maxReportBytes = 64 << 20
)

// object names a report. The last one of each writer counts.
type object struct {
	writer string
	millis int64
}

func (o object) key() string { return fmt.Sprintf("%s%s/%020d", folder, o.writer, o.millis) }

// report is what a Board stores.
type report struct {
	Began    time.Time `json:"began"`             // At of the writer's first report
	Previous time.Time `json:"previous,omitzero"` // At of the one before this
	At       time.Time `json:"at"`
	Sources  []Source  `json:"sources"` // in the order of their topics

	// These are only for display and alarms, so older releases may ignore them.
	Unmatched []Pending         `json:"unmatched,omitempty"`
	Schedule  Schedule          `json:"schedule,omitzero"`
	Gaps      []time.Duration   `json:"gaps_ns,omitempty"`   // between the last reports
	Records   map[string]record `json:"records,omitempty"`   // by topic
	Histories map[string]string `json:"histories,omitempty"` // the Backlog.Table of each history that has one
	Announced map[string]string `json:"announced,omitempty"` // see Board.Announced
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
	_, reports, err := load(ctx, store, "")
	if errors.Is(err, objstore.ErrDenied) {
		return nil, nil
	}
	return reports, err
}

// load lists all reports. It reads the last one of a writer, or if that has none the last one of each.
func load(ctx context.Context, store objstore.Store, writer string) (listed []object, reports Reports, err error) {
	for range 4 {
		if listed, reports, err = loadOnce(ctx, store, writer); !errors.Is(err, objstore.ErrNotFound) { // else it was replaced
			break
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("read the lag of the sources: %w", err)
	}
	return listed, reports, nil
}

func loadOnce(ctx context.Context, store objstore.Store, writer string) (listed []object, _ Reports, _ error) {
	last := make(map[string]object)
	for e, err := range store.List(ctx, folder, "") {
		if err != nil {
			return nil, nil, err
		}
		name, digits, _ := strings.Cut(strings.TrimPrefix(e.Key, folder), "/")
		millis, _ := strconv.ParseInt(digits, 10, 64)
		if o := (object{name, millis}); o.key() == e.Key {
			listed, last[name] = append(listed, o), o
		}
	}
	if own, ok := last[writer]; ok {
		last = map[string]object{writer: own}
	}
	reports := make(Reports)
	for name, o := range last {
		body, err := store.Get(ctx, o.key(), maxReportBytes)
		if err != nil {
			return nil, nil, err
		}
		if r := (report{}); json.Unmarshal(body, &r) == nil { // the next cycle replaces a damaged one
			reports[name] = r
		}
	}
	return listed, reports, nil
}

// about returns the reports that count for a topic, the newest first. A file that was edited is a new writer: it replaces those that
// have not read the topic's sources since.
func (all Reports) about(topic string) (current []report) {
	var newest time.Time
	for _, r := range all {
		if len(r.of(topic)) > 0 && r.Began.After(newest) {
			newest = r.Began
		}
	}
	for _, r := range all {
		_, hasRecord := r.Records[topic] // a history has no source
		_, hasHistory := r.Histories[topic]
		if (hasRecord || hasHistory || len(r.of(topic)) > 0) && !r.At.Before(newest) {
			current = append(current, r)
		}
	}
	slices.SortFunc(current, func(a, b report) int { return b.At.Compare(a.At) })
	return current
}

// of returns the sources of a topic. Those that were removed from their sync file do not count.
func (all Reports) of(topic string, now time.Time) (sources []Source) {
	for _, r := range slices.DeleteFunc(all.about(topic), all.isReplaced) {
		for _, s := range r.of(topic) {
			sources = append(sources, s.at(now, r.staleAfter()))
		}
	}
	slices.SortFunc(sources, func(a, b Source) int { return cmp.Or(cmp.Compare(a.From, b.From), b.Checked.Compare(a.Checked)) })
	return slices.CompactFunc(sources, func(a, b Source) bool { return a.From == b.From })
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

	historyTables []string // see report.Histories
}

// Table says when a table got its last version.
type Table struct {
	Published time.Time `json:"published_at"`
	Seconds   int64     `json:"age_seconds"`
}

// StatusOf returns the lag of the topic whose latest version is m. If no sync reads it, that is what imports of
// merged partitions have noted in m.
func (all Reports) StatusOf(m *manifest.Manifest, now time.Time) (st Status) {
	st.FreshFor = StuckAfter
	if reports := all.about(m.Name); len(reports) > 0 {
		r := reports[0]
		st.Cycles, st.Usage = r.Records[m.Name].Cycles, r.Records[m.Name].Usage
		st.Schedule, st.FreshFor = r.Schedule, r.staleAfter()
		if len(r.of(m.Name)) == 0 {
			st.Synced = r.At
		}
	}
	for _, r := range all {
		if table, isKept := r.Histories[m.Name]; isKept && !all.isReplaced(r) {
			st.historyTables = append(st.historyTables, table)
		}
	}
	isImporting := m.Kind == "append" && now.Sub(m.Time) < st.FreshFor // a long cycle reports only at its end
	for _, s := range all.of(m.Name, now) {
		if s.State == Stale && isImporting && m.Time.After(s.Checked) {
			s = s.at(now, math.MaxInt64)
		}
		if s.Checked.After(st.Synced) {
			st.Synced = s.Checked
		}
		st.published(s.Published, now)
		s.Topic, s.Published = "", time.Time{}
		st.Sources = append(st.Sources, s)
	}
	if len(st.Sources) > 0 {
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
			s.Cause = OtherCause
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

// KeepsTable reports whether syncs keep a table of the topic at a Backlog.Table.
func (st *Status) KeepsTable(table string) bool {
	return slices.Contains(st.historyTables, table) || slices.ContainsFunc(st.Sources, func(s Source) bool { return s.Table == table })
}
