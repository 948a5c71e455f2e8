package cursor

import (
	"context"
	"maps"
	"slices"

	"github.com/ledgerfold/ledgerfold/ingest/format"
	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Where no checksum tells whether counted lines have changed, the topic does: its originals have the messages
// of these lines, in their order, with those of other inputs between them.

// passed is a message of a counted line.
type passed struct {
	line        int64
	now, former uint64 // its contents, as this release reads it and as earlier ones did
}

func (p passed) is(contents uint64) bool { return contents == p.now || contents == p.former }

const (
	maxPassed = 1 << 19 // that are held in memory

	// costlyRows is after how many rows a search is worth a version that only stores the checksum.
	costlyRows = 10_000
)

// passedLines are the counted lines that were read, and not yet looked for in the topic.
type passedLines struct {
	messages  []passed
	hasOthers bool // these lines have other rows, too
	isTooLong bool // messages lacks some
	isUnsure  bool // the topic cannot tell whether it had them
}

// pass notes the messages of a counted line. Those of producers and transactions may have no row. The row of
// a change event may have got more columns, or with fold=partial a delete before it.
func (c *lines) pass(ctx context.Context, rec *appender.Record) error {
	p := &c.passed
	overwrites := rec.Event != format.NoEvent && (c.run.Settings().Fold == manifest.FoldPartial || slices.Contains(c.run.Version().Folds, manifest.FoldPartial))
	mayDiffer := rec.MaySkip || mayLackNull(c.run, rec) || len(rec.Omissions) > 0 || overwrites && rec.Batch
	p.hasOthers = p.hasOthers || rec.Truncates != nil || rec.Kind.IsMarker() || overwrites
	if p.isTooLong || p.isUnsure || rec.Truncates != nil {
		return nil
	}
	former := record.Former(rec)
	for i := range rec.Messages {
		if m := &rec.Messages[i]; !m.Sequence.Valid && !m.Txn.Valid && !mayDiffer && len(former) == len(rec.Messages) {
			p.messages = append(p.messages, passed{rec.Line, contents(m), contents(&former[i])})
		} else {
			p.hasOthers = true
		}
	}
	switch {
	case len(p.messages) < maxPassed:
	case c.known == nil:
		return c.findPassed(ctx)
	default:
		p.messages, p.isTooLong = nil, true
	}
	return nil
}

// mayLackNull reports whether an event table may have left a null out of a record, because it repeated a delete.
func mayLackNull(run *appender.Appender, rec *appender.Record) bool {
	return rec.HasBareNull && (run.Settings().Fold == manifest.FoldAll || slices.Contains(run.Version().Folds, manifest.FoldAll))
}

// findPassed returns an error if the topic never had one of the messages that were passed.
func (c *lines) findPassed(ctx context.Context) error {
	p, base := &c.passed, c.run.Version()
	find, isResumed := c.search.find, c.search.rows != nil
	// With a checksum, the input is shorter than the source. But a run that was outrun has noted only its later lines.
	if c.known != nil && !p.hasOthers && !c.hasBad && !c.isOutrun {
		find = findAdjacent
	}
	lacking, err := find(ctx, c.run, p.messages)
	if err == nil && len(lacking) > 0 && isResumed {
		lacking, err = find(ctx, c.run, p.messages)
	}
	p.messages = nil
	c.needsSum = c.search.read > costlyRows || p.isUnsure
	if err != nil || len(lacking) == 0 {
		return err
	}
	place := c.placeOf(lacking[0].line)
	f := &c.settings.Format
	mayDiffer := c.known == nil && (f.HasEvents() || f.Schemas != nil) // in earlier releases
	if base.RetainedAfter.IsNone() && base.ErasedIn == 0 && !c.run.MaySkip() && !mayDiffer {
		return c.errOtherInput(place, adviceForLines)
	}
	p.isUnsure, c.needsSum = true, true
	c.run.Warn("source %q has counted %s, and the topic cannot tell whether it was the same then; %s", c.name, place, adviceForLines)
	return nil
}

// Search reads the originals of a topic. It goes on where it has stopped, because the files of a set
// were added in their order. The zero value is ready to use; Close it afterwards.
type Search struct {
	rows *stored // nil: it begins with the first row
	read int64
}

// find looks for messages in their order, and returns them from the first one that is not there.
func (s *Search) find(ctx context.Context, run *appender.Appender, list []passed) ([]passed, error) {
	for len(list) > 0 {
		if s.rows == nil {
			s.rows = readStored(ctx, run.Topic(), run.Version(), segments.At(0, 0))
		}
		row, err, ok := s.rows.next()
		if err != nil || !ok {
			s.Close()
			return list, err
		}
		s.read++
		if list[0].is(contents(&row)) {
			list = list[1:]
		}
	}
	return nil, nil
}

// findAdjacent is find for the first messages of a source, which also notices a line that was taken out. Each run
// has begun a ledger, and has added its lines without others between them.
func findAdjacent(ctx context.Context, run *appender.Appender, list []passed) ([]passed, error) {
	const maxBegins = 64 // keeps the time linear
	rows := readStored(ctx, run.Topic(), run.Version(), segments.At(0, 0))
	defer rows.stop()
	begins := map[int]bool{0: true} // indexes in list with which a ledger may begin
	var next []int                  // those with which the current one may go on
	found, ledger := 0, int64(-1)
	for found < len(list) {
		row, err, ok := rows.next()
		if err != nil || !ok {
			return list[found:], err
		}
		if row.Position.Ledger != ledger {
			for _, i := range next {
				begins[i] = true
			}
			next, ledger = slices.Sorted(maps.Keys(begins)), row.Position.Ledger
			for ; len(next) > maxBegins; next = next[1:] {
				delete(begins, next[0])
			}
		}
		matched, has := next[:0], contents(&row)
		for _, i := range next {
			if list[i].is(has) {
				matched, found = append(matched, i+1), max(found, i+1)
			} else {
				begins[i] = true // behind a row that was corrected, or one with a position
			}
		}
		next = matched
	}
	return nil, nil
}

// Close ends the pass over the topic.
func (s *Search) Close() {
	if s.rows != nil {
		s.rows.stop()
		s.rows = nil
	}
}
