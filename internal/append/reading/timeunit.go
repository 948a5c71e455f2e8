package reading

import (
	"context"
	"fmt"
	"iter"
	"regexp"
	"sync"

	"github.com/ledgerfold/ledgerfold/internal/decode/eventtime"
	"github.com/ledgerfold/ledgerfold/internal/decode/mapping"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// prepareTimeUnit gives the decoders of an input the unit that the topic remembers. If it has none, and the input turns out
// to have numbers, they continue the event times that the topic already has.
func (i *Import) prepareTimeUnit(ctx context.Context, w Way) {
	if w.EventTime == "" {
		return
	}
	hadSameColumn := func(old Way) bool { return old.EventTime != "" && isSamePath(old.EventTime, w.EventTime) }
	if i.TimeUnit.Name == "" && i.before != nil && i.before.find(hadSameColumn) != nil {
		i.TimeUnit = i.before.TimeUnit
	}
	i.findings.Unit.Begin(i.TimeUnit, sync.OnceValue(func() eventtime.Stored {
		stored, err := newestTime(ctx, i.topic, i.base, w.EventTime)
		if err != nil {
			i.unitErr = fmt.Errorf("find the unit of the event times of topic %q: %w", i.topic.Name(), err)
		}
		return stored
	}))
}

// keepTimeUnit adds the unit that the decoders have used to the memory.
func (i *Import) keepTimeUnit() error {
	used, known := i.findings.Unit.Get(), i.TimeUnit
	switch {
	case i.unitErr != nil || used.Name == "":
		return i.unitErr
	case known.Name != "" && !known.IsTentative && (known.Name != used.Name || known.IsNamed != used.IsNamed):
		return fmt.Errorf("%w: another import has just given the event times of topic %q another unit", manifest.ErrConflict, i.topic.Name())
	}
	used.Counts, used.Overrides = used.Counts || known.Counts, used.Overrides || known.Overrides
	i.TimeUnit = used
	return nil
}

// newestTime returns the greatest event time of a version, and how its row spells it in the column of a path.
func newestTime(ctx context.Context, t *manifest.Topic, m *manifest.Manifest, path string) (eventtime.Stored, error) {
	var newest *manifest.Segment
	for _, list := range []iter.Seq2[*manifest.Segment, error]{m.Compacted(ctx, manifest.All), m.Originals(ctx, segments.Range{After: m.Horizon, Through: m.Last})} {
		for s, err := range list {
			if err != nil {
				return eventtime.Stored{}, err
			}
			if s.Info.MaxEvent.Valid && (newest == nil || s.Info.MaxEvent.V >= newest.Info.MaxEvent.V) {
				newest = s
			}
		}
	}
	if newest == nil {
		return eventtime.Stored{}, nil
	}
	stored := eventtime.Stored{EventTime: newest.Info.MaxEvent}
	file, err := t.OpenSegment(ctx, newest)
	if err != nil {
		return stored, err
	}
	// The value may be a part of the record that the path was written for, so only the last name is looked for.
	names, _ := mapping.ParsePath(path)
	if len(names) == 0 {
		return stored, nil
	}
	member := regexp.MustCompile(`(?i)"` + regexp.QuoteMeta(names[len(names)-1]) + `"\s*:\s*"?\s*([-+.\de]+)\s*[",}]`)
	for rows, err := range file.ScanAll(ctx, segments.All) {
		if err != nil {
			return stored, err
		}
		for row := range rows.Len() {
			if rows.EventTime(row) != stored.EventTime {
				continue
			}
			if found := member.FindSubmatch(rows.Message(row).Value); found != nil {
				stored.Text = found[1]
				return stored, nil
			}
		}
	}
	return stored, nil
}
