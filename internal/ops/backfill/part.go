package backfill

import (
	"cmp"
	"encoding/json/jsontext"
	jsonv2 "encoding/json/v2"
	"fmt"
	"reflect"
	"slices"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/append/cursor"
	"github.com/ledgerfold/ledgerfold/internal/declared"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// part is what one split adds to the topic, or several neighbouring ones. It has those fields of a manifest.Append that need no
// earlier records.
type part struct {
	// Cut says why the split adds nothing, or why the joined splits are not all.
	Cut string `json:"cut,omitempty"`

	Continues string `json:"continues,omitempty"` // see source.Split
	HeadLines int64  `json:"head_lines,omitempty"`

	Segments   []manifest.Segment      `json:"segments,omitempty"`
	Ledgers    []segments.Ledger       `json:"ledgers,omitempty"`
	Sources    []manifest.Source       `json:"sources,omitempty"`
	Postgres   *manifest.Postgres      `json:"postgres,omitempty"`
	Reading    manifest.Reading        `json:"reading"`
	Types      declared.Type           `json:"types,omitzero"`
	Doubts     []manifest.Doubt        `json:"doubts,omitempty"`
	LatentGaps manifest.LatentGaps     `json:"latent_gaps,omitempty"`
	Snapshots  []manifest.SnapshotStep `json:"snapshots,omitempty"`

	HasEventNanos      bool `json:"event_nanos,omitempty"`
	HasColumnChecksums bool `json:"column_checksums,omitempty"`
	HasTimedRows       bool `json:"timed_rows,omitempty"` // see source.SplitResult

	Messages int64 `json:"messages"`
	Rejected int64 `json:"rejected,omitempty"`

	MaxRejects int64 `json:"max_rejects,omitempty"` // of the source's options; for all splits together

	sourceAt map[string]int // the indexes of Sources, by name; nil until it is needed
}

// addEdit adds the next commit of a split.
func (p *part) addEdit(edit manifest.Edit) error {
	e, isAppend := edit.(manifest.Append)
	next := part{
		Segments: e.Segments, Ledgers: e.Ledgers, Postgres: e.Postgres, Types: e.Types, Doubts: e.Doubts, LatentGaps: e.LatentGaps,
		Snapshots: e.Snapshots, HasEventNanos: e.HasEventNanos, HasColumnChecksums: e.HasColumnChecksums,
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
	e.After, e.ProducerCutoff, e.Settles = segments.Position{}, 0, manifest.Settle{}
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
	p.Postgres = cmp.Or(next.Postgres, p.Postgres)
	p.Types = p.Types.Join(next.Types).Bounded()
	for _, d := range next.Doubts {
		if !slices.ContainsFunc(p.Doubts, func(known manifest.Doubt) bool { return known.Kind == d.Kind }) {
			p.Doubts = append(p.Doubts, d)
		}
	}
	for use, reason := range next.LatentGaps {
		p.LatentGaps = p.LatentGaps.With(reason, use)
	}
	p.Snapshots = append(p.Snapshots, next.Snapshots...)
	p.HasEventNanos = p.HasEventNanos || next.HasEventNanos
	p.HasColumnChecksums = p.HasColumnChecksums || next.HasColumnChecksums
	p.HasTimedRows = p.HasTimedRows || next.HasTimedRows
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

// join adds the next split to those that begin after an entry. Each of them has begun with the seed. If the split contradicts them,
// join changes nothing, and returns the reason.
func (p *part) join(next *part, after segments.Position, seed manifest.Reading) (cut string) {
	if next.Cut != "" {
		return next.Cut
	}
	if slices.ContainsFunc(p.Doubts, func(d manifest.Doubt) bool { return d.Kind == manifest.DoubtLostUpdate }) {
		return "it may have the deletes of documents whose updates an earlier split has lost"
	}
	if most := cmp.Or(next.MaxRejects, appender.DefaultMaxRejects); p.Rejected+next.Rejected > most {
		return fmt.Sprintf("with it, more than %d records would be rejected", most)
	}
	reading := next.Reading
	var ok bool
	reading.Text, ok = mergeJSON(seed.Text, p.Reading.Text, next.Reading.Text)
	if !ok {
		return "its files have another format, or spell keys or times in another way, than the earlier ones"
	}
	if next.Continues != "" && !p.joinPiece(next) {
		return "its lines do not continue those of the split before it"
	}
	for _, s := range next.Sources {
		if s.Name == next.Continues {
			continue
		}
		known := p.findSource(s.Name)
		isCounter := known != nil && known.Origin == "" && s.Origin == ""
		if known != nil && !isCounter && !reflect.DeepEqual(*known, s) {
			return "it and an earlier split have both changed what the topic knows of the source"
		}
	}
	if len(next.Segments) > 0 {
		gap := segments.Range{After: p.last(after), Through: next.Segments[0].Range.After}
		if !gap.IsEmpty() {
			p.Segments = append(p.Segments, manifest.Segment{Range: gap})
		}
	}
	for _, s := range next.Sources {
		p.putSource(s)
	}
	p.Reading = eitherReading(p.Reading, reading)
	p.add(next)
	return ""
}

// joinPiece makes the cursor of the next piece of a file count the earlier pieces too, and reports whether that is possible.
func (p *part) joinPiece(next *part) (ok bool) {
	counted, piece := p.findSource(next.Continues), next.findSource(next.Continues)
	if counted == nil || piece == nil {
		return false
	}
	*piece, ok = cursor.JoinPieces(*counted, *piece, next.HeadLines)
	return ok
}

// last returns the last entry of a topic that had one before the part.
func (p *part) last(before segments.Position) segments.Position {
	if n := len(p.Segments); n > 0 {
		return p.Segments[n-1].Range.Through
	}
	return before
}

// edit returns the commit of a plan whose joined splits are p.
func (p *part) edit(base *manifest.Manifest) manifest.Append {
	e := manifest.Append{
		After: base.Backfill.After, CommitsBackfill: base.Backfill.Plan,
		Segments: p.Segments, Ledgers: p.Ledgers, Sources: p.Sources, Postgres: p.Postgres.Clone(), Reading: p.Reading, Types: p.Types,
		Doubts: slices.Clone(p.Doubts), LatentGaps: p.LatentGaps, Snapshots: p.Snapshots,
		HasEventNanos: p.HasEventNanos, HasColumnChecksums: p.HasColumnChecksums,
	}
	if e.Postgres != nil {
		e.Postgres.Turn = base.Postgres.Turn + 1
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

// mergeJSON returns a JSON text with the changes that two others have made to a base. It reports false if both have changed the same
// value differently. An empty text is a value that is absent.
func mergeJSON(base, a, b string) (merged string, ok bool) {
	switch {
	case a == b, b == base:
		return a, true
	case a == base:
		return b, true
	}
	var objects [3]map[string]jsontext.Value
	for i, text := range []string{base, a, b} {
		if text != "" && jsonv2.Unmarshal([]byte(text), &objects[i], jsontext.AllowInvalidUTF8(true)) != nil {
			return "", false
		}
	}
	members := make(map[string]jsontext.Value)
	for _, object := range objects[1:] {
		for name := range object {
			value, ok := mergeJSON(string(objects[0][name]), string(objects[1][name]), string(objects[2][name]))
			if !ok {
				return "", false
			}
			if value != "" {
				members[name] = jsontext.Value(value)
			}
		}
	}
	text, err := jsonv2.Marshal(members, jsonv2.Deterministic(true), jsontext.AllowInvalidUTF8(true))
	return string(text), err == nil
}
