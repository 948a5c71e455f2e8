package appender

import (
	"context"
	"iter"
	"time"

	"github.com/ledgerfold/ledgerfold/internal/decode/record"
	"github.com/ledgerfold/ledgerfold/internal/topic/segmentsize"
	"github.com/ledgerfold/ledgerfold/internal/util/grow"
	"github.com/ledgerfold/ledgerfold/segments"
)

// segment is the one that fills: the rows that were added since the last commit, and what a rebase needs to
// make records of them again.
type segment struct {
	after  segments.Position // the entry before its first one
	parts  []part            // that are sealed; see parts.go
	writer *segments.Writer  // of the rows behind them

	withLargeValue *segments.Writer // the last one that was given a value of which the memory holds no two; or nil

	limit    segmentsize.Limit
	timeLeft time.Duration // of the run, when the segment began

	origins  []origin                        // of the rows, in order
	marks    map[int64]segments.Null[uint64] // Mark of each record that has one, by its Line
	messages int64
	gaps     int64
	draft    Draft

	stale        staleSet
	hasMoreStale bool // than the set holds

	// timedNow are the positions whose publish time comes from the input, and equals the clock of the run.
	timedNow map[segments.Position]bool

	// skipped are markers that came after one of marks, and ended nothing. They may end
	// something if the mark turns out to be that of a duplicate, see addAgain.
	skipped []Record
}

// origin is the record from which some rows of a segment came. It also stands for the records on the lines that follow
// directly, if they differ in nothing else. So most segments need only one origin.
type origin struct {
	line    int64  // of the first record
	repeats uint32 // how many records follow the first
	rows    int32  // of each record
	event   record.EventKind

	isBatch, hasID, hasOffset, isCopy, isChange bool
	timing                                      record.Timing

	omissions *[]record.Omission // nil if there are none; a pointer keeps origins small
}

// appendOrigin adds the origin of one record to a list.
func appendOrigin(list []origin, o *origin) []origin {
	if len(list) > 0 {
		last := &list[len(list)-1]
		if o.line == last.line+int64(last.repeats)+1 && o.isLike(last) {
			last.repeats++
			return list
		}
	}
	return append(grow.Room(list, 1), *o)
}

// isLike reports whether two origins differ at most in their lines.
func (o *origin) isLike(other *origin) bool {
	return o.rows == other.rows && o.event == other.event && o.timing == other.timing && o.omissions == other.omissions &&
		o.isBatch == other.isBatch && o.hasID == other.hasID && o.hasOffset == other.hasOffset &&
		o.isCopy == other.isCopy && o.isChange == other.isChange
}

// repeat returns the origin of only the record that lies n lines after the first.
func (o origin) repeat(n uint32) origin {
	o.line += int64(n)
	o.repeats = 0
	return o
}

// originsOfRows follows the rows of a segment in order.
type originsOfRows struct {
	left    []origin
	records uint32 // of left[0] that were begun

	record origin // of the last row
	rows   int32  // that record has had
}

// next returns the origin of the next row's record, or nil after the last row. It is valid until the next call.
func (o *originsOfRows) next() *origin {
	if o.rows == o.record.rows {
		if len(o.left) == 0 {
			return nil
		}
		o.record, o.rows = o.left[0].repeat(o.records), 0
		o.records++
		if o.records > o.left[0].repeats {
			o.left, o.records = o.left[1:], 0
		}
	}
	o.rows++
	return &o.record
}

// beginSegment makes an empty segment. before is that of Stage.Begin.
func (a *Appender) beginSegment(before Draft) {
	a.segment = segment{
		after: a.tail.last, marks: make(map[int64]segments.Null[uint64]), writer: a.newWriter(), limit: a.limit(), timeLeft: time.Until(a.deadline),
		origins: make([]origin, 0, len(a.segment.origins)), draft: a.stage.Begin(a, before),
	}
}

func (a *Appender) newWriter() *segments.Writer {
	s := a.topic.SegmentWriter(a.settings, a.input.Writer)
	s.IsOriginal = true
	return segments.NewWriter(s, a.topic.Hasher())
}

// first returns the entry of the first row.
func (s *segment) first() segments.Position {
	if len(s.parts) > 0 {
		return s.parts[0].first
	}
	return s.writer.First().EntryPosition()
}

func (s *segment) hasRows() bool { return len(s.parts) > 0 || s.writer.Rows() > 0 }

// note remembers what a record has added to the segment.
func (s *segment) note(rec *Record, sum added) {
	s.messages += sum.messages
	s.gaps += sum.gaps
	if sum.rows == 0 {
		if rec.Kind.IsMarker() && len(s.marks) > 0 {
			s.skipped = append(s.skipped, *rec)
		}
		return
	}
	var o origin
	o.line, o.rows, o.event, o.timing = rec.Line, int32(sum.rows), rec.Event, rec.Timing
	o.isBatch, o.isChange = rec.Batch, rec.IsChange
	o.hasID, o.hasOffset, o.isCopy = rec.ID.Valid, rec.Offset.Valid, rec.Copy.Valid
	if len(rec.Omissions) > 0 {
		o.omissions = new(rec.Omissions)
	}
	s.origins = appendOrigin(s.origins, &o)
	if rec.Mark.Valid {
		s.marks[rec.Line] = rec.Mark
	}
}

// noteTimes adds the messages of a record with a position to timedNow. Their rows do not tell them from
// messages without a time, and addAgain must know.
func (s *segment) noteTimes(rec *Record, now segments.Millis) {
	for i := range rec.Messages {
		if m, at := &rec.Messages[i], rec.ID.V; m.PublishTime == now {
			if rec.Batch {
				at.Batch = m.Position.Batch
			}
			if s.timedNow == nil {
				s.timedNow = make(map[segments.Position]bool)
			}
			s.timedNow[at] = true
		}
	}
}

// messagesOf yields the rows of segments in memory.
func messagesOf(ctx context.Context, parts []part, cols segments.Columns) iter.Seq2[segments.Message, error] {
	return func(yield func(segments.Message, error) bool) {
		for _, p := range parts {
			file, err := p.open(ctx)
			if err != nil {
				yield(segments.Message{}, err)
				return
			}
			for rows, err := range file.ScanAll(ctx, cols) {
				if err != nil {
					yield(segments.Message{}, err)
					return
				}
				for i := range rows.Len() {
					if !yield(rows.Message(i), nil) {
						return
					}
				}
			}
		}
	}
}
