package backfill

import (
	"cmp"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/internal/source"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// part is what one split adds to the topic, or several neighbouring ones. It has those fields of a manifest.Append that need no
// earlier records.
type part struct {
	// Cut says why the split adds nothing, or why the joined splits are not all.
	Cut string `json:"cut,omitempty"`

	BeginsInput bool   `json:"begins_input,omitempty"` // see source.Split
	Continues   string `json:"continues,omitempty"`
	HeadLines   int64  `json:"head_lines,omitempty"`

	// The places in a later piece of a file. Only the joiner knows which lines of the file they are.
	Bad         *source.BadInPiece `json:"bad,omitempty"` // the cause of Cut
	FirstReject string             `json:"first_reject,omitempty"`

	Segments   []manifest.Segment      `json:"segments,omitempty"`
	Ledgers    []segments.Ledger       `json:"ledgers,omitempty"`
	Sources    []manifest.Source       `json:"sources,omitempty"`
	Postgres   *manifest.Postgres      `json:"postgres,omitempty"`
	Database   *manifest.Database      `json:"database,omitempty"`
	Reading    manifest.Reading        `json:"reading"`
	Types      declared.Type           `json:"types,omitzero"`
	Doubts     []manifest.Doubt        `json:"doubts,omitempty"`
	Settled    []manifest.DoubtKind    `json:"settled,omitempty"` // before Doubts are raised
	LatentGaps manifest.LatentGaps     `json:"latent_gaps,omitempty"`
	Snapshots  []manifest.SnapshotStep `json:"snapshots,omitempty"`

	StreamTimes manifest.StreamTimes `json:"stream_times,omitzero"`
	StreamStart manifest.StreamStart `json:"stream_start,omitzero"`

	HasEventNanos      bool `json:"event_nanos,omitempty"`
	HasColumnChecksums bool `json:"column_checksums,omitempty"`
	HasTimedRows       bool `json:"timed_rows,omitempty"` // see source.SplitResult

	Messages int64 `json:"messages"`
	Rejected int64 `json:"rejected,omitempty"`

	MaxRejects int64 `json:"max_rejects,omitempty"` // of the source's options; for each input

	// Only the commit needs these checkpoints.
	CursorLists []string      `json:"cursor_lists,omitempty"` // with more Sources
	HeldRejects []heldRejects `json:"held_rejects,omitempty"`

	Notes jsontext.Value `json:"notes,omitempty"` // of one split; see source.Joiner

	sourceAt map[string]int // the indexes of Sources, by name; nil until it is needed
}

// heldRejects names a checkpoint of package heldrejects.
type heldRejects struct {
	Name  string `json:"name"`
	Shift int64  `json:"shift,omitempty"` // from the lines of its piece to those of the file
}

// addEdit adds the next commit of a split.
func (p *part) addEdit(edit manifest.Edit) error {
	e, isAppend := edit.(manifest.Append)
	next := part{
		Segments: e.Segments, Ledgers: e.Ledgers, Postgres: e.Postgres, Database: e.DatabaseCursor, Types: e.Types, Doubts: e.Doubts, LatentGaps: e.LatentGaps,
		Settled: e.Settles.Kinds, Snapshots: e.Snapshots, StreamTimes: e.StreamTimes, StreamStart: e.StreamStart,
		HasEventNanos: e.HasEventNanos, HasColumnChecksums: e.HasColumnChecksums,
	}
	p.Doubts = slices.DeleteFunc(p.Doubts, func(d manifest.Doubt) bool { return slices.Contains(e.Settles.Kinds, d.Kind) })
	p.Reading = withReading(p.Reading, e.Reading)
	for _, s := range e.Sources {
		p.putSource(s)
	}
	p.add(&next)

	// What is left must be empty, so that a new field of Append cannot get lost.
	e.Segments, e.Ledgers, e.Postgres, e.Types, e.Doubts, e.LatentGaps = nil, nil, nil, declared.Type{}, nil, nil
	e.Snapshots, e.HasEventNanos, e.HasColumnChecksums, e.Sources, e.Reading = nil, false, false, nil, manifest.Reading{}
	e.After, e.ProducerCutoff, e.Settles, e.DatabaseCursor = segments.Position{}, 0, manifest.Settle{}, nil
	e.StreamTimes, e.StreamStart = manifest.StreamTimes{}, manifest.StreamStart{}
	e.CopiedFrom = segments.Null[manifest.Version]{} // any erasure makes the plan void
	if !slices.ContainsFunc(next.Segments, func(s manifest.Segment) bool { return s.Info.Counts.Inexact > 0 }) {
		e.LostValues.AreHidden = false // there are none
	}
	if !reflect.ValueOf(e.LostValues).IsZero() {
		return fmt.Errorf("%w: they are change events whose columns come from stored rows", appender.ErrNeedsEarlier)
	}
	for field, value := range reflect.ValueOf(e).Fields() {
		isEmpty := value.IsZero() || (value.Kind() == reflect.Slice && value.Len() == 0)
		if !isEmpty || !isAppend {
			return fmt.Errorf("%w: their commit has %s", appender.ErrNeedsEarlier, field.Name)
		}
	}
	return nil
}

// add adds all of the next part but its sources and its way of reading.
func (p *part) add(next *part) {
	p.Segments = append(p.Segments, next.Segments...)
	for _, l := range next.Ledgers {
		n := len(p.Ledgers)
		if n == 0 || p.Ledgers[n-1].Ledger != l.Ledger {
			p.Ledgers = append(p.Ledgers, l)
			continue
		}
		last := &p.Ledgers[n-1]
		last.Last, last.LastRow, last.LastAt = l.Last, l.LastRow, l.LastAt
		last.MaxPublish, last.Continued = max(last.MaxPublish, l.MaxPublish), last.Continued || l.Continued
	}
	p.Postgres, p.Database = cmp.Or(next.Postgres, p.Postgres), cmp.Or(next.Database, p.Database)
	p.Types = p.Types.Join(next.Types).Bounded()
	for _, d := range next.Doubts {
		if i := slices.IndexFunc(p.Doubts, func(known manifest.Doubt) bool { return known.Kind == d.Kind }); i < 0 {
			p.Doubts = append(p.Doubts, d)
		} else if d.OldPartsIn == 0 {
			p.Doubts[i].OldPartsIn = 0 // the first case stands for this one, too
		}
	}
	p.Settled = slices.Compact(slices.Sorted(slices.Values(slices.Concat(p.Settled, next.Settled))))
	for use, reason := range next.LatentGaps {
		p.LatentGaps = p.LatentGaps.With(reason, use)
	}
	p.Snapshots = append(p.Snapshots, next.Snapshots...)
	p.StreamTimes, p.StreamStart = p.StreamTimes.Join(next.StreamTimes), p.StreamStart.Join(next.StreamStart)
	p.HasEventNanos = p.HasEventNanos || next.HasEventNanos
	p.HasColumnChecksums = p.HasColumnChecksums || next.HasColumnChecksums
	p.HasTimedRows = p.HasTimedRows || next.HasTimedRows
	p.CursorLists = append(p.CursorLists, next.CursorLists...)
	p.HeldRejects = append(p.HeldRejects, next.HeldRejects...)
	p.Messages += next.Messages
	p.Rejected += next.Rejected
}

// findSource returns the source with a name, or nil. It is valid until the next putSource.
func (p *part) findSource(name string) *manifest.Source {
	if p.sourceAt == nil {
		p.sourceAt = make(map[string]int)
		for i, s := range p.Sources {
			p.sourceAt[s.Name] = i
		}
	}
	if i, isKnown := p.sourceAt[name]; isKnown {
		return &p.Sources[i]
	}
	return nil
}

// putSource adds a source, or replaces an earlier state of it.
func (p *part) putSource(s manifest.Source) {
	if known := p.findSource(s.Name); known == nil {
		p.sourceAt[s.Name] = len(p.Sources)
		p.Sources = append(p.Sources, s)
	} else if known.Lines <= s.Lines {
		*known = s
	}
}

// last returns the last entry of a topic that had one before the part.
func (p *part) last(before segments.Position) segments.Position {
	if n := len(p.Segments); n > 0 {
		return p.Segments[n-1].Range.Through
	}
	return before
}

// edit returns the commit of a plan whose joined splits are p. It lacks the sources in CursorLists.
func (p *part) edit(base *manifest.Manifest) manifest.Append {
	e := manifest.Append{
		After: base.Backfill.After, CommitsBackfill: base.Backfill.Plan,
		Segments: p.Segments, Ledgers: p.Ledgers, Sources: p.Sources, Postgres: p.Postgres.Clone(), Reading: p.Reading, Types: p.Types,
		Doubts: slices.Clone(p.Doubts), LatentGaps: p.LatentGaps, Snapshots: p.Snapshots, StreamTimes: p.StreamTimes,
		HasEventNanos: p.HasEventNanos, HasColumnChecksums: p.HasColumnChecksums,
	}
	if len(p.Settled) > 0 {
		e.Settles = manifest.Settle{Kinds: p.Settled, Through: base.Backfill.PlannedIn}
	}
	if e.Postgres != nil {
		e.Postgres.Turn = base.Database().Turn + 1
	}
	if p.Database != nil {
		e.DatabaseCursor = new(*p.Database)
		e.DatabaseCursor.Turn = base.Database().Turn + 1
	}
	return e
}

// withReading returns what a topic has stored after two commits.
func withReading(first, next manifest.Reading) manifest.Reading {
	both := first
	if next.Text != "" {
		both = next
	}
	both.Binding = cmp.Or(next.Binding, first.Binding)
	both.IsOutOfOrder = first.IsOutOfOrder || next.IsOutOfOrder
	both.HasChangedKeys = first.HasChangedKeys || next.HasChangedKeys
	return both
}

// eitherReading returns the text of merged, with the features that either of two readings needs.
func eitherReading(earlier, merged manifest.Reading) manifest.Reading {
	both := withReading(earlier, merged)
	for field, value := range reflect.ValueOf(earlier).Fields() {
		if value.Kind() == reflect.Bool && value.Bool() {
			reflect.ValueOf(&both).Elem().FieldByIndex(field.Index).SetBool(true)
		}
	}
	return both
}
