package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ledgerfold/ledgerfold/internal/declared"
	topicnames "github.com/ledgerfold/ledgerfold/internal/util/names"
	"github.com/ledgerfold/ledgerfold/segments"
)

// The history of a topic is a second topic with fold=all, which has a row for each change of the first one, its origin.
// Rows keep their positions, and both topics have the same secret, so a position or a key digest means the same in both.
// Package internal/ops/history fills it. Each of the two topics records its side of the relation:
//
//	orders          Manifest.History   whether trims wait, and under which folds the messages were compacted
//	orders_history  Manifest.Origin    which topic it follows, and how far it has come

// HistorySuffix follows the name of a topic in the name of its history, unless another topic has that name. See Manifest.HistoryName.
const HistorySuffix = "_history"

// HistoryState says what has become of the history of a topic.
type HistoryState string

// The states of a history.
const (
	HistoryNone    HistoryState = ""        // the topic has never had one
	HistoryOn      HistoryState = "on"      // syncs fill it, and trims wait for it
	HistoryOff     HistoryState = "off"     // it gets no more rows, but erasures still reach it
	HistoryDeleted HistoryState = "deleted" // only its tables may be left
)

// History is what a topic records about its history.
type History struct {
	State HistoryState `json:"state"`

	// Name is that of the history, or "" if that is the topic's name with HistorySuffix.
	Name string `json:"name,omitempty"`

	// EarlierFolds are in order of position. With them, a history that lags folds each message as the topic did.
	EarlierFolds []EarlierFold `json:"earlier_folds,omitempty"`

	// LogDoubt outlasts the doubt itself, for a history that lags.
	LogDoubt LogDoubt `json:"log_doubt,omitzero"`
}

// LogDoubt is the latest case of a doubt about the log of a topic. Repairing the topic appends messages and retracts none,
// so its history stays in doubt.
type LogDoubt struct {
	Kind    DoubtKind `json:"kind"`
	Version Version   `json:"version,string"`
}

// EarlierFold is a fold and an order that a topic had until its horizon was at an entry.
type EarlierFold struct {
	Through        segments.Position `json:"through"`
	Fold           Fold              `json:"fold,omitempty"`
	EventTimeOrder bool              `json:"event_time_order,omitempty"`
}

// Origin is the cursor of a history. It is zero in all other topics.
type Origin struct {
	Topic   TopicID           `json:"topic"`
	Through segments.Position `json:"through"` // the changes through this entry are copied

	// A history that starts late has only the compacted view through Start. It has all deletes after Start, and all
	// changes after CompleteAfter. The two differ if the origin was compacted while that view was being copied.
	Start         segments.Position `json:"start"`
	CompleteAfter segments.Position `json:"complete_after"`

	RebuiltIn  Version `json:"rebuilt_in,string,omitempty"` // of the origin when the rows were computed
	HasOffsets bool    `json:"offsets,omitempty"`           // see Manifest.HasOffsets
	HasMerged  bool    `json:"merged,omitempty"`            // fold=partial may have merged the values of some rows

	// LogDoubt is the origin's LastLogDoubt. When its version rises, the history gets DoubtChanges.
	LogDoubt LogDoubt `json:"log_doubt,omitzero"`
}

// newOrigin returns the cursor of an empty history, or zero if topic is empty.
func newOrigin(topic TopicID) Origin {
	if topic == "" {
		return Origin{}
	}
	return Origin{Topic: topic, Through: segments.None, Start: segments.None, CompleteAfter: segments.None}
}

// historyFeature keeps out programs that would trim too early, or erase a key from only one of the two topics.
var historyFeature = feature{name: "history", need: byWriters, isUsed: func(m *Manifest) bool {
	return m.HasHistory() || m.IsHistory()
}}

// historyNameFeature keeps out programs that would look for the history under its usual name, and so not erase a key from it.
var historyNameFeature = feature{name: "history_name", need: byWriters, isUsed: func(m *Manifest) bool {
	return m.History.Name != "" || (m.IsHistory() && !strings.HasSuffix(m.Name, HistorySuffix))
}}

// HistoryName returns the name that the history of the topic has or had. It ends with ".changes" if another topic had the usual name.
func (m *Manifest) HistoryName() string { return cmp.Or(m.History.Name, m.Name+HistorySuffix) }

// HasHistory reports whether the topic has a history, which may be switched off.
func (m *Manifest) HasHistory() bool {
	return m.History.State == HistoryOn || m.History.State == HistoryOff
}

// IsHistory reports whether the topic is the history of another one.
func (m *Manifest) IsHistory() bool { return m.Origin.Topic != "" }

// LastLogDoubt returns the latest doubt about the log that the topic is known to have had, or the zero value. A topic that
// has never had a history forgets a doubt once it is settled.
func (m *Manifest) LastLogDoubt() LogDoubt {
	last := m.History.LogDoubt
	for _, d := range m.Doubts {
		if d.isAboutLog() && d.Version > last.Version {
			last = LogDoubt{d.Kind, d.Version}
		}
	}
	return last
}

// HasOffsets reports whether the tables of the topic have the partition and the offset that each row had in Kafka.
func (m *Manifest) HasOffsets() bool {
	return m.Origin.HasOffsets || slices.ContainsFunc(m.Merged, func(source Merged) bool { return source.Pulsar == nil })
}

// OpenHistory opens the history with the name of t, and reads its latest version. Both are nil if there is no such topic,
// or if it is no history. Its Origin tells whether it follows t, or a deleted topic that had the same name.
func (t *Topic) OpenHistory(ctx context.Context) (*Topic, *Manifest, error) {
	for _, name := range topicnames.Histories(t.name) {
		if history, m, err := t.openHistory(ctx, name); history != nil || err != nil {
			return history, m, err
		}
	}
	return nil, nil, nil
}

func (t *Topic) openHistory(ctx context.Context, name string) (*Topic, *Manifest, error) {
	history, err := t.Sibling(ctx, name)
	var m *Manifest
	if err == nil {
		m, err = history.Latest(ctx)
	}
	switch {
	case errors.Is(err, ErrTopicNotFound), errors.Is(err, ErrTopicName):
		return nil, nil, nil
	case err != nil:
		return nil, nil, fmt.Errorf("open the history of %q: %w", t.name, err)
	case !m.IsHistory():
		return nil, nil, nil
	}
	return history, m, nil
}

// CreateHistory creates the empty history of t. Its errors are those of Create. Commit SetHistory to t before filling it.
func (t *Topic) CreateHistory(ctx context.Context, s Settings) error {
	return t.CreateHistoryAs(ctx, t.name+HistorySuffix, s)
}

// CreateHistoryAs is CreateHistory with a name, which is that of t followed by HistorySuffix or by ".changes". Any other is an ErrTopicName.
func (t *Topic) CreateHistoryAs(ctx context.Context, name string, s Settings) error {
	if !slices.Contains(topicnames.Histories(t.name), name) {
		return fmt.Errorf("%w: %q cannot be the history of %q", ErrTopicName, name, t.name)
	}
	_, err := createTopic(ctx, t.store, NewTopic{Name: name, Settings: s, Secret: t.hasher.Secret()}, t.id, t.env)
	return err
}

// CheckHistory returns an ErrSetting if a topic with these settings cannot have a history.
func (s Settings) CheckHistory() error {
	switch {
	case s.Fold == FoldAll:
		return fmt.Errorf("%w: a topic with fold=all cannot have a history, because its own table has every message", ErrSetting)
	case s.Fold != FoldLast && s.ValueRetention != Forever:
		return fmt.Errorf("%w: a topic with fold=%s and a value_retention cannot have a history, because its log does not show "+
			"which updates came after an expiry", ErrSetting, s.Fold)
	}
	return nil
}

// SetHistory changes the state of a topic's history. It conflicts only if the topic has a history under another name.
type SetHistory struct {
	State HistoryState
	Name  string // as for CreateHistoryAs; "" leaves it as it is
}

func (SetHistory) kind() string { return "history" }

func (e SetHistory) apply(_ context.Context, m *Manifest) error {
	if e.State == HistoryOn && m.IsEventTable() {
		return Settings{Fold: FoldAll}.CheckHistory() // its rows have that fold until it is rebuilt
	}
	if e.Name != "" && e.Name != m.HistoryName() {
		if m.HasHistory() {
			return conflict("its history is %q", m.HistoryName())
		}
		m.History.Name = e.Name
		if e.Name == m.Name+HistorySuffix {
			m.History.Name = ""
		}
	}
	m.History.State = e.State
	return nil
}

// AppendHistory adds rows to a history and moves its cursor. It conflicts if the cursor has moved since Was, or if keys
// were erased since.
type AppendHistory struct {
	Was     *Manifest // of the history, read before the origin was
	Origin  Origin
	Segment *Segment // nil if there are no rows
	Ledgers []segments.Ledger

	// Types and Reading are those of the origin. The reading tells erasures how keys are spelled.
	Types   declared.Type
	Reading Reading

	// NeedsPoints says that the origin has consistent points. Point is the one at Origin.Through, or nil.
	NeedsPoints bool
	Point       *Point

	HasColumnChecksums bool // as in Append
}

func (AppendHistory) kind() string { return Append{}.kind() }

func (e AppendHistory) apply(ctx context.Context, m *Manifest) error {
	if err := m.moveOrigin(e.Was, e.Origin); err != nil {
		return err
	}
	if e.Segment != nil {
		rows := Append{Segments: []Segment{*e.Segment}, Ledgers: e.Ledgers, HasColumnChecksums: e.HasColumnChecksums}
		if err := rows.addSegments(ctx, m); err != nil {
			return err
		}
		m.MaxRead = m.Last
	}
	switch {
	case !e.NeedsPoints:
		m.Points = nil
	case len(m.Points) == 0:
		m.Points = []Point{{Through: m.Horizon, Version: m.Version}}
	}
	if e.Point != nil {
		m.addPoint(e.Point.Source)
	}
	own, err := m.declare(ctx, e.Types)
	if err != nil {
		return err
	}
	return m.changeSources(ctx, nil, nil, append(own, e.Reading.changes(m)...))
}

// RebuildHistory replaces the rows of a history by those that its origin gives after a rebuild. It has the conflicts of
// AppendHistory.
type RebuildHistory struct {
	Was     *Manifest
	Outputs []Segment         // they cover all entries of Was, which is compacted and not empty
	Ledgers []segments.Ledger // of each output, in order
	Origin  Origin

	HasColumnChecksums bool // as in Append
}

func (RebuildHistory) kind() string { return Rebuild{}.kind() }

func (e RebuildHistory) apply(ctx context.Context, m *Manifest) error {
	if err := m.moveOrigin(e.Was, e.Origin); err != nil {
		return err
	}
	if m.Horizon != m.Last || m.ValuesSince != e.Was.ValuesSince {
		return conflict("the topic was appended to, or values have expired")
	}
	if err := checkSegments(e.Outputs, segments.Range{After: segments.None, Through: m.Last}); err != nil {
		return err
	}
	if e.HasColumnChecksums {
		m.ColumnChecksums = ColumnChecksumsUsed
	}
	m.RebuiltIn, m.CompactedAt = m.Version, m.Time
	m.Report = &Report{Older: OlderAccount{Superseded: m.CompactedTotals().Live}}
	// The log of an event table equals its compacted view, so the outputs are also the new originals.
	moved := slices.Clone(e.Outputs)
	for i := range moved {
		s := &moved[i]
		s.Moved, s.CompactedAt, s.LiveTombstones = s.Object != "", m.Time, s.Info.Counts.Tombstones
		m.Report.Rows.In += s.LiveRows()
		m.Report.Rows.Kept += s.LiveRows()
	}
	ledgers, err := m.widenedLedgers(ctx, e.Ledgers)
	if err != nil {
		return err
	}
	m.RetainedAfter, m.RolledUp = segments.None, m.Last
	m.FirstRetained = segments.At(ledgers[0].Ledger, ledgers[0].First)
	return errors.Join(
		m.dropBase(ctx),
		changeList(ctx, m, &m.lists.Compacted, "compacted", change[Segment]{key{}, endKey, moved}),
		changeList(ctx, m, &m.lists.Originals, "originals", change[Segment]{key{}, endKey, e.Outputs}),
		changeList(ctx, m, &m.lists.Ledgers, "ledgers", change[ledger]{key{}, endKey, ledgers}),
	)
}

// widenedLedgers returns ledgers that have the entries of m and those of some others.
func (m *Manifest) widenedLedgers(ctx context.Context, others []segments.Ledger) (all []ledger, _ error) {
	parts := slices.Clone(others)
	for l, err := range m.Ledgers(ctx, 0) {
		if err != nil {
			return nil, err
		}
		parts = append(parts, l)
	}
	slices.SortFunc(parts, func(a, b segments.Ledger) int {
		return segments.At(a.Ledger, a.First).Compare(segments.At(b.Ledger, b.First))
	})
	for _, part := range parts {
		if len(all) == 0 || all[len(all)-1].Ledger != part.Ledger {
			all = append(all, ledger{Ledger: part.Ledger, First: part.First, Continued: true})
		}
		l := &all[len(all)-1]
		l.Last, l.MaxPublish = max(l.Last, part.Last), max(l.MaxPublish, part.MaxPublish)
	}
	return all, nil
}

func (m *Manifest) moveOrigin(was *Manifest, next Origin) error {
	switch {
	case !m.IsHistory() || next.Topic != m.Origin.Topic:
		return broken("it is not the history of topic %s", next.Topic)
	case m.Origin != was.Origin:
		return conflict("it has the changes through %s", m.Origin.Through)
	case m.ErasedIn != was.ErasedIn:
		return conflict("keys were erased in version %d", m.ErasedIn)
	}
	if next.LogDoubt.Version > m.Origin.LogDoubt.Version {
		reason := fmt.Sprintf("%q had the doubt %s, so its history may have missing, wrong or misordered changes",
			m.originName(), next.LogDoubt.Kind)
		m.raise([]Doubt{{Kind: DoubtChanges, Reason: reason}})
	}
	m.Origin = next
	return nil
}

// guardHistory refuses the edits that would make a history wrong, and notes those that it must follow. The edit has made
// m from base.
func (m *Manifest) guardHistory(base *Manifest, edit Edit) error {
	if m.History.State != HistoryNone {
		m.History.LogDoubt = m.LastLogDoubt()
	}
	switch e := edit.(type) {
	case Delete:
		m.History, m.Origin = History{}, Origin{}
	case Append:
		return m.refuseInHistory()
	case Rebuild:
		m.History.EarlierFolds = nil
	case Trim:
		if m.History.State == HistoryOn && (e.Was == nil || e.Was.History.State != HistoryOn) {
			return conflict("the topic has got a history")
		}
	case Set:
		if !m.Settings.FoldsAs(base.Settings) {
			if err := m.refuseInHistory(); err != nil {
				return err
			}
			m.noteEarlierFold(base.Settings)
		}
	}
	if m.History.State == HistoryOn {
		return m.Settings.CheckHistory()
	}
	return nil
}

func (m *Manifest) originName() string {
	name, _ := topicnames.Origin(m.Name)
	return name
}

func (m *Manifest) refuseInHistory() error {
	if !m.IsHistory() {
		return nil
	}
	return fmt.Errorf("%w: it is the history of %q, and gets its rows only from that topic", ErrSetting, m.originName())
}

func (m *Manifest) noteEarlierFold(was Settings) {
	folds := m.History.EarlierFolds
	isNoted := len(folds) > 0 && folds[len(folds)-1].Through == m.Horizon
	if m.History.State != HistoryNone && !isNoted {
		m.History.EarlierFolds = append(slices.Clip(folds), EarlierFold{m.Horizon, was.Fold, was.EventTimeOrder})
	}
}
