package ingest

import (
	"fmt"

	"github.com/ledgerfold/ledgerfold/internal/append/appender"
	"github.com/ledgerfold/ledgerfold/manifest"
	"github.com/ledgerfold/ledgerfold/segments"
)

// Observer is told what a run does. Its methods are called in order, on Run's goroutine,
// and must not block. The String of an event is its line in a log.
type Observer interface {
	// Progressed is called every few thousand records, and at the end of the input.
	Progressed(Progress)
	// SegmentCommitted is called when a segment was added.
	SegmentCommitted(SegmentCommitted)
	// Skipped is called for each message that is not added, although it is not wrong: Pulsar never shows it, or it changes no row.
	Skipped(Skipped)
	// Overtaken is called when another ingest was faster, and the records since the last
	// commit are added again behind its own.
	Overtaken(Overtaken)
}

// Progress is how far a run is. Lines, here and below, are what the format counts: of an
// input of Kafka it is the offset after the last.
type Progress struct {
	Bytes      int64 // of the input as it comes, compressed if it is
	Lines      int64 // through the last record
	Messages   int64 // added, if the segment that fills can be committed
	Duplicates int64
}

func (p Progress) String() string {
	return fmt.Sprintf("read %d lines, %d bytes: %d messages, %d duplicates", p.Lines, p.Bytes, p.Messages, p.Duplicates)
}

// SegmentCommitted is a segment that was added.
type SegmentCommitted struct {
	Object  string // its key below the topic's folder
	Range   segments.Range
	Rows    int64
	Bytes   int64 // as stored
	Lines   int64 // of the input that are in the topic now, from the first
	Version manifest.Version
}

func (s SegmentCommitted) String() string {
	return fmt.Sprintf("version %d: segment %s %s, %d rows, %d bytes; lines through %d were added",
		s.Version, s.Object, s.Range, s.Rows, s.Bytes, s.Lines)
}

// Skipped is a message that was not added.
type Skipped struct {
	At     segments.Position // where Pulsar has it; None for other inputs, whose Reason names the place
	Reason error
}

func (s Skipped) String() string {
	if s.At.IsNone() {
		return fmt.Sprintf("a record is skipped: %v", s.Reason)
	}
	return fmt.Sprintf("message %s is skipped: %v", s.At, s.Reason)
}

// Overtaken is a commit that lost to another.
type Overtaken struct {
	Try int // from 1
	Err error
}

func (o Overtaken) String() string { return fmt.Sprintf("try %d: %v", o.Try, o.Err) }

// eventsOf passes the events of the appender on to the Observer of s. bytes is how much of the input was read.
func eventsOf(s Settings, bytes func() int64) appender.Events {
	events := appender.Events{Warn: s.Format.Warn}
	o := s.Observer
	if o == nil {
		return events
	}
	events.Progress = func(lines, messages, duplicates int64) {
		o.Progressed(Progress{Bytes: bytes(), Lines: lines, Messages: messages, Duplicates: duplicates})
	}
	events.Committed = func(s *manifest.Segment, lines int64, v manifest.Version) {
		o.SegmentCommitted(SegmentCommitted{Object: s.Object, Range: s.Range, Rows: s.Info.Counts.Rows(), Bytes: s.Info.Bytes, Lines: lines, Version: v})
	}
	events.Skipped = func(at segments.Position, reason error) { o.Skipped(Skipped{At: at, Reason: reason}) }
	events.Conflict = func(try int, err error) { o.Overtaken(Overtaken{Try: try, Err: err}) }
	return events
}
