package manifest

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/ledgerfold/ledgerfold/segments"
)

// Details are the facts about a deleted version that only time travel needs. They are zero in the moments of a timeline
// that an earlier release has saved.
type Details struct {
	IsKnown bool

	RetainedAfter  segments.Position
	Unfolded       bool
	DroppedKeyless bool // a compaction has made the version, and dropped messages without a key
	Erased         bool // an erasure has made the version

	// TombstonesExpired is the Through of the version's own TombstoneExpiry, if it has one.
	TombstonesExpired segments.Null[segments.Position]

	columns string // the JSON of a columnState, or "" if it is unknown
}

// TombstoneExpiry says that a compaction has dropped all tombstones through an entry because of their age, and no others.
// It is optional: it only describes the version In.
type TombstoneExpiry struct {
	In      Version           `json:"in,string"`
	Through segments.Position `json:"through"` // None if only values have expired
}

// HasColumns reports whether the columns and types of the version are on record.
func (d Details) HasColumns() bool { return d.columns != "" }

// columnState is the part of a version that TableColumns depends on.
type columnState struct {
	Setting    string     `json:"schema,omitempty"`
	Mode       ColumnMode `json:"mode,omitempty"`
	Inferred   string     `json:"inferred,omitempty"`
	Types      types      `json:"types,omitzero"`
	HasOffsets bool       `json:"offsets,omitempty"`
}

// details may read a node of the manifest. If a collection has deleted that node, the columns are unknown.
func (m *Manifest) details(ctx context.Context) (Details, error) {
	d := Details{
		IsKnown:        true,
		RetainedAfter:  m.RetainedAfter,
		DroppedKeyless: m.Report != nil && m.Report.Rows.KeylessDropped > 0,
		Unfolded:       m.Unfolded,
		Erased:         m.Version > 0 && m.ErasedIn == m.Version,
	}
	if m.Version > 0 && m.TombstoneExpiry.In == m.Version {
		d.TombstonesExpired = segments.Some(m.TombstoneExpiry.Through)
	}
	known, err := m.types(ctx)
	if errors.Is(err, ErrMissing) || errors.Is(err, segments.ErrCorrupt) {
		return d, nil
	}
	if err != nil {
		return d, err
	}
	known.IsZoneless = m.isZoneless(known)
	known.Next = nil
	known.Replaced = nextTypes{}
	hasOffsets := slices.ContainsFunc(m.Merged, func(source Merged) bool { return source.Pulsar == nil })
	text, err := json.Marshal(columnState{m.Settings.Schema, m.Settings.Columns, m.Schema, known, hasOffsets})
	d.columns = string(text)
	return d, err
}

// The flags of stored details.
const (
	detailsKnown = 1 << iota
	detailsDroppedKeyless
	detailsUnfolded
	detailsTombstones
	detailsErased
)

// detailColumns is the number of columns that details add to the row of a moment.
const detailColumns = 6

// maxColumnTexts bounds the bytes of the column states in a timeline. The oldest ones are dropped first.
const maxColumnTexts = 2 << 20

// columnTexts returns the distinct column states of some moments, and their numbers from 1.
func columnTexts(moments []Moment) (texts []string, numbers map[string]int64) {
	numbers = map[string]int64{}
	size := 0
	for _, m := range slices.Backward(moments) {
		text := m.Details.columns
		if text != "" && numbers[text] == 0 && size+len(text) <= maxColumnTexts {
			size += len(text)
			texts = append(texts, text)
			numbers[text] = int64(len(texts))
		}
	}
	return texts, numbers
}

func (d Details) row(textNumbers map[string]int64) []int64 {
	var flags int64
	for bit, is := range []bool{d.IsKnown, d.DroppedKeyless, d.Unfolded, d.TombstonesExpired.Valid, d.Erased} {
		if is {
			flags |= 1 << bit
		}
	}
	expired := d.TombstonesExpired.V
	return []int64{flags, d.RetainedAfter.Ledger, d.RetainedAfter.Entry, expired.Ledger, expired.Entry, textNumbers[d.columns]}
}

func detailsOfRow(n []int64, texts []string) Details {
	if len(n) < detailColumns || n[0]&detailsKnown == 0 {
		return Details{}
	}
	d := Details{
		IsKnown: true, DroppedKeyless: n[0]&detailsDroppedKeyless != 0, RetainedAfter: segments.At(n[1], n[2]),
		Unfolded: n[0]&detailsUnfolded != 0, Erased: n[0]&detailsErased != 0,
	}
	if n[0]&detailsTombstones != 0 {
		d.TombstonesExpired = segments.Some(segments.At(n[3], n[4]))
	}
	if 0 < n[5] && n[5] <= int64(len(texts)) {
		d.columns = texts[n[5]-1]
	}
	return d
}

// Replayed returns a manifest that lets readers read an earlier version from the objects of m. It has the positions, the
// fold and the columns of the moment, the originals of m, and the given compacted segments, which end at its horizon. If
// the columns are not on record, it has none. It is not a version of the topic, so no edit may be based on it.
//
// The result keeps the slice. The error is segments.ErrCorrupt.
func (m *Manifest) Replayed(then Moment, compacted []Segment) (*Manifest, error) {
	var state columnState
	if then.Details.HasColumns() {
		err := json.Unmarshal([]byte(then.Details.columns), &state)
		if err != nil {
			return nil, fmt.Errorf("columns of version %d of topic %q: %w", then.Version, m.Name, asCorrupt(err))
		}
	}
	past := &Manifest{
		Topic: m.Topic, Name: m.Name, Version: then.Version, Time: then.Time, Settings: m.Settings, Schema: state.Inferred,
		Last: then.Last, MaxRead: then.MaxRead, Horizon: segments.None, ValuesSince: then.ValuesSince, Unfolded: then.Details.Unfolded,
		RetainedAfter: m.RetainedAfter, FirstRetained: m.FirstRetained, RolledUp: m.RolledUp,
		EventOrdered: m.EventOrdered, EventNanos: m.EventNanos, Folds: m.Folds, LastLog: m.LastLog, Upgraded: m.Upgraded,
		ExpiredBefore: m.ExpiredBefore, ErasedIn: m.ErasedIn, RebuiltIn: min(m.RebuiltIn, then.Version),
		lists: m.lists, nodes: m.nodes, required: m.required, replayed: &state,
	}
	past.Settings.Fold = then.Fold
	past.Settings.EventTimeOrder = then.EventTimeOrder
	past.Settings.Schema = state.Setting
	past.Settings.Columns = state.Mode
	past.Settings.CopyOnWrite = false // the types of the state already follow the mode of that time
	past.Origin.HasMerged = m.Origin.HasMerged
	if state.HasOffsets {
		past.Merged = m.Merged
	}
	past.lists.Compacted = list[Segment]{Items: compacted}
	if len(compacted) > 0 {
		past.Horizon = compacted[len(compacted)-1].Range.Through
	}
	return past, nil
}
