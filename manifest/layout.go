package manifest

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/ledgerfold/ledgerfold/objstore"
	"github.com/ledgerfold/ledgerfold/segments"
)

// columnSegments is named while a segment has layout=columns. The key index of such a segment may lack pages, and it may have a LiveIndex.
var columnSegments = feature{name: "column_segments", need: byReaders, isUsed: func(m *Manifest) bool {
	return sumOf(m.lists.Originals).InColumns+sumOf(m.lists.Compacted).InColumns > 0
}}

// ColumnChecksums says whether the rows of CSV, Parquet, Arrow and Postgres are imported without being printed as JSON. Their blocks
// then have only the checksums of their stored bytes, and their sources a checksum of their members.
// Topics that earlier releases have created have the zero value, and stay usable by these.
type ColumnChecksums string

// The values of ColumnChecksums other than zero.
const (
	ColumnChecksumsAllowed ColumnChecksums = "allowed"
	ColumnChecksumsUsed    ColumnChecksums = "used"
)

// columnChecksums returns those of the new topic, which has some settings.
func (n *NewTopic) columnChecksums(s Settings) ColumnChecksums {
	if s.Layout != segments.LayoutColumns || n.WithoutColumnChecksums {
		return ""
	}
	return ColumnChecksumsAllowed
}

var columnChecksums = feature{name: "column_checksums", need: byReaders, isUsed: func(m *Manifest) bool {
	return m.ColumnChecksums == ColumnChecksumsUsed && columnSegments.isUsed(m)
}}

var layoutSetting = setting{
	name: "layout",
	get: func(s *Settings) string {
		if s.Layout == segments.LayoutRows {
			return "rows"
		}
		return string(s.Layout)
	},
	set: func(s *Settings, text string) error {
		switch text {
		case "rows":
			s.Layout = segments.LayoutRows
		case "columns":
			s.Layout = segments.LayoutColumns
		default:
			return fmt.Errorf("%q is no layout (want columns or rows)", text)
		}
		return nil
	},
}

// SegmentWriter returns how the segments of the topic are written under some settings. writer names the program.
func (t *Topic) SegmentWriter(s Settings, writer string) segments.WriterSettings {
	return segments.WriterSettings{Topic: string(t.id), Writer: writer, BatchBytes: s.BatchBytes, Compression: s.Compression, Layout: s.Layout}
}

// LiveIndex is the second key index of a moved segment whose own index has no pages. It has the rows that were live when
// it was written, which include those that are live now. Its object lies beside the key indexes.
type LiveIndex struct {
	Object string             `json:"object"`
	Info   segments.IndexInfo `json:"info"`
}

// WithLiveIndex returns s for a search of the rows that the compacted view shows. If s has a LiveIndex, the result is a copy with
// that as its key index, which cannot find all deleted rows.
func (s *Segment) WithLiveIndex() *Segment {
	if s.LiveIndex == nil {
		return s
	}
	live := *s
	live.Index, live.Info.Index, live.LiveIndex = s.LiveIndex.Object, s.LiveIndex.Info, nil
	return &live
}

// ReplaceLiveIndex gives a compacted segment another LiveIndex in place of a damaged one. It conflicts if the segment is gone, or has
// another one already. Deleted rows stay deleted, so an index that was made from an earlier version has all that it needs.
type ReplaceLiveIndex struct {
	Object   string // of the segment
	Was, Now LiveIndex
}

func (ReplaceLiveIndex) kind() string { return "reindex" }

func (e ReplaceLiveIndex) apply(ctx context.Context, m *Manifest) error {
	s, err := m.compacted(ctx, e.Object)
	if err != nil {
		return err
	}
	if s.LiveIndex == nil || *s.LiveIndex != e.Was {
		return conflict("%s has another live index", e.Object)
	}
	s.LiveIndex = &e.Now
	if err := s.check(); err != nil {
		return err
	}
	return changeList(ctx, m, &m.lists.Compacted, "compacted", put(s))
}

// Relayout replaces segments by others with the same rows, but for deleted ones. No view changes by it. It conflicts if one of them is
// gone, or has another deletion vector.
type Relayout struct {
	Originals, Compacted []Rewrite // in order

	// Moved are compacted segments that share their files with some of Originals. They get the new files, and keep their deletion vectors.
	Moved []Replacement
}

func (Relayout) kind() string { return "rewrite" }

func (e Relayout) apply(ctx context.Context, m *Manifest) error {
	for _, tier := range []struct {
		name     string
		list     *list[Segment]
		rewrites []Rewrite
	}{{"originals", &m.lists.Originals, e.Originals}, {"compacted", &m.lists.Compacted, e.Compacted}} {
		var changes []change[Segment]
		for _, r := range tier.rewrites {
			if r.Died != 0 {
				return broken("rows die in a change of the layout")
			}
			c, err := r.change(ctx, m, *tier.list)
			if err != nil {
				return err
			}
			for _, in := range r.Inputs {
				if m.quarantined(in.Object) >= 0 {
					return conflict("%s is quarantined", in.Object)
				}
			}
			changes = append(changes, c)
		}
		if err := changeList(ctx, m, tier.list, tier.name, changes...); err != nil {
			return err
		}
	}
	return e.moveAgain(ctx, m)
}

func (e Relayout) moveAgain(ctx context.Context, m *Manifest) error {
	var changes []change[Segment]
	for _, r := range e.Moved {
		was, err := m.compacted(ctx, r.Object)
		if err != nil {
			return err
		}
		if !was.Deletions.Equal(r.With.Deletions) {
			return conflict("the deletion vector of %s has changed", r.Object)
		}
		if !r.With.Moved || was.Range != r.With.Range || was.Info.Counts != r.With.Info.Counts {
			return broken("%s is replaced by something else, %s", r.Object, r.With.Range)
		}
		if err := cmp.Or(r.With.check(), m.checkMoved(ctx, &r.With)); err != nil {
			return err
		}
		changes = append(changes, put(r.With))
	}
	return changeList(ctx, m, &m.lists.Compacted, "compacted", changes...)
}

// OpenCompanion opens a topic that belongs to t, such as that of its rejects, or creates it. If t has layout=rows, so has a new one:
// earlier releases that can use t need both.
func (t *Topic) OpenCompanion(ctx context.Context, s objstore.Store, name string, env Env) (*Topic, error) {
	if found, err := Open(ctx, s, name, env); !errors.Is(err, ErrTopicNotFound) {
		return found, err
	}
	m, err := t.Recent(ctx)
	if err != nil {
		return nil, err
	}
	n := NewTopic{Name: name}
	if m.Settings.Layout == segments.LayoutRows {
		n.Set = []string{"layout=rows"}
	}
	return OpenOrCreate(ctx, s, n, env)
}
