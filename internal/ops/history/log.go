package history

import (
	"context"
	"iter"

	"github.com/ledgerfold/ledgerfold/internal/append/reading"
	"github.com/ledgerfold/ledgerfold/internal/topic/fold"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/readerlib"
	"github.com/ledgerfold/ledgerfold/segments"
)

// log is one version of an origin.
type log struct {
	topic     *manifest.Topic
	version   *manifest.Manifest
	compacted *readerlib.Reader

	reading        manifest.Reading
	isChangeStream bool
}

// change is a committed message of the origin that has a key.
type change struct {
	segments.Message
	isFolded bool // it comes from the compacted view, so it is the row of its key as it is
}

func openLog(ctx context.Context, t *manifest.Topic) (*log, error) {
	compacted, err := readerlib.Open(ctx, t, readerlib.Options{View: readerlib.Compacted})
	if err != nil {
		return nil, err
	}
	l := &log{topic: t, version: compacted.Snapshot(), compacted: compacted}
	return l, t.Diagnose(ctx, l.describe(ctx))
}

// describe reads what the origin knows about its inputs.
func (l *log) describe(ctx context.Context) (err error) {
	l.reading.Text, err = l.version.Reading(ctx)
	if err != nil {
		return err
	}
	l.reading.Binding, err = l.version.Binding(ctx)
	if err != nil {
		return err
	}
	memory, err := reading.Of(ctx, l.version)
	l.isChangeStream = memory.IsChangeStream()
	return err
}

// ruleAt returns the rule under which the origin has compacted a message.
func (l *log) ruleAt(p segments.Position) fold.Rule {
	for _, earlier := range l.version.History.EarlierFolds {
		if !p.EntryPosition().After(earlier.Through) {
			return fold.Of(manifest.Settings{Fold: earlier.Fold, EventTimeOrder: earlier.EventTimeOrder})
		}
	}
	return fold.Of(l.version.Settings)
}

// each calls do with the changes after a cursor and through an entry, in order. They are valid during the call.
//
// It merges the originals with the compacted view. A message that both have is taken from the compacted view, so the
// current row of a key is exactly that of the origin's table.
func (l *log) each(ctx context.Context, from manifest.Origin, through segments.Position, do func(change) error) error {
	folded := segments.Range{After: from.Through, Through: through}
	if fold.IsPlain(l.version) {
		folded = folded.Clip(segments.Range{After: segments.None, Through: from.CompleteAfter}) // later rows equal their originals
	}
	next, stop := iter.Pull2(l.messages(ctx, readerlib.Compacted, folded))
	defer stop()
	row, rowErr, hasRow := next()
	last := segments.None // of the rows that do has got
	rowsThrough := func(p segments.Position) error {
		for ; hasRow && rowErr == nil && !row.Position.After(p); row, rowErr, hasRow = next() {
			last = row.Position
			if err := do(change{Message: row, isFolded: true}); err != nil {
				return err
			}
		}
		return rowErr
	}
	for m, err := range l.messages(ctx, readerlib.Raw, segments.Range{After: later(from.Through, from.Start), Through: through}) {
		if err != nil {
			return err
		}
		if err := rowsThrough(m.Position); err != nil {
			return err
		}
		lacksEarlierRow := fold.HasValue(&m) && !m.Position.EntryPosition().After(from.CompleteAfter)
		if m.Position == last || lacksEarlierRow {
			continue
		}
		if err := do(change{Message: m}); err != nil {
			return err
		}
	}
	return rowsThrough(through.EndOfEntry())
}

// messages yields the messages with keys that a view has in a range.
func (l *log) messages(ctx context.Context, view readerlib.View, in segments.Range) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		if in.IsEmpty() {
			return
		}
		o := readerlib.Options{View: view, Version: readerlib.Numbered(l.version.Version)}
		if !in.After.IsNone() {
			o.Start = readerlib.After(in.After.EndOfEntry())
		}
		reader, err := readerlib.Open(ctx, l.topic, o)
		if err != nil {
			yield(segments.Message{}, err)
			return
		}
		for m, err := range reader.Messages(ctx) {
			if err != nil {
				yield(m, err)
				return
			}
			if !in.Contains(m.Position) || m.Key != nil && !yield(m, nil) {
				return
			}
		}
	}
}

// timedByRebuild returns the deletes among some changes that have no event time, and to which a rebuild of the origin
// has given that of their row. A delete that came after the rebuild has lost instead, and an earlier row is still live.
func (l *log) timedByRebuild(ctx context.Context, changes []change) (map[segments.Position]bool, error) {
	if !l.isChangeStream || l.version.RebuiltIn == 0 {
		return nil, nil
	}
	var keys [][]byte
	var at []segments.Position
	for i := range changes {
		c := &changes[i]
		if c.Kind == segments.KindTombstone && !c.EventTime.Valid && l.ruleAt(c.Position).ByEvent() {
			keys = append(keys, c.Key)
			at = append(at, c.Position)
		}
	}
	live, err := l.compacted.Winners(ctx, keys)
	timed := make(map[segments.Position]bool)
	for i, row := range live {
		timed[at[i]] = !row.Valid || row.V.Position.After(at[i])
	}
	return timed, err
}
